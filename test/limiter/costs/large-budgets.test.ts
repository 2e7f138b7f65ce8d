/** Limits above 2^32, such as budgets of tokens or bytes. */
import { expect, test } from 'vitest';
import { parseLimits } from '../../../src/config/parse-limits.ts';
import { startOwnRedis } from '../../support/admin-replica.ts';
import { until } from '../../support/child.ts';
import { startReplica } from '../../support/replica-pair.ts';

const LIMITS = `domain: shop
descriptors:
  - key: customer
    rate_limit: { unit: month, calendar: true, requests_per_unit: 10000000000, plans: { big: 20000000000 } }
  - key: several
    rate_limits:
      - { name: tokens, unit: day, requests_per_unit: 10000000000 }
      - { name: slow, unit: day, requests_per_unit: 4294967295, algorithm: sliding_window }
`;
const REASON = ['--reason', 'contracts'];
const HUGE = 5_000_000_000;

test.each(['memory', 'Redis'])('%s: allows exactly ten billion hits', async (store) => {
  const redis = store === 'Redis' ? await startOwnRedis() : undefined;
  const { check, send, weir, explain } = await startReplica(LIMITS, {
    redisPort: redis?.port,
    env: { LIMIT_RESPONSE_HEADERS_ENABLED: 'true' },
  });
  expect([await check('customer', 'a', HUGE), await check('customer', 'a', HUGE - 1)]).toEqual([
    200, 200,
  ]);
  expect([await check('customer', 'a'), await check('customer', 'a')]).toEqual([200, 429]);
  const { statuses, headers } = await send('customer=b');
  // The protobuf fields are 32 bits wide, but headers are text.
  expect(statuses[0]).toMatchObject({
    limitRemaining: 4_294_967_295,
    currentLimit: { requestsPerUnit: 4_294_967_295 },
  });
  expect(Object.values(headers).slice(0, 2)).toEqual(['10000000000', '9999999999']);

  const set = (...args: string[]) => weir('override', 'set', 'shop', ...args, ...REASON);
  expect((await set('customer=a', '--limit', '30000000000/month')).join()).toContain(
    '30000000000/month instead of 10000000000/month',
  );
  expect([await check('customer', 'a', 2 * HUGE), await check('customer', 'a', 3 * HUGE)]).toEqual([
    200, 429,
  ]);
  expect((await set('several=a', '--limit', 'slow=5000000000')).join()).toContain(
    "5000000000 exceeds this limit's maximum of 4294967295",
  );
  if (redis === undefined) return;
  const setCustomerLimit = (descriptor: string, limit: string) =>
    weir('customer', 'set', 'shop', descriptor, '--limit', limit, ...REASON);
  expect((await setCustomerLimit('customer=c', '15000000000/month'))[0]).toBe(0);
  expect((await setCustomerLimit('several=a', 'slow=5000000000')).join()).toContain(
    "5000000000 exceeds this limit's maximum of 4294967295",
  );
  await until(
    () => explain('customer=c'),
    (text) => text.includes('own limit: 15000000000/month'),
  );
  expect([await check('customer', 'c', 3 * HUGE), await check('customer', 'c')]).toEqual([
    200, 429,
  ]);
});

test.each([
  ['requests_per_unit: 1000000000000000', ''],
  ['requests_per_unit: 1000000000000001', 'from 0 to 1000000000000000, not 1000000000000001'],
  ['requests_per_unit: 1, plans: {a: 5000000000}', ''],
  [
    'requests_per_unit: 5000000000, algorithm: token_bucket',
    'cannot exceed 4294967295 with algorithm',
  ],
  ['requests_per_unit: 5000000000, quota: leased', 'cannot exceed 4294967295 with quota: leased'],
  [
    'requests_per_unit: 1, algorithm: sliding_window, plans: {a: 5000000000}',
    "a must be unlimited or an integer from 0 to 4294967295, not '5000000000'",
  ],
])('%s', (fields, problem) => {
  const text = `domain: d\ndescriptors: [{key: k, rate_limit: {unit: month, ${fields}}}]\n`;
  const messages = parseLimits('f', text).problems.map(({ message }) => message);
  expect(messages.join()).toContain(problem);
  expect(messages.length > 0).toBe(problem !== '');
});
