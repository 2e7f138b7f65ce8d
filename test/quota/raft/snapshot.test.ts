/** Snapshots: Raft thesis, 5.1. */
import { describe, expect, test } from 'vitest';
import { computeEntryBytes } from '../../../src/quota/raft/log-entry.ts';
import type { SnapshotChunk } from '../../../src/quota/raft/message.ts';
import type { RaftLimits } from '../../../src/quota/raft/options.ts';
import { createSnapshot, type Snapshot } from '../../../src/quota/raft/snapshot.ts';
import {
  createLeader,
  entries,
  entry,
  Fixture,
  type FixtureOptions,
  filterBodies,
  T,
} from './support/fixture.ts';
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
    const fixture = new Fixture({ limits: { snapshotBytesMax: bytes.length } });
    const [first] = fixture.receive('2', 2, chunk(0, 8));
    expect(first?.body).toMatchObject({ kind: 'snapshot-reply', received: 8, round: 3 });
    const [last] = fixture.receive('2', 2, chunk(8, 13));
    expect(last?.body).toMatchObject({ kind: 'append-reply', isMatch: true, match: 5, round: 3 });
  });

  test('treats a chunk as a heartbeat', () => {
    const fixture = new Fixture();
    fixture.wait(T - 1);
    fixture.receive('2', 2, chunk(0, 8));
    expect(fixture.node.leader).toBe('2');
    expect(fixture.wait(T - 1)).toEqual([]);
  });

  test('installs the snapshot only once it is durable', () => {
    const fixture = new Fixture({ disk: { term: 1, entries: entries(1, 1) } });
    fixture.cluster.host('1').isDiskFast = false;
    expect(fixture.receive('2', 2, chunk(0, 13))).toEqual([]);
    expect(fixture.effects('persist')).toMatchObject([
      { snapshot: { meta: { index: 5 } }, truncateFrom: 1 },
    ]);
    expect(fixture.effects('install-snapshot')).toEqual([]);
    expect(fixture.node).toMatchObject({ commit: 5, applied: 0 });
    fixture.persist();
    expect(fixture.effects('install-snapshot')).toMatchObject([
      { snapshot: { meta: { index: 5 } } },
    ]);
    expect(fixture.effects('compact')).toEqual([{ kind: 'compact', through: 5 }]);
    expect(fixture.node).toMatchObject({ applied: 5, snapshot: { meta: { index: 5 } } });
    expect(formatLog(fixture.node)).toBe('(5/2)');
    expect(fixture.cluster.host('1').stateMachine).toEqual(['a', 'b', 'c']);
  });

  test('applies entries that arrive during the write after the snapshot', () => {
    const fixture = new Fixture();
    fixture.cluster.host('1').isDiskFast = false;
    fixture.receive('2', 2, chunk(0, 13));
    fixture.append('2', 2, { prev: { index: 5, term: 2 }, entries: [entry(6, 2, 'd')], commit: 6 });
    fixture.persist();
    fixture.persist();
    expect(fixture.cluster.host('1').stateMachine).toEqual(['a', 'b', 'c', 'd']);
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
    const fixture = new Fixture();
    const [reply] = chunks.map((message) => fixture.receive('2', 2, message)).at(-1) ?? [];
    expect(reply?.body).toMatchObject({ kind: 'snapshot-reply', received });
  });

  test('starts over and reports a reason if the checksum does not match', () => {
    const fixture = new Fixture();
    const corrupt = { ...chunk(0, 13), bytes: new Uint8Array(13) };
    const [reply] = fixture.receive('2', 2, corrupt);
    expect(reply?.body).toMatchObject({ kind: 'snapshot-reply', received: 0 });
    expect(fixture.effects('dropped')).toMatchObject([{ reason: 'snapshot-corrupt' }]);
    expect(fixture.node.log.base.index).toBe(0);
    fixture.receive('2', 2, chunk(0, 13));
    expect(fixture.node.log.base.index).toBe(5);
  });

  test('drops a snapshot larger than snapshotBytesMax', () => {
    const fixture = new Fixture({ limits: { snapshotBytesMax: 12 } });
    expect(fixture.receive('2', 2, chunk(0, 8))).toEqual([]);
    expect(fixture.effects('dropped')).toMatchObject([{ reason: 'snapshot-too-large' }]);
  });

  test('only advances the commit index if the log already covers the snapshot', () => {
    const fixture = new Fixture({ disk: { term: 2, entries: entries(1, 1, 1, 1, 2, 2) } });
    const [reply] = fixture.receive('2', 2, chunk(0, 8));
    expect(reply?.body).toMatchObject({ isMatch: true, match: 5 });
    expect(fixture.node.commit).toBe(5);
    expect(formatLog(fixture.node)).toContain('6/2');
    const older = createSnapshot({ index: 2, term: 1 }, bytes);
    expect(fixture.receive('2', 2, chunk(0, 8, older))[0]?.body).toMatchObject({ match: 5 });
  });

  test('drops an empty snapshot with a wrong checksum', () => {
    const corrupt = { meta: { index: 5, term: 2, size: 0, checksum: 1 }, bytes: new Uint8Array() };
    expect(new Fixture().receive('2', 2, chunk(0, 0, corrupt))).toEqual([]);
  });

  test.each(['index', 'term', 'size', 'checksum'] as const)(
    'does not continue with a snapshot of another %s',
    (field) => {
      const fixture = new Fixture();
      const meta = { ...snapshot.meta, [field]: snapshot.meta[field] - 1 };
      fixture.receive('2', 2, chunk(0, 4));
      expect(fixture.receive('2', 2, chunk(4, 8, { meta, bytes }))[0]?.body).toMatchObject({
        received: 0,
      });
    },
  );

  test('accepts an empty snapshot', () => {
    const fixture = new Fixture();
    const empty = createSnapshot({ index: 5, term: 2 }, new Uint8Array());
    expect(fixture.receive('2', 2, chunk(0, 0, empty))[0]?.body).toMatchObject({ match: 5 });
  });
});

