/** Follower log rules: Raft thesis, 3.5, 3.6.3 and 5.1. */
import { describe, expect, test } from 'vitest';
import { computeEntryBytes } from '../../../src/quota/raft/log-entry.ts';
import { createLeader, entries, entry, Fixture } from './support/fixture.ts';
import { formatLog } from './support/test-cluster.ts';

const formatNodeLog = (fixture: Fixture): string => formatLog(fixture.node);

describe('a follower (3.5)', () => {
  test('appends entries after a matching position', () => {
    const fixture = new Fixture({ disk: { term: 1, entries: entries(1) } });
    const [reply] = fixture.append('2', 1, {
      prev: { index: 1, term: 1 },
      entries: [entry(2, 1)],
      round: 4,
    });
    expect(reply?.body).toEqual({
      kind: 'append-reply',
      isMatch: true,
      match: 2,
      isFull: false,
      round: 4,
    });
    expect(fixture.effects('persist')).toMatchObject([
      { truncateFrom: null, entries: [{ index: 2 }] },
    ]);
  });

  test.each([
    ['past the end of its log', { index: 5, term: 2 }, { index: 4, term: null }],
    ['with a different term', { index: 3, term: 3 }, { index: 2, term: 2 }],
  ])('rejects a position %s and returns a conflict hint', (_name, prev, conflict) => {
    const fixture = new Fixture({ disk: { term: 3, entries: entries(1, 2, 2) } });
    const [reply] = fixture.append('2', 3, { prev, entries: [entry(prev.index + 1, 3)] });
    expect(reply?.body).toMatchObject({ isMatch: false, prevIndex: prev.index, conflict });
    expect(formatNodeLog(fixture)).toBe('1/11 2/22 3/23');
  });

  test('truncates a conflicting entry and all later ones', () => {
    const fixture = new Fixture({ disk: { term: 3, entries: entries(1, 2, 2, 2) } });
    fixture.append('2', 3, { prev: { index: 1, term: 1 }, entries: [entry(2, 2), entry(3, 3)] });
    expect(formatNodeLog(fixture)).toBe('1/11 2/22 3/33');
    expect(fixture.effects('persist')).toMatchObject([
      { truncateFrom: 3, entries: [{ index: 3 }] },
    ]);
    expect(fixture.cluster.host('1').disk.entries.map(({ term }) => term)).toEqual([1, 2, 3]);
  });

  test('does not truncate the log for a delayed append', () => {
    const fixture = new Fixture({ disk: { term: 1, entries: entries(1, 1, 1) } });
    const [reply] = fixture.append('2', 1, { entries: entries(1) });
    expect(reply?.body).toMatchObject({ isMatch: true, match: 1 });
    expect(formatNodeLog(fixture)).toBe('1/11 2/12 3/13');
    expect(fixture.effects('persist').flatMap((effect) => effect.entries)).toEqual([]);
  });

  test('rejects an append from a stale term and returns the current term', () => {
    const fixture = new Fixture({ disk: { term: 5 } });
    const [reply] = fixture.append('2', 4, { entries: entries(4) });
    expect(reply).toMatchObject({ term: 5, body: { isMatch: false } });
    expect(fixture.node.log.length).toBe(0);
  });

  test.each([
    ['up to the leader’s commit index', 2, 3, 2],
    ['only entries that it has received', 9, 3, 3],
  ])('commits %s', (_name, commit, count, committed) => {
    const fixture = new Fixture();
    fixture.append('2', 1, { entries: entries(1, 1, 1).slice(0, count), commit });
    expect(fixture.node.commit).toBe(committed);
    expect(fixture.effects('apply').flatMap((effect) => effect.entries)).toHaveLength(committed);
  });

  test('commits on a heartbeat only up to where the logs are known to match', () => {
    const fixture = new Fixture({ disk: { term: 1, entries: entries(1, 1, 1) } });
    fixture.append('2', 2, { prev: { index: 1, term: 1 }, commit: 3 });
    expect(fixture.node.commit).toBe(1);
  });

  test('never decreases the commit index', () => {
    const fixture = new Fixture();
    fixture.append('2', 1, { entries: entries(1, 1), commit: 2 });
    fixture.append('2', 1, { entries: entries(1, 1), commit: 1 });
    expect(fixture.node.commit).toBe(2);
  });
});

