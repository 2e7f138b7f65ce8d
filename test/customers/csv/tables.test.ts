/** Tables of customers, as programs, people and spreadsheets write them. */
import { Readable } from 'node:stream';
import { expect, test } from 'vitest';
import { openTableFile } from '../../../src/cli/customers/table-file.ts';
import { formatDescriptor, parseDescriptor } from '../../../src/core/rules/parse-descriptor.ts';
import { BillingDateReader } from '../../../src/customers/csv/billing-dates.ts';
import { readAmount, type TableError } from '../../../src/customers/csv/cell-values.ts';
import { formatCsvRow } from '../../../src/customers/csv/csv-row.ts';
import { EXPORT_TITLES, toExportRow } from '../../../src/customers/csv/export-row.ts';
import type { TableOptions } from '../../../src/customers/csv/layout.ts';
import { type CustomerRow, TableReader } from '../../../src/customers/csv/table-reader.ts';
import { fc, SEED } from '../../support/seeded.ts';
import { NO_TERMINAL } from '../../support/terminal.ts';

const DOMAIN = {
  keys: ['customer', 'monthly', 'plan', 'path'],
  limitNames: ['burst', 'monthly'],
  plans: ['pro', 'team', 'Edu', 'EDU'],
};

async function readTable(content: string | Buffer, options: Partial<TableOptions> = {}) {
  const bytes = Buffer.from(content);
  const table = await openTableFile('-', {
    env: {},
    user: '',
    terminal: NO_TERMINAL,
    output: { print: () => {}, printError: () => {} },
    openInput: () => Readable.from([bytes.subarray(0, 1), bytes.subarray(1)]),
  });
  const rows = [];
  for await (const batch of table.batches) rows.push(...batch);
  const reader = new TableReader(rows, { ...DOMAIN, separator: table.separator, ...options });
  return { ...reader.finish(reader.read(rows)), notices: reader.notices, scope: reader.scope };
}

/** Returns the customers, errors and notices as lines, or the error that rejects the whole table. */
async function describeTable(
  content: string | Buffer,
  options?: Partial<TableOptions>,
): Promise<string[]> {
  try {
    const { customers, errors, notices } = await readTable(content, options);
    return [
      ...customers.map(describeRow),
      ...errors.map(({ row, error }) => `${row}: ${error.message}`),
      ...notices,
    ];
  } catch (error) {
    const { row, message } = error as TableError;
    return [row ? `${row}: ${message}` : message];
  }
}

function describeRow({ descriptor, change: { limits, ...fields } }: CustomerRow): string {
  return [
    descriptor,
    ...Object.entries(fields).map(([name, value]) => `${name}:${value}`),
    ...limits.map(({ name, amount }) =>
      name === '' ? amount || 'no-number' : `${name}=${amount}`,
    ),
  ].join(' ');
}

const ACME = 'customer=acme 5000';
const UTF16 = Buffer.from('\ufeffcustomer\tlimit\r\nacme\t5000\r\n', 'utf16le');

