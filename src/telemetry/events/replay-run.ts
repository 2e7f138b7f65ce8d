/**
 * The read loop of `weir events`: feeds Redis Stream entries into an EventReplay and acknowledges the emitted or
 * skipped ones. With `isFollowing`, the loop retries Redis errors indefinitely once one read has succeeded.
 */

import type { DurationMs, MonotonicMs } from '../../core/time.ts';
import { RedisCommandError } from '../../counters/redis/redis-commands.ts';
import { pause } from '../../runtime/waits.ts';
import type { EventReplay } from './event-replay.ts';
import type { EntryReader, EntryRef } from './stream-entry.ts';

const POLL_INTERVAL_MS: DurationMs = 200;
const RETRY_MS: DurationMs = 1000;

export interface ReplayRunOptions {
  readonly reader: EntryReader;
  readonly replay: EventReplay;
  /** Keeps polling at the end of the streams. */
  readonly isFollowing: boolean;
  /** How long the streams must be idle before buffered events are emitted. */
  readonly windowMs: DurationMs;
  /** Aborting ends the run normally, as the end of the streams does. */
  readonly signal: AbortSignal;
  readonly monotonic: () => MonotonicMs;
  /** Called when Redis fails. Consecutive identical errors are reported once. */
  readonly onError: (text: string) => void;
}

export class ReplayRun {
  readonly #options: ReplayRunOptions;
  #hasRead = false;
  #lastError = '';
  #lastEntryAt: MonotonicMs = -Infinity;
  #unacknowledged: EntryRef[] = [];

  constructor(options: ReplayRunOptions) {
    this.#options = options;
  }

  /** Rejects with an Error whose message can be shown to the user. */
  async run(): Promise<void> {
    const { replay, signal, isFollowing } = this.#options;
    while (!signal.aborted && !replay.isComplete) {
      // oxlint-disable-next-line no-await-in-loop
      const pauseMs = await this.#poll();
      if (pauseMs > 0 && !isFollowing) break;
      // oxlint-disable-next-line no-await-in-loop
      if (pauseMs > 0) await pause(pauseMs, signal);
    }
    replay.flush();
    await this.#acknowledge();
  }

  /** Resolves to the delay before the next poll. */
  async #poll(): Promise<DurationMs> {
    const { reader, replay, monotonic, windowMs } = this.#options;
    try {
      const entries = await reader.read();
      this.#hasRead = true;
      this.#lastError = '';
      const now = monotonic();
      if (entries.length > 0) {
        this.#lastEntryAt = now;
        replay.add(entries);
      } else if (now - this.#lastEntryAt >= windowMs) replay.flush();
      await this.#acknowledge();
      return entries.length > 0 ? 0 : POLL_INTERVAL_MS;
    } catch (error) {
      this.#handleError(error as Error);
      return RETRY_MS;
    }
  }

  #handleError(error: Error): void {
    const { isFollowing, reader, onError } = this.#options;
    // A failure before the first successful read indicates a configuration error.
    if (!isFollowing || !this.#hasRead || !(error instanceof RedisCommandError)) throw error;
    reader.rewind();
    if (error.message === this.#lastError) return;
    this.#lastError = error.message;
    onError(error.message);
  }

  async #acknowledge(): Promise<void> {
    this.#unacknowledged.push(...this.#options.replay.takeFinishedEntries());
    if (this.#unacknowledged.length === 0) return;
    await this.#options.reader.acknowledge(this.#unacknowledged);
    this.#unacknowledged = [];
  }
}
