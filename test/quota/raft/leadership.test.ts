/** Heartbeats, CheckQuorum and leadership confirmation: Raft thesis, 3.4, 6.2 and 6.4. */
import { describe, expect, test } from 'vitest';
import { HeartbeatRounds } from '../../../src/quota/raft/heartbeat-rounds.ts';
import { getRaftStatus } from '../../../src/quota/raft/status.ts';
import { createLeader, Fixture, filterBodies, T } from './support/fixture.ts';

describe('heartbeats', () => {
  test('are sent to all followers every T/10', () => {
    const fixture = createLeader();
    expect(fixture.wait(T / 10 - 1)).toEqual([]);
    expect(filterBodies(fixture.wait(1), 'append')).toHaveLength(2);
    expect(fixture.effects('set-timer')).toEqual([
      { kind: 'set-timer', at: fixture.cluster.now + T / 10 },
    ]);
  });

  test("do not affect a follower's timer, which is set to its election deadline", () => {
    const fixture = new Fixture();
    fixture.wait(0);
    expect(fixture.effects('set-timer')).toEqual([{ kind: 'set-timer', at: T }]);
    fixture.wait(1);
    expect(fixture.effects('set-timer')).toEqual([{ kind: 'set-timer', at: T }]);
    fixture.preVote('2', 1);
    expect(fixture.effects('set-timer')).toEqual([]);
  });
});

describe('a leader without a quorum (6.2)', () => {
  test('steps down T after the start of the last confirmed round', () => {
    const fixture = createLeader();
    const electedAt = fixture.cluster.now;
    fixture.wait(T / 10);
    fixture.cluster.now += T / 20;
    fixture.match('2', 1, 2);
    fixture.cluster.now = electedAt + T / 10 + T - 1;
    fixture.wait(0);
    expect(fixture.node.role.kind).toBe('leader');
    fixture.wait(1);
    expect(fixture.node).toMatchObject({ role: { kind: 'follower', leader: null }, term: 1 });
  });

  test('steps down if only one of four followers replies', () => {
    const fixture = createLeader({ voters: 5 });
    fixture.wait(T / 10);
    fixture.match('2', 1, 2);
    fixture.wait((9 * T) / 10);
    expect(fixture.node.role.kind).toBe('follower');
  });

  test('waits a full election timeout after stepping down', () => {
    const fixture = createLeader();
    fixture.wait(T);
    expect(fixture.wait(T - 1)).toEqual([]);
    expect(filterBodies(fixture.wait(1), 'pre-vote')).toHaveLength(2);
  });

  test('keeps leading if it is the only voter', () => {
    const fixture = createLeader({ voters: 1 });
    fixture.wait(100 * T);
    expect(fixture.node.role.kind).toBe('leader');
  });
});

describe('a leader whose disk stalls', () => {
  test('steps down after T even though a quorum replies', () => {
    const fixture = createLeader();
    fixture.cluster.host('1').isDiskFast = false;
    fixture.cluster.propose('1', 'a');
    for (let round = 2; round <= 10; round++) {
      fixture.wait(T / 10);
      fixture.match('2', 1, round);
    }
    expect(fixture.node.role.kind).toBe('leader');
    fixture.wait(T / 10);
    expect(fixture.node.role.kind).toBe('follower');
  });
});

describe('confirmedAt', () => {
  test('is the start of the latest round that a quorum acknowledged in this term', () => {
    const fixture = createLeader();
    const electedAt = fixture.cluster.now;
    expect(getRaftStatus(fixture.node).leading).toMatchObject({
      electedAt,
      confirmedAt: null,
      isReady: false,
    });
    fixture.wait(10);
    fixture.wait(10);
    fixture.cluster.now += 5;
    fixture.match('2', 1, 2);
    expect(getRaftStatus(fixture.node).leading).toMatchObject({
      electedAt,
      confirmedAt: electedAt + 10,
      isReady: true,
    });
    fixture.match('3', 1, 1);
    expect(getRaftStatus(fixture.node).leading?.confirmedAt).toBe(electedAt + 10);
    fixture.match('3', 1, 3);
    expect(getRaftStatus(fixture.node).leading?.confirmedAt).toBe(electedAt + 20);
  });

  test('is also set by a rejected append', () => {
    const fixture = createLeader();
    fixture.reject('2', 0, { index: 1, term: null }, 1);
    expect(getRaftStatus(fixture.node).leading?.confirmedAt).toBe(fixture.cluster.now);
  });

  test('is not set by an acknowledgment of a round that has not started', () => {
    const rounds = new HeartbeatRounds(2);
    rounds.start(10);
    rounds.recordAck('2', 2);
    expect(rounds.confirmedAt).toBeNull();
    rounds.recordAck('2', 1);
    expect(rounds.confirmedAt).toBe(10);
  });

  test('is not set by an acknowledgment of a round that was evicted', () => {
    const rounds = new HeartbeatRounds(2);
    for (let now = 1; now <= 300; now++) rounds.start(now);
    rounds.recordAck('2', 1);
    expect(rounds.confirmedAt).toBeNull();
    rounds.recordAck('2', 100);
    expect(rounds.confirmedAt).toBe(100);
  });
});

describe('status', () => {
  test('describes a leader and its followers', () => {
    const fixture = createLeader();
    fixture.match('2', 1);
    fixture.cluster.propose('1', 'a');
    expect(getRaftStatus(fixture.node)).toEqual({
      id: '1',
      role: 'leader',
      term: 1,
      leader: '1',
      commit: 1,
      applied: 1,
      last: 2,
      snapshotIndex: 0,
      logEntries: 2,
      logBytes: 65,
      leading: {
        electedAt: T,
        confirmedAt: null,
        isReady: true,
        uncommittedBytes: 33,
        followers: [
          { id: '2', state: 'replicate', match: 1, next: 3 },
          { id: '3', state: 'probe', match: 0, next: 1 },
        ],
      },
    });
  });

  test('describes a follower', () => {
    const fixture = new Fixture();
    fixture.append('2', 1);
    expect(getRaftStatus(fixture.node)).toMatchObject({
      role: 'follower',
      leader: '2',
      leading: null,
    });
  });
});

test('ignores a clock that moves backward', () => {
  const fixture = createLeader();
  fixture.cluster.now -= 50;
  fixture.wait(0);
  expect(fixture.node.now).toBe(T);
});
