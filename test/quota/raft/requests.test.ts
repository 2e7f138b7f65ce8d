/** Proposals and leadership transfers, and the reasons they are rejected. */
import { describe, expect, test } from 'vitest';
import { computeEntryBytes } from '../../../src/quota/raft/log-entry.ts';
import { createLeader, entry, Fixture, filterBodies, T } from './support/fixture.ts';

const size = computeEntryBytes(entry(1, 1, 'a'));
const noopSize = computeEntryBytes(entry(1, 1, null));
const transfer = (fixture: Fixture, to: string | null, id = 9) =>
  fixture.capture(() => fixture.cluster.input('1', { kind: 'transfer', id, to }));

describe('proposals', () => {
  test('are appended in order and report their first index', () => {
    const fixture = createLeader();
    fixture.propose('a', 'b');
    expect(fixture.effects('accepted')).toEqual([{ kind: 'accepted', id: 1, index: 2, term: 1 }]);
    expect(fixture.effects('persist')).toMatchObject([{ entries: [{ index: 2 }, { index: 3 }] }]);
  });

  test.each([
    ['no commands', [], 'empty'],
    ['a command that is too large', ['a', 'abcde'], 'too-large'],
    ['more than uncommittedBytesMax', ['a', 'a', 'a', 'a'], 'too-large'],
    ['more than the remaining uncommitted budget', ['a', 'a', 'a'], 'uncommitted-full'],
  ])('are rejected if they contain %s', (_name, commands, reason) => {
    const fixture = createLeader({ limits: { payloadBytesMax: 4, uncommittedBytesMax: 3 * size } });
    fixture.propose(...commands);
    expect(fixture.effects('refused')).toMatchObject([
      { request: 'propose', id: 1, reason, leader: '1' },
    ]);
    expect(fixture.node.log.length).toBe(1);
  });

  test('are accepted again once earlier entries commit', () => {
    const fixture = createLeader({ limits: { uncommittedBytesMax: noopSize + size } });
    fixture.propose('a');
    fixture.propose('b');
    expect(fixture.effects('refused')).toMatchObject([{ reason: 'uncommitted-full' }]);
    fixture.match('2', 2);
    fixture.propose('b');
    expect(fixture.effects('accepted')).toHaveLength(1);
  });

  test('are rejected while the log is full, until a snapshot is taken', () => {
    const fixture = createLeader({ limits: { logBytesMax: noopSize + size } });
    fixture.propose('a');
    fixture.match('2', 2);
    fixture.propose('b');
    expect(fixture.effects('refused')).toMatchObject([{ reason: 'log-full' }]);
    fixture.cluster.snapshot('1');
    fixture.propose('b');
    expect(fixture.effects('accepted')).toHaveLength(1);
  });

  test('are rejected by a follower, which names the leader', () => {
    const fixture = new Fixture();
    fixture.append('3', 1);
    fixture.propose('a');
    expect(fixture.effects('refused')).toMatchObject([{ reason: 'not-leader', leader: '3' }]);
  });

  test('are limited by uncommitted entries from earlier terms too', () => {
    const fixture = createLeader({
      disk: { term: 1, entries: [entry(1, 1, 'a')] },
      limits: { uncommittedBytesMax: noopSize + size },
    });
    fixture.propose('b');
    expect(fixture.effects('refused')).toMatchObject([{ reason: 'uncommitted-full' }]);
  });
});

describe('transfers (3.10)', () => {
  test('send TimeoutNow immediately to an up-to-date successor', () => {
    const fixture = createLeader();
    fixture.match('2', 1);
    expect(filterBodies(transfer(fixture, '2'), 'timeout-now', '2')).toHaveLength(1);
  });

  test('replicate missing entries to the successor first', () => {
    const fixture = createLeader();
    fixture.match('2', 1);
    fixture.propose('a');
    expect(filterBodies(transfer(fixture, '2'), 'timeout-now')).toEqual([]);
    expect(filterBodies(fixture.match('3', 2), 'timeout-now')).toEqual([]);
    expect(filterBodies(fixture.match('2', 2), 'timeout-now', '2')).toHaveLength(1);
  });

  test('resend TimeoutNow on each heartbeat until they time out', () => {
    const fixture = createLeader();
    fixture.match('2', 1);
    transfer(fixture, '2');
    expect(filterBodies(fixture.wait(T / 10), 'timeout-now')).toHaveLength(1);
    fixture.match('2', 1, 2);
    fixture.propose('a');
    expect(fixture.effects('refused')).toMatchObject([{ reason: 'transferring' }]);
    expect(filterBodies(fixture.wait(T - T / 10), 'timeout-now')).toEqual([]);
    expect(fixture.effects('refused')).toMatchObject([
      { request: 'transfer', id: 9, reason: 'transfer-timed-out' },
    ]);
    fixture.propose('a');
    expect(fixture.effects('accepted')).toHaveLength(1);
  });

  test('default to the most up-to-date follower that has replied', () => {
    const fixture = createLeader({ voters: 5 });
    fixture.match('3', 1, 1);
    fixture.match('4', 0, 1);
    expect(transfer(fixture, null)).toMatchObject([{ to: '3' }]);
  });

  test.each([
    ['the leader itself', '1', 'no-such-peer'],
    ['unknown', '9', 'no-such-peer'],
    ['unspecified and no follower has replied', null, 'no-such-peer'],
  ])('are rejected if the target is %s', (_name, to, reason) => {
    const fixture = createLeader();
    transfer(fixture, to);
    expect(fixture.effects('refused')).toMatchObject([{ request: 'transfer', id: 9, reason }]);
  });

  test('are rejected by a follower, or during another transfer', () => {
    const fixture = new Fixture();
    transfer(fixture, '2');
    expect(fixture.effects('refused')).toMatchObject([{ reason: 'not-leader' }]);
    fixture.elect();
    transfer(fixture, '2');
    transfer(fixture, '3');
    expect(fixture.effects('refused')).toMatchObject([{ reason: 'transferring' }]);
  });
});
