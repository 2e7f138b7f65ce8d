/** Trials, top-ups, scheduled changes and `import --as-of`, with a real Redis and a frozen clock. */

import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, onTestFinished, test, vi } from 'vitest';
import { UNLIMITED } from '../../../src/core/rules/limit.ts';
import {
  formatDatedValues,
  parseDatedValues,
  requireDatedValues,
} from '../../../src/customers/records/dated-value.ts';
import { createLimitsDirectory } from '../../config/support.ts';
import { describeWithMovedClock } from '../../support/programs.ts';
import {
  startFakeClockCluster,
  startFakeClockRedis,
} from '../../support/redis/fake-clock-redis.ts';
import { until } from '../../support/waiting.ts';
import { connect } from '../store/connect.ts';
import { KEYS } from '../store/fixture.ts';
import { METERED, startSeller, TOKENS } from './plans-fixture.ts';

const day = (date: string): string => `2028-${date}T12:00:00Z`;
const [START, END] = [day('02-20'), '2028-03-01T00:00:00Z'];
const TOP_UP = { limits: [{ name: 'tokens', amount: '+500' }], until: 'period-end' };

test.each([
  '',
  `no plan from ${END}`,
  `plan pro until ${END}; no plan from ${START}`,
  `a=+${UNLIMITED} until ${END}`,
  `plan a;b until ${END}; c; d=unlimited from ${START} until ${END}; plan e=+5 until ${END}`,
])("'%s' is read back", (text) =>
  expect(formatDatedValues(parseDatedValues(text) ?? [])).toBe(text),
);

test.each([
  ['plan pro', 'add from TIME or until TIME'],
  ['plan pro until period-end', "'period-end' is not a date"],
  ['plan pro until 2028-02-30', "'2028-02-30' is not a date"],
  ['plan pro until 9999-12-31T23:00-05:00', 'is not a date'],
  [`plan pro from ${END} until ${END}`, 'the end is not after the start'],
  [`a=+5 from ${END}`, 'a top-up needs a number and an end'],
  [`a=+unlimited until ${END}`, 'a top-up needs a number and an end'],
  [`a=9999999999999999 until ${END}`, 'too large'],
  [`a=5 until ${END}; a=+5 until ${END}`, `conflicts with 'a=5 until ${END}'`],
  [`plan a from ${END}; no plan from ${START}`, `conflicts with 'plan a from ${END}'`],
  [`plan pro until ${END}; garbage`, "value 'garbage': expected"],
])("'%s' is invalid", (text, cause) => {
  expect(parseDatedValues(text)).toBeNull();
  expect(() => requireDatedValues(text)).toThrow(cause);
});

