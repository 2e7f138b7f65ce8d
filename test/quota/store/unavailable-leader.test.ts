/** Covers decisions while the leader is unavailable, from its last response or by failure mode. */
import { describe, expect, test } from 'vitest';
import { toLeasedQuota } from '../../../src/core/rules/leased/quota.ts';
import { Unit } from '../../../src/core/rules/unit.ts';
import { SpendResult } from '../../../src/quota/ledger/spend-result.ts';
import type { TestCharge } from '../../contract/charges.ts';
import { chargeOne, isOver, perMinute } from './leased-charges.ts';
import { LeasedFleet, type LeasedReplica } from './leased-fleet.ts';

describe('a limit that the leader reported as exhausted', () => {
  const open = perMinute({ limit: 20, failureMode: 'open' });

  /** Lets `b` learn that the limit is exhausted, then partitions it. */
  async function exhaustAndPartition(
    inform: (fleet: LeasedFleet, b: LeasedReplica) => Promise<void>,
  ) {
    const fleet = new LeasedFleet('lead', 'b');
    fleet.now = 60_000 - (fleet.moment.wall % 60_000);
    fleet.track('a', toLeasedQuota(20, Unit.MINUTE), 'lead', 'b');
    fleet.advance(1000, () => fleet.spendEach('lead', 'a', 20));
    const b = fleet.replica('b');
    await inform(fleet, b);
    fleet.cutOff.add('b');
    return { fleet, b };
  }

  test.each([
    ['in a lease response', async (fleet: LeasedFleet) => fleet.advance(6000)],
    [
      'in a query response',
      async (fleet: LeasedFleet, b: LeasedReplica) => {
        fleet.decideOverride = async () => ({ result: SpendResult.OVER, admitted: 0 });
        await chargeOne(b, open);
        fleet.decideOverride = null;
      },
    ],
  ])('%s stays exhausted until the window ends, with or without a lease', async (_, inform) => {
    const { fleet, b } = await exhaustAndPartition(inform);
    const leftMs = (): number => 60_000 - (fleet.moment.wall % 60_000);
    for (const ms of [0, 200, 8_000, 20_000, leftMs() - 28_300]) {
      fleet.now += ms;
      const reading = await chargeOne(b, open);
      expect([isOver(reading), reading.degraded], `after ${ms} ms`).toEqual([true, null]);
    }
    expect(leftMs()).toBe(100);
    expect(b.store.counts.results.withheld).toBeGreaterThan(0);
    expect(b.store.counts.results.lapsed).toBe(0);
    fleet.now += leftMs();
    const next = await chargeOne(b, open);
    expect([isOver(next), next.degraded]).toEqual([false, 'lease']);
  });

  test('rejects a request whose cost is reported later', async () => {
    const { b } = await exhaustAndPartition(async (fleet) => fleet.advance(6000));
    expect(isOver(await chargeOne(b, { ...open, hits: 0, requiresQuota: true }))).toBe(true);
  });

  test('no longer counts as exhausted after the limit changes', async () => {
    const { b } = await exhaustAndPartition(async (fleet) => fleet.advance(6000));
    expect(isOver(await chargeOne(b, open))).toBe(true);
    const raised = await chargeOne(b, { ...open, limit: 2000 });
    expect([isOver(raised), raised.degraded]).toEqual([false, 'lease']);
  });

  test('stays exhausted after the session is lost', async () => {
    const { fleet, b } = await exhaustAndPartition(async (running) => running.advance(6000));
    fleet.advance(15_000);
    fleet.cutOff.delete('b');
    expect(fleet.receive('b', fleet.respond(fleet.request('b')))).toBe('session-lost');
    fleet.cutOff.add('b');
    expect(isOver(await chargeOne(b, open))).toBe(true);
  });
});

describe('failure mode local', () => {
  const local = (limit: number, overrides: Partial<TestCharge> = {}): TestCharge =>
    perMinute({ limit, failureMode: 'local', ...overrides });

  async function countAllowed(b: LeasedReplica, spec: TestCharge, calls: number): Promise<number> {
    let admitted = 0;
    for (let index = 0; index < calls; index += 1)
      if (!isOver(await chargeOne(b, spec))) admitted += 1;
    return admitted;
  }

  function createPartitioned() {
    const fleet = new LeasedFleet('lead', 'b');
    fleet.now = 60_000 - (fleet.moment.wall % 60_000);
    fleet.cutOff.add('b');
    return { fleet, b: fleet.replica('b', { replicas: 4 }) };
  }

  test('allows an equal part of the limit if the leader has reported nothing', async () => {
    const { b } = createPartitioned();
    expect(await countAllowed(b, local(1000), 400)).toBe(250);
  });

  test.each([
    ['a count', local(3), 1],
    ['a rate', { ...local(3), unit: Unit.SECOND }, 1],
    ['a cost', { ...local(1000), hits: 300 }, 1],
    ['a cost above the limit', { ...local(1000), hits: 1001 }, 0],
  ])('rounds a part of less than one request up, for %s', async (_, spec, allowed) => {
    expect(await countAllowed(createPartitioned().b, spec, 5)).toBe(allowed);
  });

  test('allows an equal part of the hits that were free at the last response', async () => {
    const fleet = new LeasedFleet('lead', 'b');
    fleet.now = 60_000 - (fleet.moment.wall % 60_000);
    fleet.track('a', toLeasedQuota(1000, Unit.MINUTE), 'lead', 'b');
    fleet.advance(6000, () => fleet.spend('lead', 'a', 5));
    const share = fleet.holder('b').find('a')?.share;
    const free = share?.kind === 'count' ? share.free : Number.NaN;
    expect(free).toBeLessThan(500);
    expect(free).toBeGreaterThan(100);
    fleet.cutOff.add('b');
    const b = fleet.replica('b', { replicas: 4 });
    expect(await countAllowed(b, local(1000), 400)).toBe(Math.floor(free / 4));
  });

  test('allows a new part after its debt has been paid', async () => {
    const { fleet, b } = createPartitioned();
    expect(await countAllowed(b, local(1000), 400)).toBe(250);
    fleet.cutOff.delete('b');
    fleet.advance(1000);
    expect(b.store.localHits.paid).toBe(250);
    const share = fleet.holder('b').find('a')?.share;
    const availability = share?.kind === 'count' ? share.getAvailability(fleet.now) : null;
    expect((availability?.own ?? 0) + (availability?.free ?? 0)).toBe(750);
    fleet.cutOff.add('b');
    fleet.now += 10_000;
    const part = (availability?.own ?? 0) + Math.floor((availability?.free ?? 0) / 4);
    expect(await countAllowed(b, local(1000), 800)).toBe(part);
  });

  test("allows an equal part of a rate, including the share's hits in that second", async () => {
    const fleet = new LeasedFleet('lead', 'b');
    const b = fleet.replica('b', { replicas: 4 });
    const spec = perMinute({ key: 'r', unit: Unit.SECOND, limit: 100, failureMode: 'local' });
    expect(isOver(await chargeOne(b, spec))).toBe(false);
    fleet.advance(2000);
    fleet.cutOff.add('b');
    expect(await countAllowed(b, spec, 60)).toBe(25);
    expect(b.store.counts.results.share).toBeGreaterThan(0);
  });
});
