/** A new page, or a new cause in a page's runbook, fails here until a test follows its advice. */
import { expect, test } from 'vitest';
import { readRunbooks } from '../shipped.ts';
import { listAdvice, listPages } from './advice.ts';
import { REAL_FIXES } from './real-fixes.ts';
import { SIMULATED_FIXES } from './simulated-fixes.ts';

const FIXES = [...REAL_FIXES, ...SIMULATED_FIXES];
const FOLLOWED = FIXES.flatMap(({ follows }) => follows);

test('a test causes and ends every page', () => {
  const caused = new Set(FIXES.flatMap(({ pages }) => pages));
  expect(caused).toEqual(new Set(listPages().map(({ alert }) => alert)));
});

test("a test follows every fix in a page's runbook", () => {
  const isFollowed = (advice: string) => FOLLOWED.some((start) => advice.startsWith(start));
  expect(listAdvice().filter((advice) => !isFollowed(advice))).toEqual([]);
});

test('each test names exactly one fix with each of its quotes', () => {
  const advice = listAdvice();
  const count = (start: string) => advice.filter((text) => text.startsWith(start)).length;
  expect(FOLLOWED.filter((start) => count(start) !== 1)).toEqual([]);
});

test('the runbook announces each alert that its fix starts', () => {
  const runbooks = readRunbooks();
  for (const { name, follows, announced = [] } of REAL_FIXES) {
    const text = follows.map((advice) => runbooks.get(advice.replace(/:.*/, ''))).join();
    expect(
      announced.filter((alert) => !text.includes(`\`${alert}\``)),
      name,
    ).toEqual([]);
  }
});
