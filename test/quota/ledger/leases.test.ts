/** Tests a grantor with holders over a reliable network. */
import { describe, expect, test } from 'vitest';
import type { Quota } from '../../../src/core/rules/leased/quota.ts';
import { Unit } from '../../../src/core/rules/unit.ts';
import type { HeldCount } from '../../../src/quota/ledger/held-count.ts';
import { QUOTA_DEFAULTS } from '../../../src/quota/ledger/options.ts';
import { SpendResult } from '../../../src/quota/ledger/spend-result.ts';
import {
  COUNT,
  createCountFleet,
  createFleet,
  getCountAccount,
  getRateAccount,
  getShareSize,
  RATE,
} from './support/count-and-rate.ts';
import { Fleet } from './support/fleet.ts';

const { SPENT, OVER, INSUFFICIENT, AT_LEADER, EXPIRED, UNKNOWN } = SpendResult;
const RENEW_MS = QUOTA_DEFAULTS.renewMs;

describe('a count quota', () => {
  test('allows exactly the limit and reports the usage to the ledger', () => {
    const fleet = createCountFleet();
    let admitted = 0;
    fleet.advance(40_000, () => {
      admitted += fleet.spendEach('a', 'c', 5) + fleet.spendEach('b', 'c', 2);
    });
    expect(admitted).toBe(1000);
    expect(getCountAccount(fleet).totals.used).toBe(1000);
    expect(fleet.spend('a', 'c', 1)).toBe(OVER);
    fleet.advance(20_000);
    fleet.spend('a', 'c', 1);
    fleet.advance(100);
    expect(fleet.spend('a', 'c', 1)).toBe(SPENT);
  });

  test('sizes the first share by the initial demand', () => {
    const fleet = createCountFleet(1_000_000);
    expect(fleet.spend('a', 'c', 10)).toBe(INSUFFICIENT);
    expect(fleet.holder('a').nextRequestAt).toBe(5);
    fleet.advance(100);
    expect(fleet.spend('a', 'c', 10)).toBe(SPENT);
    const share = fleet.findSpendableShare('a', 'c') as HeldCount;
    expect(share.left).toBeGreaterThan(10);
    expect(share.left).toBeLessThan(200);
  });

  test('is decided by the leader near the limit', () => {
    const fleet = createCountFleet(10);
    fleet.spend('a', 'c', 1);
    fleet.spend('b', 'c', 1);
    fleet.advance(60);
    const admitted = fleet.spendEach('b', 'c', 10);
    expect(admitted).toBeGreaterThan(0);
    let atLeader = 0;
    fleet.advance(3000, () => {
      if (fleet.spend('b', 'c', 1) === AT_LEADER) atLeader += 1;
    });
    expect(atLeader).toBeGreaterThan(0);
  });

  test('takes back hits that a replica no longer needs', () => {
    const fleet = createCountFleet(1000);
    fleet.advance(3000, () => fleet.spendEach('a', 'c', 4));
    const share = fleet.findSpendableShare('a', 'c') as HeldCount;
    expect(share.left).toBeGreaterThan(5);
    fleet.advance(10_000);
    expect(share.left).toBeLessThanOrEqual(3);
    expect(getCountAccount(fleet).totals.returned).toBeGreaterThan(0);
    expect(getCountAccount(fleet).taken).toBe(
      getCountAccount(fleet).totals.used + getCountAccount(fleet).outstanding,
    );
  });

  test('takes back outstanding hits when the limit is lowered', () => {
    const fleet = createCountFleet(1000);
    fleet.advance(3000, () => fleet.spendEach('a', 'c', 4));
    const { used } = getCountAccount(fleet).totals;
    fleet.track('c', { ...COUNT, limit: used }, 'a', 'b');
    fleet.set('c', { ...COUNT, limit: used });
    let admitted = 0;
    fleet.advance(5000, () => (admitted += fleet.spendEach('a', 'c', 4)));
    expect(getCountAccount(fleet).outstanding).toBe(0);
    // Only the hits spent before the next renewal delivered the new limit.
    expect(admitted).toBeLessThan(300);
    expect(fleet.spend('a', 'c', 1)).toBe(OVER);
  });

  test("strands an expired session's hits and keeps granting the rest", () => {
    const fleet = createCountFleet(1000);
    fleet.advance(3000, () => fleet.spendEach('b', 'c', 4));
    const { outstanding } = getCountAccount(fleet);
    fleet.holders.delete('b');
    fleet.advance(11_000);
    expect(getCountAccount(fleet).totals.stranded).toBe(outstanding);
    expect(fleet.ledger.sessions.size).toBe(1);
    let admitted = 0;
    fleet.advance(20_000, () => (admitted += fleet.spendEach('a', 'c', 5)));
    const { stranded, used } = getCountAccount(fleet).totals;
    expect(admitted).toBe(1000 - stranded - (used - admitted));
  });

  test('restores usage from the ledger after the holder dropped the resource', () => {
    const fleet = new Fleet('a');
    const quota: Quota = { ...COUNT, unit: Unit.DAY };
    fleet.track('c', quota, 'a');
    let admitted = 0;
    fleet.advance(3000, () => (admitted += fleet.spendEach('a', 'c', 1)));
    fleet.advance(70_000);
    expect(fleet.spend('a', 'c', 1)).toBe(UNKNOWN);
    expect(getCountAccount(fleet).outstanding).toBe(0);
    fleet.track('c', quota, 'a');
    fleet.advance(30_000, () => (admitted += fleet.spendEach('a', 'c', 10)));
    expect(admitted).toBe(1000);
  });
});

