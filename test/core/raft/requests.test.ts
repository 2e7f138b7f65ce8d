/** Proposals and leadership transfers, and the reasons they are rejected. */
import { describe, expect, test } from 'vitest';
import { computeEntryBytes } from '../../../src/core/raft/log-entry.ts';
import { entry, filterBodies, Rig, type RigOptions, T } from './support/rig.ts';

function createLeader(options: RigOptions = {}): Rig {
  const rig = new Rig(options);
  rig.elect();
  return rig;
}

const size = computeEntryBytes(entry(1, 1, 'a'));
const noopSize = computeEntryBytes(entry(1, 1, null));
const propose = (rig: Rig, ...commands: string[]) =>
  rig.capture(() => rig.cluster.propose('1', ...commands));
const transfer = (rig: Rig, to: string | null, id = 9) =>
  rig.capture(() => rig.cluster.input('1', { kind: 'transfer', id, to }));

describe('proposals', () => {
  test('are appended in order and report their first index', () => {
    const rig = createLeader();
    propose(rig, 'a', 'b');
    expect(rig.effects('accepted')).toEqual([{ kind: 'accepted', id: 1, index: 2, term: 1 }]);
    expect(rig.effects('persist')).toMatchObject([{ entries: [{ index: 2 }, { index: 3 }] }]);
  });

  test.each([
    ['no commands', [], 'empty'],
    ['a command that is too large', ['a', 'abcde'], 'too-large'],
    ['more than uncommittedBytesMax', ['a', 'a', 'a', 'a'], 'too-large'],
    ['more than the remaining uncommitted budget', ['a', 'a', 'a'], 'uncommitted-full'],
  ])('are rejected if they contain %s', (_name, commands, reason) => {
    const rig = createLeader({ limits: { payloadBytesMax: 4, uncommittedBytesMax: 3 * size } });
    propose(rig, ...commands);
    expect(rig.effects('refused')).toMatchObject([
      { request: 'propose', id: 1, reason, leader: '1' },
    ]);
    expect(rig.node.log.length).toBe(1);
  });

  test('are accepted again once earlier entries commit', () => {
    const rig = createLeader({ limits: { uncommittedBytesMax: noopSize + size } });
    propose(rig, 'a');
    propose(rig, 'b');
    expect(rig.effects('refused')).toMatchObject([{ reason: 'uncommitted-full' }]);
    rig.match('2', 2);
    propose(rig, 'b');
    expect(rig.effects('accepted')).toHaveLength(1);
  });

  test('are rejected while the log is full, until a snapshot is taken', () => {
    const rig = createLeader({ limits: { logBytesMax: noopSize + size } });
    propose(rig, 'a');
    rig.match('2', 2);
    propose(rig, 'b');
    expect(rig.effects('refused')).toMatchObject([{ reason: 'log-full' }]);
    rig.cluster.snapshot('1');
    propose(rig, 'b');
    expect(rig.effects('accepted')).toHaveLength(1);
  });

  test('are rejected by a follower, which names the leader', () => {
    const rig = new Rig();
    rig.append('3', 1);
    propose(rig, 'a');
    expect(rig.effects('refused')).toMatchObject([{ reason: 'not-leader', leader: '3' }]);
  });

  test('are limited by uncommitted entries from earlier terms too', () => {
    const rig = createLeader({
      disk: { term: 1, entries: [entry(1, 1, 'a')] },
      limits: { uncommittedBytesMax: noopSize + size },
    });
    propose(rig, 'b');
    expect(rig.effects('refused')).toMatchObject([{ reason: 'uncommitted-full' }]);
  });
});

describe('transfers (3.10)', () => {
  test('send TimeoutNow immediately to an up-to-date successor', () => {
    const rig = createLeader();
    rig.match('2', 1);
    expect(filterBodies(transfer(rig, '2'), 'timeout-now', '2')).toHaveLength(1);
  });

  test('replicate missing entries to the successor first', () => {
    const rig = createLeader();
    rig.match('2', 1);
    propose(rig, 'a');
    expect(filterBodies(transfer(rig, '2'), 'timeout-now')).toEqual([]);
    expect(filterBodies(rig.match('3', 2), 'timeout-now')).toEqual([]);
    expect(filterBodies(rig.match('2', 2), 'timeout-now', '2')).toHaveLength(1);
  });

  test('resend TimeoutNow on each heartbeat until they time out', () => {
    const rig = createLeader();
    rig.match('2', 1);
    transfer(rig, '2');
    expect(filterBodies(rig.wait(T / 10), 'timeout-now')).toHaveLength(1);
    rig.match('2', 1, 2);
    propose(rig, 'a');
    expect(rig.effects('refused')).toMatchObject([{ reason: 'transferring' }]);
    expect(filterBodies(rig.wait(T - T / 10), 'timeout-now')).toEqual([]);
    expect(rig.effects('refused')).toMatchObject([
      { request: 'transfer', id: 9, reason: 'transfer-timed-out' },
    ]);
    propose(rig, 'a');
    expect(rig.effects('accepted')).toHaveLength(1);
  });

  test('default to the most up-to-date follower that has replied', () => {
    const rig = createLeader({ voters: 5 });
    rig.match('3', 1, 1);
    rig.match('4', 0, 1);
    expect(transfer(rig, null)).toMatchObject([{ to: '3' }]);
  });

  test.each([
    ['the leader itself', '1', 'no-such-peer'],
    ['unknown', '9', 'no-such-peer'],
    ['unspecified and no follower has replied', null, 'no-such-peer'],
  ])('are rejected if the target is %s', (_name, to, reason) => {
    const rig = createLeader();
    transfer(rig, to);
    expect(rig.effects('refused')).toMatchObject([{ request: 'transfer', id: 9, reason }]);
  });

  test('are rejected by a follower, or during another transfer', () => {
    const rig = new Rig();
    transfer(rig, '2');
    expect(rig.effects('refused')).toMatchObject([{ reason: 'not-leader' }]);
    rig.elect();
    transfer(rig, '2');
    transfer(rig, '3');
    expect(rig.effects('refused')).toMatchObject([{ reason: 'transferring' }]);
  });
});
