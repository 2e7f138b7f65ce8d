/** The store with data and writes of 0.3.0. The fixture holds the keys that 0.3.0 wrote, and the script it writes with. */
import { readFileSync } from 'node:fs';
import { expect, test } from 'vitest';
import { startOwnRedis } from '../../support/admin-replica.ts';
import { connect } from './connect.ts';
import { createStore, KEYS, listRecords, setRecords, type Table } from './rig.ts';

const FIXTURE = JSON.parse(
  readFileSync(new URL('./fixtures/redis-0.3.0.json', import.meta.url), 'utf8'),
) as {
  hash: Table;
  stream: [id: string, fields: string[]][];
  changeScript: string;
};
const STORED = { 'user=acme': '5000/day', 'user=ünï\\,co': '0', 'user=globex': '7' };
const BLOCKED = '{"plan":"pro","blocked":true}';

async function start() {
  const { redis, caller } = connect((await startOwnRedis()).port);
  await redis.hset(KEYS.records, FIXTURE.hash);
  for (const [, fields] of FIXTURE.stream) await redis.xadd(KEYS.stream, '*', ...fields);
  const writeAsOld = (table: Table) => {
    const pairs = Object.entries(table).flatMap(([descriptor, text]) => [
      `shop\n${descriptor}`,
      text,
    ]);
    return redis.eval(
      FIXTURE.changeScript,
      2,
      KEYS.records,
      KEYS.stream,
      200,
      'set',
      'new-epoch',
      ...pairs,
    );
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

test.each(['running', 'starting'])(
  'a %s replica lets a write of 0.3.0 replace the whole record',
  async (state) => {
    const { open, writeAsOld } = await start();
    const running = open();
    await setRecords(running, { 'user=acme': BLOCKED, 'user=kept': BLOCKED, 'user=gone': BLOCKED });
    await writeAsOld({ 'user=acme': '9', 'user=gone': '' });
    const expected = { ...STORED, 'user=acme': '9', 'user=kept': BLOCKED };
    expect(await listRecords(state === 'running' ? running : open())).toEqual(expected);
    expect(await listRecords(open())).toEqual(expected);
  },
);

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