test.each<[string | Buffer, ...string[]]>([
  ['customer=acme,5000', ACME],
  ['\ufeffcustomer=acme;5000;\r\n', ACME],
  [' "customer=acme" \t 5000\r', ACME],
  ['Customer,Limit\nacme,5000', ACME],
  ['LIMIT;Customer ID\n5.000;acme', ACME],
  ['sep=|\ncustomer|limit\nacme|5000', ACME],
  ['\ncustomer,limit\n\n,\nacme,"5,000.00"\n,\n', ACME],
  ['who,limit\ncustomer=acme,5000', ACME],
  ['customer,limit\n"=""acme""",5000', ACME],
  [UTF16, ACME],
  [UTF16.subarray(2), ACME],
  [Buffer.from(UTF16).swap16(), ACME],
  ['customer,seats,limit\nacme,12,5000', ACME, "ignored column 'seats'"],
  ['customer,limit,seats\nacme,100,250', 'customer=acme 100', "ignored column 'seats'"],
  ['#,customer,limit\n1,acme,5000', ACME, "ignored column '#'"],
  [
    'customer,limit,biling day\nacme,5000,15',
    ACME,
    "ignored column 'biling day'. Did you mean billing_day?",
  ],
  [
    Buffer.from('customer,limit,name\nacme,5000,M\xfcller', 'latin1'),
    ACME,
    "ignored column 'name'",
  ],
  [
    'customer,limit,note\nacme,5000,"a\nb"\nbits,,',
    ACME,
    "3: 'customer=bits' has no limit or plan: add one, or remove the row",
    "ignored column 'note'",
  ],
  [
    'Plans, December;\n\ncustomer;limit\nacme;5000',
    ACME,
    "skipped row 1 above the table: 'Plans, December'",
  ],
  ['Plans\n# old\ncustomer=acme,5000', ACME, "skipped row 1 above the table: 'Plans'"],
  ['customer,limit\nacme,5000\nTotal,5000\n', ACME, "skipped a total in row 3: 'Total'"],
  [
    'customer,limit\n#old,1\nacme,5000\n# 2,2',
    ACME,
    "skipped a comment in 2 rows, first in row 2: '#old'",
  ],
  ['customer=acme,5000,15', ACME, "ignored a cell without a column title in row 1: '15'"],
  [
    'customer,limit\nYWNtZQ==,5\n"a,b",6\nmonthly=x,7',
    'customer=YWNtZQ== 5',
    'customer=a\\,b 6',
    'monthly=x 7',
  ],
  [
    '"customer=a\\,b",pro starts_on 15.03.2026',
    'customer=a\\,b plan:pro billingDay:2026-03-15 no-number',
  ],
  [
    'customer=a,starts_on 15\ncustomer=b,"burst=1,000/hour"',
    'customer=a billingDay:15',
    'customer=b burst=1000/hour',
  ],
  ['customer,limit\n"a\tb",5\n10.200.100.100,6', 'customer=a\tb 5', 'customer=10.200.100.100 6'],
  ['customer,limit\ncustomer=1001.0,5', 'customer=1001.0 5'],
  [
    'customer,limit\na,PRO',
    'customer=a plan:pro no-number',
    "matched a plan despite its letter case in row 2: 'PRO'",
  ],
  [
    'customer,limit,blocked,billing_day\na,1,t,NULL\nb,\\N,f,1773541800',
    'customer=a blocked:true billingDay: 1',
    'customer=b blocked:false billingDay:2026-03-15T02:30:00Z no-number',
  ],
  [
    'customer=a,pro starts_on 2026-03-15 02:30:00+00',
    'customer=a plan:pro billingDay:2026-03-15T02:30:00+00 no-number',
  ],
  [
    'customer,limit,billing_day\na,5\n',
    'customer=a billingDay: 5',
    "read missing cells as empty in row 2: 'a'",
  ],
  [
    'customer,limit,note\na,5,"1 Main St,\nLeeds, UK, Earth"',
    'customer=a 5',
    "ignored column 'note'",
  ],
  ['customer,limit,unit\nacme,5000,Day', 'customer=acme 5000/day'],
  ['monthly,limit,billing_day\nacme,5000,15', 'monthly=acme billingDay:15 5000'],
  ['customer,plan,limit\na,pro,\nb,,7', 'customer=a plan:pro no-number', 'customer=b plan: 7'],
  ['customer,Monthly,burst limit,Blocked\na,9,,TRUE', 'customer=a blocked:true monthly=9 burst='],
  [
    'customer=a,"{""plan"":""pro"",""blocked"":true}"',
    'customer=a plan:pro billingDay: clearLimits:true blocked:true',
  ],
])('reads %j', async (content, ...expected) => {
  expect(await describeTable(content)).toEqual(expected);
});

