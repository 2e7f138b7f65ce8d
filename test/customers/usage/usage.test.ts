/** `weir usage` against in-process replicas, with counters in memory and in a Redis whose clock the test sets. */
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { describe, expect, test } from 'vitest';
import { buildLimitsFile, createLimitsDirectory } from '../../config/support.ts';
import { connectRedis } from '../../support/redis/redis-access.ts';
import { until } from '../../support/waiting.ts';
import {
  describeWithEachClock,
  describeWithRedisClock,
  REPEATS_SLOWLY,
  startClock,
  WITHOUT_TIME,
} from './clock.ts';
import { JOURNAL_KEY } from './faulty-redis.ts';
import { DECADE, omitPeriods, startUsageReplica } from './fixture.ts';

const MONTHLY = `
  - key: customer
    timezone: Europe/Berlin
    rate_limit:
      { name: monthly, unit: month, starts_on: billing_day, requests_per_unit: 3, plans: { pro: 50 }, keep_periods: 2 }
`;

function defineListingTests(faketime?: string): void {
  test("lists each customer's own periods until they expire", async () => {
    const { moveTo, redisPort } = await startClock(faketime);
    const { send, flush, listCsv, weir } = await startUsageReplica(MONTHLY, { redisPort });
    for (const hits of [2, 1, 1, 1]) await send('customer=acme,billing_day=15', hits);
    await send('customer=bits,billing_day=31');
    await send('customer=cora');
    await flush();
    const february = [
      'customer=acme,2028-02-14T23:00:00Z,2028-03-14T23:00:00Z,,3,2,3,',
      'customer=bits,2028-01-30T23:00:00Z,2028-02-28T23:00:00Z,,1,0,3,',
      'customer=cora,2028-01-31T23:00:00Z,2028-02-29T23:00:00Z,,1,0,3,',
    ];
    expect(await listCsv('monthly', 'previous')).toEqual([expect.stringContaining('no usage')]);

    await moveTo('2028-03-10T12:00:00Z');
    // The first call after a jump of the Redis clock misses its deadline.
    await flush();
    await send('customer=bits,billing_day=31', 2);
    await flush();
    expect(await listCsv('monthly')).toEqual([
      'customer=acme,2028-02-14T23:00:00Z,2028-03-14T23:00:00Z,3,3,2,3,',
      'customer=bits,2028-02-28T23:00:00Z,2028-03-30T22:00:00Z,2,2,0,3,',
    ]);
    expect(await listCsv('monthly', 'previous')).toEqual(february.slice(1));

    await moveTo('2028-04-29T21:59:59Z');
    expect(await listCsv('monthly', '2')).toEqual(february);
    expect(await weir('usage', 'shop', '--limit', 'monthly', '--period', '3')).toEqual([
      1,
      expect.stringContaining('it has keep_periods: 2, so older periods have expired'),
    ]);
  });

  test('recovers every kind of descriptor, and only those of the named limit', async () => {
    const { redisPort } = await startClock(faketime);
    const { send, listCsv } = await startUsageReplica(
      `
  - { key: customer, rate_limit: { name: all, ${DECADE} } }
  - { key: customer, value: vip, rate_limit: { name: all, unit: day, requests_per_unit: 9 } }
  - { key: customer, value: gold, rate_limit: { name: all, unit: day, requests_per_unit: 8 } }
  - { key: customer, value: staff, rate_limit: { name: other, ${DECADE} } }
  - { key: path, value: /dl/*, share_threshold: true, rate_limit: { name: all, ${DECADE} } }
  - { key: ip, cidr: [10.0.0.0/8], share_threshold: true, rate_limit: { name: all, ${DECADE} } }
  - { key: ip, cidr: [10.0.0.0/16], share_threshold: true, rate_limit: { name: other, ${DECADE} } }
  - { key: year, rate_limit: { name: all, unit: year, starts_on: since, requests_per_unit: 7 } }
  - key: org
    descriptors:
      - { key: user, rate_limits: [{ unit: day, requests_per_unit: 9 }, { name: all, ${DECADE} }] }
`,
      { redisPort },
    );
    const sent = ['customer=a=😀', 'customer=vip', 'customer=staff', 'path=/dl/a', 'path=/dl/b'];
    sent.push(
      'customer=gold',
      'ip=10.1.2.3',
      'ip=10.0.1.1',
      'org=3:x\\,y,user=1',
      'year=y,since=2024-02-29',
      `customer=${'x'.repeat(2000)}`,
    );
    for (const descriptor of sent) await send(descriptor);
    expect(omitPeriods(await listCsv('all'))).toEqual([
      '"org=3:x\\,y,user=1",1,,,5,',
      'customer=a=😀,1,,,5,',
      'customer=gold,1,,,8,',
      'customer=vip,1,,,9,',
      'ip=10.0.0.0/8,1,,,5,',
      'path=/dl/*,2,,,5,',
      'weir: skipped 1 counter with a value that is too long or is not UTF-8',
      'year=y,1,,,7,',
    ]);
  });

  test('fails if a period ends between two pages', { tags: 'slow' }, async () => {
    const { moveTo, redisPort } = await startClock(faketime);
    const rules = `${MONTHLY}  - { key: team, rate_limit: { name: monthly, ${DECADE} } }`;
    const { addCustomers, listPage } = await startUsageReplica(rules, { redisPort });
    await addCustomers(300);
    const { nextPageToken: pageToken } = await listPage({ limit: 'monthly' });
    await moveTo('2028-02-20T23:00:00Z');
    expect(await listPage({ limit: 'monthly', pageToken })).toEqual({
      code: 'aborted',
      message: expect.stringContaining('a period ended during the listing'),
    });
  });
}

