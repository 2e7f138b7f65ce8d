import { describe, expect, test } from 'vitest';
import {
  BOOTSTRAPPED_STATE,
  ClusterBootstrap,
  type Membership,
  type PeerReport,
} from '../../../src/quota/raft/cluster-bootstrap.ts';
import { type GroupRecord, NO_GROUP } from '../../../src/quota/raft/group-identity.ts';
import { EMPTY_DISK, type RestoredState } from '../../../src/quota/raft/restored-state.ts';
import { createSnapshot } from '../../../src/quota/raft/snapshot.ts';

const GROUP: GroupRecord = { id: 'g', rejoinTerms: {} };
const OTHER_GROUP: GroupRecord = { id: 'other', rejoinTerms: {} };
const USED_DISK: RestoredState = { ...EMPTY_DISK, term: 5 };

const NEW: PeerReport = { membership: 'new', term: 1, group: NO_GROUP };
const FOUNDER: PeerReport = { membership: 'founder', term: 1, group: GROUP };
/** Without `group`, the member has opened a directory of 0.6.0 or earlier, and has no group ID yet. */
const member = (term: number, group: GroupRecord = NO_GROUP): PeerReport => ({
  membership: 'member',
  term,
  group,
});

/** A voter whose peers are `b`, `c` and so on. As `a`, it is the first voter. */
class Prober extends ClusterBootstrap {
  #now = 0;

  constructor({ id = 'a', peers = 2, restored = EMPTY_DISK, group = NO_GROUP } = {}) {
    const ids = ['b', 'c', 'd', 'e'].slice(0, peers);
    super({ id, peers: ids, restored, group, createGroupId: () => 'created' });
  }

