import { describe, expect, test } from 'vitest';
import {
  BOOTSTRAPPED_STATE,
  ClusterBootstrap,
  type PeerReport,
  type Standing,
} from '../../../src/core/raft/cluster-bootstrap.ts';
import type { RestoredState } from '../../../src/core/raft/restored-state.ts';
import { EMPTY_DISK } from '../../../src/core/raft/restored-state.ts';

function createBootstrap(disk: RestoredState, ...standings: (Standing | null)[]): ClusterBootstrap {
  const bootstrap = new ClusterBootstrap(['b', 'c'], disk);
  for (const [i, standing] of standings.entries()) {
    if (standing !== null) bootstrap.recordPeer(['b', 'c'][i]!, { standing, term: 1 });
  }
  return bootstrap;
}

describe('a voter with an empty disk', () => {
  test.each([
    ['waits if no peer has responded', [], false, null],
    ['waits if only one of two peers has responded', ['new'], false, null],
    ['can bootstrap if all peers are new', ['new', 'new'], true, null],
    ['can bootstrap if some peers are already founders', ['founder', 'new'], true, null],
    ['detects its lost disk if a peer is already a member', ['new', 'member'], false, 'c'],
  ] as const)('%s', (_name, standings, canBootstrap, existingMember) => {
    const bootstrap = createBootstrap(EMPTY_DISK, ...standings);
    expect([
      bootstrap.standing,
      bootstrap.canBootstrap,
      bootstrap.canCampaign,
      bootstrap.existingMember,
    ]).toEqual(['new', canBootstrap, false, existingMember]);
  });

  test('becomes a member immediately if it has no peers', () => {
    const alone = new ClusterBootstrap([], EMPTY_DISK);
    expect([alone.standing, alone.canCampaign]).toEqual(['member', true]);
  });
});

describe('a voter that lost its disk', () => {
  const member = (term: number | null): PeerReport => ({ standing: 'member', term });
  const EMPTY: PeerReport = { standing: 'new', term: 1 };

  function hear(...reports: (PeerReport | null)[]): ClusterBootstrap {
    const bootstrap = new ClusterBootstrap([...reports.keys()].map(String), EMPTY_DISK);
    for (const [i, report] of reports.entries())
      if (report !== null) bootstrap.recordPeer(String(i), report);
    return bootstrap;
  }

  test.each([
    ['unreachable', [member(5), null], ['1']],
    ['old-version', [member(null), member(5)], ['0']],
    ['majority-lost', [member(5), EMPTY], ['1']],
    ['majority-lost', [member(5), member(5), EMPTY, EMPTY], ['2', '3']],
  ])('waits: %s', (kind, reports, peers) => {
    const bootstrap = hear(...reports);
    expect([bootstrap.rejoinTerm, bootstrap.findRejoinObstacle()]).toEqual([null, { kind, peers }]);
  });

  test('keeps a term above any that it may have reached, until it has a snapshot', () => {
    const bootstrap = hear(member(5), member(7), member(6), EMPTY);
    bootstrap.recordPeer('0', member(9));
    bootstrap.recordProgress(9, false);
    expect([bootstrap.rejoinTerm, bootstrap.canCampaign]).toEqual([9, false]);
    bootstrap.recordProgress(9, true);
    expect([bootstrap.rejoinTerm, bootstrap.canCampaign]).toEqual([null, true]);
  });

  test('founds a new group if all other voters are reset meanwhile', () => {
    const bootstrap = hear(member(5), member(5));
    for (const peer of ['0', '1']) bootstrap.recordPeer(peer, EMPTY);
    expect([bootstrap.rejoinTerm, bootstrap.canBootstrap]).toEqual([null, true]);
  });
});

describe('a founder', () => {
  test.each([
    ['does not campaign while a peer is new', ['founder', 'new'], false],
    ['campaigns when all are founders', ['founder', 'founder'], true],
    ['campaigns if a peer is already a member', [null, 'member'], true],
  ] as const)('%s', (_name, standings, canCampaign) => {
    expect(createBootstrap(BOOTSTRAPPED_STATE, ...standings).canCampaign).toBe(canCampaign);
  });

  test('becomes a member at the first election', () => {
    const bootstrap = createBootstrap(BOOTSTRAPPED_STATE);
    bootstrap.recordProgress(1, false);
    expect(bootstrap.standing).toBe('founder');
    bootstrap.recordProgress(2, false);
    expect(bootstrap.standing).toBe('member');
  });
});

test.each([
  ['a vote', { ...BOOTSTRAPPED_STATE, vote: 'a' }],
  ['an entry', { ...BOOTSTRAPPED_STATE, entries: [{ index: 1, term: 1, payload: null }] }],
  ['a later term', { ...EMPTY_DISK, term: 2 }],
])('a voter whose disk has %s starts as a member', (_name, disk) => {
  expect(new ClusterBootstrap(['b', 'c'], disk).standing).toBe('member');
});
