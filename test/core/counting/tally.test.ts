import { expect, test } from 'vitest';
import {
  recordCachedOverLimit,
  recordCharge,
  recordDegraded,
  recordRejected,
} from '../../../src/core/counting/record-hits.ts';
import { RuleStats, RuleTally } from '../../../src/core/counting/rule-stats.ts';
import type { Rule } from '../../../src/core/rules/rule.ts';
import { type TestRule, testRule } from '../../support/rules.ts';

type Counted = Pick<RuleTally, 'within' | 'over' | 'shadowed' | 'peakUtilization'>;

/** Runs `act` on a rule with a limit of 10. */
function tallied(act: (stats: RuleStats, rule: Rule) => void, extra: TestRule = {}): Counted {
  const tally = new RuleTally('10/hour');
  act(new RuleStats(), testRule({ tally, ...extra }));
  const { within, over, shadowed, peakUtilization } = tally;
  return { within, over, shadowed, peakUtilization };
}

const degraded = { hits: 2, isRefund: false, limit: { capacity: 10 } };

test.each<[string, (stats: RuleStats, rule: Rule) => void, Counted]>([
  [
    'hits within the limit',
    (stats, rule) => recordCharge(stats, rule, 3, 5),
    { within: 2, over: 0, shadowed: 0, peakUtilization: 0.5 },
  ],
  [
    'hits on both sides of the limit',
    (stats, rule) => recordCharge(stats, rule, 8, 15),
    { within: 2, over: 5, shadowed: 0, peakUtilization: 1.5 },
  ],
  [
    'hits over an exhausted limit',
    (stats, rule) => recordCharge(stats, rule, 12, 13),
    { within: 0, over: 1, shadowed: 0, peakUtilization: 1.3 },
  ],
  [
    'hits that the over-limit cache rejected',
    (stats, rule) => recordCachedOverLimit(stats, rule, 2),
    { within: 0, over: 2, shadowed: 0, peakUtilization: 1.2 },
  ],
  [
    'hits of a rejected all-or-nothing request',
    (stats, rule) => recordRejected(stats, rule, 4, 12),
    { within: 0, over: 4, shadowed: 0, peakUtilization: 1.2 },
  ],
  [
    'hits decided by a failure mode, without changing the utilization',
    (stats, rule) => {
      recordDegraded(stats, rule, { ...degraded, after: 10 });
      recordDegraded(stats, rule, { ...degraded, after: 11 });
      recordDegraded(stats, rule, { ...degraded, after: 11, isRefund: true });
    },
    { within: 2, over: 2, shadowed: 0, peakUtilization: 0 },
  ],
])('counts %s', (_name, act, expected) => {
  expect(tallied(act)).toEqual(expected);
  const { over, ...rest } = expected;
  const shadowed = tallied(act, { shadowMode: true });
  // An all-or-nothing rejection never comes from a rule in shadow mode.
  if (_name.includes('all-or-nothing')) return;
  expect(shadowed).toEqual({ ...rest, over: 0, shadowed: over });
});

test('utilization is that of the fullest counter, and 0 for a limit of 0', () => {
  const measurePeak = (limit: number) =>
    tallied(
      (stats, rule) => {
        for (const after of [3, 7, 4]) recordCharge(stats, rule, after - 1, after);
      },
      { requestsPerUnit: limit },
    ).peakUtilization;
  expect([measurePeak(10), measurePeak(0)]).toEqual([0.7, 0]);
});

test('a rule without a tally still records its statistics', () => {
  const stats = new RuleStats();
  const rule = testRule();
  recordCharge(stats, rule, 8, 15);
  recordCachedOverLimit(stats, rule, 1);
  recordRejected(stats, rule, 1, 12);
  expect(stats).toMatchObject({ overLimit: 7, nearLimit: 2 });
});