describe('committed entries (3.6.3)', () => {
  const committed = (): Fixture => {
    const fixture = new Fixture({ disk: { term: 2, entries: entries(1, 1, 2) } });
    fixture.append('2', 2, { prev: { index: 2, term: 1 }, commit: 2 });
    return fixture;
  };

  test('are skipped in an append that starts before the commit index', () => {
    const fixture = committed();
    const [reply] = fixture.append('2', 2, { entries: entries(1, 1, 2, 2) });
    expect(reply?.body).toMatchObject({ isMatch: true, match: 4 });
    const [lateReply] = fixture.append('2', 2, { entries: entries(1) });
    expect(lateReply?.body).toMatchObject({ isMatch: true, match: 2 });
  });

  test.each([
    ['an entry', { entries: entries(2, 2) }],
    ['the previous position', { prev: { index: 1, term: 2 }, entries: [entry(2, 2)] }],
  ])('cause an append to be dropped if %s conflicts with them', (_name, append) => {
    const fixture = committed();
    expect(fixture.append('2', 2, append)).toEqual([]);
    expect(fixture.effects('dropped')).toEqual([
      { kind: 'dropped', from: '2', reason: 'conflicts-with-committed' },
    ]);
  });
});

describe('a second leader in the same term', () => {
  test('is ignored by a follower, which reports the reason', () => {
    const fixture = new Fixture();
    fixture.append('2', 1);
    expect(fixture.append('3', 1)).toEqual([]);
    expect(fixture.effects('dropped')).toMatchObject([{ reason: 'second-leader' }]);
    expect(fixture.node.leader).toBe('2');
  });

  test('is ignored by the leader', () => {
    const fixture = createLeader();
    fixture.append('3', 1);
    expect(fixture.effects('dropped')).toMatchObject([{ reason: 'second-leader' }]);
  });
});

describe('a full log', () => {
  const size = computeEntryBytes(entry(1, 1));

  test('accepts the entries that fit, reports isFull, and resumes after a snapshot', () => {
    const fixture = new Fixture({ limits: { logBytesMax: 2 * size } });
    fixture.append('2', 1, { entries: entries(1), commit: 1 });
    const [partialReply] = fixture.append('2', 1, { entries: entries(1, 1, 1), commit: 2 });
    expect(partialReply?.body).toMatchObject({ isMatch: true, match: 2, isFull: true });
    fixture.cluster.snapshot('1');
    const [finalReply] = fixture.append('2', 1, {
      prev: { index: 2, term: 1 },
      entries: [entry(3, 1)],
    });
    expect(finalReply?.body).toMatchObject({ isMatch: true, match: 3, isFull: false });
  });

  test.each([1, 2, 3])('does not count %i resent entries twice', (count) => {
    const fixture = new Fixture({ limits: { logBytesMax: 3 * size } });
    const sent = entries(1, 1, 1, 1);
    fixture.append('2', 1, { entries: sent.slice(0, count), commit: 1 });
    const [reply] = fixture.append('2', 1, { entries: sent });
    expect(reply?.body).toMatchObject({ match: 3, isFull: true });
  });

  test('accepts entries beyond the limit if a snapshot could not free space', () => {
    const fixture = new Fixture({ limits: { logBytesMax: 2 * size } });
    const [reply] = fixture.append('2', 1, { entries: entries(1, 1, 1) });
    expect(reply?.body).toMatchObject({ match: 3, isFull: false });
  });
});
