/**
 * One machine's clocks as a function of true time. Both drift, the wall clock has an offset and can be stepped, and the
 * monotonic clock pauses during a suspend.
 */
import type { Moment } from '../../../../src/core/quota/lease-clock.ts';

const EPOCH = 1_700_000_000_000;

export class DriftingClock {
  readonly #rate: number;
  readonly #start: number;
  #wallOffset: number;
  #slept = 0;
  #asleepSince: number | null = null;

  constructor(rate: number, start: number, wallOffset: number) {
    this.#rate = rate;
    this.#start = start;
    this.#wallOffset = wallOffset;
  }
  at(trueMs: number): Moment {
    const asleep = this.#slept + (this.#asleepSince === null ? 0 : trueMs - this.#asleepSince);
    const at = this.#start + (trueMs - asleep) * this.#rate;
    return { at, wall: EPOCH + this.#wallOffset + trueMs * this.#rate };
  }
  setWall(byMs: number): void {
    this.#wallOffset += byMs;
  }
  sleep(trueMs: number): void {
    this.#asleepSince ??= trueMs;
  }
  wake(trueMs: number): void {
    this.#slept += trueMs - (this.#asleepSince ?? trueMs);
    this.#asleepSince = null;
  }
}
