/**
 * Reads the event streams as a member of a Redis consumer group. Redis keeps delivered entries pending until they are
 * acknowledged, so a restarted consumer first receives its own pending entries. It also takes over (claims) entries
 * that another consumer has left pending for `claimAfterMs`.
 */

import type { DurationMs } from '../../core/time.ts';
import { getErrorReply, type RedisCommands } from '../../counters/redis/redis-commands.ts';
import {
  type EntryReader,
  expectArray,
  type NamedStream,
  parseEntries,
  parseReadReply,
  type StreamEntry,
} from './stream-entry.ts';
import { FIRST_ID, getPreviousId } from './stream-id.ts';
import { FROM_NOW, PAGE_ENTRIES } from './stream-reader.ts';

export interface GroupReaderOptions {
  readonly group: string;
  readonly consumer: string;
  /** Where a new group starts: an ID (inclusive) or FROM_NOW. */
  readonly from: string;
  readonly claimAfterMs: DurationMs;
}

export class GroupReader implements EntryReader {
  readonly #commands: RedisCommands;
  readonly #streams: readonly NamedStream[];
  readonly #options: GroupReaderOptions;
  #hasJoinedGroup = false;
  /** By stream key, the last ID read from this consumer's pending entries. Null once all have been read. */
  readonly #pendingCursors = new Map<string, string | null>();
  /** The XAUTOCLAIM cursor, by stream key. */
  readonly #claimCursors = new Map<string, string>();

  constructor(
    commands: RedisCommands,
    streams: readonly NamedStream[],
    options: GroupReaderOptions,
  ) {
    this.#commands = commands;
    this.#streams = streams;
    this.#options = options;
  }

  /** Reads this consumer's pending entries, then claimed ones, then new ones. Rejects with a RedisCommandError. */
  async read(): Promise<StreamEntry[]> {
    await this.#joinGroup();
    const pending = await this.#readPending();
    if (pending.length > 0) return pending;
    const claimed = await this.#claim();
    if (claimed.length > 0) return claimed;
    return this.#readGroup(this.#streams.map(() => '>'));
  }

  async acknowledge(entries: readonly Pick<StreamEntry, 'kind' | 'id'>[]): Promise<void> {
    for (const { kind, key } of this.#streams) {
      const ids = entries.filter((entry) => entry.kind === kind).map(({ id }) => id);
      if (ids.length === 0) continue;
      // oxlint-disable-next-line no-await-in-loop
      await this.#commands.call('xack', [key, this.#options.group, ...ids]);
    }
  }

  /** Call after a failure, so that unacknowledged entries are delivered again. */
  rewind(): void {
    this.#hasJoinedGroup = false;
  }

  async #joinGroup(): Promise<void> {
    if (this.#hasJoinedGroup) return;
    const { group, from } = this.#options;
    const startId = from === FROM_NOW ? FROM_NOW : getPreviousId(from);
    for (const { key } of this.#streams) {
      try {
        // oxlint-disable-next-line no-await-in-loop
        await this.#commands.call('xgroup', ['CREATE', key, group, startId, 'MKSTREAM']);
      } catch (error) {
        if (!getErrorReply(error).startsWith('BUSYGROUP')) throw error;
      }
      this.#pendingCursors.set(key, FIRST_ID);
      this.#claimCursors.set(key, FIRST_ID);
    }
    this.#hasJoinedGroup = true;
  }

  async #readPending(): Promise<StreamEntry[]> {
    const unread = this.#streams.filter(({ key }) => this.#pendingCursors.get(key) !== null);
    if (unread.length === 0) return [];
    const ids = unread.map(({ key }) => this.#pendingCursors.get(key) ?? FIRST_ID);
    const entries = await this.#readGroup(ids, unread);
    for (const { key, kind } of unread) {
      const last = entries.findLast((entry) => entry.kind === kind);
      this.#pendingCursors.set(key, last?.id ?? null);
    }
    return entries;
  }

  /** Claims up to PAGE_ENTRIES entries per stream. The cursor wraps around at the end. */
  async #claim(): Promise<StreamEntry[]> {
    const { group, consumer, claimAfterMs } = this.#options;
    const claimed: StreamEntry[] = [];
    for (const { key, kind } of this.#streams) {
      const from = this.#claimCursors.get(key) ?? FIRST_ID;
      const args = [key, group, consumer, claimAfterMs, from, 'COUNT', PAGE_ENTRIES];
      // oxlint-disable-next-line no-await-in-loop
      const [next, entries, deleted] = expectArray(await this.#commands.call('xautoclaim', args));
      this.#claimCursors.set(key, String(next));
      claimed.push(...parseEntries(entries, kind));
      // Redis 7 removes trimmed entries from the pending list and returns their IDs.
      const trimmed = Array.isArray(deleted) ? deleted.map(String) : [];
      claimed.push(...trimmed.map((id) => ({ kind, id, fields: null })));
    }
    return claimed;
  }

  async #readGroup(ids: readonly string[], streams = this.#streams): Promise<StreamEntry[]> {
    const { group, consumer } = this.#options;
    const keys = streams.map(({ key }) => key);
    const args = ['GROUP', group, consumer, 'COUNT', PAGE_ENTRIES, 'STREAMS', ...keys, ...ids];
    return parseReadReply(await this.#commands.call('xreadgroup', args), streams);
  }
}
