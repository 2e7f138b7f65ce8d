/** What a request adds to its counters and to the statistics of its first limit. */
import { describe, expect, test } from 'vitest';
import type { Check } from '../../src/core/verdict/check.ts';
import { hasRules } from '../../src/limiter/rule-source.ts';
import { runScenario, testScenarios } from './scenario.ts';
import { createWorld } from './world.ts';

const DAILY = 'unit: day, requests_per_unit';
const FILE = `descriptors:
  - { key: k, rate_limit: { ${DAILY}: 2 } }
  - { key: quota, quota_mode: true, rate_limit: { ${DAILY}: 2 } }
  - { key: trial, shadow_mode: true, rate_limit: { ${DAILY}: 2 } }
  - { key: pair, rate_limits: [{ unit: minute, requests_per_unit: 2 }, { ${DAILY}: 100 }] }
  - { key: free, rate_limit: { unlimited: true } }
  - { key: slots, concurrent: { requests: 9, expires: 1h } }`;
const BLOCK = 'customer k=a blocked';
const REPORT = 'k=a,weir_cost=reported';

describe('a request', () => {
  testScenarios(FILE, {
    'of a blocked customer may refund and report': `k=a@2, ${BLOCK}, k=a@-2, ${REPORT}@1;other=a,weir_cost=reported@1, count k=a 1`,
    'of a blocked customer is allowed in an open domain': `${BLOCK}, force open, k=a`,
    'of a blocked customer waits 1 s for a slot':
      'customer slots=a blocked, slots=a rejected retry=1',
    'repeats an ID if its default cost is explicit': 'k=a id=1, k=a@1 id=1, count k=a 1',
    'does not repeat an ID if its cost is now a refund':
      'k=a@2;k=b id=1, k=a@-2;k=b id=1, count k=a 0',
    'releases one slot, whatever its refund': 'slots=a x3, slots=a@-5, count slots=a 2',
    'takes no slot if it releases one or reports a cost': `slots=a, slots=b;slots=a,weir_place=SLOT@-1,
      slots=b,weir_cost=reported@1, count slots=a 0, count slots=b 0`,
  });
});

const ATOMIC = 'with charge: all_or_nothing';
test.each([
  [`${BLOCK}, k=a rejected`, { overLimit: 1, overLimitWithLocalCache: 0 }],
  [`${BLOCK}, k=a rejected`, { deliberateRejections: 1, clients: 0 }],
  [`with SHADOW_MODE, ${BLOCK}, k=a`, { shadowRejections: 1, deliberateRejections: 0 }],
  ['with cache, k=a@3 rejected, k=a rejected', { overLimitWithLocalCache: 1 }],
  ['k=a@3 rejected', { deliberateRejections: 0, clients: 1 }],
  ['k=a@2, k=a@-1', { totalNegativeHits: 1, refunds: 1 }],
  // A report is a rejected request only beside a descriptor that charges a limit.
  [`${REPORT}@3;other=a;free=a;k=b@-1 rejected`, { rejections: 0 }],
  [`${REPORT}@3;k=b rejected`, { rejections: 1 }],
  // Only a limit that causes a rejection counts it.
  [`${ATOMIC}, quota=a x2, quota=a rejected`, { overLimit: 1, rejections: 1 }],
  [`${ATOMIC}, add trial=a 3, add k=a 2, trial=a;k=a rejected`, { overLimit: 0 }],
  ['with QUOTA_MODE, with SHADOW_MODE, k=a@3;k=b', { shadowRejections: 0 }],
])('after %s, the statistics have %j', (steps, expected) => {
  let clients = 0;
  const options = { rejectedClients: { record: () => (clients += 1) } };
  const { stats, rule } = runScenario(FILE, steps, options).response.statuses[0] as Check;
  expect(Object.assign({ clients }, rule?.tally, stats)).toMatchObject(expected);
});

test('a descriptor reports the limit with the smallest fraction left', () => {
  const { statuses } = runScenario(FILE, 'add pair=a 60, +1m, pair=a').response;
  expect(statuses).toMatchObject([{ remaining: 39 }]);
});

test('a replica has rules if it has a domain, or was configured to have none', () => {
  const { rules } = createWorld([]);
  const empty = { ...rules, domains: new Map() };
  expect([null, empty, rules].map((current) => hasRules({ current }))).toEqual([
    false,
    false,
    true,
  ]);
  expect(hasRules({ current: empty, isInitialized: true })).toBe(true);
});
