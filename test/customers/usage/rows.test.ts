/** How stored counters become the columns and notes of a row, and to which limit the row belongs. */
import { expect, onTestFinished, test, vi } from 'vitest';
import { MemoryCounterStore } from '../../../src/counters/memory/memory-counter-store.ts';
import { MemorySource } from '../../../src/customers/usage/memory-source.ts';
import { RedisSource } from '../../../src/customers/usage/redis-source.ts';
import { parseWindowId } from '../../../src/customers/usage/usage-keys.ts';
import { readUsage } from '../../../src/customers/usage/usage-rows.ts';
import { chargeUsage, UsagePeriod } from '../../../src/limiter/usage/usage-counters.ts';
import { encodeTerms, listPartSuffixes } from '../../../src/limiter/usage/usage-terms.ts';
import { connectRedis } from '../../support/redis/redis-access.ts';
import { formatRequest } from '../../support/replica-pair.ts';
import { testRule } from '../../support/rules.ts';
import { startClock, WITHOUT_TIME } from './clock.ts';
import { startUsageReplica } from './fixture.ts';

const formatRule = (
  descriptor: string,
  name: string,
  keys = ', keep_periods: 2',
  unit = 'day',
): string =>
  `  - { ${descriptor}, rate_limit: { name: ${name}, unit: ${unit}, requests_per_unit: 10${keys} } }\n`;
const DAILY = formatRule('key: customer', 'daily');
const TEAMS = formatRule('key: team', 'teams');
const ONE_HIT = 'allowed=1 rejected=0 refunded=0 limit=10';
const DAY = '2028-03-01';

async function setUp(rules: string) {
  const clock = await startClock(WITHOUT_TIME);
  const replica = await startUsageReplica(rules, { redisPort: clock.redisPort });
  const redis = connectRedis(clock.redisPort as number);
  const moveTo = async (time: string): Promise<void> => {
    await clock.moveTo(time);
    await replica.flush();
    await clock.report();
  };
  await moveTo(DAY);
  /** Sets counters of DAY, as in `allowed=5 rejected=1`. */
  const store = (customer: string, counts: string) =>
    redis.mset(
      counts.split(' ').flatMap((text) => {
        const [kind, count = ''] = text.split('=');
        return [`usage,${kind},${Date.parse(DAY) / 1000},d4:shop,8:customer=${customer}`, count];
      }),
    );
  return { ...replica, redis, moveTo, store };
}

test('a row shows hang-ups apart from refunds, and notes each doubt', async () => {
  const { spend, store, listPage } = await setUp(DAILY);
  const cases = [
    ['allowed=9', { allowed: 9 }],
    ['allowed=9 refunded=5 canceled=2', { allowed: 4, refunded: 3, canceled: 2 }],
    ['allowed=9 unread=2', { allowed: 9, unread: 2, notes: ['unread_responses'] }],
    ['allowed=9 replanned=1', { allowed: 9, planChanged: true }],
    ['allowed=0 rejected=3 refunded=3', { rejected: 3, refunded: 3, notes: ['late_refund'] }],
    ['allowed=3 refunded=3', { refunded: 3 }],
    // Credits and hang-ups cannot be the refunds of rejected requests.
    [
      'allowed=9 rejected=4 charged=4 refunded=3 credited=2 canceled=1',
      { allowed: 6, rejected: 4, refunded: 2, canceled: 1 },
    ],
    [
      'allowed=9 rejected=4 charged=4 refunded=3 credited=2',
      { allowed: 6, rejected: 4, refunded: 3, notes: ['refunded_rejections'] },
    ],
    ['allowed=9 rejected=4 refunded=3', { allowed: 6, rejected: 4, refunded: 3 }],
    // A blocked client's refunds are set against its rejected hits first, and no rejected hit serves twice.
    ['allowed=9 refunded=3 blocked=3', { allowed: 6, refunded: 3 }],
    [
      'allowed=9 rejected=4 refunded=6 blocked=6',
      { allowed: 7, rejected: 4, refunded: 6, notes: ['refunded_rejections'] },
    ],
    [
      'allowed=9 rejected=4 charged=3 refunded=6 excess=3 blocked=3',
      { allowed: 7, rejected: 4, refunded: 6, notes: ['refunded_rejections'] },
    ],
  ] as const;
  for (const [at, [counts]] of cases.entries()) {
    await spend(`customer=c${at}`, 1);
    await store(`c${at}`, counts);
  }
  const ordinary = {
    used: 1,
    allowed: 0,
    rejected: 0,
    refunded: 0,
    limit: 10,
    plan: '',
    notes: [],
  };
  const { usages } = await listPage({});
  expect(
    usages.toSorted((a, b) => a.descriptor.localeCompare(b.descriptor, 'en', { numeric: true })),
  ).toEqual(
    cases.map(([, fields], at) => ({
      descriptor: `customer=c${at}`,
      entries: { customer: `c${at}` },
      counter: 'd4:shop,8:customer=',
      periodStart: '2028-03-01T00:00:00Z',
      periodEnd: '2028-03-02T00:00:00Z',
      ...ordinary,
      ...fields,
    })),
  );
});

