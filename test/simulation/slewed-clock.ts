/**
 * A machine's monotonic and wall clocks. Slewing makes both run alternately fast and slow, and the wall clock can also
 * jump. A suspend stops the monotonic clock, and a host pause stops both.
 */
import type { Moment } from '../../src/quota/ledger/lease-clock.ts';

const EPOCH = 1_700_000_000_000;

export interface Slew {
  /** The deviation from true time, from 0 to 1. */
  readonly rate: number;
  /** The duration of each fast or slow phase. */
  readonly periodMs: number;
  readonly phaseMs: number;
}

export class SlewedClock {
  readonly #slew: Slew;
  readonly #start: number;
  #wallOff: number;
  /** The time that each clock lost while stopped. */
  #atMissed = 0;
  #wallMissed = 0;
  #stopped: { readonly since: number; readonly isWallStopped: boolean } | null = null;

  constructor(slew: Slew, start: number, wallOff: number) {
    this.#slew = slew;
    this.#start = start;
    this.#wallOff = wallOff;
  }

  at(trueMs: number): Moment {
    const slewed = this.#computeSlewed(trueMs);
    const stoppedMs = this.#stopped === null ? 0 : slewed - this.#stopped.since;
    const wallStoppedMs = this.#stopped?.isWallStopped === true ? stoppedMs : 0;
    const at = this.#start + slewed - this.#atMissed - stoppedMs;
    return { at, wall: EPOCH + this.#wallOff + slewed - this.#wallMissed - wallStoppedMs };
  }

  /** Returns the true duration, from `trueMs`, in which the monotonic clock advances by `ms`. */
  toTrueDuration(ms: number, trueMs: number): number {
    const { rate, periodMs, phaseMs } = this.#slew;
    let [left, now] = [ms, trueMs];
    for (;;) {
      const into = (now + phaseMs) % (2 * periodMs);
      const isFast = into < periodMs;
      const pace = isFast ? 1 + rate : 1 - rate;
      const phaseLeftMs = (isFast ? periodMs : 2 * periodMs) - into;
      if (left <= phaseLeftMs * pace) return now + left / pace - trueMs;
      left -= phaseLeftMs * pace;
      now += phaseLeftMs;
    }
  }

  setWall(byMs: number): void {
    this.#wallOff += byMs;
  }

  stop(trueMs: number, isWallStopped: boolean): void {
    this.#stopped ??= { since: this.#computeSlewed(trueMs), isWallStopped };
  }

  resume(trueMs: number): void {
    if (this.#stopped === null) return;
    const missed = this.#computeSlewed(trueMs) - this.#stopped.since;
    this.#atMissed += missed;
    if (this.#stopped.isWallStopped) this.#wallMissed += missed;
    this.#stopped = null;
  }

  /** Returns true time plus the slew offset. */
  #computeSlewed(trueMs: number): number {
    const { rate, periodMs, phaseMs } = this.#slew;
    const into = (trueMs + phaseMs) % (2 * periodMs);
    return trueMs + rate * (into < periodMs ? into : 2 * periodMs - into);
  }
}