function defineSlowTests(faketime?: string): void {
  test('prints each customer once, whatever the number of pages and the format', async () => {
    const { redisPort } = await startClock(faketime);
    const env = { CACHE_KEY_PREFIX: 'a[*]\\:' };
    const replica = await startUsageReplica(MONTHLY, { redisPort, env });
    const customers = await replica.addCustomers(800);
    const rows = await replica.listCsv('monthly');
    expect(omitPeriods(rows)).toEqual(customers.map((customer) => `${customer},1,1,0,3,`));
    const [, ...json] = await replica.weir('usage', 'shop', '--limit', 'monthly', '--json');
    const { usages } = JSON.parse(json.filter((line) => !line.startsWith('weir:')).join('\n')) as {
      usages: { descriptor: string }[];
    };
    expect(usages.map(({ descriptor }) => descriptor).toSorted()).toEqual(customers);
  });

  test('keeps the hits of a period when keep_periods is added or changed, or the counter is reset', async () => {
    const { redisPort } = await startClock(faketime);
    const rules = (keys: string) => `  - { key: customer, rate_limit: { ${DECADE}${keys} } }`;
    const replica = await startUsageReplica(rules(''), { redisPort });
    await replica.send('customer=early');
    for (const periods of [1, 2]) {
      const text = `domain: shop\ndescriptors:\n${rules(`, keep_periods: ${periods}`)}`;
      writeFileSync(join(replica.directory, 'shop.yaml'), text);
      await expect
        .poll(() => replica.explain('customer=acme'))
        .toContain(`keep_periods: ${periods}`);
      await replica.send('customer=acme', periods);
    }
    await replica.weir(
      ...'counter reset shop customer=acme --limit customer --reason goodwill'.split(' '),
    );
    // The note for the whole period is written in the background.
    await until(
      () => replica.listRows('current', 'customer'),
      (rows) => rows.includes('listing: unrecorded_hits'),
    );
    expect(omitPeriods(await replica.listCsv('customer'))).toEqual([
      'customer=acme,0,3,0,5,',
      'customer=early,1,0,0,5,',
      expect.stringContaining(
        `note unrecorded_hits (${faketime ? 'from 2019-12-20T00:00:00Z until 2028-02-20T12:00:00Z' : 'this period'})`,
      ),
    ]);
  });
}

