/**
 * Sends this replica's calls to voters, over the network or directly to the voter in this process. A lease call
 * requests or renews shares. A spend call asks the leader to decide hits that this replica's share cannot cover.
 */
import { create } from '@bufbuild/protobuf';
import type { DurationMs } from '../../../core/time.ts';
import {
  type Caller,
  SpendRequestSchema,
  type SpendResponse,
  SpendResponseSchema,
  SpendVerdict,
} from '../../../gen/weir/peer/v1/peer_pb.ts';
import type { LeaseRequest } from '../../ledger/message.ts';
import { SpendResult } from '../../ledger/spend-result.ts';
import type { NodeId } from '../../raft/log-entry.ts';
import type { Clocks } from '../clocks.ts';
import {
  decodeLeaseReply,
  encodeLeaseRequest,
  encodeQuota,
  LEASE_VERSION,
  type LeaseReply,
  type NotLeader,
} from '../messages/lease-messages.ts';
import { decodeInteger, type PeerTime } from '../messages/wire-values.ts';
import { LEASE, SPEND } from '../transport/peer-rpc.ts';
import type { VoterChannel } from '../transport/voter-channel.ts';
import type { ClockSkew } from './clock-skew.ts';
import type { Granting } from './granting.ts';
import type { SpendDecision, SpendQuery, VoterClient } from './lessee.ts';
import type { PeerCounts } from './peer-counts.ts';

export interface VoterCallsDependencies {
  readonly caller: Caller;
  readonly channels: ReadonlyMap<NodeId, VoterChannel>;
  /** Returns the voter in this process, or null. */
  readonly localVoter: () => LocalVoter | null;
  readonly ownId: NodeId;
  readonly clocks: Clocks;
  readonly skew: ClockSkew;
  readonly counts: PeerCounts;
  readonly time: PeerTime;
}

export interface LocalVoter {
  readonly granting: Granting;
  readonly decide: (query: SpendQuery, timeoutMs: DurationMs) => Promise<SpendDecision | NotLeader>;
}

export class VoterCalls implements VoterClient {
  readonly #deps: VoterCallsDependencies;
  /** Describes the last failed lease request, or is '' if none has failed. */
  lastFailure = '';

  constructor(deps: VoterCallsDependencies) {
    this.#deps = deps;
  }

  async lease(
    voter: NodeId,
    request: LeaseRequest,
    timeoutMs: DurationMs,
  ): Promise<LeaseReply | null> {
    const { caller, channels, localVoter, ownId, clocks, skew, counts, time } = this.#deps;
    const local = voter === ownId ? localVoter() : null;
    try {
      if (local !== null) return await local.granting.serve(request);
      const sentAt = clocks.monotonic();
      const wireRequest = encodeLeaseRequest(request, caller.clusterId);
      wireRequest.time = time.stamp();
      const response = await channels.get(voter)?.call(LEASE, wireRequest, timeoutMs);
      if (response === undefined) return null;
      time.observe(response);
      skew.observe(voter, sentAt, response.wallMs);
      return decodeLeaseReply(response);
    } catch (error) {
      counts.leases.failed += 1;
      this.lastFailure = `${voter}: ${(error as Error).message}`;
      return null;
    }
  }

  async spend(
    voter: NodeId,
    query: SpendQuery,
    timeoutMs: DurationMs,
  ): Promise<SpendDecision | NotLeader | null> {
    const { caller, channels, localVoter, ownId, time } = this.#deps;
    const local = voter === ownId ? localVoter() : null;
    if (local !== null) return await local.decide(query, timeoutMs);
    const { resource, quota, hits, least } = query;
    try {
      const request = create(SpendRequestSchema, {
        caller,
        version: LEASE_VERSION,
        resource,
        quota: encodeQuota(quota),
        hits: BigInt(hits),
        least: BigInt(least),
        withinMs: timeoutMs,
        time: time.stamp(),
      });
      const response = await channels.get(voter)?.call(SPEND, request, timeoutMs);
      if (response === undefined) return null;
      time.observe(response);
      return decodeSpendDecision(response);
    } catch {
      return null;
    }
  }
}

export function encodeSpendDecision(decision: SpendDecision | NotLeader): SpendResponse {
  if (decision.kind === 'not-leader') {
    const value = { leader: decision.leader ?? '' };
    return create(SpendResponseSchema, { outcome: { case: 'notLeader', value } });
  }
  const { result, admitted } = decision;
  const value =
    result === SpendResult.SPENT
      ? SpendVerdict.ADMITTED
      : result === SpendResult.OVER
        ? SpendVerdict.OVER
        : SpendVerdict.UNDECIDED;
  return create(SpendResponseSchema, {
    outcome: { case: 'verdict', value },
    admitted: BigInt(admitted),
  });
}

/** Throws MalformedPeerMessage. */
function decodeSpendDecision({ outcome, admitted }: SpendResponse): SpendDecision | NotLeader {
  if (outcome.case === 'notLeader') {
    return { kind: 'not-leader', leader: outcome.value.leader || null };
  }
  const verdict = outcome.value ?? SpendVerdict.UNDECIDED;
  if (verdict === SpendVerdict.ADMITTED) {
    return { kind: 'decided', result: SpendResult.SPENT, admitted: decodeInteger(admitted) };
  }
  const result = verdict === SpendVerdict.OVER ? SpendResult.OVER : SpendResult.INSUFFICIENT;
  return { kind: 'decided', result, admitted: 0 };
}
