/** How the history names, filters and orders changes, and what an import counts as a change of access. */
import { expect, test } from 'vitest';
import { connect } from '../../customers/store/connect.ts';
import { KEYS } from '../../customers/store/fixture.ts';
import { ACME, inDays, PRO, setLimit, startBilling } from '../api/customers/billing.ts';

test('the history names what happened, and is filtered by words', { tags: 'slow' }, async () => {
  const shop = await startBilling();
  const listTitles = async (search = '') =>
    (await shop.history('', { search })).map(({ title }) => title).reverse();
  for (const change of [{ blocked: true }, { blocked: false }, { ...PRO, blocked: true }])
    await shop.set(ACME, change);
  await shop.write('DeleteCustomer', { descriptor: ACME });
  await shop.override('*=eve', { limit: '0' });
  await shop.override('customer=bob', { limit: '0' });
  await shop.override('customer=cat', { limit: '0' }, 'monthly');
  await shop.call('ClearOverrides', {
    target: { domain: 'shop', entries: [{ key: '*', value: 'eve' }] },
    by: 'rex',
    reason: 'mistake',
  });
  const { undoId } = await shop.load({ 'customer=dan': PRO });
  await shop.write('UndoImport', { undoId });
  const repeated = await shop.write('UndoImport', { undoId });
  expect(repeated).toMatchObject({ result: { counts: { unchanged: 1 } } });
  expect(await listTitles()).toEqual([
    'Customer blocked',
    'Customer unblocked',
    'Customer blocked',
    'Record deleted',
    'Value blocked',
    'Client blocked',
    'Override set',
    'Value unblocked',
    'Customers imported',
    'Import undone',
  ]);
  expect(await shop.history('customer=dan')).toMatchObject([{ undoneId: undoId }, {}]);
  expect(await listTitles('EVE rex')).toEqual(['Value unblocked']);
  expect(await listTitles('monthly')).toEqual(['Override set']);
  expect(await shop.history(ACME, { search: 'unblocked' })).toHaveLength(1);
});

test('an edit that was stored late is listed by its own time', { tags: 'slow' }, async () => {
  const shop = await startBilling();
  await shop.set(ACME, PRO);
  const edit = { action: 'limits-changed', by: 'pod', reason: 'reload', changedAtMs: 1000 };
  const fields = ['domain', 'shop', 'descriptor', '', 'text', JSON.stringify(edit)];
  await connect(shop.redisPort).redis.xadd(KEYS.editHistory, `${Date.now() + 1000}-0`, ...fields);
  const titles = (await shop.history()).map(({ title }) => title);
  expect(titles).toEqual(['Customer updated', 'Limits changed']);
});

test('an import counts who gains or loses access, and shows those first', {
  tags: 'slow',
}, async () => {
  const shop = await startBilling();
  const own = setLimit('monthly', 9);
  const cases: Readonly<Record<string, readonly [before: object, imported: object]>> = {
    a: [own, setLimit('monthly', 10)],
    b: [{ ...PRO, blocked: true }, { blocked: false }],
    c: [PRO, { blocked: true }],
    d: [{ ...PRO, ...own }, { plan: '' }],
    e: [{ ...PRO, ...own }, { clearLimits: true }],
    f: [
      { ...PRO, until: inDays(1) },
      { ...own, datedValues: '' },
    ],
  };
  for (const [id, [before]] of Object.entries(cases)) await shop.set(`customer=${id}`, before);
  const rows = Object.entries(cases).map(([id, [, row]]) => [`customer=${id}`, row] as const);
  const reply = await shop.load(Object.fromEntries(rows), { commit: { validateOnly: true } });
  expect(reply).toMatchObject({
    accessChanges: {
      unblocked: 1,
      blocked: 1,
      plansRemoved: 1,
      limitsRemoved: 1,
      datedValuesRemoved: 1,
    },
    sample: Array.from('bcdefa', (id) => ({ before: { descriptor: `customer=${id}` } })),
  });
});