describe('in memory', () => defineListingTests());
if (REPEATS_SLOWLY) describe('in memory', { tags: 'slow' }, () => defineSlowTests());
describeWithRedisClock('in Redis', (faketime) => {
  defineListingTests(faketime);
  defineSlowTests(faketime);

  test("adds up two replicas, and shows the customer's plan, billing day and override", async () => {
    const { redisPort } = await startClock(faketime);
    const first = await startUsageReplica(MONTHLY, { redisPort });
    const second = await startUsageReplica(MONTHLY, { redisPort });
    const table = join(first.directory, '.customers.csv');
    writeFileSync(table, 'descriptor,limit\ncustomer=acme,pro starts_on 10\n');
    const [code] = await first.weir('customer', 'import', 'shop', table, '--reason', 'signed');
    expect(code).toBe(0);
    await first.weir(
      ...'override set shop customer=bits --limit 7 --for 1h --reason trial'.split(' '),
    );
    for (const replica of [first, second]) {
      await replica.awaitCounter('customer=acme', '50/month');
      await replica.awaitCounter('customer=bits', '7/month');
      await replica.send('customer=acme,billing_day=15', 6);
      await replica.send('customer=bits');
      await replica.flush();
    }
    expect(await first.weir('usage', 'shop', '--limit', 'monthly')).toEqual([
      0,
      'CUSTOMER       PERIOD START          PERIOD END            USED  ALLOWED  REJECTED  LIMIT  PLAN  REFUNDED  NOTES',
      'customer=acme  2028-02-09T23:00:00Z  2028-03-09T23:00:00Z    12       12         0     50  pro          0  partial_period',
      'customer=bits  2028-01-31T23:00:00Z  2028-02-29T23:00:00Z     2        2         0      7               0  partial_period',
      expect.stringContaining('note partial_period (until 2028-02-20T12:00:00Z)'),
    ]);
  });
});

describeWithEachClock('in Redis', (redisClock) => {
  test('finds per-second limits in their own Redis', { tags: 'slow' }, async () => {
    const [{ redisPort }, perSecond] = [await startClock(redisClock), await startClock(redisClock)];
    // Without TIME, the counter of a single second would expire during the test.
    const seconds = redisClock === WITHOUT_TIME ? 3600 : 1;
    const env = {
      REDIS_PERSECOND: 'true',
      REDIS_PERSECOND_URL: `127.0.0.1:${perSecond.redisPort}`,
      REDIS_PERSECOND_TIMEOUT: '1m',
    };
    const { send, flush, list, listCsv, weir, stop } = await startUsageReplica(
      `
  - { key: customer, rate_limit: { name: both, unit: second, unit_multiplier: ${seconds}, requests_per_unit: 1, keep_periods: 5 } }
  - { key: user, rate_limit: { name: both, ${DECADE} } }
customer_key: user
`,
      { redisPort, env },
    );
    for (const descriptor of ['customer=acme', 'customer=acme', 'user=ann']) await send(descriptor);
    await flush();
    expect(omitPeriods([...(await listCsv('customer')), ...(await listCsv('user'))])).toEqual([
      // Only a window of over a minute returns the rejected hit.
      `customer=acme,${seconds === 1 ? 2 : 1},1,1,1,`,
      expect.stringContaining('note not_durable'),
      'user=ann,1,,,5,',
    ]);
    // The journal of the main Redis concerns neither limit.
    const gap = `[0,${Date.parse('2028-03-01')},0,0]`;
    await connectRedis(redisPort as number).hset(JOURNAL_KEY, 'unverified full', gap);
    expect([
      ...(await list('shop --limit customer')),
      ...(await list('shop --customer ann')),
    ]).toEqual([
      'acme allowed=1 rejected=1 refunded=0 limit=1',
      'listing: not_durable',
      'both ann limit=5',
    ]);
    expect(await weir('usage', 'shop', '--limit', 'both')).toEqual([
      1,
      expect.stringContaining('select one by its path'),
    ]);
    expect((await weir('usage', 'shop', '--limit', 'gone')).join()).toContain(
      'per-second Redis is not searched',
    );
    expect(await weir('usage', 'shop', '--limit', 'user', '--period', 'previous')).toEqual([
      1,
      expect.stringMatching(/Add keep_periods to the limit to keep periods from now on$/),
    ]);
    await stop();
    const redis = connectRedis(perSecond.redisPort as number);
    // The other client may be that of the clock.
    const clients = redisClock === WITHOUT_TIME ? 2 : 1;
    await expect.poll(() => redis.info('clients')).toContain(`connected_clients:${clients}\r`);
  });
});

