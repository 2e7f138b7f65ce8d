/** Outages that start after Redis and a replica have placed a sliding window's reading in different slices. */
import { describe, expect, test } from 'vitest';
import { SimulatedFleet } from './simulated-fleet.ts';

const RULE =
  '[{ key: user, rate_limit: { unit: second, requests_per_unit: 100, algorithm: sliding_window } }]';
const SLICE_MS = 50;
/** At 95% of the limit, the requests meet the slices in a pattern that repeats after this many. */
const PATTERN_REQUESTS = 19;

/** Returns the numbers of the requests that a client at 95% of its limit loses. */
function listLostRequests(replicas: number, lagMs: number, outageAt: number): number[] {
  using fleet = new SimulatedFleet(replicas, RULE);
  fleet.redisLagMs = lagMs;
  const lost: number[] = [];
  for (let request = 0; request < outageAt + 100; request += 1) {
    fleet.advanceTo(Math.round((1000 * request) / 95));
    if (request === outageAt) fleet.fail();
    if (!fleet.send(request, 'user=ann')) lost.push(request);
  }
  return lost;
}

// A negative lag is a Redis clock that is ahead.
describe.each([2, 40, -10])('with a lag of %i ms', (lagMs) => {
  test.each([1, 3])('a client below its limit loses no request on %i replicas', (replicas) => {
    const lost = Array.from({ length: PATTERN_REQUESTS }, (_, phase) =>
      listLostRequests(replicas, lagMs, 200 + phase),
    );
    expect(lost.flat()).toEqual([]);
  });

  test('an exhausted client gets its quota back at most one slice early', () => {
    using fleet = new SimulatedFleet(1, RULE);
    fleet.redisLagMs = lagMs;
    expect(fleet.allowed('user=eve@100', 2, [0], 0)).toBe(1);
    fleet.fail();
    fleet.advanceTo(1000 - 1);
    expect(fleet.send(0, 'user=eve')).toBe(false);
    fleet.advanceTo(1000 + SLICE_MS);
    expect(fleet.send(0, 'user=eve@100')).toBe(true);
  });
});

test('readings that alternate between two slices do not age the hits', () => {
  using fleet = new SimulatedFleet(1, RULE);
  fleet.advanceTo(SLICE_MS / 2);
  expect(fleet.allowed('user=eve@100', 2, [0], 0)).toBe(1);
  for (const lagMs of [-5, 0, -5, 0, -5, 0]) {
    fleet.redisLagMs = lagMs;
    fleet.send(0, 'user=eve');
  }
  fleet.fail();
  fleet.advanceTo(1000 + SLICE_MS - 1);
  expect(fleet.send(0, 'user=eve')).toBe(false);
});

test('a Redis clock that is slightly ahead frees no quota early', () => {
  using fleet = new SimulatedFleet(1, RULE);
  fleet.redisLagMs = -1;
  expect(fleet.allowed('user=eve@100', 2, [0], 0)).toBe(1);
  fleet.fail();
  fleet.advanceTo(1000 + SLICE_MS - 2);
  expect(fleet.send(0, 'user=eve')).toBe(false);
});
