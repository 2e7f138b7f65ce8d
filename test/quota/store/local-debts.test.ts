/** Hits allowed by failure mode `local` are paid from the share once it arrives. */
import { describe, expect, test } from 'vitest';
import { Unit } from '../../../src/core/rules/unit.ts';
import { ChargePolicy } from '../../../src/limiter/counter-store.ts';
import { SpendResult } from '../../../src/quota/ledger/spend-result.ts';
import { LocalDebts } from '../../../src/quota/store/local-debts.ts';
import { buildGroup, charge, group } from '../../contract/charges.ts';
import { LeasedFleet } from './leased-fleet.ts';

/** Shares that track no resource. */
const NO_SHARES = {
  find: () => undefined,
  track: () => false,
  retrySpendHeld: () => SpendResult.UNKNOWN,
};

const perMinute = (limit: number, hits = 1) =>
  group({ key: 'a', isLeased: true, unit: Unit.MINUTE, limit, hits, failureMode: 'local' });

async function chargeWhilePartitioned(limit: number, hits: number) {
  const fleet = new LeasedFleet('lead', 'b');
  fleet.now = 60_000 - (fleet.moment.wall % 60_000);
  fleet.cutOff.add('b');
  const b = fleet.replica('b');
  for (let index = 0; index < hits; index += 1) await b.charge(perMinute(limit));
  return { fleet, b };
}

describe('hits allowed without a lease', () => {
  test('are paid from the next share, so that the limit is enforced', async () => {
    const { fleet, b } = await chargeWhilePartitioned(20, 12);
    fleet.cutOff.delete('b');
    fleet.renew('b');
    let admitted = 0;
    for (let index = 0; index < 40; index += 1) {
      fleet.advance(50);
      const [result] = await b.charge(perMinute(20));
      const reading = result?.charges[0];
      if (reading !== undefined && reading.after <= reading.limit.capacity) admitted += 1;
    }
    expect(b.store.localHits).toEqual({ paid: 12, lost: 0 });
    expect(admitted).toBe(8);
  });

  test('are lost if their window ends first', async () => {
    const { fleet, b } = await chargeWhilePartitioned(20, 12);
    fleet.now += 60_000;
    fleet.cutOff.delete('b');
    fleet.renew('b');
    expect(b.store.localHits).toEqual({ paid: 0, lost: 12 });
  });

  test('are requested from the leader even if the replica has dropped the idle counter', async () => {
    const fleet = new LeasedFleet('lead', 'b');
    fleet.cutOff.add('b');
    const b = fleet.replica('b');
    await b.charge(
      group({ key: 'a', isLeased: true, unit: Unit.DAY, hits: 4, failureMode: 'open' }),
    );
    fleet.now += 61_000;
    fleet.renew('b');
    expect(fleet.holder('b').find('a')).toBeUndefined();
    fleet.cutOff.delete('b');
    fleet.advance(2000);
    expect(b.store.localHits).toEqual({ paid: 4, lost: 0 });
  });

  test('are paid as far as the limit allows, and the rest is lost when the window ends', async () => {
    const { fleet, b } = await chargeWhilePartitioned(20, 12);
    await fleet.replica('lead').charge(perMinute(20, 15));
    fleet.cutOff.delete('b');
    fleet.advance(15_000);
    expect(b.store.localHits).toEqual({ paid: 5, lost: 0 });
    fleet.now = 120_000;
    for (let round = 0; round < 3; round++) fleet.renew('b');
    expect(b.store.localHits).toEqual({ paid: 5, lost: 7 });
  });

  test('do not include rejected hits or rates', async () => {
    const { b } = await chargeWhilePartitioned(5, 9);
    const rate = {
      key: 'r',
      isLeased: true,
      unit: Unit.SECOND,
      limit: 5,
      failureMode: 'local',
    } as const;
    await b.charge(group(rate));
    const { store } = b;
    expect(store.counts.degraded.get('local')).toBe(10);
    const debts = new LocalDebts();
    debts.recordDegraded(
      { ...charge(rate), before: 0, after: 1, appliedHits: 1 },
      { at: 0, wall: 0 },
    );
    debts.pay(NO_SHARES, { at: 0, wall: 0 });
    expect(debts.lostHits).toBe(0);
  });
});

