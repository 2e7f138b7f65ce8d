import { afterEach, describe, expect, it } from 'vitest';
import { Unit } from '../../../../src/core/rules/unit.ts';
import type { Command } from '../../../../src/quota/ledger/command.ts';
import { encodeCommand } from '../../../../src/quota/ledger/command-codec.ts';
import { encodeLedger, hashLedger } from '../../../../src/quota/ledger/ledger-codec.ts';
import { PeerCounts } from '../../../../src/quota/peers/group/peer-counts.ts';
import type { VoterDisk } from '../../../../src/quota/peers/group/voter.ts';
import {
  CHECKPOINT_ENTRIES,
  VOLATILE_DISK,
  Voter,
  type VoterEvent,
} from '../../../../src/quota/peers/group/voter.ts';
import type { Persist } from '../../../../src/quota/raft/effect.ts';
import { RAFT_LIMITS } from '../../../../src/quota/raft/options.ts';
import type { RestoredState } from '../../../../src/quota/raft/restored-state.ts';
import { EMPTY_DISK } from '../../../../src/quota/raft/restored-state.ts';
import { createSnapshot } from '../../../../src/quota/raft/snapshot.ts';
import { until } from '../../../support/waiting.ts';
import { CLOCKS } from '../support/exchange-fixture.ts';

const voters: Voter[] = [];
afterEach(() => Promise.all(voters.splice(0).map((voter) => voter.close())));

interface Setup {
  readonly disk?: VoterDisk;
  readonly restored?: RestoredState;
  readonly ids?: readonly string[];
  readonly mayCampaign?: () => boolean;
}

function createVoter({
  disk = VOLATILE_DISK,
  restored = EMPTY_DISK,
  ids = ['v'],
  mayCampaign = () => true,
}: Setup) {
  const events: VoterEvent[] = [];
  const sent: string[] = [];
  const voter = new Voter({
    options: {
      id: 'v',
      clusterId: 'test',
      incarnation: 1,
      voters: ids,
      electionTimeoutMs: 50,
      limits: RAFT_LIMITS,
    },
    restored,
    disk,
    clocks: CLOCKS,
    counts: new PeerCounts(),
    send: (_to, { body }) => sent.push(body.kind),
    mayCampaign,
    onStep: () => undefined,
    onEvent: (event) => events.push(event),
  });
  voters.push(voter);
  return { voter, events, sent };
}

/** The header of a message to the voter. */
const HEADER = { version: 1, clusterId: 'test', from: 'w', to: 'v', incarnation: 1, term: 1 };
/** Starts the voter and waits until it is a ready leader. */
async function lead(voter: Voter): Promise<void> {
  voter.start();
  await expect.poll(() => voter.status.leading?.isReady ?? false).toBe(true);
}

const quota = { kind: 'count', limit: 9, unit: Unit.DAY } as const;
const setQuota = (resource: string): Command => ({ kind: 'set-quota', ts: 1, resource, quota });
const createNoops = (length: number): Command[] =>
  Array.from({ length }, (_, ts) => ({ kind: 'close-session', ts, session: 0 }));
/** A command of about 50 KB that changes nothing. */
const LARGE: Command = {
  kind: 'report',
  ts: 1,
  session: 999,
  sequence: 1,
  items: Array.from({ length: 100 }, (_, i) => ({
    resource: `${'x'.repeat(500)}${i}`,
    window: 0,
    used: 1,
    returned: 0,
  })),
};

/** Records its writes, and fails once `failure` is set. */
class TestDisk implements VoterDisk {
  readonly persists: Persist[] = [];
  readonly compacted: number[] = [];
  isClosed = false;
  failure: Error | null = null;

  persist(effect: Persist): Promise<void> {
    if (this.failure !== null) return Promise.reject(this.failure);
    this.persists.push(effect);
    return Promise.resolve();
  }

  readonly saveGroup = VOLATILE_DISK.saveGroup;

  compact(through: number): Promise<void> {
    this.compacted.push(through);
    return this.failure === null ? Promise.resolve() : Promise.reject(this.failure);
  }

  close(): Promise<void> {
    this.isClosed = true;
    return Promise.resolve();
  }
}

describe('a voter', () => {
  it('leads immediately when alone, and applies proposals in order', async () => {
    const { voter, events } = createVoter({});
    await lead(voter);
    expect(await voter.propose([setQuota('a'), setQuota('b')])).toBe(true);
    expect([...voter.ledger.accounts.keys()]).toEqual(['a', 'b']);
    expect(events).toContainEqual({ kind: 'role-changed', role: 'leader', term: 1, leader: 'v' });
    expect(voter.status.leading).toMatchObject({ isReady: true });
    expect(await voter.transfer()).toBe(false);
  });

  it('rejects proposals and transfers when it is not the leader', async () => {
    const { voter } = createVoter({ ids: ['v', 'w', 'x'] });
    voter.start();
    expect(await voter.propose([setQuota('a')])).toBe(false);
    expect(await voter.transfer()).toBe(false);
  });

  it('splits an oversized proposal', async () => {
    const { voter } = createVoter({});
    await lead(voter);
    expect(await voter.propose(Array.from({ length: 12 }, () => LARGE))).toBe(true);
    expect(voter.status.applied).toBe(13);
  });

  it('campaigns only while mayCampaign allows it, even after timeout-now', async () => {
    let isAllowed = false;
    const { voter, sent } = createVoter({ ids: ['v', 'w', 'x'], mayCampaign: () => isAllowed });
    voter.start();
    voter.receive({ ...HEADER, body: { kind: 'timeout-now' } });
    const giveUpAt = performance.now() + 200;
    await until(
      () => performance.now(),
      (now) => now > giveUpAt,
    );
    expect(sent).toEqual([]);
    isAllowed = true;
    await expect.poll(() => sent.length).toBeGreaterThan(0);
    expect(sent[0]).toBe('pre-vote');
    const successor = createVoter({ ids: ['v', 'w', 'x'] });
    successor.voter.start();
    successor.voter.receive({ ...HEADER, body: { kind: 'timeout-now' } });
    await expect.poll(() => successor.sent).toContain('vote');
  });

  it('emits an event for dropped messages', () => {
    const { voter, events } = createVoter({ ids: ['v', 'w', 'x'] });
    voter.start();
    voter.receive({ ...HEADER, version: 7, body: { kind: 'vote-reply', isGranted: true } });
    expect(events).toContainEqual({ kind: 'dropped', from: 'w', reason: 'other-version' });
  });
});

