/** Startup and recovery on a simulated disk. */
import { describe, expect, test } from 'vitest';
import {
  formatSegmentName,
  formatSnapshotName,
  IDENTITY_FILE,
} from '../../../../src/quota/peers/storage/file-names.ts';
import type { StorageOptions } from '../../../../src/quota/peers/storage/raft-storage.ts';
import type { Persist } from '../../../../src/quota/raft/effect.ts';
import { EMPTY_DISK } from '../../../../src/quota/raft/restored-state.ts';
import { deriveSeed } from '../../../support/seeded.ts';
import { SimulatedDisk } from '../../../support/simulated-disk.ts';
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

describe('opening', () => {
  test('returns an empty state and isNew for a new voter', async () => {
    const disk = new SimulatedDisk(1);
    disk.put('lost+found', new Uint8Array());
    expect(await openStorage(disk)).toMatchObject({
      restored: EMPTY_DISK,
      incarnation: 1,
      isNew: true,
      notes: [],
    });
  });

  test('restores the persisted state and increments the incarnation', async () => {
    const disk = new SimulatedDisk(1);
    const snapshot = createTestSnapshot(2, 1);
    await writePersists(disk, [
      createPersist({ entries: entries(1, 4) }),
      createPersist({ term: 2, vote: null, truncateFrom: 4, entries: [entry(4, 2, null)] }),
      createPersist({ term: 3, vote: 'b', snapshot, entries: [entry(5, 3, '')] }),
    ]);
    disk.powerCut();
    const { restored, incarnation, isNew, notes } = await openStorage(disk);
    expect(restored).toEqual({
      term: 3,
      vote: 'b',
      snapshot,
      entries: [entry(3), entry(4, 2, null), entry(5, 3, '')],
    });
    expect([incarnation, isNew, notes]).toEqual([2, false, []]);
  });

  test('starts from scratch if the first start was interrupted', async () => {
    const disk = new SimulatedDisk(1);
    disk.plan = (operation, name) =>
      operation === 'create' && name.startsWith(IDENTITY_FILE) ? 'crash' : null;
    await expectStorageError(openStorage(disk));
    disk.plan = () => null;
    disk.restartProcess();
    expect(disk.names).toContain(LOG);
    expect(await openStorage(disk)).toMatchObject({ isNew: true, incarnation: 1 });
  });

  test('removes temporary files left by a crash', async () => {
    const disk = new SimulatedDisk(1);
    await writePersists(disk, []);
    disk.put(`${formatSnapshotName(5)}.tmp`, new Uint8Array(9));
    await openStorage(disk);
    expect(disk.names).toEqual([IDENTITY_FILE, LOG]);
  });

  test('adopts the term of a snapshot whose record was lost, without a vote', async () => {
    const { disk, storage } = await openOnNewDisk();
    await storage.persist(createPersist({ term: 3, vote: 'a' }));
    disk.plan = (operation, name) =>
      operation === 'write' && name.startsWith('log') ? 'EIO' : null;
    const snapshot = createTestSnapshot(50, 5);
    await expectPersistError(storage, { term: 5, vote: 'b', snapshot, truncateFrom: 1 });
    disk.plan = () => null;
    disk.powerCut();
    const { restored } = await openStorage(disk);
    expect(restored).toEqual({ term: 5, vote: null, snapshot, entries: [] });
  });

  test('permanently deletes entries that conflict with the snapshot', async () => {
    const disk = new SimulatedDisk(1);
    await writePersists(disk, [createPersist({ entries: entries(1, 60) })]);
    const { storage } = await openStorage(disk);
    disk.plan = (operation, name) =>
      operation === 'write' && name.startsWith('log') ? 'EIO' : null;
    const snapshot = createTestSnapshot(50, 5);
    await expectPersistError(storage, { term: 5, snapshot, truncateFrom: 1 });
    disk.plan = () => null;
    disk.powerCut();
    const reopened = await openStorage(disk);
    expect(reopened.restored.entries).toEqual([]);
    await reopened.storage.persist(createPersist({ term: 5, entries: [entry(51, 5)] }));
    disk.powerCut();
    expect((await openStorage(disk)).restored.entries).toEqual([entry(51, 5)]);
  });

  test('discards a torn tail and reports it', async () => {
    const disk = new SimulatedDisk(1);
    await writePersists(disk, [createPersist(), createPersist({ entries: entries(1, 2) })]);
    disk.put(LOG, disk.readBytes(LOG).slice(0, 900));
    const { restored, notes } = await openStorage(disk);
    expect(restored).toMatchObject({ term: 1, entries: [] });
    expect(notes).toEqual([
      `discarded a torn write left by a crash: ${LOG} at byte 52: the file ends within a record`,
    ]);
    disk.restartProcess();
    expect((await openStorage(disk)).notes).toEqual([]);
  });

  test('syncs data that was only in the page cache before returning it', async () => {
    const { disk, storage } = await openOnNewDisk();
    let hasFailed = false;
    disk.plan = (operation) => {
      if (operation !== 'sync' || hasFailed) return null;
      hasFailed = true;
      return 'EIO';
    };
    await expectPersistError(storage, { term: 7, entries: entries(1, 20) });
    disk.restartProcess();
    const { restored } = await openStorage(disk);
    disk.powerCut();
    // Whatever one start restored must still be there at the next.
    expect((await openStorage(disk)).restored).toEqual(restored);
    expect(restored.term).toBe(7);
  });
});

