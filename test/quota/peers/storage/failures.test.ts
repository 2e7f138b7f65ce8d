/** Failures, compaction and size limits of an open storage. */
import { describe, expect, test } from 'vitest';
import {
  formatSegmentName,
  formatSnapshotName,
  IDENTITY_FILE,
} from '../../../../src/quota/peers/storage/file-names.ts';
import type { Persist } from '../../../../src/quota/raft/effect.ts';
import { type Fault, type Operation, SimulatedDisk } from '../../../support/simulated-disk.ts';
import {
  createPersist,
  createTestSnapshot,
  entries,
  entry,
  expectPersistError,
  expectStorageError,
  openOnNewDisk,
  openStorage,
  writePersists,
} from './support/persists.ts';

const LOG = formatSegmentName(1);
/** Puts each record in its own segment. */
const TINY_SEGMENTS = { limits: { segmentBytesMax: 1 } };

describe('failures', () => {
  const failOn = (target: Operation, fault: Fault) => (operation: Operation) =>
    operation === target ? fault : null;

  test.each<[Operation, Fault, string, string]>([
    ['sync', 'EIO', 'io', 'so the voter stopped'],
    ['write', 'EIO', 'io', 'The state of the disk is unknown'],
    ['write', 'ENOSPC', 'disk-full', 'Free some disk space and restart'],
    ['write', 'EROFS', 'not-writable', 'must be writable'],
  ])('rejects all later calls after a %s fails with %s', async (operation, fault, code, advice) => {
    const { disk, storage } = await openOnNewDisk();
    await storage.persist(createPersist());
    disk.plan = failOn(operation, fault);
    const error = await expectPersistError(storage, { entries: entries(1, 1) });
    expect(error.code).toBe(code);
    expect(error.message).toContain(`cannot write the Raft log: ${fault}`);
    expect(error.message).toContain(advice);
    disk.plan = () => null;
    const before = disk.readBytes(LOG);
    expect(await expectPersistError(storage)).toBe(error);
    expect(await expectStorageError(storage.compact(0))).toBe(error);
    expect(disk.readBytes(LOG)).toEqual(before);
    await storage.close();
  });

  test('rejects all later calls after a compaction fails', async () => {
    const { disk, storage } = await openOnNewDisk(TINY_SEGMENTS);
    await storage.persist(createPersist({ entries: entries(1, 1) }));
    await storage.persist(createPersist({ snapshot: createTestSnapshot(1) }));
    disk.plan = failOn('remove', 'EIO');
    expect((await expectStorageError(storage.compact(1))).message).toContain(
      'cannot compact the Raft log: EIO',
    );
    expect((await expectPersistError(storage)).code).toBe('io');
  });

  test('releases the lock if opening fails', async () => {
    const disk = new SimulatedDisk(1);
    for (const operation of ['list', 'create', 'sync', 'rename', 'sync-directory'] as const) {
      disk.plan = failOn(operation, 'EIO');
      const { message, code } = await expectStorageError(openStorage(disk));
      expect(message).toMatch(/^cannot open the Raft storage in \/voter: EIO/);
      expect(code).toBe('io');
    }
    disk.plan = () => null;
    expect((await openStorage(disk)).isNew).toBe(true);
  });

  test('loses no acknowledged data when the disk fills up', async () => {
    const { disk, storage } = await openOnNewDisk();
    disk.capacityBytes = 5_000;
    let acknowledged = 0;
    const fillDisk = async (): Promise<void> => {
      for (let index = 1; ; index++) {
        await storage.persist(createPersist({ entries: entries(index, index) }));
        acknowledged = index;
      }
    };
    expect((await expectStorageError(fillDisk())).code).toBe('disk-full');
    expect(acknowledged).toBeGreaterThan(2);
    disk.powerCut();
    // Startup needs space to rewrite the last segment.
    expect((await expectStorageError(openStorage(disk))).message).toContain('Free some disk space');
    disk.capacityBytes = 50_000;
    disk.restartProcess();
    expect((await openStorage(disk)).restored.entries).toEqual(entries(1, acknowledged));
  });

  test('fails instead of looping if a write makes no progress', async () => {
    const disk = new SimulatedDisk(1).attach();
    const create = disk.create.bind(disk);
    disk.create = async (name) => Object.assign(await create(name), { write: async () => 0 });
    const error = await expectStorageError(openStorage(new SimulatedDisk(1), { disk }));
    expect(error.message).toContain('0 bytes were written and no error was reported');
  });

  test.each<[string, Partial<Persist>]>([
    ['start past the end of the log', { entries: entries(3, 3) }],
    ['overlap the log', { entries: entries(1, 2) }],
    ['have a gap', { entries: [entry(2), entry(4)] }],
    ['leave a gap after a truncation', { truncateFrom: 1, entries: entries(2, 2) }],
  ])('does not write entries that %s', async (_name, invalid) => {
    const { disk, storage } = await openOnNewDisk();
    await storage.persist(createPersist({ entries: entries(1, 1) }));
    const before = disk.readBytes(LOG);
    expect((await expectPersistError(storage, invalid)).code).toBe('misuse');
    expect(disk.readBytes(LOG)).toEqual(before);
  });

  test('rejects concurrent persists, calls after close, and compaction past the snapshot', async () => {
    const { disk, storage } = await openOnNewDisk();
    const first = storage.persist(createPersist());
    expect((await expectPersistError(storage)).message).toContain('another persist is in progress');
    await first;
    await storage.close();
    expect((await expectPersistError(storage)).code).toBe('closed');
    const reopened = (await openStorage(disk)).storage;
    const { code, message } = await expectStorageError(reopened.compact(1));
    expect(code).toBe('misuse');
    expect(message).toContain('cannot compact through index 1: the latest snapshot ends at 0');
  });

  test('waits for an in-flight persist on close', async () => {
    const { disk, storage } = await openOnNewDisk();
    const persist = storage.persist(createPersist({ entries: entries(1, 9) }));
    await storage.close();
    await persist;
    expect((await openStorage(disk)).restored.entries).toHaveLength(9);
  });
});

