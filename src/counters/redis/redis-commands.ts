/**
 * A promise-based Redis client for operator commands, with one connection that opens on demand. Errors include advice,
 * and the next command reconnects if necessary.
 */

import { Redis } from 'ioredis';
import { awaitWithin, pause } from '../../runtime/waits.ts';
import { parseRedirection } from './cluster/cluster-view.ts';
import { createPrimarySource } from './connection/create-primary-source.ts';
import { announceDemotion } from './connection/demotions.ts';
import { renewLogin } from './connection/login-renewal.ts';
import { buildClientOptions } from './connection/peer-options.ts';
import type { PrimarySource } from './connection/primary-source.ts';
import { isLoginOutdated, logIn } from './connection/redis-login.ts';
import {
  classifyConnectionError,
  classifyReplyError,
  isRedirection,
  isReplyError,
} from './redis-errors.ts';
import {
  formatRedisAddress,
  type HostPort,
  type NodeAddress,
  type ResolvedRedisOptions,
} from './redis-options.ts';

/** Long enough to read a page of stream entries over a slow link. */
const REPLY_TIMEOUT_MS = 5000;
/** A cluster answers TRYAGAIN while a slot's keys are on two nodes. These retries cover about 2 s. */
const REDIRECTIONS_MAX = 20;
const TRY_AGAIN_PAUSE_MS = 100;
const RESHARDING_ADVICE = 'The Redis Cluster is moving this hash slot: try again.';

/** The message is meant for an operator and contains no credentials. */
export class RedisCommandError extends Error {
  /** The error reply from Redis, or null if Redis was not reached. */
  readonly replyError: string | null;
  readonly isTimeout: boolean;
  /** This client closed the command's connection, because another server became the primary or the slot's owner. */
  readonly hasMoved: boolean;

  constructor(message: string, replyError: string | null, isTimeout: boolean, hasMoved: boolean) {
    super(message);
    this.name = 'RedisCommandError';
    this.replyError = replyError;
    this.isTimeout = isTimeout;
    this.hasMoved = hasMoved;
  }
}

/** Returns the error reply of a RedisCommandError, or '' if there is none. */
export function getErrorReply(error: unknown): string {
  return error instanceof RedisCommandError ? (error.replyError ?? '') : '';
}

export function isPermissionError(error: unknown): boolean {
  return classifyReplyError(getErrorReply(error)).name === 'noperm';
}

export class RedisCommands {
  readonly #options: ResolvedRedisOptions;
  readonly #source: PrimarySource;
  readonly #followsRedirections: boolean;
  #redis: Redis | null = null;
  /** The latest command on `#redis`. Replies arrive in order. */
  #lastReply: Promise<unknown> = Promise.resolve();
  #connecting: Promise<Redis> | null = null;
  /** The client that is still connecting or logging in. */
  #opening: Redis | null = null;
  /** Each connection attempt gets a new object, because its commands may fail after the next attempt has started. */
  #attempt = { hasMoved: false };
  #isClosed = false;
  #node: string;
  /** The latest socket or discovery error. Every command that it fails reports it. */
  #cause: Error | null = null;