test('says why a listing is impossible, and prints no table', { tags: 'slow' }, async () => {
  const { weir, spend, listPage } = await startUsageReplica(
    `
  - { key: customer, rate_limit: { ${DECADE} } }
  - { key: free, rate_limit: { unlimited: true } }
  - { key: hot, value: x, rate_limit: { name: leased, unit: second, requests_per_unit: 9, quota: leased } }
  - { key: bucket, rate_limit: { unit: day, requests_per_unit: 9, algorithm: token_bucket } }
  - { key: 'x-*', rate_limit: { ${DECADE} } }
  - { key: two, rate_limits: [{ name: daily, unit: day, requests_per_unit: 9 }, { name: long, ${DECADE} }] }
  - { key: plan, value: a, rate_limit: { name: mixed, ${DECADE} } }
  - { key: plan, value: b, rate_limit: { name: mixed, unit: day, requests_per_unit: 9, algorithm: sliding_window } }
  - { key: staff, value: a, rate_limit: { name: tiers, unlimited: true } }
  - { key: tier, value: b, rate_limit: { name: tiers, ${DECADE} } }
`,
    { files: { 'many.yaml': buildLimitsFile('many', ...'abcdefghijklmnopqrstu'.split('')) } },
  );
  // No rows may hide that a limit cannot be listed.
  await spend('plan=a', 1);
  for (const descriptor of ['bucket=a', 'free=a']) await spend(descriptor, 1);
  const cases = [
    ['shop --limit customer --period previous', 1, 'Add keep_periods to the limit'],
    ['shop --limit free', 1, 'it is unlimited'],
    ['shop --limit leased', 1, "'leased': it is leased"],
    ['shop --limit bucket', 1, 'only fixed windows have periods'],
    ['shop --limit x-*', 1, 'wildcard in a key'],
    ['shop --limit two', 1, 'choose one of: daily, long'],
    ['shop --limit montly', 1, "no limit named 'montly'; available: customer.rate_limit"],
    ['shop --limit mixed', 1, 'only fixed windows have periods'],
    ['shop --limit tiers', 0, "no usage of 'tiers'"],
    ['shop --limit plan_b', 1, "'plan_b' (mixed): only fixed"],
    ['many --limit v', 1, 's.rate_limit, t.rate_limit, …'],
    ['shop --customer ann', 1, "no active limits file sets customer_key for 'shop'"],
    ['shp --customer ann', 1, "no active limits file sets customer_key for 'shp'"],
    ['shp --limit customer', 1, "no active limits file defines 'shp'"],
    ['shop --limit customer --period march', 2, "invalid --period 'march'"],
    ['shop --limit customer --json', 0, '{"usages": ['],
    ['shop --limit customer --json --format csv', 2, '--json cannot be used with --format csv'],
    ['shop --limit customer', 0, "no usage of 'customer' is recorded in this period"],
  ] as const;
  for (const [args, code, text] of cases) {
    expect((await weir('usage', ...args.split(' '))).slice(0, 2)).toEqual([
      code,
      expect.stringContaining(text),
    ]);
  }
  const months = ['2028-13', '2028-00', '2028-1', '12028-01', '2028-011'].map((month) => ({
    month,
  }));
  for (const request of [
    { limit: '' },
    { pageToken: 'x' },
    { month: '2028-01', periodsAgo: 1 },
    ...months,
  ])
    expect((await listPage(request)).code, JSON.stringify(request)).toBe('invalid_argument');
  // A CSV export has no column for a limit that cannot have rows.
  expect(await listPage({ limit: 'tiers' })).toMatchObject({ descriptorKeys: ['tier'] });
  expect((await listPage({ limit: 'montly' })).message).toMatch(/available: .*, tiers$/);
});

