import { describe, expect, test } from 'vitest';
import {
  BOOTSTRAPPED_STATE,
  ClusterBootstrap,
  type Standing,
} from '../../../src/core/raft/cluster-bootstrap.ts';
import type { RestoredState } from '../../../src/core/raft/restored-state.ts';
import { EMPTY_DISK } from '../../../src/core/raft/restored-state.ts';

function createBootstrap(disk: RestoredState, ...standings: (Standing | null)[]): ClusterBootstrap {
  const bootstrap = new ClusterBootstrap(['b', 'c'], disk);
  for (const [i, standing] of standings.entries()) {
    if (standing !== null) bootstrap.recordPeerStanding(['b', 'c'][i]!, standing);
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
    bootstrap.recordTerm(1);
    expect(bootstrap.standing).toBe('founder');
    bootstrap.recordTerm(2);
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
