/** With VALUE_HASH_KEY_FILE, descriptor values never appear in Redis, CLI output or metrics. */
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { createLimitsDirectory } from '../../config/support.ts';
import { startAdminReplica, startOwnRedis } from '../../support/admin-replica.ts';
import { until } from '../../support/child.ts';
import { connectRedis } from '../../support/redis/redis-access.ts';
import { startReplica } from '../../support/replica-pair.ts';
import { parseTestSettings } from '../../support/settings.ts';

const FILES = {
  'shop.yaml': `domain: shop
descriptors:
  - { key: user, rate_limit: { unit: day, requests_per_unit: 1 } }
  - { key: path, value: /a, rate_limit: { unit: day, requests_per_unit: 1 } }
`,
};

const writeSecretFile = (key: string): string => join(createLimitsDirectory({ key }), 'key');

test('finds counters by value but displays only hashes', { tags: 'slow' }, async () => {
  const { port: redisPort } = await startOwnRedis();
  const env = {
    VALUE_HASH_KEY_FILE: writeSecretFile('0123456789abcdef'),
    METRICS_LIMITED_KEYS_MAX: '10',
  };
  const { check, weir, metrics } = await startAdminReplica({ files: FILES, redisPort, env });
  expect([
    await check('user', 'ann'),
    await check('user', 'ann'),
    await check('user', 'bob'),
  ]).toEqual([200, 429, 200]);
  expect([await check('path', '/a'), await check('path', '/a')]).toEqual([200, 429]);
  const [, , row] = await weir('counter', 'get', 'shop', 'user=ann');
  expect(row).toMatch(/^user +1\/day +2 /);

  const redis = connectRedis(redisPort);
  const keys = (await redis.keys('*')).join(' ');
  expect(keys).toMatch(/4:shop,4:user=[\w-]{22}/);
  const top = await until(
    async () => {
      await check('user', 'ann');
      return (await weir('top')).join('\n');
    },
    (text) => text.includes('shop user='),
  );
  for (const text of [keys, top, await metrics()]) {
    expect(text).not.toMatch(/\bann\b/);
    expect(text).toContain('user');
  }
});

test.each([
  ['a copy of the limits without', false],
  ['no copy of the limits with', true],
])('Redis holds %s a key', async (_, hasKey) => {
  const { port: redisPort } = await startOwnRedis();
  const env = hasKey ? { VALUE_HASH_KEY_FILE: writeSecretFile('0123456789abcdef') } : {};
  await startAdminReplica({ files: FILES, redisPort, env });
  const redis = connectRedis(redisPort);
  const [key = ''] = await until(
    () => redis.keys('*limits:copy*'),
    (keys) => keys.length > 0,
  );
  // The descriptors would follow the fingerprint.
  expect((await redis.get(key))?.includes(' ')).toBe(!hasKey);
});

test.each([
  ['the values without a key', false, /key1="route_pay",key2="user_ann"/],
  ["only the file's values with a key", true, /key1="route_pay",key2="user_[\w-]{22}"/],
])('the metrics of a request-supplied limit show %s', async (_, hasKey, labels) => {
  const limits =
    'domain: shop\ndescriptors: [{ key: route, value: pay, descriptors: [{ key: user }] }]';
  const env = hasKey ? { VALUE_HASH_KEY_FILE: writeSecretFile('0123456789abcdef') } : {};
  const { allowed, metrics } = await startReplica(limits, { env });
  expect(await allowed('route=pay,user=ann~2/DAY', 3)).toBe(2);
  expect(await metrics()).toMatch(labels);
});

test('rejects a short secret and KEY_FORMAT=reference', async () => {
  const path = writeSecretFile('short');
  const start = startAdminReplica({ files: FILES, env: { VALUE_HASH_KEY_FILE: path } });
  await expect(start).rejects.toThrow(
    `VALUE_HASH_KEY_FILE=${path} is too short: the key needs at least 16 bytes`,
  );
  const settings = { VALUE_HASH_KEY_FILE: path, KEY_FORMAT: 'reference' };
  expect(() => parseTestSettings(settings)).toThrow(
    'VALUE_HASH_KEY_FILE requires KEY_FORMAT=exact',
  );
});
