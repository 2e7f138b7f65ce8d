/** A snapshot returns after many processes have written to an empty Redis. many-writers.test.ts has the exact bounds. */
import { execSync } from 'node:child_process';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { createLimitsDirectory } from '../../config/support.ts';
import { findRunbookCommand } from '../../monitoring/fixes/advice.ts';
import { readRunbooks } from '../../monitoring/shipped.ts';
import { startOwnRedis } from '../../support/admin-replica.ts';
import { parseCommand } from '../../support/docs/commands.ts';
import { connect } from './connect.ts';
import { createStore, createTable, listRecords, setRecords, writeAsFleet } from './fixture.ts';
import { startCustomerReplica } from './replica-process.ts';

const OLD_RECORDS = { ...createTable(49, '7'), 'user=blocked': '{"blocked":true}' };
const DISCARDED = 'discarded customer records';

/** Leaves OLD_RECORDS only in a snapshot. */
async function loseRecords() {
  const { port: redisPort } = await startOwnRedis();
  const { redis, caller } = connect(redisPort);
  await setRecords(createStore(caller), OLD_RECORDS);
  const env = { SNAPSHOT_DIR: createLimitsDirectory() };
  const replica = await startCustomerReplica({ redisPort, env });
  await replica.awaitLimits({ blocked: 0 });
  await replica.service.stop();
  await redis.flushall();
  return { redisPort, caller, env };
}

test('a snapshot restores every record after 33 writers', async () => {
  const { redisPort, caller, env } = await loseRecords();
  const added = await writeAsFleet(caller, 33);

  const returned = await startCustomerReplica({ redisPort, env });

  await expect.poll(() => listRecords(createStore(caller))).toEqual({ ...OLD_RECORDS, ...added });
  await returned.awaitLimits({ blocked: 0, u48: 7, w32: 5 });
  expect(returned.service.child.output).not.toContain(DISCARDED);
});

test('after 513 writers, the log counts the discarded records, and the steps in the runbook restore them', async () => {
  const { redisPort, caller, env } = await loseRecords();
  const lostAt = new Date().toISOString();
  const fleet = await startCustomerReplica({ redisPort });
  await fleet.set('user=u0', '9');
  const added = await writeAsFleet(caller, 512);

  const returned = await startCustomerReplica({ redisPort, env });
  await expect
    .poll(() => returned.service.child.output)
    .toMatch(new RegExp(`${DISCARDED}.*dropped\\W+49\\W+replaced\\W+1\\b`));
  expect(returned.service.child.output).toContain(`savedIn=${env.SNAPSHOT_DIR}/discarded`);
  await returned.service.stop();

  const cwd = createLimitsDirectory();
  const [copyCommand = 'false'] =
    /(?<=`)cp [^`]+/.exec(readRunbooks().get('lost-records') ?? '') ?? [];
  execSync(copyCommand, { cwd, env: { ...process.env, ...env } });
  const separate = await startCustomerReplica({
    redisPort: (await startOwnRedis()).port,
    env: { SNAPSHOT_DIR: join(cwd, 'recovered') },
  });
  const [, ...rows] = await separate.weir('customer', 'export', 'shop');
  const file = join(createLimitsDirectory({ 'backup.csv': rows.join('\n') }), 'backup.csv');
  const command = findRunbookCommand('lost-records', '--as-of');
  const { args } = parseCommand(command.replace('TIME', lostAt).replace('backup.csv', file));
  const [code, ...lines] = await fleet.weir(...args);

  expect(code, lines.join('\n')).toBe(0);
  const expected = { ...OLD_RECORDS, ...added, 'user=u0': '9' };
  expect(await listRecords(createStore(caller))).toEqual(expected);
  await fleet.awaitLimits({ blocked: 0, u0: 9, u48: 7, w511: 5 });
  expect(fleet.service.child.output).not.toContain(DISCARDED);
});

test('100 simultaneous writes all succeed after 100 writers', async () => {
  const { port: redisPort } = await startOwnRedis();
  const { caller } = connect(redisPort);
  const added = await writeAsFleet(caller, 100);
  const replicas = await Promise.all([0, 1].map(() => startCustomerReplica({ redisPort })));
  const blocks = createTable(100, '{"blocked":true}');
  const request = { domain: 'shop', change: { blocked: true }, by: 'ann', reason: 'test' };

  const replies = await Promise.all(
    Object.keys(blocks).map(async (descriptor, index) =>
      replicas[index % 2]?.call('UpdateCustomer', { ...request, descriptor }),
    ),
  );

  expect(replies.filter((reply) => reply?.code !== undefined)).toEqual([]);
  expect(await listRecords(createStore(caller))).toEqual({ ...added, ...blocks });
});
