/** What an import removes, keeps and restores, and how it is undone. */
import { expect, test } from 'vitest';
import { connect } from '../../customers/store/connect.ts';
import { KEYS } from '../../customers/store/fixture.ts';
import {
  ACME,
  inDays,
  listCustomers,
  PRO,
  setLimit,
  startBilling,
} from '../api/customers/billing.ts';
import { SHOP } from '../api/customers/support.ts';

const [BOB, EVE] = ['customer=bob', 'customer=eve'];
const REPLACE = { replace: true };
/** A row of an export sets every field. */
const EXPORTED = { plan: '', clearLimits: true, billingDay: '', blocked: false };
const TRIAL = `plan pro until ${inDays(1)}`;

test('a replacing import removes only what its scope and its maximums allow', {
  tags: 'slow',
}, async () => {
  const shop = await startBilling();
  await shop.setEach({ ...listCustomers(4, PRO), 'member=m': setLimit('', 5) });
  await shop.set(EVE, { blocked: true });
  const rows = { 'customer=c0': PRO, 'customer=a': PRO };
  const naming = { ...rows, 'customer=a': { blocked: false } };
  const scoped = { replaceKeys: ['customer'] };
  const refusal = (maximum: string) => ({
    message: expect.stringContaining(
      `remove 3 of 4 customers (75%), such as 'customer=c1', but the maximum is ${maximum}.`,
    ),
  });
  const cases: [rows: Record<string, object>, commit: object, expected: object][] = [
    [rows, {}, { counts: { removed: 4 }, kept: 1, keptBlocked: 1, undoId: '', warnings: [] }],
    [rows, scoped, { counts: { removed: 3 }, kept: 2, keptBlocked: 1, covered: 4 }],
    [naming, {}, { counts: { removed: 5 }, kept: 0 }],
    [naming, { keepBlocked: true }, { counts: { removed: 4 } }],
    [{}, {}, { counts: { removed: 6 } }],
    [rows, { ...scoped, maxRemovals: 3, maxRemovalPercent: 75 }, { counts: { removed: 3 } }],
    [rows, { ...scoped, maxRemovals: 2 }, refusal('2')],
    [rows, { ...scoped, maxRemovals: 3, maxRemovalPercent: 74 }, refusal('74%')],
  ];
  for (const [changes, commit, expected] of cases) {
    const { importId } = await shop.stage(changes, { begin: REPLACE });
    const reply = await shop.call('CommitImport', { importId, validateOnly: true, ...commit });
    expect.soft(reply, JSON.stringify(commit)).toMatchObject(expected);
    await shop.call('AbortImport', { importId });
  }
  expect(Object.keys(await shop.list())).toHaveLength(6);
});

test('an import counts what it leaves alone, and shows 20 changes, removals first', {
  tags: 'slow',
}, async () => {
  const shop = await startBilling([
    `${SHOP}  - { key: ip, rate_limit: { name: ip, unlimited: true } }\n`,
  ]);
  expect(await shop.write('BeginImport')).toMatchObject({
    keys: ['customer', 'member', 'all', 'ip', 'path'],
    limitNames: ['burst', 'monthly'],
    plans: ['pro'],
  });
  expect(await shop.load({}, { commit: { validateOnly: true } })).toMatchObject({ kept: 0 });
  await shop.setEach({ [ACME]: PRO, [BOB]: PRO, [EVE]: PRO, 'customer=z*': PRO });
  const removal = { plan: '' };
  const rows = { ...listCustomers(25, PRO), [EVE]: removal, 'customer=z*': removal };
  const { importId, warnings } = await shop.stage(rows);
  expect(warnings).toEqual([]);
  const added = Object.keys(listCustomers(25, '')).sort().slice(0, 18);
  const expected = {
    counts: { added: 25, removed: 2 },
    kept: 2,
    newCounters: 0,
    sample: [
      ...[EVE, 'customer=z*'].map((descriptor) => ({ before: { descriptor } })),
      ...added.map((descriptor) => ({ after: { descriptor } })),
    ],
  };
  for (const validateOnly of [true, false])
    expect(await shop.call('CommitImport', { importId, validateOnly })).toMatchObject(expected);
  expect(await shop.load({ [ACME]: PRO })).toMatchObject({ undoId: '', warnings: [], kept: 26 });
  await shop.set(ACME, { datedValues: TRIAL });
  expect(await shop.stage({ [ACME]: { plan: '' }, 'customer=y*': PRO })).toMatchObject({
    warnings: [{ text: "the new plan ends the customer's dated plan" }, { row: 2 }],
  });
});

