/** `weir customer`, `weir history` and the customer part of `weir diff`, against replicas with Redis. */
import { join } from 'node:path';
import { PassThrough } from 'node:stream';
import { expect, test } from 'vitest';
import { createLimitsDirectory } from '../../config/support.ts';
import { startAdminReplica, startOwnRedis } from '../../support/admin-replica.ts';
import { until } from '../../support/child.ts';
import { NO_TERMINAL } from '../../support/terminal.ts';
import { weirAsync } from '../run-weir.ts';
import { buildTable, startImporter } from './importer.ts';

const SHOP = `domain: shop
descriptors:
  - key: customer
    rate_limits:
      - { name: burst, unit: year, requests_per_unit: 50, plans: { pro: 600, team: 900 } }
      - { name: monthly, unit: month, starts_on: 1, requests_per_unit: 8, plans: { pro: 20 } }
  - { key: member, rate_limit: { unit: year, requests_per_unit: 3 } }
`;

async function start(redisPort?: number) {
  const shop = await startImporter(SHOP, redisPort);
  /** Returns stdout, and fails unless the command succeeds. */
  const read = async (line: string): Promise<readonly string[]> => {
    const { code, printed, errors } = await shop.run(line);
    expect(code, errors.join('\n')).toBe(0);
    return printed.map((text) => text.replace(/ {2,}/g, ' | '));
  };
  return { ...shop, read };
}

test('a change keeps the other fields, and appears in the history', async () => {
  const { read, run } = await start();
  const change = async (command: string, flags = '') =>
    (await read(`customer ${command} shop customer=acme --reason r${flags}`))[0]?.split(' → ')[1];
  expect(await change('set', ' --plan pro --billing-day 15')).toBe('plan pro, billing day 15');
  expect(await change('set', ' --limit monthly=25 --limit burst=80')).toBe(
    'plan pro, burst=80, monthly=25, billing day 15',
  );
  expect(
    await read('customer set shop customer=acme --reason r --unset limits --dry-run'),
  ).toContain('nothing was changed');
  expect(await change('set', ' --unset burst --unset billing-day --plan team')).toBe(
    'plan team, monthly=25',
  );
  expect(await change('block', ' --by ann')).toBe('blocked, plan team, monthly=25');
  expect(await read('customer list shop --blocked --plan team --search ACM')).toEqual([
    'CUSTOMER | PLAN | OWN LIMITS | BILLING DAY | BLOCKED',
    'customer=acme | team | monthly=25 | yes',
  ]);
  expect(await read('customer get shop acme')).toContain(
    'no limit applies to this descriptor: add the key, as in KEY=acme',
  );
  await read('override set shop customer=acme --scale 2 --reason sale');
  expect(await read('customer get shop customer=acme')).toEqual(
    expect.arrayContaining([
      'customer=acme: blocked, plan team, monthly=25',
      expect.stringMatching(/monthly \| \d+\/month, blocked \| 0/),
      expect.stringMatching(/^override: .*2 times the limit/),
      expect.stringContaining('| ann | customer-set |'),
    ]),
  );
  expect(await change('unblock')).toBe('plan team, monthly=25');
  expect(await read('customer unblock shop customer=acme --reason r')).toContain(
    'nothing was changed',
  );
  expect(await change('delete')).toBe('no record');
  expect(await run('customer delete shop customer=acme --reason r')).toMatchObject({
    code: 1,
    printed: [],
  });
  const history = await run('history shop customer=acme --max 1');
  expect(history.printed[1]).toMatch(
    /bob +customer-deleted +shop customer=acme +plan team, monthly=25 → none +r$/,
  );
  expect(history.errors).toEqual(['there are older changes: raise --max to see them']);
  expect((await run('history shop customer=other')).errors).toEqual(['no recorded changes']);
  expect((await run('customer list shop')).errors).toEqual(['no matching customers']);
});

