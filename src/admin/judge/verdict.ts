/** What the judge finds. */
import type { Episode } from '../../core/counting/limit-history.ts';
import type { WallMs } from '../../core/time.ts';
import type { Doubt } from './doubts.ts';
import type { ValueBlock } from './facts.ts';

interface Harm {
  /** The fraction of the requests that the harm affects. */
  readonly ratio: number;
  /** Harm pages, unless there is a doubt. */
  readonly doubt: Doubt | undefined;
  /** What the next verdict needs to know. */
  readonly episode?: Episode;
}

/** The limit rejects what it would have allowed before an edit or an override. */
export interface ChangeVerdict extends Harm {
  readonly cause: 'change';
  /** The start of the last minute with such a rejection. */
  readonly lastMs: WallMs;
}

/** The limit rejects its usual traffic. In a `surge`, most clients are rejected because they send more. */
export interface LossVerdict extends Harm {
  readonly cause: 'loss' | 'surge';
  readonly episode: Episode;
}

/** Blocks of customers reject much of the limit's traffic. */
export interface BlocksVerdict extends Harm {
  readonly cause: 'blocks';
}

/** The limit has lost its usual traffic to a block of `*=VALUE`. Of several `suspects`, Weir cannot tell which. */
export interface ValueBlockVerdict extends Harm {
  readonly cause: 'valueBlock';
  readonly suspects: readonly Pick<ValueBlock, 'value' | 'isScoped'>[];
}

/** The harm of a change has eased, but nobody has repaired the limit. `ratio` is the last one that was measured. */
export interface LullVerdict extends Harm {
  readonly cause: 'lull';
}

export type Verdict = ChangeVerdict | LossVerdict | BlocksVerdict | ValueBlockVerdict | LullVerdict;
