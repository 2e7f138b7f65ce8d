/** Staged imports, and listing what they stored. */
// @module-tag slow
import { expect, test } from 'vitest';
import { startOwnRedis } from '../../support/admin-replica.ts';
import { connectRedis } from '../../support/redis/redis-access.ts';
import { AUTHOR, type Shop, startShop } from '../api/customers/support.ts';

async function begin(shop: Shop, replace = false): Promise<string> {
  return (await shop.call('BeginImport', { domain: 'shop', replace, ...AUTHOR })).importId;
}

function toRows(changes: Readonly<Record<string, object>>, firstRow = 1): object[] {
  return Object.entries(changes).map(([name, change], index) => ({
    row: firstRow + index,
    descriptor: `customer=${name}`,
    change,
  }));
}

async function listAll(shop: Shop, request: object): Promise<string[]> {
  const descriptors: string[] = [];
  let [pageToken, pages] = ['', 0];
  do {
    pages += 1;
    expect(pages, 'the listing must end').toBeLessThan(20);
    const page = await shop.call('ListCustomers', { ...request, pageToken });
    descriptors.push(...page.customers.map(({ descriptor }) => descriptor));
    pageToken = page.nextPageToken;
  } while (pageToken !== '');
  return descriptors;
}

test('an import keeps the fields that it lacks, and applies as a whole at any replica', async () => {
  const { port: redisPort } = await startOwnRedis();
  const [first, second] = await Promise.all([startShop({ redisPort }), startShop({ redisPort })]);
  await first.update('customer=a', { billingDay: '15', blocked: true });
  await first.update('customer=other', { plan: 'pro' });
  const begun = await first.call('BeginImport', { domain: 'shop', ...AUTHOR });
  expect(begun).toMatchObject({
    keys: ['customer', 'member', 'all', 'path'],
    limitNames: ['burst', 'monthly'],
  });
  const { importId } = begun;
  const rows = toRows({ a: { plan: 'pro' }, 'b*': { billingDay: '9' }, none: { plan: '' } });
  expect(await first.call('AddImportRows', { importId, rows })).toEqual({
    errors: [],
    warnings: [{ row: 2, text: expect.stringContaining('is not a pattern') }],
  });
  const counts = { added: 1, changed: 1, unchanged: 1, removed: 0 };
  expect(await first.call('CommitImport', { importId, validateOnly: true })).toMatchObject({
    counts,
    sample: [
      { after: { summary: 'blocked, plan pro, billing day 15' } },
      { after: { billingDay: '9' } },
    ],
    newCounters: 1,
    kept: 1,
  });
  expect(await second.get('customer=a')).toMatchObject({ customer: { plan: '' } });
  expect(await second.call('CommitImport', { importId, rowCount: 3 })).toMatchObject({
    counts,
    sample: [{ after: { plan: 'pro' } }, { after: { billingDay: '9' } }],
  });
  expect(await first.get('customer=a')).toMatchObject({
    customer: { plan: 'pro', billingDay: '15', blocked: true },
  });
  expect((await first.call('ListHistory', {})).entries[0]).toMatchObject({
    action: 'customers-imported',
    counts,
    ...AUTHOR,
  });

  const replacing = await begin(first, true);
  await first.call('AddImportRows', { importId: replacing, rows: toRows({ a: {} }) });
  expect(await first.call('CommitImport', { importId: replacing })).toMatchObject({
    counts: { unchanged: 1, removed: 2 },
    sample: [
      { before: { descriptor: 'customer=b*' } },
      { before: { descriptor: 'customer=other' } },
    ],
    kept: 0,
  });
  // A customer's history has only the imports that changed the customer.
  const action = 'customers-imported';
  expect(await second.get('customer=a')).toMatchObject({
    history: [
      {
        action,
        before: 'blocked, billing day 15',
        after: 'blocked, plan pro, billing day 15',
        ...AUTHOR,
      },
      { action: 'customer-set' },
    ],
  });
  expect(
    (await first.call('ListHistory', { domain: 'shop', descriptor: 'customer=other' })).entries,
  ).toMatchObject([
    { action, descriptor: 'customer=other', before: 'plan pro', after: '' },
    { action: 'customer-set' },
  ]);
  expect(await listAll(second, {})).toEqual(['customer=a']);

  // Unblocking removes this record, and the staged row still has the block.
  await first.update('customer=paid', { blocked: true });
  const racing = await begin(first);
  await first.call('AddImportRows', { importId: racing, rows: toRows({ paid: { plan: 'pro' } }) });
  await second.update('customer=paid', { blocked: false });
  expect(await first.call('CommitImport', { importId: racing })).toMatchObject({
    code: 'aborted',
    message: expect.stringContaining("'customer=paid' was changed during the import"),
  });
});