test('a flag, an unrecorded count or an unreadable value concerns only its own limit', async () => {
  const { spend, store, redis, listRows, listPage, weir } = await setUp(
    `${DAILY + TEAMS}  - key: org\n    descriptors:\n    ${formatRule('key: user', 'users')}`,
  );
  for (const descriptor of ['customer=ann', 'team=red']) await spend(descriptor, 1);
  await spend(`customer=${'x'.repeat(2000)}`, 1);
  const [code, ...lines] = await weir(...'usage shop --limit daily --strict'.split(' '));
  expect([code, lines.at(-1)]).toEqual([1, expect.stringContaining('because of skipped counters')]);
  await redis.mset('d4:shop,8:customer=bob', 4, 'd4:shop,8:customer=reset', 0);
  expect(await listRows('current', 'daily')).toEqual([
    `ann ${ONE_HIT}`,
    'bob allowed=0 rejected=0 refunded=0 limit=10 unrecorded_hits',
  ]);
  await store('', 'lost=1');
  expect(await listRows('current', 'daily')).toEqual([
    `ann ${ONE_HIT} data_loss`,
    'bob allowed=0 rejected=0 refunded=0 limit=10 data_loss unrecorded_hits',
    'listing: data_loss',
  ]);
  expect(await listPage({ limit: 'teams' })).toMatchObject({
    usages: [{ notes: [] }],
    notes: [],
    skipped: 0,
  });
  await redis.set('d4:shop,3:org,4:user=9:short,ann', 1);
  expect(await listPage({ limit: 'users' })).toMatchObject({ usages: [], skipped: 1 });
  await spend(`org=a,user=${'x'.repeat(2000)}`, 1);
  // The limit's own counter and the recorded usage each have a key.
  expect(await listPage({ limit: 'users' })).toMatchObject({ usages: [], skipped: 3 });
});

test('a lost counter marks only its own window, and no other counter makes up for it', {
  tags: 'slow',
}, async () => {
  const weekly = formatRule('key: customer, value: vip', 'weekly', undefined, 'week');
  const monthly = formatRule(
    'key: customer',
    'monthly',
    ', starts_on: day, keep_periods: 1',
    'month',
  );
  const { spend, moveTo, redis, listPage } = await setUp(monthly + weekly);
  await moveTo('2028-04-20');
  await spend('customer=ann,day=15', 3);
  await spend('customer=bob,day=15', 1);
  await spend('customer=vip', 5);
  await moveTo('2028-04-20T00:00:01Z');
  await redis.del([
    ...(await redis.keys('usage,allowed,*=ann')),
    ...(await redis.keys('usage,allowed,*=vip')),
  ]);
  for (const [limit, hits] of [
    ['monthly', 3],
    ['weekly', 5],
  ] as const)
    expect((await listPage({ limit })).gaps).toEqual([{ note: 'data_loss', hits }]);
});