test('a row that has lost its effect passes only as an unchanged or allowed part of an export', {
  tags: 'slow',
}, async () => {
  const shop = await startBilling();
  const gold = { ...EXPORTED, plan: 'gold' };
  await shop.store({ 'customer=same': 'gold' });
  for (const name of ['trial', 'ended', 'replaced'])
    await shop.set(`customer=${name}`, { datedValues: TRIAL });
  const [unknown, dates] = ["unknown plan 'gold': expected one of pro", 'cannot have from'];
  const cases: [name: string, change: object, error?: string, isAllowed?: true][] = [
    ['new', gold, `${unknown}. To restore it anyway`, true],
    ['trial', gold, unknown, true],
    ['ended', { ...gold, datedValues: '' }, unknown, true],
    ['new,x=1', { ...EXPORTED, blocked: true }, 'matches no limit', true],
    ['same', gold],
    ['replaced', { ...PRO, datedValues: '' }],
    ['a', { ...gold, clearLimits: false }, unknown],
    ['b', { ...gold, blocked: undefined }, unknown],
    ['b,x=1', PRO, 'has no limit'],
    ['c', { ...gold, plan: '5' }, "unknown plan '5'"],
    ['d', { ...gold, plan: 'g'.repeat(1001), blocked: true }, 'unknown plan'],
    ['longest', { ...gold, plan: 'g'.repeat(1000) }, 'unknown plan', true],
    ['e', { ...gold, billingDay: '09' }, unknown],
    ['f', { ...PRO, from: inDays(1) }, dates],
    ['g', { ...PRO, until: inDays(1) }, dates],
    ['h', { cancel: ['plan'] }, dates],
  ];
  const toRows = (selected: typeof cases) =>
    Object.fromEntries(selected.map(([name, change]) => [`customer=${name}`, change]));
  const allowed = { add: { allowOrphaned: true } };
  for (const requests of [{}, allowed]) {
    const reply = await shop.stage(toRows(cases), requests);
    const errors = cases.flatMap(([, , error, isAllowed], index) =>
      error === undefined || (isAllowed && requests === allowed)
        ? []
        : { row: index + 1, text: expect.stringContaining(error) },
    );
    const warnedRows = requests === allowed ? [1, 2, 3, 4, 5, 12] : [5];
    expect(reply).toMatchObject({ errors, warnings: warnedRows.map((row) => ({ row })) });
  }
  expect(await shop.load(toRows(cases.slice(0, 6)), allowed)).toMatchObject({ keptNewer: 0 });
  expect(await shop.list()).toEqual({
    'customer=new': 'plan gold',
    'customer=trial': `plan gold, ${TRIAL}`,
    'customer=ended': 'plan gold',
    'customer=new,x=1': 'blocked',
    'customer=same': 'plan gold',
    'customer=replaced': 'plan pro',
  });
});

test('a replacing import keeps newer fields, and trials unless it has dated values', {
  tags: 'slow',
}, async () => {
  const shop = await startBilling();
  const old = { eventTime: inDays(-2) };
  for (const descriptor of [ACME, BOB, EVE]) await shop.set(descriptor, { billingDay: '9' }, old);
  await shop.set('customer=trial', { datedValues: TRIAL }, old);
  for (const descriptor of [ACME, BOB]) await shop.set(descriptor, setLimit('burst', 7));
  const cancellation = `no plan from ${inDays(1)}`;
  await shop.set('customer=leaving', { ...PRO, datedValues: cancellation }, old);
  await shop.set('customer=leaving', PRO, { eventTime: inDays(0) });
  await shop.set('customer=trial', setLimit('burst', 7), old);
  const requests = { begin: { ...REPLACE, asOf: inDays(-1) }, add: { allowOrphaned: true } };
  const rows = { [ACME]: { ...EXPORTED, ...PRO }, [EVE]: EXPORTED };
  // Eve is removed, and Bob and the customer with a trial each lose a field.
  const refused = await shop.load(rows, { ...requests, commit: { maxRemovals: 2 } });
  expect(refused.message).toContain('would remove the plan or other values of 3 of 5');
  expect(await shop.load(rows, requests)).toMatchObject({
    keptNewer: 1,
    keptUnlisted: 3,
    newCounters: 2,
    kept: 0,
  });
  expect(await shop.list()).toEqual({
    [ACME]: 'plan pro, burst=7',
    [BOB]: 'burst=7',
    'customer=trial': TRIAL,
    'customer=leaving': `plan pro, ${cancellation}`,
  });
  await shop.load({ [ACME]: { ...EXPORTED, plan: 'gold', datedValues: '' } }, requests);
  expect(await shop.list({ plan: 'gold' })).toEqual({ [ACME]: 'plan gold, burst=7' });
  expect(await shop.get('customer=trial')).toMatchObject({ hasRecord: false });

  await connect(shop.redisPort).redis.flushall();
  await shop.set(EVE, PRO);
  expect((await shop.load(rows, requests)).message).toContain('export the file again');
});

