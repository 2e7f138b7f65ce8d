/** Leader replication and commit rules: Raft thesis, 3.5, 3.6.2, 5.1 and 10.2. */
import { describe, expect, test } from 'vitest';
import { computeEntryBytes } from '../../../src/core/raft/log-entry.ts';
import { entries, entry, filterBodies, Rig, type RigOptions, T } from './support/rig.ts';

/** Makes node 1 the leader of term 5, with entries of these terms before its no-op. */
function createLeader(terms: readonly number[] = [], options: RigOptions = {}): Rig {
  const rig = new Rig({ ...options, disk: { term: 4, entries: entries(...terms) } });
  rig.elect();
  return rig;
}

function rejectAppend(
  rig: Rig,
  from: string,
  prevIndex: number,
  conflict: { index: number; term: number | null },
) {
  const body = { kind: 'append-reply', isMatch: false, prevIndex, conflict, round: 0 } as const;
  return filterBodies(rig.receive(from, rig.node.term, body), 'append', from);
}

const size = computeEntryBytes(entry(1, 1));

describe('finding where the logs match (3.5)', () => {
  test.each([
    ['resumes at the end of a shorter log', { index: 2, term: null }, 1],
    ['resumes after the conflicting term if the leader has that term', { index: 1, term: 1 }, 2],
    ['resumes at the start of a conflicting term that the leader lacks', { index: 2, term: 3 }, 1],
  ])('%s', (_name, conflict, prevIndex) => {
    const rig = createLeader([1, 1, 4, 4]);
    const [append] = rejectAppend(rig, '2', 4, conflict);
    expect(append?.prev.index).toBe(prevIndex);
    expect(append?.entries.at(-1)).toMatchObject({ index: 5, payload: null });
  });

  test('backs up on every rejection, even if the hint points forward', () => {
    const rig = createLeader([1, 1, 4, 4]);
    expect(rejectAppend(rig, '2', 4, { index: 99, term: null })[0]?.prev.index).toBe(3);
  });

  test('ignores stale rejections', () => {
    const rig = createLeader([1, 1, 4, 4]);
    rejectAppend(rig, '2', 4, { index: 2, term: null });
    expect(rejectAppend(rig, '2', 4, { index: 2, term: null })).toEqual([]);
    rig.match('2', 5);
    expect(rejectAppend(rig, '2', 5, { index: 2, term: null })).toEqual([]);
    expect(rejectAppend(rig, '2', 77, { index: 60, term: null })).toEqual([]);
  });

  test('never resends acknowledged entries, even if the follower lost them', () => {
    const rig = createLeader();
    rig.match('2', 1);
    rig.cluster.propose('1', 'a');
    rejectAppend(rig, '2', 0, { index: 0, term: null });
    const appends = filterBodies(rig.wait(T / 10), 'append', '2');
    expect(appends.map(({ prev }) => prev.index)).toEqual([2]);
  });

  test('sends one probe at a time, and the next after a heartbeat reply', () => {
    const rig = createLeader();
    expect(
      filterBodies(
        rig.capture(() => rig.cluster.propose('1', 'a')),
        'append',
      ),
    ).toEqual([]);
    expect(filterBodies(rig.wait(T / 10), 'append', '2')).toMatchObject([{ entries: [] }]);
    expect(filterBodies(rig.match('2', 0), 'append', '2')).toMatchObject([
      { entries: { length: 2 } },
    ]);
  });
});

