/** `charge: all_or_nothing` with `quota_mode`: each team has a share of 3, and may borrow until the pool has served 7. */
import { describe, expect, onTestFinished, test } from 'vitest';
import { Code, type RateLimitResponse } from '../../../src/core/verdict/response.ts';
import { GuardedCounterStore } from '../../../src/counters/guarded/guarded-counter-store.ts';
import { MemoryCounterStore } from '../../../src/counters/memory/memory-counter-store.ts';
import type { RedisCounterStore } from '../../../src/counters/redis/redis-counter-store.ts';
import { OverLimitCache } from '../../../src/limiter/cache/over-limit-cache.ts';
import type { LimiterOptions } from '../../../src/limiter/limiter.ts';
import { FailingStore } from '../../counters/guarded/failing-store.ts';
import { buildStore } from '../../counters/redis/fixture.ts';
import { startRedis } from '../../support/redis/redis-server.ts';
import type { TestDescriptor } from '../../support/rules.ts';
import { closeAfterTest } from '../../support/runner/closing.ts';
import { testScenarios } from '../scenario.ts';
import { createWorld, summarize, type World } from '../world.ts';

const COMMON = { isAllOrNothing: true, failureMode: 'local' } as const;
const RULES: TestDescriptor[] = [
  { key: 'team', limit: '3/year', quotaMode: true, ...COMMON },
  { key: 'pool', limit: '7/year', quotaMode: true, ...COMMON },
  { key: 'model', limit: '10/year', ...COMMON },
];
const formatRequest = (team: string): string => `team=${team};pool=all;model=m`;

async function countAllowed(world: World, team: string, requests: number): Promise<number> {
  const send = () => world.askLater(formatRequest(team)) as Promise<RateLimitResponse>;
  const responses = await Promise.all(Array.from({ length: requests }, send));
  return responses.filter(({ overallCode }) => overallCode === Code.OK).length;
}

async function startRedisStore(): Promise<RedisCounterStore> {
  const server = await startRedis();
  const { store } = buildStore(server.port);
  onTestFinished(async () => {
    await store.close();
    await server[Symbol.asyncDispose]();
  });
  await store.start();
  return store;
}

function createOutage(): GuardedCounterStore {
  const now = (): number => 7_200_000;
  const inner = new FailingStore(now);
  inner.failure = { code: 'unavailable', text: 'no connection' };
  const local = { store: new MemoryCounterStore({ now }), replicas: 1, now };
  return closeAfterTest(new GuardedCounterStore({ inner, local, monotonic: now, callMsMax: 10 }));
}

describe.each<[string, () => Promise<Partial<LimiterOptions>>]>([
  ['in memory', async () => ({})],
  ['with the over-limit cache', async () => ({ overLimitCache: new OverLimitCache(10_000) })],
  ['in Redis', async () => ({ store: await startRedisStore() })],
  ['during an outage', async () => ({ store: createOutage() })],
])('%s', (_name, createOptions) => {
  test("a burst of one team's rejected requests leaves another team its share", async () => {
    const world = createWorld(RULES, await createOptions());
    expect(await countAllowed(world, 'a', 50)).toBe(7);
    expect(summarize(await world.askLater(formatRequest('a')))).toBe(
      'OVER | OVER 0 | OVER 0 | OK 3',
    );
    expect(await countAllowed(world, 'b', 5)).toBe(3);
    expect(world.stats.get('model')).toMatchObject({ withinLimit: 10 });
  });
});

test('a retry of the last borrowed request is allowed again, and is not counted twice', () => {
  const world = createWorld(RULES);
  for (let request = 0; request < 6; request++) world.ask(formatRequest('a'));
  for (let attempt = 0; attempt < 2; attempt++)
    expect(summarize(world.ask(formatRequest('a'), { requestId: 'r' }))).toBe(
      'OK | OVER 0 | OK 0 | OK 3',
    );
  expect(summarize(world.ask('model=m'))).toBe('OK | OK 2');
});

const DAILY = 'unit: day, requests_per_unit';
const FILE = `charge: all_or_nothing
descriptors:
  - { key: team, quota_mode: true, rate_limit: { ${DAILY}: 1 } }
  - { key: pool, quota_mode: true, rate_limit: { ${DAILY}: 2 } }
  - { key: pair, quota_mode: true, rate_limits: [{ unit: hour, requests_per_unit: 1 }, { ${DAILY}: 9 }] }
  - { key: all, quota_mode: true, charge: all, rate_limit: { ${DAILY}: 1 } }
  - { key: model, rate_limit: { ${DAILY}: 3 } }`;

describe('a request', () => {
  testScenarios(FILE, {
    'takes a second store call only to borrow':
      'team=a;pool=a calls=1, team=a;pool=a calls=2, team=a;pool=a;model=a rejected calls=1, count model=a 0',
    'skips the groups that its first call has found exhausted':
      'team=a;team=b, team=a;team=b;pool=a calls=2',
    'borrows if one limit of its group is exhausted':
      'pair=a, pair=a;team=a calls=2, pair=a;team=a;model=a rejected, count model=a 0',
    'does not borrow if another limit rejects it, in the store or the cache': `with cache, team=a;model=a@3,
      team=a;pool=a;model=a x2 rejected calls=1, count pool=a 0`,
    'applies its refund once when it borrows':
      'team=a;model=a@3, team=a;pool=a;model=a@-1, count model=a 2',
    'is charged to an exhausted group with charge: all, and to nothing else': `all=a, all=a;team=a;model=a,
      all=a;team=a;model=a rejected, count all=a 3, count team=a 1, count model=a 1`,
    'is charged everywhere with SHADOW_MODE':
      'with SHADOW_MODE, team=a;model=a x2 calls=1, count model=a 2',
  });
});
