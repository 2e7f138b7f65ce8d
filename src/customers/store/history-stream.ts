/** The change history, in a capped Redis stream. Unlike the records, it is not restored after Redis loses it. */

import { createInvalidError, createPageTokenError } from '../../core/operation-error.ts';
import type { HistoryEntry, HistoryNote, HistoryPage, HistoryQuery } from './customer-store.ts';
import type { RawEntry, RedisCaller } from './redis-layout.ts';
import { HISTORY_ENTRIES_MAX } from './redis-scripts.ts';

const NOTE_LENGTH_MAX = 16_384;
const ENTRIES_PER_CALL = 100;
const CALLS_PER_PAGE = 20;

export function checkNote({ text }: HistoryNote): void {
  if (text.length > NOTE_LENGTH_MAX)
    throw createInvalidError(`history entry is longer than ${NOTE_LENGTH_MAX} characters`);
}

export class HistoryStream {
  readonly #key: string;
  readonly #redis: RedisCaller;

  constructor(key: string, redis: RedisCaller) {
    this.#key = key;
    this.#redis = redis;
  }

  async append(note: HistoryNote): Promise<void> {
    checkNote(note);
    const fields = ['domain', note.domain, 'descriptor', note.descriptor, 'text', note.text];
    await this.#redis.call('XADD', [this.#key, 'MAXLEN', '~', HISTORY_ENTRIES_MAX, '*', ...fields]);
  }

  async read({ matches, countMax, pageToken }: HistoryQuery): Promise<HistoryPage> {
    if (!/^(?:[1-9]\d{0,14}-\d{1,15})?$/.test(pageToken)) throw createPageTokenError();
    const entries: HistoryEntry[] = [];
    let next = pageToken;
    for (let call = 0; call < CALLS_PER_PAGE; call += 1) {
      const args = [this.#key, next === '' ? '+' : `(${next}`, '-', 'COUNT', ENTRIES_PER_CALL];
      const reply = (await this.#redis.call('XREVRANGE', args)) as RawEntry[];
      for (const [id, [, domain = '', , descriptor = '', , text = '']] of reply) {
        const entry = { id, atMs: Number.parseInt(id, 10), domain, descriptor, text };
        if (matches(entry)) {
          if (entries.length >= countMax) return { entries, next };
          entries.push(entry);
        }
        next = id;
      }
      if (reply.length < ENTRIES_PER_CALL) return { entries, next: '' };
    }
    return { entries, next };
  }
}
