/** Checks the order of store layers against the table in docs/internals/architecture.md. */
import { mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, test, vi } from 'vitest';
import { HybridClock } from '../../src/core/hlc/hybrid-clock.ts';
import { CircuitBreakerStore } from '../../src/counters/guarded/circuit-breaker-store.ts';
import { GuardedCounterStore } from '../../src/counters/guarded/guarded-counter-store.ts';
import { LeasedCounterStore } from '../../src/counters/leased/leased-counter-store.ts';
import { MemoryCounterStore } from '../../src/counters/memory/memory-counter-store.ts';
import { PrepaidCounterStore } from '../../src/counters/prepaid/prepaid-counter-store.ts';
import { RedisClusterStore } from '../../src/counters/redis/cluster/redis-cluster-store.ts';
import { ProxiedStore } from '../../src/counters/redis/proxy/proxied-store.ts';
import { RedisCounterStore } from '../../src/counters/redis/redis-counter-store.ts';
import { SplitCounterStore } from '../../src/counters/split/split-counter-store.ts';
import type { CounterStore } from '../../src/limiter/counter-store.ts';
import { createCounterStores } from '../../src/service/counter-stores.ts';
import { group, sendGroups } from '../contract/charges.ts';
import { until } from '../support/child.ts';
import { freePort } from '../support/free-ports.ts';
import { buildServerArgs, type RedisNode, startRedisNode } from '../support/redis/redis-node.ts';
import { parseTestSettings } from '../support/settings.ts';
import { createTestLogger } from '../support/test-logger.ts';
import { createTestTelemetry } from '../telemetry/test-telemetry.ts';

const STORES = [
  LeasedCounterStore,
  PrepaidCounterStore,
  MemoryCounterStore,
  GuardedCounterStore,
  SplitCounterStore,
  CircuitBreakerStore,
  ProxiedStore,
  RedisClusterStore,
  RedisCounterStore,
];
const ROWS = [...readPage().matchAll(/^\| (.+) \| `(\w+(?: → \w+)+)` \|$/gm)];

const dataDirectory = mkdtempSync(join(tmpdir(), 'weir-stores-'));
const nodes: RedisNode[] = [];

/** A single server that owns all slots is a cluster. */
beforeAll(async () => {
  const args = (port: number) => buildServerArgs(port, dataDirectory);
  const busPort = String(await freePort());
  const clusterArgs = ['--cluster-enabled', 'yes', '--cluster-port', busPort];
  const single = await startRedisNode({ name: 'single', args });
  nodes.push(single);
  const cluster = await startRedisNode({
    name: 'cluster',
    args: (port) => [...args(port), ...clusterArgs],
  });
  nodes.push(cluster);
  await cluster.call('CLUSTER', 'ADDSLOTSRANGE', 0, 16_383);
  // The cluster needs a second to become ready. Until then, a breaker could open and cut the path short.
  await until(
    () => cluster.text('CLUSTER', 'INFO'),
    (text) => text.includes('cluster_state:ok'),
  );
});

afterAll(async () => {
  await Promise.all(nodes.map((node) => node.kill()));
  rmSync(dataDirectory, { recursive: true, force: true });
});

function readPage(): string {
  return readFileSync(new URL('../../docs/internals/architecture.md', import.meta.url), 'utf8');
}

/** `row` is the first cell of a table row. */
function buildEnv(row: string): Record<string, string> {
  const [single = '', cluster = ''] = nodes.map(({ address }) => address);
  const envs: Record<string, Record<string, string>> = {
    memory: {},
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
  const env = envs[row];
  if (env === undefined) throw new Error(`no settings are known for: ${row}`);
  return { ...env, REDIS_TIMEOUT: '1s' };
}

/** Returns the stores that a charge passes through, in order. All of them are called synchronously. */
function traceCharge(store: CounterStore): string[] {
  const passed: string[] = [];
  for (const { prototype, name } of STORES) {
    const { charge } = prototype as CounterStore;
    vi.spyOn(prototype as CounterStore, 'charge').mockImplementation(function (
      this: CounterStore,
      ...args
    ) {
      passed.push(name);
      charge.apply(this, args);
    });
  }
  void sendGroups(store, [group({ key: 'stores' })]);
  vi.restoreAllMocks();
  return passed;
}

test('the page has a row for each configuration', () => {
  expect(ROWS).toHaveLength(4);
});

test.each(ROWS.map(([, row = '', path = '']) => [row, path]))('%s: %s', async (row, path) => {
  const { store } = await createCounterStores(parseTestSettings(buildEnv(row)), {
    telemetry: createTestTelemetry().telemetry,
    logger: createTestLogger().logger,
    audit: () => {},
    hybridClock: new HybridClock(),
    isWorker: false,
  });
  try {
    store.start().catch(() => {});
    // The connections may not be ready yet.
    await until(
      () => sendGroups(store, [group({ key: 'stores' })]),
      ([settled]) => settled?.failure === null,
    );
    expect(traceCharge(store)).toEqual(path.split(' → '));
  } finally {
    await store.close();
  }
});
