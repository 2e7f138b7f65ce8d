/**
 * Builds the part of a lease response that describes one resource (a leased counter). A holder is a replica that spends
 * shares, and a session is one run of a holder.
 */

import { computeWindowStart, getQuotaUnitMs } from '../../core/rules/leased/quota.ts';
import type { WallMs } from '../../core/time.ts';
import type { SessionId } from './command.ts';
import type { CountAccount } from './count-account.ts';
import type { Account, Ledger } from './ledger.ts';
import type { CountGrant, Grant, OverflowAction, RateGrant } from './message.ts';
import type { RateAccount } from './rate-account.ts';
import { isRateDecidedAtLeader } from './rate-plan.ts';
import { computeOutstanding } from './share.ts';

export interface GrantContext {
  readonly resource: string;
  readonly session: SessionId;
  /** The later of the ledger's time and the leader's time. */
  readonly time: WallMs;
  /** Number of sessions that want the resource. For a count quota, sessions with zero demand are excluded. */
  readonly claimants: number;
  /** The result of `findDecidingSession`. */
  readonly leaderSession: SessionId | null;
  /** Rate quotas only: total demand is below the limit. */
  readonly hasSpare: boolean;
  /** Rate quotas only: this share starts with a full token bucket. */
  readonly isFresh: boolean;
}

/**
 * A *chunk* is the number of unspent hits that a holder should have for a count quota. Normally it covers the demand
 * until the next renewal. It is capped at `remaining / (2 × holders)`, so chunks shrink near the limit and few hits sit
 * unused. When fewer hits than holders remain, the Raft leader takes all the hits and decides the other holders' client
 * requests.
 */
export interface ChunkRequest {
  /** Hits in this window that are not yet granted. */
  readonly remaining: number;
  /** Number of replicas with demand, including the requester. At least 1. */
  readonly holders: number;
  /** Hits needed until the next renewal, multiplied by the `headroom` option. */
  readonly wanted: number;
  /** The smallest chunk (the `chunkMin` option). */
  readonly min: number;
  /** Whether the requester takes the last hits. See `findDecidingSession`. */
  readonly isLeader: boolean;
}

/**
 * Returns the session that decides the hits beyond the share of `session`. That is the leader's own session, unless it
 * has no room for a share to spend them from. Each holder then acts as if it were on the leader.
 */
export function findDecidingSession(
  ledger: Ledger,
  resource: string,
  session: SessionId,
  leaderSession: SessionId | null,
): SessionId | null {
  const isLeaderFull = leaderSession !== null && !ledger.canHoldShare(leaderSession, resource);
  return isLeaderFull ? session : leaderSession;
}

export function buildGrant(account: Account, context: GrantContext): Grant {
  return account.kind === 'count'
    ? buildCountGrant(account, context)
    : buildRateGrant(account, context);
}

function buildCountGrant(account: CountAccount, context: GrantContext): CountGrant {
  const { resource, session, time } = context;
  const window = computeWindowStart(account.quota, time);
  const share = account.shares.get(session);
  const current = share?.window === window ? share : null;
  return {
    kind: 'count',
    resource,
    window,
    endsInMs: window + getQuotaUnitMs(account.quota) - time,
    granted: current?.granted ?? 0,
    used: current?.used ?? 0,
    returned: current?.returned ?? 0,
    isRevoked: account.isOvercommitted(time),
    free: account.getRemaining(time),
    beyond: chooseActionBeyondShare(account, window, context),
  };
}

function chooseActionBeyondShare(
  account: CountAccount,
  window: WallMs,
  context: GrantContext,
): OverflowAction {
  const { session, leaderSession, time, claimants } = context;
  const remaining = account.getRemaining(time);
  const leaderShare =
    leaderSession === null || leaderSession === session
      ? undefined
      : account.shares.get(leaderSession);
  const isLeaderExhausted = leaderShare?.window !== window || computeOutstanding(leaderShare) === 0;
  if (remaining === 0) return isLeaderExhausted ? 'over' : 'leader';
  return leaderSession !== session && isDecidedAtLeader(remaining, claimants)
    ? 'leader'
    : 'request-more';
}

function buildRateGrant(account: RateAccount, context: GrantContext): RateGrant {
  const { resource, session, claimants, leaderSession, hasSpare, isFresh } = context;
  const { rate, burst } = account.shares.get(session)?.target ?? { rate: 0, burst: 0 };
  const doesLeaderDecide =
    leaderSession !== session && (hasSpare || isRateDecidedAtLeader(account.quota, claimants));
  const tokens = isFresh ? burst : 0;
  return {
    kind: 'rate',
    resource,
    rate,
    burst,
    tokens,
    beyond: doesLeaderDecide ? 'leader' : 'request-more',
  };
}

/** Returns an integer from 0 to `remaining`. */
export function computeChunk({ remaining, holders, wanted, min, isLeader }: ChunkRequest): number {
  if (remaining < holders) return isLeader ? remaining : 0;
  const max = Math.floor(remaining / (2 * holders));
  return Math.min(remaining, Math.max(min, Math.min(Math.ceil(wanted), max)));
}

/** Whether too few hits remain to give each holder one. */
export function isDecidedAtLeader(remaining: number, holders: number): boolean {
  return remaining < holders;
}
