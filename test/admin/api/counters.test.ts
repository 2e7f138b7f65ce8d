/** Runs `weir counter` against in-process replicas, for every kind of limit, in memory and in Redis. */

import { expect, test } from 'vitest';
import { startAdminReplica, startOwnRedis } from '../../support/admin-replica.ts';
import { startReplica, startReplicaPair } from '../../support/replica-pair.ts';

const KINDS = {
  plain: 'rate_limit: { unit: day, requests_per_unit: 5 }',
  sliding: 'rate_limit: { unit: day, requests_per_unit: 5, algorithm: sliding_window }',
  bucket: 'rate_limit: { unit: day, requests_per_unit: 5, algorithm: token_bucket }',
  calendar: 'rate_limit: { unit: month, requests_per_unit: 5, calendar: true }',
  places: 'concurrent: { requests: 5, expires: 1h }',
};
const LIMITS = `domain: shop
descriptors:
${Object.entries(KINDS)
  .map(([key, limit]) => `  - { key: ${key}, ${limit} }`)
  .join('\n')}
  - { key: free, rate_limit: { unlimited: true } }
  - { key: share, rate_limit: { unit: day, requests_per_unit: 9, quota: leased } }
  - key: two
    rate_limits:
      - { unit: day, requests_per_unit: 5, name: quick }
      - { unit: month, requests_per_unit: 50, name: slow, shadow_mode: true }
`;
const FILES = { 'shop.yaml': LIMITS };
const REASON_ARGS = ['--reason', 'ticket 4711'];

test.each(['memory', 'Redis'])(
  'reads, credits and resets every kind of counter in %s',
  { tags: 'slow' },
  async (kind) => {
    const redis = kind === 'Redis' ? await startOwnRedis() : undefined;
    const { weir, check } = await startAdminReplica({ files: FILES, redisPort: redis?.port });
    for (const key of Object.keys(KINDS)) {
      const counter = (command: string, ...args: string[]) =>
        weir('counter', command, 'shop', `${key}=ann`, ...args);
      const rule = key === 'places' ? 'places (concurrent)' : key;
      const statuses: number[] = [];
      for (let i = 0; i < 6; i += 1) statuses.push(await check(key, 'ann'));
      expect(statuses, key).toEqual([200, 200, 200, 200, 200, 429]);
      const [code, titles, row] = await counter('get');
      expect([code, titles], key).toEqual([
        0,
        expect.stringMatching(/^LIMIT +ALLOWS +USED +RESETS/),
      ]);
      // Fixed windows also count rejected hits.
      const used = key === 'plain' || key === 'calendar' ? 6 : 5;
      expect(row, key).toMatch(
        new RegExp(`^${rule.replaceAll(/[()]/g, '\\$&')} +5[/ ].+ ${used} +\\d+ \\w+$`),
      );
      const dryRun = await counter('credit', '--hits', '3', ...REASON_ARGS, '--dry-run');
      const effect = `${rule}: ${used - 3} of 5 used (was ${used})`;
      expect(dryRun, key).toEqual([0, effect, 'nothing was changed']);
      expect(await counter('credit', '--hits', '3', ...REASON_ARGS), key).toEqual([0, effect]);
      expect(await check(key, 'ann'), key).toBe(200);
      const selection = key === 'calendar' ? ['--limit', key] : [];
      expect(await counter('reset', ...selection, ...REASON_ARGS), key).toEqual([
        0,
        `${rule}: 0 of 5 used (was ${used - 2})`,
      ]);
      for (let i = 0; i < 5; i += 1) expect(await check(key, 'ann'), key).toBe(200);
      expect(await check(key, 'ann'), key).toBe(429);
    }
  },
);

test('a reset clears the over-limit cache if the count is already 0', async () => {
  const file = `domain: shop\ndescriptors: [{ key: plain, ${KINDS.plain} }]\n`;
  const { a, b } = await startReplicaPair(file, { LOCAL_CACHE_SIZE_IN_BYTES: '100000' });
  expect(await a.allowed('plain=ann', 6)).toBe(5);
  await b.send('plain=ann@-6');
  expect(await a.allowed('plain=ann', 1)).toBe(0);
  await a.weir('counter', 'reset', 'shop', 'plain=ann', ...REASON_ARGS);
  expect(await a.allowed('plain=ann', 6)).toBe(5);
});

test('hits that the cache rejected before a reset do not cancel later refunds', async () => {
  const { a } = await startReplicaPair(LIMITS, { LOCAL_CACHE_SIZE_IN_BYTES: '100000' });
  await a.allowed('plain=ann', 20);
  await a.weir('counter', 'reset', 'shop', 'plain=ann', ...REASON_ARGS);
  await a.send('plain=ann@3');
  await a.send('plain=ann@-3');
  expect(await a.counts('plain=ann')).toEqual([0]);
});