test.each([
  ['set shop a=1', 'specify at least one of'],
  ['set shop a=1 --plan=', '--plan has an empty value'],
  ['set shop a=1 --limit monthly=', '--limit has an empty value'],
  ['set shop a=1 --plan pro --unset plan', 'plan cannot be both set and unset'],
  ['set shop a=1 --limit burst=1 --unset burst', 'burst cannot be both set and unset'],
  ['block shop =1', "invalid descriptor '=1'"],
  ['import shop - --column plan', "invalid --column 'plan'"],
  ['import shop - --max-removals 101%', "invalid --max-removals '101%'"],
  ['import shop -', 'standard input, which is a terminal'],
  ['import shop missing.csv', 'cannot read missing.csv: ENOENT'],
])('weir customer %s is a usage error', async (line, message) => {
  const { code, errors } = await weirAsync(
    `customer ${line} --reason r --server 127.0.0.1:1`.split(' '),
  );
  expect([code, errors[0]]).toEqual([2, expect.stringContaining(message)]);
});

test('an import reaches another replica, and its export imports as unchanged', {
  tags: 'slow',
}, async () => {
  const { port } = await startOwnRedis();
  const [{ load, read, run }, other] = await Promise.all([start(port), start(port)]);
  const progress: string[] = [];
  const terminal = { ...NO_TERMINAL, showProgress: (line: string) => void progress.push(line) };
  expect((await load(buildTable(1100), [], { terminal })).printed).toEqual([
    '1,100 rows: 1,100 new, 0 changed, 0 unchanged, 0 removed',
  ]);
  expect(progress.slice(-4)).toEqual(['checked 1,100 rows', '', 'applying 1,100 rows', '']);
  const table = 'Account;Monthly;Burst;Billing day;Seats\nc1;5.000;7;15;3\n"=1;2";;9;;4\n';
  expect(await load(table, ['--column', 'Account=customer'])).toEqual({
    code: 0,
    printed: [
      '2 rows: 1 new, 1 changed, 0 unchanged, 0 removed',
      'the billing day changes for 1 customer, so their usage continues on other counters',
      'kept 1,099 customers not in the file: use --replace to remove them',
    ],
    errors: ["standard input: ignored column 'Seats'"],
  });
  await expect.poll(() => other.explain('customer=c1')).toContain('5000/month');

  let exported = '';
  const write = (text: string) => Promise.resolve(void (exported += text));
  await run('customer export shop', { output: { print: () => {}, printError: () => {}, write } });
  expect(exported).toContain('\ncustomer=c1,pro,"burst=7; monthly=5000",15,no,\n');
  expect((await load(exported, ['--replace'])).printed).toEqual([
    '1,101 rows: 0 new, 0 changed, 1,101 unchanged, 0 removed',
  ]);
  const { printed } = await run('customer export shop --json');
  expect(JSON.parse(printed.join('\n')).customers).toHaveLength(1101);
  expect((await run('customer list shop')).errors).toEqual([
    expect.stringContaining('more than 100 customers'),
  ]);
  expect((await read('history')).join('\n')).toMatch(
    /customers-imported \w{8} \| shop \| 1,100 new, 0 changed/,
  );
  expect((await load('customer,plan\nc2,team\n', ['--dry-run'])).printed).toEqual(
    expect.arrayContaining(['  customer=c2: plan pro → plan team', 'nothing was changed']),
  );
});

