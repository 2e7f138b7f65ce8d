/** Covers temporarily wrong clocks, and a ledger restored to an older state. */
import { describe, expect, test } from 'vitest';
import type { Quota } from '../../../src/core/rules/leased/quota.ts';
import { Unit } from '../../../src/core/rules/unit.ts';
import { Ledger } from '../../../src/quota/ledger/ledger.ts';
import { decodeLedger, encodeLedger } from '../../../src/quota/ledger/ledger-codec.ts';
import { SpendResult } from '../../../src/quota/ledger/spend-result.ts';
import { getCountAccount } from './support/count-and-rate.ts';
import { Fleet } from './support/fleet.ts';

const HOUR_MS = 3_600_000;
const MINUTE_MS = 60_000;
const LIMIT = 600;
const COUNT: Quota = { kind: 'count', limit: LIMIT, unit: Unit.MINUTE };
const RATE: Quota = { kind: 'rate', limit: 100, unit: Unit.SECOND, burst: 10 };

function createFleet(resource: string, quota: Quota): Fleet {
  const fleet = new Fleet('a', 'b');
  fleet.track(resource, quota, 'a', 'b');
  fleet.advance(1000);
  return fleet;
}

/** Overloads the quota from both holders and returns the hits allowed in each minute. */
function runMinutes(fleet: Fleet, count: number): number[] {
  return Array.from({ length: count }, () => {
    let hits = 0;
    fleet.advance(MINUTE_MS, () => {
      for (const name of ['a', 'b']) hits += fleet.spendEach(name, 'c', 2);
    });
    return hits;
  });
}

describe("after the leader's clock was an hour ahead for 30 s", () => {
  test('the ledger rewinds and each minute gets its full limit again', { tags: 'slow' }, () => {
    const fleet = createFleet('c', COUNT);
    runMinutes(fleet, 2);
    fleet.aheadMs = HOUR_MS;
    fleet.advance(30_000, () => fleet.spendEach('a', 'c', 5));
    fleet.aheadMs = 0;
    // Hits taken in the wrong window stay taken.
    const [first = 0, ...others] = runMinutes(fleet, 65);
    expect(first).toBeLessThanOrEqual(LIMIT);
    for (const hits of others) expect(Math.abs(hits - LIMIT)).toBeLessThanOrEqual(LIMIT / 50);
  });

  test('a daily count keeps all of its usage', { tags: 'slow' }, () => {
    const fleet = createFleet('c', { ...COUNT, unit: Unit.DAY });
    let before = 0;
    fleet.advance(10_000, () => (before += fleet.spendEach('a', 'c', 1)));
    fleet.aheadMs = HOUR_MS;
    fleet.advance(30_000, () => fleet.spendEach('b', 'c', 1));
    fleet.aheadMs = 0;
    let after = 0;
    fleet.advance(HOUR_MS, () => (after += fleet.spendEach('b', 'c', 1)));
    expect(before).toBeGreaterThan(150);
    expect(getCountAccount(fleet).taken).toBe(LIMIT);
    expect(after).toBeLessThan(LIMIT - before);
  });

  test('rates continue and are never granted twice', () => {
    const fleet = createFleet('r', RATE);
    fleet.aheadMs = HOUR_MS;
    fleet.advance(30_000);
    fleet.aheadMs = 0;
    let hits = 0;
    fleet.advance(30_000, () => {
      for (const name of ['a', 'b']) hits += fleet.spendEach(name, 'r', 5);
    });
    expect(hits).toBeGreaterThan(0.95 * 30 * RATE.limit);
    expect(hits).toBeLessThanOrEqual(30 * RATE.limit + 2 * 10);
    expect(fleet.ledger.findViolation()).toBeNull();
  });
});

test('does not rewind for a clock that is only a few seconds behind', () => {
  const fleet = createFleet('c', COUNT);
  fleet.aheadMs = -9000;
  fleet.advance(9000);
  expect(fleet.outcomes.filter(({ command }) => command.kind === 'set-time')).toEqual([]);
});

test('a rewound ledger survives an encoding round trip', () => {
  const fleet = createFleet('c', COUNT);
  fleet.track('r', RATE, 'a', 'b');
  fleet.advance(5000, () => fleet.spendEach('a', 'c', 3));
  const sessions = [...fleet.ledger.sessions.keys()];
  const ts = fleet.ledger.time - HOUR_MS;
  expect(fleet.ledger.apply({ kind: 'set-time', ts }, 1)).toEqual({ kind: 'done' });
  expect(fleet.ledger.time).toBe(ts);
  expect(sessions.some((id) => fleet.ledger.sessions.has(id))).toBe(false);
  const bytes = encodeLedger(fleet.ledger);
  expect(encodeLedger(decodeLedger(bytes))).toEqual(bytes);
  expect(fleet.ledger.findViolation()).toBeNull();
});

test('holders get leases within 20 s after the ledger is replaced by an older one', () => {
  const fleet = createFleet('c', COUNT);
  fleet.advance(30_000, () => fleet.spendEach('a', 'c', 1));
  Object.assign(fleet, { ledger: new Ledger() });
  fleet.lead('a');
  expect(fleet.ledger.generation).toBe(0);
  fleet.advance(20_000, () => fleet.spendEach('b', 'c', 1));
  expect(fleet.spend('b', 'c', 1)).toBe(SpendResult.SPENT);
  const { at } = fleet.moment;
  for (const holder of fleet.holders.values()) expect(holder.leasedUntil).toBeGreaterThan(at);
});
