/** Which changes a customer's history shows, and which of them make a webhook late. */
import { expect, test } from 'vitest';
import { connect } from '../../customers/store/connect.ts';
import { createStore } from '../../customers/store/fixture.ts';
import {
  ACME,
  formatTime,
  freezeClock,
  inDays,
  listCustomers,
  PRO,
  startBilling,
} from '../api/customers/billing.ts';
import { SHOP } from '../api/customers/support.ts';

const PATH = `${ACME},path=/a`;
const IMPORTED = 'customers-imported';

test("a customer's history has its own part of each bulk change", { tags: 'slow' }, async () => {
  const shop = await startBilling([
    `customer_key: customer\n${SHOP}`,
    SHOP.replace('shop', 'plain'),
  ]);
  const plain = shop.inDomain('plain');
  const five = { limits: [{ amount: '5' }] };
  for (const domain of [shop, plain]) {
    await domain.load({ [PATH]: five, 'customer=acme2,path=/a': five });
    await domain.load({ [PATH]: { blocked: true }, [ACME]: { blocked: true } });
  }
  await shop.load({ 'customer=acme2': PRO, 'customer=bob,path=customer=acme': five });
  await shop.storeBulkEntry(2, [
    { descriptor: ACME, before: '{"blocked":true}', after: 'pro' },
    { descriptor: ACME, before: 'pro', after: 'starts_on 9' },
  ]);
  await shop.inDomain('*').override(ACME, { scale: 2 });

  const expected = [
    { action: 'override-set', domain: 'shop', descriptor: ACME },
    {
      action: IMPORTED,
      before: 'blocked',
      after: 'billing day 9',
      wasBlocked: true,
      isBlocked: false,
    },
    { descriptor: ACME, before: '', after: 'blocked', wasBlocked: false, isBlocked: true },
    { descriptor: PATH, before: '', after: '5' },
  ];
  expect(await shop.history(ACME)).toMatchObject(expected);
  expect(await plain.history(ACME)).toMatchObject([{ domain: 'plain' }, { descriptor: ACME }]);
  expect(await shop.history(PATH)).toMatchObject([{ after: 'blocked, 5' }, { after: '5' }]);
  expect(await plain.history()).toMatchObject([{ domain: '*', diff: [] }, {}, {}]);
  expect(await shop.inDomain('typo').history()).toEqual([]);
});

test('a page skips the imports of other customers', { tags: 'slow' }, async () => {
  const shop = await startBilling();
  await shop.set(ACME, PRO);
  await shop.load({ ...listCustomers(120, { billingDay: '2' }), [ACME]: { billingDay: '2' } });
  await shop.set(ACME, { blocked: true });
  await shop.load(listCustomers(120, { billingDay: '3' }));

  const first = await shop.read('ListHistory', { descriptor: ACME, pageSize: 2 });
  expect(first.entries).toMatchObject([
    { isBlocked: true },
    { action: IMPORTED, before: 'plan pro', after: 'plan pro, billing day 2' },
  ]);
  const next = { descriptor: ACME, pageSize: 2, pageToken: first.nextPageToken };
  expect(await shop.read('ListHistory', next)).toMatchObject({
    entries: [{ after: 'plan pro' }],
    nextPageToken: '',
  });
  // Only an import has undo data, so another large change appears in every customer's history.
  await shop.storeBulkEntry(120, []);
  expect(await shop.history('customer=nobody')).toMatchObject([{ counts: { changed: 120 } }]);
});

test('the history shows the entries that other programs and releases wrote', {
  tags: 'slow',
}, async () => {
  const shop = await startBilling();
  const store = createStore(connect(shop.redisPort).caller);
  for (const text of [
    'not JSON',
    '{"action":"customer-set","before":"blocked","after":"plan blocked"}',
    '{"action":"customer-set","after":"blocked, plan pro"}',
    '{"action":"limits-changed","diff":["+ a"]}',
  ])
    await store.appendHistory({ domain: 'shop', descriptor: ACME, text });
  expect(await shop.history(ACME)).toMatchObject([
    { diff: ['+ a'] },
    { wasBlocked: false, isBlocked: true },
    { wasBlocked: true, isBlocked: false },
    { after: 'not JSON', diff: [] },
  ]);
});

test("a caller's clock may be 10 s ahead, and its events keep their order", async () => {
  const shop = await startBilling();
  const now = freezeClock();
  const send = (aheadMs: number, change: object) =>
    shop.set(ACME, change, { eventTime: formatTime(now + aheadMs) });
  expect((await send(10_001, PRO)).message).toContain('eventTime: is in the future');
  expect(await send(10_000, PRO)).toMatchObject({ skipped: false });
  expect(await send(9999, { plan: '' })).toMatchObject({ skipped: true });
  // A skipped event adds nothing to the history.
  expect(await shop.history(ACME)).toHaveLength(1);
});

test('a late trial is skipped after a change of plan, but not after a repeated plan', async () => {
  const shop = await startBilling();
  for (const [plan, skipped] of [
    ['pro', true],
    ['', false],
  ] as const) {
    const descriptor = `customer=${skipped}`;
    await shop.set(descriptor, { plan }, { eventTime: inDays(-1) });
    const trial = { ...PRO, until: inDays(1) };
    expect(await shop.set(descriptor, trial, { eventTime: inDays(-2) })).toMatchObject({ skipped });
  }
});
