/** The settings for limits files and counting, from the variable to the decision. */
import { expect, test } from 'vitest';
import { freePort } from '../../support/free-ports.ts';
import { startInProcessService } from '../../support/in-process-service.ts';

const LIMITS = `domain: shop
descriptors: [{ key: user, rate_limit: { unit: year, requests_per_unit: 10 } }]`;
const files = { 'shop.yaml': LIMITS };
const ANN = { user: 'ann' };

test.each([
  ['RUNTIME_IGNOREDOTFILES', 'false', '.shop.yaml', 429],
  ['RUNTIME_IGNOREDOTFILES', 'true', '.shop.yaml', 200],
  ['RUNTIME_WATCH_ROOT', 'true', '../config.yaml', 429],
  ['RUNTIME_WATCH_ROOT', 'false', '../config.yaml', 200],
])('with %s=%s, a request above the limit in %s gets %i', async (name, value, path, status) => {
  await using service = await startInProcessService({
    files: { 'blog.yaml': 'domain: blog', [path]: LIMITS },
    env: { [name]: value },
  });
  expect(await service.check('shop', ANN, 11)).toBe(status);
});

test.each([
  ['open', 200],
  ['closed', 429],
])('with LIMITS_FAILURE_MODE=%s, the domain of an invalid file gets %i', async (mode, status) => {
  await using service = await startInProcessService({
    files: { 'shop.yaml': LIMITS.replace('10', 'many') },
    env: { LIMITS_FAILURE_MODE: mode },
  });
  expect(await service.check('shop', ANN)).toBe(status);
});

test('NEAR_LIMIT_RATIO decides which hits are near the limit', async () => {
  await using service = await startInProcessService({ files, env: { NEAR_LIMIT_RATIO: '0.5' } });
  await service.check('shop', ANN, 7);
  expect(await service.metricSum('ratelimit_service_rate_limit_near_limit')).toBe(2);
});

test('MEMORY_KEYS_MAX evicts a counter, which restarts at 0', async () => {
  await using service = await startInProcessService({ files, env: { MEMORY_KEYS_MAX: '1' } });
  await service.check('shop', ANN, 6);
  await service.check('shop', { user: 'bob' }, 9);
  expect(await service.check('shop', ANN, 6)).toBe(200);
});

test('BACKEND_TYPE=memory ignores an unavailable REDIS_URL', async () => {
  const env = { BACKEND_TYPE: 'memory', STORE_FAILURE_MODE: 'closed' };
  await using service = await startInProcessService({ files, redisPort: await freePort(), env });
  expect(await service.check('shop', ANN)).toBe(200);
});
