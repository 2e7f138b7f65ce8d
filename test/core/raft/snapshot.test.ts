/** Snapshots: Raft thesis, 5.1. */
import { describe, expect, test } from 'vitest';
import { computeEntryBytes } from '../../../src/core/raft/log-entry.ts';
import type { SnapshotChunk } from '../../../src/core/raft/message.ts';
import type { RaftLimits } from '../../../src/core/raft/options.ts';
import { createSnapshot, type Snapshot } from '../../../src/core/raft/snapshot.ts';
import { entries, entry, filterBodies, Rig, type RigOptions, T } from './support/rig.ts';
import { formatLog } from './support/test-cluster.ts';

const bytes = new TextEncoder().encode('["a","b","c"]');
const snapshot = createSnapshot({ index: 5, term: 2 }, bytes);

function chunk(from: number, to: number, source: Snapshot = snapshot): SnapshotChunk {
  const part = source.bytes.subarray(from, to);
  return { kind: 'snapshot-chunk', snapshot: source.meta, offset: from, bytes: part, round: 3 };
}

test("uses zlib's CRC-32, for compatibility with directories from earlier releases", () => {
  const { meta } = createSnapshot({ index: 1, term: 1 }, new TextEncoder().encode('123456789'));
  expect(meta.checksum).toBe(0xcbf43926);
});

describe('receiving a snapshot', () => {
  test('acknowledges each chunk with the number of bytes received', () => {
    const rig = new Rig();
    const [first] = rig.receive('2', 2, chunk(0, 8));
    expect(first?.body).toMatchObject({ kind: 'snapshot-reply', received: 8, round: 3 });
    const [last] = rig.receive('2', 2, chunk(8, 13));
    expect(last?.body).toMatchObject({ kind: 'append-reply', isMatch: true, match: 5, round: 3 });
  });

  test('treats a chunk as a heartbeat', () => {
    const rig = new Rig();
    rig.wait(T - 1);
    rig.receive('2', 2, chunk(0, 8));
    expect(rig.node.leader).toBe('2');
    expect(rig.wait(T - 1)).toEqual([]);
  });

  test('installs the snapshot only once it is durable', () => {
    const rig = new Rig({ disk: { term: 1, entries: entries(1, 1) } });
    rig.cluster.host('1').isDiskFast = false;
    expect(rig.receive('2', 2, chunk(0, 13))).toEqual([]);
    expect(rig.effects('persist')).toMatchObject([
      { snapshot: { meta: { index: 5 } }, truncateFrom: 1 },
    ]);
    expect(rig.effects('install-snapshot')).toEqual([]);
    expect(rig.node).toMatchObject({ commit: 5, applied: 0 });
    rig.capture(() => rig.cluster.persist('1'));
    expect(rig.effects('install-snapshot')).toMatchObject([{ snapshot: { meta: { index: 5 } } }]);
    expect(rig.effects('compact')).toEqual([{ kind: 'compact', through: 5 }]);
    expect(rig.node).toMatchObject({ applied: 5, snapshot: { meta: { index: 5 } } });
    expect(formatLog(rig.node)).toBe('(5/2)');
    expect(rig.cluster.host('1').stateMachine).toEqual(['a', 'b', 'c']);
  });

  test('applies entries that arrive during the write after the snapshot', () => {
    const rig = new Rig();
    rig.cluster.host('1').isDiskFast = false;
    rig.receive('2', 2, chunk(0, 13));
    rig.append('2', 2, { prev: { index: 5, term: 2 }, entries: [entry(6, 2, 'd')], commit: 6 });
    rig.capture(() => rig.cluster.persist('1'));
    rig.capture(() => rig.cluster.persist('1'));
    expect(rig.cluster.host('1').stateMachine).toEqual(['a', 'b', 'c', 'd']);
  });

  test.each([
    ['ignores an out-of-order chunk', [chunk(0, 4), chunk(8, 13)], 4],
    ['ignores a duplicate chunk', [chunk(0, 4), chunk(0, 4)], 4],
    [
      'starts over for a different snapshot',
      [chunk(0, 8), chunk(0, 4, createSnapshot({ index: 6, term: 2 }, bytes))],
      4,
    ],
  ])('%s', (_name, chunks, received) => {
    const rig = new Rig();
    const [reply] = chunks.map((message) => rig.receive('2', 2, message)).at(-1) ?? [];
    expect(reply?.body).toMatchObject({ kind: 'snapshot-reply', received });
  });

  test('starts over and reports a reason if the checksum does not match', () => {
    const rig = new Rig();
    const corrupt = { ...chunk(0, 13), bytes: new Uint8Array(13) };
    const [reply] = rig.receive('2', 2, corrupt);
    expect(reply?.body).toMatchObject({ kind: 'snapshot-reply', received: 0 });
    expect(rig.effects('dropped')).toMatchObject([{ reason: 'snapshot-corrupt' }]);
    expect(rig.node.log.base.index).toBe(0);
    rig.receive('2', 2, chunk(0, 13));
    expect(rig.node.log.base.index).toBe(5);
  });

  test('drops a snapshot larger than snapshotBytesMax', () => {
    const rig = new Rig({ limits: { snapshotBytesMax: 12 } });
    expect(rig.receive('2', 2, chunk(0, 8))).toEqual([]);
    expect(rig.effects('dropped')).toMatchObject([{ reason: 'snapshot-too-large' }]);
  });

  test('only advances the commit index if the log already covers the snapshot', () => {
    const rig = new Rig({ disk: { term: 2, entries: entries(1, 1, 1, 1, 2, 2) } });
    const [reply] = rig.receive('2', 2, chunk(0, 8));
    expect(reply?.body).toMatchObject({ isMatch: true, match: 5 });
    expect(rig.node.commit).toBe(5);
    expect(formatLog(rig.node)).toContain('6/2');
    const older = createSnapshot({ index: 2, term: 1 }, bytes);
    expect(rig.receive('2', 2, chunk(0, 8, older))[0]?.body).toMatchObject({ match: 5 });
  });

  test('accepts an empty snapshot', () => {
    const rig = new Rig();
    const empty = createSnapshot({ index: 5, term: 2 }, new Uint8Array());
    expect(rig.receive('2', 2, chunk(0, 0, empty))[0]?.body).toMatchObject({ match: 5 });
  });
});

