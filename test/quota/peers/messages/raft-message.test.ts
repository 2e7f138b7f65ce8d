import { create, fromBinary, toBinary } from '@bufbuild/protobuf';
import { describe, expect, it } from 'vitest';
import { type RaftMessage, RaftMessageSchema } from '../../../../src/gen/weir/peer/v1/peer_pb.ts';
import { CHECKPOINT_ENTRIES } from '../../../../src/quota/peers/group/voter.ts';
import {
  decodeRaftMessage,
  encodeRaftMessage,
} from '../../../../src/quota/peers/messages/raft-message.ts';
import { MalformedPeerMessage } from '../../../../src/quota/peers/messages/wire-values.ts';
import type { Append, Message, MessageBody } from '../../../../src/quota/raft/message.ts';

const MAX_INTEGER = Number.MAX_SAFE_INTEGER;
const snapshot = { index: 7, term: 3, size: 70_000, checksum: 0xffff_fff0 };

const BODIES: readonly MessageBody[] = [
  { kind: 'pre-vote', campaignTerm: 4, last: { index: 9, term: 3 } },
  { kind: 'pre-vote-reply', campaignTerm: 4, isGranted: true },
  { kind: 'vote', last: { index: MAX_INTEGER, term: MAX_INTEGER }, isTransfer: true },
  { kind: 'vote-reply', isGranted: false },
  { kind: 'append', prev: { index: 0, term: 0 }, entries: [], commit: 0, round: 1 },
  {
    kind: 'append',
    prev: { index: 5, term: 1 },
    entries: [
      { index: 6, term: 1, payload: null },
      { index: 7, term: 2, payload: new Uint8Array() },
      { index: 8, term: 2, payload: Uint8Array.of(1, 2, 255) },
    ],
    commit: 6,
    round: 12,
  },
  { kind: 'append-reply', isMatch: true, match: 8, isFull: true, round: 12 },
  {
    kind: 'append-reply',
    isMatch: false,
    prevIndex: 5,
    conflict: { index: 3, term: 1 },
    round: 12,
  },
  {
    kind: 'append-reply',
    isMatch: false,
    prevIndex: 5,
    conflict: { index: 0, term: null },
    round: 0,
  },
  { kind: 'snapshot-chunk', snapshot, offset: 65_536, bytes: Uint8Array.of(9), round: 2 },
  { kind: 'snapshot-reply', snapshot, received: 65_537, round: 2 },
  { kind: 'timeout-now' },
  { kind: 'rejoin', rejoinTerm: 9 },
];

function createMessage(body: MessageBody): Message {
  const envelope = {
    version: 1,
    clusterId: 'shop',
    from: 'a',
    to: 'b',
    incarnation: 2,
    term: MAX_INTEGER,
  };
  return { ...envelope, body };
}

const roundTrip = (message: RaftMessage): RaftMessage =>
  fromBinary(RaftMessageSchema, toBinary(RaftMessageSchema, message));

describe('a Raft message', () => {
  it.each(BODIES)('survives a round trip ($kind)', (body) => {
    const message = createMessage(body);
    expect(decodeRaftMessage(roundTrip(encodeRaftMessage(message)))).toEqual(message);
  });

  it("leaves only the payloads in a follower's memory until the snapshot", () => {
    const payload = new Uint8Array(80);
    const entries = [{ index: 1, term: 1, payload }];
    const sent = createMessage({
      kind: 'append',
      prev: { index: 0, term: 0 },
      entries,
      commit: 0,
      round: 1,
    });
    const bytes = toBinary(RaftMessageSchema, encodeRaftMessage(sent));
    const retained = new Set<ArrayBufferLike>();
    for (let count = 0; count < CHECKPOINT_ENTRIES; count++) {
      // Like grpc-js, `Buffer.concat` puts a small message into Node's shared pool.
      const received = decodeRaftMessage(fromBinary(RaftMessageSchema, Buffer.concat([bytes])));
      for (const entry of (received!.body as Append).entries) retained.add(entry.payload!.buffer);
    }
    const retainedBytes = [...retained].reduce((sum, { byteLength }) => sum + byteLength, 0);
    expect(retainedBytes).toBe(CHECKPOINT_ENTRIES * payload.length);
  });

  it('keeps a newer version number and ignores unknown fields', () => {
    const bytes = toBinary(
      RaftMessageSchema,
      encodeRaftMessage({ ...createMessage({ kind: 'timeout-now' }), version: 2 }),
    );
    const unknownField = Uint8Array.of(0xf8, 0x07, 0x01);
    const newer = fromBinary(RaftMessageSchema, Uint8Array.from([...bytes, ...unknownField]));
    expect(decodeRaftMessage(newer)).toMatchObject({ version: 2, body: { kind: 'timeout-now' } });
  });

  it.each([
    ['no kind', {}],
    ['an append reply that has no result', { body: { case: 'appendReply' as const, value: {} } }],
  ])('decodes to null with %s', (_name, fields) => {
    expect(decodeRaftMessage(create(RaftMessageSchema, fields))).toBeNull();
  });

  it.each([
    ['a number beyond 2^53', { term: 2n ** 53n, body: { case: 'timeoutNow' as const, value: {} } }],
    ['no position', { body: { case: 'vote' as const, value: {} } }],
    ['no snapshot', { body: { case: 'snapshotChunk' as const, value: {} } }],
  ])('is malformed with %s', (_name, fields) => {
    expect(() => decodeRaftMessage(create(RaftMessageSchema, fields))).toThrow(
      MalformedPeerMessage,
    );
  });
});
