/** A dedicated Redis server, a store connected to it, and a plain client to inspect its keys. */
import { Redis } from 'ioredis';
import { onTestFinished, vi } from 'vitest';
import { ErrorCounts } from '../../../src/counters/redis/error-counts.ts';
import { RedisCounterStore } from '../../../src/counters/redis/redis-counter-store.ts';
import type { RedisEvent, RedisStoreOptions } from '../../../src/counters/redis/redis-options.ts';
import type { ChargeGroup, ChargeOutcome } from '../../../src/limiter/counter-store.ts';
import { ensureTimeInWeek } from '../../contract/charges.ts';
import {
  type RedisServer,
  type RedisServerOptions,
  startRedis,
} from '../../support/redis/redis-server.ts';
import { pause, until } from '../../support/waiting.ts';

/**
 * Timeouts that outlast a stall. `timeoutMs` alone is not enough, because the store drops a connection that is silent
 * for `silenceMaxMs`, which is 500 ms by default.
 */
export const BUSY_TIMEOUTS = {
  timeoutMs: 5000,
  silenceMaxMs: 5000,
  connectTimeoutMs: 5000,
} as const;

/** Returns the options of a store for a loopback port, and the array that collects its events. */
export function buildStoreOptions(port: number, overrides: Partial<RedisStoreOptions> = {}) {
  const events: RedisEvent[] = [];
  const options: RedisStoreOptions = {
    address: { host: '127.0.0.1', port },
    keyFormat: 'exact',
    ...BUSY_TIMEOUTS,
    onEvent: (event) => events.push(event),
    ...overrides,
  };
  return { options, events };
}

/** Creates a store for a loopback port. The caller starts and closes it. */
export function buildStore(port: number, overrides: Partial<RedisStoreOptions> = {}) {
  const { options, events } = buildStoreOptions(port, overrides);
  return { store: new RedisCounterStore(options), events };
}

export interface Fixture extends AsyncDisposable {
  readonly server: RedisServer;
  readonly store: RedisCounterStore;
  readonly redis: Redis;
  readonly events: RedisEvent[];
}

export async function startFixture(
  options: Partial<RedisStoreOptions> = {},
  serverOptions: RedisServerOptions = {},
): Promise<Fixture> {
  await ensureTimeInWeek();
  const server = await startRedis(serverOptions);
  const { store, events } = buildStore(server.port, options);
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
      await server[Symbol.asyncDispose]();
    },
  };
}

export interface ManualClockFixture extends Fixture {
  readonly clock: { now: number };
}

/** Starts a store whose calls time out only when the test advances `clock.now`, and never because of a stall. */
export async function startManualClockFixture(
  options: Partial<RedisStoreOptions>,
): Promise<ManualClockFixture> {
  const clock = { now: 0 };
  return { ...(await startFixture({ ...options, monotonic: () => clock.now })), clock };
}

/** Resolves once the store has sent `count` calls in total. */
export async function waitForCalls(store: RedisCounterStore, count: number): Promise<void> {
  await until(
    () => store.calls,
    (calls) => calls >= count,
  );
}

/** Resolves with the first group's outcome once it is known. */
export function waitForOutcome([first]: readonly ChargeGroup[]): Promise<ChargeOutcome> {
  const outcome = first?.failure?.outcome;
  if (outcome === undefined) throw new Error('the group has no pending outcome');
  return new Promise((resolve) => outcome.onKnown(resolve));
}

/** Returns the `now` and `reach` of a contract fixture whose windows follow the clock of this Redis. */
export function followRedisClock(redis: Redis) {
  const now = async (): Promise<number> => {
    const [seconds, micros] = await redis.time();
    return Number(seconds) * 1000 + Math.floor(Number(micros) / 1000);
  };
  const reach = async (time: number): Promise<void> => {
    for (let left = time - (await now()); left > 0; left = time - (await now())) await pause(left);
  };
  return { now, reach };
}

/** Creates a store for a loopback port, without starting it. The store closes when the test finishes. */
export function createStore(port: number, options: Partial<RedisStoreOptions> = {}) {
  const { store, events } = buildStore(port, options);
  onTestFinished(() => store.close());
  return { store, events };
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
  const errors = new ErrorCounts();
  const { store, events } = buildStore(port, {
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

/**
 * Starts the store, and fires its `startMaxMs` timer once `events` contains an error. With the real timer, a stall could
 * end the start before the error arrives.
 */
export async function expireStartAfterError(
  store: { start(): Promise<void> },
  startMaxMs: number,
  events: readonly RedisEvent[],
): Promise<void> {
  const spy = vi.spyOn(globalThis, 'setTimeout');
  const started = store.start();
  const index = spy.mock.calls.findIndex(([, delayMs]) => delayMs === startMaxMs);
  const expire = spy.mock.calls[index]?.[0];
  clearTimeout(spy.mock.results[index]?.value);
  spy.mockRestore();
  if (expire === undefined) throw new Error(`the store set no timer of ${startMaxMs} ms`);
  await until(
    () => events,
    (seen) => seen.some(({ kind }) => kind === 'error'),
  );
  expire();
  return started;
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
