import { expect, test } from 'vitest';
import { watchShedding } from '../../../src/admin/problems/shedding.ts';

function setUp() {
  const state = { calls: 0, shed: 0, now: 0 };
  const listProblems = watchShedding(
    () => state,
    () => state.now,
  );
  return (seconds: number, calls: number, shed: number) => {
    state.now += 1000 * seconds;
    state.calls += calls;
    state.shed += shed;
    return listProblems();
  };
}

test('reports shedding of over 1% of the recent calls, for a minute', () => {
  const advance = setUp();
  expect(advance(0, 0, 0)).toEqual([]);
  expect(advance(5, 1_000_000, 10_000)).toEqual([]);
  const problems = [{ kind: 'overloaded', text: expect.stringMatching(/^2% /) }];
  expect(advance(70, 1000, 20)).toEqual(problems);
  expect(advance(55, 0, 0)).toEqual(problems);
  expect(advance(10, 0, 0)).toEqual([]);
});

test('does not report a few shed calls when the calls around them leave the window', () => {
  const advance = setUp();
  advance(0, 1000, 0);
  advance(2, 1000, 5);
  expect(advance(62, 60, 0)).toEqual([]);
});
