/** Leased limits as the service composes them. */
import { describe, expect, onTestFinished, test } from 'vitest';
import type { DomainRules } from '../../../src/core/rules/domain-rules.ts';
import { listLeasedCounters } from '../../../src/core/rules/leased/leased-counters.ts';
import type { RuleSet } from '../../../src/core/rules/rule-set.ts';
import { Unit } from '../../../src/core/rules/unit.ts';
import {
  listLeaseDegradedSamples,
  registerLeasedMetrics,
  registerPrepaidMetrics,
} from '../../../src/service/monitoring/leased-metrics.ts';
import { createLeasedNotice } from '../../../src/service/monitoring/leased-notice.ts';
import { group, readings, sendGroups } from '../../contract/charges.ts';
import { compileDomain } from '../../support/rules.ts';
import { parseTestSettings } from '../../support/settings.ts';
import { createTestLogger } from '../../support/test-logger.ts';
import { until } from '../../support/waiting.ts';
import { createStores } from './test-stores.ts';

const toRuleSet = (...domains: DomainRules[]): RuleSet =>
  ({ domains: new Map(domains.map((rules) => [rules.domain, rules])) }) as unknown as RuleSet;
const limit = { requestsPerUnit: 50, unit: Unit.SECOND, isLeased: true as const };
const LEASED = compileDomain('shop', [{ key: 'path', value: '/a', limit }]);

const leased = { key: 'a', isLeased: true, unit: Unit.HOUR, limit: 100 };

test('a replica without peers decides leased limits alone and exposes metrics', async () => {
  const { stores, telemetry, lines } = await createStores(false, { QUOTA_TIMEOUT: '1s' });
  const { store, leasing, leased: leasedStore } = stores;
  if (leasing === null || leasedStore === null)
    throw new Error('expected leasing and a leased store');
  registerLeasedMetrics(telemetry, leasedStore);
  await store.start();
  await leasing.start();
  onTestFinished(() => leasing.stop());
  await leasing.prepare(toRuleSet(LEASED));
  // On a busy machine, the first grant may miss the request deadline.
  await until(
    () => sendGroups(store, [group(leased)]),
    ([settled]) => settled?.failure === null,
  );
  await sendGroups(store, [group({ ...leased, hits: 101, failureMode: 'open' })]);
  expect(await lines('weir_quota_decisions_total{result="over"}')).toEqual([
    'weir_quota_decisions_total{result="over"} 1',
  ]);
  const [leader] = await lines('weir_quota_decisions_total{result="leader"}');
  const [share] = await lines('weir_quota_decisions_total{result="share"}');
  expect(`${leader} ${share}`).toMatch(/leader"} [01] .*share"} [01]/);
  // A charge beyond the share queries the leader, unless the charge is already past its deadline.
  await until(
    async () => {
      await sendGroups(store, [group({ ...leased, hits: 100 })]);
      return lines('weir_quota_questions_total');
    },
    ([line]) => line !== 'weir_quota_questions_total 0',
  );
  expect(await lines('weir_quota_waiting_charges', 'weir_quota_questions_total')).toEqual([
    expect.stringMatching(/^weir_quota_questions_total [1-9]/),
    'weir_quota_waiting_charges 0',
  ]);
  expect(await lines('weir_quota_local_hits_total', 'weir_quota_wasted_hits_total')).toHaveLength(
    3,
  );
});

test('requests shares for fully specified limits before their first request', async () => {
  const { stores } = await createStores(false);
  const { leasing } = stores;
  if (leasing === null) throw new Error('expected leasing in a single process');
  await leasing.prepare(toRuleSet(LEASED));
  leasing.prefetchShares(toRuleSet(LEASED));
  await leasing.start();
  onTestFinished(() => leasing.stop());
  const [counter] = listLeasedCounters([LEASED], 1);
  const key = counter?.key ?? '';
  await until(
    () => leasing.group?.lessee.findSpendableShare(key, performance.now(), Date.now())?.left,
    (left) => left === 5,
  );
  let isSettled = false;
  const first = group({ key, isLeased: true, unit: Unit.SECOND, limit: 50 });
  stores.store.charge([first], { onComplete: () => (isSettled = true) });
  expect([isSettled, first.failure]).toEqual([true, null]);
});

test("a reload replaces the file's amount, but not an amount that a request brought", async () => {
  const { stores } = await createStores(false);
  const leasing = stores.leasing!;
  await leasing.prepare(toRuleSet(LEASED));
  const { key } = listLeasedCounters([LEASED], 1)[0]!;
  const reload = (requestsPerUnit: number): number | undefined => {
    const rule = { key: 'path', value: '/a', limit: { ...limit, requestsPerUnit } };
    leasing.prefetchShares(toRuleSet(compileDomain('shop', [rule])));
    return leasing.group?.lessee.find(key)?.quota.limit;
  };
  expect([50, 60, 70].map(reload)).toEqual([50, 60, 70]);
  await sendGroups(stores.store, [group({ key, isLeased: true, unit: Unit.SECOND, limit: 900 })]);
  expect([70, 80].map(reload)).toEqual([900, 900]);
});

