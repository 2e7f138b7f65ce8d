/** Invalid messages are dropped with a reason and leave the node unchanged. */
import { describe, expect, test } from 'vitest';
import type { Message, MessageBody } from '../../../src/quota/raft/message.ts';
import { entry, Fixture } from './support/fixture.ts';

const START = { index: 0, term: 0 };
const append = { kind: 'append', prev: START, entries: [], commit: 0, round: 1 } as const;
const meta = { index: 3, term: 1, size: 4, checksum: 0 };
const chunk = {
  kind: 'snapshot-chunk',
  snapshot: meta,
  offset: 0,
  bytes: new Uint8Array(2),
  round: 1,
} as const;
const chunkReply = { kind: 'snapshot-reply', snapshot: meta, received: 1, round: 1 } as const;
const conflictReply = createConflictReply({ index: 1, term: null });

function receive(message: Partial<Message>): Fixture {
  const fixture = new Fixture();
  const merged = { ...fixture.cluster.forge('2', '1', 1, append), ...message };
  fixture.capture(() => fixture.cluster.input('1', { kind: 'message', message: merged }));
  return fixture;
}

describe('envelope validation', () => {
  test.each([
    ['another version', { version: 2 }, 'other-version'],
    ['another cluster', { clusterId: 'prod' }, 'other-cluster'],
    ['another recipient', { to: '2' }, 'not-for-us'],
    ['an unknown sender', { from: '9' }, 'unknown-sender'],
    ['the node itself as sender', { from: '1' }, 'unknown-sender'],
    ['a negative term', { term: -1 }, 'malformed'],
    ['a fractional incarnation', { incarnation: 0.5 }, 'malformed'],
  ])('drops a message with %s', (_name, message, reason) => {
    const fixture = receive(message);
    expect(fixture.effects('dropped')).toMatchObject([{ reason }]);
    expect(fixture.effects('send')).toEqual([]);
    expect(fixture.node.term).toBe(0);
  });

  test('drops messages from an earlier incarnation once a later one is seen', () => {
    const fixture = new Fixture();
    const old = fixture.cluster.forge('2', '1', 1, append);
    fixture.cluster.deliver(old);
    fixture.cluster.host('2').incarnation++;
    fixture.append('2', 1);
    fixture.capture(() => fixture.cluster.deliver(old));
    expect(fixture.effects('dropped')).toEqual([
      { kind: 'dropped', from: '2', reason: 'old-incarnation' },
    ]);
  });

  test.each(['2', '3'])("accepts a new disk's incarnation in a term that %s announces", (from) => {
    const fixture = receive({ incarnation: 7 });
    fixture.receive(from, 2, { kind: 'vote-reply', isGranted: false });
    expect(fixture.append('2', 2)).toMatchObject([{ term: 2, body: { isMatch: true } }]);
  });
});

describe('body validation', () => {
  const invalidBodies: readonly [string, object][] = [
    ['an unknown kind', { kind: 'gossip' }],
    [
      'a vote request whose log is from a future term',
      { kind: 'vote', last: { index: 1, term: 2 }, isTransfer: false },
    ],
    ['a pre-vote with an invalid term', { kind: 'pre-vote', campaignTerm: 0.5, last: START }],
    [
      'a pre-vote with an invalid log position',
      { kind: 'pre-vote', campaignTerm: 1, last: { index: -1, term: 0 } },
    ],
    [
      'a pre-vote reply with an invalid term',
      { kind: 'pre-vote-reply', campaignTerm: NaN, isGranted: true },
    ],
    ['an append with an invalid commit index', { ...append, commit: -1 }],
    ['an append with an invalid round', { ...append, round: 0.5 }],
    ['an append with an invalid previous position', { ...append, prev: { index: 0.5, term: 0 } }],
    ['entries with a gap', { ...append, entries: [entry(2, 1)] }],
    ['entries from a future term', { ...append, entries: [entry(1, 2)] }],
    [
      'entries whose terms decrease',
      { ...append, prev: { index: 1, term: 1 }, entries: [entry(2, 0)] },
    ],
    [
      'an invalid match index',
      { kind: 'append-reply', isMatch: true, match: NaN, isFull: false, round: 0 },
    ],
    ['a conflict with an invalid index', createConflictReply({ index: NaN, term: null })],
    ['a conflict with an invalid term', createConflictReply({ index: 1, term: 0.5 })],
    ['a conflict with an invalid previous index', { ...conflictReply, prevIndex: -1 }],
    ['a conflict with an invalid round', { ...conflictReply, round: -1 }],
    ['a chunk past the end of the snapshot', { ...chunk, offset: 3 }],
    ['a chunk with a negative offset', { ...chunk, offset: -1 }],
    ['a chunk with an invalid round', { ...chunk, round: NaN }],
    ['a snapshot at index 0', { ...chunk, snapshot: { ...meta, index: 0 } }],
    ['a snapshot with an invalid size', { ...chunk, snapshot: { ...meta, size: 0.5 } }],
    ['a snapshot from a future term', { ...chunk, snapshot: { ...meta, term: 2 } }],
    ['a snapshot with an invalid checksum', { ...chunk, snapshot: { ...meta, checksum: NaN } }],
    ['a snapshot reply past the end of the snapshot', { ...chunkReply, received: 5 }],
    ['a snapshot reply with an invalid byte count', { ...chunkReply, received: NaN }],
    ['a snapshot reply with an invalid round', { ...chunkReply, round: NaN }],
  ];
  test.each(invalidBodies)('drops %s', (_name, body) => {
    // The MessageBody type forbids these bodies, but they can still arrive over the network.
    const fixture = receive({ body: body as MessageBody });
    expect(fixture.effects('dropped')).toEqual([
      { kind: 'dropped', from: '2', reason: 'malformed' },
    ]);
    expect(fixture.node.term).toBe(0);
  });
});

function createConflictReply(hint: { index: number; term: number | null }): object {
  return { kind: 'append-reply', isMatch: false, prevIndex: 1, conflict: hint, round: 0 };
}

test('ignores unsolicited replies', () => {
  const replies: MessageBody[] = [
    { kind: 'vote-reply', isGranted: true },
    { kind: 'pre-vote-reply', campaignTerm: 1, isGranted: true },
    { kind: 'append-reply', isMatch: true, match: 1, isFull: false, round: 1 },
    chunkReply,
  ];
  for (const body of replies) {
    const fixture = receive({ body });
    expect(fixture.effects('send')).toEqual([]);
    expect(fixture.node).toMatchObject({ term: 1, commit: 0, role: { kind: 'follower' } });
  }
});

test.each([append, chunk])('returns the current term to a stale leader ($kind)', (body) => {
  const fixture = new Fixture({ disk: { term: 4 } });
  expect(fixture.receive('2', 1, body)).toMatchObject([
    { to: '2', term: 4, body: { isMatch: false } },
  ]);
});