describe('creating a snapshot', () => {
  const createFollower = (options: RigOptions = {}): Rig => {
    const rig = new Rig(options);
    rig.append('2', 1, { entries: entries(1, 1, 1, 1), commit: 3 });
    return rig;
  };

  test('compacts the log once the snapshot is durable', () => {
    const rig = createFollower();
    rig.cluster.host('1').isDiskFast = false;
    rig.capture(() => rig.cluster.snapshot('1'));
    expect(rig.effects('persist')).toMatchObject([{ snapshot: { meta: { index: 3, term: 1 } } }]);
    expect(rig.node.log.base.index).toBe(0);
    rig.capture(() => rig.cluster.persist('1'));
    expect(rig.effects('compact')).toEqual([{ kind: 'compact', through: 3 }]);
    expect(formatLog(rig.node)).toBe('(3/1) 4/14');
    expect(rig.effects('install-snapshot')).toEqual([]);
  });

  test.each([
    ['of unapplied entries', 4, 1, 'out-of-range'],
    ['at index 0', 0, 1, 'out-of-range'],
    ['that is too large', 3, 9, 'too-large'],
  ])('rejects a snapshot %s', (_name, index, size, reason) => {
    const rig = createFollower({ limits: { snapshotBytesMax: 8 } });
    const input = { kind: 'snapshot-created', index, bytes: new Uint8Array(size) } as const;
    rig.capture(() => rig.cluster.input('1', input));
    expect(rig.effects('refused')).toMatchObject([
      { request: 'snapshot-created', id: index, reason },
    ]);
  });

  test('rejects a snapshot older than one being persisted', () => {
    const rig = createFollower();
    rig.cluster.host('1').isDiskFast = false;
    rig.cluster.snapshot('1');
    const input = { kind: 'snapshot-created', index: 2, bytes: new Uint8Array(1) } as const;
    rig.capture(() => rig.cluster.input('1', input));
    expect(rig.effects('refused')).toMatchObject([{ reason: 'out-of-range' }]);
  });
});

describe('creating a snapshot while receiving another', () => {
  test('compacts storage only up to the durable snapshot', () => {
    const rig = new Rig();
    rig.append('2', 1, { entries: entries(1, 1, 1, 1), commit: 3 });
    rig.cluster.host('1').isDiskFast = false;
    rig.cluster.snapshot('1');
    rig.receive('2', 2, chunk(0, 13));
    rig.capture(() => rig.cluster.persist('1'));
    expect(rig.effects('compact')).toEqual([{ kind: 'compact', through: 3 }]);
    rig.cluster.crash('1');
    rig.cluster.restart('1');
    expect(formatLog(rig.node)).toBe('(3/1) 4/14');
  });
});