test('an import with invalid or repeated rows reports each, and cannot be committed', async () => {
  const { port: redisPort } = await startOwnRedis();
  const [first, second] = await Promise.all([startShop({ redisPort }), startShop({ redisPort })]);
  const importId = await begin(first);
  await first.call('AddImportRows', { importId, rows: toRows({ a: { plan: 'pro' } }) });
  const rows = toRows(
    { a: { blocked: true }, b: { plan: 'gold' }, 'c,x=1': { plan: 'pro' }, d: { plan: 'pro' } },
    2,
  );
  expect(await first.call('AddImportRows', { importId, rows })).toMatchObject({
    errors: [
      { row: 2, text: "'customer=a' is listed more than once: combine its rows" },
      { row: 3, text: "unknown plan 'gold': expected one of pro" },
      { row: 4, text: "'customer=c,x=1' has no limit in the domain 'shop'" },
    ],
  });
  expect((await first.call('CommitImport', { importId })).message).toContain('has invalid rows');
  expect(await second.call('CommitImport', { importId, rowCount: 5 })).toHaveProperty('code');
  expect(await first.call('AbortImport', { importId })).toEqual({});
  expect(await first.call('CommitImport', { importId, rowCount: 2 })).toHaveProperty('code');
  expect(await listAll(first, {})).toEqual([]);
  expect((await first.call('AbortImport', { importId: 'x' })).message).toContain(
    'importId: invalid ID',
  );
  const tooMany = Array.from({ length: 1001 }, () => ({}));
  expect((await first.call('AddImportRows', { importId, rows: tooMany })).message).toContain(
    'rows: too many',
  );
});

