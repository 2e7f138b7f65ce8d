import { create, fromBinary, toBinary } from '@bufbuild/protobuf';
import { describe, expect, it } from 'vitest';
import { Unit } from '../../../../src/core/rules/unit.ts';
import {
  LeaseRequestSchema,
  LeaseResponseSchema,
} from '../../../../src/gen/weir/peer/v1/peer_pb.ts';
import type { LeaseRequest } from '../../../../src/quota/ledger/message.ts';
import {
  decodeLeaseReply,
  decodeLeaseRequest,
  encodeLeaseReply,
  encodeLeaseRequest,
  type LeaseReply,
} from '../../../../src/quota/peers/messages/lease-messages.ts';
import { MalformedPeerMessage } from '../../../../src/quota/peers/messages/wire-values.ts';

const seen = { term: 3, generation: 17 };

const REQUESTS: readonly LeaseRequest[] = [
  {
    id: 1,
    instance: 'replica-1',
    incarnation: 1_790_000_000_000,
    session: 0,
    seen: { term: 0, generation: 0 },
    health: 1,
    report: null,
    base: 0,
    wants: [],
    dropped: [],
    isLeaving: false,
  },
  {
    id: 2,
    instance: 'replica-1',
    incarnation: 5,
    session: 9,
    seen,
    health: 0.25,
    report: { sequence: 4, items: [{ resource: 'a', window: 60_000, used: 3, returned: 1 }] },
    wants: [
      {
        resource: 'a',
        quota: { kind: 'count', limit: 10, unit: Unit.WEEK },
        perSecond: 1.5,
        left: 2,
        need: 5,
      },
      {
        resource: 'ü',
        quota: { kind: 'rate', limit: 2 ** 32 - 1, unit: Unit.SECOND, burst: 1 },
        perSecond: 0,
        left: 0,
        need: 0,
      },
    ],
    base: 7,
    dropped: ['b'],
    isLeaving: true,
  },
];

const REPLIES: readonly LeaseReply[] = [
  { kind: 'not-leader', leader: null },
  { kind: 'not-leader', leader: 'b' },
  { kind: 'refused', id: 4, version: seen, reason: 'no-session' },
  { kind: 'refused', id: 4, version: seen, reason: 'ending' },
  { kind: 'refused', id: 4, version: seen, reason: 'not-opened' },
  {
    kind: 'granted',
    id: 5,
    session: 9,
    version: seen,
    grantedMs: 9_870,
    sequence: 4,
    serial: 8,
    pollMs: 400,
    isPartial: true,
    grants: [
      {
        kind: 'count',
        resource: 'a',
        window: 60_000,
        endsInMs: 12.5,
        granted: 10,
        used: 3,
        returned: 1,
        isRevoked: true,
        free: 4,
        beyond: 'over',
      },
      { kind: 'rate', resource: 'b', rate: 100, burst: 7, tokens: 7, beyond: 'leader' },
      { kind: 'rate', resource: 'c', rate: 0, burst: 0, tokens: 0, beyond: 'request-more' },
    ],
  },
];

describe('a lease request', () => {
  it.each(REQUESTS)('survives a round trip (request $id)', (request) => {
    const bytes = toBinary(LeaseRequestSchema, encodeLeaseRequest(request, 'shop'));
    expect(decodeLeaseRequest(fromBinary(LeaseRequestSchema, bytes))).toEqual(request);
  });

  it.each([
    ['no caller', {}],
    ['no version', { caller: {} }],
    ['a health score of NaN', { caller: {}, seen: {}, health: Number.NaN }],
    ['a want that has no quota', { caller: {}, seen: {}, wants: [{ resource: 'a' }] }],
    [
      'a want that has a negative rate',
      { caller: {}, seen: {}, wants: [{ quota: {}, perSecond: -1 }] },
    ],
  ])('is malformed with %s', (_name, fields) => {
    expect(() => decodeLeaseRequest(create(LeaseRequestSchema, fields))).toThrow(
      MalformedPeerMessage,
    );
  });
});

describe('a lease reply', () => {
  it.each(REPLIES)('survives a round trip ($kind)', (reply) => {
    const bytes = toBinary(LeaseResponseSchema, encodeLeaseReply(reply, 1_790_000_000_000.25));
    const response = fromBinary(LeaseResponseSchema, bytes);
    expect(response.wallMs).toBe(1_790_000_000_000.25);
    expect(decodeLeaseReply(response)).toEqual(reply);
  });

  it('omits grants of an unknown kind', () => {
    const value = { version: {}, grants: [{ resource: 'a' }] };
    const response = create(LeaseResponseSchema, { outcome: { case: 'granted', value } });
    expect(decodeLeaseReply(response)).toMatchObject({ kind: 'granted', grants: [] });
  });

  it.each([
    ['no outcome', {}],
    [
      'an unknown rejection reason',
      { outcome: { case: 'refused' as const, value: { version: {} } } },
    ],
  ])('is malformed with %s', (_name, fields) => {
    expect(() => decodeLeaseReply(create(LeaseResponseSchema, fields))).toThrow(
      MalformedPeerMessage,
    );
  });
});
