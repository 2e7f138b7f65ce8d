/**
 * What the latest writes meant to set. A record does not show which of its fields a write chose, and a removal leaves
 * no record, so merge-copies.ts needs this log. Every process keeps it, in its snapshot too, and writes it back to
 * Redis together with the records.
 */

import type { ReplaceScope } from '../records/replace-scope.ts';
import { parseVersion, type WriteId } from '../replication/version-vector.ts';
import { hashText } from './record-bucket.ts';

export interface Intent {
  readonly id: WriteId;
  /** See record-fields.ts. Absent if the write set all fields. */
  readonly fields?: readonly string[] | undefined;
  /** For an update, the hashes of the records' names. Absent for an import, whose changes have its write ID. */
  readonly records?: readonly number[];
  /** For an import that also removed the records that it did not list. */
  readonly replaced?: { readonly domain: string; readonly scope: ReplaceScope };
}

/**
 * Replacing imports are kept apart from other writes, because they must outlast a busy day. Each kind keeps this many.
 * Without its intent, a write counts as having set the whole record.
 */
export const INTENTS_MAX = 1000;
const RECORDS_PER_INTENT_MAX = 50;

/** The position of the intent's Redis stream among the two. */
export function findIntentKind({ replaced }: Intent): 0 | 1 {
  return replaced === undefined ? 0 : 1;
}

export function buildUpdateIntents(
  id: WriteId,
  names: readonly string[],
  fields: readonly (readonly string[])[] | undefined,
): Intent[] {
  const intents: Intent[] = [];
  const unfilled = new Map<string, number[]>();
  for (const [index, name] of names.entries()) {
    const key = JSON.stringify(fields?.[index] ?? null);
    let records = unfilled.get(key);
    if (records === undefined || records.length >= RECORDS_PER_INTENT_MAX) {
      records = [];
      unfilled.set(key, records);
      intents.push({ id, fields: fields?.[index], records });
    }
    records.push(hashText(name));
  }
  return intents;
}

export class IntentLog {
  /** By kind, and then by JSON text. */
  readonly #kinds = [new Map<string, Intent>(), new Map<string, Intent>()] as const;

  get all(): Intent[] {
    return this.#kinds.flatMap((intents) => [...intents.values()]);
  }

  add(intents: readonly Intent[]): void {
    for (const intent of intents)
      this.#kinds[findIntentKind(intent)].set(JSON.stringify(intent), intent);
    for (const known of this.#kinds) {
      // Trimming sorts, so it waits until a tenth is in excess.
      if (known.size <= 1.1 * INTENTS_MAX) continue;
      const newestFirst = [...known].sort(
        ([, a], [, b]) => parseVersion(b.id) - parseVersion(a.id),
      );
      for (const [text] of newestFirst.slice(INTENTS_MAX)) known.delete(text);
    }
  }
}
