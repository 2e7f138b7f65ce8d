/**
 * Reads the event streams without a consumer group, so every reader sees every entry. After a Redis failover, the new
 * primary may lack the latest entries and assign lower IDs. The reader therefore rewinds after a failure, and
 * EventReplay removes the resulting duplicates.
 */

import type { DurationMs } from '../../core/time.ts';
import type { RedisCommands } from '../../counters/redis/redis-commands.ts';
import {
  type EntryReader,
  type NamedStream,
  parseEntries,
  parseReadReply,
  type StreamEntry,
} from './stream-entry.ts';
import { FIRST_ID, getPreviousId, maxId, rewindId } from './stream-id.ts';

/** Entries per stream in one reply, about 100 KiB. */
export const PAGE_ENTRIES = 256;
/** How far to rewind. Must exceed the clock skew between two Redis servers plus the replication lag. */
const REWIND_MS: DurationMs = 10_000;

/** A `from` value that starts reading at the end of the streams. */
export const FROM_NOW = '$';

interface Position extends NamedStream {
  /** Reading starts after this ID and never rewinds past it. */
  readonly startAfterId: string;
  lastReadId: string;
}

export class StreamReader implements EntryReader {
  readonly #commands: RedisCommands;
  readonly #streams: readonly NamedStream[];
  readonly #from: string;
  /** Null before the first read. */
  #positions: readonly Position[] | null = null;

  /** `from` is an ID (inclusive) or FROM_NOW. */
  constructor(commands: RedisCommands, streams: readonly NamedStream[], from: string) {
    this.#commands = commands;
    this.#streams = streams;
    this.#from = from;
  }

  /** Rejects with a RedisCommandError. */
  async read(): Promise<StreamEntry[]> {
    this.#positions ??= await this.#findStartPositions();
    const positions = this.#positions;
    const keysAndIds = [
      ...positions.map(({ key }) => key),
      ...positions.map(({ lastReadId }) => lastReadId),
    ];
    const reply = await this.#commands.call('xread', [
      'COUNT',
      PAGE_ENTRIES,
      'STREAMS',
      ...keysAndIds,
    ]);
    const entries = parseReadReply(reply, this.#streams);
    for (const position of positions) {
      const last = entries.findLast(({ kind }) => kind === position.kind);
      if (last !== undefined) position.lastReadId = last.id;
    }
    return entries;
  }

  rewind(): void {
    for (const position of this.#positions ?? []) {
      position.lastReadId = maxId(position.startAfterId, rewindId(position.lastReadId, REWIND_MS));
    }
  }

  /** Without a group, Redis does not track what was read. */
  acknowledge(): Promise<void> {
    return Promise.resolve();
  }

  async #findStartPositions(): Promise<Position[]> {
    const positions: Position[] = [];
    for (const stream of this.#streams) {
      // The connection handles one command at a time.
      // oxlint-disable-next-line no-await-in-loop
      const startAfterId =
        this.#from === FROM_NOW ? await this.#findLastId(stream) : getPreviousId(this.#from);
      positions.push({ ...stream, startAfterId, lastReadId: startAfterId });
    }
    return positions;
  }

  async #findLastId({ key, kind }: NamedStream): Promise<string> {
    const args = [key, '+', '-', 'COUNT', 1];
    return parseEntries(await this.#commands.call('xrevrange', args), kind)[0]?.id ?? FIRST_ID;
  }
}
