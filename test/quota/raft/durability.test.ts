/** Fsync before send (Raft thesis, 3.8): which messages wait for a persist. */
import { describe, expect, test } from 'vitest';
import {
  createLeader,
  entries,
  entry,
  Fixture,
  type FixtureOptions,
  filterBodies,
} from './support/fixture.ts';

function createSlowDiskFixture(options: FixtureOptions = {}): Fixture {
  const fixture = new Fixture(options);
  fixture.cluster.host('1').isDiskFast = false;
  return fixture;
}

describe('waiting for a persist', () => {
  test.each([
    [
      'a vote',
      (fixture: Fixture) =>
        fixture.receive('2', 1, { kind: 'vote', last: { index: 0, term: 0 }, isTransfer: false }),
    ],
    ['an acknowledgment', (fixture: Fixture) => fixture.append('2', 1, { entries: entries(1) })],
    [
      'a rejection (which reveals the term)',
      (fixture: Fixture) => fixture.append('2', 1, { prev: { index: 3, term: 1 } }),
    ],
  ])('holds %s until the state is durable', (_name, receive) => {
    const fixture = createSlowDiskFixture();
    expect(receive(fixture)).toEqual([]);
    expect(fixture.node.durability.heldCount).toBe(1);
    expect(fixture.persist()).toHaveLength(1);
    expect(fixture.node.durability.heldCount).toBe(0);
  });

  test('holds a reply to a duplicate append while a persist is in flight', () => {
    const fixture = createSlowDiskFixture();
    fixture.append('2', 1, { entries: entries(1) });
    expect(fixture.append('2', 1, { entries: entries(1) })).toEqual([]);
    expect(filterBodies(fixture.persist(), 'append-reply')).toHaveLength(2);
  });

  test("does not hold a leader's appends (10.2.1)", () => {
    const fixture = createLeader();
    fixture.match('2', 1);
    fixture.cluster.host('1').isDiskFast = false;
    expect(filterBodies(fixture.propose('a'), 'append', '2')).toHaveLength(1);
  });

  test('applies entries only once they are durable', () => {
    const fixture = createSlowDiskFixture();
    fixture.append('2', 1, { entries: entries(1, 1), commit: 2 });
    expect(fixture.effects('apply')).toEqual([]);
    fixture.persist();
    expect(fixture.effects('apply')).toMatchObject([{ entries: [{ index: 1 }, { index: 2 }] }]);
  });
});

describe('group commit', () => {
  test('batches changes made during a persist into the next persist', () => {
    const fixture = createSlowDiskFixture();
    fixture.append('2', 1, { entries: entries(1) });
    expect(fixture.effects('persist')).toMatchObject([{ sequence: 1, term: 1, vote: null }]);
    fixture.append('2', 1, { prev: { index: 1, term: 1 }, entries: [entry(2, 1)] });
    expect(fixture.effects('persist')).toEqual([]);
    fixture.append('2', 1, { prev: { index: 2, term: 1 }, entries: [entry(3, 1)] });
    const [first] = filterBodies(fixture.persist(), 'append-reply');
    expect(first).toMatchObject({ match: 1 });
    expect(fixture.effects('persist')).toMatchObject([
      { sequence: 2, entries: [{ index: 2 }, { index: 3 }] },
    ]);
    const replies = filterBodies(fixture.persist(), 'append-reply');
    expect(replies.map((reply) => 'match' in reply && reply.match)).toEqual([2, 3]);
  });

  test('does not count entries as durable if they were truncated during their persist', () => {
    const fixture = createSlowDiskFixture();
    fixture.append('2', 1, { entries: entries(1, 1, 1) });
    fixture.append('3', 2, { prev: { index: 1, term: 1 }, entries: [entry(2, 2)] });
    fixture.persist();
    expect(fixture.node.durability.durableIndex).toBe(1);
    expect(fixture.effects('persist')).toMatchObject([
      { truncateFrom: 2, entries: [{ index: 2, term: 2 }] },
    ]);
    fixture.persist();
    expect(fixture.node.durability.durableIndex).toBe(2);
    expect(fixture.cluster.host('1').disk.entries.map(({ term }) => term)).toEqual([1, 2]);
  });

  test('handles repeated truncation of entries that were never persisted', () => {
    const fixture = createSlowDiskFixture();
    fixture.append('2', 1);
    fixture.append('2', 1, { entries: entries(1, 1, 1) });
    fixture.append('3', 2, { prev: { index: 2, term: 1 }, entries: [entry(3, 2)] });
    fixture.append('2', 3, { prev: { index: 1, term: 1 }, entries: [entry(2, 3)] });
    fixture.persist();
    fixture.persist();
    expect(fixture.cluster.host('1').disk.entries.map(({ term }) => term)).toEqual([1, 3]);
    expect(fixture.node.durability.durableIndex).toBe(2);
  });
});

describe('a new term', () => {
  test('drops held messages from the previous term', () => {
    const fixture = createSlowDiskFixture();
    fixture.append('2', 1, { entries: entries(1, 1) });
    fixture.append('3', 2, { entries: entries(2) });
    expect(fixture.persist()).toEqual([]);
    expect(fixture.persist()).toMatchObject([{ to: '3', term: 2, body: { match: 1 } }]);
  });
});

describe('a persisted input', () => {
  test('is ignored unless its sequence matches the in-flight persist', () => {
    const fixture = createSlowDiskFixture();
    fixture.append('2', 1, { entries: entries(1) });
    for (const sequence of [0, 2, 99]) fixture.cluster.input('1', { kind: 'persisted', sequence });
    expect(fixture.node.durability.durableIndex).toBe(0);
    fixture.persist();
    fixture.cluster.input('1', { kind: 'persisted', sequence: 1 });
    expect(fixture.node.durability.durableIndex).toBe(1);
  });
});

describe('held messages', () => {
  test('are dropped beyond heldMax', () => {
    const fixture = createSlowDiskFixture({ limits: { heldMax: 2 } });
    for (let i = 0; i < 5; i++) fixture.append('2', 1);
    expect(fixture.persist()).toHaveLength(2);
  });
});

test.each([
  [
    [1, 1, 2],
    [1, 3],
  ],
  [
    [1, 2, 2],
    [1, 2, 3],
  ],
])('one persist covers the truncations for the logs %j and %j', (first, second) => {
  const fixture = new Fixture({ disk: { term: 1, entries: entries(1, 1, 1) } });
  fixture.cluster.host('1').isDiskFast = false;
  fixture.append('2', 2);
  fixture.append('2', 2, { entries: entries(...first) });
  fixture.append('3', 3, { entries: entries(...second) });
  fixture.persist();
  expect(fixture.effects('persist')).toMatchObject([
    { truncateFrom: 2, entries: entries(...second).slice(1) },
  ]);
});