test('lists, filters, searches and counts customers across pages', async () => {
  const shop = await startShop({ redisPort: (await startOwnRedis()).port });
  const names = Array.from({ length: 1500 }, (_, index) => `Firm${index}`);
  const importId = await begin(shop);
  for (let start = 0; start < names.length; start += 250) {
    const changes = names
      .slice(start, start + 250)
      .map((name, index) => [name, { plan: 'pro', billingDay: String((index % 28) + 1) }]);
    await shop.call('AddImportRows', { importId, rows: toRows(Object.fromEntries(changes)) });
  }
  await shop.call('CommitImport', { importId });
  await shop.update('customer=firm1', { blocked: true });
  await shop.update('customer=Firm1,path=/a+b', { limits: [{ amount: '5' }] });

  expect(await shop.get('customer=Firm7')).toMatchObject({
    history: [{ action: 'customers-imported', before: '', after: 'plan pro, billing day 8' }],
  });
  expect(await shop.get('customer=other')).toMatchObject({ history: [] });
  await shop.update('customer=Firm7', { billingDay: '31' });
  expect(await shop.get('customer=Firm7')).toMatchObject({
    history: [{ before: 'plan pro, billing day 8', after: 'plan pro, billing day 31' }, {}],
  });

  const all = names.map((name) => `customer=${name}`).sort();
  for (const pageSize of [400, 1000])
    expect((await listAll(shop, { domain: 'shop', plan: 'pro', pageSize })).sort()).toEqual(all);
  const sorted = await listAll(shop, { domain: 'shop', plan: 'pro', sorted: true, pageSize: 400 });
  expect(sorted).toEqual(names.map((name) => `customer=${name}`));
  await shop.send(5, 'customer=Firm0');
  const withUsage = { domain: 'shop', sorted: true, withUsage: true };
  expect(await shop.call('ListCustomers', withUsage)).toMatchObject({
    usage: { 'customer=Firm0': { name: 'monthly', used: 5, capacity: 20 } },
  });
  for (const invalid of [{ domain: '' }, { pageSize: 101 }])
    expect((await shop.call('ListCustomers', { ...withUsage, ...invalid })).code).toBe(
      'invalid_argument',
    );
  expect(await listAll(shop, { blocked: true })).toEqual(['customer=firm1']);
  expect(await listAll(shop, { plan: '', blocked: false })).toEqual(['customer=Firm1,path=/a+b']);
  const found = await listAll(shop, { search: ' Firm1 ', pageSize: 300 });
  expect(found.slice(0, 2)).toEqual(['customer=Firm1', 'customer=firm1']);
  expect([found.length, new Set(found).size]).toEqual([613, 613]);
  expect(await listAll(shop, { search: 'CUSTOMER=rm1499' })).toEqual(['customer=Firm1499']);
  expect(await listAll(shop, { search: 'A+B' })).toEqual(['customer=Firm1,path=/a+b']);
  expect(await listAll(shop, { search: 'firm1', blocked: true })).toEqual(['customer=firm1']);
  expect(await shop.call('GetCustomerSummary', { domain: 'shop' })).toMatchObject({
    customers: 1502,
    blocked: 1,
    orphaned: 0,
    definedPlans: ['pro'],
    plans: [{ plan: 'pro', customers: 1500 }],
    groups: [{ customers: 1500, example: { plan: 'pro' } }, { customers: 1 }, { customers: 1 }],
  });
  for (const request of [{ pageToken: 'x' }, { pageToken: 'x', search: 'a' }])
    expect((await shop.call('ListCustomers', request)).message).toContain(
      'pageToken: invalid token',
    );
  expect(await shop.call('ListCustomers', { domain: 'shpo' })).toMatchObject({ code: 'not_found' });
});

test("large imports of other customers do not push a change out of a customer's history", async () => {
  const { port: redisPort } = await startOwnRedis();
  const shop = await startShop({ redisPort });
  await shop.update('customer=a', { plan: 'pro' });
  for (let day = 2; day <= 13; day += 1) {
    const importId = await begin(shop);
    const changes = Array.from({ length: 101 }, (_, index) => [
      `other${index}`,
      { billingDay: String(day) },
    ]);
    await shop.call('AddImportRows', { importId, rows: toRows(Object.fromEntries(changes)) });
    await shop.call('CommitImport', { importId });
  }
  expect(await shop.get('customer=a')).toMatchObject({ history: [{ action: 'customer-set' }] });
  // Without the undo data, any import may have changed a customer.
  const redis = connectRedis(redisPort);
  await redis.del(await redis.keys('*undo*'));
  const { entries } = await shop.call('ListHistory', { domain: 'shop', descriptor: 'customer=b' });
  expect(entries.map(({ descriptor }) => descriptor)).toEqual(Array(12).fill(''));
});

test('an undo of 1,001 rows counts each skipped row once', async () => {
  const shop = await startShop({ redisPort: (await startOwnRedis()).port });
  const importId = await begin(shop);
  const changes = Array.from({ length: 1001 }, (_, index) => [`c${index}`, { plan: 'pro' }]);
  const rows = toRows(Object.fromEntries(changes));
  // The rows don't fit into one request.
  for (const part of [rows.slice(0, 500), rows.slice(500)])
    await shop.call('AddImportRows', { importId, rows: part });
  const { undoId } = await shop.call('CommitImport', { importId });
  const changed = ['customer=c0', 'customer=c1000'];
  for (const descriptor of changed) await shop.update(descriptor, { limits: [{ amount: '7' }] });
  expect(await shop.call('UndoImport', { domain: 'shop', undoId, ...AUTHOR })).toMatchObject({
    result: { counts: { removed: 999 } },
    skipped: 2,
    skippedSample: changed,
  });
});
