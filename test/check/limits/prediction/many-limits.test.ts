/** `weir diff --max-rejected` on a replica with more active limits than the 1,000 that it records. */
import { expect, test } from 'vitest';
import { buildOverrides } from '../../../../src/check/limits/prediction/live-overrides.ts';
import { formatManyLimits } from './many-limits.ts';
import { compile, SimulatedFleet } from './simulated-fleet.ts';

const START_MS = Date.UTC(2026, 5, 1);
/** By then, an idle limit has given up its place. */
const LATER = 400;
const ROUTES = 1100;
const OLD = compile(formatManyLimits(500, ROUTES));
const CUT = compile(formatManyLimits(5, ROUTES));
const MANY_USERS = Array.from({ length: 150 }, (_, n) => `user=${n}`);
const ONE_BUSY_USER = Array.from({ length: 150 }, () => 'user=busy');

/** Plays the users' requests of each second, and at LATER one request for each of `routes`. */
function play(routes: number, listUsers: (second: number) => readonly string[]): SimulatedFleet {
  const source = (atMs: number) => {
    const second = (atMs - START_MS) / 1000;
    const others = Array.from({ length: second === LATER ? routes : 0 }, (_, n) => `route=r${n}`);
    return [...others, ...listUsers(second)].map((text) => ({ atMs, descriptors: [text] }));
  };
  const fleet = new SimulatedFleet(OLD, source, buildOverrides([], []), START_MS);
  fleet.run((LATER + 10) * 1000);
  return fleet;
}

test.each([500, ROUTES])('a harmful cut fails with %i other active limits', async (routes) => {
  const fleet = play(routes, (second) => {
    if (second === 0) return MANY_USERS;
    return second > LATER ? ONE_BUSY_USER : [];
  });
  const { code, lines } = await fleet.check(CUT, 2000);
  expect(code).toBe(1);
  expect(lines.join().includes('more active limits than it can record')).toBe(routes === ROUTES);
});

test('a history that is no longer recorded still fails a cut', async () => {
  const fleet = play(ROUTES, (second) => (second === 0 ? ONE_BUSY_USER : []));
  expect((await fleet.check(CUT, 0)).code).toBe(1);
});

test('the history of an idle limit passes a cut while the replica has room', async () => {
  const fleet = play(500, (second) => (second === 0 ? MANY_USERS : []));
  expect((await fleet.check(CUT, 0)).code).toBe(0);
});

test('the history of a limit that keeps its place in a full replica passes a cut', async () => {
  const fleet = play(ROUTES, (second) => {
    // With this limit, the history overflows as well as the recorder.
    if (second === 0) return [`route=r${ROUTES - 1}`];
    return second % 60 === 0 ? MANY_USERS : [];
  });
  expect((await fleet.check(CUT, 0)).code).toBe(0);
});
