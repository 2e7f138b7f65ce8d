/** The usage journal over many periods, and the writes that must not distort its totals. */
import { expect, onTestFinished, test, vi } from 'vitest';
import { RedisSource } from '../../../src/customers/usage/redis-source.ts';
import * as warmUp from '../../../src/service/startup/warm-up.ts';
import { describeWithMovedClock } from '../../support/programs.ts';
import { until } from '../../support/waiting.ts';
import { connect } from '../store/connect.ts';
import { JOURNAL_KEY } from './faulty-redis.ts';
import { startClock, startUsageReplica } from './fixture.ts';

const RULES = `
  - { key: customer, rate_limit: { name: monthly, unit: month, starts_on: day, requests_per_unit: 10, keep_periods: 2 } }
  - { key: team, rate_limit: { name: teams, unit: month, starts_on: 1, requests_per_unit: 10, keep_periods: 2 } }
`;
const ANN = 'ann allowed=1 rejected=0 refunded=0 limit=10';

describeWithMovedClock('the usage journal', (faketime) => {
  async function setUp(rules = RULES) {
    const clock = await startClock(faketime);
    const replica = await startUsageReplica(rules, { redisPort: clock.redisPort });
    const { redis } = connect(clock.redisPort as number);
    /** Waits until the journal has everything that was recorded before. */
    const moveTo = async (time: string): Promise<void> => {
      clock.moveTo(time);
      await replica.flush();
      await until(
        () => redis.hget(JOURNAL_KEY, 'state'),
        (text) => JSON.parse(text ?? '{}').at === Date.parse(time),
      );
    };
    /** Leaves what a process leaves that crashes at this time. */
    const crash = (time: string) =>
      redis.hset(JOURNAL_KEY, `process ${time}`, `[${Date.parse(time)},${Date.parse(time)},1,0]`);
    return { ...replica, redis, moveTo, crash, redisPort: clock.redisPort };
  }

  test('a gap marks only the periods that it overlaps, by billing day', async () => {
    const { spend, moveTo, crash, listRows, weir } = await setUp();
    await moveTo('2028-03-20');
    await spend('customer=ann,day=1', 1);
    await spend('customer=bob,day=15', 1);
    await moveTo('2028-04-10');
    await crash('2028-04-10');
    await moveTo('2028-04-10T00:00:05Z');
    await moveTo('2028-04-20');
    expect(await listRows('2028-03')).toEqual([
      ANN,
      `${ANN.replace('ann', 'bob')} unflushed_hits`,
      'listing: unflushed_hits',
    ]);
    expect(await listRows('2028-02', 'teams')).toEqual(['listing: partial_period']);
    expect(await listRows('2028-03', 'teams')).toEqual([]);
    expect((await weir('usage', 'shop', '--limit', 'teams')).join()).toContain(
      'note unflushed_hits (from 2028-04-09T23:59:57Z until 2028-04-10T00:00:05Z)',
    );
  });

  test.each([
    { source: 'record', startsOn: '1', ann: 'customer=ann' },
    { source: 'requests', startsOn: 'day', ann: 'customer=ann,day=15' },
  ])("--customer considers only the periods of the $source's billing day", async (row) => {
    const rules = `  - { key: customer, rate_limit: { name: monthly, unit: month, starts_on: ${row.startsOn}, requests_per_unit: 10, keep_periods: 3 } }\ncustomer_key: customer\n`;
    const { spend, moveTo, crash, weir, redis } = await setUp(rules);
    const runStrict = async (customer: string): Promise<string> =>
      (
        await weir(...`usage shop --customer ${customer} --period previous --strict`.split(' '))
      ).join();
    if (row.source === 'record')
      await weir(...'customer set shop customer=ann --billing-day 15 --reason test'.split(' '));
    const spendOn = async (date: string): Promise<void> => {
      await moveTo(date);
      await spend(row.ann, 1);
      await spend('customer=bob', 1);
    };
    await spendOn('2028-02-21');
    await spendOn('2028-03-20');
    await crash('2028-04-05');
    await moveTo('2028-04-05T00:00:05Z');
    await spendOn('2028-04-16');
    expect(await runStrict('ann')).toMatch(/^1,.*unflushed_hits \(from 2028-04-04/);
    expect(await runStrict('bob')).toMatch(/^0,/);
    await moveTo('2028-05-16');
    expect(await runStrict('ann')).toMatch(/^0,/);
    expect(await runStrict('bob')).toMatch(/^1,.*unflushed_hits \(from 2028-04-04/);
    expect(await runStrict('nobody')).toMatch(/^1,.*unflushed_hits/);
    await redis.del(await redis.keys('usage,allowed,*=bob'));
    // Without a record, the lost counter could have been Ann's, with another billing day.
    expect(await runStrict('ann')).toMatch(row.source === 'record' ? /^0,/ : /^1,.*data_loss/);
    await redis.del(await redis.keys('usage,allowed,*=ann'));
    expect(await runStrict('ann')).toMatch(/^1,.*data_loss/);
  });

  test('--accept with a bound passes only a loss of known size within it', async () => {
    const { spend, moveTo, weir, redis } = await setUp();
    const runStrict = async (accept: string) => {
      const args = `usage shop --limit teams --period previous --strict --accept ${accept}`;
      const [code, ...lines] = await weir(...args.split(' '));
      return code === 0 ? 'passed' : `${code} ${lines.find((line) => line.includes('--accept'))}`;
    };
    await moveTo('2028-03-20');
    await spend('team=red', 7);
    await moveTo('2028-04-20');
    await redis.del(await redis.keys('usage,allowed,*=red'));
    expect(await runStrict('late_refund')).toMatch(/^1 .*add --accept data_loss=7$/);
    expect(await runStrict('data_loss=7')).toBe('passed');
    expect(await runStrict('data_loss=6')).toMatch(/^1 .*\(7 hits, but at most 6 are accepted\)/);
    for (const bound of ['', '-1', '1e3', '7=7'])
      expect(await runStrict(`data_loss=${bound}`)).toMatch(/^2 .*expected a number of hits/);
    for (const list of ['data_loss=6,data_loss', 'data_loss=6 --accept data_loss=7'])
      expect(await runStrict(list)).toMatch(/^2 .*data_loss is already listed/);
    expect(await runStrict('data_loss,data_loss,unread_responses=0')).toBe('passed');
    await redis.hset(JOURNAL_KEY, 'data_loss emptied', `[0,${Date.parse('2028-03-25')},0,0]`);
    expect(await runStrict('data_loss=1000')).toMatch(/^1 .*unknown number.*--accept data_loss$/);
    expect(await runStrict('data_loss')).toBe('passed');
  });

  test('a missing counter marks only its own limit and period, and a long value is not missing', async () => {
    const { spend, moveTo, listRows, weir, redis } = await setUp();
    await moveTo('2028-03-20');
    await spend('customer=ann', 1);
    await spend(`customer=${'x'.repeat(2000)}`, 1);
    await spend('team=red', 7);
    await moveTo('2028-04-20');
    await redis.del(await redis.keys('usage,allowed,*=red'));
    expect([await listRows('previous'), await listRows('current', 'teams')]).toEqual([[ANN], []]);
    expect(
      (await weir(...'usage shop --limit teams --period previous --strict'.split(' '))).join(),
    ).toMatch(/^1,.*note data_loss \(7 hits\)/);
  });

  test('Redis stops growing after the kept periods, even with a crash in each', async () => {
    const { spend, moveTo, crash, redis } = await setUp();
    for (let month = 0; month < 18; month += 1) {
      const time = new Date(Date.UTC(2028, 2 + month, 20)).toISOString();
      await moveTo(time);
      await spend('customer=ann', 1);
      await crash(time);
    }
    // The state, this process, 3 totals and the crashes of 5 months.
    expect(await redis.hlen(JOURNAL_KEY)).toBeLessThanOrEqual(10);
    expect(await redis.keys('usage,allowed,*')).toHaveLength(3);
  });

  test('the expired rows of a limit that keeps fewer periods are not missing', async () => {
    const { spend, moveTo, listRows, redis } = await setUp(`${RULES}
  - { key: customer, value: ann, rate_limit: { name: longer, unit: month, starts_on: day, requests_per_unit: 10, keep_periods: 6 } }`);
    await moveTo('2028-03-20');
    await spend('customer=ann', 1);
    await spend('customer=bob', 1);
    await moveTo('2028-07-20');
    expect(await listRows('2028-03', 'longer')).toEqual([ANN]);
    await redis.del(await redis.keys('usage,allowed,*'));
    expect(await listRows('2028-03', 'longer')).toEqual(['listing: data_loss']);
  });

  test("a deployment with short periods keeps the gaps of another deployment's periods", async () => {
    const { moveTo, crash, redisPort } = await setUp(
      '  - { key: ip, rate_limit: { unit: hour, requests_per_unit: 10, keep_periods: 1 } }',
    );
    await (await startUsageReplica(RULES, { redisPort })).stop();
    await crash('2028-03-10');
    await moveTo('2028-03-11');
    await moveTo('2028-04-02');
    const { listRows } = await startUsageReplica(RULES, { redisPort });
    expect(await listRows('2028-03')).toEqual(['listing: unflushed_hits']);
  });

  test('a process joins after its warm-up, so that an earlier kill leaves no gap', async () => {
    const { stop, redis, redisPort } = await setUp();
    await stop();
    const hasJoined: boolean[] = [];
    const observe = async (): Promise<void> => {
      hasJoined.push((await redis.hkeys(JOURNAL_KEY)).some((field) => field.startsWith('process')));
    };
    const spy = vi.spyOn(warmUp, 'warmUpOnce').mockImplementation(observe);
    onTestFinished(() => spy.mockRestore());
    await startUsageReplica(RULES, { redisPort });
    await observe();
    expect(hasJoined).toEqual([false, true]);
  });

  test('crashes do not grow a full journal', async () => {
    const { moveTo, redis } = await setUp();
    await redis.eval(
      "for n = 1, 51000 do redis.call('HSET', KEYS[1], 'process ' .. n, '[1,1,1,0]') end",
      1,
      JOURNAL_KEY,
    );
    await moveTo('2028-03-11');
    expect(await redis.hlen(JOURNAL_KEY)).toBeLessThan(51_000);
    expect(await redis.hexists(JOURNAL_KEY, 'unverified full')).toBe(1);
  });

  test.each([
    { name: 'an upgrade', deleted: 'weir:usage-*', march: [ANN] },
    { name: 'an emptied Redis', deleted: '*', march: ['listing: partial_period'] },
  ])(
    'recognizes $name although requests and another replica overtake the scan',
    async ({ deleted, march }) => {
      const { spend, moveTo, stop, redis, redisPort } = await setUp();
      await moveTo('2028-03-20');
      await spend('customer=ann', 1);
      await moveTo('2028-04-20');
      await stop();
      await redis.del(await redis.keys(deleted));
      const overtaken = Promise.withResolvers<void>();
      const scan = vi.spyOn(RedisSource.prototype, 'scan').mockImplementationOnce(async function (
        this: RedisSource,
        ...args
      ) {
        await overtaken.promise;
        return this.scan(...args);
      });
      onTestFinished(() => scan.mockRestore());
      const first = await startUsageReplica(RULES, { redisPort });
      await until(() => scan.mock.calls.length, Boolean);
      await first.spend('customer=ann', 1);
      await startUsageReplica(RULES, { redisPort });
      overtaken.resolve();
      await until(
        () => redis.hkeys(JOURNAL_KEY),
        (fields) => fields.filter((field) => field.startsWith('process')).length === 2,
      );
      expect(await first.listRows('2028-03')).toEqual(march);
      expect(await first.listRows('current')).not.toContain('listing: data_loss');
    },
  );

  test('a Redis user without access to the journal gets a note and a problem', async () => {
    const { listRows, redis, metrics } = await setUp();
    await redis.acl('SETUSER', 'default', '-@hash');
    expect(await listRows('current')).toEqual(['listing: unverified']);
    await until(metrics, (text) => /^weir_problem\{.*usage_unverified.* 1$/m.test(text));
  });
});