describe('hits allowed without a lease for a request that is later rejected', () => {
  const local = { isLeased: true, unit: Unit.MINUTE, limit: 20, failureMode: 'local' } as const;

  test.each([
    ['by the store under STOP_WHEN_OVER', ChargePolicy.STOP_WHEN_OVER, { key: 'x', limit: 0 }],
    ['by the store under ALL_OR_NOTHING', ChargePolicy.ALL_OR_NOTHING, { key: 'x', limit: 0 }],
    [
      'by a failure mode under STOP_WHEN_OVER',
      ChargePolicy.STOP_WHEN_OVER,
      { ...local, key: 'y', failureMode: 'closed' },
    ],
    [
      'by a failed charge under ALL_OR_NOTHING',
      ChargePolicy.ALL_OR_NOTHING,
      { ...local, key: 'y', failureMode: 'error' },
    ],
  ] as const)('are not owed if it is rejected %s', async (_, policy, other) => {
    const { fleet, b } = await chargeWhilePartitioned(20, 0);
    await b.charge(
      buildGroup([charge({ ...local, key: 'a', hits: 3 }), charge(other)], { policy }),
    );
    await b.charge(group({ ...local, key: 'a', hits: 2 }));
    fleet.cutOff.delete('b');
    fleet.advance(200);
    expect(b.store.localHits).toEqual({ paid: 2, lost: 0 });
  });

  const createDebt = async () => {
    const { fleet } = await chargeWhilePartitioned(20, 0);
    fleet.cutOff.delete('b');
    const shares = fleet.getShares('b');
    shares.track('a', { kind: 'count', limit: 20, unit: Unit.MINUTE }, fleet.now);
    const debts = new LocalDebts();
    const { at, wall } = fleet.moment;
    const owed = debts.recordDegraded(
      { ...charge({ ...local, key: 'a', hits: 3 }), after: 3, appliedHits: 3 },
      { at, wall },
    );
    const pay = (): void => {
      fleet.holder('b').retrySpendHeld(shares.find('a')!, 9, at, wall);
      fleet.renew('b');
      debts.pay(shares, { at: fleet.now, wall: fleet.moment.wall });
    };
    const left = (): number => shares.find('a')?.share.left ?? Number.NaN;
    return { fleet, debts, owed: owed!, pay, left };
  };

  test('are refunded if the share already paid them', async () => {
    const { fleet, debts, owed, pay, left } = await createDebt();
    pay();
    expect([debts.paidHits, left()]).toEqual([3, 6]);
    expect(fleet.spend('b', 'a', 4)).toBe(SpendResult.SPENT);
    const moment = { at: fleet.now, wall: fleet.moment.wall };
    debts.cancel(owed, moment);
    debts.cancel(owed, moment);
    expect(left()).toBe(5);
  });

  test('are refunded in full if the share paid them in parts', async () => {
    const { fleet, debts, pay, left } = await createDebt();
    pay();
    const { moment } = fleet;
    const reading = { ...charge({ ...local, key: 'a', hits: 10 }), appliedHits: 10 };
    const owed = debts.recordDegraded(reading, moment);
    debts.pay(fleet.getShares('b'), moment);
    expect(debts.getUnpaidHits('a', moment)).toBe(4);
    pay();
    const before = left();
    debts.cancel(owed!, moment);
    expect([debts.paidHits, left() - before]).toEqual([13, 10]);
  });

  test('are refunded only as far as the share paid them', async () => {
    const { fleet, debts, pay, left } = await createDebt();
    pay();
    const reading = { ...charge({ ...local, key: 'a', hits: 10 }), appliedHits: 10 };
    const [first] = [1, 2].map(() => debts.recordDegraded(reading, fleet.moment));
    debts.pay(fleet.getShares('b'), fleet.moment);
    debts.cancel(first!, fleet.moment);
    expect([debts.getUnpaidHits('a', fleet.moment), left()]).toEqual([4, 0]);
  });

  test("leave other requests' debts, even in a later window", async () => {
    const { fleet, debts, owed } = await createDebt();
    const record = () =>
      debts.recordDegraded({ ...charge({ ...local, key: 'a' }), appliedHits: 1 }, fleet.moment);
    const second = record();
    debts.cancel(owed, fleet.moment);
    expect(debts.getUnpaidHits('a', fleet.moment)).toBe(1);
    fleet.now += 60_000;
    record();
    debts.cancel(second!, fleet.moment);
    expect(debts.getUnpaidHits('a', fleet.moment)).toBe(1);
  });

  test("are not refunded into another window's share", async () => {
    const { fleet, debts, owed, pay, left } = await createDebt();
    pay();
    fleet.now += 60_000;
    pay();
    expect(fleet.spend('b', 'a', 1)).toBe(SpendResult.SPENT);
    const before = left();
    debts.cancel(owed, { at: fleet.now, wall: fleet.moment.wall });
    expect(left()).toBe(before);
  });
});