test('reports degraded decisions with the reason lease', async () => {
  const { stores } = await createStores(false);
  const { store, leasing } = stores;
  await leasing?.prepare(toRuleSet(LEASED));
  // The group was never started, so no lease is granted.
  await sendGroups(store, [group({ ...leased, failureMode: 'open' })]);
  expect(listLeaseDegradedSamples(stores.leased!)).toEqual(
    Object.entries({ local: 0, open: 1, closed: 0, error: 0 }).map(([mode, value]) => ({
      labels: { mode, reason: 'lease' },
      value,
    })),
  );
});

test('enables prepaid counters with QUOTA_PROMOTE_RATE, also in a worker', async () => {
  const env = { REDIS_URL: '127.0.0.1:1', QUOTA_PROMOTE_RATE: '500', QUOTA_PROMOTED_MAX: '7' };
  const { stores, telemetry, lines } = await createStores(true, env);
  if (stores.prepaid === null) throw new Error('expected a prepaid store');
  registerPrepaidMetrics(telemetry, stores.prepaid);
  expect(stores.store).toBe(stores.prepaid);
  expect(await lines('weir_quota_promoted_keys', 'weir_quota_prepaid_hits_total')).toEqual([
    'weir_quota_prepaid_hits_total{outcome="charged"} 0',
    'weir_quota_prepaid_hits_total{outcome="given_back"} 0',
    'weir_quota_prepaid_hits_total{outcome="lost"} 0',
    'weir_quota_prepaid_hits_total{outcome="spent"} 0',
    'weir_quota_promoted_keys 0',
  ]);
  const { stores: plain } = await createStores(false, { REDIS_URL: '127.0.0.1:1' });
  expect(plain.prepaid).toBe(null);
});

test('does not load the quota group without a leased limit', async () => {
  const { stores } = await createStores(false);
  const { store, leasing } = stores;
  await leasing?.prepare(toRuleSet(compileDomain('shop', [{ key: 'user' }])));
  await leasing?.start();
  onTestFinished(async () => leasing?.stop());
  expect(leasing?.group).toBe(null);
  expect(readings(await sendGroups(store, [group({ key: 'b' })]))).toEqual([['0>1']]);
});

test('a worker counts leased limits like other limits', async () => {
  const { stores } = await createStores(true);
  expect([stores.leasing, stores.leased]).toEqual([null, null]);
  expect(readings(await sendGroups(stores.store, [group(leased)]))).toEqual([['0>1']]);
});

describe('the warning about leased limits', () => {
  const PEERS = 'a=127.0.0.1:1,b=127.0.0.1:2,c=127.0.0.1:3';
  const REDIS = { REDIS_URL: 'localhost:6379' };
  const threeVoters = { QUOTA_PEERS: PEERS, QUOTA_NODE_ID: 'x' };
  const createRuleSet = (length: number): RuleSet =>
    ({ domains: new Map([['shop', { leased: { length } }]]) }) as unknown as RuleSet;

  test.each([
    ['is logged when several workers count them in Redis', REDIS, 2, 'WORKERS is greater than 1'],
    ['is logged when Redis counts them for lack of peers', REDIS, 1, 'QUOTA_PEERS is unset'],
    [
      'is logged when a replica with Redis leases alone',
      { ...REDIS, QUOTA_DATA_DIR: '/data' },
      1,
      'not shared',
    ],
    ['is logged when the number of replicas is not set', threeVoters, 1, 'LOCAL_LIMITER_REPLICAS'],
    [
      'is not logged with a complete quota group',
      { ...REDIS, ...threeVoters, LOCAL_LIMITER_REPLICAS: '3' },
      1,
      null,
    ],
    [
      'is logged when the number of replicas is too low',
      { ...threeVoters, LOCAL_LIMITER_REPLICAS: '2' },
      1,
      'lower than',
    ],
    ['is not logged when replicas are counted in Redis', { ...REDIS, ...threeVoters }, 1, null],
    ['is not logged for a single replica', {}, 1, null],
  ])('%s', (_, env, workers, text) => {
    const { logger, lines } = createTestLogger();
    const checkLeasedLimits = createLeasedNotice(parseTestSettings(env), workers, logger);
    for (const count of [0, 2, 3, 0, 1]) checkLeasedLimits(createRuleSet(count));
    expect(lines).toHaveLength(text === null ? 0 : 2);
    for (const line of lines) expect(line).toContain(text);
  });
});
