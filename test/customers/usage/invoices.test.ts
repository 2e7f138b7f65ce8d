/** What an invoice needs from `weir usage`: refunds, notes, and rows that no later change alters. */
import { readFileSync } from 'node:fs';
import { describe, expect, test } from 'vitest';
import { expectDocumentedOutput, readCommands } from '../../support/docs/commands.ts';
import { connect } from '../store/connect.ts';
import {
  describeWithEachClock,
  describeWithRedisClock,
  REPEATS_SLOWLY,
  START,
  startClock,
  WITHOUT_TIME,
} from './clock.ts';
import { formatFile, startUsageReplica } from './fixture.ts';

const GUIDE = 'docs/guides/usage.md';
const MARCH = '2028-03-01T00:10:00Z';

const formatRule = (keys = 'keep_periods: 3', name = 'monthly'): string =>
  `  - { key: customer, rate_limit: { name: ${name}, unit: month, starts_on: 1, requests_per_unit: 10, plans: { pro: 30, top: unlimited }, ${keys} } }\n`;
const ANN_UNLIMITED = '  - { key: customer, value: ann, rate_limit: { unlimited: true } }\n';

async function setUp(redisClock: string | undefined, rules = formatRule(), files = {}) {
  const clock = await startClock(redisClock);
  // The store must be older than the periods, or they have a note.
  await clock.moveTo('2026-01-01T00:00:00Z');
  const replica = await startUsageReplica(rules, { redisPort: clock.redisPort, files });
  const change = (command: string) => replica.weir(...command.split(' '), '--reason', 'test');
  const setPlan = async (plan: string, allows: string): Promise<void> => {
    await change(`customer set shop customer=ann --plan ${plan}`);
    await replica.awaitCounter('customer=ann', allows);
  };
  const runStrict = (...args: string[]) =>
    replica.weir('usage', 'shop', '--limit', 'monthly', '--strict', ...args);
  // The first call after a jump of the Redis clock misses its deadline.
  const moveTo = async (time: string): Promise<void> => {
    await clock.moveTo(time);
    await replica.flush();
    await clock.report();
  };
  await moveTo(START);
  const edit = redisClock === WITHOUT_TIME ? replica.restart : replica.edit;
  return { ...clock, ...replica, edit, moveTo, change, setPlan, runStrict };
}

