/** The ledger's records of sessions (each is one run of a replica) and their shares. */
import type { WallMs } from '../../core/time.ts';
import type { SessionId } from './command.ts';
import type { RateShareSize } from './rate-bucket.ts';

export interface Session {
  readonly id: SessionId;
  readonly instance: string;
  readonly incarnation: number;
  /** Sequence number of the last applied report, or 0. */
  readonly sequence: number;
}

/** Identifies a share's last change, so that stale commands can be rejected. */
export interface ShareVersion {
  /** The term of the leader that proposed the change. */
  readonly term: number;
  /** Comes from one ledger-wide counter, so it orders all changes. */
  readonly generation: number;
}

/** A share of a count quota (hits per fixed window). The totals are cumulative within the window. */
export interface CountShare extends ShareVersion {
  readonly window: WallMs;
  readonly granted: number;
  /** Usage that the replica has reported. */
  readonly used: number;
  readonly returned: number;
}

/**
 * A share of a rate quota. `held` is the size that the replica may still be using. While the share is being lowered
 * (revoked), `target` is smaller than `held`.
 */
export interface RateShare extends ShareVersion {
  readonly held: RateShareSize;
  readonly target: RateShareSize;
}

/** Returns the hits that are unspent, or spent but not yet reported. */
export function computeOutstanding({ granted, used, returned }: CountShare): number {
  return granted - used - returned;
}

export function isRevoking({ held, target }: RateShare): boolean {
  return target.rate < held.rate || target.burst < held.burst;
}
