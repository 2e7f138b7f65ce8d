/**
 * Encodes the concurrency slots that a request holds. The response carries the slots as dynamic metadata. When the
 * request ends, Envoy sends them back as the descriptor's last entry. A request thus releases only its own slots, even
 * if the release is late. A rejected request has none.
 */
import { isConcurrencyWindow } from '../rules/window.ts';
import type { Check } from './check.ts';

/** The key of both the metadata field and the descriptor entry. */
export const SLOT_KEY = 'weir_place';

export function holdsSlot({ limit, isRefund, slot }: Check): boolean {
  return isConcurrencyWindow(limit.window) && !isRefund && slot !== 0;
}

/** Formats as `1x9k2z:6v2qz,…`, with one key hash and slot for each counter. */
export function formatSlots(held: readonly Check[]): string {
  return held.map(({ key, slot }) => `${hashKey(key)}:${slot.toString(36)}`).join();
}

/** Returns the slot for the counter `key`, or 0 if the text has none. */
export function findSlot(key: string, text: string): number {
  const prefix = `,${hashKey(key)}:`;
  const index = `,${text}`.indexOf(prefix);
  if (index < 0) return 0;
  const slot = Number.parseInt(
    text.slice(index + prefix.length - 1).split(',', 1)[0] as string,
    36,
  );
  return Number.isSafeInteger(slot) ? slot : 0;
}

/** The hash only needs to distinguish the few counters of one request. */
function hashKey(key: string): string {
  let hash = 0;
  for (let index = 0; index < key.length; index += 1)
    hash = (Math.imul(hash, 31) + key.charCodeAt(index)) | 0;
  return (hash >>> 0).toString(36);
}
