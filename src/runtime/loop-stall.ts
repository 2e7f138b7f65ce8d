/**
 * Detects event loop stalls, so that a delay in this process is not blamed on the counter store (Redis). If a periodic
 * timer fires late, no socket was read in the meantime. The timer only runs around store calls, so an idle process can
 * sleep.
 */
import type { DurationMs, MonotonicMs } from '../core/time.ts';
import { Poller } from './poller.ts';

const TICK_MS = 5;
/**
 * The timer runs this much longer than the longest possible store call, so that it does not restart for every call.
 */
const IDLE_AFTER_MS = 1000;

export class LoopStallMonitor {
  readonly #now: () => MonotonicMs;
  /** A tick that is this late counts as a stall. */
  readonly #stallMs: DurationMs;
  /** How many ticks the timer runs for after a store call starts. */
  readonly #ticksAfterCall: number;
  readonly #poller = new Poller(() => this.#tick());
  #lastTick: MonotonicMs = 0;
  #lastStallEnd: MonotonicMs = -1;
  #ticksLeft = 0;
  stallCount = 0;

  /**
   * Stalls shorter than `stallMs` go undetected, so call deadlines must tolerate them. `callMsMax` is the longest
   * possible store call.
   */
  constructor(now: () => MonotonicMs, stallMs: DurationMs, callMsMax: DurationMs) {
    this.#now = now;
    this.#stallMs = stallMs;
    this.#ticksAfterCall = Math.ceil((callMsMax + IDLE_AFTER_MS) / TICK_MS);
  }

  onCallStart(): void {
    this.#ticksLeft = this.#ticksAfterCall;
    if (!this.#poller.isRunning) this.#start();
  }

  #start(): void {
    this.#lastTick = this.#now();
    this.#poller.start(TICK_MS);
  }

  stop(): void {
    this.#poller.stop();
  }

  /**
   * Whether the loop stalled after `since`, which must be the start time of a store call: the timer may not run at
   * other times.
   */
  wasStalledSince(since: MonotonicMs): boolean {
    // After a stall, this method may run before the overdue tick, so it also checks the time since the last tick.
    return this.#lastStallEnd >= since || this.#now() - this.#lastTick > TICK_MS + this.#stallMs;
  }

  #tick(): void {
    const now = this.#now();
    if (now - this.#lastTick > TICK_MS + this.#stallMs) {
      this.#lastStallEnd = now;
      this.stallCount += 1;
    }
    this.#lastTick = now;
    this.#ticksLeft -= 1;
    if (this.#ticksLeft === 0) this.stop();
  }
}
