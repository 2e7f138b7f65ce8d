/** Election rules: Raft thesis, 3.3, 3.4, 3.6.1, 3.10, 4.2.3 and 9.6. */
import { describe, expect, test } from 'vitest';
import { fc } from '../../support/seeded.ts';
import { entries, entry, filterBodies, Rig, T } from './support/rig.ts';

describe('election timer (3.4)', () => {
  test('starts the node as a follower', () => {
    expect(new Rig().node.role.kind).toBe('follower');
  });

  test('starts a pre-vote exactly when the timeout expires', () => {
    const rig = new Rig();
    expect(rig.wait(T - 1)).toEqual([]);
    expect(filterBodies(rig.wait(1), 'pre-vote')).toHaveLength(2);
  });

  test('picks a random timeout from [T, 2T) on each tick', () => {
    const randoms = fc.integer({ min: 0, max: 999 }).map((thousandths) => thousandths / 1000);
    fc.assert(
      fc.property(randoms, (random) => {
        const rig = new Rig();
        rig.cluster.host('1').random = random;
        rig.wait(T);
        const timeout = rig.node.electionDeadline - rig.cluster.now;
        expect(timeout).toBeCloseTo(T * (1 + random));
        expect(timeout).toBeLessThan(2 * T);
      }),
    );
  });

  test.each([
    ['an append', (rig: Rig) => rig.append('2', 1)],
    ['granting a vote', (rig: Rig) => rig.vote('2', 1)],
  ])('is reset by %s', (_name, receive) => {
    const rig = new Rig();
    rig.wait(T - 1);
    receive(rig);
    expect(rig.wait(T - 1)).toEqual([]);
    expect(rig.wait(1)).not.toEqual([]);
  });

  test.each([
    ['rejecting a vote', (rig: Rig) => rig.vote('2', 3, { index: 0, term: 0 })],
    ['a pre-vote', (rig: Rig) => rig.preVote('2', 3)],
    ['an append from a stale term', (rig: Rig) => rig.append('2', 1)],
  ])('is not reset by %s', (_name, receive) => {
    const rig = new Rig({ disk: { term: 2, entries: entries(2) } });
    rig.wait(T - 1);
    receive(rig);
    expect(rig.wait(1)).not.toEqual([]);
  });
});

describe('pre-vote (9.6)', () => {
  test("does not change the sender's term, vote or disk", () => {
    const rig = new Rig();
    rig.wait(T);
    expect(rig.node).toMatchObject({ term: 0, vote: null });
    expect(rig.effects('persist')).toEqual([]);
  });

  test("does not change the recipient's term or vote, even for a higher term", () => {
    const rig = new Rig({ disk: { term: 2 } });
    expect(rig.preVote('2', 9)).toBe(true);
    expect(rig.node).toMatchObject({ term: 2, vote: null });
  });

  test.each([
    ['a later term', 3, { index: 2, term: 1 }, true],
    ['the current term', 2, { index: 2, term: 1 }, false],
    ['a shorter log', 3, { index: 1, term: 1 }, false],
    ['a log with an older last term', 3, { index: 9, term: 0 }, false],
  ])('is answered like a vote by a follower without a leader: %s', (_name, term, last, granted) => {
    const rig = new Rig({ disk: { term: 2, entries: entries(1, 1) } });
    expect(rig.preVote('2', term, last)).toBe(granted);
  });

  test("is rejected for T after a leader's message, then granted", () => {
    const rig = new Rig();
    rig.append('2', 1);
    rig.wait(T - 1);
    expect(rig.preVote('3', 2)).toBe(false);
    rig.cluster.now += 1;
    expect(rig.preVote('3', 2)).toBe(true);
  });

  test('starts an election once a quorum, including the node itself, grants it', () => {
    const rig = new Rig({ voters: 5 });
    rig.wait(T);
    const granted = { kind: 'pre-vote-reply', campaignTerm: 1, isGranted: true } as const;
    rig.receive('2', 0, granted);
    rig.receive('2', 0, granted);
    rig.receive('3', 0, { ...granted, isGranted: false });
    rig.receive('4', 0, { ...granted, campaignTerm: 9 });
    expect(rig.node.role.kind).toBe('pre-candidate');
    expect(filterBodies(rig.receive('5', 0, granted), 'vote')).toHaveLength(4);
    expect(rig.node).toMatchObject({ term: 1, vote: '1', role: { kind: 'candidate' } });
    rig.receive('3', 0, granted);
    expect(rig.node.term).toBe(1);
  });
});

describe('voting (3.4, 3.6.1)', () => {
  test('grants one vote per term, and grants it again to the same candidate', () => {
    const rig = new Rig();
    expect(rig.vote('2', 1)).toBe(true);
    expect(rig.vote('3', 1)).toBe(false);
    expect(rig.vote('2', 1)).toBe(true);
    expect(rig.vote('3', 2)).toBe(true);
  });

  test('remembers the vote across a restart', () => {
    const rig = new Rig();
    rig.vote('2', 1);
    rig.cluster.crash('1');
    rig.cluster.restart('1');
    expect(rig.vote('3', 1)).toBe(false);
    expect(rig.vote('2', 1)).toBe(true);
  });

  test.each([
    [{ index: 2, term: 2 }, true],
    [{ index: 3, term: 2 }, true],
    [{ index: 1, term: 3 }, true],
    [{ index: 1, term: 2 }, false],
    [{ index: 9, term: 1 }, false],
    [{ index: 0, term: 0 }, false],
  ])('with a log ending at 2/2, votes for a log ending at %o: %s', (last, isGranted) => {
    const rig = new Rig({ disk: { term: 3, entries: entries(1, 2) } });
    expect(rig.vote('2', 4, last)).toBe(isGranted);
  });

  test('rejects a request from a stale term and returns the current term', () => {
    const rig = new Rig({ disk: { term: 5 } });
    const [reply] = rig.receive('2', 4, {
      kind: 'vote',
      last: { index: 0, term: 0 },
      isTransfer: false,
    });
    expect(reply).toMatchObject({ term: 5, body: { kind: 'vote-reply', isGranted: false } });
  });

  test('ignores a request while it has an active leader (4.2.3), except for a transfer (3.10)', () => {
    const rig = new Rig();
    rig.append('2', 1);
    expect(rig.vote('3', 9)).toBeNull();
    expect(rig.node.term).toBe(1);
    expect(rig.vote('3', 2, { index: 0, term: 0 }, true)).toBe(true);
  });

  test('grants no vote or pre-vote while it is the leader', () => {
    const rig = new Rig();
    rig.elect();
    expect(rig.vote('3', 9, { index: 9, term: 8 })).toBeNull();
    expect(rig.preVote('3', 2, { index: 9, term: 1 })).toBe(false);
    expect(rig.node.role.kind).toBe('leader');
  });
});

