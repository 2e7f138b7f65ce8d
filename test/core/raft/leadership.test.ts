/** Heartbeats, CheckQuorum and leadership confirmation: Raft thesis, 3.4, 6.2 and 6.4. */
import { describe, expect, test } from 'vitest';
import { HeartbeatRounds } from '../../../src/core/raft/heartbeat-rounds.ts';
import { getRaftStatus } from '../../../src/core/raft/status.ts';
import { filterBodies, Rig, T } from './support/rig.ts';

function createLeader(voters = 3): Rig {
  const rig = new Rig({ voters });
  rig.elect();
  return rig;
}

describe('heartbeats', () => {
  test('are sent to all followers every T/10', () => {
    const rig = createLeader();
    expect(rig.wait(T / 10 - 1)).toEqual([]);
    expect(filterBodies(rig.wait(1), 'append')).toHaveLength(2);
    expect(rig.effects('set-timer')).toEqual([{ kind: 'set-timer', at: rig.cluster.now + T / 10 }]);
  });

  test("do not affect a follower's timer, which is set to its election deadline", () => {
    const rig = new Rig();
    rig.wait(0);
    expect(rig.effects('set-timer')).toEqual([{ kind: 'set-timer', at: T }]);
    rig.wait(1);
    expect(rig.effects('set-timer')).toEqual([{ kind: 'set-timer', at: T }]);
    rig.preVote('2', 1);
    expect(rig.effects('set-timer')).toEqual([]);
  });
});

describe('a leader without a quorum (6.2)', () => {
  test('steps down T after the start of the last confirmed round', () => {
    const rig = createLeader();
    const electedAt = rig.cluster.now;
    rig.wait(T / 10);
    rig.cluster.now += T / 20;
    rig.match('2', 1, 2);
    rig.cluster.now = electedAt + T / 10 + T - 1;
    rig.wait(0);
    expect(rig.node.role.kind).toBe('leader');
    rig.wait(1);
    expect(rig.node).toMatchObject({ role: { kind: 'follower', leader: null }, term: 1 });
  });

  test('steps down if only one of four followers replies', () => {
    const rig = createLeader(5);
    rig.wait(T / 10);
    rig.match('2', 1, 2);
    rig.wait((9 * T) / 10);
    expect(rig.node.role.kind).toBe('follower');
  });

  test('waits a full election timeout after stepping down', () => {
    const rig = createLeader();
    rig.wait(T);
    expect(rig.wait(T - 1)).toEqual([]);
    expect(filterBodies(rig.wait(1), 'pre-vote')).toHaveLength(2);
  });

  test('keeps leading if it is the only voter', () => {
    const rig = createLeader(1);
    rig.wait(100 * T);
    expect(rig.node.role.kind).toBe('leader');
  });
});

describe('a leader whose disk stalls', () => {
  test('steps down after T even though a quorum replies', () => {
    const rig = createLeader();
    rig.cluster.host('1').isDiskFast = false;
    rig.cluster.propose('1', 'a');
    for (let round = 2; round <= 10; round++) {
      rig.wait(T / 10);
      rig.match('2', 1, round);
    }
    expect(rig.node.role.kind).toBe('leader');
    rig.wait(T / 10);
    expect(rig.node.role.kind).toBe('follower');
  });
});

describe('confirmedAt', () => {
  test('is the start of the latest round that a quorum acknowledged in this term', () => {
    const rig = createLeader();
    const electedAt = rig.cluster.now;
    expect(getRaftStatus(rig.node).leading).toMatchObject({
      electedAt,
      confirmedAt: null,
      isReady: false,
    });
    rig.wait(10);
    rig.wait(10);
    rig.cluster.now += 5;
    rig.match('2', 1, 2);
    expect(getRaftStatus(rig.node).leading).toMatchObject({
      electedAt,
      confirmedAt: electedAt + 10,
      isReady: true,
    });
    rig.match('3', 1, 1);
    expect(getRaftStatus(rig.node).leading?.confirmedAt).toBe(electedAt + 10);
    rig.match('3', 1, 3);
    expect(getRaftStatus(rig.node).leading?.confirmedAt).toBe(electedAt + 20);
  });

  test('is also set by a rejected append', () => {
    const rig = createLeader();
    const conflict = { index: 1, term: null };
    rig.receive('2', 1, { kind: 'append-reply', isMatch: false, prevIndex: 0, conflict, round: 1 });
    expect(getRaftStatus(rig.node).leading?.confirmedAt).toBe(rig.cluster.now);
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
    const rig = createLeader();
    rig.match('2', 1);
    rig.cluster.propose('1', 'a');
    expect(getRaftStatus(rig.node)).toEqual({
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
    const rig = new Rig();
    rig.append('2', 1);
    expect(getRaftStatus(rig.node)).toMatchObject({ role: 'follower', leader: '2', leading: null });
  });
});

test('ignores a clock that moves backward', () => {
  const rig = createLeader();
  rig.cluster.now -= 50;
  rig.wait(0);
  expect(rig.node.now).toBe(T);
});
