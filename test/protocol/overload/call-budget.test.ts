/** Tests the direction in which the budget moves. ../simulation tests its effect. */
import { expect, it } from 'vitest';
import { CallBudget } from '../../../src/protocol/overload/call-budget.ts';

const FAST = { waitMs: 1 };
/** Too slow for a timeout of 20 ms, but not for one of 100 ms, nor for a probe. */
const SLOW = { waitMs: 15 };

/** Runs a turn in which one connection asks for `calls` calls, and returns how many the budget admits. */
function runTurn(budget: CallBudget, { calls = 2000, shed = 0, ...times }): number {
  let admitted = 0;
  while (admitted < calls && budget.admits(admitted)) admitted++;
  budget.endTurn({ elapsedMs: 12, waitMs: 0, serviceMs: 0, ...times }, calls, shed);
  return admitted;
}

function createAfterFailedProbe(timeoutMsMax?: number): CallBudget {
  const budget = new CallBudget(timeoutMsMax);
  budget.reset(100);
  budget.endProbe();
  return budget;
}

function findTrend(budget: CallBudget, turn: object): string | undefined {
  runTurn(budget, turn);
  return ['shrinks', 'stays', 'grows'][1 + Math.sign(runTurn(budget, {}) - 100)];
}

it.each([
  ['grows', 'calls are fast', FAST],
  ['stays', 'no connection has used it up', { ...FAST, calls: 40 }],
  ['stays', 'a turn has no calls', { ...SLOW, calls: 0 }],
  ['shrinks', 'the store is slow', { ...FAST, serviceMs: 12 }],
  ['shrinks', 'turns are too long for a quiet connection', { waitMs: 8 }],
  ['shrinks', 'a probe is not due yet', { ...SLOW, elapsedMs: 499 }],
  ['grows', 'a probe is due', { ...SLOW, elapsedMs: 500, shed: 1000 }],
  ['shrinks', 'a probe is pointless, as most are shed', { ...SLOW, elapsedMs: 500, shed: 1001 }],
  ['stays', 'a turn just meets the target', { waitMs: 5 }],
])('the budget %s if %s', (trend, _, turn) => {
  expect(findTrend(createAfterFailedProbe(), turn)).toBe(trend);
});

it.each<[string, string, Record<number, number>, number | undefined]>([
  ['grows', 'all calls have a long timeout', { 0: 100 }, undefined],
  ['shrinks', 'REDIS_TIMEOUT is short', { 0: 100 }, 4],
  ['shrinks', 'a recent call had a short timeout', { 5000: 20, 5999: 100 }, undefined],
  ['grows', 'that call is a second old', { 5000: 20, 6000: 100 }, undefined],
  ['shrinks', 'short timeouts recur', { 0: 20, 900: 20, 1000: 100 }, undefined],
  ['shrinks', 'a call has no timeout', { 0: 100, 1: 0 }, undefined],
])('in slow turns, the budget %s if %s', (trend, _, timeoutsByTime, timeoutMsMax) => {
  const budget = createAfterFailedProbe(timeoutMsMax);
  for (const [atMs, ms] of Object.entries(timeoutsByTime)) budget.recordTimeout(ms, Number(atMs));
  expect(findTrend(budget, SLOW)).toBe(trend);
});

it.each([
  ['20 ms, however short REDIS_TIMEOUT is', 4, { waitMs: 4 }, 'grows'],
  ['250 ms, however long callers wait', undefined, { waitMs: 100 }, 'shrinks'],
])('follows a timeout of %s', (_, timeoutMsMax, turn, trend) => {
  const budget = createAfterFailedProbe(timeoutMsMax);
  budget.recordTimeout(900, 0);
  expect(findTrend(budget, turn)).toBe(trend);
});

it('shrinks more gently if a call spans several turns', () => {
  const [inShortTurns = 0, inLongTurns = 0] = [12, 24].map((elapsedMs) => {
    const budget = createAfterFailedProbe();
    runTurn(budget, { elapsedMs, serviceMs: 24 });
    return runTurn(budget, {});
  });
  expect(inShortTurns).toBeGreaterThan(inLongTurns);
});

it('starts each overload with a full budget', () => {
  const budget = createAfterFailedProbe();
  budget.reset();
  expect(runTurn(budget, { ...SLOW, calls: 500 })).toBe(500);
  expect(runTurn(budget, {})).toBe(1000);
});

it.each([
  ['follows the busiest connection', [50, 1], { waitMs: 10, serviceMs: 0 }, 25],
  ['corrects a miss at once if the store is fast', [100], { waitMs: 6.25, serviceMs: 1 }, 80],
])('%s', (_, connections, times, expected) => {
  const budget = createAfterFailedProbe();
  for (const calls of connections) budget.admits(calls - 1);
  budget.endTurn({ elapsedMs: 12, ...times }, 100, 0);
  expect(runTurn(budget, {})).toBe(expected);
});

it.each([
  ['grows', 18],
  ['shrinks', 19],
])('during a probe, the budget %s at a latency of %i ms', (trend, waitMs) => {
  const budget = createAfterFailedProbe();
  budget.startProbe();
  expect(findTrend(budget, { waitMs })).toBe(trend);
});

it('timeouts between probes do not postpone the next one', () => {
  const budget = createAfterFailedProbe();
  runTurn(budget, { waitMs: 5, elapsedMs: 499 });
  budget.endProbe();
  expect(findTrend(budget, SLOW)).toBe('grows');
});

it('grows a small budget up to 80% of the timeout', () => {
  const budget = createAfterFailedProbe();
  const admitted = [1000, 17, 15].map((waitMs) => {
    for (let turn = 0; turn < 60; turn++) runTurn(budget, { waitMs, elapsedMs: 1 });
    return runTurn(budget, { waitMs, elapsedMs: 1 });
  });
  expect(admitted).toEqual([1, 1, 4]);
});

it('at most halves in one turn, and always admits a call', () => {
  const budget = createAfterFailedProbe();
  const admitted = Array.from({ length: 9 }, () => runTurn(budget, { waitMs: 1000 }));
  expect(admitted).toEqual([100, 50, 25, 12, 6, 4, 2, 1, 1]);
});

it('allows a longer queue during a probe, which fails if a call exceeds even that', () => {
  const budget = new CallBudget();
  runTurn(budget, { waitMs: 12, serviceMs: 2 });
  const admitted = [15, 16, 15, 9].map((delayMs) => budget.admitsDelay(delayMs, 1, 20));
  expect(admitted).toEqual([true, false, false, true]);
});
