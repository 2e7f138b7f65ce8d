/** A nightly sync from a billing system: what it removes, how it is undone, and the files that people save. */
// @module-tag slow
import { expect, test } from 'vitest';
import { startOwnRedis } from '../../support/admin-replica.ts';
import { NO_TERMINAL } from '../../support/terminal.ts';
import { buildTable, startImporter } from './importer.ts';

const SHOP = `domain: shop
timezone: America/Los_Angeles
descriptors:
  - key: customer
    rate_limits:
      - { name: burst, unit: year, requests_per_unit: 60, plans: { pro: 600, team: 6000 } }
      - { name: monthly, unit: month, starts_on: 1, requests_per_unit: 10, plans: { pro: 30 } }
    descriptors:
      - { key: path, rate_limit: { unit: year, requests_per_unit: 1 } }
  - { key: remote_address, rate_limit: { unit: year, requests_per_unit: 3 } }
`;
const THREE = 'Customer,Plan,Billing day\nglobex,pro,20\nacme,pro,15\ninitech,pro,5\n';
const THREE_RECORDS = [
  'customer=acme,pro,,15,no,',
  'customer=globex,pro,,20,no,',
  'customer=initech,pro,,5,no,',
];

async function start(redisPort?: number) {
  const shop = await startImporter(SHOP, redisPort);
  const exportTable = async () => (await shop.run('customer export shop')).printed;
  return { ...shop, exportTable, list: async () => (await exportTable()).slice(1).toSorted() };
}

test('a sync keeps blocks and other keys, and an export restores the whole domain', async () => {
  const { load, list, update, send, exportTable } = await start();
  await load('Customer,Plan\nacme,pro\ngone,pro\n');
  const backup = `${(await exportTable()).join('\n')}\n`;
  const own = { limits: [{ name: '', amount: '9' }] };
  await update('customer=eve', { blocked: true });
  await update('remote_address=192.0.2.1', own);
  await update('customer=acme,path=/a', own);
  expect((await load('Customer,Plan\nacme,pro\n', ['--replace'])).printed).toEqual([
    '1 row: 0 new, 0 changed, 1 unchanged, 1 removed',
    '  customer=gone: plan pro → no record',
    'kept 1 blocked customer not in the file, which has no blocked column',
    'kept 2 customers with other keys than those of the file',
    expect.stringMatching(/^to undo: weir customer undo shop \w{8} /),
  ]);
  expect(await send(1, 'customer=eve')).toBe(429);
  await load('Customer,Plan,Blocked\nacme,pro,\n', ['--replace']);
  expect(await send(1, 'customer=eve')).toBe(200);
  expect(await list()).toHaveLength(3);
  await load(backup, ['--replace']);
  expect(await list()).toEqual(['customer=acme,pro,,,no,', 'customer=gone,pro,,,no,']);
});

test('a cut file changes nothing', async () => {
  const { load, list } = await start();
  await load(THREE);
  const cut = 'Customer,Plan,Billing day\nglobex,pro';
  expect(await load(cut, ['--replace'])).toMatchObject({
    code: 1,
    errors: [
      expect.stringMatching(/row 2: the last row has too few cells/),
      'weir: nothing was changed',
    ],
  });
  for (const flags of [['1'], ['66%'], ['0', '--dry-run']]) {
    const { code, errors } = await load(`${cut},20\n`, ['--replace', '--max-removals', ...flags]);
    expect([code, errors]).toEqual([
      1,
      [expect.stringContaining("would remove 2 of 3 customers (67%), such as 'customer=acme'")],
    ]);
  }
  expect(await list()).toEqual(THREE_RECORDS);
  expect((await load(`${cut},20\n`, ['--replace', '--max-removals', '2'])).code).toBe(0);
  expect(await list()).toEqual(['customer=globex,pro,,20,no,']);
});

test('a terminal asks before removing more than 10%', async () => {
  const { load, list } = await start();
  const questions: string[] = [];
  const sync = (count: number, answer: boolean, ...flags: string[]) => {
    const confirm = (question: string) => Promise.resolve(questions.push(question) > 0 && answer);
    return load(buildTable(count), ['--replace', ...flags], {
      terminal: { ...NO_TERMINAL, confirm },
    });
  };
  await sync(100, false);
  expect((await sync(90, false)).code).toBe(0);
  const { code, errors } = await sync(60, false);
  expect([code, errors.length, ...errors.slice(-2)]).toEqual([
    1,
    22,
    '  and 10 more removed',
    'weir: canceled: nothing was changed',
  ]);
  expect(await list()).toHaveLength(90);
  await sync(80, true);
  await sync(1, false, '--max-removals', '100%');
  expect(await list()).toHaveLength(1);
  expect(questions).toEqual([
    'Remove 30 of 90 customers (34%)?',
    'Remove 10 of 90 customers (12%)?',
  ]);
});