describe('creating a snapshot', () => {
  const createFollower = (options: FixtureOptions = {}): Fixture => {
    const fixture = new Fixture(options);
    fixture.append('2', 1, { entries: entries(1, 1, 1, 1), commit: 3 });
    return fixture;
  };

  test('compacts the log once the snapshot is durable', () => {
    const fixture = createFollower();
    fixture.cluster.host('1').isDiskFast = false;
    fixture.capture(() => fixture.cluster.snapshot('1'));
    expect(fixture.effects('persist')).toMatchObject([
      { snapshot: { meta: { index: 3, term: 1 } } },
    ]);
    expect(fixture.node.log.base.index).toBe(0);
    fixture.persist();
    expect(fixture.effects('compact')).toEqual([{ kind: 'compact', through: 3 }]);
    expect(formatLog(fixture.node)).toBe('(3/1) 4/14');
    expect(fixture.effects('install-snapshot')).toEqual([]);
  });

  test.each([
    ['of unapplied entries', 4, 1, 'out-of-range'],
    ['at index 0', 0, 1, 'out-of-range'],
    ['that is too large', 3, 9, 'too-large'],
  ])('rejects a snapshot %s', (_name, index, size, reason) => {
    const fixture = createFollower({ limits: { snapshotBytesMax: 8 } });
    const input = { kind: 'snapshot-created', index, bytes: new Uint8Array(size) } as const;
    fixture.capture(() => fixture.cluster.input('1', input));
    expect(fixture.effects('refused')).toMatchObject([
      { request: 'snapshot-created', id: index, reason },
    ]);
  });

  test('rejects a snapshot older than one being persisted', () => {
    const fixture = createFollower();
    fixture.cluster.host('1').isDiskFast = false;
    fixture.cluster.snapshot('1');
    const input = { kind: 'snapshot-created', index: 2, bytes: new Uint8Array(1) } as const;
    fixture.capture(() => fixture.cluster.input('1', input));
    expect(fixture.effects('refused')).toMatchObject([{ reason: 'out-of-range' }]);
  });
});

describe('creating a snapshot while receiving another', () => {
  test('compacts storage only up to the durable snapshot', () => {
    const fixture = new Fixture();
    fixture.append('2', 1, { entries: entries(1, 1, 1, 1), commit: 3 });
    fixture.cluster.host('1').isDiskFast = false;
    fixture.cluster.snapshot('1');
    fixture.receive('2', 2, chunk(0, 13));
    fixture.persist();
    expect(fixture.effects('compact')).toEqual([{ kind: 'compact', through: 3 }]);
    fixture.cluster.crash('1');
    fixture.cluster.restart('1');
    expect(formatLog(fixture.node)).toBe('(3/1) 4/14');
  });
});

