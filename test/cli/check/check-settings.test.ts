/** `weir check` and `weir diff` reject what the service would reject with the same environment. */
import { expect, test } from 'vitest';
import { createLimitsDirectory } from '../../config/support.ts';
import { weirAsync } from '../run-weir.ts';

const LIMITS = `domain: shop
descriptors:
  - { key: route, value: api, rate_limit: { unit: month, requests_per_unit: 100, quota: leased } }
`;

test.each([
  [{}, 0, '0 errors'],
  [{ USE_CALENDAR_YEAR_RATE_LIMIT: 'true', PORT: 'invalid' }, 0, '0 errors'],
  [{ USE_CALENDAR_MONTH_RATE_LIMIT: 'true' }, 1, 'while USE_CALENDAR_MONTH_RATE_LIMIT is set'],
  [{ USE_CALENDAR_MONTH_RATE_LIMIT: 'perhaps' }, 2, 'USE_CALENDAR_MONTH_RATE_LIMIT'],
])('with %j, a leased monthly limit exits with %i', async (env, exitCode, text) => {
  const directory = createLimitsDirectory({ 'shop.yaml': LIMITS });
  const { code, printed, errors } = await weirAsync(['check', directory], { env });
  expect([code, [...printed, ...errors].join()]).toEqual([exitCode, expect.stringContaining(text)]);
  expect((await weirAsync(['diff', directory, directory], { env })).code).toBe(exitCode && 2);
});
