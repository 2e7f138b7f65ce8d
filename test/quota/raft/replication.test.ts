/** Leader replication and commit rules: Raft thesis, 3.5, 3.6.2, 5.1 and 10.2. */
import { describe, expect, test } from 'vitest';
import { computeEntryBytes } from '../../../src/quota/raft/log-entry.ts';
import type { ConflictHint } from '../../../src/quota/raft/message.ts';
import {
  entries,
  entry,
  Fixture,
  type FixtureOptions,
  filterBodies,
  T,
} from './support/fixture.ts';

/** Makes node 1 the leader of term 5, with entries of these terms before its no-op. */
function createLeader(terms: readonly number[] = [], options: FixtureOptions = {}): Fixture {
  const fixture = new Fixture({ ...options, disk: { term: 4, entries: entries(...terms) } });
  fixture.elect();
  return fixture;
}

/** Rejects an append as node 2, and returns the appends that node 2 gets in response. */
function rejectAppend(fixture: Fixture, prevIndex: number, conflict: ConflictHint) {
  return filterBodies(fixture.reject('2', prevIndex, conflict), 'append', '2');
}

const size = computeEntryBytes(entry(1, 1));

describe('finding where the logs match (3.5)', () => {
  test.each([
    ['resumes at the end of a shorter log', { index: 2, term: null }, 1],
    ['resumes after the conflicting term if the leader has that term', { index: 1, term: 1 }, 2],
    ['resumes at the start of a conflicting term that the leader lacks', { index: 2, term: 3 }, 1],
  ])('%s', (_name, conflict, prevIndex) => {
    const fixture = createLeader([1, 1, 4, 4]);
    const [append] = rejectAppend(fixture, 4, conflict);
    expect(append?.prev.index).toBe(prevIndex);
    expect(append?.entries.at(-1)).toMatchObject({ index: 5, payload: null });
  });

  test('backs up on every rejection, even if the hint points forward', () => {
    const fixture = createLeader([1, 1, 4, 4]);
    expect(rejectAppend(fixture, 4, { index: 99, term: null })[0]?.prev.index).toBe(3);
  });

  test('ignores stale rejections', () => {
    const fixture = createLeader([1, 1, 4, 4]);
    rejectAppend(fixture, 4, { index: 2, term: null });
    expect(rejectAppend(fixture, 4, { index: 2, term: null })).toEqual([]);
    fixture.match('2', 5);
    expect(rejectAppend(fixture, 5, { index: 2, term: null })).toEqual([]);
    expect(rejectAppend(fixture, 77, { index: 60, term: null })).toEqual([]);
  });

  test('never resends acknowledged entries, even if the follower lost them', () => {
    const fixture = createLeader();
    fixture.match('2', 1);
    fixture.cluster.propose('1', 'a');
    rejectAppend(fixture, 0, { index: 0, term: null });
    const appends = filterBodies(fixture.wait(T / 10), 'append', '2');
    expect(appends.map(({ prev }) => prev.index)).toEqual([2]);
  });

  test('sends one probe at a time, and the next after a heartbeat reply', () => {
    const fixture = createLeader();
    expect(filterBodies(fixture.propose('a'), 'append')).toEqual([]);
    expect(filterBodies(fixture.wait(T / 10), 'append', '2')).toMatchObject([{ entries: [] }]);
    expect(filterBodies(fixture.match('2', 0), 'append', '2')).toMatchObject([
      { entries: { length: 2 } },
    ]);
  });
});

