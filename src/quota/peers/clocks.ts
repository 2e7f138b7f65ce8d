import type { MonotonicMs, WallMs } from '../../core/time.ts';
import type { Moment } from '../ledger/lease-clock.ts';

/** Sources of time and randomness, which tests replace. */
export interface Clocks {
  readonly monotonic: () => MonotonicMs;
  readonly wall: () => WallMs;
  /** Uniform in [0, 1). */
  readonly random: () => number;
}

export function readMoment({ monotonic, wall }: Clocks): Moment {
  return { at: monotonic(), wall: wall() };
}