describe('a debt with 3 hits from mode local and 4 from mode open', () => {
  function createMixedDebt() {
    const decrements: number[] = [];
    const debts = new LocalDebts((_name, _limit, hits) => decrements.push(hits));
    const record = (hits: number, failureMode: 'local' | 'open') => {
      const allowed = charge({ key: 'a', unit: Unit.MINUTE, hits, failureMode });
      return debts.recordDegraded({ ...allowed, appliedHits: hits }, { at: 0, wall: 0 })!;
    };
    const owed = [record(2, 'local'), record(1, 'local'), record(4, 'open')];
    return { debts, decrements, owed };
  }

  test('takes only the 3 hits out of the local counter', () => {
    const { debts, decrements, owed } = createMixedDebt();
    for (const hits of owed) debts.cancel(hits, { at: 0, wall: 0 });
    expect(decrements).toEqual([2, 1]);
  });

  test.each([
    [59_999, [7], 0],
    [60_000, [], 7],
  ])('is transferred once, and only in its window: at %i', (wall, expected, lost) => {
    const { debts } = createMixedDebt();
    const transferred: number[] = [];
    for (let attempt = 0; attempt < 2; attempt++)
      debts.transfer('a', { at: 0, wall }, (_name, _limit, hits) => transferred.push(hits));
    expect([transferred, debts.lostHits]).toEqual([expected, lost]);
  });
});

test('a debt that has ended frees its place', async () => {
  const { fleet } = await chargeWhilePartitioned(20, 0);
  const debts = new LocalDebts();
  const { moment } = fleet;
  const record = (key: string) =>
    debts.recordDegraded({ ...charge({ key, unit: Unit.MINUTE }), appliedHits: 1 }, moment);
  for (let index = 1; index < 4096; index++) record(`k${index}`);
  debts.cancel(record('canceled')!, moment);
  fleet.cutOff.delete('b');
  fleet.track('paid', { kind: 'count', limit: 10, unit: Unit.MINUTE }, 'b');
  fleet.spend('b', 'paid', 1);
  fleet.renew('b');
  debts.recordUsage(charge({ key: 'paid', unit: Unit.MINUTE }), fleet.getShares('b'), moment);
  record('lost');
  debts.recordUsage(charge({ key: 'too many', unit: Unit.MINUTE }), NO_SHARES, moment);
  expect([debts.paidHits, debts.lostHits]).toEqual([1, 1]);
  debts.pay(NO_SHARES, moment);
  expect(record('next')).not.toBeNull();
});

test('caps the number of debts and counts the overflow as lost', () => {
  const debts = new LocalDebts();
  const moment = { at: 0, wall: 0 };
  const record = (key: string, hits: number, before = 0, when = moment) => {
    const reading = { before, after: before + hits, appliedHits: hits };
    debts.recordDegraded({ ...charge({ key, hits, unit: Unit.HOUR }), ...reading }, when);
  };
  for (let index = 0; index < 4102; index += 1) record(`k${index}`, 2);
  expect(debts.lostHits).toBe(12);
  record('k0', 3, 2);
  expect(debts.lostHits).toBe(12);
  record('k0', 1, 0, { at: 0, wall: 3_600_000 });
  expect(debts.lostHits).toBe(17);
  debts.pay(NO_SHARES, moment);
  expect(debts.lostHits).toBe(17 + 4095 * 2 + 1);
});
