/** Checks the order of store layers against the diagram in docs/internals/architecture.md. */
import { readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { afterAll, beforeAll, expect, test, vi } from 'vitest';
import { NAME_BYTES_MAX } from '../../../src/core/rules/leased/bounds.ts';
import type { CounterStore } from '../../../src/limiter/counter-store.ts';
import { group, sendGroups, type TestCharge } from '../../contract/charges.ts';
import { until } from '../../support/child.ts';
import { startOneNodeCluster } from '../../support/redis/one-node-cluster.ts';
import { startRedis } from '../../support/redis/redis-server.ts';
import { createStores } from './test-stores.ts';

interface StoreClass {
  readonly name: string;
  readonly prototype: CounterStore;
}

const SOURCE = fileURLToPath(new URL('../../../src', import.meta.url));
const STORE_CLASS = /^(?:export )?class (\w+)\s[^{]*\bCounterStore(?:Decorator)?\b/gm;
const STORES = await importStores();
/** The stores that a charge passes through in each configuration, without the suffix `Store`. */
const PATHS = Object.entries({
  memory: 'LeasedCounter MemoryCounter',
  'leased overflow': 'LeasedCounter CarriedHits MemoryCounter',
  'single Redis': 'LeasedCounter GuardedCounter LockoutsLast CircuitBreaker Proxied RedisCounter',
  'Redis Cluster':
    'LeasedCounter GuardedCounter LockoutsLast CircuitBreaker RedisCluster CircuitBreaker RedisCounter',
  'all options':
    'LeasedCounter PrepaidCounter GuardedCounter LockoutsLast SplitCounter CircuitBreaker RedisCluster CircuitBreaker RedisCounter',
}).map(([name, path]) => ({ name, path: path.split(' ').map((store) => `${store}Store`) }));

const servers = new AsyncDisposableStack();
const ports: number[] = [];
// The cluster must be ready before the first charge, or a breaker could open and cut the path short.
beforeAll(async () => {
  ports.push(servers.use(await startRedis()).port, servers.use(await startOneNodeCluster()).port);
});
afterAll(() => servers.disposeAsync());

/** Finds the stores in the source, because a list in this file could omit the same store as the page. */
function importStores(): Promise<StoreClass[]> {
  const paths = readdirSync(SOURCE, { recursive: true, encoding: 'utf8' })
    .filter((path) => path.endsWith('.ts'))
    .map((path) => join(SOURCE, path));
  return Promise.all(
    paths.flatMap((path) =>
      [...readFileSync(path, 'utf8').matchAll(STORE_CLASS)].map(async ([, name = '']) => {
        const store = ((await import(path)) as Record<string, StoreClass>)[name];
        if (store === undefined) throw new Error(`cannot trace ${name}: export it from ${path}`);
        return store;
      }),
    ),
  );
}

function readDiagram(): string {
  const url = new URL('../../../docs/internals/architecture.md', import.meta.url);
  return /^```text\nlimiter\n.*?^```/ms.exec(readFileSync(url, 'utf8'))?.[0] ?? '';
}

function buildEnv(name: string): Record<string, string> {
  const [single = '', cluster = ''] = ports.map((port) => `127.0.0.1:${port}`);
  const envs: Record<string, Record<string, string>> = {
    memory: {},
    'leased overflow': {},
    'single Redis': { REDIS_URL: single },
    'Redis Cluster': { REDIS_URL: cluster, REDIS_TYPE: 'CLUSTER' },
    'all options': {
      REDIS_URL: cluster,
      REDIS_TYPE: 'CLUSTER',
      REDIS_PERSECOND: 'true',
      REDIS_PERSECOND_URL: single,
      QUOTA_PROMOTE_RATE: '1000',
    },
  };
  const env = envs[name];
  if (env === undefined) throw new Error(`no settings are known for: ${name}`);
  return { ...env, REDIS_TIMEOUT: '1s' };
}

/** Returns the stores that a charge passes through, in order. All of them are called synchronously. */
function traceCharge(store: CounterStore, traced: TestCharge): string[] {
  const passed: string[] = [];
  for (const { prototype, name } of STORES) {
    const { charge } = prototype;
    vi.spyOn(prototype, 'charge').mockImplementation(function (this: CounterStore, ...args) {
      passed.push(name);
      charge.apply(this, args);
    });
  }
  void sendGroups(store, [group(traced)]);
  vi.restoreAllMocks();
  return passed;
}

test('the paths name every store', () => {
  const named = PATHS.flatMap(({ path }) => path);
  expect(new Set(named)).toEqual(new Set(STORES.map(({ name }) => name)));
});

test.each(PATHS)('$name: a charge passes the stores as drawn', async ({ name, path }) => {
  expect(readDiagram()).toMatch(new RegExp(path.join('.*'), 's'));
  const { store, leasing } = (await createStores(false, buildEnv(name))).stores;
  store.start().catch(() => {});
  // The connections may not be ready yet.
  await until(
    () => sendGroups(store, [group({ key: 'stores' })]),
    ([settled]) => settled?.failure === null,
  );
  const isLeased = name === 'leased overflow';
  if (isLeased) await leasing?.load();
  const key = isLeased ? 'x'.repeat(NAME_BYTES_MAX + 1) : 'stores';
  expect(traceCharge(store, { key, isLeased })).toEqual(path);
});