describe('a crash while opening', () => {
  // The process dies between a snapshot's rename and the directory sync. The machine then loses power during the next
  // startup.
  test.each(Array.from({ length: 14 }, (_, i) => i + 1))(
    'at operation %i does not lose a snapshot that the log depends on',
    async (crashOperation) => {
      for (let seed = 1; seed <= 8; seed++) {
        const disk = new SimulatedDisk(deriveSeed(seed));
        const { storage } = await openStorage(disk);
        await storage.persist(createPersist({ entries: entries(1, 2) }));
        let isRenamed = false;
        disk.plan = (operation, name) => {
          if (isRenamed) return 'crash';
          isRenamed = operation === 'rename' && name.startsWith('snapshot');
          return null;
        };
        const snapshot = createTestSnapshot(4);
        await expectPersistError(storage, { snapshot, truncateFrom: 1 });
        disk.restartProcess();
        disk.plan = () => (disk.operations === crashOperation ? 'crash' : null);
        const { storage: next } = await openStorage(disk).catch(() => ({ storage: null }));
        await next?.close();
        disk.powerCut();
        disk.plan = () => null;
        const { restored } = await openStorage(disk);
        const hasSnapshot = restored.snapshot !== null;
        expect(restored.snapshot).toEqual(hasSnapshot ? snapshot : null);
        expect(restored.entries).toEqual(hasSnapshot ? [] : entries(1, 2));
      }
    },
  );
});

