/** The methods that read and write each record as one string. */
// @module-tag slow
import { expect, test } from 'vitest';
import { ACME, freezeClock, inDays, listCustomers, PRO, startBilling } from './billing.ts';
import { AUTHOR, SHOP } from './support.ts';

const BOB = 'customer=bob';

test('a request applies as a whole, and describes its effects only if it has one limit', async () => {
  const shop = await startBilling();
  const [pattern, trial] = ['customer=a*', `plan pro until ${inDays(1)}`];
  const [isLiteral, endsTrial] = [expect.stringContaining('not a pattern'), `this ends '${trial}'`];
  for (const descriptor of [pattern, BOB]) await shop.set(descriptor, { datedValues: trial });
  await shop.set(ACME, { billingDay: '9' });
  const noCounts = { added: 0, changed: 0, unchanged: 0, removed: 0 };
  const quiet = { ...noCounts, faults: [], effects: [], warnings: [] };

  expect(await shop.setStanding({ [ACME]: 'pro', [BOB]: 'gold', 'nobody=1': '5' })).toEqual({
    ...quiet,
    faults: [
      { index: 1, text: "unknown plan 'gold': expected one of pro" },
      { index: 2, text: "'nobody=1' has no limit in the domain 'shop'" },
    ],
  });
  expect(await shop.setStanding({})).toEqual(quiet);
  expect(await shop.setStanding({ [pattern]: 'pro' }, { validateOnly: true })).toMatchObject({
    effects: expect.arrayContaining([endsTrial]),
    warnings: [isLiteral, endsTrial],
  });
  const table = { [pattern]: 'pro', [ACME]: 'starts_on 9', [BOB]: '', ...listCustomers(2, '5') };
  expect(await shop.setStanding(table)).toEqual({
    ...quiet,
    added: 2,
    changed: 1,
    unchanged: 1,
    removed: 1,
  });
  expect(await shop.history()).toHaveLength(3 + 4);
  const removal = await shop.setStanding({ [pattern]: '' });
  expect([removal.warnings, removal.effects.length]).toEqual([[], 2]);

  const list = (descriptor: string) => shop.read('ListStandingLimits', { descriptor });
  expect(await list(ACME)).toHaveProperty('limits', [{ descriptor: ACME, limit: 'starts_on 9' }]);
  expect(await list(BOB)).toHaveProperty('limits', []);
});

test('--standing warns like weir customer set if an override still blocks the customer', async () => {
  const shop = await startBilling();
  const run = async (command: string) =>
    (await shop.weir(...command.split(' '), '--reason', 'r')).join('\n');
  const warning = /^warning: an override still blocks this client: weir override clear shop/m;
  await run('override set shop *=a --limit 0');
  expect(await run('customer set shop customer=a --limit 100')).toMatch(warning);
  expect(await run('override set shop customer=a --standing --limit 200/month')).toMatch(warning);
  expect(await shop.send('customer=a')).toBe(429);
});

test.each([
  ['pro', 'UpdateCustomer', { change: PRO }],
  ['', 'DeleteCustomer', {}],
])("the limit '%s' has the effects and warnings of %s", async (limit, method, request) => {
  const limits = `domain: shop
descriptors:
  - key: customer
    rate_limit: { unit: month, requests_per_unit: 5, plans: { basic: 6, pro: 50 } }
    descriptors:
      - { key: path, rate_limit: { unit: day, requests_per_unit: 1, plans: { pro: 9 } } }
`;
  const shop = await startBilling([limits]);
  await shop.set(ACME, { plan: 'basic' });
  await shop.override('*=acme', { limit: '0' });
  freezeClock();
  const dryRun = { validateOnly: true };
  const { effects, warnings } = await shop.write(method, {
    descriptor: ACME,
    ...request,
    ...dryRun,
  });
  expect([effects, warnings]).not.toContainEqual([]);
  expect(await shop.setStanding({ [ACME]: limit }, dryRun)).toMatchObject({ effects, warnings });
});

test('a record that an earlier release stored as typed is not changed by its own value', async () => {
  const shop = await startBilling();
  await shop.store({ [ACME]: 'pro starts_on 09', [BOB]: 'no record' });
  expect(await shop.setStanding({ [ACME]: 'pro' })).toMatchObject({ unchanged: 1 });
  expect(await shop.set(BOB, { plan: '' })).not.toHaveProperty('after');
  expect(await shop.list()).toEqual({ [ACME]: 'plan pro, billing day 9' });
});

