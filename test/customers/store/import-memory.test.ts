/** Imports on a Redis that evicts counters when it is full. */
import { expect, test } from 'vitest';
import { startOwnRedis } from '../../support/admin-replica.ts';
import { connect } from './connect.ts';
import { createStore, createTable, importRecords, stageImport } from './fixture.ts';

const ROWS = 50_000;
const COUNTERS = 3000;

test('with 1.5× headroom, no import evicts a counter', { tags: 'slow' }, async () => {
  const { redis, caller } = connect((await startOwnRedis()).port);
  const readInfo = async (name: string): Promise<number> =>
    Number(new RegExp(`^${name}:(\\d+)`, 'm').exec(await redis.info())?.[1]);
  const store = createStore(caller);
  const table = createTable(ROWS, 'pro');
  await importRecords(store, table);
  await Promise.all(
    Array.from({ length: COUNTERS }, (_, index) => redis.set(`counter${index}`, 1, 'EX', 86_400)),
  );
  const usedBytes = await readInfo('used_memory');
  await redis.config('SET', 'maxmemory-policy', 'volatile-ttl');
  await redis.config('SET', 'maxmemory', Math.round(1.5 * usedBytes));

  const writes = await readInfo('rdb_changes_since_last_save');
  const commit = await stageImport(store, { ...table, ...createTable(900, 'team') });
  const counts = { added: 0, changed: 900, unchanged: ROWS - 900, removed: 0 };
  expect(await commit({ isDryRun: true, isReplace: true })).toEqual(counts);
  expect(await readInfo('rdb_changes_since_last_save')).toBe(writes);
  expect(await commit({ isReplace: true })).toEqual(counts);

  // More than 1,000 changes need a second copy of the records.
  const refused = await stageImport(store, createTable(2000, 'gold'));
  for (const isDryRun of [true, false])
    await expect(refused({ isDryRun })).rejects.toThrow(/^nothing was changed.*would evict/);
  await redis.config('SET', 'maxmemory', Math.round(2.6 * usedBytes));
  expect(await importRecords(store, createTable(2000, 'gold'))).toMatchObject({ changed: 2000 });
  expect(await readInfo('evicted_keys')).toBe(0);
});