describe('opening fails', () => {
  type Corruption = (disk: SimulatedDisk) => void;
  const history: readonly Persist[] = [
    createPersist({ entries: entries(1, 2) }),
    createPersist({ entries: entries(3, 4) }),
    createPersist({ snapshot: createTestSnapshot(4), entries: entries(5, 6) }),
  ];

  const advice = 'an empty directory, never a backup';
  test.each<[string, Corruption, string, string]>([
    [
      'a sealed segment is damaged',
      (disk) => disk.flipBit(formatSegmentName(2), 300),
      'corrupt',
      advice,
    ],
    [
      'a sealed segment is truncated',
      (disk) => disk.put(formatSegmentName(2), disk.readBytes(formatSegmentName(2)).slice(0, 700)),
      'corrupt',
      `${formatSegmentName(2)} at byte 20: the file ends within a record`,
    ],
    [
      'a bit in the last record is flipped',
      (disk) => disk.flipBit(formatSegmentName(3), 500),
      'corrupt',
      `${formatSegmentName(3)} at byte 20: the record fails its checksum`,
    ],
    [
      'a segment is missing',
      (disk) => disk.put(formatSegmentName(2), null),
      'corrupt',
      'records 2 to 2 are missing',
    ],
    [
      'all segments are missing',
      (disk) => [1, 2, 3].forEach((number) => disk.put(formatSegmentName(number), null)),
      'corrupt',
      'the log is missing',
    ],
    [
      'the snapshot and the entries it covers are missing',
      (disk) =>
        [formatSnapshotName(4), LOG, formatSegmentName(2)].forEach((name) => disk.put(name, null)),
      'corrupt',
      'the snapshot that covers entries up to 4 is missing',
    ],
    [
      'the snapshot is damaged and the log no longer covers it',
      (disk) => {
        disk.put(LOG, null);
        disk.flipBit(formatSnapshotName(4), 41);
      },
      'corrupt',
      `${formatSnapshotName(4)} at byte 0: the snapshot that covers entries up to 2 is damaged`,
    ],
    [
      'the identity is missing',
      (disk) => disk.put(IDENTITY_FILE, null),
      'other-identity',
      `${IDENTITY_FILE} at byte 0: the file is missing`,
    ],
    [
      'the identity was changed',
      (disk) => disk.flipBit(IDENTITY_FILE, 40),
      'other-identity',
      IDENTITY_FILE,
    ],
  ])('if %s', async (_name, corrupt, code, message) => {
    const disk = new SimulatedDisk(3);
    await writePersists(disk, history, TINY_SEGMENTS);
    corrupt(disk);
    const before = disk.names.map((name) => [name, disk.readBytes(name)]);
    const error = await expectStorageError(openStorage(disk));
    expect(error.code).toBe(code);
    expect(error.message).toMatch(/^cannot open the Raft storage in \/voter: /);
    expect(error.message).toContain(message);
    expect(error.message).toContain('#replace-a-voters-disk');
    // The files are unchanged and the lock is released.
    expect(disk.names.map((name) => [name, disk.readBytes(name)])).toEqual(before);
    expect((await expectStorageError(openStorage(disk))).code).toBe(code);
  });

  test.each<[Partial<StorageOptions>]>([[{ clusterId: 'd' }], [{ nodeId: 'b' }]])(
    'for a different voter: %o',
    async (other) => {
      const disk = new SimulatedDisk(1);
      await writePersists(disk, [createPersist()]);
      const error = await expectStorageError(openStorage(disk, other));
      expect(error.code).toBe('other-identity');
      expect(error.message).toContain("belongs to voter 'a' of cluster 'c', not to");
    },
  );

  test('if the directory contains unrelated files', async () => {
    const disk = new SimulatedDisk(1);
    disk.put('passwd', new Uint8Array());
    const error = await expectStorageError(openStorage(disk));
    expect(error.code).toBe('other-identity');
    expect(error.message).toContain("contains 'passwd' but no Raft state");
  });

  test('while the directory is locked, but not after it is closed', async () => {
    const { disk, storage } = await openOnNewDisk();
    expect((await expectStorageError(openStorage(disk))).code).toBe('locked');
    await storage.close();
    await storage.close();
    expect((await openStorage(disk)).incarnation).toBe(2);
  });

  test.each([0, -1, 1.5, NaN])('with a segment limit of %d bytes', async (segmentBytesMax) => {
    const disk = new SimulatedDisk(1);
    const error = await expectStorageError(openStorage(disk, { limits: { segmentBytesMax } }));
    expect(error.code).toBe('misuse');
    expect(error.message).toContain('Raft storage limit segmentBytesMax is');
  });

  test('if the records are inconsistent', async () => {
    const disk = new SimulatedDisk(1);
    await writePersists(disk, [createPersist({ term: 5, entries: entries(1, 2) })], TINY_SEGMENTS);
    await writePersists(disk, [createPersist({ term: 5, entries: entries(3, 3) })], TINY_SEGMENTS);
    const other = new SimulatedDisk(1);
    const persists = [createPersist({ entries: entries(1, 1) }), createPersist()];
    await writePersists(other, persists, TINY_SEGMENTS);
    disk.put(formatSegmentName(2), other.readBytes(formatSegmentName(2)));
    expect((await expectStorageError(openStorage(disk))).message).toContain(
      'the term decreases from 5 to 1',
    );
    const gap = new SimulatedDisk(1);
    await writePersists(gap, [createPersist({ entries: entries(1, 6) })], TINY_SEGMENTS);
    await writePersists(gap, [createPersist({ term: 5, entries: entries(7, 7) })], TINY_SEGMENTS);
    disk.put(formatSegmentName(2), gap.readBytes(formatSegmentName(2)));
    expect((await expectStorageError(openStorage(disk))).message).toContain(
      'entry 7 does not follow 2',
    );
  });
});

describe('a corrupt snapshot that the log still covers', () => {
  test('is skipped, reported, and deleted after the next snapshot', async () => {
    const disk = new SimulatedDisk(1);
    await writePersists(disk, [
      createPersist({ entries: entries(1, 3) }),
      createPersist({ snapshot: createTestSnapshot(1) }),
      createPersist({ snapshot: createTestSnapshot(2) }),
    ]);
    disk.flipBit(formatSnapshotName(2), 41);
    const { storage, restored, notes } = await openStorage(disk);
    expect(restored).toMatchObject({ snapshot: createTestSnapshot(1), entries: entries(2, 3) });
    expect(notes).toEqual([
      `ignored a damaged file that is not needed: ${formatSnapshotName(2)} at byte 0: the data fails its checksum`,
    ]);
    await storage.persist(createPersist({ snapshot: createTestSnapshot(3) }));
    await storage.compact(1);
    expect(disk.names).toEqual([IDENTITY_FILE, LOG, formatSnapshotName(1), formatSnapshotName(3)]);
  });
});
