/** Request-supplied limits together with the limits file and with what an operator sets. */
import { describe, expect, test } from 'vitest';
import { Unit } from '../../src/core/rules/unit.ts';
import type { Check } from '../../src/core/verdict/check.ts';
import { RequestLimitLog } from '../../src/limiter/request-limits.ts';
import { startReplica, startReplicaPair } from '../support/replica-pair.ts';
import { compileDomain, testDescriptor } from '../support/rules.ts';
import { runScenario, testScenarios } from './scenario.ts';

const FILE = `on_limit: { problem: true }
descriptors:
  - { key: tenant, rate_limit: { unit: hour, requests_per_unit: 3, plans: { pro: 7 } } }
  - { key: trial, shadow_mode: true, rate_limit: { unit: hour, requests_per_unit: 3, block_for: 1h } }
  - { key: login, quota_mode: true, rate_limit: { unit: hour, requests_per_unit: 3, block_for: 1h } }
  - { key: spare, quota_mode: true, rate_limit: { unit: hour, requests_per_unit: 3 } }
  - { key: pair, rate_limits: [{ name: h, unit: hour, requests_per_unit: 3 }, { unit: day, requests_per_unit: 4, shadow_mode: true }] }
  - { key: secret, rate_limit: { unit: hour, requests_per_unit: 3, hidden: true } }
  - { key: customer, rate_limit: { unit: month, starts_on: billing_day, requests_per_unit: 3 } }
`;
const LIMITS = `domain: own\n${FILE}`;
const REASON = ['--reason', 'test'];

describe('a request-supplied limit', () => {
  testScenarios(FILE, {
    'yields to an override of its descriptor, which keeps the counter': `limit tenant=a 0, tenant=a~50/day rejected,
      tenant=b~5/hour x5, limit tenant=b 7, tenant=b~5/hour x2, tenant=b~5/hour rejected`,
    'yields to an override of its rule': 'limit tenant 1, tenant=a@2~50/hour rejected',
    'yields to a customer limit':
      'customer tenant=a pro, tenant=a@7~2/hour, tenant=a~50/hour rejected',
    'is multiplied by a scale': 'scale tenant 10, tenant=a@20~2/hour, tenant=a~2/hour rejected',
    'ignores shadow mode, as does its replacement, which starts no lockout':
      'trial=a@3~2/hour rejected, limit trial=b 1, trial=b@2~9/hour rejected',
    'keeps quota_mode, so it rejects only if no other quota has room':
      'spare=a~1/hour, spare=a~1/hour;spare=b, spare=a~1/hour rejected',
    'is replaced by a limit that keeps quota_mode':
      'limit spare=a 1, spare=a~9/hour, spare=a~9/hour;spare=b, spare=a~9/hour rejected',
    'is replaced by a block, which no other quota lifts':
      'limit spare=a 0, spare=a~9/hour;spare=b rejected',
    'is replaced by a limit that keeps its lockout':
      'limit login=a 1, login=a@2~9/hour rejected lockout',
    'is replaced by all limits of its descriptor':
      'limit h 9, pair=a@9~1/hour, count pair=a 9 9, pair=a~50/hour rejected',
    'still gets the reports and refunds of a blocked customer': `with costs: reported, customer tenant=a blocked,
      tenant=a@0~10/day rejected, tenant=a,weir_cost=reported@4~10/day, tenant=a@2~10/day, tenant=a@-1~10/day,
      count tenant=a~10/day 5`,
  });
});

test('a billing day is reported as missing only where it applies', () => {
  runScenario(FILE, 'customer=a,billing_day=5;tenant=a, customer=a;customer=b dayless');
});

describe('the record of a request-supplied limit', () => {
  const rules = compileDomain('d', [{ key: 'k', limit: '1/hour' }]);

  function setUp() {
    const state = { now: 0, isDown: false, ttls: [] as number[] };
    const put = async (_id: string, _limit: unknown, ttlMs: number) => {
      state.ttls.push(ttlMs);
      if (state.isDown) throw new Error('down');
    };
    const now = () => state.now;
    const store = { put, get: async () => null, close: () => {} };
    const log = new RequestLimitLog({ store, monotonicNow: now, wallNow: now });
    /** Returns whether the limit was written. */
    const record = (client: number, requestsPerUnit = 5): boolean => {
      const limit = { requestsPerUnit, unit: Unit.MINUTE };
      const descriptor = testDescriptor(`k=${client}`, { limit });
      const writes = state.ttls.length;
      log.record(rules, descriptor, rules.matchEach(descriptor)[0] as Check);
      return state.ttls.length > writes;
    };
    return { state, record };
  }

  test.each([
    ['is not rewritten within a second', 999, 5, false, [120_000]],
    [
      'is refreshed after a second, and outlives its window by a minute',
      1000,
      5,
      false,
      [120_000, 119_000],
    ],
    ['is rewritten at once if the limit changes', 0, 6, false, [120_000, 120_000]],
    ['is rewritten at once after a failure', 0, 5, true, [120_000, 120_000]],
  ])('%s', async (_, now, requests, isDown, ttls) => {
    const { state, record } = setUp();
    state.isDown = isDown;
    record(0);
    await Promise.resolve();
    state.now = now;
    record(0, requests);
    expect(state.ttls).toEqual(ttls);
  });

  test('is among 2,000 writes a second, of which refreshes get 100 until their window ends', () => {
    const { state, record } = setUp();
    const countWrites = ([now, clients]: number[]): number => {
      state.now = now as number;
      return Array.from({ length: clients as number }, (_, at) => record(at)).filter(Boolean)
        .length;
    };
    const bursts = [
      [0, 2001],
      [1000, 101],
      [1999, 101],
      [59_000, 101],
      [60_000, 250],
    ];
    expect(bursts.map(countWrites)).toEqual([2000, 100, 0, 100, 250]);
  });
});

