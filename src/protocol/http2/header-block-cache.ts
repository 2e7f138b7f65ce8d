/**
 * Caches the decoded form (RequestHead) of a connection's header blocks.
 *
 * A client usually sends the same block for every call, so one lookup replaces decoding about 10 fields. The meaning of
 * a block depends on the HPACK dynamic table. Each change to that table starts a new generation, and a cache entry is
 * valid for one generation only. Blocks that change the table are not cached.
 *
 * A new generation clears all slots. Otherwise old entries would keep fields in memory that the table has evicted.
 *
 * Trace headers make every block different, and change the table. Such blocks are decoded, but share one RequestHead.
 */
import type { RequestHead } from './request-head.ts';

/** Clients use few distinct blocks: one per method and timeout. */
const SLOTS = 16;
/** Longer blocks contain unusual fields and are unlikely to repeat. */
const BLOCK_BYTES_MAX = 512;

class Slot {
  bytes: Uint8Array;
  length = 0;
  head: RequestHead | null = null;

  constructor(capacity: number) {
    this.bytes = new Uint8Array(capacity);
  }
}

export class HeaderBlockCache {
  readonly #slots: (Slot | undefined)[] = [];
  #generation = -1;

  /** Returns the cached head for bytes[start, end), or null. */
  find(bytes: Uint8Array, start: number, end: number, generation: number): RequestHead | null {
    if (generation !== this.#generation) return null;
    const slot = this.#slots[computeSlot(bytes, start, end)];
    const length = end - start;
    if (slot === undefined || slot.length !== length) return null;
    const cached = slot.bytes;
    for (let i = 0; i < length; i++) {
      if (cached[i] !== bytes[start + i]) return null;
    }
    return slot.head;
  }

  add(block: Uint8Array, generation: number, head: RequestHead): void {
    const { length } = block;
    if (length > BLOCK_BYTES_MAX) return;
    if (generation !== this.#generation) {
      this.#generation = generation;
      this.#slots.length = 0;
    }
    const index = computeSlot(block, 0, length);
    while (this.#slots.length <= index) this.#slots.push(undefined);
    let slot = this.#slots[index];
    if (slot === undefined || slot.bytes.length < length) slot = new Slot(length);
    this.#slots[index] = slot;
    slot.bytes.set(block);
    slot.length = length;
    slot.head = head;
  }
}

/** Hashes only the length, the last byte and the middle byte, which usually tell one client's blocks apart. */
function computeSlot(bytes: Uint8Array, start: number, end: number): number {
  const last = bytes[end - 1] ?? 0;
  const middle = bytes[(start + end) >>> 1] ?? 0;
  return (end - start + last * 3 + middle * 7) & (SLOTS - 1);
}
