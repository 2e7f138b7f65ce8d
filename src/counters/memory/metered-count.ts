/** An in-memory sliding window, token bucket or concurrency counter. */
import type { LimitWindow } from '../../core/rules/window.ts';
import type { WallMs } from '../../core/time.ts';
import type { Charge } from '../../limiter/counter-store.ts';

export interface MeteredCount {
  /** The count as of the last charge. */
  readonly count: number;
  /**
   * Applies the charge if it fits within the limit or is a payment (a cost charged after the response), and writes its
   * reading. If `shouldApply` is false, the counter is only read.
   *
   * A charge that does not fit reads as if it had been applied, and `resetMs` is the time until it fits. Otherwise
   * `resetMs` is the time until the counter is empty. A concurrency counter cannot predict either time, and reports a
   * constant.
   */
  charge(charge: Charge, now: WallMs, shouldApply: boolean): void;
  /** Sets the count to one that was read from another store. Additional hits are treated as having arrived now. */
  adopt(count: number, context: ReadingContext): void;
}

export interface ReadingContext {
  readonly now: WallMs;
  readonly window: LimitWindow;
  /** The reading may be stale, so it must not lower the count. */
  readonly isLowerBound: boolean;
}