describe('a snapshot', () => {
  it(`is taken every ${CHECKPOINT_ENTRIES} entries with a fingerprint, and restores the ledger`, async () => {
    const disk = new TestDisk();
    const { voter } = createVoter({ disk });
    await lead(voter);
    await voter.propose([setQuota('a')]);
    expect(voter.checkpoint).toBeNull();
    expect(await voter.propose(createNoops(CHECKPOINT_ENTRIES))).toBe(true);
    const fingerprint = hashLedger(voter.ledger);
    expect(voter.checkpoint).toMatchObject({ index: CHECKPOINT_ENTRIES });
    const stored = await until(
      () => disk.persists.find(({ snapshot }) => snapshot !== null)?.snapshot ?? null,
      (snapshot) => snapshot !== null,
    );
    await expect.poll(() => disk.compacted.length).toBeGreaterThan(0);
    const restored = { term: 1, vote: 'v', snapshot: stored, entries: [] };
    const restarted = createVoter({ restored }).voter;
    expect(restarted.ledger.accounts.has('a')).toBe(true);
    expect(fingerprint).toHaveLength(16);
  });

  it('is taken sooner when entries are large', { tags: 'slow' }, async () => {
    const disk = new TestDisk();
    const { voter } = createVoter({ disk });
    await lead(voter);
    for (let i = 0; i < 18; i++) await voter.propose(Array.from({ length: 10 }, () => LARGE));
    const snapshots = disk.persists.filter(({ snapshot }) => snapshot !== null);
    expect(snapshots).toHaveLength(1);
  });

  it('from the leader replaces the ledger', async () => {
    const source = createVoter({}).voter;
    await lead(source);
    await source.propose([setQuota('from-afar')]);
    const bytes = encodeLedger(source.ledger);
    const { voter, sent } = createVoter({ ids: ['v', 'w', 'x'] });
    voter.start();
    const snapshot = createSnapshot({ index: CHECKPOINT_ENTRIES, term: 1 }, bytes);
    voter.receive({
      ...HEADER,
      body: { kind: 'snapshot-chunk', snapshot: snapshot.meta, offset: 0, bytes, round: 1 },
    });
    await expect.poll(() => voter.ledger.accounts.has('from-afar')).toBe(true);
    expect(voter.checkpoint?.index).toBe(CHECKPOINT_ENTRIES);
    expect(sent).toContain('append-reply');
  });
});

describe('voter failures', () => {
  it.each([['persist'], ['compact']] as const)(
    'reports an error in %s and then stops',
    async (operation) => {
      const disk = new TestDisk();
      const { voter, events } = createVoter({ disk });
      voter.start();
      await voter.propose([setQuota('a')]);
      if (operation === 'compact') {
        const compact = disk.compact.bind(disk);
        disk.compact = (through) => {
          disk.failure = new Error('EIO');
          return compact(through);
        };
      } else disk.failure = new Error('EIO');
      const count = operation === 'compact' ? CHECKPOINT_ENTRIES : 1;
      void voter.propose(createNoops(count));
      await expect.poll(() => voter.failure).not.toBeNull();
      expect(events).toContainEqual({ kind: 'voter-failed', error: new Error('EIO') });
      expect(disk.isClosed).toBe(true);
      const { length } = events;
      expect(await voter.propose([setQuota('b')])).toBe(false);
      expect(await voter.transfer()).toBe(false);
      expect(voter.ledger.accounts.has('b')).toBe(false);
      expect(events).toHaveLength(length);
    },
  );

  it('stops at a command from a newer version instead of skipping it', async () => {
    const payload = encodeCommand({ kind: 'close-session', ts: 1, session: 0 });
    payload[0] = 2;
    const entries = [{ index: 1, term: 1, payload }];
    const { voter, events } = createVoter({ restored: { ...EMPTY_DISK, term: 1, entries } });
    voter.start();
    await expect.poll(() => voter.failure?.message ?? '').toContain('version 2');
    expect(events.map(({ kind }) => kind)).toContain('voter-failed');
  });

  it('throws if the snapshot is not a valid ledger', () => {
    const snapshot = createSnapshot({ index: 1, term: 1 }, Uint8Array.of(9));
    const restored = { term: 1, vote: null, snapshot, entries: [] };
    expect(() => createVoter({ restored })).toThrow('ledger');
  });
});
