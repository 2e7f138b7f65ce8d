/**
 * Polls one server over a persistent connection, to get the primary from a Sentinel or the role of a Redis server.
 * Queries never overlap, a silent server is disconnected, and failures back off exponentially.
 */
import { Redis } from 'ioredis';
import type { DurationMs } from '../../../core/time.ts';
import { buildClientOptions, type PeerOptions } from './peer-options.ts';
import { logIn, type RedisLogin } from './redis-login.ts';

const BACKOFF_MAX_MS = 500;

export interface PolledPeerOptions<T> {
  readonly peer: PeerOptions;
  /** Replaces the credentials of `peer`. */
  readonly login?: RedisLogin;
  readonly query: (redis: Redis) => Promise<T>;
  /** The delay between a reply and the next query. */
  readonly periodMs: DurationMs;
  readonly onReply: (reply: T) => void;
  readonly onError: (error: Error) => void;
}

export class PolledPeer<T> {
  readonly #options: PolledPeerOptions<T>;
  #periodMs: DurationMs;
  #redis: Redis | null = null;
  /** Reported instead of the query's vague "connection closed" error. */
  #socketError: Error | null = null;
  #isClosed = false;
  #consecutiveFailures = 0;
  #wake: () => void = () => {};

  /** Starts polling immediately. */
  constructor(options: PolledPeerOptions<T>) {
    this.#options = options;
    this.#periodMs = options.periodMs;
    void this.#run();
  }

  /** Setting a shorter period ends the current delay, unless the poller is backing off. */
  set periodMs(ms: DurationMs) {
    const isShorter = ms < this.#periodMs;
    this.#periodMs = ms;
    if (isShorter && this.#consecutiveFailures === 0) this.#wake();
  }

  close(): void {
    this.#isClosed = true;
    this.#redis?.disconnect();
    this.#wake();
  }

  async #run(): Promise<void> {
    while (!this.#isClosed) {
      // Queries must not overlap.
      // oxlint-disable-next-line no-await-in-loop
      await this.#poll();
      // oxlint-disable-next-line no-await-in-loop
      if (!this.#isClosed) await this.#pause();
    }
  }

  async #poll(): Promise<void> {
    try {
      const reply = await this.#options.query(this.#redis ?? (await this.#connect()));
      this.#consecutiveFailures = 0;
      if (!this.#isClosed) this.#options.onReply(reply);
    } catch (error) {
      this.#redis?.disconnect();
      this.#redis = null;
      this.#consecutiveFailures += 1;
      if (!this.#isClosed) this.#options.onError(this.#socketError ?? (error as Error));
    }
  }

  async #connect(): Promise<Redis> {
    const redis = new Redis(buildClientOptions(this.#options.peer));
    this.#redis = redis;
    this.#socketError = null;
    redis.on('error', (error: Error) => {
      this.#socketError ??= error;
    });
    redis.on('end', () => {
      if (this.#redis === redis) this.#redis = null;
    });
    await redis.connect();
    await logIn(redis, this.#options.login ?? this.#options.peer);
    return redis;
  }

  #pause(): Promise<void> {
    const ms =
      this.#consecutiveFailures === 0
        ? this.#periodMs
        : Math.min(this.#periodMs * 2 ** (this.#consecutiveFailures - 1), BACKOFF_MAX_MS);
    return new Promise((resolve) => {
      const timer = setTimeout(resolve, ms);
      this.#wake = () => {
        clearTimeout(timer);
        resolve();
      };
    });
  }
}