test.each([
  { before: 195, after: 60, removals: '135 of 195 customers (70%)', maximum: 19 },
  { before: 200, after: 179, removals: '21 of 200 customers (11%)', maximum: 20 },
  { before: 12, after: 1, removals: '11 of 12 customers (92%)', maximum: 10 },
])('a script cannot remove $removals without --max-removals', async (row) => {
  const { before, after, removals, maximum } = row;
  const { load, list } = await start();
  await load(buildTable(before));

  const { code, errors } = await load(buildTable(after), ['--replace']);

  expect([code, errors]).toEqual([1, [expect.stringContaining(`would remove ${removals}`)]]);
  expect(errors[0]).toContain(`the maximum is ${maximum}. Check that the file is complete`);
  expect((await load(buildTable(after), ['--replace', '--dry-run'])).code).toBe(0);
  expect(await list()).toHaveLength(before);
  expect((await load(buildTable(before - maximum), ['--replace'])).code).toBe(0);
  expect(await list()).toHaveLength(before - maximum);
  await load(buildTable(before));
  expect((await load(buildTable(after), ['--replace', '--max-removals', '100%'])).code).toBe(0);
  expect(await list()).toHaveLength(after);
});

test('a script cannot take the plans of many customers who keep a top-up', async () => {
  const { load, run, list } = await start();
  await load(buildTable(12));
  for (let index = 1; index < 12; index += 1)
    await run(
      `customer set shop customer=c${index} --limit monthly=+5 --until period-end --reason r`,
    );
  const before = await list();

  const { code, errors } = await load(buildTable(1), ['--replace']);

  expect([code, errors]).toEqual([
    1,
    [expect.stringContaining('would remove the plan of 11 of 12')],
  ]);
  expect(await list()).toEqual(before);
});

/** Returns a table of 20 customers with a billing day. */
function buildPlans(getPlan: (index: number) => string): string {
  const rows = Array.from({ length: 20 }, (_, index) => `c${index},${getPlan(index)},5\n`);
  return `Customer,Plan,Billing day\n${rows.join('')}`;
}

test('a blank plan column counts as removals, and a change of plan does not', async () => {
  const { load, list } = await start();
  await load(buildPlans(() => 'pro'));
  const [before, blank] = [await list(), buildPlans(() => '')];
  const removals = 'the plan of 20 of 20 customers (100%)';
  for (const flags of [[], ['--max-removals', '5%']]) {
    const { code, errors } = await load(blank, ['--replace', ...flags]);
    expect([code, errors]).toEqual([1, [expect.stringContaining(`would remove ${removals}`)]]);
  }
  const questions: string[] = [];
  const confirm = (question: string) => Promise.resolve(questions.push(question) < 0);
  const { errors } = await load(blank, ['--replace'], { terminal: { ...NO_TERMINAL, confirm } });
  expect(questions).toEqual([`Remove ${removals}?`]);
  expect(errors[0]).toBe('  customer=c0: plan pro, billing day 5 → billing day 5');
  expect(await list()).toEqual(before);

  const churn = buildPlans((index) => (index === 0 ? '' : 'team'));
  expect((await load(churn, ['--replace', '--max-removals', '5%'])).code).toBe(0);
  expect((await load(blank)).code).toBe(0);
});

test('the maximum counts each customer once who loses a record or a plan', async () => {
  const { load } = await start();
  await load(`${THREE}free,,5\n`);
  // Initech loses both, Acme loses the plan, and the customer without a plan loses the record.
  const table = 'Customer,Plan,Billing day\nglobex,pro,20\nacme,,15\n';
  expect((await load(table, ['--replace', '--max-removals', '2'])).errors).toEqual([
    expect.stringContaining('would remove the plan or other values of 3 of 4 customers'),
  ]);
  expect((await load(table, ['--replace', '--max-removals', '3'])).code).toBe(0);
});

test('any replica undoes an import, except for the records that have changed since', async () => {
  const { port } = await startOwnRedis();
  const [{ load, update }, { run, list, call }] = await Promise.all([start(port), start(port)]);
  const many = Array.from({ length: 1200 }, (_, index) => `c${index},pro,\n`).join('');
  await load(THREE + many);
  const original = await list();
  await load('Customer,Plan\nglobex,team\nnew,pro\n', ['--replace', '--max-removals', '100%']);
  await update('customer=c7', { plan: 'team' });
  const { entries } = await call('ListHistory', { domain: 'shop' });
  const id = entries[1]?.['undoId'] as string;
  expect(entries[2]?.['undoId']).not.toBe(id);
  const undo = (domain: string, ...flags: string[]) =>
    run(['customer undo', domain, id, '--reason cut', ...flags].join(' '));
  expect((await undo('other')).errors).toEqual([expect.stringContaining('no such import')]);
  expect((await undo('shop', '--dry-run')).printed.at(-1)).toBe('nothing was changed');
  expect(await list()).toHaveLength(3);
  expect((await undo('shop')).printed.slice(0, 2)).toEqual([
    '1,201 new, 1 changed, 0 unchanged, 1 removed',
    'skipped 1 customer that changed after the import: customer=c7',
  ]);
  expect(await list()).toEqual(original.map((line) => line.replace('c7,pro', 'c7,team')));
});