test('each maximum is accepted, and a request beyond it says what is wrong', async () => {
  const name = 'n'.repeat(990);
  const shop = await startBilling([
    `${SHOP}  - { key: long, rate_limit: { name: ${name}, unit: day, requests_per_unit: 1 } }\n`,
  ]);
  const dryRun = { validateOnly: true };
  const amount = (length: number) => '1'.padEnd(length - `${name}=`.length, '0');
  const listRows = (size: number) =>
    Object.keys(listCustomers(size, '')).map((descriptor) => ({ descriptor }));
  const maximums: [maximum: number, error: string, send: (size: number) => Promise<object>][] = [
    [1000, 'limits: too many', (size) => shop.setStanding(listCustomers(size, ''), dryRun)],
    [1000, 'rows: too many', (size) => shop.stage({}, { add: { rows: listRows(size) } })],
    [1000, 'descriptor is longer', (size) => shop.set(ACME.padEnd(size, 'x'), PRO)],
    [1024, 'domain: is longer', (size) => shop.inDomain('d'.repeat(size)).setStanding({})],
    [1000, 'limit is longer', (size) => shop.setStanding({ 'long=a': `${name}=${amount(size)}` })],
    [
      1000,
      'the record is longer',
      (size) => shop.set('long=b', { limits: [{ name, amount: amount(size) }] }),
    ],
    [
      1000,
      'replaceKeys: too many',
      (size) => shop.load({}, { commit: { replaceKeys: Array(size).fill('a') } }),
    ],
    [100, 'from 0 to 100', (size) => shop.load({}, { commit: { maxRemovalPercent: size } })],
    [0, 'from 0 to 100', (size) => shop.load({}, { commit: { maxRemovalPercent: -size } })],
  ];
  for (const [maximum, error, send] of maximums) {
    const replies = [JSON.stringify(await send(maximum)), JSON.stringify(await send(maximum + 1))];
    expect
      .soft(replies, error)
      .toEqual([expect.not.stringMatching(/"code"|"text"/), expect.stringContaining(error)]);
    for (const [, importId] of replies.join().matchAll(/"importId":"(.+?)"/g))
      await shop.call('AbortImport', { importId });
  }
});

test('a request that lacks a field, or has fields that conflict, is invalid', async () => {
  const shop = await startBilling();
  const { importId } = await shop.stage({});
  const fields = JSON.parse(Buffer.from(importId, 'base64url').toString());
  const editId = (edit: object) => ({
    importId: Buffer.from(JSON.stringify({ ...fields, ...edit })).toString('base64url'),
  });
  const [domain, descriptor] = ['shop', ACME];
  const cases: [method: string, request: object, message: string][] = [
    ['UpdateCustomer', { domain, descriptor }, 'names no field'],
    ['UpdateCustomer', { domain, descriptor, change: PRO, by: 'ann' }, 'reason'],
    ['UpdateCustomer', { domain, descriptor: 'custmer=acme', change: PRO, ...AUTHOR }, ACME],
    ['SetStandingLimits', { domain, by: 'ann' }, 'reason'],
    ['BeginImport', { domain, by: 'ann' }, 'reason'],
    ['UndoImport', { domain, by: 'ann' }, 'reason'],
    ['CommitImport', editId({ reason: '' }), 'reason'],
    ['CommitImport', editId({ id: 1 }), 'importId: invalid'],
    ['CommitImport', editId({ domain: 1 }), 'importId: invalid'],
    ['ListStandingLimits', { descriptor }, 'domain: is required'],
    ['ListStandingLimits', { domain, descriptor, pageToken: 'b1' }, 'cannot be combined'],
    ['ListCustomers', { sorted: true }, 'domain: is required'],
    ['ListCustomers', { withUsage: true }, 'domain: is required'],
    ...['x0.', '0.\n', '1x', 'x1'].flatMap((pageToken) =>
      ['ListCustomers', 'GetCustomerSummary'].map((method): [string, object, string] => [
        method,
        { domain, pageToken },
        'pageToken: invalid',
      ]),
    ),
  ];
  for (const [method, request, message] of cases)
    expect.soft(await shop.call(method, request), JSON.stringify(request)).toEqual({
      code: 'invalid_argument',
      message: expect.stringContaining(message),
    });
});
