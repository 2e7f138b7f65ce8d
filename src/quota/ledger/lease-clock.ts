/**
 * Tracks when this replica's lease expires. The lease is checked on every use, because a timer would fire late in a
 * paused process. The lease counts from when its request was *sent*, so it starts earlier on this replica than on the
 * leader.
 *
 * The monotonic clock may pause while a machine is suspended. The *offset* (wall clock minus monotonic clock) then
 * grows, so any growth counts as elapsed time. If the offset changes by more than `clockJumpMs`, the lease ends.
 */
import type { DurationMs, MonotonicMs, WallMs } from '../../core/time.ts';
import { type QuotaOptions, toUsableMs } from './options.ts';

/** One instant on both clocks of a process. */
export interface Moment {
  readonly at: MonotonicMs;
  readonly wall: WallMs;
}

/** If the offset drops by more than this between checks, the wall clock was set back. Smaller drops are noise. */
const BACKWARD_STEP_MS = 20;

export class LeaseClock {
  readonly #options: QuotaOptions;
  #until: MonotonicMs = -Infinity;
  /** The offset when the request for the current lease was sent. */
  #offset = 0;
  /** The offset at the last check, and its minimum since the last backward step. */
  #lastOffset = 0;
  #offsetMin = 0;
  /**
   * How far the offset had grown before the wall clock last stepped back. The growth may be time that the machine spent
   * suspended, so it still counts as elapsed.
   */
  #gainedMs: DurationMs = 0;

  constructor(options: QuotaOptions) {
    this.#options = options;
  }

  /** The lease's expiry, or -Infinity before the first lease and after a clock jump. */
  get until(): MonotonicMs {
    return this.#until;
  }

  /** Applies a lease granted to the request sent at `sent`. Never shortens the current lease. */
  extend(sent: Moment, grantedMs: DurationMs): void {
    const until = sent.at + toUsableMs(grantedMs, this.#options);
    if (until <= this.#until) return;
    this.#until = until;
    this.#offset = sent.wall - sent.at;
    this.#lastOffset = this.#offset;
    this.#offsetMin = this.#offset;
    this.#gainedMs = 0;
  }

  /** After a clock jump, returns false until the lease is extended. */
  isValid(now: MonotonicMs, wall: WallMs): boolean {
    const offset = wall - now;
    if (Math.abs(offset - this.#offset) > this.#options.clockJumpMs) this.#until = -Infinity;
    this.#trackOffset(offset);
    return now + this.#gainedMs + (offset - this.#offsetMin) < this.#until;
  }

  #trackOffset(offset: number): void {
    if (offset < this.#lastOffset - BACKWARD_STEP_MS) {
      this.#gainedMs += this.#lastOffset - this.#offsetMin;
      this.#offsetMin = offset;
    }
    this.#lastOffset = offset;
    this.#offsetMin = Math.min(this.#offsetMin, offset);
  }

  end(): void {
    this.#until = -Infinity;
  }
}