function defineInvoiceTests(redisClock?: string): void {
  test('refunds count in the period and for the request that they belong to, with a note', async () => {
    const { spend, moveTo, listRows, runStrict } = await setUp(redisClock);
    await spend('customer=ann', 8, -3);
    expect((await runStrict())[0]).toBe(0);
    await spend('customer=late', 8);
    await spend('customer=later', 8);
    await spend('customer=retry', 5, 5, 5, -5, 5, -5);
    await spend('customer=partial', 8, 5, -5, 5, -5);
    await moveTo(MARCH);
    await spend('customer=late', -7, 4);
    await moveTo('2028-03-01T02:00:00Z');
    await spend('customer=later', -3, 4);
    expect(await listRows('previous')).toEqual([
      'ann allowed=5 rejected=0 refunded=3 limit=10',
      'late allowed=1 rejected=0 refunded=7 limit=10 late_refund',
      'later allowed=8 rejected=0 refunded=0 limit=10',
      'partial allowed=8 rejected=10 refunded=10 limit=10 refunded_rejections',
      'retry allowed=10 rejected=10 refunded=10 limit=10 refunded_rejections',
    ]);
    expect(await listRows('current')).toEqual([
      'late allowed=4 rejected=0 refunded=0 limit=10 late_refund',
      'later allowed=1 rejected=0 refunded=3 limit=10 late_refund',
    ]);
    const [code, ...lines] = await runStrict();
    expect([code, ...lines.slice(-2)]).toEqual([
      1,
      expect.stringContaining('note late_refund (2 rows)'),
      expect.stringMatching(/--strict failed because of late_refund\. .*--accept late_refund$/),
    ]);
  });

  test('an inferred payment beyond the limit has a note, and a rejected zero-hit check counts once', async () => {
    const { spend, listRows } = await setUp(redisClock);
    await spend('customer=ann', 0, 8, 0, 8, 0, 0);
    await spend('customer=bob,weir_cost=reported', 8, 8, 0);
    expect(await listRows('current')).toEqual([
      'ann allowed=16 rejected=2 refunded=0 limit=10 inferred_payments',
      'bob allowed=16 rejected=0 refunded=0 limit=10',
    ]);
  });

  test('an estimated cost is billed in full, and it or an estimated refund adds a note', async () => {
    const { spend, listRows, runStrict } = await setUp(redisClock);
    await spend('customer=ann,weir_cost=estimated', 8, 8);
    await spend('customer=bob', 8);
    await spend('customer=bob,weir_cost=estimated', -3);
    expect(await listRows('current')).toEqual([
      'ann allowed=16 rejected=0 refunded=0 limit=10 estimated_costs',
      'bob allowed=5 rejected=0 refunded=3 limit=10 estimated_costs',
    ]);
    expect((await runStrict('--accept', 'late_refund'))[0]).toBe(1);
    expect((await runStrict('--accept', 'late_refund,estimated_costs'))[0]).toBe(0);
    expect((await runStrict('--accept', 'estimates')).join(' ')).toMatch(
      /^2 .*invalid --accept 'estimates'/,
    );
  });

  test("a customer's hits and refunds in another domain are on that domain's bill", async () => {
    // The keys of the second rule contain the name of the first domain.
    const blog = formatFile(
      `${formatRule()}  - key: shop\n    descriptors:\n  ${formatRule()}timezone: Asia/Tokyo`,
      'blog',
    );
    const { spend, spendIn, moveTo, list, change } = await setUp(redisClock, formatRule(), {
      'blog.yaml': blog,
    });
    await spend('customer=ann', 5);
    await spendIn('blog', 'customer=ann', 9, -1);
    await spendIn('blog', 'shop=x,customer=ann', 3);
    await change('counter credit blog customer=ann --hits 2');
    // February has ended only in Tokyo.
    await moveTo('2028-02-29T20:00:00Z');
    expect(await list('shop --limit monthly --period 2028-02')).toEqual([
      'ann allowed=5 rejected=0 refunded=0 limit=10 period_open',
      'listing: period_open',
    ]);
    expect(await list('blog --limit monthly --period 2028-02')).toEqual([
      'ann allowed=6 rejected=0 refunded=3 limit=10',
      'x ann allowed=3 rejected=0 refunded=0 limit=10',
    ]);
  });

  test("an operator's refund lowers the bill, and says what it could not credit", async () => {
    const { spend, change, listRows } = await setUp(redisClock);
    await spend('customer=ann', 4);
    const effects = [
      'monthly: 0 of 10 used (was 4)',
      'monthly: weir usage shows 0 allowed (was 4)',
      expect.stringContaining('monthly: 96 of 100 hits were not credited'),
    ];
    const topUp = 'counter credit shop customer=ann --hits 100';
    expect(await change(`${topUp} --dry-run`)).toEqual([0, ...effects, 'nothing was changed']);
    expect(await change(topUp)).toEqual([0, ...effects]);
    await spend('customer=ann', 10, 5);
    await change('counter credit shop customer=ann --hits 5 --quota-only');
    await change('counter reset shop customer=ann --limit monthly');
    await change('counter credit shop customer=ann --hits 1');
    expect(await listRows('current')).toEqual(['ann allowed=9 rejected=5 refunded=5 limit=10']);
  });
}