test('a reset wipes a quota that is not used up only if --limit names it', async () => {
  const { weir, allowed, counts } = await startReplica(`domain: shop
customer_key: customer
descriptors:
  - key: customer
    rate_limit: { name: yearly, unit: year, requests_per_unit: 5 }
    descriptors:
      - { key: meter, value: requests, rate_limit: { name: burst, unit: year, requests_per_unit: 2 } }`);
  const reset = (...args: string[]) =>
    weir('counter', 'reset', 'shop', 'customer=acme', ...args, ...REASON_ARGS);
  const refusal =
    'weir: nothing was changed: the reset would wipe the quota yearly (3 of 5 used). Name the limit to reset with --limit NAME';
  expect(await reset()).toEqual([0, 'yearly: 0 of 5 used (was 0)', expect.anything()]);
  expect(await allowed('customer=acme,meter=requests + customer=acme', 3)).toBe(2);
  expect(await reset()).toEqual([1, refusal, expect.stringMatching(/rejected .* limit burst/)]);
  expect(await reset('--limit', 'burst')).toContain('burst: 0 of 2 used (was 3)');

  await weir('customer', 'block', 'shop', 'customer=acme', ...REASON_ARGS);
  expect(await reset()).toContain(refusal);
  await weir('customer', 'unblock', 'shop', 'customer=acme', ...REASON_ARGS);
  expect(await counts('customer=acme')).toEqual([3]);
  expect(await reset('--limit', 'yearly')).toContain('yearly: 0 of 5 used (was 3)');
  await allowed('customer=acme', 5);
  expect(await reset()).toContain('yearly: 0 of 5 used (was 5)');
});

test('credits one or all limits of a descriptor and reports each', async () => {
  const { weir, check } = await startAdminReplica({ files: FILES });
  await check('two', '1', 4);
  const credit = (...args: string[]) =>
    weir('counter', 'credit', 'shop', 'two=1', '--hits', '1', ...REASON_ARGS, ...args);
  expect(await credit('--limit', 'slow')).toEqual([0, 'slow: 3 of 50 used (was 4)']);
  expect(await credit()).toEqual([0, 'quick: 3 of 5 used (was 4)', 'slow: 2 of 50 used (was 3)']);
  const [, , , slow] = await weir('counter', 'get', 'shop', 'two=1');
  expect(slow).toMatch(/^slow +50\/month, shadow mode +2 /);
  const [, ...json] = await weir('counter', 'get', 'shop', 'two=2', '--json');
  expect(JSON.parse(json.join('')).counters).toMatchObject([
    { name: 'quick', used: 0, isOver: false },
    { name: 'slow', used: 0, isTrial: true },
  ]);
  expect((await weir('explain', 'shop', 'two=1')).join('\n')).toContain('count of quick: 3, ');
});

test('reports why a counter cannot be read or credited', async () => {
  const { weir } = await startAdminReplica({ files: FILES });
  const reset = (...args: string[]) => weir('counter', 'reset', ...args, ...REASON_ARGS);
  expect(await reset('shopp', 'plain=1')).toEqual([
    1,
    "weir: domain: no active limits file defines 'shopp'",
  ]);
  expect(await reset('shop', 'plian=1')).toEqual([
    1,
    "weir: descriptor: 'plian=1' has no limit in the domain 'shop'",
  ]);
  expect(await reset('shop', 'two=1', '--limit', 'fast')).toEqual([
    1,
    "weir: limit: 'two=1' has no limit named 'fast'; available: quick, slow",
  ]);
  expect(await reset('shop', 'share=1')).toEqual([
    1,
    'weir: share: not credited: the limit is leased: see /leases on the debug port',
  ]);
  expect(await weir('counter', 'get', 'shop', 'free=1')).toEqual([0, 'limit: unlimited']);
  expect(await weir('counter', 'get', 'shop', 'plian=1')).toEqual([
    0,
    'no limit: no descriptor in the limits file matches plian=1 at this level',
  ]);
  const invalidArgs = [
    ['get'],
    ['get', 'shop'],
    ['reset', 'shop', 'plain=1'],
    ['credit', 'shop', 'plain=1', ...REASON_ARGS],
    ['credit', 'shop', 'plain=1', '--hits', 'many', ...REASON_ARGS],
    ['take', 'shop', 'plain=1'],
  ];
  const results = await Promise.all(invalidArgs.map((args) => weir('counter', ...args)));
  expect(results.map(([code, text]) => [code, text])).toEqual([
    [2, "weir: missing required argument 'domain'"],
    [2, "weir: missing required argument 'descriptor'"],
    [2, "weir: required option '--reason <text>' not specified"],
    [2, 'weir: missing amount: give --hits or --down-to'],
    [2, expect.stringContaining("weir: invalid --hits 'many': expected an integer")],
    [2, "weir: unknown command 'take'"],
  ]);
});
