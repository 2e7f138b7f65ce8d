/**
 * Tests a per-window leased limit that all replicas exhaust together.
 * Cheaper tests are test/simulation/simulation.test.ts and test/faults/quota-failover.test.ts.
 */
import { expect, test } from 'vitest';
import { createLimitsDirectory } from '../config/support.ts';
import { pause, until } from '../support/child.ts';
import { expectTiming } from '../support/timing.ts';
import { ensureTimeInWindow } from '../support/window.ts';
import { isLong, PROFILE } from './profile.ts';
import { brokenBy } from './quota/broken-by.ts';
import { GroupFixture, PATIENT_ENV } from './quota/fixture.ts';
import type { FleetLoad } from './quota/fleet-load.ts';
import { expectAnswered, expectSound, expectWithinRate } from './quota/group-guarantees.ts';
import { GROUP_PROFILE } from './quota/profile.ts';
import { recordScenario } from './quota/record.ts';
import { isAdmitted, type LeasedRule } from './quota/traffic.ts';

const { countLimit, countPerSecond, testMsMax } = GROUP_PROFILE;
/** The short profile does not wait for a window to start. */
const UNIT = isLong ? { name: 'minute', seconds: 60 } : { name: 'day', seconds: 86_400 };
const COUNT: LeasedRule = {
  key: 'count',
  unit: UNIT.name,
  limit: countLimit,
  wanted: countPerSecond,
};
/** Hits that a busy replica reports too late count as spent. */
const USED_MIN = isLong ? 0.99 : 0.9;
/** Twice the time needed to exhaust the limit. */
const LOAD_MS = 2 * (countLimit / countPerSecond) * 1_000;

/** Several times as long as a replica keeps an unused share. */
const SPENT_MS_MAX = 60_000;

/** Runs a load that demands twice the limit. */
async function spendAll(fixture: GroupFixture, isSpent = isNearlySpent): Promise<FleetLoad> {
  await ensureTimeInWindow(UNIT.seconds, (PROFILE.warmUpMs + LOAD_MS) / 1_000 + 3);
  const load = await fixture.startLoad();
  await pause(LOAD_MS);
  // A busy machine delays the return of unused shares. Only the daily window is long enough to wait for them.
  if (!isLong) await until(() => countAdmitted(load), isSpent, SPENT_MS_MAX);
  await load.stop();
  return load;
}

function countAdmitted(load: FleetLoad): number {
  return [...load.answers()].filter(isAdmitted).length;
}

function isNearlySpent(admitted: number): boolean {
  return admitted >= USED_MIN * COUNT.limit;
}

function expectWithinLimit(admitted: number): void {
  expect(admitted).toBeLessThanOrEqual(COUNT.limit);
}

test(
  "allows nearly all of a window's limit across replicas, and never more",
  async () => {
    await using fixture = await GroupFixture.start({ rules: [COUNT] });
    using load = await spendAll(fixture);

    expectAnswered(load.answers());
    const admitted = countAdmitted(load);
    expectWithinLimit(admitted);
    expect(isNearlySpent(admitted), String(admitted)).toBe(true);
    await expectSound(fixture.fleet);
    recordScenario('count', { ...load.report.summary(), admitted, limit: COUNT.limit });
  },
  testMsMax + SPENT_MS_MAX,
);

test(
  'detects a leader that grants the same hits twice',
  async () => {
    const env = () => brokenBy('granted twice');
    await using fixture = await GroupFixture.start({ rules: [COUNT], env });
    using load = await spendAll(fixture, (admitted) => admitted > COUNT.limit);
    expectAnswered(load.answers());
    const admitted = countAdmitted(load);
    expect(() => expectWithinLimit(admitted), String(admitted)).toThrow();
    recordScenario('count, granted twice', { admitted, limit: COUNT.limit });
  },
  testMsMax,
);

test(
  'leases to itself without peers and stays within its limits',
  async () => {
    const rate: LeasedRule = { key: 'rate', unit: 'second', limit: 200, wanted: 500 };
    const count: LeasedRule = { key: 'few', unit: 'day', limit: 100, wanted: 250 };
    // Without a data directory, Redis would count these limits.
    const env = { ...PATIENT_ENV, QUOTA_DATA_DIR: createLimitsDirectory() };
    const options = { rules: [rate, count], voters: 0, lessees: 1, env: () => env };
    await using fixture = await GroupFixture.start(options);
    await ensureTimeInWindow(UNIT.seconds, 10);
    using load = await fixture.startLoad();
    const admitted = (rule: LeasedRule): number =>
      [...fixture.traffic.filterAnswers(load, rule)].filter(isAdmitted).length;
    // A hit that the leader allows after its call has timed out stays counted, although the call failed closed.
    const countTimedOut = (): number =>
      [...fixture.traffic.filterAnswers(load, count)].filter(({ degraded }) => degraded !== null)
        .length;
    await pause(2_500);
    await until(
      () => admitted(count) + countTimedOut(),
      (hits) => hits >= count.limit,
    );
    await load.stop();

    expectAnswered(load.answers());
    expectWithinRate(fixture.traffic.filterAnswers(load, rate), rate);
    expectTiming(() => expect(admitted(rate)).toBeGreaterThan(2 * rate.limit));
    expect(admitted(count)).toBeLessThanOrEqual(count.limit);
  },
  testMsMax,
);