describe('sending a snapshot', () => {
  const limits = { chunkBytesMax: 8 };
  /** Creates a leader whose whole log is in a 13-byte snapshot, and a follower with an empty log. */
  const createSendingLeader = (overrides: Partial<RaftLimits> = {}): Fixture => {
    const fixture = createLeader({
      limits: { ...limits, ...overrides },
      disk: { term: 2, snapshot },
    });
    fixture.reject('2', 5, { index: 1, term: null }, 1);
    return fixture;
  };
  const ackChunk = (fixture: Fixture, received: number, meta = snapshot.meta) =>
    filterBodies(
      fixture.receive('2', 3, { kind: 'snapshot-reply', snapshot: meta, received, round: 1 }),
      'snapshot-chunk',
    );

  test('starts when the follower needs compacted entries', () => {
    const fixture = createSendingLeader();
    expect(filterBodies(fixture.cluster.network, 'snapshot-chunk')).toMatchObject([{ offset: 0 }]);
  });

  test("continues from the follower's offset and ignores stale replies", () => {
    const fixture = createSendingLeader();
    expect(ackChunk(fixture, 8)).toMatchObject([{ offset: 8, bytes: { length: 5 } }]);
    expect(ackChunk(fixture, 8)).toEqual([]);
    expect(ackChunk(fixture, 4)).toEqual([]);
    expect(ackChunk(fixture, 13, { ...snapshot.meta, index: 4 })).toEqual([]);
  });

  test('resends the chunk on each heartbeat, and starts over if the follower does', () => {
    const fixture = createSendingLeader();
    ackChunk(fixture, 8);
    expect(filterBodies(fixture.wait(T / 10), 'snapshot-chunk', '2')).toMatchObject([
      { offset: 8 },
    ]);
    expect(ackChunk(fixture, 0)).toEqual([]);
    expect(filterBodies(fixture.wait(T / 10), 'snapshot-chunk', '2')).toMatchObject([
      { offset: 0 },
    ]);
  });

  test('resumes appends once the follower has the snapshot', () => {
    const fixture = createSendingLeader();
    expect(filterBodies(fixture.match('2', 2), 'append', '2')).toEqual([]);
    expect(filterBodies(fixture.match('2', 5), 'append', '2')).toMatchObject([
      { prev: { index: 5 } },
    ]);
    expect(ackChunk(fixture, 13)).toEqual([]);
  });

  test('ignores the rejection of an earlier append', () => {
    const fixture = createSendingLeader();
    expect(fixture.reject('2', 5, { index: 1, term: null }, 1)).toEqual([]);
  });

  test('does not send newly proposed entries meanwhile', () => {
    const fixture = createSendingLeader();
    expect(filterBodies(fixture.propose('a'), 'append', '2')).toEqual([]);
  });

  test('finishes the current snapshot even if a newer one exists', () => {
    const fixture = createSendingLeader();
    fixture.match('3', 6);
    fixture.cluster.snapshot('1');
    expect(fixture.node.snapshot?.meta.index).toBe(6);
    expect(ackChunk(fixture, 8)).toMatchObject([{ snapshot: { index: 5 }, offset: 8 }]);
  });

  test('keeps the entries after the snapshot so that the follower can catch up', () => {
    const fixture = createSendingLeader();
    fixture.match('3', 6);
    fixture.cluster.snapshot('1');
    expect(formatLog(fixture.node)).toBe('(5/2) 6/3');
    expect(filterBodies(fixture.match('2', 5), 'append', '2')).toMatchObject([
      { entries: [{ index: 6 }] },
    ]);
  });

  test('does not keep those entries for an unresponsive follower', () => {
    const fixture = createSendingLeader();
    for (let round = 2; round <= 12; round++) {
      fixture.wait(T / 10);
      fixture.match('3', 6, round);
    }
    fixture.cluster.snapshot('1');
    expect(formatLog(fixture.node)).toBe('(6/3)');
  });

  test('does not keep those entries once the log is half full', () => {
    const fixture = createSendingLeader({ logBytesMax: computeEntryBytes(entry(6, 3, null)) });
    fixture.match('3', 6);
    fixture.cluster.snapshot('1');
    expect(formatLog(fixture.node)).toBe('(6/3)');
  });
});