describe('sending a snapshot', () => {
  const limits = { chunkBytesMax: 8 };
  /** Creates a leader whose whole log is in a 13-byte snapshot, and a follower with an empty log. */
  const createSendingLeader = (overrides: Partial<RaftLimits> = {}): Rig => {
    const rig = new Rig({ limits: { ...limits, ...overrides }, disk: { term: 2, snapshot } });
    rig.elect();
    const conflict = { index: 1, term: null };
    rig.receive('2', 3, { kind: 'append-reply', isMatch: false, prevIndex: 5, conflict, round: 1 });
    return rig;
  };
  const ackChunk = (rig: Rig, received: number, meta = snapshot.meta) =>
    filterBodies(
      rig.receive('2', 3, { kind: 'snapshot-reply', snapshot: meta, received, round: 1 }),
      'snapshot-chunk',
    );

  test('starts when the follower needs compacted entries', () => {
    const rig = createSendingLeader();
    expect(filterBodies(rig.cluster.network, 'snapshot-chunk')).toMatchObject([{ offset: 0 }]);
  });

  test("continues from the follower's offset and ignores stale replies", () => {
    const rig = createSendingLeader();
    expect(ackChunk(rig, 8)).toMatchObject([{ offset: 8, bytes: { length: 5 } }]);
    expect(ackChunk(rig, 8)).toEqual([]);
    expect(ackChunk(rig, 4)).toEqual([]);
    expect(ackChunk(rig, 13, { ...snapshot.meta, index: 4 })).toEqual([]);
  });

  test('resends the chunk on each heartbeat, and starts over if the follower does', () => {
    const rig = createSendingLeader();
    ackChunk(rig, 8);
    expect(filterBodies(rig.wait(T / 10), 'snapshot-chunk', '2')).toMatchObject([{ offset: 8 }]);
    expect(ackChunk(rig, 0)).toEqual([]);
    expect(filterBodies(rig.wait(T / 10), 'snapshot-chunk', '2')).toMatchObject([{ offset: 0 }]);
  });

  test('resumes appends once the follower has the snapshot', () => {
    const rig = createSendingLeader();
    expect(filterBodies(rig.match('2', 2), 'append', '2')).toEqual([]);
    expect(filterBodies(rig.match('2', 5), 'append', '2')).toMatchObject([{ prev: { index: 5 } }]);
    expect(ackChunk(rig, 13)).toEqual([]);
  });

  test('ignores the rejection of an earlier append', () => {
    const rig = createSendingLeader();
    const conflict = { index: 1, term: null };
    const body = {
      kind: 'append-reply',
      isMatch: false,
      prevIndex: 5,
      conflict,
      round: 1,
    } as const;
    expect(rig.receive('2', 3, body)).toEqual([]);
  });

  test('does not send newly proposed entries meanwhile', () => {
    const rig = createSendingLeader();
    expect(
      filterBodies(
        rig.capture(() => rig.cluster.propose('1', 'a')),
        'append',
        '2',
      ),
    ).toEqual([]);
  });

  test('finishes the current snapshot even if a newer one exists', () => {
    const rig = createSendingLeader();
    rig.match('3', 6);
    rig.cluster.snapshot('1');
    expect(rig.node.snapshot?.meta.index).toBe(6);
    expect(ackChunk(rig, 8)).toMatchObject([{ snapshot: { index: 5 }, offset: 8 }]);
  });

  test('keeps the entries after the snapshot so that the follower can catch up', () => {
    const rig = createSendingLeader();
    rig.match('3', 6);
    rig.cluster.snapshot('1');
    expect(formatLog(rig.node)).toBe('(5/2) 6/3');
    expect(filterBodies(rig.match('2', 5), 'append', '2')).toMatchObject([
      { entries: [{ index: 6 }] },
    ]);
  });

  test('does not keep those entries for an unresponsive follower', () => {
    const rig = createSendingLeader();
    for (let round = 2; round <= 12; round++) {
      rig.wait(T / 10);
      rig.match('3', 6, round);
    }
    rig.cluster.snapshot('1');
    expect(formatLog(rig.node)).toBe('(6/3)');
  });

  test('does not keep those entries once the log is half full', () => {
    const rig = createSendingLeader({ logBytesMax: computeEntryBytes(entry(6, 3, null)) });
    rig.match('3', 6);
    rig.cluster.snapshot('1');
    expect(formatLog(rig.node)).toBe('(6/3)');
  });
});
