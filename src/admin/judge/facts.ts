/** What the judge knows about a limit, and the thresholds that all of its parts share. */
import type { LimitHistory } from '../../core/counting/limit-history.ts';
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
