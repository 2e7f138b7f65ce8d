/** Asking what a client would get changes nothing, tells a restricted token nothing else, and survives an outage. */
// @module-tag slow
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { createLimitsDirectory } from '../../config/support.ts';
import { startAdminReplica, startOwnRedis } from '../../support/admin-replica.ts';
import { connectRedis } from '../../support/redis/redis-access.ts';
import { AUTHOR, callAs, daily, define, startOperator, toTarget } from './operator.ts';

const LIMITS = {
  fixed: daily('keep_periods: 2', 'fixed'),
  bucket: daily('algorithm: token_bucket', 'bucket'),
  sliding: daily('algorithm: sliding_window', 'sliding'),
  lockout: daily('block_for: 1h', 'lockout'),
  slots: 'concurrent: { requests: 5, expires: 1h }',
};
const FILE = define(...Object.entries(LIMITS).map(([key, limit]) => `key: ${key}, ${limit}`));
/** Hits by client: unused, at the limit, and beyond it. */
const TRAFFIC = { new: 0, full: 5, over: 8 };
const DESCRIPTORS = Object.keys(LIMITS).flatMap((key) =>
  Object.keys(TRAFFIC).map((value) => `${key}=${value}`),
);
/** Heartbeats and other bookkeeping, but not the overrides, the records or the history. */
const BACKGROUND_KEY = /(^|:)weir:(?!overrides($|:standing))/;
/** The samples that decisions change. Reads do count as store calls. */
const DECISION_SAMPLE =
  /^(ratelimit_service_(rate_limit|total|config)|weir_(answers|degraded|limit_|rule_(hits|rejections|blocks|allowed|deliberate))).*/gm;

function listQuestions(descriptor: string): [method: string, request: object][] {
  const [target, dryRun] = [toTarget(descriptor), { ...AUTHOR, validateOnly: true }];
  const override = (effect: object): [string, object] => [
    'SetOverride',
    { override: { target, ...effect, ...AUTHOR }, lasts: '60s', validateOnly: true },
  ];
  return [
    ['GetCounters', { target }],
    override({ limit: '1' }),
    override({ scale: 1000 }),
    override({ limit: '0' }),
    ['CreditCounters', { target, hits: 2, ...dryRun }],
    ['CreditCounters', { target, all: true, ...dryRun }],
    ['LiftLockouts', { target, resetCounters: true, ...dryRun }],
  ];
}

test.each(['Redis', 'memory'])(
  'reads and dry runs change no key, count, metric or rejection in %s',
  async (store) => {
    const shop = await startOperator(FILE, store === 'Redis' ? {} : { redisPort: undefined });
    const redis = shop.redisPort === undefined ? null : connectRedis(shop.redisPort);
    for (const key of Object.keys(LIMITS))
      for (const [value, times] of Object.entries(TRAFFIC))
        await shop.allowed(`${key}=${value}`, times);
    const observe = async () => {
      const keys = ((await redis?.keys('*')) ?? [])
        .filter((key) => !BACKGROUND_KEY.test(key))
        .sort();
      const rejections = DESCRIPTORS.map((descriptor) =>
        shop.console('ListRejections', { domain: 'shop', descriptor }),
      );
      return {
        counts: await Promise.all(DESCRIPTORS.map(shop.counts)),
        keys: await Promise.all(
          keys.map(async (key) => [key, (await redis?.dumpBuffer(key))?.toString('hex')]),
        ),
        samples: (await shop.metrics()).match(DECISION_SAMPLE),
        rejections: (await Promise.all(rejections)).map((reply) => reply['rejections']),
      };
    };
    for (const mode of ['', 'closed']) {
      if (mode !== '') await shop.change(`override set shop --mode ${mode}`);
      const before = await observe();
      expect(before.samples?.join()).toMatch(/total_hits.*weir_rule.*lockout/);
      for (const descriptor of DESCRIPTORS) {
        const upgrade = {
          domain: 'shop',
          descriptor,
          change: { limits: [{ amount: '50' }] },
          ...AUTHOR,
          validateOnly: true,
        };
        const questions = [
          ...listQuestions(descriptor),
          ...(redis ? [['UpdateCustomer', upgrade] as const] : []),
        ];
        for (const [method, request] of questions)
          expect(await shop.console(method, request), method).not.toHaveProperty('code');
      }
      expect(await observe()).toEqual(before);
    }
  },
);

test('a restricted token learns nothing of another domain from a verdict or a result', async () => {
  const [root, own] = ['root'.padEnd(16, '0'), 'shop'.padEnd(16, '0')];
  const tokens = `root change ${root}\nann change ${own} domains=shop\n`;
  const limits = define(
    `key: user, ${daily()}, descriptors: [{ key: model, ${daily('', 'per-model')} }]`,
  );
  const { url, json } = await startAdminReplica({
    files: Object.fromEntries(
      ['shop', 'secret', 'secret2'].map((name) => [`${name}.yaml`, limits.replace('shop', name)]),
    ),
    redisPort: (await startOwnRedis()).port,
    env: { ADMIN_TOKEN_FILE: join(createLimitsDirectory({ tokens }), 'tokens') },
  });
  const call = (token: string, method: string, request: object) =>
    callAs(url, { authorization: `Bearer ${token}` }, method, request);
  const block = (domain: string, descriptor: string) =>
    call(root, 'SetOverride', {
      override: { target: { ...toTarget(descriptor), domain }, limit: '0', ...AUTHOR },
      lasts: '600s',
    });
  const ask = async (descriptor: string) => {
    const replies = await Promise.all(
      listQuestions(descriptor).map(([method, request]) => call(own, method, request)),
    );
    return JSON.stringify(replies).replace(/\d{4}-[\d:.T-]+Z/g, 'TIME');
  };
  const before = await ask('user=ann');
  for (const descriptor of ['user=ann', 'user=ann,model=secret', '*=ann'])
    await block('secret', descriptor);
  const { entries } = toTarget('user=ann,model=secret');
  await json(JSON.stringify({ domain: 'secret', descriptors: [{ entries }] }));
  expect(await ask('user=ann')).toBe(before);
  await call(own, 'SetOverride', {
    override: { target: toTarget('user=ann'), scale: 2, ...AUTHOR },
    lasts: '60s',
  });
  expect((await call(own, 'ListOverrides', {})).overrides).toMatchObject([
    { target: { rule: '' } },
  ]);

  await block('*', 'user=eve');
  await call(root, 'ClearOverrides', {
    target: { ...toTarget('user=eve'), domain: 'secret2' },
    ...AUTHOR,
  });
  const text = await ask('user=eve');
  expect(text).toContain('still blocks this client');
  expect(text).not.toMatch(/secret|"domain":"(?!shop")/);
});

test('a dry run answers while Redis is frozen, and says that the count is unknown', async () => {
  const redis = await startOwnRedis();
  const { console } = await startOperator(FILE, {
    redisPort: redis.port,
    env: { REDIS_TIMEOUT: '1m' },
  });
  redis.freeze();
  onTestFinished(() => redis.thaw());
  const override = { target: toTarget('lockout=ann'), limit: '9', ...AUTHOR };
  expect(
    await console('SetOverride', { override, lasts: '60s', validateOnly: true }),
  ).toMatchObject({
    effects: expect.arrayContaining(['lockout: 9/day instead of 5/day']),
    nextRequests: [{ outcome: 'unknown' }],
  });
});
