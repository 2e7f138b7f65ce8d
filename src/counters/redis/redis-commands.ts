/**
 * A promise-based Redis client for operator commands, with one connection that opens on demand. Errors include advice,
 * and the next command reconnects if necessary.
 */

import { Redis } from 'ioredis';
import { awaitWithin } from '../../runtime/waits.ts';
import { createPrimarySource } from './connection/create-primary-source.ts';
import { buildClientOptions } from './connection/peer-options.ts';
import type { PrimarySource } from './connection/primary-source.ts';
import { logIn } from './connection/redis-login.ts';
import { classifyConnectionError, classifyReplyError, isReplyError } from './redis-errors.ts';
import {
  formatRedisAddress,
  type NodeAddress,
  type ResolvedRedisOptions,
} from './redis-options.ts';

/** Long enough to read a page of stream entries over a slow link. */
const REPLY_TIMEOUT_MS = 5000;

/** The message is meant for an operator and contains no credentials. */
export class RedisCommandError extends Error {
  /** The error reply from Redis, or null if Redis was not reached. */
  readonly replyError: string | null;

  constructor(message: string, replyError: string | null) {
    super(message);
    this.name = 'RedisCommandError';
    this.replyError = replyError;
  }
}

export class RedisCommands {
  readonly #options: ResolvedRedisOptions;
  readonly #source: PrimarySource;
  #redis: Redis | null = null;
  #connecting: Promise<Redis> | null = null;
  #node: string;
  /** The latest socket or discovery error. It is reported when a command fails. */
  #cause: Error | null = null;

  constructor(options: ResolvedRedisOptions) {
    this.#options = options;
    this.#node = formatRedisAddress(options.address);
    this.#source = createPrimarySource(options);
    this.#source.start({
      onMoved: () => this.#disconnect(),
      onError: (error) => {
        this.#cause = error;
      },
    });
  }

  /** Decodes replies as strings. Rejects with a RedisCommandError, within a few seconds at most. */
  async call(command: string, args: readonly (string | number)[]): Promise<unknown> {
    try {
      if (this.#redis === null) {
        this.#connecting ??= this.#connect().finally(() => {
          this.#connecting = null;
        });
        this.#redis = await this.#connecting;
      }
      return await this.#redis.call(command, [...args]);
    } catch (error) {
      throw this.#toCommandError(error as Error);
    }
  }

  close(): void {
    this.#source.close();
    this.#disconnect();
  }

  async #connect(): Promise<Redis> {
    const address = await this.#findPrimary();
    this.#node = formatRedisAddress(address);
    this.#cause = null;
    const { tls, connectTimeoutMs } = this.#options;
    const timeouts = { connectTimeoutMs, silenceMaxMs: REPLY_TIMEOUT_MS };
    const redis = new Redis(buildClientOptions({ address, tls, ...timeouts }));
    redis.on('error', (error: Error) => {
      this.#cause ??= error;
    });
    redis.on('end', () => {
      if (this.#redis === redis) this.#redis = null;
    });
    try {
      await redis.connect();
      await logIn(redis, this.#options);
    } catch (error) {
      redis.disconnect();
      throw error;
    }
    return redis;
  }

  /** Adds a timeout, because discovery would otherwise retry forever. */
  async #findPrimary(): Promise<NodeAddress> {
    const address = (await awaitWithin(this.#source.find(), this.#options.startMaxMs)) ?? null;
    if (address === null) throw new Error(this.#source.describe() || 'the primary was not found');
    return address;
  }

  #disconnect(): void {
    const redis = this.#redis;
    this.#redis = null;
    redis?.disconnect();
  }

  #toCommandError(error: Error): RedisCommandError {
    const isFromRedis = isReplyError(error);
    // The socket or discovery error is more informative than "connection closed".
    const cause = isFromRedis ? error : (this.#cause ?? error);
    const row = isReplyError(cause)
      ? classifyReplyError(cause.message)
      : classifyConnectionError(cause);
    if (!isFromRedis || row.shouldReconnect) this.#disconnect();
    this.#cause = null;
    const message = `redis ${this.#node}: ${cause.message.replace(/\.$/, '')}. ${row.advice}`;
    return new RedisCommandError(message, isFromRedis ? error.message : null);
  }
}
