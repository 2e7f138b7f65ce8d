import { expect, test } from 'vitest';
import type { Rule } from '../../../src/core/rules/rule.ts';
import { createDroppedCostMonitor } from '../../../src/service/monitoring/dropped-cost-monitor.ts';
import { compileDomain } from '../../support/rules.ts';

const RULE = compileDomain('llm', [{ key: 'user', limit: '1/hour' }]).rules[0] as Rule;

test('the hint is logged from the 10th dropped cost of a rule on, at most once an hour', () => {
  const logged: unknown[] = [];
  let now = 1;
  const logger = { warn: (_: string, fields?: object) => void logged.push(fields) };
  const report = createDroppedCostMonitor(
    { addProblemSource: () => {}, register: () => {} },
    logger,
    () => now,
  );
  const drop = (times: number): void => {
    for (let i = 0; i < times; i += 1) report('llm', RULE);
  };
  drop(9);
  expect(logged).toEqual([]);
  drop(31);
  now += 3_600_000;
  drop(1);
  expect(logged).toEqual([
    { domain: 'llm', rule: 'user', dropped: 10 },
    { domain: 'llm', rule: 'user', dropped: 31 },
  ]);
});