/** A reload is slow, so the quick form of these tests restarts the replica instead. */
function defineEditTests(redisClock?: string): void {
  test('no edit of the limits file hides or changes the rows of an ended period', async () => {
    const rules = `  - { key: customer, value: bob, rate_limit: { name: staff, unit: month, calendar: true, requests_per_unit: 7, keep_periods: 1 } }\n`;
    const { spend, moveTo, listRows, edit } = await setUp(redisClock, formatRule() + rules);
    await spend('customer=ann', 10, 2);
    await spend('customer=bob', 1);
    await moveTo(MARCH);
    const rows = ['ann allowed=10 rejected=2 refunded=0 limit=10'];
    for (const text of [
      formatRule() + ANN_UNLIMITED + rules,
      formatRule().replace('unit: 10', 'unit: 2') + rules,
      formatRule().replace('month, starts_on: 1', 'week'),
      formatRule('hidden: true') + rules,
      '  - { key: other }',
    ]) {
      await edit(text);
      expect(await listRows('previous'), text).toEqual(rows);
    }
    await edit(formatRule(undefined, 'renamed') + rules);
    expect(await listRows('2028-02', 'renamed')).toEqual(rows);
    await edit(formatRule());
    const inherited = 'bob allowed=1 rejected=0 refunded=0 limit=7 limit_changed';
    expect(await listRows('previous')).toEqual([...rows, inherited]);
  });

  test('an edit during a period keeps its rows, with a note', async () => {
    const inZone = (zone: string): string => `${formatRule()}timezone: Asia/${zone}\n`;
    const { spend, moveTo, listRows, edit } = await setUp(redisClock, inZone('Calcutta'));
    await spend('customer=ann', 10);
    const before = 'ann allowed=10 rejected=0 refunded=0 limit=10';
    await edit(ANN_UNLIMITED + inZone('Calcutta'));
    expect(await listRows('current')).toEqual([`${before} limit_changed`]);
    await edit(inZone('Kolkata'));
    await spend('customer=ann', 3);
    await moveTo(MARCH);
    expect(await listRows('previous')).toEqual([
      before,
      'ann allowed=3 rejected=0 refunded=0 limit=10',
      'listing: limit_changed',
    ]);
  });

  const causes = ['a count that was not recorded', 'a forced mode'];
  test.each(redisClock === WITHOUT_TIME ? causes : ['a reload', ...causes])(
    'a period that is incomplete because of %s keeps its note',
    async (cause) => {
      const initial = { 'a reload': formatRule('hidden: true') }[cause] ?? formatRule();
      const { spend, moveTo, report, listRows, edit, change } = await setUp(redisClock, initial);
      if (cause === 'a reload') await edit(formatRule());
      else if (cause === 'a forced mode') await change('override set shop --mode open --for 1m');
      else {
        // The reload does not reveal the gap, because the counter belonged to another rule.
        await edit(
          formatRule('hidden: true', 'old').replace('key: customer', 'key: customer, value: ann'),
        );
        await spend('customer=ann', 5);
        await edit(formatRule());
      }
      await spend('customer=ann', 1);
      // The count is verified a few seconds later, by the frozen clock. After a step beyond REDIS_TIMEOUT, that read
      // could miss its deadline, and its retry would never be due.
      await moveTo('2028-02-20T12:00:10Z');
      const note = 'listing: unrecorded_hits';
      await expect.poll(() => report().then(() => listRows('current'))).toContain(note);
      await moveTo(MARCH);
      await expect.poll(() => listRows('previous')).toContain(note);
    },
  );
}

describe('in memory', () => defineInvoiceTests());
if (REPEATS_SLOWLY) describe('in memory', { tags: 'slow' }, () => defineEditTests());
describeWithRedisClock('in Redis', defineInvoiceTests);

