/**
 * Lease messages between a *holder* (a replica that spends shares) and the Raft leader. A *session* is one run of a
 * holder, and a *resource* is a leased counter. A *full* request lists all of the holder's demand, and a full response
 * lists all of the session's shares. A *partial* message lists only changes, and repeats each one until the other side
 * confirms it. Any message may therefore be lost, delayed, duplicated or reordered.
 */

import type { Quota } from '../../core/rules/leased/quota.ts';
import type { Unit } from '../../core/rules/unit.ts';
import type { DurationMs, WallMs } from '../../core/time.ts';
import type { ReportItem, SessionId } from './command.ts';

/** Identifies the ledger state behind a response. Versions are ordered by term, then generation. */
export interface LedgerVersion {
  readonly term: number;
  readonly generation: number;
}

export interface LeaseRequest {
  /**
   * Increases with each lease request of a process. The transport must deliver a response only to the process that sent
   * the request, as an RPC does.
   */
  readonly id: number;
  readonly instance: string;
  readonly incarnation: number;
  /** 0 requests a new session. */
  readonly session: SessionId;
  /** The version of the last accepted response. It acknowledges all revocations (lowered shares) up to that version. */
  readonly seen: LedgerVersion;
  /** The replica's health score from 0 to 1, used as its weight when a rate quota is divided. */
  readonly health: number;
  /** The holder's usage, resent until the ledger has applied it. */
  readonly report: HolderReport | null;
  /** The `serial` of the last accepted response if the request is partial, or 0 if it is full. */
  readonly base: number;
  readonly wants: readonly Want[];
  /** Partial requests only: the resources that the holder no longer wants. */
  readonly dropped: readonly string[];
  /** Marks the final request: the holder has stopped spending and reported all usage. */
  readonly isLeaving: boolean;
  /** The ID of the holder's roster, or 0. Absent if the holder does not follow rosters. */
  readonly rosterId?: number;
}

export interface HolderReport {
  readonly sequence: number;
  readonly items: readonly ReportItem[];
}

/** A holder's demand for one resource. */
export interface Want {
  readonly resource: string;
  /** The quota in the holder's rules. The ledger adopts it for a new resource. */
  readonly quota: Quota;
  /** The hits per second that clients request, whether allowed or rejected. */
  readonly perSecond: number;
  /** Count shares only: the unspent hits. */
  readonly left: number;
  /** The hits of the largest waiting client request, or 0 if `left` covers that request. */
  readonly need: number;
}

export interface GrantedLease {
  readonly kind: 'granted';
  readonly id: number;
  readonly session: SessionId;
  readonly version: LedgerVersion;
  /** The lease duration, counted from when the request was sent. 0 if the leader cannot extend leases now. */
  readonly grantedMs: DurationMs;
  /** Sequence number of the last applied report. */
  readonly sequence: number;
  /** Numbers the responses to this session within one term. 0 means that the next request must be full. */
  readonly serial: number;
  /** The delay until the next request while the leader may rebalance rate shares. 0 means the regular interval. */
  readonly pollMs: DurationMs;
  /** Whether `grants` omits the shares that are unchanged since the request's `base`. */
  readonly isPartial: boolean;
  /** Unless partial, covers every resource that the session holds or requested. */
  readonly grants: readonly Grant[];
  /** Present if the leader chooses which resources are counted in Redis. */
  readonly roster?: Roster;
  /** Asks the holder to replace its session (ownership/rotations.ts). */
  readonly shouldRotate?: boolean;
}

/** Redis counts the resources of the closed units, except those that the ledger keeps (ownership/ownership.ts). */
export interface Roster {
  /** Identifies `entries` within the leader's term. At least 1. */
  readonly id: number;
  /** `endsInMs` counts from when the request was sent. */
  readonly closed: readonly { readonly unit: Unit; readonly endsInMs: DurationMs }[];
  /** Null if the holder has them already. */
  readonly entries: readonly RosterEntry[] | null;
}

export interface RosterEntry {
  readonly digest: string;
  /** The hits that the ledger counted before it left the resource to Redis, or null if it keeps the resource. */
  readonly carried: number | null;
}

export interface LeaseRejection {
  readonly kind: 'refused';
  readonly id: number;
  readonly version: LedgerVersion;
  readonly reason: /** The session has ended and its shares are gone. */
    | 'no-session'
    /** The session is being ended. The holder should retry. */
    | 'ending'
    /** No session could be opened: there are too many, or a later incarnation (run) of the replica has one. */
    | 'not-opened';
}

/**
 * What a holder does when its share is too small:
 * - `request-more`: request a larger share.
 * - `leader`: let the leader decide, because the leader holds what is left of the quota, or the quota has spare
 *   capacity.
 * - `over`: reject, because the window is exhausted.
 */
export type OverflowAction = 'request-more' | 'leader' | 'over';

export type Grant = CountGrant | RateGrant;

/** The ledger's totals for one window. The holder may know of more recent usage. */
export interface CountGrant {
  readonly kind: 'count';
  readonly resource: string;
  readonly window: WallMs;
  /** Time from when the request was sent until the window ends. */
  readonly endsInMs: DurationMs;
  readonly granted: number;
  readonly used: number;
  readonly returned: number;
  /** True if the limit was lowered, so the holder must return its unspent hits. */
  readonly isRevoked: boolean;
  /** Hits in the window that are not granted to any holder. */
  readonly free: number;
  /** What to do with hits beyond the share. */
  readonly beyond: OverflowAction;
}

export interface RateGrant {
  readonly kind: 'rate';
  readonly resource: string;
  readonly rate: number;
  readonly burst: number;
  /** Tokens to add to the bucket. Nonzero only once, when a new share starts with a full bucket (fresh-rates.ts). */
  readonly tokens: number;
  /** What to do with hits beyond the share. */
  readonly beyond: OverflowAction;
}

export function isLowerVersion(a: LedgerVersion, b: LedgerVersion): boolean {
  return a.term < b.term || (a.term === b.term && a.generation < b.generation);
}
