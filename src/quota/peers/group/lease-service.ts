/**
 * Serves calls from other replicas. A lease call requests or renews shares. A spend call asks the leader to decide hits
 * that the caller's share cannot cover.
 */
import { status } from '@grpc/grpc-js';
import type { WallMs } from '../../../core/time.ts';
import type {
  LeaseRequest,
  LeaseResponse,
  SpendRequest,
  SpendResponse,
} from '../../../gen/weir/peer/v1/peer_pb.ts';
import {
  decodeLeaseRequest,
  decodeQuota,
  encodeLeaseReply,
  LEASE_VERSION,
} from '../messages/lease-messages.ts';
import { decodeAmount, decodeInteger, MalformedPeerMessage } from '../messages/wire-values.ts';
import { PeerCallError } from '../transport/voter-channel.ts';
import type { SpendQuery } from './lessee.ts';
import { encodeSpendDecision, type LocalVoter } from './voter-calls.ts';

/** The longest that a spend call waits for a decision, even if the caller allows more time. */
const WAIT_MS_MAX = 1000;

export class LeaseService {
  readonly #voter: LocalVoter;

  constructor(voter: LocalVoter) {
    this.#voter = voter;
  }

  /** Rejects with MalformedPeerMessage or PeerCallError. */
  readonly lease = async (request: LeaseRequest, arrivedAt: WallMs): Promise<LeaseResponse> => {
    assertVersion(request.version);
    const reply = await this.#voter.granting.serve(decodeLeaseRequest(request));
    return encodeLeaseReply(reply, arrivedAt);
  };

  readonly spend = async (request: SpendRequest): Promise<SpendResponse> => {
    assertVersion(request.version);
    const timeoutMs = Math.min(decodeAmount(request.withinMs), WAIT_MS_MAX);
    return encodeSpendDecision(await this.#voter.decide(decodeSpendQuery(request), timeoutMs));
  };
}

/** `least` is the fewest hits that the caller accepts. Throws MalformedPeerMessage if `hits` is 0 or below `least`. */
function decodeSpendQuery({ resource, quota, hits: wireHits, least }: SpendRequest): SpendQuery {
  const hits = decodeInteger(wireHits);
  const hitsMin = decodeInteger(least) || hits;
  if (hits === 0 || hitsMin > hits)
    throw new MalformedPeerMessage(
      `invalid spend request: hits (${hits}) must be positive and not below the minimum (${hitsMin})`,
    );
  return { resource, quota: decodeQuota(quota), hits, least: hitsMin };
}

/** An unknown version is rejected, so that the calling replica tries a voter that supports it. */
function assertVersion(version: number): void {
  if (version === LEASE_VERSION) return;
  const details = `unsupported lease protocol version ${version}: this voter supports only version ${LEASE_VERSION}`;
  throw new PeerCallError(status.FAILED_PRECONDITION, details);
}
