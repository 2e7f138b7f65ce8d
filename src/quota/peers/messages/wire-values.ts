/**
 * Converts the values that several peer messages share: integers, hybrid logical clock times, group records, and a
 * voter's bootstrap phase, which the protocol calls its standing.
 */
import { create } from '@bufbuild/protobuf';
import type { HybridClock } from '../../../core/hlc/hybrid-clock.ts';
import type { WallMs } from '../../../core/time.ts';
import {
  GroupRecordSchema,
  type HybridTime,
  HybridTimeSchema,
  type GroupRecord as WireGroupRecord,
  Standing as WireStanding,
} from '../../../gen/weir/peer/v1/peer_pb.ts';
import type { Membership } from '../../raft/cluster-bootstrap.ts';
import type { GroupRecord } from '../../raft/group-identity.ts';
import type { PeerCounts } from '../group/peer-counts.ts';

export interface Timestamped {
  time?: HybridTime | undefined;
}

const WIRE_STANDINGS: Readonly<Record<Membership, WireStanding>> = {
  new: WireStanding.NEW,
  founder: WireStanding.FOUNDER,
  member: WireStanding.MEMBER,
};

/** An invalid peer message. The decoders in this folder throw nothing else. */
export class MalformedPeerMessage extends Error {
  constructor(reason: string) {
    super(`malformed peer message: ${reason}`);
    this.name = 'MalformedPeerMessage';
  }
}

/** Throws MalformedPeerMessage above 2^53 − 1, which no valid field reaches. */
export function decodeInteger(value: bigint): number {
  if (value > BigInt(Number.MAX_SAFE_INTEGER))
    throw new MalformedPeerMessage(`integer ${value} is too large`);
  return Number(value);
}

/** Throws MalformedPeerMessage unless the value is between 0 and 2^53 − 1. Fractions are allowed. */
export function decodeAmount(value: number): number {
  if (value >= 0 && value <= Number.MAX_SAFE_INTEGER) return value;
  throw new MalformedPeerMessage(`amount ${value} is out of range`);
}

export function requireField<T>(value: T | undefined, fieldName: string): T {
  if (value === undefined) throw new MalformedPeerMessage(`${fieldName} is missing`);
  return value;
}

/**
 * Propagates the hybrid logical clock between replicas. Each message carries the sender's time, and the receiver's
 * clock advances past it. A timestamp too far ahead is ignored, but its message is still processed, because leases and
 * quotas do not depend on the hybrid clock.
 */
export class PeerTime {
  readonly #clock: HybridClock;
  readonly #wall: () => WallMs;
  readonly #counts: PeerCounts;

  constructor(clock: HybridClock, wall: () => WallMs, counts: PeerCounts) {
    this.#clock = clock;
    this.#wall = wall;
    this.#counts = counts;
  }

  /** Returns the timestamp for an outgoing message. */
  stamp(): HybridTime {
    const { wallMs, counter } = this.#clock.tick(this.#wall());
    return create(HybridTimeSchema, { wallMs, counter });
  }

  /** Merges the timestamp of an incoming message. */
  observe({ time }: Timestamped): void {
    if (time === undefined) return;
    const { wallMs, counter } = time;
    const received = this.#clock.receive({ wallMs, counter }, this.#wall());
    if (received.kind !== 'accepted') this.#counts.rejectedTimestamps += 1;
  }
}

export function encodeGroup({ id, rejoinTerms }: GroupRecord): WireGroupRecord {
  const terms = Object.entries(rejoinTerms).map(([voter, term]) => [voter, BigInt(term)] as const);
  return create(GroupRecordSchema, { id: id ?? '', rejoinTerms: Object.fromEntries(terms) });
}

export function decodeGroup({ id, rejoinTerms }: WireGroupRecord): GroupRecord {
  const terms = Object.entries(rejoinTerms).map(([voter, term]) => [voter, Number(term)] as const);
  return { id: id === '' ? null : id, rejoinTerms: Object.fromEntries(terms) };
}

export function encodeMembership(membership: Membership): WireStanding {
  return WIRE_STANDINGS[membership];
}

/** An unknown phase counts as `member`, because the voter may have voted. */
export function decodeMembership(wire: WireStanding): Membership {
  if (wire === WireStanding.NEW) return 'new';
  return wire === WireStanding.FOUNDER ? 'founder' : 'member';
}
