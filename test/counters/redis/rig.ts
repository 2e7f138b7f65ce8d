/** A dedicated Redis server, a store connected to it, and a plain client to inspect its keys. */
import { Redis } from 'ioredis';
import { ErrorCounts } from '../../../src/counters/redis/error-counts.ts';
import { RedisCounterStore } from '../../../src/counters/redis/redis-counter-store.ts';
import type { RedisEvent, RedisStoreOptions } from '../../../src/counters/redis/redis-options.ts';
import {
  type RedisServer,
  type RedisServerOptions,
  startRedis,
} from '../../support/redis/redis-server.ts';

export interface Rig extends AsyncDisposable {
  readonly server: RedisServer;
  readonly store: RedisCounterStore;
  readonly redis: Redis;
  readonly events: RedisEvent[];
}

/** The default `timeoutMs` is long because the machine may be busy. */
export async function startRig(
  options: Partial<RedisStoreOptions> = {},
  serverOptions: RedisServerOptions = {},
): Promise<Rig> {
  const server = await startRedis(serverOptions);
  const events: RedisEvent[] = [];
  const store = new RedisCounterStore({
    address: { host: '127.0.0.1', port: server.port },
    keyFormat: 'exact',
    timeoutMs: 5000,
    onEvent: (event) => events.push(event),
    ...options,
  });
  const redis = new Redis(server.port, {
    ...(serverOptions.password === undefined ? {} : { password: serverOptions.password }),
    retryStrategy: () => 50,
  });
  redis.on('error', () => {});
  await store.start();
  return {
    server,
    store,
    redis,
    events,
    [Symbol.asyncDispose]: async () => {
      redis.disconnect();
      await store.close();
      await server.stop();
    },
  };
}

export interface OpenOptions extends Partial<RedisStoreOptions> {
  /** The Redis port on loopback. */
  readonly port?: number;
  /** If true, the first error becomes `failure`, instead of waiting while the store retries. */
  readonly expectsError?: boolean;
}

export interface OpenedStore extends AsyncDisposable {
  readonly store: RedisCounterStore;
  readonly events: readonly RedisEvent[];
  readonly errors: ErrorCounts;
  /** The reason why the start failed, or null. */
  readonly failure: string | null;
}

/** Starts a store for an existing address, which may be misconfigured. */
export async function openStore(options: OpenOptions): Promise<OpenedStore> {
  const { port = 0, expectsError = false, ...storeOptions } = options;
  const firstError = Promise.withResolvers<string>();
  const events: RedisEvent[] = [];
  const errors = new ErrorCounts();
  const store = new RedisCounterStore({
    address: { host: '127.0.0.1', port },
    keyFormat: 'exact',
    timeoutMs: 5000,
    silenceMaxMs: 5000,
    startMaxMs: 15_000,
    errors,
    onEvent: (event) => {
      events.push(event);
      if (expectsError && event.kind === 'error') firstError.resolve(event.text);
    },
    ...storeOptions,
  });
  const started = store.start().then(() => null, String);
  const failure = await Promise.race([started, firstError.promise]);
  return { store, events, errors, failure, [Symbol.asyncDispose]: () => store.close() };
}

/** Resolves as soon as the store's health equals `isHealthy`. */
export function waitForHealth(store: RedisCounterStore, isHealthy: boolean): Promise<void> {
  if (store.isHealthy === isHealthy) return Promise.resolve();
  return new Promise((resolve) => {
    store.onHealth((current) => {
      if (current === isHealthy) resolve();
    });
  });
}

/** Returns all keys except sequence keys, sorted. */
export async function listCounterKeys(redis: Redis, prefix = ''): Promise<string[]> {
  const sequencePrefix = `${prefix}weir:sequence:`;
  return (await redis.keys('*')).filter((key) => !key.startsWith(sequencePrefix)).sort();
}
