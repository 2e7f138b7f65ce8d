/** Fsync before send (Raft thesis, 3.8): which messages wait for a persist. */
import { describe, expect, test } from 'vitest';
import { entries, entry, filterBodies, Rig, type RigOptions } from './support/rig.ts';

function createSlowDiskRig(options: RigOptions = {}): Rig {
  const rig = new Rig(options);
  rig.cluster.host('1').isDiskFast = false;
  return rig;
}

const persist = (rig: Rig) => rig.capture(() => rig.cluster.persist('1'));

describe('waiting for a persist', () => {
  test.each([
    [
      'a vote',
      (rig: Rig) =>
        rig.receive('2', 1, { kind: 'vote', last: { index: 0, term: 0 }, isTransfer: false }),
    ],
    ['an acknowledgment', (rig: Rig) => rig.append('2', 1, { entries: entries(1) })],
    [
      'a rejection (which reveals the term)',
      (rig: Rig) => rig.append('2', 1, { prev: { index: 3, term: 1 } }),
    ],
  ])('holds %s until the state is durable', (_name, receive) => {
    const rig = createSlowDiskRig();
    expect(receive(rig)).toEqual([]);
    expect(rig.node.durability.heldCount).toBe(1);
    expect(persist(rig)).toHaveLength(1);
    expect(rig.node.durability.heldCount).toBe(0);
  });

  test('holds a reply to a duplicate append while a persist is in flight', () => {
    const rig = createSlowDiskRig();
    rig.append('2', 1, { entries: entries(1) });
    expect(rig.append('2', 1, { entries: entries(1) })).toEqual([]);
    expect(filterBodies(persist(rig), 'append-reply')).toHaveLength(2);
  });

  test("does not hold a leader's appends (10.2.1)", () => {
    const rig = new Rig();
    rig.elect();
    rig.match('2', 1);
    rig.cluster.host('1').isDiskFast = false;
    expect(
      filterBodies(
        rig.capture(() => rig.cluster.propose('1', 'a')),
        'append',
        '2',
      ),
    ).toHaveLength(1);
  });

  test('applies entries only once they are durable', () => {
    const rig = createSlowDiskRig();
    rig.append('2', 1, { entries: entries(1, 1), commit: 2 });
    expect(rig.effects('apply')).toEqual([]);
    persist(rig);
    expect(rig.effects('apply')).toMatchObject([{ entries: [{ index: 1 }, { index: 2 }] }]);
  });
});

describe('group commit', () => {
  test('batches changes made during a persist into the next persist', () => {
    const rig = createSlowDiskRig();
    rig.append('2', 1, { entries: entries(1) });
    expect(rig.effects('persist')).toMatchObject([{ sequence: 1, term: 1, vote: null }]);
    rig.append('2', 1, { prev: { index: 1, term: 1 }, entries: [entry(2, 1)] });
    expect(rig.effects('persist')).toEqual([]);
    rig.append('2', 1, { prev: { index: 2, term: 1 }, entries: [entry(3, 1)] });
    const [first] = filterBodies(persist(rig), 'append-reply');
    expect(first).toMatchObject({ match: 1 });
    expect(rig.effects('persist')).toMatchObject([
      { sequence: 2, entries: [{ index: 2 }, { index: 3 }] },
    ]);
    expect(
      filterBodies(persist(rig), 'append-reply').map((reply) => 'match' in reply && reply.match),
    ).toEqual([2, 3]);
  });

  test('does not count entries as durable if they were truncated during their persist', () => {
    const rig = createSlowDiskRig();
    rig.append('2', 1, { entries: entries(1, 1, 1) });
    rig.append('3', 2, { prev: { index: 1, term: 1 }, entries: [entry(2, 2)] });
    persist(rig);
    expect(rig.node.durability.durableIndex).toBe(1);
    expect(rig.effects('persist')).toMatchObject([
      { truncateFrom: 2, entries: [{ index: 2, term: 2 }] },
    ]);
    persist(rig);
    expect(rig.node.durability.durableIndex).toBe(2);
    expect(rig.cluster.host('1').disk.entries.map(({ term }) => term)).toEqual([1, 2]);
  });

  test('handles repeated truncation of entries that were never persisted', () => {
    const rig = createSlowDiskRig();
    rig.append('2', 1);
    rig.append('2', 1, { entries: entries(1, 1, 1) });
    rig.append('3', 2, { prev: { index: 2, term: 1 }, entries: [entry(3, 2)] });
    rig.append('2', 3, { prev: { index: 1, term: 1 }, entries: [entry(2, 3)] });
    persist(rig);
    persist(rig);
    expect(rig.cluster.host('1').disk.entries.map(({ term }) => term)).toEqual([1, 3]);
    expect(rig.node.durability.durableIndex).toBe(2);
  });
});

describe('a new term', () => {
  test('drops held messages from the previous term', () => {
    const rig = createSlowDiskRig();
    rig.append('2', 1, { entries: entries(1, 1) });
    rig.append('3', 2, { entries: entries(2) });
    expect(persist(rig)).toEqual([]);
    expect(persist(rig)).toMatchObject([{ to: '3', term: 2, body: { match: 1 } }]);
  });
});

describe('a persisted input', () => {
  test('is ignored unless its sequence matches the in-flight persist', () => {
    const rig = createSlowDiskRig();
    rig.append('2', 1, { entries: entries(1) });
    for (const sequence of [0, 2, 99]) rig.cluster.input('1', { kind: 'persisted', sequence });
    expect(rig.node.durability.durableIndex).toBe(0);
    persist(rig);
    rig.cluster.input('1', { kind: 'persisted', sequence: 1 });
    expect(rig.node.durability.durableIndex).toBe(1);
  });
});

describe('held messages', () => {
  test('are dropped beyond heldMax', () => {
    const rig = createSlowDiskRig({ limits: { heldMax: 2 } });
    for (let i = 0; i < 5; i++) rig.append('2', 1);
    expect(persist(rig)).toHaveLength(2);
  });
});
