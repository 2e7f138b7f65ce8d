/** Reading and changing one customer's record, on two replicas. */
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { startOwnRedis } from '../../../support/admin-replica.ts';
import { until } from '../../../support/waiting.ts';
import { AUTHOR, SHOP, startShop } from './support.ts';

const ACME = 'customer=acme';
const NEW_COUNTER = 'a new counter starts, and usage so far no longer counts';

test('an update changes only the fields that it names', {
  tags: 'slow',
}, async () => {
  const { port: redisPort } = await startOwnRedis();
  const [first, second] = await Promise.all([startShop({ redisPort }), startShop({ redisPort })]);
  expect(await first.update(ACME, { plan: 'pro', billingDay: '15' }, true)).toEqual({
    after: expect.objectContaining({ summary: 'plan pro, billing day 15' }),
    effects: [
      'burst: 100/year instead of 50/year',
      'monthly: 20/month instead of 8/month',
      `monthly: ${NEW_COUNTER}`,
    ],
    startsNewCounter: true,
    warnings: [],
    nextRequests: [expect.objectContaining({ outcome: 'allowed', remaining: 20 })],
    skipped: false,
  });
  expect(await second.get(ACME)).toMatchObject({ hasRecord: false, history: [], plans: ['pro'] });
  await first.update(ACME, { plan: 'pro', billingDay: '15' });
  expect(await first.send(20, ACME)).toBe(200);

  const change = { limits: [{ name: 'monthly', amount: '25/month' }] };
  expect(await first.update(ACME, change)).toMatchObject({
    effects: ['monthly: 25/month instead of 20/month'],
  });
  expect(await second.get(ACME)).toMatchObject({
    customer: { plan: 'pro', limits: [{ name: 'monthly', amount: '25/month' }], billingDay: '15' },
    counters: [
      { allows: '100/year', used: 20 },
      { allows: '25/month', used: 20, billingDay: '15' },
    ],
    history: [
      {
        ...AUTHOR,
        before: 'plan pro, billing day 15',
        after: 'plan pro, monthly=25/month, billing day 15',
      },
      { action: 'customer-set', descriptor: ACME, before: '' },
    ],
  });
  expect([await second.send(6, ACME), await second.send(5, ACME)]).toEqual([429, 200]);

  expect(await first.update(ACME, change)).toMatchObject({ effects: [] });
  await second.update(ACME, { plan: '' });
  expect((await second.update(ACME, { plan: 'pro' })).effects).toContain(
    "monthly: the customer's own 25/month applies, not the plan's 20/month",
  );
  expect(
    await second.call('DeleteCustomer', { domain: 'shop', descriptor: ACME, ...AUTHOR }),
  ).toMatchObject({
    before: { plan: 'pro' },
    startsNewCounter: true,
  });
  expect(await first.get(ACME)).toMatchObject({
    hasRecord: false,
    counters: [{ used: 25 }, { used: 0 }],
  });
  // The file's day is the 1st already.
  expect(await first.update(ACME, { billingDay: '1' })).toMatchObject({ startsNewCounter: false });
});

