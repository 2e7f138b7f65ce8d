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