describe('pipelining (10.2.2)', () => {
  const limits = { inFlightMax: 2, appendBytesMax: 2 * size };

  test('sends appends up to the in-flight and size limits', () => {
    const fixture = createLeader([], { limits });
    fixture.match('2', 1);
    const sent = filterBodies(fixture.propose('a', 'b', 'c', 'd', 'e'), 'append', '2');
    expect(sent.map((append) => append.entries.map(({ index }) => index))).toEqual([
      [2, 3],
      [4, 5],
    ]);
    const more = filterBodies(fixture.match('2', 3), 'append', '2');
    expect(more.map((append) => append.entries.map(({ index }) => index))).toEqual([[6]]);
  });

  test('sends an empty heartbeat at the in-flight limit, which exposes lost appends', () => {
    const fixture = createLeader([], { limits });
    fixture.match('2', 1);
    fixture.cluster.propose('1', 'a', 'b', 'c', 'd', 'e');
    expect(filterBodies(fixture.wait(T / 10), 'append', '2')).toMatchObject([
      { prev: { index: 5 }, entries: [] },
    ]);
    const resent = rejectAppend(fixture, 5, { index: 2, term: null });
    expect(resent).toMatchObject([{ prev: { index: 1 }, entries: [{ index: 2 }, { index: 3 }] }]);
  });

  test('sends an entry larger than appendBytesMax alone', () => {
    const fixture = createLeader([], { limits: { appendBytesMax: 1 } });
    fixture.match('2', 1);
    const sent = filterBodies(fixture.propose('a', 'b'), 'append', '2');
    expect(sent.map((append) => append.entries.length)).toEqual([1, 1]);
  });

  test('sends no entries to a full follower until it replies to a heartbeat', () => {
    const fixture = createLeader();
    fixture.match('2', 1);
    fixture.cluster.propose('1', 'a', 'b');
    const full = { kind: 'append-reply', isMatch: true, match: 2, isFull: true, round: 0 } as const;
    expect(filterBodies(fixture.receive('2', 5, full), 'append', '2')).toEqual([]);
    expect(filterBodies(fixture.wait(T / 10), 'append', '2')).toMatchObject([{ entries: [] }]);
    expect(filterBodies(fixture.match('2', 2), 'append', '2')).toMatchObject([
      { entries: [{ index: 3 }] },
    ]);
  });

  test('probes a follower that restarted', () => {
    const fixture = createLeader();
    fixture.match('2', 1);
    fixture.cluster.propose('1', 'a');
    fixture.cluster.host('2').incarnation++;
    fixture.match('2', 1);
    fixture.cluster.host('2').incarnation++;
    fixture.receive('2', 5, { kind: 'vote-reply', isGranted: true });
    expect(filterBodies(fixture.wait(T / 10), 'append', '2')).toMatchObject([
      { prev: { index: 1 } },
    ]);
  });
});

describe('the commit index (3.5, 3.6.2)', () => {
  test.each([
    [3, ['2'], 1],
    [5, ['2'], 0],
    [5, ['2', '3'], 1],
  ])('with %i voters and acknowledgments from %o, is at index %i', (voters, peers, commit) => {
    const fixture = createLeader([], { voters });
    for (const peer of peers) fixture.match(peer, 1);
    expect(fixture.node.commit).toBe(commit);
  });

  test('includes an entry from an older term only together with one from the current term', () => {
    const fixture = createLeader([2, 2]);
    fixture.match('2', 2);
    expect(fixture.node.commit).toBe(0);
    fixture.match('2', 3);
    expect(fixture.node.commit).toBe(3);
    expect(fixture.node.applied).toBe(3);
  });

  test('does not pass the end of the log if a follower acknowledges more', () => {
    const fixture = createLeader();
    fixture.match('2', 99);
    expect(fixture.node.commit).toBe(1);
  });

  test("counts the leader's own entries only once they are durable (10.2.1)", () => {
    const fixture = createLeader();
    fixture.match('2', 1);
    fixture.cluster.host('1').isDiskFast = false;
    fixture.cluster.propose('1', 'a');
    fixture.match('2', 2);
    expect(fixture.node.commit).toBe(1);
    fixture.match('3', 2);
    expect(fixture.node).toMatchObject({ commit: 2, applied: 1 });
    fixture.cluster.persist('1');
    expect(fixture.node.applied).toBe(2);
  });

  test('reaches followers with the next append', () => {
    const fixture = createLeader();
    fixture.match('2', 1);
    expect(filterBodies(fixture.wait(T / 10), 'append', '2')).toMatchObject([{ commit: 1 }]);
  });
});