  /** Probes every peer once, and saves the identity. Null stands for a peer that does not respond. */
  hear(...reports: readonly (PeerReport | null)[]): this {
    this.#now += 2;
    const times = { sentAt: this.#now, receivedAt: this.#now + 1 };
    for (const [i, report] of reports.entries())
      if (report !== null) this.recordPeer('bcde'[i]!, report, times);
    const record = this.identity.takeUnsaved();
    if (record !== null) this.identity.recordSaved(record);
    return this;
  }

  get groupId(): string | null {
    return this.identity.current.id;
  }
}

describe('a voter with an empty disk', () => {
  test.each<[string, string, PeerReport[], Membership, string | null]>([
    ['waits if no peer has responded', 'a', [], 'new', null],
    ['waits if only one of two peers has responded', 'a', [NEW], 'new', null],
    ['creates the ID if it is the first voter', 'a', [NEW, NEW], 'founder', 'created'],
    ['otherwise waits for a founder', 'z', [NEW, NEW], 'new', null],
    ["copies a founder's ID", 'z', [FOUNDER, NEW], 'founder', 'g'],
    ["copies a founder's ID even as the first voter", 'a', [NEW, FOUNDER], 'founder', 'g'],
    [
      'follows a founder without an ID',
      'z',
      [{ ...FOUNDER, group: NO_GROUP }, NEW],
      'founder',
      null,
    ],
    ['ignores the ID of a new peer', 'a', [{ ...NEW, group: GROUP }, NEW], 'founder', 'created'],
    ['waits if founders disagree', 'a', [FOUNDER, { ...FOUNDER, group: OTHER_GROUP }], 'new', 'g'],
  ])('%s', (_name, id, reports, membership, groupId) => {
    const voter = new Prober({ id }).hear(...reports);
    expect([voter.membership, voter.canCampaign]).toEqual(['new', false]);
    voter.hear(...reports).hear(...reports);
    expect([voter.membership, voter.groupId, voter.existingMember]).toEqual([
      membership,
      groupId,
      null,
    ]);
  });

  test('detects its lost disk if a peer is already a member', () => {
    const voter = new Prober().hear(NEW, member(2)).hear(NEW, member(2));
    expect([voter.membership, voter.existingMember]).toEqual(['new', 'c']);
  });

  test('does not found the group again if a peer voted after its first response', () => {
    const voter = new Prober({ peers: 4 }).hear(null, FOUNDER, FOUNDER, FOUNDER);
    // `c` now elects `b`, which then loses its disk too.
    voter.hear(NEW).hear(NEW, null, FOUNDER, FOUNDER);
    expect(voter.membership).toBe('new');
    expect(voter.hear(null, member(2, GROUP)).existingMember).toBe('c');
  });

  test.each([
    [9, 'new'],
    [10, 'new'],
    [11, 'founder'],
  ])('whose first round ends at 10 and whose second starts at %i is %s', (sentAt, membership) => {
    const voter = new Prober();
    for (const peer of 'bc') voter.recordPeer(peer, NEW, { sentAt: 0, receivedAt: 10 });
    for (const peer of 'bc') voter.recordPeer(peer, NEW, { sentAt, receivedAt: 20 });
    expect(voter.membership).toBe(membership);
  });

  test('starts its two rounds over if a founder loses its disk', () => {
    const voter = new Prober().hear(FOUNDER, NEW).hear(null, NEW).hear(NEW);
    expect(voter.hear(NEW).membership).toBe('new');
    expect(voter.hear(NEW, NEW).membership).toBe('founder');
  });

  test('becomes a member immediately if it has no peers', () => {
    const alone = new Prober({ peers: 0 });
    expect([alone.membership, alone.canCampaign, alone.groupId]).toEqual([
      'member',
      true,
      'created',
    ]);
  });

  test('forgets the group of an interrupted rejoin', () => {
    expect(new Prober({ group: GROUP }).groupId).toBeNull();
  });
});

describe('a voter that lost its disk', () => {
  const rejoined = (rejoinTerms: GroupRecord['rejoinTerms']): PeerReport =>
    member(7, { id: 'g', rejoinTerms });

  test.each([
    ['unreachable', [member(5), null], ['c']],
    ['majority-lost', [member(5), NEW], ['c']],
    ['majority-lost', [member(5), member(5), NEW, NEW], ['d', 'e']],
    ['wrong-directory', [member(5, GROUP), member(5, OTHER_GROUP)], ['b', 'c']],
    ['wrong-directory', [member(5, GROUP), rejoined({ b: 6 })], ['b']],
  ])('waits: %s', (kind, reports, peers) => {
    const voter = new Prober({ peers: reports.length }).hear(...reports);
    expect([voter.rejoinTerm, voter.findRejoinObstacle()]).toEqual([null, { kind, peers }]);
  });

  test('keeps a term above any that it may have reached, until it has a snapshot', () => {
    const voter = new Prober({ peers: 4 }).hear(member(5), member(7), member(6), NEW);
    voter.hear(member(9)).recordProgress(9, false);
    expect([voter.rejoinTerm, voter.canCampaign]).toEqual([9, false]);
    voter.recordProgress(9, true);
    expect([voter.rejoinTerm, voter.canCampaign]).toEqual([null, true]);
  });

  test('rejoins only once every peer has stored its rejoin term', () => {
    const voter = new Prober().hear(rejoined({}), rejoined({}));
    expect(voter.identity.published).toEqual({ id: 'g', rejoinTerms: { a: 9 } });
    expect(voter.hear(rejoined({ a: 9 }), rejoined({ a: 8 })).rejoinTerm).toBeNull();
    expect(voter.hear(null, rejoined({ a: 9 })).rejoinTerm).toBe(9);
  });

  test('chooses its term once for each group that all its peers agree on', () => {
    const voter = new Prober().hear(member(7, GROUP), member(7, GROUP));
    const chosen = { id: 'g', rejoinTerms: { a: 9 } };
    expect(voter.hear(member(9, GROUP), member(9, GROUP)).identity.published).toEqual(chosen);
    expect(voter.hear(member(3, OTHER_GROUP)).identity.published).toEqual(chosen);
    expect(voter.refusal).toBeNull();
    voter.hear(null, member(3, OTHER_GROUP));
    expect(voter.identity.published).toEqual({ id: 'other', rejoinTerms: { a: 5 } });
  });

  test("takes no rejoin term from another group's record", () => {
    const foreign = member(7, { id: 'other', rejoinTerms: { a: 20 } });
    const voter = new Prober().hear(rejoined({}), rejoined({})).hear(rejoined({ a: 9 }), foreign);
    expect([voter.rejoinTerm, voter.identity.published.rejoinTerms]).toEqual([null, { a: 9 }]);
  });

  test('waits for a peer that has no group ID yet', () => {
    expect(new Prober().hear(rejoined({ a: 9 }), member(7)).rejoinTerm).toBeNull();
  });

  test('keeps the higher term of an interrupted rejoin', () => {
    expect(new Prober().hear(rejoined({ a: 20 }), rejoined({ a: 20 })).rejoinTerm).toBe(20);
  });

  test('founds a group with a new ID if all other voters are reset meanwhile', () => {
    const voter = new Prober().hear(rejoined({}), rejoined({}));
    voter.hear(NEW, NEW).hear(NEW, NEW);
    expect([voter.rejoinTerm, voter.membership]).toEqual([null, 'founder']);
    expect(voter.identity.published).toEqual({ id: 'created', rejoinTerms: {} });
  });
});

describe('a founder', () => {
  const createFounder = (): Prober => new Prober({ restored: BOOTSTRAPPED_STATE, group: GROUP });

  test.each([
    ['does not campaign while a peer is new', [FOUNDER, NEW], false],
    ['campaigns when all are founders', [FOUNDER, FOUNDER], true],
    ['campaigns if a peer is already a member', [null, member(2)], true],
    ['does not count a member of another group', [FOUNDER, member(2, OTHER_GROUP)], false],
  ])('%s', (_name, reports, canCampaign) => {
    expect(createFounder().hear(...reports).canCampaign).toBe(canCampaign);
  });

  test('becomes a member at the first election', () => {
    const voter = createFounder();
    voter.recordProgress(1, false);
    expect(voter.membership).toBe('founder');
    voter.recordProgress(2, false);
    expect(voter.membership).toBe('member');
  });
});

describe('a member', () => {
  const createMember = (): Prober => new Prober({ restored: USED_DISK, group: GROUP });
  const [OWN, FOREIGN] = [member(5, GROUP), member(5, OTHER_GROUP)];

  test.each([
    [[FOREIGN, FOREIGN], { kind: 'other-group', peers: ['b', 'c'] }],
    [[FOREIGN, null], { kind: 'other-group', peers: ['b'] }],
    [[FOREIGN, NEW], { kind: 'other-group', peers: ['b'] }],
    [[FOREIGN, OWN], null],
    [[FOREIGN, { ...NEW, group: OTHER_GROUP }], { kind: 'other-group', peers: ['b'] }],
    [[member(5), null], null],
  ])(
    'refuses its directory only if another group leaves it no majority: %#',
    (reports, refusal) => {
      const voter = createMember().hear(...reports);
      expect([voter.refusal, voter.identity.published]).toEqual([refusal, GROUP]);
      expect([OTHER_GROUP, GROUP].map((group) => voter.identity.admit(group))).toEqual([
        false,
        true,
      ]);
    },
  );

  test.each([
    [5, false],
    [6, true],
  ])('in term 5 learns that it rejoined in term %i', (term, isSuperseded) => {
    const group = { id: 'g', rejoinTerms: { a: term } };
    const voter = createMember().hear(member(9, group));
    expect(voter.refusal).toEqual(isSuperseded ? { kind: 'superseded' } : null);
    expect([voter.canCampaign, voter.identity.admit(GROUP)]).toEqual([
      !isSuperseded,
      !isSuperseded,
    ]);
    expect(voter.identity.published).toEqual(isSuperseded ? GROUP : group);
  });

  test.each([
    [member(5, GROUP), true],
    [member(6, GROUP), false],
    [member(6, OTHER_GROUP), true],
    [{ ...NEW, group: OTHER_GROUP }, false],
  ])('judges the directory of a peer that rejoined in term 6: %j', (report, isWrong) => {
    const voter = createMember().hear(report, member(9, { id: 'g', rejoinTerms: { b: 6 } }));
    expect(voter.hasWrongDirectory('b')).toBe(isWrong);
  });

  test("publishes a peer's rejoin term only once it is on disk, and ignores unknown voters", () => {
    const voter = createMember();
    const group = { id: 'g', rejoinTerms: { b: 7, stranger: 9 } };
    voter.recordPeer('b', { ...NEW, group }, { sentAt: 0, receivedAt: 0 });
    expect(voter.identity.published).toEqual(GROUP);
    expect(voter.hear().identity.published.rejoinTerms).toEqual({ b: 7 });
  });

  test.each([
    ['waits until all peers have responded', 'a', [member(5)], null],
    ['creates one if it is the first voter', 'a', [member(5), member(5)], 'created'],
    ['otherwise waits', 'z', [member(5), member(5)], null],
    ["copies a peer's", 'a', [member(5), OWN], 'g'],
  ])('without an ID %s', (_name, id, reports, groupId) => {
    expect(new Prober({ id, restored: USED_DISK }).hear(...reports).groupId).toBe(groupId);
  });
});

test.each([
  ['a vote', { ...BOOTSTRAPPED_STATE, vote: 'a' }],
  ['an entry', { ...BOOTSTRAPPED_STATE, entries: [{ index: 1, term: 1, payload: null }] }],
  [
    'a snapshot',
    { ...BOOTSTRAPPED_STATE, snapshot: createSnapshot({ index: 1, term: 1 }, new Uint8Array()) },
  ],
  ['a later term', { ...EMPTY_DISK, term: 2 }],
])('a voter whose disk has %s starts as a member', (_name, restored) => {
  expect(new Prober({ restored }).membership).toBe('member');
});

test.each([
  ['an empty disk', EMPTY_DISK, 1, 'created'],
  ["a founder's disk", BOOTSTRAPPED_STATE, 0, 'g'],
  ["a member's disk", USED_DISK, 0, 'g'],
])(
  'among new peers, a voter with %s founds and saves only what is missing',
  (_, restored, count, id) => {
    const voter = new Prober({ restored, group: GROUP });
    let [foundings, saves] = [0, 0];
    for (let now = 0; now < 10; now += 1) {
      if (voter.recordPeer(now % 2 === 0 ? 'b' : 'c', NEW, { sentAt: now, receivedAt: now }))
        foundings += 1;
      if (voter.identity.takeUnsaved() !== null) saves += 1;
    }
    expect([foundings, saves, voter.identity.published]).toEqual([
      count,
      count,
      { id, rejoinTerms: {} },
    ]);
  },
);