describeWithMovedClock('dated values', (faketime) => {
  async function start(limits = METERED, isCluster = false) {
    const redis = await (isCluster ? startFakeClockCluster : startFakeClockRedis)(
      faketime,
      Date.parse(START),
    );
    const now = vi.spyOn(Date, 'now').mockReturnValue(Date.parse(START));
    onTestFinished(async () => {
      now.mockRestore();
      await redis[Symbol.asyncDispose]();
    });
    const moveTo = (time: string): void => {
      now.mockReturnValue(Date.parse(time));
      redis.moveTo(Date.parse(time));
    };
    const { server } = redis;
    const options =
      'port' in server
        ? { redisPort: server.port }
        : {
            redisPort: 0,
            env: { REDIS_TYPE: 'CLUSTER', REDIS_URL: server.nodes()[0]?.address ?? '' },
          };
    return { ...(await startSeller(options, limits)), moveTo, server, options };
  }

  test('a value that is brought forward is reported with its own end', async () => {
    const shop = await start();
    await shop.set(`--limit tokens=500 --from ${day('02-25')} --until ${END}`);
    expect(await shop.set(`--limit tokens=500 --until ${END}`)).toContain(
      `tokens: 500/month instead of 100/month until ${END}`,
    );
  });

  test.each(['one Redis', 'a cluster', 'an outage'])(
    'cross the end of a period on two replicas, with %s',
    async (kind) => {
      const shop = await start(METERED, kind === 'a cluster');
      const table = 'customer,plan\nacme,pro\ndown,pro';
      await shop.sync(table);
      expect(await shop.set(`--plan pro --until ${END}`, 'trial')).toContain(
        `tokens: 1000/month instead of 100/month until ${END}`,
      );
      expect(await shop.set('--plan basic --from period-end', 'down')).toContain(
        `tokens: 300/month instead of 1000/month from ${END}`,
      );
      await shop.set('--limit tokens=+500 --until period-end');
      expect(await shop.sync(table)).toBe(
        '2 rows: 0 new, 0 changed, 2 unchanged, 0 removed\nkept the trials, top-ups, future starts or newer changes of 1 customer not in the file',
      );
      const other = await startSeller(shop.options);
      await until(other.readLimit, (limit) => limit === 1500);
      expect([await other.send(1500, TOKENS), await shop.send(1, TOKENS)]).toEqual([200, 429]);
      const expectLimits = async (limits: number[]): Promise<void> => {
        for (const { readLimit } of [shop, other])
          expect(await Promise.all(['trial', 'acme', 'down'].map(readLimit))).toEqual(limits);
      };
      if (kind === 'an outage') await shop.server[Symbol.asyncDispose]();
      shop.moveTo('2028-02-29T23:59:59.999Z');
      await expectLimits([1000, 1500, 1000]);
      shop.moveTo(END);
      await expectLimits([100, 1000, 300]);
      expect(await other.send(301, 'customer=down,meter=tokens')).toBe(429);
      expect(await other.send(301, TOKENS)).toBe(200);
    },
  );

  test("a top-up ends on the customer's billing day, and follows the plan", async () => {
    const shop = await start(`timezone: Asia/Tokyo\n${METERED}`);
    await shop.set('--plan pro --billing-day 21');
    await shop.set('--limit tokens=+200 --until period-end');
    expect(await shop.set('--limit customer.meter_tokens=+300 --until period-end')).toContain(
      '→ plan pro, billing day 21, tokens=+500 until 2028-02-20T15:00:00Z',
    );
    await shop.set('--plan basic');
    expect(await shop.readLimit()).toBe(800);
    await shop.set('--plan pro');
    shop.moveTo('2028-02-20T15:00:00Z');
    expect(await shop.readLimit()).toBe(1000);
    await shop.set('--unset plan');
    expect(await shop.readLimit()).toBe(100);
    expect(await shop.set('--limit tokens=+1 --until 2029-01-01')).toContain('is granted again');
    expect(await shop.set('--limit tokens=+1 --until period-end')).toContain('add --cancel tokens');
  });

  test('a retried top-up counts once: concurrently, without the history, and in the next period', async () => {
    const shop = await start();
    const other = await startSeller(shop.options);
    expect((await shop.hook(TOP_UP)).message).toContain('requestId');
    const events = [
      { requestId: 'a' },
      { requestId: 'b' },
      { eventTime: day('02-19') },
      { eventTime: day('02-18') },
    ];
    for (const event of events)
      await Promise.all([shop, other].map(({ hook }) => hook(TOP_UP, event)));
    await connect(shop.redisPort).redis.del(KEYS.history);
    for (const [time, limit] of [
      [START, 2100],
      [END, 100],
    ] as const) {
      shop.moveTo(time);
      await shop.sync('customer,plan\nother,pro');
      for (const event of events)
        expect(await shop.hook(TOP_UP, event)).toMatchObject({ skipped: true });
      expect(await shop.readLimit()).toBe(limit);
    }
    expect((await shop.hook(TOP_UP, { eventTime: START })).effects[0]).toContain('already ended');
    expect(await shop.get('customer=acme')).toMatchObject({ hasRecord: false });
  });

  test('a resent month of top-ups, two a day, adds nothing', async () => {
    const shop = await start();
    for (let sent = 0; sent < 120; sent += 1)
      await shop.hook(TOP_UP, { requestId: `${sent % 60}` });
    expect(await shop.readLimit()).toBe(100 + 60 * 500);
  });

  test('the newest receipts are kept when a record has too many', async () => {
    const shop = await start();
    const topUps = 257;
    for (let id = 1; id <= topUps; id += 1) await shop.hook(TOP_UP, { requestId: `${id}` });
    expect(await shop.hook(TOP_UP, { requestId: `${topUps}` })).toMatchObject({ skipped: true });
    expect(await shop.readLimit()).toBe(100 + topUps * 500);
  });

  test('a retry that names another limit does not cancel the first top-up', async () => {
    const shop = await start();
    const first = '--cancel tokens --limit tokens=+5 --until period-end --request-id a';
    await shop.set(first);
    expect(await shop.set(`${first} --limit requests=+7`)).not.toMatch(/^exit/);
    expect(await shop.readLimit()).toBe(105);
  });

  test('a top-up in a limit column names the column to use', async () => {
    const shop = await start();
    expect(await shop.sync('customer,tokens\nacme,+5')).toMatch(/^exit 1.*dated_values/s);
  });

  test('a request ID cannot be reused for another amount', async () => {
    const shop = await start();
    const flags = '--until period-end --request-id a';
    await shop.set(`--limit tokens=+5 ${flags}`);
    expect(await shop.set(`--limit tokens=+50 ${flags}`)).toMatch(/^exit 1.*another amount/s);
    expect(await shop.readLimit()).toBe(105);
  });

  test.each(['from', 'Until'])('an import warns that it ignores the times in %s', async (title) => {
    const shop = await start();
    expect(await shop.sync(`customer,plan,${title}\nacme,pro,${END}`)).toMatch(
      /^(?!exit).*permanently.*dated_values/s,
    );
  });

  test('dated_values cannot have a limit under both its name and its path', async () => {
    const shop = await start();
    const values = `tokens=+5 until ${END}; customer.meter_tokens=+7 until ${END}`;
    expect(await shop.sync(`customer,dated_values\nacme,${values}`)).toMatch(
      /^exit 1.*the same limit/s,
    );
  });

  test('a retry that names another limit adds only the new top-up', async () => {
    const shop = await start();
    const first = '--limit tokens=+5 --until period-end --request-id a';
    await shop.set(first);
    const output = await shop.set(`${first} --limit requests=+7`);
    expect(await shop.readLimit()).toBe(105);
    expect(output).toMatch(/already been added.*requests: 67\/day/s);
  });

  test("period-end is each top-up's own period, and the billing period for a burst limit", async () => {
    const shop = await start(
      `${METERED}      - { key: a, rate_limit: { name: burst, unit: second, requests_per_unit: 5 } }\n`,
    );
    expect
      .soft(await shop.set('--limit tokens=+5 --limit requests=+7 --until period-end'))
      .toContain(`→ requests=+7 until 2028-02-21T00:00:00Z, tokens=+5 until ${END}`);
    expect(await shop.set('--limit burst=2 --from period-end')).toContain(`burst=2 from ${END}`);
  });

  test('a new plan ends the dated plan, a repeated one does not, and either says so', async () => {
    const shop = await start();
    const trial = `plan pro until ${END}`;
    await shop.set('--plan basic');
    await shop.set('--plan pro --until period-end');
    expect(await shop.set('--plan basic')).toContain(
      `'${trial}' stays: to end it, use --cancel plan`,
    );
    expect(await shop.run('customer list shop --plan pro')).toContain(trial);
    expect(await shop.sync('customer,plan\nacme,pro', '--dry-run')).toContain(
      "ends the customer's dated plan",
    );
    expect(await shop.set('--cancel plan --dry-run')).toContain(`this ends '${trial}'`);
    expect(await shop.set('--unset plan')).toMatch(
      new RegExp(`→ no record\n.*this ends '${trial}'`, 's'),
    );
  });

  test.each(['in order', 'in reverse', 'as late events'])(
    'a trial and then a subscription, %s',
    async (order) => {
      const shop = await start();
      const changes = [
        [{ plan: 'pro', until: END }, day('02-10')],
        [{ plan: 'basic', from: END }, day('02-11')],
      ] as const;
      for (const [change, eventTime] of order === 'in order' ? changes : changes.toReversed())
        expect(
          await shop.hook(change, order === 'as late events' ? { eventTime } : {}),
        ).toMatchObject({ skipped: false, warnings: [] });
      expect(await shop.sync('customer,plan\nb,pro', '--max-removals 0')).toContain('0 removed');
      expect(await shop.sync(await shop.run('customer export shop'))).toContain('2 unchanged');
      expect(await shop.readLimit()).toBe(1000);
      shop.moveTo(END);
      expect(await shop.readLimit()).toBe(300);
    },
  );

  test.each([
    { until: day('02-22'), limits: [300, 1000, 100, 100] },
    { until: day('03-02'), limits: [300, 300, 300, 100] },
  ])('a trial until $until keeps a pending cancellation', async ({ until: end, limits }) => {
    const shop = await start();
    await shop.set('--plan pro');
    await shop.set('--unset plan --from period-end');
    await shop.set(`--plan basic --until ${end}`);
    const seen = [];
    for (const time of [START, day('02-22'), END, day('03-02')]) {
      shop.moveTo(time);
      seen.push(await shop.readLimit());
    }
    expect(seen).toEqual(limits);
  });

  test('either plan can be canceled alone, and the warnings name whatever a change ends', async () => {
    const shop = await start();
    const [trial, cancellation] = [`plan basic until ${day('03-02')}`, `no plan from ${END}`];
    const listEnded = async (change: object) => {
      await shop.hook({ plan: 'pro', datedValues: `${trial}; ${cancellation}` });
      const { warnings } = await shop.hook(change);
      return String(warnings).replaceAll(/this ends |'/g, '');
    };
    expect(await listEnded({ plan: 'pro' })).toBe('');
    expect(await listEnded({ cancel: ['scheduled-plan'] })).toBe(cancellation);
    expect(await listEnded({ plan: 'basic', from: END })).toBe(cancellation);
    expect(await listEnded({ cancel: ['temporary-plan'] })).toBe(trial);
    expect(await listEnded({ plan: 'pro', until: END })).toBe(trial);
    expect(await listEnded({ cancel: ['plan'] })).toBe(`${trial},${cancellation}`);
    expect(await listEnded({ plan: 'basic' })).toBe(`${trial},${cancellation}`);
    await listEnded({ plan: 'pro' });
    expect(await shop.set(`--unset plan --from ${END}`)).toContain('use --cancel temporary-plan');
    shop.moveTo(END);
    expect(await shop.set('--cancel scheduled-plan')).toContain('has already taken effect');
    await shop.set('--cancel plan');
    expect(await shop.readLimit()).toBe(100);
  });

  test('--replace keeps a customer who has only a future start, until that has passed', async () => {
    const shop = await start();
    await shop.set(`--plan pro --from ${END}`);
    expect(await shop.sync('customer,plan\nb,pro', '--max-removals 0')).toContain('0 removed');
    shop.moveTo(END);
    expect(await shop.readLimit()).toBe(1000);
    expect(await shop.sync('customer,plan\nb,pro')).toContain('1 removed');
  });

  test('a downgrade becomes the plan, which an older export does not undo but a new upgrade does', async () => {
    const shop = await start();
    await shop.set('--plan pro');
    await shop.set('--plan basic --from period-end');
    const summarize = () => shop.call('GetCustomerSummary', { domain: 'shop' });
    expect(await summarize()).toMatchObject({ plans: [{ plan: 'pro' }] });
    shop.moveTo(day('03-01'));
    expect(await summarize()).toMatchObject({ plans: [{ plan: 'basic' }] });
    await shop.set('--limit requests=5');
    expect(await shop.sync('customer,plan\nacme,pro', `--as-of ${day('02-29')}`)).toContain(
      '1 unchanged',
    );
    expect(await shop.get('customer=acme')).toMatchObject({
      customer: { plan: 'basic', datedValues: [] },
    });
    expect(await shop.set('--cancel plan')).toContain('has already taken effect');
    await shop.set('--plan pro');
    expect(await shop.readLimit()).toBe(1000);
  });

  test('late events give the result of their own order', async () => {
    const shop = await start();
    const trial = { plan: 'pro', until: END };
    await shop.hook(trial, { eventTime: day('02-11') });
    await shop.hook({ plan: 'basic' }, { eventTime: day('02-10') });
    expect(await shop.readLimit()).toBe(1000);
    await shop.hook({ plan: '', cancel: ['tokens'] }, { eventTime: day('02-13') });
    for (const change of [trial, TOP_UP])
      expect(await shop.hook(change, { eventTime: day('02-12') })).toMatchObject({ skipped: true });
    expect(await shop.readLimit()).toBe(100);
  });

  test('an export restores dated values, and a sync silently removes those that have ended', async () => {
    const shop = await start();
    await shop.set('--plan pro --limit tokens=+5 --until period-end');
    const backup = await shop.run('customer export shop');
    await shop.set('--limit tokens=+70 --until period-end');
    await shop.set('--plan pro --until period-end', 'late');
    expect(await shop.sync(backup)).toContain('1 changed, 0 unchanged, 1 removed');
    expect(await shop.readLimit()).toBe(1005);
    shop.moveTo(END);
    expect(await shop.run('customer list shop')).toBe('no matching customers');
    expect(await shop.sync('customer,plan\nb,pro', '--max-removals 0')).toContain('0 removed');
    expect(
      await connect(shop.redisPort).redis.hget(KEYS.records, 'shop\ncustomer=acme'),
    ).not.toContain('dated');
  });

  test('--replace takes the plan of an unlisted customer with a top-up, which counts as a removal', async () => {
    const shop = await start();
    await shop.set('--plan pro');
    await shop.set('--plan basic --from period-end');
    await shop.set('--limit tokens=+5 --until period-end');
    expect(await shop.sync('customer,plan\nb,pro', '--max-removals 0')).toContain(
      'would remove the plan of 1',
    );
    await shop.sync('customer,plan\nb,pro');
    expect(await shop.get('customer=acme')).toMatchObject({
      customer: { summary: `tokens=+5 until ${END}` },
    });
  });

  test('--as-of keeps upgrades, new customers and deletions that are newer than the export', async () => {
    const shop = await start();
    await shop.send(100, TOKENS);
    for (const customer of ['old', 'gone']) await shop.set('--plan pro', customer);
    shop.moveTo(day('02-22'));
    await shop.hook({ plan: 'pro' }, { eventTime: day('02-22') });
    await shop.set('--plan basic', 'new');
    await shop.run('customer delete shop customer=gone --reason r');
    const sync = () =>
      shop.sync('customer,plan,requests\nacme,,7\ngone,pro,', `--as-of ${day('02-21')}`);
    expect(await sync()).toContain('kept changes that are newer than the file for 2 customers');
    expect(await shop.send(0, TOKENS)).toBe(200);
    expect((await shop.run('customer list shop')).split('\n').slice(1)).toEqual([
      'customer=acme | pro | requests=7',
      'customer=new | basic',
    ]);
    expect(await shop.sync('customer,plan\nacme,', `--as-of ${END}`)).toContain('is in the future');
    expect(await shop.sync('customer,plan\nacme,', '--as-of yesterday')).toContain('exit 2');

    const fill =
      "for i = 1, 10000 do redis.call('XADD', KEYS[1], 'MAXLEN', 10000, '*', 'domain', 'x') end";
    await connect(shop.redisPort).redis.eval(fill, 1, KEYS.history);
    expect(await sync()).toMatch(/^exit 1.*export the file again/s);
  });

  test('an invalid change names its fix, and changes nothing', async () => {
    const shop =
      await start(`${METERED}      - { key: a, rate_limit: { name: yearly, unit: year, starts_on: 2020-01-01, requests_per_unit: 1 } }
      - { key: b, rate_limit: { name: bucket, unit: day, algorithm: token_bucket, requests_per_unit: 1 } }
  - { key: member, rate_limit: { unit: month, starts_on: since, requests_per_unit: 3 } }
`);
    for (const [flags, advice] of Object.entries({
      [`--plan pro --until ${START}`]: 'is in the past: give a later time',
      '--plan pro --from 2028-02-20': 'omit --from',
      [`--plan pro --from ${END} --until ${END}`]: 'not after the start',
      '--plan pro --until 2028-03-01T00:00:00': 'a time with a zone',
      '--plan pro --until=': "invalid time ''",
      '--plan pro --from period-end': `${END} (tokens) or 2029-01-01T00:00:00Z (yearly)`,
      [`--plan gold --until ${END}`]: 'expected one of',
      '--limit tokens=+5 --from 9999-12-31 --until period-end': 'give an earlier time',
      '--limit tokens=+5': 'add --until period-end',
      '--limit tokens=+-5 --until period-end': "invalid top-up '-5'",
      '--limit tokens=+x --until period-end': 'expected a whole number',
      '--limit bucket=+5 --until period-end': 'needs a fixed-window limit',
      [`--billing-day 3 --until ${END}`]: 'separately',
      '--cancel token': 'the name of a limit',
      '--plan pro --request-id 1': 'without a top-up',
    })) {
      const output = await shop.set(flags);
      expect([output.startsWith('exit'), output]).toEqual([true, expect.stringContaining(advice)]);
    }
    expect(
      await shop.run('customer set shop member=a --limit +5 --until period-end --reason r'),
    ).toContain('set --billing-day first');
    expect(await shop.run('customer list shop')).toBe('no matching customers');
  });

  test('weir diff and a reload report a scheduled plan that the limits file loses', async () => {
    const shop = await start();
    await shop.set('--plan basic --from period-end');
    const renamed = METERED.replace('basic', 'starter');
    expect(
      await shop.run(`diff ${createLimitsDirectory({ 'shop.yaml': renamed })} --for 0`),
    ).toContain('plan basic would lose its effect');
    writeFileSync(join(shop.directory, 'shop.yaml'), renamed);
    await expect.poll(() => shop.run('customer list shop --orphaned')).toContain('acme');
    expect(await shop.sync(await shop.run('customer export shop'))).toContain('1 unchanged');
  });
});
