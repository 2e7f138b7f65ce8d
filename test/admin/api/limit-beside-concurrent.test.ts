import { expect, test } from 'vitest';
import { startReplica } from '../../support/replica-pair.ts';

const LIMITS = `domain: shop
descriptors:
  - key: user
    rate_limit: { unit: hour, requests_per_unit: 10 }
    concurrent: { requests: 3, expires: 5m }
`;

test.each([
  ['user=ann', '50/hour'],
  ['user', '50/hour'],
  ['user=ann', 'user.rate_limit=50'],
])('override set %s --limit %s changes only the rate limit', async (target, limit) => {
  const { weir, counters } = await startReplica(LIMITS);
  const [code] = await weir(
    ...`override set shop ${target} --limit ${limit} --reason test`.split(' '),
  );
  expect(code).toBe(0);
  expect((await counters('user=ann')).map(({ allows }) => allows)).toEqual([
    '50/hour',
    '3 at once',
  ]);
});

test('a number without a unit is rejected with the names that select one limit', async () => {
  const { weir } = await startReplica(LIMITS);
  const output = await weir(...'override set shop user=ann --limit 50 --reason test'.split(' '));
  expect(output.join(' ')).toContain('user.rate_limit, user (concurrent)');
});