test.each(['0.5.0', '0.6.0'])(
  'a %s backup with orphaned records can be restored',
  async (release) => {
    const { load, list } = await start();
    const records = ['customer=a,gold,,,no,', 'user=b,,,,yes,'];
    const table = `descriptor,plan,limits,billing_day,blocked,dated_values\n${records.join('\n')}\n`;
    const backup = release === '0.5.0' ? table.replace(/,\w*$/gm, '') : table;
    expect((await load(backup)).errors[1]).toContain('--allow-orphaned');
    expect((await load(backup.replace('gold,,', 'gold,,32'), ['--allow-orphaned'])).code).toBe(1);
    expect(await load(backup, ['--allow-orphaned'])).toMatchObject({
      code: 0,
      errors: [
        expect.stringContaining("row 2: unknown plan 'gold'"),
        expect.stringContaining('row 3'),
      ],
    });
    expect((await load(backup, ['--replace'])).code).toBe(0);
    expect(await list()).toEqual(records);
  },
);

test('unlimited in a limit column is an amount, unless it names a plan', async () => {
  const { load, list } = await start();
  const table = 'customer,limit\nann,Unlimited\nbob,monthly=unlimited starts_on 15\n';
  const bob = 'customer=bob,,monthly=unlimited,15,no,';
  await load(table, ['--plan', 'unlimited=pro']);
  expect(await list()).toEqual(['customer=ann,pro,,,no,', bob]);
  await load(table);
  expect(await list()).toEqual(['customer=ann,pro,unlimited,,no,', bob]);
  const { errors } = await load('customer,limit,unit\nann,unlimited,second\n');
  expect(errors[0]).toContain("'unlimited/second' matches none");
});

test('files as people save them are read as meant, or rejected with the row and the cause', async () => {
  const { load, list } = await start();
  const expectRecords = async (table: string, flags: string[], ...records: string[]) => {
    expect((await load(table, ['--replace', ...flags])).code, table).toBe(0);
    expect(await list()).toEqual(records.map((record) => `customer=${record}`));
  };
  const expectErrors = async (table: string, ...texts: string[]) => {
    const { code, errors } = await load(table);
    const expected = [...texts, 'nothing was changed'].map((text) => expect.stringContaining(text));
    expect([code, errors]).toEqual([1, expected]);
  };
  await expectRecords(
    "Customer ID,Plan\n'00123,pro\n'7012345678901,team\n",
    [],
    '00123,pro,,,no,',
    '7012345678901,team,,,no,',
  );
  await expectErrors(
    'customer,plan,monthly,billing_day\nacme,pro,250000,15\nglobex,pro,25',
    'row 3: the last row',
  );
  await expectErrors(
    'customer\tplan\tnote\nacme\tpro\trenewed\nglobex\tteam\t"\nhooli\tpro\t"\nzeta\tpro\tok\n',
    'ignored column',
    'row 3: a quote joins',
  );
  await expectErrors(
    'customer,plan\n1001.0,pro\n1002.0,team\n',
    "write 'customer=1001.0' if requests send this ID (and 1 more row: 3)",
  );
  const plans = 'Customer,Plan\nacme,Pro\nglobex,free\n';
  await expectErrors(
    `${plans}hooli,trial\n`,
    'letter case',
    "row 3: unknown plan 'free'",
    "row 4: unknown plan 'trial'",
    "--plan 'Free=default'",
  );
  await expectRecords(plans, ['--plan', 'Free=default'], 'acme,pro,,,no,');
  const shortYear = 'customer,plan,billing day\nacme,pro,26-03-15\n';
  await expectErrors(shortYear, "row 2: billing day '26-03-15' is ambiguous", '--date-order');
  await expectRecords(shortYear, ['--date-order', 'ymd'], 'acme,pro,,2026-03-15,no,');
  await expectRecords(
    'Customer,Plan,Billing day\nacme,pro,3/15/2026\nglobex,pro,3/1/2026\nhooli,pro,11/28/2026\n',
    [],
    'acme,pro,,2026-03-15,no,',
    'globex,pro,,2026-03-01,no,',
    'hooli,pro,,2026-11-28,no,',
  );
  await expectRecords(
    `customer,plan,status,monthly,billing_day,blocked
ann,Pro Plan,active,1.00E+06,2026-03-15T02:30:00Z,f
bob,Pro Plan,canceled,NULL,1773541800,f
cy,Pro Plan,trialing,Unlimited,1773541800,t
`,
    ['--plan', 'Pro Plan=pro', '--where', 'Status=active', '--where', 'Status=trialing'],
    'ann,pro,monthly=1000000,2026-03-14,no,',
    'cy,pro,monthly=unlimited,2026-03-14,yes,',
  );
  // The only cell that shows the order comes in a later batch.
  const firsts = Array.from({ length: 600 }, (_, index) => `c${index},3/1/2026\n`).join('');
  await load(`customer,billing_day\n${firsts}z,3/15/2026\n`, ['--replace']);
  expect((await list()).filter((line) => line.includes('2026-03-01'))).toHaveLength(600);
});