describeWithEachClock('in Redis', (redisClock) => {
  defineEditTests(redisClock);

  test('a row keeps the plan and limit of its period', async () => {
    const { spend, moveTo, listRows, setPlan, change, runStrict } = await setUp(redisClock);
    await spend('customer=ann', 5);
    await setPlan('pro', '30/month');
    // A running period shows today's terms, even before the next request.
    expect(await listRows('current')).toEqual(['ann allowed=5 rejected=0 refunded=0 limit=30 pro']);
    await spend('customer=ann', 20);
    await change('customer set shop customer=ann --blocked');
    expect(await listRows('current')).toEqual([
      'ann allowed=25 rejected=0 refunded=0 limit=30 pro',
    ]);
    await spend('customer=ann,weir_cost=reported', 1);
    await moveTo(MARCH);
    await change('customer remove shop customer=ann');
    await setPlan('top', 'unlimited');
    await spend('customer=ann', 50);
    expect(await listRows('previous')).toEqual([
      'ann allowed=26 rejected=0 refunded=0 limit=30 pro',
    ]);
    const [code, , row] = await runStrict('--format', 'csv', '--period', 'previous');
    expect([code, row]).toEqual([0, expect.stringContaining(',pro,0,plan_changed,ann')]);
    expect((await runStrict('--format', 'csv'))[2]).toContain(',50,50,0,unlimited,top,0,,ann');
  });

  test('every replica notes the periods that had begun when Redis lost its data', async () => {
    const { spend, moveTo, report, listRows, redisPort } = await setUp(redisClock);
    await spend('customer=ann', 7);
    await connect(redisPort as number).redis.flushall();
    await spend('customer=ann', 3);
    await report();
    const other = await startUsageReplica(formatRule(), { redisPort });
    await expect
      .poll(() => other.listRows('current'))
      .toEqual(['ann allowed=3 rejected=0 refunded=0 limit=10 data_loss', 'listing: data_loss']);
    await moveTo(MARCH);
    await spend('customer=ann', 2);
    await moveTo('2028-04-02T00:00:00Z');
    expect(await listRows('2028-03')).toEqual(['ann allowed=2 rejected=0 refunded=0 limit=10']);
  });

  test('lists the usage that release 0.5.0 recorded without a note, until some of it is lost', async () => {
    const { recordedAt, limits, keys } = readRecording('0.5.0');
    const { moveTo, redisPort } = await startClock(redisClock);
    await moveTo(recordedAt);
    const { redis } = connect(redisPort as number);
    for (const { key, value, expiresAt } of keys)
      await redis.set(key, value, 'PX', Number(expiresAt) - Date.now());
    await moveTo('2027-01-20T00:00:00Z');
    const rules = limits.split('descriptors:\n')[1] as string;
    const { listRows } = await startUsageReplica(rules, { redisPort });
    await expect.poll(() => redis.exists('weir:usage-journal')).toBe(1);
    const ann = 'ann allowed=10 rejected=2 refunded=0 limit=10';
    expect(await listRows('2026-12')).toEqual([
      ann,
      'bob allowed=4 rejected=0 refunded=3 limit=10',
    ]);
    await redis.del(await redis.keys('*=bob'));
    expect(await listRows('2026-12')).toEqual([ann, 'listing: data_loss']);
  });

  test('lists the usage that release 0.4.0 recorded, even after an edit', {
    tags: 'slow',
  }, async () => {
    const { recordedAt, limits, keys } = readRecording('0.4.0');
    const rules = `${limits.split('descriptors:\n')[1]}timezone: Asia/Calcutta\n`;
    const { moveTo, listRows, edit, redisPort } = await setUp(redisClock, rules);
    await moveTo(recordedAt);
    const { redis } = connect(redisPort as number);
    for (const { key, value, expiresAt } of keys)
      await redis.set(key, value, 'PX', Number(expiresAt) - Date.now());
    const rows = [
      'ann allowed=10 rejected=2 refunded=0 limit=10',
      'bob allowed=4 rejected=0 refunded=3 limit=10',
    ];
    expect(await listRows('current')).toEqual(rows);
    await moveTo('2027-01-20T00:00:00Z');
    expect(await listRows('2026-12')).toEqual(rows);
    await edit(rules.replace('Calcutta', 'Tokyo'));
    expect(await listRows('previous')).toEqual(rows.map((row) => `${row} limit_changed`));
  });
});

