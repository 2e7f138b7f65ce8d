/** What the customer methods accept, and what they say about the rest. */
// @module-tag slow
import { expect, test } from 'vitest';
import { ACME, listCustomers, PRO, startBilling } from './billing.ts';
import { AUTHOR, SHOP } from './support.ts';

const BOB = 'customer=bob';

test('weir customer set and delete warn if an override still blocks the customer', async () => {
  const shop = await startBilling();
  const run = async (command: string) =>
    (await shop.weir(...command.split(' '), '--reason', 'r')).join('\n');
  const warning = /^warning: an override still blocks this client: weir override clear shop/m;
  await run('override set shop *=a --limit 0');
  expect(await run('customer set shop customer=a --limit 100')).toMatch(warning);
  expect(await run('customer delete shop customer=a')).toMatch(warning);
  expect(await shop.send('customer=a')).toBe(429);
});

test('a record that an earlier release stored as typed is not changed by its own value', async () => {
  const shop = await startBilling();
  await shop.store({ [ACME]: 'pro starts_on 09', [BOB]: 'no record' });
  expect(await shop.load({ [ACME]: PRO })).toMatchObject({ counts: { unchanged: 1 } });
  expect(await shop.set(BOB, { plan: '' })).not.toHaveProperty('after');
  expect(await shop.list()).toEqual({ [ACME]: 'plan pro, billing day 9' });
});

test('each maximum is accepted, and a request beyond it says what is wrong', async () => {
  const name = 'n'.repeat(990);
  const shop = await startBilling([
    `${SHOP}  - { key: long, rate_limit: { name: ${name}, unit: day, requests_per_unit: 1 } }\n`,
  ]);
  const amount = (length: number) => '1'.padEnd(length - `${name}=`.length, '0');
  const listRows = (size: number) =>
    Object.keys(listCustomers(size, '')).map((descriptor) => ({ descriptor }));
  const maximums: [maximum: number, error: string, send: (size: number) => Promise<object>][] = [
    [1000, 'rows: too many', (size) => shop.stage({}, { add: { rows: listRows(size) } })],
    [1000, 'descriptor is longer', (size) => shop.set(ACME.padEnd(size, 'x'), PRO)],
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
    ['BeginImport', { domain, by: 'ann' }, 'reason'],
    ['UndoImport', { domain, by: 'ann' }, 'reason'],
    ['CommitImport', editId({ reason: '' }), 'reason'],
    ['CommitImport', editId({ id: 1 }), 'importId: invalid'],
    ['CommitImport', editId({ domain: 1 }), 'importId: invalid'],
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
