/** Covers decisions by the share, by the leader and by failure modes. */
import { describe, expect, test } from 'vitest';
import { Unit } from '../../../src/core/rules/unit.ts';
import { FAILURE_MODES } from '../../../src/core/verdict/failure-mode.ts';
import type { Charge } from '../../../src/limiter/counter-store.ts';
import { SpendResult } from '../../../src/quota/ledger/spend-result.ts';
import { buildGroup, charge, group, type TestCharge } from '../../contract/charges.ts';
import { chargeOne, isOver, perMinute } from './leased-charges.ts';
import { createLessee, createStandalone, DECIDE_MS, LeasedFleet } from './leased-fleet.ts';

const perSecond = (overrides: Partial<TestCharge> = {}): TestCharge =>
  perMinute({ key: 'r', unit: Unit.SECOND, limit: 100, ...overrides });

describe('a count', () => {
  test('is decided by the leader first, then by the share, without using the inner store', async () => {
    const { fleet, b } = createLessee();
    expect(isOver(await chargeOne(b, perMinute()))).toBe(false);
    fleet.advance(100);
    expect(isOver(await chargeOne(b, perMinute()))).toBe(false);
    expect(b.store.counts.results).toMatchObject({ leader: 1, share: 1 });
    expect(fleet.queries).toHaveLength(1);
    expect(b.memory.keyCount).toBe(0);
  });

  test('is exhausted by usage reported after the fact, even beyond the share', async () => {
    const { fleet, b } = createLessee();
    const request = perMinute({ hits: 0, requiresQuota: true });
    expect(isOver(await chargeOne(b, request))).toBe(false);
    // No share has arrived yet.
    await chargeOne(b, perMinute({ hits: 300, isPayment: true }));
    expect(isOver(await chargeOne(b, request))).toBe(false);
    fleet.advance(5000);
    expect(isOver(await chargeOne(b, request))).toBe(false);
    await chargeOne(b, perMinute({ hits: 600, isPayment: true }));
    fleet.advance(5000);
    expect(isOver(await chargeOne(b, request))).toBe(false);
    const payment = await chargeOne(b, perMinute({ hits: 1200, isPayment: true }));
    expect([isOver(payment), payment.appliedHits]).toEqual([true, 1200]);
    expect(isOver(await chargeOne(b, request))).toBe(true);
    fleet.advance(5000);
    expect(isOver(await chargeOne(b, request))).toBe(true);
    // Other replicas learn of the usage through the leader.
    expect(isOver(await chargeOne(fleet.replica('lead'), perMinute()))).toBe(true);
    fleet.advance(60_000);
    expect(isOver(await chargeOne(b, request))).toBe(false);
  });

  test.each([
    [9, false],
    [10, true],
  ])('of 10 with %i hits reported before its first share is exhausted: %s', async (hits, is) => {
    const { b } = createLessee();
    const payment = await chargeOne(b, perMinute({ limit: 10, hits, isPayment: true }));
    expect([isOver(payment), payment.appliedHits]).toEqual([is, hits]);
    const check = perMinute({ limit: 10, hits: 0, requiresQuota: true });
    expect(await chargeOne(b, check)).toMatchObject({ after: is ? 11 : 0 });
    expect(b.store.counts.results).toMatchObject(
      is ? { over: 2, share: 0 } : { over: 0, share: 2 },
    );
  });

  test('takes reported usage from its share at once, and counts the share as available', async () => {
    const { fleet, b } = createLessee();
    await chargeOne(b, perMinute({ hits: 100 }));
    fleet.renew('b');
    const own = fleet.findSpendableShare('b', 'a')?.left ?? 0;
    await chargeOne(b, perMinute({ hits: 3, isPayment: true }));
    expect([b.store.localHits.paid, fleet.findSpendableShare('b', 'a')?.left]).toEqual([
      3,
      own - 3,
    ]);
    const { after } = await chargeOne(b, perMinute({ hits: 0 }));
    fleet.now += 10_000;
    const pay = async (hits: number) =>
      isOver(await chargeOne(b, perMinute({ hits, isPayment: true })));
    expect([await pay(999 - after), await pay(1)]).toEqual([false, true]);
    expect(b.store.localHits.paid).toBe(3);
  });

  test('is no longer exhausted by unpaid usage once its window has ended', async () => {
    const { fleet, b } = createLessee();
    await chargeOne(b, perMinute({ hits: 1000, isPayment: true }));
    const check = perMinute({ hits: 0, requiresQuota: true });
    fleet.now = 59_999;
    expect(isOver(await chargeOne(b, check))).toBe(true);
    fleet.now = 60_000;
    expect(isOver(await chargeOne(b, check))).toBe(false);
  });

  test('is not exhausted while the leader may still hold hits', async () => {
    const { fleet, b } = createLessee();
    await chargeOne(fleet.replica('lead'), perMinute({ limit: 1, hits: 0 }));
    fleet.spend('lead', 'a', 1);
    fleet.renew('lead');
    const check = perMinute({ limit: 1, hits: 0, requiresQuota: true });
    await chargeOne(b, check);
    expect(fleet.renew('b')).toMatchObject([{ free: 0, beyond: 'leader' }]);
    expect(isOver(await chargeOne(b, check))).toBe(false);
  });

  test('counts a charge that waits for the leader as demand only once', async () => {
    const [fleet, direct] = [new LeasedFleet('lead', 'b'), new LeasedFleet('lead', 'b')];
    await chargeOne(fleet.replica('b'), perMinute({ hits: 7 }));
    direct.track('a', { kind: 'count', limit: 1000, unit: Unit.MINUTE }, 'b');
    direct.spend('b', 'a', 7);
    expect(fleet.request('b').wants).toEqual(direct.request('b').wants);
  });

  test('completes synchronously when the share covers the charge', async () => {
    const { fleet, b } = createLessee();
    await chargeOne(b, perMinute());
    fleet.advance(100);
    const chargeGroup = group(perMinute());
    chargeGroup.failure = { code: 'timeout', text: 'stale' };
    let settled = 0;
    b.store.charge([chargeGroup], { onComplete: () => (settled += 1) });
    expect(settled).toBe(1);
    expect(chargeGroup.failure).toBe(null);
  });

  test('reads the local share and the ungranted hits as remaining', async () => {
    const { fleet, lead } = createStandalone();
    await chargeOne(lead, perMinute());
    fleet.advance(100);
    const reading = await chargeOne(lead, perMinute({ hits: 2 }));
    expect(reading).toMatchObject({ before: 1, after: 3 });
    const { wall } = fleet.moment;
    expect(reading.resetMs).toBe(60_000 - (wall % 60_000));
    const held = fleet.findSpendableShare('lead', 'a');
    expect(held?.left).toBeGreaterThan(0);
    expect(held?.left).toBeLessThan(997);
  });

  test("reads other replicas' shares as spent", async () => {
    const { fleet, b } = createLessee();
    fleet.track('a', { kind: 'count', limit: 1000, unit: Unit.MINUTE }, 'lead');
    fleet.advance(200, () => fleet.spendEach('lead', 'a', 20));
    await chargeOne(b, perMinute());
    fleet.advance(100);
    const reading = await chargeOne(b, perMinute());
    expect(reading.before).toBeGreaterThan(20);
    expect(reading.after).toBe(reading.before + 1);
    expect(reading.after).toBeLessThan(1000);
  });

  test("reads as the limit plus the charge's hits when exhausted, and spends nothing", async () => {
    const { fleet, lead } = createStandalone();
    let admitted = 0;
    for (let index = 0; index < 30; index += 1) {
      if (!isOver(await chargeOne(lead, perMinute({ limit: 20 })))) admitted += 1;
      fleet.advance(50);
    }
    expect(admitted).toBe(20);
    const reading = await chargeOne(lead, perMinute({ limit: 20, hits: 3 }));
    expect(reading).toMatchObject({ before: 20, after: 23, left: 0 });
    expect(lead.store.counts.results.over).toBe(11);
  });

  test('rejects a charge larger than the limit without a query', async () => {
    const { fleet, lead } = createStandalone();
    expect(isOver(await chargeOne(lead, perMinute({ limit: 20, hits: 21 })))).toBe(true);
    expect(isOver(await chargeOne(lead, perMinute({ key: 'b', limit: 0 })))).toBe(true);
    expect(fleet.queries).toHaveLength(0);
  });

  test('is not changed by a zero-hit check', async () => {
    const { fleet, lead } = createStandalone();
    await chargeOne(lead, perMinute({ hits: 5 }));
    fleet.advance(100);
    expect(await chargeOne(lead, perMinute({ hits: 0 }))).toMatchObject({ before: 5, after: 5 });
    expect(await chargeOne(lead, perMinute({ hits: 0 }))).toMatchObject({ before: 5, after: 5 });
    expect(isOver(await chargeOne(lead, perMinute({ key: 'z', limit: 0, hits: 0 })))).toBe(false);
  });

  test('refunds at most the hits spent on this replica', async () => {
    const { fleet, lead } = createStandalone();
    await chargeOne(lead, perMinute({ limit: 10, hits: 6 }));
    fleet.advance(100);
    expect(isOver(await chargeOne(lead, perMinute({ limit: 10, hits: 4 })))).toBe(false);
    expect(isOver(await chargeOne(lead, perMinute({ limit: 10 })))).toBe(true);
    const refund = perMinute({ limit: 10, hits: 3, isRefund: true });
    expect(await chargeOne(lead, refund)).toMatchObject({ before: 10, after: 7, resetMs: 59_900 });
    expect(isOver(await chargeOne(lead, perMinute({ limit: 10, hits: 3 })))).toBe(false);
    expect(isOver(await chargeOne(lead, perMinute({ limit: 10 })))).toBe(true);
    expect(await chargeOne(lead, { ...refund, hits: 90 })).toMatchObject({ before: 10, after: 0 });
    expect(isOver(await chargeOne(lead, perMinute({ limit: 10, hits: 10 })))).toBe(false);
    expect(isOver(await chargeOne(lead, perMinute({ limit: 10 })))).toBe(true);
  });

  test('resets with its window', async () => {
    const { fleet, lead } = createStandalone();
    fleet.now = 1000;
    for (let index = 0; index < 20; index += 1) await chargeOne(lead, perMinute({ limit: 10 }));
    expect(isOver(await chargeOne(lead, perMinute({ limit: 10 })))).toBe(true);
    const { wall } = fleet.moment;
    fleet.advance(60_000 - (wall % 60_000) + 50);
    expect(isOver(await chargeOne(lead, perMinute({ limit: 10 })))).toBe(false);
  });
});