test('a blocked customer is always rejected and uses no quota, also after a change of unit', {
  tags: 'slow',
}, async () => {
  const shop = await startShop({ redisPort: (await startOwnRedis()).port });
  await shop.send(7, ACME, 'all=1');
  expect((await shop.update(ACME, { blocked: true })).effects).toEqual([
    'the customer is blocked: requests with this descriptor are rejected and use no quota',
    expect.stringContaining('does not cover longer descriptors, such as the limit customer,path'),
  ]);
  const override = {
    target: { domain: 'shop', entries: [{ key: 'customer', value: 'acme' }] },
    scale: 2,
    ...AUTHOR,
  };
  await shop.call('SetOverride', { override, lasts: '3600s' });
  for (const hits of [0, 1, 0, 5, 500])
    expect(await shop.send(hits, ACME), `${hits} hits`).toBe(429);
  expect(await shop.send(1, ACME, 'all=1')).toBe(429);
  expect(await shop.get('all=1')).toMatchObject({ counters: [{ used: 7 }], overrides: [] });
  expect(await shop.get(ACME)).toMatchObject({
    counters: [{ used: 7 }, { allows: '16/month', used: 7, isBlocked: true, isOver: true }],
    overrides: [{ scale: 2 }],
  });
  expect(await shop.explain(ACME)).toContain('the customer is blocked');
  for (const [mode, status] of [
    ['open', 200],
    ['closed', 429],
    ['local', 429],
  ] as const) {
    const forced = { target: { domain: 'shop' }, mode, ...AUTHOR };
    await shop.call('SetOverride', { override: forced, lasts: '3600s' });
    expect(await shop.send(1, ACME), mode).toBe(status);
  }
  await shop.call('ClearOverrides', { target: { domain: 'shop' }, ...AUTHOR });
  expect(await shop.update(ACME, { blocked: false })).toMatchObject({
    effects: ['the customer is no longer blocked'],
  });
  expect([await shop.send(9, ACME), await shop.send(1, ACME)]).toEqual([200, 429]);

  await shop.update('customer=unpaid', { limits: [{ amount: '0/month' }] });
  expect((await shop.update('customer=unpaid', { blocked: false })).warnings).toEqual([
    'customer=unpaid is still rejected by the limit monthly (0/month for this customer)',
  ]);

  await shop.update('all=blocked', { blocked: true });
  for (const name of ['a', 'b'])
    await shop.update(`all=${name}`, { limits: [{ amount: '5/year' }] });
  await shop.update('member=m', { limits: [{ amount: '5' }] });
  const edited = SHOP.replace(
    'year, requests_per_unit: 1000',
    'week, requests_per_unit: 9',
  ).replace('member', 'user');
  writeFileSync(join(shop.directory, 'shop.yaml'), edited);
  await until(
    () => shop.explain('all=x'),
    (text) => text.includes('9 per week'),
  );
  expect(await shop.send(1, 'all=blocked')).toBe(429);
  expect((await shop.call('GetStatus', {})).notices.map(({ text }) => text)).toEqual(
    expect.arrayContaining([
      expect.stringMatching(
        /^shop: the records of 2 customers, such as all=[ab], no longer match the limits: '5\/year' matches none .*: 9\/week$/,
      ),
      'shop: the record of member=m no longer matches the limits: the descriptor matches no limit',
    ]),
  );
  expect((await shop.call('ListCustomers', { orphaned: true })).customers).toHaveLength(3);
  expect(await shop.update('member=m', { clearLimits: true })).not.toHaveProperty('after');
  expect(await shop.update('all=a', { limits: [{ amount: '5/week' }] })).toMatchObject({
    after: { summary: '5/week' },
  });
});

test('finds the billing day that requests supply, and explains invalid changes', {
  tags: 'slow',
}, async () => {
  const shop = await startShop({ redisPort: (await startOwnRedis()).port });
  await shop.send(4, 'member=m,since=15');
  expect(await shop.get('member=m')).toMatchObject({
    counters: [{ used: 4, isOver: true, billingDay: '15' }],
  });
  expect((await shop.update('member=m', { billingDay: '15' })).effects).toEqual([
    `member: ${NEW_COUNTER}, unless requests send 15 as their since`,
  ]);
  const { effects, warnings } = await shop.update('customer=*@corp.example', { plan: 'pro' });
  expect(warnings).toEqual([expect.stringContaining('is not a pattern')]);
  expect(effects).not.toContain(warnings[0]);
  expect(await shop.get('customer=*@corp.example')).toMatchObject({
    matchWarnings: warnings,
    warnings: [],
  });
  const cases: [descriptor: string, change: object, message: string][] = [
    [ACME, {}, 'change: names no field'],
    ['=', { plan: 'pro' }, 'invalid descriptor'],
    [ACME.padEnd(1001, 'x'), { plan: 'pro' }, 'descriptor is longer than 1000 characters'],
    [ACME, { limits: [{ name: 'montly' }] }, "unknown limit 'montly': the descriptor has burst="],
    ['nobody=1', { blocked: true }, "'nobody=1' has no limit in the domain 'shop'"],
    ['member=m,since=3', { blocked: true }, "is counted as 'member=m'"],
    [ACME, { plan: 'gold' }, "unknown plan 'gold': expected one of pro"],
  ];
  for (const [descriptor, change, message] of cases)
    expect(await shop.update(descriptor, change)).toEqual({
      code: 'invalid_argument',
      message: expect.stringContaining(message),
    });
  expect(await shop.update('member=m,since=3', { plan: '' })).not.toHaveProperty('before');
  expect(await shop.call('GetCustomer', { domain: 'shpo', descriptor: ACME })).toMatchObject({
    code: 'not_found',
  });
  expect(await shop.call('GetCustomer', { descriptor: ACME })).toMatchObject({
    message: 'domain: is required',
  });
});

test('concurrent updates of different fields at two replicas both apply', async () => {
  const { port: redisPort } = await startOwnRedis();
  const [first, second] = await Promise.all([startShop({ redisPort }), startShop({ redisPort })]);
  await Promise.all([
    first.update(ACME, { plan: 'pro' }),
    second.update(ACME, { billingDay: '9' }),
  ]);
  expect(await first.get(ACME)).toMatchObject({ customer: { summary: 'plan pro, billing day 9' } });
});
