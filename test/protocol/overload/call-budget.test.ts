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
  [
    'shrinks',
    'most calls are shed, so that a probe is pointless',
    { ...SLOW, elapsedMs: 500, shed: 1001 },
  ],
])('the budget %s if %s', (trend, _, turn) => {
  expect(findTrend(createAfterFailedProbe(), turn)).toBe(trend);
});

it.each([
  ['grows', 'all calls have a long timeout', [[100, 0]], undefined],
  ['shrinks', 'REDIS_TIMEOUT is short', [[100, 0]], 4],
  [
    'shrinks',
    'a recent call had a short timeout',
    [
      [20, 0],
      [100, 999],
    ],
    undefined,
  ],
  [
    'grows',
    'that call is a second old',
    [
      [20, 0],
      [100, 1000],
    ],
    undefined,
  ],
  [
    'shrinks',
    'a call has no timeout',
    [
      [100, 0],
      [0, 1],
    ],
    undefined,
  ],
])('in slow turns, the budget %s if %s', (trend, _, calls, timeoutMsMax) => {
  const budget = createAfterFailedProbe(timeoutMsMax);
  for (const [timeoutMs = 0, atMs = 0] of calls) budget.recordTimeout(timeoutMs, atMs);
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
  expect(runTurn(budget, { calls: 500 })).toBe(500);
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
