/** Assertions for the guarantees of a quota group under any replica fault. */
import { expect } from 'vitest';
import { BURST_DIVISOR } from '../../../src/core/rules/leased/quota.ts';
import type { StallWatch } from '../../support/runner/stall-watch.ts';
import { expectUnlessStalled } from '../../support/timing.ts';
import { computeMaxExcess } from './admitted.ts';
import type { Fleet, Replica } from './fleet.ts';
import type { FleetAnswer } from './fleet-load.ts';
import { findDivergences, findLeadersByTerm } from './group-log.ts';
import { isAdmitted, type LeasedRule } from './traffic.ts';

/** A call this late shows a stall that, together with an election, may outlast a lease. */
const STALL_MS = 3_000;
/** The time after such a stall in which replicas renew their leases. */
const RENEWED_MS = 10_000;
/**
 * A share's token bucket counts whole milliseconds, on a clock that is read once per event loop turn. An interval can
 * therefore look this much longer to the replica than to its callers.
 */
const BUCKET_CLOCK_ERROR_MS = 5;

/** Asserts that every call has a decision, degraded or not. */
export function expectAnswered(answers: Iterable<FleetAnswer>): void {
  const others: Record<string, number> = {};
  for (const { outcome } of answers) {
    if (outcome !== 'OK' && outcome !== 'OVER_LIMIT') others[outcome] = (others[outcome] ?? 0) + 1;
  }
  expect(others).toEqual({});
}

/** Asserts that no interval exceeded the rate plus the burst. Returns the largest burst used. */
export function expectWithinRate(answers: Iterable<FleetAnswer>, { limit }: LeasedRule): number {
  const excess = computeMaxExcess([...answers].filter(isAdmitted), limit / 1000);
  expect(excess, 'hits allowed beyond the rate in an interval').toBeLessThanOrEqual(
    limit / BURST_DIVISOR + (limit / 1000) * BUCKET_CLOCK_ERROR_MS,
  );
  return excess;
}

/**
 * Asserts that no call was rejected as over the limit, and that none was degraded unless the machine had just stalled.
 * Returns the number of degraded calls.
 */
export function expectNoDenial(answers: Iterable<FleetAnswer>, stalls: StallWatch): number {
  const all = [...answers];
  expect(all.length).toBeGreaterThan(0);
  const rejected = all.filter((answer) => !isAdmitted(answer) && answer.degraded === null);
  expect(rejected.length, `rejected calls, such as ${JSON.stringify(rejected[0])}`).toBe(0);
  const stalled = all.filter(({ dueMs, answeredMs }) => answeredMs - dueMs > STALL_MS);
  const degraded = all.filter((answer) => answer.degraded !== null);
  const unexplained = degraded.filter(
    ({ answeredMs: ms }) =>
      !stalled.some(({ dueMs, answeredMs }) => ms >= dueMs && ms <= answeredMs + RENEWED_MS),
  );
  // A degraded call means that the leader was late, which a stalled disk can also cause.
  expectUnlessStalled(stalls.wasStalled, () =>
    expect(unexplained.length, `degraded calls, such as ${JSON.stringify(unexplained[0])}`).toBe(0),
  );
  return degraded.length;
}

/** A stall as long as the election timeout also causes an election. */
export async function expectStillLeader(leader: Replica, stalls: StallWatch): Promise<void> {
  const isLeader = await leader.isLeader();
  expectUnlessStalled(stalls.wasStalled, () =>
    expect(isLeader, `${leader.id} still leads`).toBe(true),
  );
}

/** Asserts the group's safety invariants, using its logs and metrics. */
export async function expectSound(fleet: Fleet): Promise<void> {
  const rivals = [...findLeadersByTerm(fleet.logs)].filter(([, leaders]) => leaders.size > 1);
  expect(rivals, 'terms with two leaders').toEqual([]);
  expect(findDivergences(fleet.logs)).toEqual([]);
  expect(await fleet.sum('weir_quota_divergences_total')).toBe(0);
  expect(await fleet.sum('weir_quota_excess_hits_total')).toBe(0);
}