test('an import that fails or is interrupted changes nothing, and does not hold up the next one', {
  tags: 'slow',
}, async () => {
  const { load, read, run } = await start();
  await load('customer,plan\nold,pro\n');
  expect(await load(`${buildTable(300)}c7,pro\n`, ['--replace'])).toMatchObject({
    code: 1,
    errors: [
      expect.stringMatching(/^standard input, row 302: .*customer=c7/),
      'weir: nothing was changed',
    ],
  });
  expect((await load(buildTable(10_300).replaceAll('pro', 'gold'))).errors).toEqual([
    expect.stringMatching(
      /^standard input, row 2: unknown plan 'gold': expected one of pro, team \(and 10,\d+ more rows: 3, 4, (?:\d+, ){27}32, …\)$/,
    ),
    'standard input: stopped reading, because there are too many errors',
    expect.stringContaining('use --plan'),
    'weir: nothing was changed',
  ]);
  expect((await load('customer,plan\n', ['--replace'])).errors).toEqual([
    expect.stringContaining('contains no customers'),
    'weir: nothing was changed',
  ]);
  const filtered = await load('customer,plan,status\na,pro,active\n', ['--where', 'status=activ']);
  expect(filtered.errors[1]).toContain('no row matches the filter');
  expect((await load('client,plan\na,pro\n')).errors[1]).toContain('use --column');
  expect((await load(Buffer.from('customer=M\xfcller,5\n', 'latin1'))).code).toBe(2);

  // The input stays open, as when the program that writes it hangs.
  const input = new PassThrough();
  input.write(buildTable(2000));
  const interrupt = new AbortController();
  const terminal = {
    ...NO_TERMINAL,
    signal: interrupt.signal,
    showProgress: () => interrupt.abort(),
  };
  expect(
    await run('customer import shop - --replace --reason r', { terminal, openInput: () => input }),
  ).toEqual({
    code: 1,
    printed: [],
    errors: ['weir: interrupted: nothing was changed'],
  });
  expect(await read('customer export shop')).toEqual([
    'descriptor,plan,limits,billing_day,blocked,dated_values',
    'customer=old,pro,,,no,',
  ]);
  expect((await load('customer,plan\n*@corp.example,pro\n')).errors).toEqual([
    expect.stringMatching(/^standard input: row 2: /),
  ]);
});

test('weir diff counts the customers of a changed plan, and finds records that an edit would void', {
  tags: 'slow',
}, async () => {
  const { load, read, check, explain } = await start();
  await load(buildTable(3));
  await load(
    'descriptor,plan,limits,blocked\ncustomer=own,pro,burst=70,\ncustomer=t,team,,\nmember=eve,,,yes\n',
  );
  await expect.poll(() => explain('customer=own')).toContain('70/year');
  const next = createLimitsDirectory({
    'shop.yaml': SHOP.replace('pro: 600, team: 900', 'pro: 6').replace('key: member', 'key: user'),
  });
  await check('customer', 'c1', 10);
  let isDone = false;
  // A stall can leave a sample without clients.
  const diff = until(
    () => read(`diff ${next} --for 1s`),
    (lines) => lines.some((line) => line.includes('most affected')),
  ).finally(() => (isDone = true));
  await until(async () => (await check('customer', 'c1', 0)) > 0 && isDone, Boolean);
  expect(await diff).toEqual(
    expect.arrayContaining([
      ' | pro (burst): 600/year → 6/year; affects 3 customers',
      ' | team (burst): 900/year → not defined; affects 1 customer',
      '! shop: a block would lose its effect (the descriptor matches no limit); affects 1 customer, such as member=eve',
      "! shop: plan team would lose its effect (unknown plan 'team': expected one of pro); affects 1 customer, such as customer=t",
      ' | most affected: customer=c1 (100%)',
    ]),
  );
});

test('weir diff works with a token for several domains, and rejects the files of other domains', {
  tags: 'slow',
}, async () => {
  const token = 'ann'.padEnd(16, '0');
  const secrets = createLimitsDirectory({ token, tokens: `ann read ${token} domains=shop,search` });
  const { url } = await startAdminReplica({
    files: { 'shop.yaml': SHOP },
    env: { ADMIN_TOKEN_FILE: join(secrets, 'tokens') },
  });
  const env = { WEIR_SERVER: new URL(url).host, WEIR_TOKEN_FILE: join(secrets, 'token') };
  const diff = (text: string) =>
    weirAsync(['diff', createLimitsDirectory({ 'next.yaml': text }), '--for', '1s'], { env });
  expect(await diff(SHOP.replace('pro: 600', 'pro: 6'))).toMatchObject({ code: 0, errors: [] });
  expect(await diff(SHOP.replace('shop', 'other'))).toMatchObject({
    code: 2,
    errors: [expect.stringContaining("cannot compare the domain 'other'")],
  });
});
