/** One descriptor is a different customer in each domain. */
import { expect, test } from 'vitest';
import {
  ACME,
  freezeClock,
  inDays,
  listCustomers,
  PRO,
  setLimit,
  startBilling,
} from './billing.ts';

const formatLimits = (domain: string, setting: string, plans: string) => `domain: ${domain}
${setting}
descriptors:
  - key: customer
    rate_limit: { name: monthly, unit: month, starts_on: 1, requests_per_unit: 10, plans: { ${plans} } }
`;
const BOB = 'customer=bob';

async function start() {
  const shop = await startBilling([
    formatLimits('shop', 'timezone: Asia/Tokyo', 'pro: 20'),
    formatLimits('search', 'timezone: America/Phoenix', 'pro: 30, team: 40'),
  ]);
  return { shop, search: shop.inDomain('search'), all: shop.inDomain('') };
}

test('a record, its usage, its overrides and its history belong to one domain', async () => {
  const { shop, search, all } = await start();
  await shop.send(`${ACME}@7`);
  await shop.override(ACME, { scale: 2 });
  expect((await shop.set(ACME, { plan: 'team' })).message).toContain("unknown plan 'team'");
  await shop.set(ACME, PRO);
  await shop.set(BOB, { blocked: true });
  await search.set(ACME, { plan: 'team' });

  expect(await shop.get()).toMatchObject({
    counters: [{ used: 7, capacity: 2 * 20 }],
    overrides: [{ scale: 2 }],
    history: [{ after: 'plan pro' }, { action: 'override-set' }],
  });
  expect(await search.get()).toMatchObject({
    counters: [{ used: 0, capacity: 40 }],
    overrides: [],
    history: [{ domain: 'search', after: 'plan team' }],
    plans: ['pro', 'team'],
  });
  expect([await shop.send(BOB), await search.send(BOB)]).toEqual([429, 200]);
  for (const request of [{}, { sorted: true }, { search: 'acme' }, { search: 'c' }])
    expect(await search.list(request)).toEqual({ [ACME]: 'plan team' });
  for (const text of ['bob', 'bo']) expect(await search.list({ search: text })).toEqual({});
  const { customers } = await all.read('ListCustomers', { search: 'acme' });
  expect(customers.map(({ domain }) => domain).sort()).toEqual(['search', 'shop']);
  expect(await search.read('GetCustomerSummary')).toMatchObject({ customers: 1, blocked: 0 });
  expect([(await search.history()).length, (await all.history()).length]).toEqual([1, 4]);

  await search.write('DeleteCustomer', { descriptor: ACME });
  expect(await all.list({ search: ' ' })).toEqual({ [ACME]: 'plan pro', [BOB]: 'blocked' });
});

test("a webhook is ordered, deduplicated and dated within its domain and that domain's time zone", async () => {
  const { shop, search } = await start();
  await shop.set(ACME, PRO, { eventTime: inDays(-1) });
  expect(await search.set(ACME, PRO, { eventTime: inDays(-2) })).toMatchObject({ skipped: false });
  expect(await shop.set(ACME, PRO, { eventTime: inDays(-2) })).toMatchObject({ skipped: true });

  freezeClock('2028-02-20T12:00:00Z');
  const topUp = { ...setLimit('monthly', '+5'), until: 'period-end' };
  // Tokyo is at UTC+9, and Phoenix at UTC-7.
  for (const [domain, day, end] of [
    [shop, '2028-01-26', '2028-02-25T15:00:00Z'],
    [search, '2028-01-25', '2028-02-25T07:00:00Z'],
  ] as const) {
    await domain.set(BOB, { billingDay: '2028-01-25T20:00:00Z' });
    for (const skipped of [false, true])
      expect(await domain.set(BOB, topUp, { requestId: 'payment' })).toMatchObject({
        skipped,
        after: { summary: `billing day ${day}, monthly=+5 until ${end}` },
      });
  }
});

test('an import and its undo neither change nor count the records of another domain', async () => {
  const { shop, search } = await start();
  await shop.set(BOB, PRO, { eventTime: inDays(-2) });
  await search.setEach({ [ACME]: { plan: 'team' }, [BOB]: { plan: 'team' } });
  const others = await search.list();
  const invalid = await search.stage({ [ACME]: { plan: 'gold' } });

  // So many rows are not listed in the history, so a customer's history reads the undo data.
  const rows = { ...listCustomers(150, PRO), [ACME]: PRO };
  const imported = await shop.load(rows, { begin: { replace: true, asOf: inDays(-1) } });
  expect(imported).toMatchObject({ counts: { added: 151, removed: 1 }, keptNewer: 0, kept: 0 });
  for (const descriptor of Object.keys(rows).slice(-10))
    expect(await shop.history(descriptor)).toMatchObject([{ descriptor, after: 'plan pro' }]);
  expect(await search.history(ACME)).toMatchObject([{ action: 'customer-set' }]);
  expect(await shop.call('CommitImport', { importId: invalid.importId })).toHaveProperty('code');
  expect(await search.load({ [ACME]: { plan: 'team' } })).toMatchObject({ kept: 1 });

  const undo = { undoId: imported.undoId };
  expect(await search.write('UndoImport', undo)).toMatchObject({ code: 'not_found' });
  expect(await shop.write('UndoImport', undo)).toMatchObject({ skipped: 0 });
  expect([await shop.list(), await search.list()]).toEqual([{ [BOB]: 'plan pro' }, others]);
});

test('the records of a domain without a limits file can be read and removed, but not set', async () => {
  const { shop } = await start();
  const gone = shop.inDomain('gone');
  await gone.store({ [ACME]: 'pro', [BOB]: 'pro', 'customer=cy,path=/a': '5' });
  await shop.set(ACME, PRO);
  await shop.inDomain('*').override(BOB, { scale: 2 });

  expect(Object.keys(await gone.list({ orphaned: true, withUsage: true }))).toHaveLength(3);
  for (const request of [{}, { sorted: true }, { search: 'acme' }])
    expect(await shop.list({ ...request, orphaned: true })).toEqual({});
  expect(await gone.get()).toMatchObject({
    customer: PRO,
    warnings: ['the descriptor matches no limit'],
    coveredCounters: [],
    overrides: [],
    notes: [],
  });
  expect(await gone.read('GetCustomerSummary')).toMatchObject({ orphaned: 3, definedPlans: [] });
  for (const reply of [
    await gone.set(ACME, { blocked: true }),
    await gone.write('BeginImport'),
    await shop.inDomain('typo').read('GetCustomerSummary'),
    await shop.inDomain('typo').read('ListCustomers'),
    await shop.inDomain('typo').write('DeleteCustomer', { descriptor: ACME }),
  ])
    expect(reply).toMatchObject({ code: 'not_found' });

  expect(await gone.write('DeleteCustomer', { descriptor: ACME })).toMatchObject({ effects: [] });
  expect(await gone.set(BOB, { plan: '' })).toMatchObject({ before: PRO, effects: [] });
  await gone.set('customer=cy,path=/a', setLimit('', ''));
  expect(await gone.history(ACME)).toMatchObject([{ action: 'customer-deleted' }]);
  expect(await shop.inDomain('').list()).toEqual({ [ACME]: 'plan pro' });
});