test.each<[string | Buffer, string]>([
  ['customer,limit,note\nacme,5,000', "2: '5,000' was read as two cells"],
  ['customer,limit,seats\nacme,5,500,3', "2: '5,500' was read as two cells"],
  ['customer=a,20,000/month', "1: '20,000/month' was read as two cells"],
  ['customer=a,80/hour,500/month', "1: '500/month' is in a column without a title"],
  ['customer=a,pro,starts_on 15', "1: 'starts_on 15' is in a column without a title"],
  ['acme,5/hour\ncustomer=a,5', "1: invalid descriptor 'acme'"],
  ['customer=a\\b,5', "1: unescaped backslash in 'customer=a\\b'"],
  ['customer=a,5 apples', "1: invalid limit '5 apples'"],
  ['customer,limit\nTotal,1\nacme,1', "2: 'Total' looks like a total"],
  ['customer,limit\n,5', '2: the row names no customer'],
  ['customer,limit\n1.23457E+11,5', "2: '1.23457E+11' may have been rounded"],
  ['customer,limit\n"1,001",5', "2: '1,001' looks like an ID that was formatted as a number"],
  ["customer,limit\n'acme,5", "2: ''acme' starts with a quote"],
  ['customer,limit\nNULL,5', '2: the row names no customer'],
  ['customer,limit\na,5\nAverage,5', "3: 'Average' looks like a summary row"],
  ['customer,note,limit\na,",1\nb,",2', '2: a quote joins this row with the following ones'],
  ['customer,limit\n#N/A,5', '2: the customer is the formula error #N/A'],
  ['customer,limit\n"a\nb",5', "2: 'a\\nb' contains a line break"],
  ['customer=a\u200b,5', 'or an invisible character'],
  ['customer,plan,limit\na,pro,free', "2: the row has both 'pro' and 'free'"],
  ['customer,limit,blocked\na,1,maybe', "2: invalid value 'maybe' for blocked"],
  ['descriptor,limits\ncustomer=a,pro', "2: invalid limits 'pro'"],
  [Buffer.from('customer=M\xfcller,5', 'latin1'), '1: the text is not valid UTF-8'],
  ['customer,limit,note\na,1,"x\nb,2,"y"', '2: a quoted cell is not closed'],
  ['customer,limit\na,1\n"b,2', '3: a quoted cell is not closed'],
  ['client,limit\nacme,5', 'no column of row 1 identifies the customer'],
  ['customer,limit,Limit\nacme,5,6', "columns 'limit' and 'Limit' of row 1 have the same meaning"],
  ['PK\x03\x04...', 'is a workbook (.xlsx, .ods)'],
  [Buffer.alloc(8), 'is not a text file'],
])('rejects %j', async (content, message) => {
  expect(await describeTable(content)).toContainEqual(expect.stringContaining(message));
});

test.each<[string, Partial<TableOptions>, string]>([
  ['customer,quota\nacme,5000', { renames: [['quota', 'limit']] }, ACME],
  ['customer,quota\nacme,5000', {}, 'no column of row 1 has a value to import'],
  ['customer,plan\nAcme, Inc,pro', {}, "2: 'pro' is beyond the last title"],
  ['monthly,plan,customer\n9,pro,acme', {}, 'customer=acme plan:pro monthly=9'],
  ['company,customer,plan\n#1 Plumbing,acme,pro', {}, "2: '#1 Plumbing' starts like a comment"],
  [
    'customer,plan\n#1001,pro',
    {},
    "2: '#1001' could be an ID or a comment: write 'customer=#1001'",
  ],
  ['customer,plan\ncustomer=#1001,pro', {}, 'customer=#1001 plan:pro'],
  ['company,customer,plan\n# new, unpaid', {}, 'skipped a comment in row 2'],
  ['path,customer,limit\n/a,acme,5', {}, 'customer=acme,path=/a 5'],
  [
    'Account,Tier,Limit\nacme,pro,5',
    {
      renames: [
        ['account', 'customer'],
        ['Tier', 'plan'],
        ['Limit', ''],
      ],
    },
    'customer=acme plan:pro',
  ],
  ['customer,plan\nacme,pro', { renames: [['Tier', 'plan']] }, "cannot rename column 'Tier'"],
  ['customer,plan\na,edu', {}, 'customer=a plan:edu'],
  ['customer,plan\na,pro plan', { planMappings: [['Pro Plan', 'pro']] }, 'customer=a plan:pro'],
  [
    'customer,plan\na,x',
    { planMappings: [['x', 'gold']] },
    "cannot map 'x' to the unknown plan 'gold'",
  ],
  [
    'customer,plan\na,x',
    {
      planMappings: [
        ['x', 'pro'],
        ['X', 'team'],
      ],
    },
    "'X' is mapped to two plans",
  ],
  ['customer,plan\na,pro', { filters: [['Status', 'active']] }, "cannot filter by 'Status'"],
  ['customer,monthly\na,25', { isReplace: true }, 'the file may be cut off'],
  ['customer,tier\nacme,pro', { renames: [['Tier', 'pln']] }, "unknown title 'pln'"],
])('the table %j with the options %j gives %j', async (content, options, line) => {
  expect(await describeTable(content, options)).toContainEqual(expect.stringContaining(line));
});

