/**
 * Detects event loop stalls, so that a delay in this process is not blamed on the counter store (Redis). A late tick of
 * a periodic timer shows that the loop was blocked and could not read replies.
 *
 * Fast ticks would cost a lightly loaded process more than its calls. So the timer is fast only while calls are frequent,
 * and for the calls after one that went wrong. The few calls that a missed stall can affect cannot open a breaker.
 * Without calls, the timer stops.
 */
import type { DurationMs, MonotonicMs } from '../core/time.ts';
import { Poller } from './poller.ts';

const FAST_TICK_MS: DurationMs = 5;
/** A shorter stall can fall between two slow ticks. */
const SLOW_TICK_MS: DurationMs = 200;
/** The timer stays fast for this long after a call that needs it, which covers the longest automatic timeout. */
const FAST_FOR_MS: DurationMs = 300;
/** The timer outlasts the longest possible store call by this much, so that it does not restart for every call. */
const IDLE_AFTER_MS: DurationMs = 1000;
/** Calls are frequent if they arrive at shorter intervals than this, which is 500 per second. */
const CALL_INTERVAL_MS: DurationMs = 2;
/** So many calls can arrive at once without being frequent. They are less than half of a breaker's `callsMin`. */
const BURST_CALLS_MAX = 8;
/** So many calls get fast ticks after one that went wrong, however far apart they are. */
const SUSPECT_CALLS = 20;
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
  /** How long the timer runs after a store call starts. */
  readonly #runsForMs: DurationMs;
  readonly #poller = new Poller(() => this.#tick());
  /** Infinity while the timer is stopped. */
  #tickMs: DurationMs = Infinity;
  #lastTick: MonotonicMs = 0;
  #lastCall: MonotonicMs = 0;
  #fastUntil: MonotonicMs = 0;
  /** The level of a leaky bucket, to which each call adds CALL_INTERVAL_MS. */
  #burstMs: DurationMs = 0;
  #suspectCallsLeft = 0;
  /** Oldest first. */
  readonly #stalls: { readonly endedAt: MonotonicMs; readonly ms: DurationMs }[] = [];
  #isStopped = false;
  stallCount = 0;

  /**
   * Stalls shorter than `stallMs` go undetected, so call deadlines must tolerate them. `callMsMax` is the longest
   * possible store call.
   */
  constructor(now: () => MonotonicMs, stallMs: DurationMs, callMsMax: DurationMs) {
    this.#now = now;
    this.#stallMs = stallMs;
    this.#runsForMs = callMsMax + IDLE_AFTER_MS;
  }

  onCallStart(): void {
    const now = this.#now();
    const burstMs = Math.max(0, this.#burstMs - (now - this.#lastCall)) + CALL_INTERVAL_MS;
    this.#burstMs = Math.min(burstMs, BURST_CALLS_MAX * CALL_INTERVAL_MS);
    this.#lastCall = now;
    if (burstMs > this.#burstMs || this.#suspectCallsLeft > 0) this.#speedUp(now);
    else if (!this.#poller.isRunning) this.#restart(SLOW_TICK_MS, now);
    if (this.#suspectCallsLeft > 0) this.#suspectCallsLeft -= 1;
  }

  /** Ends the timer for good, even if a call in flight fails afterward. */
  stop(): void {
    this.#isStopped = true;
    this.#pause();
  }

  #pause(): void {
    this.#poller.stop();
    this.#tickMs = Infinity;
  }

  /**
   * Whether the loop stalled for a significant part of the time after `since`. Ask only about a call that went wrong,
   * because the question makes the timer fast.
   */
  wasStalledSince(since: MonotonicMs): boolean {
    const now = this.#now();
    this.#suspectCallsLeft = SUSPECT_CALLS;
    this.#speedUp(now);
    const msMin = Math.max(this.#stallMs, (now - since) / CALL_TO_STALL_RATIO_MAX);
    // After a stall, this method may run before the overdue tick, so it also checks the time since the last tick.
    if (now - this.#lastTick - this.#tickMs > msMin) return true;
    for (const { endedAt, ms } of this.#stalls) if (endedAt >= since && ms > msMin) return true;
    return false;
  }

  #speedUp(now: MonotonicMs): void {
    this.#fastUntil = now + FAST_FOR_MS;
    if (this.#tickMs === FAST_TICK_MS) return;
    this.#recordLateness(now);
    this.#restart(FAST_TICK_MS, now);
  }

  #restart(tickMs: DurationMs, now: MonotonicMs): void {
    if (this.#isStopped) return;
    this.#poller.stop();
    this.#poller.start(tickMs);
    this.#tickMs = tickMs;
    this.#lastTick = now;
  }

  #tick(): void {
    const now = this.#now();
    this.#recordLateness(now);
    this.#lastTick = now;
    if (now < this.#fastUntil) return;
    if (now - this.#lastCall >= this.#runsForMs) this.#pause();
    else if (this.#tickMs === FAST_TICK_MS) this.#restart(SLOW_TICK_MS, now);
  }

  #recordLateness(now: MonotonicMs): void {
    const ms = now - this.#lastTick - this.#tickMs;
    if (ms <= this.#stallMs) return;
    if (this.#stalls.push({ endedAt: now, ms }) > STALLS_KEPT) this.#stalls.shift();
    this.stallCount += 1;
  }
}