describe('pipelining (10.2.2)', () => {
  const limits = { inFlightMax: 2, appendBytesMax: 2 * size };

  test('sends appends up to the in-flight and size limits', () => {
    const rig = createLeader([], { limits });
    rig.match('2', 1);
    const sent = filterBodies(
      rig.capture(() => rig.cluster.propose('1', 'a', 'b', 'c', 'd', 'e')),
      'append',
      '2',
    );
    expect(sent.map((append) => append.entries.map(({ index }) => index))).toEqual([
      [2, 3],
      [4, 5],
    ]);
    const more = filterBodies(rig.match('2', 3), 'append', '2');
    expect(more.map((append) => append.entries.map(({ index }) => index))).toEqual([[6]]);
  });

  test('sends an empty heartbeat at the in-flight limit, which exposes lost appends', () => {
    const rig = createLeader([], { limits });
    rig.match('2', 1);
    rig.cluster.propose('1', 'a', 'b', 'c', 'd', 'e');
    expect(filterBodies(rig.wait(T / 10), 'append', '2')).toMatchObject([
      { prev: { index: 5 }, entries: [] },
    ]);
    const resent = rejectAppend(rig, '2', 5, { index: 2, term: null });
    expect(resent).toMatchObject([{ prev: { index: 1 }, entries: [{ index: 2 }, { index: 3 }] }]);
  });

  test('sends an entry larger than appendBytesMax alone', () => {
    const rig = createLeader([], { limits: { appendBytesMax: 1 } });
    rig.match('2', 1);
    const sent = filterBodies(
      rig.capture(() => rig.cluster.propose('1', 'a', 'b')),
      'append',
      '2',
    );
    expect(sent.map((append) => append.entries.length)).toEqual([1, 1]);
  });

  test('sends no entries to a full follower until it replies to a heartbeat', () => {
    const rig = createLeader();
    rig.match('2', 1);
    rig.cluster.propose('1', 'a', 'b');
    const full = { kind: 'append-reply', isMatch: true, match: 2, isFull: true, round: 0 } as const;
    expect(filterBodies(rig.receive('2', 5, full), 'append', '2')).toEqual([]);
    expect(filterBodies(rig.wait(T / 10), 'append', '2')).toMatchObject([{ entries: [] }]);
    expect(filterBodies(rig.match('2', 2), 'append', '2')).toMatchObject([
      { entries: [{ index: 3 }] },
    ]);
  });

  test('probes a follower that restarted', () => {
    const rig = createLeader();
    rig.match('2', 1);
    rig.cluster.propose('1', 'a');
    rig.cluster.host('2').incarnation++;
    rig.match('2', 1);
    rig.cluster.host('2').incarnation++;
    rig.receive('2', 5, { kind: 'vote-reply', isGranted: true });
    expect(filterBodies(rig.wait(T / 10), 'append', '2')).toMatchObject([{ prev: { index: 1 } }]);
  });
});

describe('the commit index (3.5, 3.6.2)', () => {
  test.each([
    [3, ['2'], 1],
    [5, ['2'], 0],
    [5, ['2', '3'], 1],
  ])('with %i voters and acknowledgments from %o, is at index %i', (voters, peers, commit) => {
    const rig = createLeader([], { voters });
    for (const peer of peers) rig.match(peer, 1);
    expect(rig.node.commit).toBe(commit);
  });

  test('includes an entry from an older term only together with one from the current term', () => {
    const rig = createLeader([2, 2]);
    rig.match('2', 2);
    expect(rig.node.commit).toBe(0);
    rig.match('2', 3);
    expect(rig.node.commit).toBe(3);
    expect(rig.node.applied).toBe(3);
  });

  test('does not pass the end of the log if a follower acknowledges more', () => {
    const rig = createLeader();
    rig.match('2', 99);
    expect(rig.node.commit).toBe(1);
  });

  test("counts the leader's own entries only once they are durable (10.2.1)", () => {
    const rig = createLeader();
    rig.match('2', 1);
    rig.cluster.host('1').isDiskFast = false;
    rig.cluster.propose('1', 'a');
    rig.match('2', 2);
    expect(rig.node.commit).toBe(1);
    rig.match('3', 2);
    expect(rig.node).toMatchObject({ commit: 2, applied: 1 });
    rig.cluster.persist('1');
    expect(rig.node.applied).toBe(2);
  });

  test('reaches followers with the next append', () => {
    const rig = createLeader();
    rig.match('2', 1);
    expect(filterBodies(rig.wait(T / 10), 'append', '2')).toMatchObject([{ commit: 1 }]);
  });
});