test.each([
  ['1,000,000', '', ';', '1000000'],
  ['1.000,00', '', ';', '1000'],
  ['1\u202f000 per Hour', '', ',', '1000/hour'],
  ["1'000 / 5 minutes", '', ',', '1000/5 minutes'],
  ['1,00,000', 'monthly', '\t', '100000/month'],
  ['1.00E+06', '', ',', '1000000'],
  ['2,5e6', 'day', ';', '2500000/day'],
  ['20 at once', 'at once', ',', '20 at once'],
])('reads the amount %j with the unit %j and the separator %j', (text, unit, separator, amount) => {
  expect(readAmount(text, unit, separator)).toBe(amount);
});

test.each([
  ['5.000', '', ',', 'is ambiguous'],
  ['5,000', '', ';', 'is ambiguous'],
  ['2.5', '', ',', 'expected a whole number'],
  ['1.23E+06', '', ',', 'may have been rounded'],
  ['5/hour', 'day', ',', 'contradicts the unit'],
])(
  'rejects the amount %j with the unit %j and the separator %j',
  (text, unit, separator, message) => {
    expect(() => readAmount(text, unit, separator)).toThrow(message);
  },
);

test.each([
  ['2026/3/15', '2026-03-15'],
  ['15.03.2026', '2026-03-15'],
  ['01.03.26', '2026-03-01'],
  ['15/03/26', '2026-03-15'],
  ['15-Mar-26', '2026-03-15'],
  ['March 15, 2026', '2026-03-15'],
  ['3/3/2026', '2026-03-03'],
  ['3/15/2026 2:30 PM UTC', '2026-03-15T2:30 PM UTC'],
  ['1773541800000', '2026-03-15T02:30:00Z'],
  ['15th', '15'],
  ['15.0', '15'],
  ['soon', 'soon'],
  ['31/31/2026', '31/31/2026'],
])('reads the billing day %j', (text, day) => {
  expect(new BillingDateReader(undefined, () => {}).read(text)).toBe(day);
});

test.each<[string, TableOptions['dateOrder'], ...string[]]>([
  ['3/1/2026 15/3/2026', undefined, '2026-03-15', '2026-01-03', 'read a date as day/month/year'],
  ['3/1/2026 4/1/2026', undefined, "2: billing day '3/1/2026' is ambiguous", '3: billing day'],
  ['3/15/2026 15/3/2026', undefined, '2026-03-15', '2026-03-15'],
  ['3/15/2026 15/3/2026 3/1/2026', undefined, '2026-03-15', '2026-03-15', 'is ambiguous'],
  [
    '3/15/2026 3/1/2026 15/3/2026',
    undefined,
    '03-15',
    '03-01',
    "so '3/1/2026' is ambiguous",
    'read a date',
  ],
  ['26/03/15', undefined, '2015-03-26', 'read a date as day/month/year'],
  ['26/03/15', 'ymd', '2026-03-15'],
  ['3/1/2026 15/3/2026', 'mdy', '2026-03-01', 'is not a date in the order month/day/year'],
])('reads the column %j with the date order %s', async (dates, dateOrder, ...expected) => {
  const table = `customer,billing_day\n${dates.replace(/(\S+) ?/g, 'a,$1\n')}`;
  expect(await describeTable(table, { dateOrder })).toEqual(
    expected.map((text) => expect.stringContaining(text)),
  );
});

test.each([
  ['customer,plan\na,pro', ['customer'], true],
  ['path,customer,blocked\n/a,a,no', ['customer,path'], false],
  ['path,customer,plan\n,a,pro', ['customer,path', 'customer'], true],
  ['descriptor,plan,blocked\ncustomer=a,pro,no', [], false],
  ['customer=a,pro', [], true],
])('the table %j owns the keys %j', async (table, keys, keepsBlocks) => {
  expect((await readTable(table)).scope).toEqual({ keys, keepsBlocks });
});

