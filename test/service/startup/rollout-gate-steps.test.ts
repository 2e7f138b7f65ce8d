/** The gate's steps without a service. rollout-gate.test.ts has real replicas. */
import { expect, test } from 'vitest';
import type { Replica } from '../../../src/admin/replica/replica.ts';
import type { RuleSet } from '../../../src/core/rules/rule-set.ts';
import type { RuleSource } from '../../../src/limiter/rule-source.ts';
import { createRolloutGate } from '../../../src/service/startup/rollout-gate.ts';
import { parseTestDescriptors } from '../../support/limits-text.ts';
import { compileDomain } from '../../support/rules.ts';
import { parseTestSettings } from '../../support/settings.ts';

const PLANS = 'plans: { pro: 1000 }';

function compile(fields: string): RuleSet {
  const limit = `{ unit: day, requests_per_unit: 10, ${fields} }`;
  const text = `domain: shop\ndescriptors: [{ key: customer, rate_limit: ${limit} }]`;
  const domains = new Map([['shop', compileDomain('shop', parseTestDescriptors(text))]]);
  return { version: 1, domains, brokenDomains: new Set() };
}

test.each([
  ['stays ready if its first plans arrive in an edit', '', null],
  ['is not ready if it has plans', PLANS, expect.stringContaining('records have not loaded')],
])('a replica that started without its customer records %s', async (_, fields, reason) => {
  const rules = { current: compile(fields) };
  const withoutRecords = { lacksRecords: () => true, whyNotReady: () => null } as Replica;
  const gate = createRolloutGate(parseTestSettings({}), rules as RuleSource, withoutRecords);
  await gate.task.listen();

  rules.current = compile(PLANS);

  expect(gate.replica.whyNotReady()).toEqual(reason);
});
