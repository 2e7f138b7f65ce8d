/**
 * Commands of the quota ledger, which arrive only through the Raft log. A *holder* is a replica that spends shares, a
 * *session* is one run of a holder, and a *resource* is a leased counter. The ledger reads no clock: its time is the
 * latest command timestamp (`ts`) that it has applied. Only `set-time` moves that time back.
 *
 * A share's *generation* is its version number, taken from one ledger-wide counter. A command carries the generation
 * that the proposing leader saw, or 0 if there was no share. The ledger can therefore reject a stale command instead of
 * applying a change twice.
 */

import type { Quota } from '../../core/rules/leased/quota.ts';
import type { WallMs } from '../../core/time.ts';

/** The value of the ledger's generation counter when the session was opened. Positive and never reused. */
export type SessionId = number;

interface Timestamped {
  /** The proposing leader's time, in integer milliseconds. */
  readonly ts: WallMs;
}

interface ShareCommand extends Timestamped {
  readonly resource: string;
  readonly session: SessionId;
  readonly generation: number;
}

/** Opens a session for one run of a holder process. `incarnation` increases with each start. */
export interface OpenSession extends Timestamped {
  readonly kind: 'open-session';
  readonly instance: string;
  readonly incarnation: number;
}

/** The holder has stopped spending and has reported all usage. */
export interface CloseSession extends Timestamped {
  readonly kind: 'close-session';
  readonly session: SessionId;
}

/** The holder's lease has expired, even allowing for clock drift between the holder and the leader. */
export interface ExpireSession extends Timestamped {
  readonly kind: 'expire-session';
  readonly session: SessionId;
}

/**
 * Increases a session's share, using only unallocated quota. For a count quota (hits per window), `amount` is the hits
 * to add in the current window. For a rate quota, `amount` and `burst` are the share's new rate and burst.
 */
export interface Allocate extends ShareCommand {
  readonly kind: 'allocate';
  readonly amount: number;
  readonly burst: number;
}

/** Lowers a share of a rate quota. The ledger counts the old size as granted until an `ack` command. */
export interface Revoke extends ShareCommand {
  readonly kind: 'revoke';
  readonly amount: number;
  readonly burst: number;
}

/**
 * Completes the revocation that has this generation. The holder can no longer spend the old share: it has acknowledged
 * the revocation, or the lease that covered the old share has expired.
 */
export interface Ack extends ShareCommand {
  readonly kind: 'ack';
}

/** Hits that a holder spent or returned since its previous report. Applied once per sequence number. */
export interface Report extends Timestamped {
  readonly kind: 'report';
  readonly session: SessionId;
  /** Starts at 1 for each session and has no gaps. */
  readonly sequence: number;
  /** At most REPORT_ITEMS_MAX. */
  readonly items: readonly ReportItem[];
}

export interface ReportItem {
  readonly resource: string;
  /** Start of the share's window. */
  readonly window: WallMs;
  readonly used: number;
  readonly returned: number;
}

/** Creates or changes a quota. A null quota removes an idle resource. */
export interface SetQuota extends Timestamped {
  readonly kind: 'set-quota';
  readonly resource: string;
  readonly quota: Quota | null;
}

/**
 * Moves the ledger's time back to `ts`, to recover from a clock that ran ahead. Hits already granted from a count quota
 * still count against the limit. Every session gets a new ID, which makes its holder discard its state. The holder can
 * then accept shares in the earlier window.
 */
export interface SetTime extends Timestamped {
  readonly kind: 'set-time';
}

export type Command =
  | OpenSession
  | CloseSession
  | ExpireSession
  | Allocate
  | Revoke
  | Ack
  | Report
  | SetQuota
  | SetTime;

/** The result of a command, identical on every voter. */
export type CommandOutcome =
  | { readonly kind: 'done' }
  | { readonly kind: 'opened'; readonly session: SessionId }
  /** For a count quota, `amount` is the hits added to the share. For a rate quota, it is the share's target rate. */
  | { readonly kind: 'shared'; readonly generation: number; readonly amount: number }
  /** `excess` is the hits reported beyond the grant. A nonzero value indicates a bug in the holder. */
  | { readonly kind: 'reported'; readonly excess: number }
  | { readonly kind: 'refused'; readonly reason: CommandRejectionReason };

export type CommandRejectionReason =
  | 'no-session'
  | 'no-resource'
  /** A later incarnation of the instance has a session. */
  | 'old-incarnation'
  | 'sessions-full'
  | 'resources-full'
  | 'shares-full'
  /** The share changed after the command was proposed. */
  | 'stale-generation'
  | 'nothing-left'
  /** A revocation is in progress. */
  | 'revoking'
  /** The revocation would not lower the share. */
  | 'not-lower'
  /** No revocation is in progress. */
  | 'not-revoked'
  /** The command does not match the quota's kind or unit. */
  | 'other-kind'
  /** The resource cannot be removed: it has shares, or hits that count against the current window. */
  | 'in-use'
  /** The report was already applied. */
  | 'duplicate'
  /** An earlier report is missing. */
  | 'gap'
  | 'bad-name'
  | 'bad-quota';

export const DONE: CommandOutcome = { kind: 'done' };

export function rejectCommand(reason: CommandRejectionReason): CommandOutcome {
  return { kind: 'refused', reason };
}