test('override set reports its effect on a request-supplied limit', async () => {
  const { allowed, counters, weir } = await startReplica(LIMITS);
  // The first lookup loads its modules, which on a busy machine takes longer than `override set` waits.
  await counters('tenant=bob');
  const set = async (...args: string[]) =>
    (await weir('override', 'set', 'own', ...args, ...REASON)).join('\n');
  await allowed('tenant=bob~5/DAY', 1);
  expect(await set('tenant=bob', '--scale', '2', '--dry-run')).toContain(
    'requests supply their own limit of 5/day: it applies instead of the limits file',
  );
  expect(await set('tenant=bob', '--limit', '10')).toContain(
    'requests supply their own limit of 5/day: the override replaces it',
  );
  expect(await set('tenant=ann', '--limit', '10')).not.toContain('requests supply');
});

test('explain, counter get and counter reset on another replica find the counter', {
  tags: 'slow',
}, async () => {
  const { a, b } = await startReplicaPair(LIMITS, { LOCAL_CACHE_SIZE_IN_BYTES: '100000' });
  expect(await a.allowed('tenant=di~2/DAY', 3)).toBe(2);
  await expect
    .poll(() => b.counters('tenant=di'))
    .toMatchObject([{ allows: '2/day', used: 3, fromRequest: true }, { allows: '3/hour' }]);
  expect(await b.explain('tenant=di', 'own')).toMatch(
    /request-supplied limit: 2\/day.*\n.*\ncount of the request-supplied limit: 3, used up/,
  );
  expect((await b.weir('counter', 'reset', 'own', 'tenant=di', ...REASON))[0]).toBe(0);
  expect(await b.allowed('tenant=di~2/DAY', 1)).toBe(1);
  await expect.poll(() => a.allowed('tenant=di~2/DAY', 1)).toBe(1);
});

test('a counter that the file and the request share is credited once', async () => {
  const { allowed, weir, counts } = await startReplica(LIMITS);
  await allowed('tenant=di~9/HOUR', 5);
  await weir('counter', 'credit', 'own', 'tenant=di', '--hits', '2', ...REASON);
  expect(await counts('tenant=di')).toEqual([3, 3]);
});

test('a descriptor without a rule can be inspected and reset, and gets the top-level on_limit', async () => {
  const { allowed, send, weir } = await startReplica(LIMITS);
  await allowed('other=a~1/DAY', 1);
  expect((await send('other=a~1/DAY')).headers['content-type']).toBe('application/problem+json');
  await weir('counter', 'reset', 'own', 'other=a', ...REASON);
  expect(await allowed('other=a~1/DAY', 2)).toBe(1);
});

test('the billing day applies if the units agree', async () => {
  const { allowed, send } = await startReplica(LIMITS);
  const resetsAt = async (request: string) => {
    const { body } = await send(request);
    return new Date(Date.now() + JSON.parse(body).retry_after * 1000 + 60_000);
  };
  expect(await allowed('customer=a,billing_day=15~10/MONTH', 11)).toBe(10);
  expect((await resetsAt('customer=a,billing_day=15~10/MONTH')).getUTCDate()).toBe(15);
  await allowed('customer=a,billing_day=15~1/HOUR', 1);
  const hourly = await resetsAt('customer=a,billing_day=15~1/HOUR');
  expect(hourly.getTime() - Date.now()).toBeLessThan(3_700_000);
});

test('a hidden limit stays hidden', async () => {
  const { send } = await startReplica(LIMITS, { env: { LIMIT_RESPONSE_HEADERS_ENABLED: 'true' } });
  expect((await send('secret=a~5/HOUR')).headers).toEqual({});
  expect((await send('tenant=a~5/HOUR')).headers).toMatchObject({ 'RateLimit-Limit': '5' });
});
