/** Election rules: Raft thesis, 3.3, 3.4, 3.6.1, 3.10, 4.2.3 and 9.6. */
import { describe, expect, test } from 'vitest';
import { fc } from '../../support/seeded.ts';
import { createLeader, entries, entry, Fixture, filterBodies, T } from './support/fixture.ts';

describe('election timer (3.4)', () => {
  test('starts the node as a follower', () => {
    expect(new Fixture().node.role.kind).toBe('follower');
  });

  test('starts a pre-vote exactly when the timeout expires', () => {
    const fixture = new Fixture();
    expect(fixture.wait(T - 1)).toEqual([]);
    expect(filterBodies(fixture.wait(1), 'pre-vote')).toHaveLength(2);
  });

  test('picks a random timeout from [T, 2T) on each tick', async () => {
    const randoms = fc.integer({ min: 0, max: 999 }).map((thousandths) => thousandths / 1000);
    await fc.assert(
      fc.property(randoms, (random) => {
        const fixture = new Fixture();
        fixture.cluster.host('1').random = random;
        fixture.wait(T);
        const timeout = fixture.node.electionDeadline - fixture.cluster.now;
        expect(timeout).toBeCloseTo(T * (1 + random));
        expect(timeout).toBeLessThan(2 * T);
      }),
    );
  });

  test.each([
    ['an append', (fixture: Fixture) => fixture.append('2', 1)],
    ['granting a vote', (fixture: Fixture) => fixture.vote('2', 1)],
  ])('is reset by %s', (_name, receive) => {
    const fixture = new Fixture();
    fixture.wait(T - 1);
    receive(fixture);
    expect(fixture.wait(T - 1)).toEqual([]);
    expect(fixture.wait(1)).not.toEqual([]);
  });

  test.each([
    ['rejecting a vote', (fixture: Fixture) => fixture.vote('2', 3, { index: 0, term: 0 })],
    ['a pre-vote', (fixture: Fixture) => fixture.preVote('2', 3)],
    ['an append from a stale term', (fixture: Fixture) => fixture.append('2', 1)],
  ])('is not reset by %s', (_name, receive) => {
    const fixture = new Fixture({ disk: { term: 2, entries: entries(2) } });
    fixture.wait(T - 1);
    receive(fixture);
    expect(fixture.wait(1)).not.toEqual([]);
  });
});

describe('pre-vote (9.6)', () => {
  test("does not change the sender's term, vote or disk", () => {
    const fixture = new Fixture();
    fixture.wait(T);
    expect(fixture.node).toMatchObject({ term: 0, vote: null });
    expect(fixture.effects('persist')).toEqual([]);
  });

  test("does not change the recipient's term or vote, even for a higher term", () => {
    const fixture = new Fixture({ disk: { term: 2 } });
    expect(fixture.preVote('2', 9)).toBe(true);
    expect(fixture.node).toMatchObject({ term: 2, vote: null });
  });

  test.each([
    ['a later term', 3, { index: 2, term: 1 }, true],
    ['the current term', 2, { index: 2, term: 1 }, false],
    ['a shorter log', 3, { index: 1, term: 1 }, false],
    ['a log with an older last term', 3, { index: 9, term: 0 }, false],
  ])('is answered like a vote by a follower without a leader: %s', (_name, term, last, granted) => {
    const fixture = new Fixture({ disk: { term: 2, entries: entries(1, 1) } });
    expect(fixture.preVote('2', term, last)).toBe(granted);
  });

  test("is rejected for T after a leader's message, then granted", () => {
    const fixture = new Fixture();
    fixture.append('2', 1);
    fixture.wait(T - 1);
    expect(fixture.preVote('3', 2)).toBe(false);
    fixture.cluster.now += 1;
    expect(fixture.preVote('3', 2)).toBe(true);
  });

  test('starts an election once a quorum, including the node itself, grants it', () => {
    const fixture = new Fixture({ voters: 5 });
    fixture.wait(T);
    const granted = { kind: 'pre-vote-reply', campaignTerm: 1, isGranted: true } as const;
    fixture.receive('2', 0, granted);
    fixture.receive('2', 0, granted);
    fixture.receive('3', 0, { ...granted, isGranted: false });
    fixture.receive('4', 0, { ...granted, campaignTerm: 9 });
    expect(fixture.node.role.kind).toBe('pre-candidate');
    expect(filterBodies(fixture.receive('5', 0, granted), 'vote')).toHaveLength(4);
    expect(fixture.node).toMatchObject({ term: 1, vote: '1', role: { kind: 'candidate' } });
    fixture.receive('3', 0, granted);
    expect(fixture.node.term).toBe(1);
  });
});

