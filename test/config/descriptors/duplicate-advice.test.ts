/** The advice for a duplicate descriptor depends on what the two descriptors contain. */
import { expect, test } from 'vitest';
import { parseLimits } from '../../../src/config/parse-limits.ts';

const MONTHLY = 'rate_limit: { unit: month, requests_per_unit: 10 }';
const HOURLY = 'rate_limit: { unit: hour, requests_per_unit: 5 }';
const DISK = `descriptors: [{ key: kind, value: disk, ${MONTHLY} }]`;
const CPU = `descriptors: [{ key: kind, value: cpu, ${HOURLY} }]`;
const SLOTS = 'concurrent: { requests: 2, expires: 5m }';
const MERGE = "Merge the two 'team' descriptors";
const SEPARATE =
  "If the limits count different requests, nest one under a separate descriptor, and send that with a generic_key action. Otherwise, merge the two 'team' descriptors";
const LISTS = 'and combine their nested descriptors';
const LIMITS = 'and list both limits under rate_limits';

test.each([
  [DISK, CPU, `${MERGE}, ${LISTS}`],
  [MONTHLY, HOURLY, `${SEPARATE}, ${LIMITS}`],
  [`${MONTHLY}, ${DISK}`, `${HOURLY}, ${CPU}`, `${SEPARATE}, ${LISTS}, ${LIMITS}`],
  [MONTHLY, CPU, MERGE],
  [MONTHLY, SLOTS, SEPARATE],
  [SLOTS, SLOTS, `${SEPARATE}, and keep only one of the limits`],
  [MONTHLY, 'rate_limit: { unlimited: true }', `${SEPARATE}, and keep only one of the limits`],
  [
    `values: [a, b], ${MONTHLY}`,
    `value: b, ${HOURLY}`,
    'Remove that value from one of the two descriptors',
  ],
])('advises on %s and %s', (first, second, advice) => {
  const text = `domain: twice\ndescriptors:\n  - { key: team, ${first} }\n  - { key: team, ${second} }\n`;
  const errors = parseLimits('twice.yaml', text).problems.filter(
    ({ severity }) => severity === 'error',
  );
  expect(errors.map(({ message }) => message.split('already defined on line 3. ')[1])).toEqual([
    advice,
  ]);
});
