/**
 * Detects event loop stalls, so that a delay in this process is not blamed on the counter store (Redis). A late tick of
 * a periodic timer shows that the loop was blocked and could not read replies. The timer runs only during and shortly
 * after store calls, so an idle process can sleep.
 */
import type { DurationMs, MonotonicMs } from '../core/time.ts';
import { Poller } from './poller.ts';

const TICK_MS = 5;
/** The timer outlasts the longest possible store call by this much, so that it does not restart for every call. */
const IDLE_AFTER_MS = 1000;
/**
 * A stall excuses only a call that took at most this many times as long. Otherwise, garbage collection would excuse
 * every 250 ms timeout of a busy replica, and its circuit breakers would never open.
 */
const CALL_TO_STALL_RATIO_MAX = 8;
/** More stalls than this cannot fit into the longest automatic timeout. */
const STALLS_KEPT = 40;

export class LoopStallMonitor {
  readonly #now: () => MonotonicMs;
  /** A tick that is this late counts as a stall. */
  readonly #stallMs: DurationMs;
  /** How many ticks the timer runs for after a store call starts. */
  readonly #ticksAfterCall: number;
  readonly #poller = new Poller(() => this.#tick());
  #lastTick: MonotonicMs = 0;
  /** Oldest first. */
  readonly #stalls: { readonly endedAt: MonotonicMs; readonly ms: DurationMs }[] = [];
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
   * Whether the loop stalled for a significant part of the time after `since`. Pass the start time of a store call,
   * because the timer may be stopped between calls.
   */
  wasStalledSince(since: MonotonicMs): boolean {
    const now = this.#now();
    const msMin = Math.max(this.#stallMs, (now - since) / CALL_TO_STALL_RATIO_MAX);
    // After a stall, this method may run before the overdue tick, so it also checks the time since the last tick.
    if (now - this.#lastTick - TICK_MS > msMin) return true;
    for (const { endedAt, ms } of this.#stalls) if (endedAt >= since && ms > msMin) return true;
    return false;
  }

  #tick(): void {
    const now = this.#now();
    const ms = now - this.#lastTick - TICK_MS;
    if (ms > this.#stallMs) {
      if (this.#stalls.push({ endedAt: now, ms }) > STALLS_KEPT) this.#stalls.shift();
      this.stallCount += 1;
    }
    this.#lastTick = now;
    this.#ticksLeft -= 1;
    if (this.#ticksLeft === 0) this.stop();
  }
}