describe('voting (3.4, 3.6.1)', () => {
  test('grants one vote per term, and grants it again to the same candidate', () => {
    const fixture = new Fixture();
    expect(fixture.vote('2', 1)).toBe(true);
    expect(fixture.vote('3', 1)).toBe(false);
    expect(fixture.vote('2', 1)).toBe(true);
    expect(fixture.vote('3', 2)).toBe(true);
  });

  test('remembers the vote across a restart', () => {
    // The term is already stored, because the write of a new term would save the vote too.
    const fixture = new Fixture({ disk: { term: 1 } });
    expect(fixture.vote('2', 1)).toBe(true);
    fixture.cluster.crash('1');
    fixture.cluster.restart('1');
    expect(fixture.vote('3', 1)).toBe(false);
    expect(fixture.vote('2', 1)).toBe(true);
  });

  test.each([
    [{ index: 2, term: 2 }, true],
    [{ index: 3, term: 2 }, true],
    [{ index: 1, term: 3 }, true],
    [{ index: 1, term: 2 }, false],
    [{ index: 9, term: 1 }, false],
    [{ index: 0, term: 0 }, false],
  ])('with a log ending at 2/2, votes for a log ending at %o: %s', (last, isGranted) => {
    const fixture = new Fixture({ disk: { term: 3, entries: entries(1, 2) } });
    expect(fixture.vote('2', 4, last)).toBe(isGranted);
  });

  test('rejects a request from a stale term and returns the current term', () => {
    const fixture = new Fixture({ disk: { term: 5 } });
    const last = { index: 0, term: 0 };
    const [reply] = fixture.receive('2', 4, { kind: 'vote', last, isTransfer: false });
    expect(reply).toMatchObject({ term: 5, body: { kind: 'vote-reply', isGranted: false } });
  });

  test('ignores a request while it has an active leader (4.2.3), except for a transfer (3.10)', () => {
    const fixture = new Fixture();
    fixture.append('2', 1);
    expect(fixture.vote('3', 9)).toBeNull();
    expect(fixture.node.term).toBe(1);
    expect(fixture.vote('3', 2, { index: 0, term: 0 }, true)).toBe(true);
  });

  test('grants no vote or pre-vote while it is the leader', () => {
    const fixture = createLeader();
    expect(fixture.vote('3', 9, { index: 9, term: 8 })).toBeNull();
    expect(fixture.preVote('3', 2, { index: 9, term: 1 })).toBe(false);
    expect(fixture.node.role.kind).toBe('leader');
  });
});