test("a listing does not read the counters of another customer, or of another limit's running period", {
  tags: 'slow',
}, async () => {
  const { spend, addCustomers, list } = await setUp(
    `${DAILY + formatRule('key: customer, value: vip', 'vip')}customer_key: customer`,
  );
  for (const customer of ['ann', 'vip']) await spend(`customer=${customer}`, 1);
  await addCustomers(60);
  const read = vi.spyOn(RedisSource.prototype, 'read');
  onTestFinished(() => read.mockRestore());
  for (const selection of ['--limit daily', '--customer ann']) await list(`shop ${selection}`);
  const suffixes = read.mock.calls.flat(2).map(({ suffix }) => suffix);
  expect(['ann', 'vip'].filter((customer) => suffixes.includes(customer))).toEqual(['ann']);
  // A read has the 15 counters of at most 50 customers, so that it does not delay requests.
  expect(Math.max(...read.mock.calls.map(([counters]) => counters.length))).toBe(50 * 15);
});

test("a row shows an override while its period runs, and a request's own limit afterward", async () => {
  const { spend, json, weir, awaitCounter, moveTo, redis, listRows } = await setUp(DAILY);
  await json(formatRequest('shop', 'customer=ann~4/DAY'));
  await spend('customer=bob', 1);
  await weir(...'override set shop customer=bob --limit 7 --for 1h --reason trial'.split(' '));
  await awaitCounter('customer=bob', '7/day');
  // A replica with a newer list of time zones wrote this counter.
  await redis.set('usage,allowed,0,dcal[mars/olympus]4:shop,8:customer=cat', 1);
  const formatRow = (name: string, limit: number) =>
    `${name} allowed=1 rejected=0 refunded=0 limit=${limit}`;
  expect(await listRows('current', 'daily')).toEqual([formatRow('ann', 10), formatRow('bob', 7)]);
  await moveTo('2028-03-02');
  expect(await listRows('previous', 'daily')).toEqual([formatRow('ann', 4), formatRow('bob', 10)]);
  expect((await weir(...'usage shop --limit gone --period previous'.split(' ')))[0]).toBe(1);
});

test("a row with a request's own limit stays on the bill after its customer is exempted", {
  tags: 'slow',
}, async () => {
  const { json, spend, moveTo, restart, listRows } = await setUp(DAILY);
  await json(formatRequest('shop', 'customer=ann~4/DAY'));
  // Without a cost, this only waits until the earlier usage is written.
  await spend('customer=ann');
  await moveTo('2028-03-02');
  await restart(`${DAILY}  - { key: customer, value: ann, rate_limit: { unlimited: true } }`);
  expect(await listRows('previous', 'daily')).toEqual([
    'ann allowed=1 rejected=0 refunded=0 limit=4',
  ]);
});

test("a finished row without recorded terms has a note only if today's terms may differ", async () => {
  const plans = formatRule(
    'key: customer, value: vip',
    'vip',
    ', keep_periods: 2, plans: { pro: 20 }',
  );
  const besidePlans = `  - key: customer
    value: pro
    rate_limits:
      - { name: daily, unit: day, requests_per_unit: 10, keep_periods: 2 }
      - { name: burst, unit: hour, requests_per_unit: 5, plans: { pro: 9 } }
`;
  const { store, moveTo, listRows, weir } = await setUp(DAILY + plans + besidePlans);
  for (const customer of ['ann', 'big', 'pro', 'vip']) await store(customer, 'allowed=1');
  await moveTo('2028-03-02');
  await weir('customer', 'set', 'shop', 'customer=big', '--limit', '50', '--reason', 'test');
  await weir('customer', 'set', 'shop', 'customer=pro', '--plan', 'pro', '--reason', 'test');
  expect(await listRows('previous', 'daily')).toEqual([
    `ann ${ONE_HIT}`,
    'big allowed=1 rejected=0 refunded=0 limit=50 plan_unknown',
    `pro ${ONE_HIT} pro plan_unknown`,
  ]);
  expect(await listRows('previous', 'vip')).toEqual([`vip ${ONE_HIT} plan_unknown`]);
});

