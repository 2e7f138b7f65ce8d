/**
 * The change history, in two capped Redis streams. Edits of the limits have their own, so that they never push out the
 * changes to customers. Unlike the records, the history is not restored after Redis loses it.
 */

import { createInvalidError, createPageTokenError } from '../../core/operation-error.ts';
import type { HistoryEntry, HistoryNote, HistoryPage, HistoryQuery } from './customer-store.ts';
import type { CustomerKeys, RawEntry, RedisCaller } from './redis-layout.ts';
import { HISTORY_ENTRIES_MAX } from './redis-scripts.ts';

const NOTE_LENGTH_MAX = 16_384;
const ENTRIES_PER_CALL = 100;
const CALLS_PER_PAGE = 20;
/** An edit has one entry for each changed domain. */
const EDIT_ENTRIES_MAX = 2000;

export function checkNote({ text }: HistoryNote): void {
  if (text.length > NOTE_LENGTH_MAX)
    throw createInvalidError(`history entry is longer than ${NOTE_LENGTH_MAX} characters`);
}

export class HistoryStream {
  readonly #keys: CustomerKeys;
  readonly #redis: RedisCaller;

  constructor(keys: CustomerKeys, redis: RedisCaller) {
    this.#keys = keys;
    this.#redis = redis;
  }

  append(note: HistoryNote): Promise<void> {
    return this.#add(this.#keys.history, HISTORY_ENTRIES_MAX, note);
  }

  appendEdit(note: HistoryNote): Promise<void> {
    return this.#add(this.#keys.editHistory, EDIT_ENTRIES_MAX, note);
  }

  async read({ matches, countMax, pageToken, includesEdits }: HistoryQuery): Promise<HistoryPage> {
    if (!/^(?:[1-9]\d{0,14}-\d{1,15})?$/.test(pageToken)) throw createPageTokenError();
    const keys = [this.#keys.history, ...(includesEdits ? [this.#keys.editHistory] : [])];
    const entries: HistoryEntry[] = [];
    let next = pageToken;
    for (let call = 0; call < CALLS_PER_PAGE; call += 1) {
      const batch = await this.#readBatch(keys, next);
      for (const [index, [id, fields]] of batch.entries()) {
        const [, domain = '', , descriptor = '', , text = ''] = fields;
        const entry = { id, atMs: Number.parseInt(id, 10), domain, descriptor, text };
        // Both streams can have the same ID, and a token cannot point between those two entries.
        const mayEndHere = id !== next;
        if (index >= ENTRIES_PER_CALL && mayEndHere) break;
        if (matches(entry)) {
          if (entries.length >= countMax && mayEndHere) return { entries, next };
          entries.push(entry);
        }
        next = id;
      }
      if (batch.length < ENTRIES_PER_CALL) return { entries, next: '' };
    }
    return { entries, next };
  }

  async #add(key: string, entriesMax: number, note: HistoryNote): Promise<void> {
    checkNote(note);
    const fields = ['domain', note.domain, 'descriptor', note.descriptor, 'text', note.text];
    await this.#redis.call('XADD', [key, 'MAXLEN', '~', entriesMax, '*', ...fields]);
  }

  /** Returns the entries before an ID, newest first. Beyond the first ENTRIES_PER_CALL, some may be missing. */
  async #readBatch(keys: readonly string[], before: string): Promise<RawEntry[]> {
    const range = [before === '' ? '+' : `(${before}`, '-', 'COUNT', ENTRIES_PER_CALL];
    const replies = await Promise.all(
      keys.map((key) => this.#redis.call('XREVRANGE', [key, ...range]) as Promise<RawEntry[]>),
    );
    return replies.flat().sort(([a], [b]) => compareIds(b, a));
  }
}

function compareIds(a: string, b: string): number {
  const [[aMs, aSequence], [bMs, bSequence]] = [a.split('-'), b.split('-')];
  return Number(aMs) - Number(bMs) || Number(aSequence) - Number(bSequence);
}