describe('a rate', () => {
  test('recovers from usage reported after the fact as tokens accrue', async () => {
    const fleet = new LeasedFleet('b');
    const b = fleet.replica('b');
    await chargeOne(b, perSecond());
    fleet.advance(5000);
    const request = perSecond({ hits: 0, requiresQuota: true });
    await chargeOne(b, perSecond({ hits: 500, isPayment: true }));
    expect(isOver(await chargeOne(b, request))).toBe(true);
    fleet.now += 100;
    expect(isOver(await chargeOne(b, request))).toBe(false);
    await chargeOne(b, perSecond({ hits: 500, isPayment: true }));
    expect(isOver(await chargeOne(b, request))).toBe(true);
  });

  test('is not exhausted before its first share, and takes reported usage from its tokens', async () => {
    const { lead } = createStandalone();
    expect(isOver(await chargeOne(lead, perSecond({ hits: 0, requiresQuota: true })))).toBe(false);
    await chargeOne(lead, perSecond());
    expect(await chargeOne(lead, perSecond({ hits: 4, isPayment: true }))).toMatchObject({
      left: 5,
    });
    expect(lead.store.localHits).toEqual({ paid: 0, lost: 0 });
  });

  test('reads as used up in a replica without tokens, and resets within a second', async () => {
    const { fleet, b } = createLessee();
    fleet.now = 300;
    expect(await chargeOne(b, perSecond())).toMatchObject({
      before: 99,
      after: 100,
      resetMs: 1000,
    });
    expect(await chargeOne(b, perSecond({ hits: 11 }))).toMatchObject({
      after: 111,
      resetMs: 1000,
    });
    expect(await chargeOne(b, perMinute({ hits: 1001 }))).toMatchObject({ resetMs: 59_700 });
    expect(fleet.queries).toHaveLength(1);
  });

  test('allows a full burst when idle, reports the remainder, then rejects', async () => {
    const { lead } = createStandalone();
    const readings: Charge[] = [];
    for (let index = 0; index < 12; index += 1) readings.push(await chargeOne(lead, perSecond()));
    expect(readings.map(isOver)).toEqual([...Array(10).fill(false), true, true]);
    expect(readings.map(({ left }) => left)).toEqual([9, 8, 7, 6, 5, 4, 3, 2, 1, 0, 0, 0]);
    expect(readings[0]).toMatchObject({ before: 9, after: 10, resetMs: 1000 });
    expect(readings[9]).toMatchObject({ before: 99, after: 100 });
  });

  test('rejects a charge larger than the burst', async () => {
    const { lead } = createStandalone();
    expect(isOver(await chargeOne(lead, perSecond({ hits: 11 })))).toBe(true);
    expect(isOver(await chargeOne(lead, perSecond({ hits: 10 })))).toBe(false);
  });

  test('refunds hits spent in the current second', async () => {
    const { lead } = createStandalone();
    await chargeOne(lead, perSecond({ hits: 10 }));
    expect(isOver(await chargeOne(lead, perSecond()))).toBe(true);
    await chargeOne(lead, perSecond({ hits: 4, isRefund: true }));
    expect(isOver(await chargeOne(lead, perSecond({ hits: 4 })))).toBe(false);
    expect(isOver(await chargeOne(lead, perSecond()))).toBe(true);
  });

  test('lets the leader grant spare capacity to a replica whose share is too small', async () => {
    const { fleet, b } = createLessee();
    await chargeOne(b, perSecond({ limit: 1000 }));
    fleet.advance(3000);
    let admitted = 0;
    for (let index = 0; index < 60; index += 1) {
      if (!isOver(await chargeOne(b, perSecond({ limit: 1000 })))) admitted += 1;
    }
    const { share, leader } = b.store.counts.results;
    expect(share + leader).toBe(admitted + 1);
    expect(leader).toBeGreaterThan(1);
    expect(admitted).toBeGreaterThan(40);
  });
});