describe('a candidate (3.4)', () => {
  const vote = { kind: 'vote-reply', isGranted: true } as const;
  const createCandidate = (): Rig => {
    const rig = new Rig({ voters: 5 });
    rig.wait(T);
    for (const peer of ['2', '3']) {
      rig.receive(peer, 0, { kind: 'pre-vote-reply', campaignTerm: 1, isGranted: true });
    }
    return rig;
  };

  test('counts a duplicate vote once', () => {
    const rig = createCandidate();
    rig.receive('2', 1, vote);
    rig.receive('2', 1, vote);
    expect(rig.node.role.kind).toBe('candidate');
    rig.receive('3', 1, vote);
    expect(rig.node.role.kind).toBe('leader');
  });

  test('does not count rejections as votes', () => {
    const rig = createCandidate();
    for (const peer of ['2', '3', '4', '5']) rig.receive(peer, 1, { ...vote, isGranted: false });
    expect(rig.node.role.kind).toBe('candidate');
  });

  test('counts its own vote only once it is durable (3.8)', () => {
    const rig = new Rig();
    rig.cluster.host('1').isDiskFast = false;
    rig.wait(T);
    rig.receive('2', 0, { kind: 'pre-vote-reply', campaignTerm: 1, isGranted: true });
    expect(rig.cluster.network).toEqual([]);
    rig.receive('2', 1, vote);
    expect(rig.node.role.kind).toBe('candidate');
    rig.cluster.persist('1');
    expect(rig.node.role.kind).toBe('leader');
  });

  test('starts a new pre-vote if the election times out', () => {
    const rig = createCandidate();
    expect(filterBodies(rig.wait(T), 'pre-vote')).toHaveLength(4);
    expect(rig.node).toMatchObject({ term: 1, role: { kind: 'pre-candidate' } });
  });

  test('follows a leader of the same term', () => {
    const rig = createCandidate();
    rig.append('4', 1);
    expect(rig.node).toMatchObject({ role: { kind: 'follower', leader: '4' }, vote: '1' });
  });

  test('sends a no-op to all followers as soon as it is elected (6.4)', () => {
    const rig = new Rig({ disk: { term: 3, entries: entries(1, 3) } });
    const appends = filterBodies(rig.elect(), 'append');
    expect(appends).toHaveLength(2);
    const noop = { index: 3, term: 4, payload: null };
    expect(appends[0]).toMatchObject({ prev: { index: 2, term: 3 }, entries: [noop], commit: 0 });
  });

  test.each([1, 3, 5])('needs a majority of %i voters', (voters) => {
    const rig = new Rig({ voters });
    expect(rig.node.quorum).toBe((voters + 1) / 2);
    rig.elect();
    expect(rig.node.role.kind).toBe('leader');
  });
});

describe('a higher term (3.3)', () => {
  test.each(['follower', 'leader'] as const)('turns a %s into a follower with no vote', (kind) => {
    const rig = new Rig();
    if (kind === 'leader') rig.elect();
    rig.receive('2', 7, { kind: 'vote-reply', isGranted: false });
    expect(rig.node).toMatchObject({
      term: 7,
      vote: null,
      role: { kind: 'follower', leader: null },
    });
    expect(rig.effects('persist')).toMatchObject([{ term: 7, vote: null }]);
    expect(rig.effects('role-changed')).toEqual([
      { kind: 'role-changed', role: 'follower', term: 7, leader: null },
    ]);
  });

  test('causes replies from the previous term to be ignored', () => {
    const rig = new Rig();
    rig.elect();
    rig.receive('2', 0, { kind: 'append-reply', isMatch: true, match: 1, isFull: false, round: 1 });
    expect(rig.node.commit).toBe(0);
  });
});

describe('TimeoutNow (3.10)', () => {
  test('makes a follower campaign immediately, without a pre-vote', () => {
    const rig = new Rig({ disk: { term: 1, entries: [entry(1, 1)] } });
    rig.append('2', 1);
    const votes = filterBodies(rig.receive('2', 1, { kind: 'timeout-now' }), 'vote');
    expect(votes).toEqual([
      { kind: 'vote', last: { index: 1, term: 1 }, isTransfer: true },
      { kind: 'vote', last: { index: 1, term: 1 }, isTransfer: true },
    ]);
  });

  test('is ignored by a leader, or if its term is stale', () => {
    const rig = new Rig({ disk: { term: 3 } });
    expect(rig.receive('2', 2, { kind: 'timeout-now' })).toEqual([]);
    rig.elect();
    expect(rig.receive('2', 4, { kind: 'timeout-now' })).toEqual([]);
    expect(rig.node.role.kind).toBe('leader');
  });
});
