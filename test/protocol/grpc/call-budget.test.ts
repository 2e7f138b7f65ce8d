/** Tests the budget's arithmetic for a 20 ms timeout. ../simulation tests its effect. */
import { describe, expect, it } from 'vitest';
import { CallBudget, type TurnReport } from '../../../src/protocol/grpc/call-budget.ts';

/** Runs a turn in which one connection with a budget of 100 asks for `calls` calls, and returns the next budget. */
function runTurn(budget: CallBudget, { calls = 200, ...turn }: Partial<TurnReport>): number {
  budget.callsPerTurn = 100;
  budget.admits(calls - 1);
  budget.endTurn({ elapsedMs: 12, waitMs: 0, serviceMs: 0, calls, shed: 0, ...turn });
  return Math.round(budget.callsPerTurn);
}

function createAfterFailedProbe(): CallBudget {
  const budget = new CallBudget();
  runTurn(budget, { waitMs: 19 });
  return budget;
}

it.each([
  ['stays at 60% of the timeout', { waitMs: 4, serviceMs: 8 }, 100],
  ['shrinks in proportion to the latency', { waitMs: 4, serviceMs: 12 }, 75],
  ['keeps turns short', { waitMs: 8 }, 63],
  ['at most halves', { waitMs: 1000 }, 50],
  ['shrinks from the part that was used', { calls: 40, waitMs: 1000 }, 20],
  ['always admits a few calls', { calls: 1, waitMs: 1000 }, 4],
  ['shrinks gradually if a call spans several turns', { serviceMs: 24 }, 71],
  ['grows if it was used up', { waitMs: 1 }, 120],
  ['does not grow unused', { calls: 40, waitMs: 1 }, 100],
  ['ignores a turn without calls', { calls: 0, waitMs: 1000 }, 100],
])('the budget %s', (_, turn, expected) => {
  expect(runTurn(createAfterFailedProbe(), turn)).toBe(expected);
});

it('keeps the targets of a 20 ms timeout if REDIS_TIMEOUT is very short', () => {
  const budget = createAfterFailedProbe();
  budget.timeoutMsMax = 4;
  budget.recordTimeout(100, 0);
  expect(runTurn(budget, { waitMs: 4, serviceMs: 8 })).toBe(100);
});

describe('a probe', () => {
  it.each([
    [499, 100, 50],
    [500, 100, 120],
    [500, 101, 50],
  ])(
    '%i ms after the last, with %i of 200 calls shed, gives a budget of %i',
    (elapsedMs, shed, expected) => {
      expect(runTurn(createAfterFailedProbe(), { elapsedMs, shed, waitMs: 15 })).toBe(expected);
    },
  );

  it('allows a longer queue, and fails if a call exceeds even that', () => {
    const budget = new CallBudget();
    runTurn(budget, { waitMs: 12, serviceMs: 2 });
    const admitted = [15, 16, 15, 9].map((delayMs) => budget.admitsDelay(delayMs, 1, 20));
    expect(admitted).toEqual([true, false, false, true]);
  });
});