function readRecording(release: string): {
  recordedAt: string;
  limits: string;
  keys: Record<'key' | 'value' | 'expiresAt', string>[];
} {
  return JSON.parse(readFileSync(`test/customers/usage/recordings/${release}.json`, 'utf8'));
}

test('a month selects the periods that start in it, and notes those that are open or expired', async () => {
  const rule = formatRule('keep_periods: 1').replace('starts_on: 1', 'starts_on: day');
  const { spend, moveTo, listRows } = await setUp(undefined, `${rule}timezone: Europe/Berlin\n`);
  await spend('customer=ann,day=1', 1);
  await spend('customer=bob,day=15', 2);
  await spend('customer=cat,day=25', 3);
  const [ann, bob] = ['ann allowed=1', 'bob allowed=2'].map(
    (row) => `${row} rejected=0 refunded=0 limit=10`,
  );
  await moveTo(MARCH);
  expect(await listRows('2028-02')).toEqual([ann, `${bob} period_open`]);
  for (const month of ['2028-03', '2028-04'])
    expect(await listRows(month)).toEqual(['listing: period_open']);
  await moveTo('2028-04-02T00:00:00Z');
  expect(await listRows('2028-02')).toEqual([bob, 'listing: period_expired']);
  expect(await listRows('0000-01')).not.toContain('listing: data_loss');
});

test('a month selects the yearly periods that start in it, until they expire', async () => {
  const { moveTo } = await startClock();
  const { spend, listRows } = await startUsageReplica(
    '  - { key: customer, rate_limit: { name: yearly, unit: year, starts_on: since, requests_per_unit: 10, keep_periods: 1 } }',
  );
  await moveTo('2028-06-10T00:00:00Z');
  await spend('customer=ann,since=2025-06-01', 2);
  await moveTo('2030-05-31T23:59:59Z');
  expect(await listRows('2028-06', 'yearly')).toEqual([
    'ann allowed=2 rejected=0 refunded=0 limit=10',
  ]);
  await moveTo('2030-06-01T00:00:00Z');
  expect(await listRows('2028-06', 'yearly')).toEqual(['listing: period_expired']);
});

test('without Redis, a period that began before the replica started has a note', async () => {
  const { moveTo } = await startClock();
  const { listRows } = await startUsageReplica(formatRule());
  await moveTo('2028-04-02T00:00:00Z');
  expect(await listRows('2028-02')).toEqual(['listing: not_durable']);
  expect(await listRows('2028-03')).toEqual([]);
});

test('the export has a column for each descriptor key, without escapes', async () => {
  const rule = `  - key: org\n    descriptors:\n  ${formatRule()}`;
  const { spend, runStrict } = await setUp(undefined, rule);
  await spend('org=Acme\\, Inc.,customer=007', 1);
  expect(await runStrict('--format', 'csv')).toEqual([
    0,
    expect.stringMatching(/,plan,refunded,notes,key_org,key_customer$/),
    expect.stringMatching(/,0,,"Acme, Inc.",007$/),
  ]);
});

test(`the commands of ${GUIDE} print what the page shows`, async () => {
  const limits = /```yaml\n(.*?)```/s.exec(readFileSync(GUIDE, 'utf8'))?.[1] ?? '';
  const { spend, weir } = await setUp(undefined, '', { 'shop.yaml': limits });
  await spend('customer=acme', 940, 100);
  for (const command of readCommands(GUIDE)) {
    const [code, ...output] = await weir(
      ...command.args.map((arg) => arg.replace('2026-11', '2028-01')),
    );
    expect(code, command.line).toBe(0);
    expectDocumentedOutput(command, output);
  }
});
