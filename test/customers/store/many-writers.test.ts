/** Customer records in a fleet in which more than 32 processes write. */
import { expect, test } from 'vitest';
import { formatWriteId } from '../../../src/customers/replication/version-vector.ts';
import { type Copy, EMPTY_COPY } from '../../../src/customers/store/copy.ts';
import { mergeCopies } from '../../../src/customers/store/merge-copies.ts';
import { formatRecordName } from '../../../src/customers/store/record-bucket.ts';
import { addRecordWrite } from '../../../src/customers/store/record-vector.ts';
import type { Discarded } from '../../../src/customers/store/recovery.ts';
import { startOwnRedis } from '../../support/admin-replica.ts';
import { connect } from './connect.ts';
import { createStore, createTable, listRecords, setRecords, writeAsFleet } from './fixture.ts';

const HOUR_US = 3_600_000_000;

async function addRecord(copy: Copy, writer: string, timeUs: number): Promise<Copy> {
  const writeId = formatWriteId(timeUs, writer);
  const name = formatRecordName('shop', `user=${writer}`);
  const records = await copy.records.apply([{ name, text: 'pro', writeId }]);
  return { records, vector: addRecordWrite(copy.vector, writeId), lost: null };
}

test.each([
  { writers: 32, hours: 1000, restored: 1 },
  { writers: 33, hours: 23, restored: 1 },
  { writers: 33, hours: 25, restored: 0 },
  { writers: 512, hours: 23, restored: 1 },
  { writers: 513, hours: 23, restored: 0 },
])(
  'after $writers writers in $hours hours, a returning copy restores $restored of 1 record',
  async ({ writers, hours, restored }) => {
    const backup = await addRecord(EMPTY_COPY, 'old', 1);
    let stored = await addRecord(EMPTY_COPY, 'first', 2);
    for (let index = 1; index < writers; index += 1)
      stored = await addRecord(stored, `w${index}`, hours * HOUR_US + index);

    const merged = await mergeCopies(
      backup,
      stored,
      () => [],
      () => {},
    );

    expect(merged.records.count).toBe(writers + restored);
  },
);

test('a stale copy revives no deleted record after 40 writers, and reports nothing', async () => {
  const { caller } = connect((await startOwnRedis()).port);
  const first = createStore(caller);
  await setRecords(first, createTable(5, 'pro'));
  const reports: Discarded[] = [];
  const returning = createStore(caller, {
    onDiscarded: async (report) => void reports.push(report),
  });
  await returning.replicator.seed(first.replicator.copy, first.replicator.intents);
  await setRecords(first, createTable(5, ''));
  const added = await writeAsFleet(caller, 40);

  expect(await listRecords(returning)).toEqual(added);
  expect([returning.replicator.recovery, reports]).toEqual([undefined, []]);
});
