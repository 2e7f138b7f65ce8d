/** The effective plan and the renewal date, and the usage page of docs/guides/customer-limits.md that shows them. */
// @module-tag slow
import { compileFunction } from 'node:vm';
import { expect, test } from 'vitest';
import { startOwnRedis } from '../../../support/admin-replica.ts';
import { readCodeBlock } from '../../../support/docs/code-blocks.ts';
import { ACME, freezeClock, PRO, startBilling } from './billing.ts';
import { type Shop, startShop } from './support.ts';

const GUIDE = 'guides/customer-limits.md';
const GUIDE_LIMITS = readCodeBlock(GUIDE, 'keep_periods: 3 }');
const LIMITS = `domain: shop
customer_key: customer
descriptors:
  - key: customer
    timezone: America/New_York
    rate_limits:
      - { name: monthly, unit: month, starts_on: 1, requests_per_unit: 8, plans: { pro: unlimited } }
      - { name: bucket, unit: day, algorithm: token_bucket, requests_per_unit: 8 }
    descriptors:
      - key: model
        timezone: Asia/Tokyo
        rate_limit: { name: tokens, unit: month, starts_on: 1, requests_per_unit: 5, plans: { pro: 50 } }
  - key: member
    rate_limit: { unit: month, starts_on: since, requests_per_unit: 3 }
`;

const createPage = compileFunction(`return ${readCodeBlock(GUIDE, 'loadUsagePage')}`, [
  'getCustomer',
]) as (get: (request: object) => Promise<unknown>) => (customer: string) => Promise<object>;
const loadPage = (shop: Pick<Shop, 'call'>, customer: string): Promise<object> =>
  createPage((request) => shop.call('GetCustomer', request))(customer);

test('the page follows a trial and a billing day, before the first hit', async () => {
  const shop = await startBilling([GUIDE_LIMITS]);
  freezeClock('2099-01-20T12:00:00Z');
  const free = { plan: 'free', used: 0, quota: 1000, renewsAt: '2099-02-01T00:00:00Z' };
  expect(await loadPage(shop, 'acme')).toEqual(free);
  await shop.set(ACME, { billingDay: '31' });
  await shop.set(ACME, { ...PRO, until: '2099-02-10' });
  const trial = { plan: 'pro', used: 0, quota: 100_000, renewsAt: '2099-01-31T00:00:00Z' };
  expect(await loadPage(shop, 'acme')).toEqual(trial);
  const reply = await shop.get();
  expect(reply).toMatchObject({ customer: { plan: '' } });
  expect(reply).not.toHaveProperty('counters.0.resetsAt');
  freezeClock('2099-02-10T00:00:00Z');
  expect(await loadPage(shop, 'acme')).toEqual({ ...free, renewsAt: '2099-02-28T00:00:00Z' });
});

test("each limit renews in its own time zone, and a meter has its customer's plan and day", async () => {
  const shop = await startBilling([LIMITS]);
  await shop.set(ACME, { ...PRO, billingDay: '15' });
  // Daylight saving time begins within this period.
  freezeClock('2099-03-01T00:00:00Z');
  const tokens = { name: 'tokens', capacity: 50, renewsAt: '2099-03-14T15:00:00Z' };
  const reply = await shop.get();
  expect(reply).toMatchObject({
    counters: [{ isUnlimited: true, renewsAt: '2099-03-15T04:00:00Z' }, { name: 'bucket' }],
    coveredCounters: [tokens],
  });
  expect(reply).not.toHaveProperty('counters.1.renewsAt');
  expect(await shop.get(`${ACME},model=large`)).toMatchObject({
    hasRecord: false,
    effectivePlan: 'pro',
    counters: [tokens],
  });
});

test('a plan that the limits no longer define is not the effective plan', async () => {
  const shop = await startBilling([LIMITS]);
  await shop.store({ [ACME]: 'gold' });
  expect(await shop.get()).toMatchObject({ customer: { plan: 'gold' }, effectivePlan: '' });
});

test('a billing day that requests supply gives a date once it is known', async () => {
  const shop = await startBilling([LIMITS]);
  const renewal = { counters: [{ renewsAt: expect.stringMatching(/-20T00:00:00Z$/) }] };
  const unused = await shop.get('member=ann');
  expect(unused).toMatchObject({ counters: [{ used: 0 }] });
  expect(unused).not.toHaveProperty('counters.0.renewsAt');
  expect(await shop.get('member=ann,since=20')).toMatchObject(renewal);
  await shop.send('member=ann,since=20');
  expect(await shop.get('member=ann')).toMatchObject(renewal);
});

test('during a Redis outage, GetCustomer fails, and GetCounters keeps the quota and date', async () => {
  const redis = await startOwnRedis();
  const shop = await startShop({ redisPort: redis.port, files: { 'shop.yaml': GUIDE_LIMITS } });
  await shop.update(ACME, { ...PRO, billingDay: '15' });
  await redis[Symbol.asyncDispose]();
  freezeClock('2099-01-20T12:00:00Z');
  expect(await shop.get(ACME)).toMatchObject({ code: 'unavailable' });
  const target = { domain: 'shop', entries: [{ key: 'customer', value: 'acme' }] };
  const reply = await shop.call('GetCounters', { target });
  expect(reply).toHaveProperty('counters.0.capacity', 100_000);
  expect(reply).toHaveProperty('counters.0.renewsAt', '2099-02-15T00:00:00Z');
  expect(reply).not.toHaveProperty('counters.0.used');
});
