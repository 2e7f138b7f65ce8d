import { describe, expect, test } from 'vitest';
import { assertOptions, RAFT_LIMITS, type RaftOptions } from '../../../src/quota/raft/options.ts';
import { RaftNode } from '../../../src/quota/raft/raft-node.ts';
import type { RestoredState } from '../../../src/quota/raft/restored-state.ts';
import { EMPTY_DISK } from '../../../src/quota/raft/restored-state.ts';
import { createSnapshot } from '../../../src/quota/raft/snapshot.ts';
import { step } from '../../../src/quota/raft/step.ts';
import { entries, entry } from './support/fixture.ts';
import { formatLog } from './support/test-cluster.ts';

const options: RaftOptions = {
  id: 'a',
  clusterId: 'c',
  incarnation: 0,
  voters: ['a', 'b', 'c'],
  electionTimeoutMs: 1000,
  limits: RAFT_LIMITS,
};
const snapshot = createSnapshot({ index: 2, term: 1 }, new Uint8Array([1, 2, 3]));
const restore = (disk: Partial<RestoredState>) =>
  RaftNode.restore(options, { ...EMPTY_DISK, ...disk }, 0, 0);

describe('assertOptions', () => {
  test.each([
    [{}],
    [{ voters: ['a'] }],
    [{ voters: ['a', 'b', 'c', 'd', 'e'] }],
    [{ electionTimeoutMs: 10 }],
    [{ electionTimeoutMs: 60_000 }],
  ])('accepts %o', (overrides) => {
    expect(() => assertOptions({ ...options, ...overrides })).not.toThrow();
  });

  test.each([
    [{ voters: ['a', 'b'] }, '1, 3 or 5 voters, got 2'],
    [{ voters: [] }, '1, 3 or 5 voters, got 0'],
    [{ voters: ['a', 'b', 'b'] }, 'duplicate voter ID'],
    [{ id: 'd' }, 'node d is not one of the voters'],
    [{ clusterId: '' }, 'cluster ID'],
    [{ incarnation: -1 }, 'incarnation -1'],
    [{ electionTimeoutMs: 9 }, 'timeout of 9 ms'],
    [{ electionTimeoutMs: 60_001 }, 'timeout of 60001 ms'],
    [{ electionTimeoutMs: NaN }, 'timeout of NaN ms'],
    [{ limits: { ...RAFT_LIMITS, heldMax: 0 } }, 'limit heldMax is 0'],
    [{ limits: { ...RAFT_LIMITS, heldMax: 0.5 } }, 'limit heldMax is 0.5'],
  ])('rejects %o', (overrides, problem) => {
    expect(() => assertOptions({ ...options, ...overrides })).toThrow(problem);
  });
});

describe('RaftNode.restore', () => {
  test('restores the term, vote, log and snapshot, and starts applying from the snapshot', () => {
    const node = restore({ term: 3, vote: 'b', snapshot, entries: [entry(3, 2)] });
    expect(node).toMatchObject({
      term: 3,
      vote: 'b',
      commit: 2,
      applied: 2,
      role: { kind: 'follower' },
    });
    expect(formatLog(node)).toBe('(2/1) 3/23');
    expect(node.durability.durableIndex).toBe(3);
  });

  test.each([
    ['entries that the snapshot covers', entries(1, 1, 2), '(2/1) 3/23'],
    ['a log that ends before the snapshot', entries(1), '(2/1)'],
    ['entries that conflict with the snapshot', entries(2, 2, 2), '(2/1)'],
  ])('discards %s', (_name, stored, log) => {
    expect(formatLog(restore({ term: 3, snapshot, entries: stored }))).toBe(log);
  });

  test.each([0, 0.25, 0.75])('delays its first election by T and a random %d × T', (random) => {
    expect(RaftNode.restore(options, EMPTY_DISK, 50, random).electionDeadline).toBe(
      1050 + 1000 * random,
    );
  });

  test('persists the truncation of entries that conflict with the snapshot', () => {
    const node = restore({ term: 3, snapshot, entries: entries(2, 2, 2) });
    const effects = step(node, { kind: 'tick', random: 0 }, 0);
    expect(effects).toMatchObject([{ kind: 'persist', truncateFrom: 3, entries: [] }, {}, {}]);
  });

  test.each([
    [{ term: -1 }, 'invalid stored term -1'],
    [{ vote: 'z' }, 'for z, which is not one'],
    [
      { term: 1, snapshot: { ...snapshot, bytes: new Uint8Array([1, 2, 4]) } },
      'at index 2 fails its checksum',
    ],
    [
      { term: 1, snapshot: { ...snapshot, bytes: new Uint8Array([1]) } },
      'at index 2 fails its checksum',
    ],
    [{ term: 1, entries: [entry(2, 1)] }, 'entry 2 follows 0'],
    [{ term: 1, entries: [entry(1, 1), entry(3, 1)] }, 'entry 3 follows 1'],
    [{ term: 2, entries: entries(2, 1) }, 'term decreases to 1 at index 2'],
    [{ term: 1, entries: entries(2) }, 'ends in term 2, but the stored term is 1'],
    [{ term: 0, snapshot }, 'ends in term 1, but the stored term is 0'],
  ])('rejects the state %o', (disk, problem) => {
    expect(() => restore(disk)).toThrow(problem);
  });
});