describe('a charge that the leader does not decide in time', () => {
  test.each(FAILURE_MODES)('is decided by failure mode %s and marked as degraded', async (mode) => {
    const { fleet, b } = createLessee();
    fleet.cutOff.add('b');
    const [settled] = await b.charge(group(perMinute({ failureMode: mode, limit: 3 })));
    const result = settled?.charges[0] as Charge;
    if (mode === 'error') {
      expect(settled?.failure).toMatchObject({ code: 'lease' });
      expect(result.degraded).toBe(null);
    } else {
      expect(settled?.failure).toBe(null);
      expect(result.degraded).toBe('lease');
      expect(isOver(result)).toBe(mode === 'closed');
    }
    expect(b.store.counts.degraded).toEqual(new Map([[mode, 1]]));
    expect(b.store.counts.results.lapsed).toBe(1);
  });

  test('suppresses further queries until a backoff ends or a lease response arrives', async () => {
    const { fleet, b } = createLessee();
    fleet.cutOff.add('b');
    for (let index = 0; index < 5; index += 1)
      await b.charge(group(perMinute({ failureMode: 'open' })));
    expect(fleet.queries).toHaveLength(1);
    fleet.now += 201;
    await b.charge(group(perMinute({ failureMode: 'open' })));
    expect(fleet.queries).toHaveLength(2);
    fleet.cutOff.delete('b');
    fleet.renew('b');
    expect(isOver(await chargeOne(b, perMinute()))).toBe(false);
    expect(b.store.counts.results.lapsed).toBe(6);
  });

  test('completes at its deadline, however slow the leader is', async () => {
    const { fleet, b } = createLessee();
    fleet.decideOverride = () => new Promise(() => {});
    const late = group(perMinute({ failureMode: 'closed' }));
    const due = buildGroup([charge(perMinute({ key: 'b', failureMode: 'closed' }))], {
      deadlineMs: 1,
    });
    const results = Promise.all([b.charge(late), b.charge(due)]);
    fleet.now += DECIDE_MS;
    const [[first], [second]] = await results;
    expect([first, second].map((result) => result?.charges[0]?.degraded)).toEqual([
      'lease',
      'lease',
    ]);
    expect(b.store.waitingCount).toBe(0);
  });

  test('completes when the store closes', async () => {
    const { fleet, b } = createLessee();
    fleet.decideOverride = () => new Promise(() => {});
    const result = b.charge(group(perMinute({ failureMode: 'closed' })));
    expect(b.store.waitingCount).toBe(1);
    await b.store.close();
    expect((await result)[0]?.charges[0]?.degraded).toBe('lease');
    const after = await b.charge(group(perMinute({ failureMode: 'closed' })));
    expect(after[0]?.charges[0]?.degraded).toBe('lease');
  });

  test('uses the share until the lease expires, and the failure mode afterward', async () => {
    const { fleet, b } = createLessee();
    await chargeOne(b, perMinute());
    fleet.advance(3000, () => fleet.spendEach('b', 'a', 1));
    fleet.cutOff.add('b');
    fleet.now += 5000;
    expect((await chargeOne(b, perMinute())).degraded).toBe(null);
    fleet.now += 5000;
    expect((await chargeOne(b, perMinute({ failureMode: 'closed' }))).degraded).toBe('lease');
  });
});

