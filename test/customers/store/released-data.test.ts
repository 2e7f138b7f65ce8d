/** The store with the data of earlier releases. Those releases wrote the fixtures, and one has the script of 0.3.0. */
import { readFileSync } from 'node:fs';
import { fileURLToPath } from 'node:url';
import { expect, test } from 'vitest';
import { SnapshotFile } from '../../../src/runtime/snapshot-file.ts';
import { createLimitsDirectory } from '../../config/support.ts';
import { startAdminReplica, startOwnRedis } from '../../support/admin-replica.ts';
import { until } from '../../support/waiting.ts';
import { connect } from './connect.ts';
import { createStore, KEYS, listRecords, setRecords, type Table } from './fixture.ts';

const readFixture = (name: string): string =>
  readFileSync(new URL(`./fixtures/${name}`, import.meta.url), 'utf8');

const FIXTURE = JSON.parse(readFixture('redis-0.3.0.json')) as {
  hash: Table;
  stream: [id: string, fields: string[]][];
  changeScript: string;
};
const STORED = { 'user=acme': '5000/day', 'user=ünï\\,co': '0', 'user=globex': '7' };
const BLOCKED = '{"plan":"pro","blocked":true}';
/** The records that 0.4.0 and 0.5.0 wrote. */
const RECORDED = {
  'user=acme': 'pro starts_on 15',
  'user=globex': BLOCKED,
  'user=a\u2028b': 'monthly=77',
};
const files = { 'shop.yaml': 'domain: shop\ndescriptors: []\n' };

async function start() {
  const { redis, caller } = connect((await startOwnRedis()).port);
  await redis.hset(KEYS.records, FIXTURE.hash);
  for (const [, fields] of FIXTURE.stream) await redis.xadd(KEYS.stream, '*', ...fields);
  const writeAsOld = (table: Table) => {
    const pairs = Object.entries(table).flatMap(([descriptor, text]) => [
      `shop\n${descriptor}`,
      text,
    ]);
    const keys = [KEYS.records, KEYS.stream];
    return redis.eval(FIXTURE.changeScript, 2, ...keys, 200, 'set', 'new-epoch', ...pairs);
  };
  const open = () => createStore(caller);
  /** Returns a replica that starts from the snapshot of another. */
  const restart = async ({ replicator: { copy, intents } }: ReturnType<typeof open>) => {
    const store = open();
    await store.replicator.seed(copy, intents);
    return store;
  };
  return { redis, open, restart, writeAsOld };
}

test.each([true, false])(
  'what 0.3.0 stored opens whole and stays in place (stream: %s)',
  async (hasStream) => {
    const { redis, open } = await start();
    if (!hasStream) await redis.del(KEYS.stream);
    expect(await listRecords(open())).toEqual(STORED);
    expect(await listRecords(open())).toEqual(STORED);
    expect([await redis.hgetall(KEYS.records), await redis.exists(KEYS.details)]).toEqual([
      FIXTURE.hash,
      0,
    ]);
  },
);

test('a record that 0.3.0 wrote after a rollback replaces the whole record', async () => {
  const { open, writeAsOld } = await start();
  await setRecords(open(), { 'user=acme': BLOCKED, 'user=kept': BLOCKED, 'user=gone': BLOCKED });
  await writeAsOld({ 'user=acme': '9', 'user=gone': '' });
  const expected = { ...STORED, 'user=acme': '9', 'user=kept': BLOCKED };
  expect(await listRecords(open())).toEqual(expected);
  expect(await listRecords(open())).toEqual(expected);
});

test('a snapshot is merged with what 0.3.0 wrote to an empty Redis', async () => {
  const { redis, open, restart, writeAsOld } = await start();
  const before = open();
  await setRecords(before, { 'user=kept': BLOCKED });
  await redis.flushall();
  await writeAsOld({ 'user=new': '3' });
  expect(await listRecords(await restart(before))).toEqual({
    ...STORED,
    'user=kept': BLOCKED,
    'user=new': '3',
  });
});

test.each(['0.4.0', '0.5.0'])(
  'the records and history of %s open whole',
  { tags: 'slow' },
  async (release) => {
    const { port: redisPort } = await startOwnRedis();
    const { redis, caller } = connect(redisPort);
    const recording = JSON.parse(readFixture(`redis-${release}.json`)) as Record<
      'records' | 'details',
      Table
    > &
      Record<'stream' | 'history', typeof FIXTURE.stream>;
    for (const key of ['records', 'details'] as const) await redis.hset(KEYS[key], recording[key]);
    for (const key of ['stream', 'history'] as const)
      for (const [id, fields] of recording[key]) await redis.xadd(KEYS[key], id, ...fields);
    expect(await listRecords(createStore(caller))).toEqual(RECORDED);
    const { weir } = await startAdminReplica({ files, redisPort });
    const [, , ...rows] = await weir('history');
    expect(rows.map((row) => /customers?-\w+/.exec(row)?.[0])).toEqual([
      'customer-deleted',
      'customer-set',
      'customer-set',
      'customers-imported',
    ]);
    expect(await redis.xlen(KEYS.stream)).toBe(recording.stream.length);
  },
);

test('a snapshot in which 0.4.0 wrote U+2028 opens whole', async () => {
  const directory = fileURLToPath(new URL('./fixtures', import.meta.url));
  const texts: string[] = [];
  const file = new SnapshotFile(directory, 'line-separator-0.4.0.jsonl');
  expect(await file.read((text) => texts.push(text))).toMatchObject({ count: 3 });
  expect(texts.join('')).toContain('user=a\u2028b\tmonthly=77');
});

test('a snapshot of 0.5.0 restores an empty Redis', { tags: 'slow' }, async () => {
  const { port: redisPort } = await startOwnRedis();
  const snapshot = readFixture('customer-limits-0.5.0.jsonl');
  const env = { SNAPSHOT_DIR: createLimitsDirectory({ 'customer-limits.jsonl': snapshot }) };
  await startAdminReplica({ files, redisPort, env });
  const { redis, caller } = connect(redisPort);
  await until(() => redis.exists(KEYS.records), Boolean);
  expect(await listRecords(createStore(caller))).toEqual(RECORDED);
});