test('an export is read back to the same records, and has no cell that starts a formula', {
  tags: 'slow',
}, async () => {
  const unit = fc.constantFrom(...'a0 ,;\t\r\n"\'=+-@#\\\u00a0\ufffd\ufeff\u200b\x1bé'.split(''));
  const name = fc.string({ unit: fc.constantFrom(...'a;"\'+-@#'.split('')), minLength: 1 });
  const customer = fc.record({
    descriptor: fc
      .tuple(fc.constantFrom('customer', '@id', ' x', '#k', 'total'), fc.string({ unit }))
      .map(([key, value]) => formatDescriptor([{ key, value }])),
    plan: fc.oneof(fc.constant(''), name),
    limits: fc.array(
      fc.record({
        name: fc.oneof(fc.constant(''), name),
        amount: fc.constantFrom('0', '5/2 hours', '7 at once'),
      }),
    ),
    billingDay: fc.constantFrom('', '15', '2026-03-15'),
    blocked: fc.boolean(),
    datedValues: fc.constantFrom('', '@a=+5 until 2027-02-01T00:00:00Z'),
  });
  const property = fc.property(customer, async ({ descriptor, ...fields }) => {
    const line = formatCsvRow(
      toExportRow({ descriptor, ...fields, datedValues: [{ summary: fields.datedValues }] }),
    );
    const keys = ['customer', '@id', ' x', '#k', 'total'];
    const { customers, errors } = await readTable(`${EXPORT_TITLES}\n${line}\n`, { keys });
    expect(errors).toEqual([]);
    expect(parseDescriptor(customers[0]?.descriptor ?? '')).toEqual(parseDescriptor(descriptor));
    expect(customers[0]?.change).toEqual({ ...fields, clearLimits: true });
    expect(line.replace(/"((?:[^"]|"")*)"/g, (_, cell: string) => cell[0] ?? '')).not.toMatch(
      /(?:^|,)[=+\-@\t\r]/,
    );
  });
  await fc.assert(property, { seed: SEED, numRuns: 300 });
});

test.each(['1,001', '1001.0', '1.00E+06', "'00123", 'Average', 'NULL', '#1001'])(
  'an export with the ID %s is read back, although a key column would not accept it',
  async (value) => {
    const descriptor = formatDescriptor([{ key: 'customer', value }]);
    const customer = { descriptor, plan: 'pro', limits: [], billingDay: '', blocked: false };
    const table = `${EXPORT_TITLES}\n${formatCsvRow(toExportRow({ ...customer, datedValues: [] }))}\n`;
    expect(await readTable(table, {})).toMatchObject({ customers: [{ descriptor }], errors: [] });
  },
);

test.each<[string, Partial<TableOptions>, string]>([
  ['Plan PRO Until 2027-02-01', {}, 'plan pro until 2027-02-01T00:00:00Z'],
  ['No Plan FROM 1 Mar 2027 ;', {}, 'no plan from 2027-03-01T00:00:00Z'],
  [
    'plan Free from 3/1/2027 0:00',
    { dateOrder: 'dmy', planMappings: [['free', 'default']] },
    'no plan from 2027-01-03T00:00:00Z',
  ],
  [
    'Monthly = +10,000 until 3/1/2027',
    { dateOrder: 'mdy' },
    'monthly=+10000 until 2027-03-01T00:00:00Z',
  ],
  [
    'monthly=+10\u202f000\u00a0until\u00a01\u00a0Mar\u00a02027',
    {},
    'monthly=+10000 until 2027-03-01T00:00:00Z',
  ],
  [
    'burst=Unlimited from 2027-02-01 09:30:05+01;plan a;b until 1803859200',
    {},
    'burst=unlimited from 2027-02-01T08:30:05Z; plan a;b until 2027-03-01T00:00:00Z',
  ],
  ['plan pro', {}, "2: invalid dated value 'plan pro': add from TIME or until TIME"],
  ['pro until 2027-02-01', {}, "2: invalid dated value 'pro until 2027-02-01': expected a list"],
  ['plan pro until 3/1/2027', {}, "2: the date '3/1/2027' is ambiguous"],
  ['plan pro until 2027-02-01 09:30', {}, "2: invalid time '2027-02-01 09:30' in dated_values"],
  ['plan pro until 15', {}, "2: invalid time '15' in dated_values"],
  ...[
    'plan pro until 2027-02-01, monthly=5 until 2027-02-01',
    'plan pro until 2027-02-01\nmonthly=5 until 2027-02-01',
    'plan pro until 2027-03-01 from 2027-02-01',
  ].map((cell): [string, object, string] => [
    cell,
    {},
    `2: invalid time '${cell.slice(15).replace('\n', ' ')}' in dated_values: separate values with semicolons, and put from before until`,
  ]),
  ['monthly=1.000 until 2027-02-01', {}, "2: '1.000' is ambiguous"],
  ['monthly=5/day until 2027-02-01', {}, "2: invalid amount '5/day' in dated_values"],
])('the dated values %j with %j give %s', async (cell, options, expected) => {
  const { customers, errors } = await readTable(`customer,dated_values\nacme,"${cell}"\n`, options);
  const error = errors.map(({ row, error: { message } }) => `${row}: ${message}`).join();
  expect(customers[0]?.change.datedValues ?? error.slice(0, expected.length)).toBe(expected);
});