  /** `followsRedirections` applies only to a cluster, and only suits commands whose keys determine the node. */
  constructor(options: ResolvedRedisOptions, { followsRedirections = false } = {}) {
    this.#options = options;
    this.#followsRedirections = followsRedirections && 'slot' in options.address;
    this.#node = formatRedisAddress(options.address);
    this.#source = createPrimarySource(options);
    this.#source.start({
      onMoved: () => (this.#followsRedirections ? this.#retire() : this.#abandon()),
      onError: (error) => {
        this.#cause = error;
      },
    });
  }

  /** Decodes replies as strings. Rejects with a RedisCommandError, within a few seconds at most. */
  async call(command: string, args: readonly (string | number)[]): Promise<unknown> {
    const reply = this.#send(command, args, true);
    // `#send` has started an attempt if it needs one.
    const attempt = this.#attempt;
    try {
      return await reply;
    } catch (error) {
      throw this.#toCommandError(error as Error, attempt.hasMoved);
    }
  }

  async #send(
    command: string,
    args: readonly (string | number)[],
    canRetry: boolean,
  ): Promise<unknown> {
    if (this.#redis === null) {
      this.#connecting ??= this.#connect().finally(() => {
        this.#connecting = null;
      });
      this.#redis = await this.#connecting;
    }
    const redis = this.#redis;
    const reply = redis.call(command, [...args]);
    this.#lastReply = reply;
    try {
      if (!this.#followsRedirections) return await reply;
      const { host = '', port = 0 } = redis.options;
      return await reply.catch((error: Error) =>
        this.#redirect(error, { host, port }, command, args),
      );
    } catch (error) {
      if (redis === this.#redis) this.#leaveIfUnusable(redis, error);
      // A demoted primary has written nothing, and its address may already lead to the new primary.
      if (canRetry && !this.#isClosed && isReadOnlyError(error))
        return this.#send(command, args, false);
      throw error;
    }
  }

  #leaveIfUnusable(redis: Redis, error: unknown): void {
    const isUsable =
      isReplyError(error) &&
      !classifyReplyError(error.message).shouldReconnect &&
      !isLoginOutdated(redis, this.#options, error.message);
    if (!isUsable) this.#retire();
    if (isReadOnlyError(error)) announceDemotion(this.#node, error.message);
  }

  /** A redirected command has not run, so it is safe to repeat. Each attempt has its own connection. */
  async #redirect(
    firstError: Error,
    firstNode: HostPort,
    command: string,
    args: readonly (string | number)[],
  ): Promise<unknown> {
    let [error, node, isAsking] = [firstError, firstNode, false];
    for (let attempt = 0; attempt < REDIRECTIONS_MAX && isReplyError(error); attempt += 1) {
      const redirection = parseRedirection(
        { code: 'refused', text: `redis: ${error.message}` },
        node,
      );
      if (redirection === null) break;
      if (redirection.kind === 'try-again') await pause(TRY_AGAIN_PAUSE_MS, undefined);
      else [node, isAsking] = [redirection.address, redirection.kind === 'ask'];
      // This refreshes the topology, which moves the lasting connection.
      if (redirection.kind === 'moved') void this.#source.find();
      const redis = await this.#open(node);
      try {
        if (isAsking) await redis.call('ASKING');
        return await redis.call(command, [...args]);
      } catch (nextError) {
        error = nextError as Error;
      } finally {
        redis.disconnect();
      }
    }
    throw error;
  }

  close(): void {
    this.#isClosed = true;
    this.#source.close();
    this.#disconnect();
  }

  async #connect(): Promise<Redis> {
    this.#attempt = { hasMoved: false };
    this.#cause = null;
    const address = await this.#findPrimary();
    this.#node = formatRedisAddress(address);
    this.#cause = null;
    const redis = await this.#open(address);
    // The counters' connection reports failed renewals.
    renewLogin(redis, this.#options, () => {});
    return redis;
  }

  async #open(address: NodeAddress): Promise<Redis> {
    const redis = new Redis(
      buildClientOptions({ ...this.#options, address, silenceMaxMs: REPLY_TIMEOUT_MS }),
    );
    redis.on('error', (error: Error) => {
      this.#cause ??= error;
    });
    redis.on('end', () => {
      if (this.#redis === redis) this.#redis = null;
    });
    this.#opening = redis;
    try {
      await redis.connect();
      await logIn(redis, this.#options, this.#options.db);
    } catch (error) {
      redis.disconnect();
      throw error;
    } finally {
      if (this.#opening === redis) this.#opening = null;
    }
    return redis;
  }

  /** Adds a timeout, because discovery would otherwise retry forever. */
  async #findPrimary(): Promise<NodeAddress> {
    const address = (await awaitWithin(this.#source.find(), this.#options.startMaxMs)) ?? null;
    if (address === null) throw new Error(this.#source.describe() || 'the primary was not found');
    return address;
  }

  #abandon(): void {
    this.#attempt.hasMoved = true;
    this.#disconnect();
  }

  /** Also ends a connection attempt, because a former primary may accept writes that are then lost. */
  #disconnect(): void {
    const redis = this.#redis;
    this.#redis = null;
    redis?.disconnect();
    this.#opening?.disconnect();
  }

  /** Lets the previous primary answer the commands in flight, whose outcome would otherwise be unknown. */
  #retire(): void {
    const redis = this.#redis;
    this.#redis = null;
    const disconnect = (): void => redis?.disconnect();
    this.#lastReply.then(disconnect, disconnect);
  }

  #toCommandError(error: Error, hasMoved: boolean): RedisCommandError {
    const isFromRedis = isReplyError(error);
    // The socket or discovery error is more informative than "connection closed".
    const cause = isFromRedis ? error : (this.#cause ?? error);
    const row = isReplyError(cause)
      ? classifyReplyError(cause.message)
      : classifyConnectionError(cause);
    const isResharding = 'slot' in this.#options.address && isRedirection(cause.message);
    const advice = isResharding ? RESHARDING_ADVICE : row.advice;
    const message = `redis ${this.#node}: ${cause.message.replace(/\.$/, '')}. ${advice}`;
    return new RedisCommandError(
      message,
      isFromRedis ? error.message : null,
      row.name === 'timed_out' || row.name === 'slow_lookup',
      hasMoved && !isFromRedis,
    );
  }
}

function isReadOnlyError(error: unknown): error is Error {
  return isReplyError(error) && classifyReplyError(error.message).name === 'readonly';
}