test('an undo skips later changes, names 20 of them, and can itself be undone', {
  tags: 'slow',
}, async () => {
  const shop = await startBilling();
  const five = setLimit('', 5);
  await shop.setEach({ [ACME]: five, [BOB]: five, [EVE]: five });
  const rows = { ...listCustomers(22, PRO), [ACME]: PRO, [BOB]: { clearLimits: true } };
  const { undoId } = await shop.load(rows, { begin: REPLACE });
  await shop.setEach({ ...listCustomers(21, setLimit('', 7)), [BOB]: five });
  const before = await shop.list();
  const expected = {
    result: { counts: { added: 1, changed: 1, unchanged: 1, removed: 1 } },
    skipped: 21,
    skippedSample: Object.keys(listCustomers(21, '')).sort().slice(0, 20),
  };
  // Only four imports can be open, so each dry run must close its own.
  for (const validateOnly of [true, true, true, true, false]) {
    expect(await shop.list()).toEqual(before);
    expect(await shop.write('UndoImport', { undoId, validateOnly })).toMatchObject(expected);
  }
  expect(await shop.list({ plan: '' })).toEqual({ [ACME]: '5', [BOB]: '5', [EVE]: '5' });
  const [latest] = await shop.history();
  await shop.write('UndoImport', { undoId: latest?.['undoId'] });
  expect(await shop.list()).toEqual(before);
});

test('an import applies with a warning if Redis cannot keep its undo data', {
  tags: 'slow',
}, async () => {
  const shop = await startBilling();
  await connect(shop.redisPort).redis.set(KEYS.undo, 'not a hash');
  expect(await shop.load({ [ACME]: PRO })).toMatchObject({
    undoId: '',
    warnings: [expect.stringContaining('this import cannot be undone: ')],
  });
  expect(await shop.list()).toEqual({ [ACME]: 'plan pro' });
});

test('a replica remembers the invalid rows of its 16 latest open imports', {
  tags: 'slow',
}, async () => {
  const shop = await startBilling();
  const { importId } = await shop.stage({ [ACME]: PRO });
  const addRows = (...descriptors: string[]) =>
    shop.call('AddImportRows', {
      importId,
      rows: descriptors.map((descriptor, row) => ({ row, descriptor })),
    });
  // A row that follows a duplicate is staged, so that its own duplicate is reported too.
  expect(await addRows(ACME, BOB, '=')).toMatchObject({ errors: [{ row: 0 }, { row: 2 }] });
  expect(await addRows(EVE, BOB)).toMatchObject({ errors: [{ row: 1 }] });
  const isRemembered = async () =>
    (await shop.call('CommitImport', { importId })).message.includes('has invalid rows');
  /** The store has closed this import, but the replica still tracks it. */
  const leaveImport = async () => {
    const other = await shop.stage({});
    await shop.call('AbortImport', { importId: other.importId });
    await shop.call('CommitImport', { importId: other.importId });
  };
  for (let count = 0; count < 14; count += 1) await leaveImport();
  for (const _ of [1, 2]) await shop.load({});
  for (const _ of [1, 2])
    await shop.call('AbortImport', { importId: (await shop.stage({})).importId });
  await leaveImport();
  expect(await isRemembered()).toBe(true);
  await leaveImport();
  expect(await isRemembered()).toBe(false);
  expect(await shop.list()).toEqual({});
});