test('a row without recorded terms goes to the limit that counts it, or else to one of its shape', async () => {
  const vip = formatRule('key: customer, value: vip', 'vip');
  const free = '  - { key: customer, value: free, rate_limit: { name: daily, unlimited: true } }\n';
  const hourly = formatRule('key: customer, value: bot', 'hourly', undefined, 'hour');
  const { store, moveTo, listRows, stop, redis } = await setUp(DAILY + vip + free + hourly + TEAMS);
  for (const customer of ['ann', 'vip', 'free']) await store(customer, 'allowed=1');
  const unowned = `free ${ONE_HIT} limit_changed`;
  expect(await listRows('current', 'daily')).toEqual([`ann ${ONE_HIT}`, unowned]);
  expect(await listRows('current', 'vip')).toEqual([unowned, `vip ${ONE_HIT}`]);
  expect(await listRows('current', 'hourly')).toEqual(['listing: limit_changed']);
  expect(await listRows('current', 'teams')).toEqual([]);
  await moveTo('2028-03-02');
  expect(await listRows('previous', 'daily')).toEqual([`ann ${ONE_HIT}`, unowned]);
  // Without terms, nothing says whether rejected hits were charged.
  await store('ann', 'rejected=1 refunded=1');
  expect((await listRows('previous', 'daily'))[0]).toContain('refunded_rejections');
  await stop();
  await expect.poll(() => redis.info('clients')).toContain('connected_clients:2\r');
});

test('after an edit, a running period belongs to the limit that counts it, and an ended one to its old limit', async () => {
  const formatRules = (vip: string, other: string) =>
    `${DAILY + formatRule(`key: customer, value: ${vip}`, 'vip') + other}customer_key: customer`;
  const { spend, moveTo, restart, list, listRows } = await setUp(
    formatRules('ann', formatRule('key: customer, value: cat', 'trial', undefined, 'hour')),
  );
  for (const customer of ['ann', 'bob', 'cat', 'dan', 'eve'])
    await spend(`customer=${customer}`, 1);
  await restart(
    formatRules(
      'bob',
      formatRule('key: customer, value: dan', 'daily') +
        formatRule('key: customer, value: eve', 'unkept', ''),
    ),
  );
  expect(await listRows('current', 'daily')).toEqual([
    `ann ${ONE_HIT} limit_changed`,
    `dan ${ONE_HIT}`,
    `eve ${ONE_HIT} limit_changed`,
  ]);
  expect(await listRows('current', 'vip')).toEqual([`bob ${ONE_HIT} limit_changed`]);
  expect(await list('shop --customer cat')).toEqual([`trial cat ${ONE_HIT} limit_changed`]);
  await moveTo('2028-03-02');
  expect(await listRows('previous', 'daily')).toEqual([
    `bob ${ONE_HIT}`,
    `dan ${ONE_HIT}`,
    `eve ${ONE_HIT}`,
  ]);
  expect(await listRows('previous', 'vip')).toEqual([`ann ${ONE_HIT}`]);
});

test('in memory, a row keeps its terms after keep_periods changes twice in its period', async () => {
  const start = Date.parse(DAY);
  const store = new MemoryCounterStore({ now: () => start, repeat: () => () => {} });
  const day = { ...parseWindowId('d')!, keyPrefix: '', scope: 'd4:shop,8:customer=', start };
  const { id, parts } = encodeTerms(testRule({ name: 'daily' }), 'pro');
  for (const keptPeriods of [1, 2, 3]) {
    const period = new UsagePeriod({ ...day, keptPeriods });
    const texts = listPartSuffixes(id).map((part, at) =>
      period.createCharge('text', part, parts[at]!),
    );
    chargeUsage(store, [
      period.createCharge('allowed', 'ann', 2),
      period.createCharge('terms', 'ann', id),
      ...texts,
    ]);
  }
  const period = {
    ...day,
    windowId: 'd',
    descriptorKeys: ['customer'],
    end: start + 86_400_000,
    isOpen: false,
  };
  expect(
    await readUsage(new MemorySource(store, () => start), [{ period, suffix: 'ann', entries: [] }]),
  ).toMatchObject([{ totals: { allowed: 6 }, terms: { limit: 10, plan: 'pro' } }]);
});