describe('a rate quota', () => {
  const createRateFleet = (quota: Quota = RATE): Fleet => createFleet('r', quota, 'a', 'b');

  test('is divided by demand, with a floor for idle replicas', () => {
    const fleet = createRateFleet();
    fleet.advance(10_000, () => fleet.spendEach('a', 'r', 10));
    expect(getShareSize(fleet, 'a')!.rate).toBe(99);
    expect(getShareSize(fleet, 'b')).toMatchObject({ rate: 1 });
    let admitted = 0;
    fleet.advance(10_000, () => {
      fleet.spendEach('a', 'r', 10);
      admitted += fleet.spendEach('b', 'r', 10);
    });
    expect(getShareSize(fleet, 'a')!.rate).toBeLessThanOrEqual(55);
    expect(getShareSize(fleet, 'b')!.rate).toBeGreaterThanOrEqual(45);
    expect(admitted).toBeGreaterThan(240);
    expect(getRateAccount(fleet).held.rate).toBeGreaterThanOrEqual(95);
  });

  test('is not rebalanced for small changes', () => {
    const fleet = createRateFleet();
    const pace = (a: number, b: number) => () => {
      fleet.spendEach('a', 'r', a);
      fleet.spendEach('b', 'r', b);
    };
    fleet.advance(10_000, pace(9, 9));
    const before = getShareSize(fleet, 'a');
    const count = fleet.outcomes.length;
    fleet.advance(10_000, pace(9, 9));
    expect(getShareSize(fleet, 'a')).toEqual(before);
    expect(fleet.outcomes.slice(count)).toEqual([]);
  });

  test('gives an unhealthy replica a smaller share', () => {
    const fleet = createRateFleet();
    const request = fleet.request.bind(fleet);
    fleet.request = (name) => ({ ...request(name), health: name === 'b' ? 0.25 : 1 });
    fleet.advance(15_000, () => {
      fleet.spendEach('a', 'r', 20);
      fleet.spendEach('b', 'r', 20);
    });
    expect(getShareSize(fleet, 'a')!.rate).toBeGreaterThanOrEqual(75);
    expect(getShareSize(fleet, 'b')!.rate).toBeLessThanOrEqual(25);
  });

  test('enforces a lowered limit within one lease, even without an acknowledgment', () => {
    const fleet = createRateFleet();
    const spendOnBoth = () => {
      fleet.spendEach('a', 'r', 10);
      fleet.spendEach('b', 'r', 10);
    };
    fleet.advance(10_000, spendOnBoth);
    fleet.set('r', { ...RATE, limit: 40, burst: 10 });
    fleet.advance(200, spendOnBoth);
    // Replica b is partitioned and keeps its share until its lease expires.
    const b = fleet.holder('b');
    fleet.holders.delete('b');
    fleet.advance(9000, () => fleet.spendEach('a', 'r', 10));
    expect(getShareSize(fleet, 'a')!.rate).toBeLessThanOrEqual(25);
    fleet.advance(1200, () => fleet.spendEach('a', 'r', 10));
    expect(b.spend('r', 1, fleet.now, fleet.moment.wall)).toBe(EXPIRED);
    fleet.advance(RENEW_MS, () => fleet.spendEach('a', 'r', 10));
    expect(getRateAccount(fleet).held).toEqual({ rate: 40, burst: 10 });
    expect(getShareSize(fleet, 'a')).toEqual({ rate: 40, burst: 10 });
  });

  test('goes entirely to the leader if it is too small to divide', () => {
    const fleet = createRateFleet({ ...RATE, limit: 1, burst: 1 });
    fleet.advance(8000, () => {
      fleet.spend('a', 'r', 1);
      fleet.spend('b', 'r', 1);
    });
    expect(getShareSize(fleet, 'a')).toEqual({ rate: 1, burst: 1 });
    expect(fleet.spend('b', 'r', 1)).toBe(AT_LEADER);
  });

  test('is reassigned when a replica no longer requests it', () => {
    const fleet = createRateFleet();
    fleet.advance(5000, () => fleet.spendEach('b', 'r', 10));
    fleet.advance(70_000, () => fleet.spendEach('a', 'r', 10));
    expect(fleet.spend('b', 'r', 1)).toBe(UNKNOWN);
    expect(getShareSize(fleet, 'a')).toEqual({ rate: 100, burst: 20 });
  });
});