describe('a candidate (3.4)', () => {
  const vote = { kind: 'vote-reply', isGranted: true } as const;
  const createCandidate = (): Fixture => {
    const fixture = new Fixture({ voters: 5 });
    fixture.wait(T);
    for (const peer of ['2', '3']) {
      fixture.receive(peer, 0, { kind: 'pre-vote-reply', campaignTerm: 1, isGranted: true });
    }
    return fixture;
  };

  test('counts a duplicate vote once', () => {
    const fixture = createCandidate();
    fixture.receive('2', 1, vote);
    fixture.receive('2', 1, vote);
    expect(fixture.node.role.kind).toBe('candidate');
    fixture.receive('3', 1, vote);
    expect(fixture.node.role.kind).toBe('leader');
  });

  test('does not count rejections as votes', () => {
    const fixture = createCandidate();
    for (const peer of ['2', '3', '4', '5'])
      fixture.receive(peer, 1, { ...vote, isGranted: false });
    expect(fixture.node.role.kind).toBe('candidate');
  });

  test('counts its own vote only once it is durable (3.8)', () => {
    const fixture = new Fixture();
    fixture.cluster.host('1').isDiskFast = false;
    fixture.wait(T);
    fixture.receive('2', 0, { kind: 'pre-vote-reply', campaignTerm: 1, isGranted: true });
    expect(fixture.cluster.network).toEqual([]);
    fixture.receive('2', 1, vote);
    expect(fixture.node.role.kind).toBe('candidate');
    fixture.cluster.persist('1');
    expect(fixture.node.role.kind).toBe('leader');
  });

  test('starts a new pre-vote if the election times out', () => {
    const fixture = createCandidate();
    expect(filterBodies(fixture.wait(T), 'pre-vote')).toHaveLength(4);
    expect(fixture.node).toMatchObject({ term: 1, role: { kind: 'pre-candidate' } });
  });

  test('follows a leader of the same term', () => {
    const fixture = createCandidate();
    fixture.append('4', 1);
    expect(fixture.node).toMatchObject({ role: { kind: 'follower', leader: '4' }, vote: '1' });
  });

  test('sends a no-op to all followers as soon as it is elected (6.4)', () => {
    const fixture = new Fixture({ disk: { term: 3, entries: entries(1, 3) } });
    const appends = filterBodies(fixture.elect(), 'append');
    expect(appends).toHaveLength(2);
    const noop = { index: 3, term: 4, payload: null };
    expect(appends[0]).toMatchObject({ prev: { index: 2, term: 3 }, entries: [noop], commit: 0 });
  });

  test.each([1, 3, 5])('needs a majority of %i voters', (voters) => {
    const fixture = new Fixture({ voters });
    expect(fixture.node.quorum).toBe((voters + 1) / 2);
    fixture.elect();
    expect(fixture.node.role.kind).toBe('leader');
  });
});

describe('a higher term (3.3)', () => {
  test.each(['follower', 'leader'] as const)('turns a %s into a follower with no vote', (kind) => {
    const fixture = new Fixture();
    if (kind === 'leader') fixture.elect();
    fixture.receive('2', 7, { kind: 'vote-reply', isGranted: false });
    expect(fixture.node).toMatchObject({
      term: 7,
      vote: null,
      role: { kind: 'follower', leader: null },
    });
    expect(fixture.effects('persist')).toMatchObject([{ term: 7, vote: null }]);
    expect(fixture.effects('role-changed')).toEqual([
      { kind: 'role-changed', role: 'follower', term: 7, leader: null },
    ]);
  });

  test('causes replies from the previous term to be ignored', () => {
    const fixture = createLeader();
    const reply = { kind: 'append-reply', isMatch: true, match: 1, isFull: false } as const;
    fixture.receive('2', 0, { ...reply, round: 1 });
    expect(fixture.node.commit).toBe(0);
  });
});

describe('TimeoutNow (3.10)', () => {
  test('makes a follower campaign immediately, without a pre-vote', () => {
    const fixture = new Fixture({ disk: { term: 1, entries: [entry(1, 1)] } });
    fixture.append('2', 1);
    const votes = filterBodies(fixture.receive('2', 1, { kind: 'timeout-now' }), 'vote');
    expect(votes).toEqual([
      { kind: 'vote', last: { index: 1, term: 1 }, isTransfer: true },
      { kind: 'vote', last: { index: 1, term: 1 }, isTransfer: true },
    ]);
  });

  test('is ignored by a leader, or if its term is stale', () => {
    const fixture = new Fixture({ disk: { term: 3 } });
    expect(fixture.receive('2', 2, { kind: 'timeout-now' })).toEqual([]);
    fixture.elect();
    expect(fixture.receive('2', 4, { kind: 'timeout-now' })).toEqual([]);
    expect(fixture.node.role.kind).toBe('leader');
  });
});