describe('segments', () => {
  test('roll over when full, and an oversized record gets its own', async () => {
    const disk = new SimulatedDisk(1);
    const limits = { segmentBytesMax: 1500 };
    const batches = [entries(1, 9), entries(10, 10), entries(11, 11), entries(12, 12)];
    const persists = batches.map((batch) => createPersist({ entries: batch }));
    await writePersists(disk, persists, { limits });
    expect(disk.names).toEqual([IDENTITY_FILE, LOG, formatSegmentName(2), formatSegmentName(4)]);
    expect((await openStorage(disk, { limits })).restored.entries).toEqual(entries(1, 12));
  });

  test('are deleted oldest first once a snapshot covers their live entries', async () => {
    const { disk, storage } = await openOnNewDisk(TINY_SEGMENTS);
    await storage.persist(createPersist({ entries: entries(1, 2) }));
    await storage.persist(createPersist({ entries: entries(3, 9) }));
    await storage.persist(createPersist({ truncateFrom: 4, entries: entries(4, 5) }));
    await storage.persist(createPersist({ snapshot: createTestSnapshot(3), term: 2, vote: 'b' }));
    await storage.compact(2);
    expect(disk.names).not.toContain(LOG);
    expect(disk.names).toContain(formatSegmentName(2));
    // Entries 4 to 9 in the second segment were truncated.
    await storage.compact(3);
    expect(disk.names).toEqual([
      IDENTITY_FILE,
      formatSegmentName(3),
      formatSegmentName(4),
      formatSnapshotName(3),
    ]);
    disk.powerCut();
    const { restored } = await openStorage(disk, TINY_SEGMENTS);
    expect(restored).toMatchObject({ term: 2, vote: 'b', entries: entries(4, 5) });
  });

  test('keep the term and vote in the previous segment while the last one is empty', async () => {
    const disk = new SimulatedDisk(1);
    const persists = [createPersist({ term: 4 }), createPersist({ term: 5 })];
    await writePersists(disk, persists, TINY_SEGMENTS);
    disk.put(formatSegmentName(2), new Uint8Array(2000));
    for (let i = 0; i < 2; i++) {
      const { storage, restored } = await openStorage(disk, TINY_SEGMENTS);
      expect(restored.term).toBe(4);
      await storage.close();
    }
  });

  test('are compacted along with all but the last two snapshots', async () => {
    const { disk, storage } = await openOnNewDisk();
    await storage.persist(createPersist({ entries: entries(1, 4) }));
    for (const index of [1, 2, 3, 3]) {
      await storage.persist(createPersist({ snapshot: createTestSnapshot(index) }));
      await storage.compact(index);
    }
    expect(disk.names).toEqual([IDENTITY_FILE, LOG, formatSnapshotName(2), formatSnapshotName(3)]);
  });
});

describe('size limits', () => {
  test('rejects a record larger than recordBytesMax', async () => {
    const { storage } = await openOnNewDisk({ limits: { recordBytesMax: 1000 } });
    await storage.persist(createPersist({ entries: entries(1, 1) }));
    const error = await expectPersistError(storage, { entries: entries(2, 3) });
    expect(error.code).toBe('too-large');
    expect(error.message).toMatch(/a log record of \d+ bytes: the limit is 1000/);
  });

  test('compacts a directory full of truncated entries at the next start', async () => {
    const disk = new SimulatedDisk(1);
    const limits = { segmentBytesMax: 2_000, directoryBytesMax: 20_000 };
    const fillDisk = async (): Promise<void> => {
      const { storage } = await openStorage(disk, { limits });
      await storage.persist(createPersist({ truncateFrom: 1, entries: entries(1, 1) }));
      for (;;) await storage.persist(createPersist({ truncateFrom: 2, entries: entries(2, 3) }));
    };
    for (let i = 0; i < 3; i++) {
      const error = await expectStorageError(fillDisk());
      expect(error.code).toBe('too-large');
      expect(error.message).toContain('would exceed its limit of 20000 bytes');
      disk.restartProcess();
    }
    const { restored } = await openStorage(disk, { limits });
    expect(restored.entries).toEqual(entries(1, 3));
    const bytes = disk.names.reduce((sum, name) => sum + disk.readBytes(name).length, 0);
    expect(bytes).toBeLessThan(6_000);
  });
});
