/** What the judge knows about a limit, and the thresholds that all of its parts share. */
import type { LimitHistory } from '../../core/counting/limit-history.ts';
import type { SampledClient } from '../../core/counting/lowest-hashes.ts';
import type { LimitSize } from '../../core/limits-edit.ts';
import type { WallMs } from '../../core/time.ts';

/** Harm affects more than this fraction of a limit's requests. */
export const HARM_RATIO = 0.2;
/** Chance explains fewer requests than this. */
export const REQUESTS_MIN = 30;
/** So many clients can be one attacker, or can use up their quotas together by chance. */
export const FEW_CLIENTS = 3;
/** What "most" means for a limit's clients. */
export const MOST_RATIO = 0.5;

export interface LimitFacts {
  readonly history: LimitHistory;
  /** The limit in effect. */
  readonly limit: LimitSize;
  /** Identifies `limit` in the history, which stores it as `size`. */
  readonly version: string;
  /** `none` is for `required_keys`. */
  readonly counters: 'shared' | 'perClient' | 'none';
  /** The limit can depend on the customer's record. */
  readonly hasPlans: boolean;
  /** The limit is a token bucket or a sliding window, which do not count what they reject. */
  readonly isMetered: boolean;
  readonly hitsPerRequest: number;
  readonly reduction: Reduction | null;
  /** Absent unless a block of `*=VALUE` rejects a network or several clients of the limit. */
  readonly overrideBlocks?: OverrideBlocks | undefined;
}

export interface OverrideBlocks {
  readonly blocks: readonly ValueBlock[];
  /** The allowed calls of the limit's domain. */
  readonly domainHistory: LimitHistory | undefined;
  /** Whether this replica has seen a block in a customer record reject a request of the limit too. */
  readonly hasBlockedCustomers: boolean;
}

/** A block of `*=VALUE`, with this replica's own counts of one limit since the block first rejected a request. */
export interface ValueBlock {
  readonly value: string;
  /** The block is for every domain. */
  readonly isScoped: boolean;
  readonly setMs: WallMs;
  /** The limit's traffic says something about the block only from this time: `setMs`, or when another block ended. */
  readonly fromMs: WallMs;
  /** The ends of the first collection, and of the last one in which the block rejected a request. */
  readonly countedMs: WallMs;
  readonly seenMs: WallMs;
  readonly allowed: number;
  /** See `TrafficCounts`. `rejected` is this block's part of it. */
  readonly deliberate: number;
  readonly rejected: number;
  /** The limit's earlier `deliberate` requests in the minute of `fromMs`, which the fleet's history includes. */
  readonly deliberateBefore: number;
  readonly clients: readonly SampledClient[];
  readonly blockedClients: readonly SampledClient[];
  /** The limit has gone on allowing its usual requests beside the block, so a later loss has another cause. */
  readonly isHarmless: boolean;
  /** The fleet's requests per minute that the block rejected just after it was set, or 0 if this replica saw none. */
  readonly earlyRate: number;
}

export type Reduction = EditReduction | OverrideReduction;

interface EditReduction {
  readonly kind: 'edit';
  readonly atMs: WallMs;
  /** Null for a limit that is new. */
  readonly previous: LimitSize | null;
  /** How many times lower the limit or one of its plans has become. */
  readonly factor: number;
  /** The limit is a ban of one value, or was split from a limit that still serves other clients. */
  readonly isException: boolean;
}

/** The history's sizes show when the override began. */
interface OverrideReduction {
  readonly kind: 'override';
  /** The size in the limits file. */
  readonly previous: LimitSize;
  readonly factor: number;
}