test('rejects a page token that is reused in memory, or belongs to another limit or domain', {
  tags: 'slow',
}, async () => {
  const { addCustomers, listPage } = await startUsageReplica(
    `
  - { key: customer, rate_limit: { ${DECADE} } }
  - { key: user, rate_limit: { ${DECADE} } }
`,
    { files: { 'blog.yaml': buildLimitsFile('blog', 'customer') } },
  );
  await addCustomers(300);
  const { nextPageToken: pageToken } = await listPage({});
  expect((await listPage({ pageToken, limit: 'user' })).code).toBe('aborted');
  expect((await listPage({ pageToken, domain: 'blog' })).code).toBe('aborted');
  expect((await listPage({ pageToken })).usages).toHaveLength(100);
  expect((await listPage({ pageToken })).code).toBe('aborted');
});

test.each([
  ['no limit that lasts', 'unit: minute', []],
  ['a billing day, but no customer records', 'unit: month, starts_on: 1', ['bill ann limit=5']],
])(
  '--customer lists a domain with an override and %s',
  { tags: 'slow' },
  async (_, window, rows) => {
    await startClock();
    const { weir, spend, awaitCounter, list } = await startUsageReplica(
      `  - { key: customer, rate_limit: { name: bill, ${window}, requests_per_unit: 5 } }\ncustomer_key: customer`,
    );
    await weir(...'override set shop customer=bob --limit 7 --for 1h --reason trial'.split(' '));
    await awaitCounter('customer=bob', ' 7/');
    await spend('customer=ann', 1);
    expect(await list('shop --customer ann')).toEqual(rows);
  },
);

test.each(['KEY_FORMAT', 'VALUE_HASH_KEY_FILE'])(
  'says that %s prevents a listing',
  async (setting) => {
    const directory = createLimitsDirectory({ key: 'k'.repeat(32) });
    const env = { [setting]: setting === 'KEY_FORMAT' ? 'reference' : join(directory, 'key') };
    const { send, listPage } = await startUsageReplica(MONTHLY, { env });
    expect(await send('customer=acme')).toBe(200);
    expect(await listPage({})).toEqual({
      code: 'failed_precondition',
      message: expect.stringContaining(setting),
    });
  },
);

test('a restricted token lists the usage of only its own domains', async () => {
  await startClock();
  const [shop, blog] = ['shop'.repeat(8), 'blog'.repeat(8)];
  const tokens = `ann read ${shop} domains=shop\nbob read ${blog} domains=blog\n`;
  const directory = createLimitsDirectory({ tokens, shop, blog });
  const env = { ADMIN_TOKEN_FILE: join(directory, 'tokens') };
  const { send, weir } = await startUsageReplica(MONTHLY, { env });
  await send('customer=acme');
  const list = async (token: string) =>
    (
      await weir('usage', 'shop', '--limit', 'customer', '--token-file', join(directory, token))
    ).join('\n');
  expect(await list('shop')).toMatch(/^0\n.*customer=acme/s);
  expect(await list('blog')).toMatch(/^1\nweir: permission denied/);
});
