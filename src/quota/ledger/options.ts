/**
 * Lease parameters. They must be identical on every replica, because leases are safe only if the *grantor* (the Raft
 * leader) and the *holders* (the replicas that spend shares) compute deadlines the same way.
 */
import type { DurationMs } from '../../core/time.ts';

export interface QuotaOptions {
  /** The lease TTL, measured from the start of a heartbeat round that a quorum acknowledged. */
  readonly ttlMs: DurationMs;
  /** The renewal interval. Shares are sized for one interval. */
  readonly renewMs: DurationMs;
  /** How long a holder waits for a response before it retries. */
  readonly retryMs: DurationMs;
  /** The interval between lease requests when a share runs low or a lowered share must be acknowledged. */
  readonly urgentMs: DurationMs;
  /** Maximum duration of one election (twice Raft's election timeout). */
  readonly electionMsMax: DurationMs;
  /**
   * Maximum speed error of any replica's monotonic clock, from 0 to 0.1. Time daemons also adjust that clock's speed:
   * chrony by up to 8.3%.
   */
  readonly drift: number;
  /** Extra time that the grantor waits for a lease to expire, to cover timer and rounding errors. */
  readonly marginMs: DurationMs;
  /** If a holder's wall and monotonic clocks diverge by more than this, its lease ends: the machine may have slept. */
  readonly clockJumpMs: DurationMs;
  /** The minimum size of a count share, in hits. A share is smaller only if the quota has fewer hits left. */
  readonly chunkMin: number;
  /** Shares are this multiple of the demand in one renewal interval. */
  readonly headroom: number;
  /**
   * While a rate quota has spare capacity, an idle replica keeps this fraction of an equal share (limit ÷ replicas).
   */
  readonly floorRatio: number;
  /** A share of a rate quota is lowered only if it would shrink by more than this fraction. */
  readonly hysteresis: number;
  /** Time constant of the moving average of the demand for a count quota. */
  readonly demandMs: DurationMs;
  /** How many counters the ledger owns (ownership/ownership.ts). Infinity if no Redis could count the others. */
  readonly placesMax: number;
}

export const QUOTA_DEFAULTS: QuotaOptions = {
  ttlMs: 10_000,
  renewMs: 2500,
  retryMs: 500,
  urgentMs: 50,
  electionMsMax: 2000,
  drift: 0.1,
  marginMs: 100,
  clockJumpMs: 500,
  chunkMin: 1,
  headroom: 1.5,
  floorRatio: 0.1,
  hysteresis: 0.1,
  demandMs: 1000,
  placesMax: Infinity,
};

/** A lease must outlast this many elections, so that a split vote does not expire it. */
const ELECTIONS_PER_TTL = 3;
/** A lease must outlast this many renewals, so that one or two lost responses do not expire it. */
const RENEWALS_PER_TTL = 3;

const RANGES: Readonly<Record<keyof QuotaOptions, readonly [min: number, max: number]>> = {
  ttlMs: [100, 600_000],
  renewMs: [10, 200_000],
  retryMs: [1, 200_000],
  urgentMs: [1, 200_000],
  electionMsMax: [10, 200_000],
  drift: [0, 0.1],
  marginMs: [1, 60_000],
  clockJumpMs: [1, 60_000],
  chunkMin: [1, 2 ** 32 - 1],
  headroom: [1, 4],
  floorRatio: [0, 1],
  hysteresis: [0, 1],
  demandMs: [1, 60_000],
  placesMax: [1, Infinity],
};

/** Throws a RangeError that names the first invalid option or combination. */
export function assertQuotaOptions(options: QuotaOptions): void {
  for (const [name, [min, max]] of Object.entries(RANGES)) {
    const value = options[name as keyof QuotaOptions];
    if (!(value >= min && value <= max)) {
      throw new RangeError(`invalid ${name} ${value}: must be from ${min} to ${max}`);
    }
  }
  const { ttlMs, electionMsMax, renewMs, retryMs, urgentMs } = options;
  assertOrder(electionMsMax * ELECTIONS_PER_TTL, ttlMs, '3 × electionMsMax must not exceed ttlMs');
  assertOrder(renewMs * RENEWALS_PER_TTL, ttlMs, '3 × renewMs must not exceed ttlMs');
  assertOrder(retryMs, renewMs, 'retryMs must not exceed renewMs');
  assertOrder(urgentMs, retryMs, 'urgentMs must not exceed retryMs');
}

function assertOrder(smaller: number, larger: number, message: string): void {
  if (smaller > larger) throw new RangeError(`${message}: ${smaller} > ${larger}`);
}

/** Returns how long a grantor must wait, on its own clock, until a lease has expired on every clock. */
export function toGrantorWaitMs(grantedMs: DurationMs, options: QuotaOptions): DurationMs {
  return grantedMs * (1 + options.drift) + options.marginMs;
}

/** Returns the maximum real time that can pass while the grantor's clock advances by `elapsedMs`. */
export function toMaxRealMs(elapsedMs: DurationMs, options: QuotaOptions): DurationMs {
  return elapsedMs / (1 - options.drift);
}

/** Returns how much of a lease its holder may use, on its own clock. */
export function toUsableMs(grantedMs: DurationMs, options: QuotaOptions): DurationMs {
  return grantedMs * (1 - options.drift);
}