describe('an exhausted share', () => {
  /** Spends b's whole share, while most of the limit is still ungranted. */
  async function exhaustShare() {
    const fleet = new LeasedFleet('lead', 'b');
    fleet.now = 60_000 - (fleet.moment.wall % 60_000);
    const b = fleet.replica('b');
    await chargeOne(b, perMinute());
    fleet.advance(100);
    const left = fleet.findSpendableShare('b', 'a')?.left ?? 0;
    await chargeOne(b, perMinute({ hits: left }));
    return { fleet, b };
  }

  test.each(FAILURE_MODES)(
    'falls back to failure mode %s if the leader times out',
    async (failureMode) => {
      const { fleet, b } = await exhaustShare();
      fleet.decideOverride = () => new Promise(() => {});
      const request = b.charge(group(perMinute({ failureMode })));
      await Promise.resolve();
      fleet.now += DECIDE_MS;
      const result = (await request)[0];
      expect(b.store.counts.results).toMatchObject({ withheld: 0, lapsed: 1 });
      if (failureMode === 'error') expect(result?.failure?.code).toBe('lease');
      else expect(isOver(result?.charges[0] as Charge)).toBe(failureMode === 'closed');
    },
  );

  test('passes hits granted too late to later charges in the same window', async () => {
    const { fleet, b } = await exhaustShare();
    const respond = fleet.delayDecision({ result: SpendResult.SPENT, admitted: 3 });
    const late = chargeOne(b, perMinute({ hits: 3, failureMode: 'closed' }));
    await Promise.resolve();
    fleet.now += DECIDE_MS;
    expect(isOver(await late)).toBe(true);
    respond();
    await new Promise(setImmediate);
    fleet.decideOverride = async () => ({ result: SpendResult.OVER, admitted: 0 });
    const next = [];
    for (const hits of [2, 2, 1]) next.push(isOver(await chargeOne(b, perMinute({ hits }))));
    expect(next).toEqual([false, true, false]);
    expect(b.store.counts.wastedHits).toBe(0);
  });

  test('discards hits granted after the window ended', async () => {
    const { fleet, b } = await exhaustShare();
    const respond = fleet.delayDecision({ result: SpendResult.SPENT, admitted: 3 });
    const late = chargeOne(b, perMinute({ hits: 3, failureMode: 'open' }));
    await Promise.resolve();
    fleet.now += 60_000;
    await late;
    respond();
    await new Promise(setImmediate);
    expect(b.store.counts.wastedHits).toBe(3);
  });
});
