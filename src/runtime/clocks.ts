/** The real clocks, for modules that take a clock as a dependency. */
import type { DurationMs, MonotonicMs, WallMs } from '../core/time.ts';

export const wallNow = (): WallMs => Date.now();
export const monotonicNow = (): MonotonicMs => performance.now();
/** Returns the total idle time of the event loop. */
export const readIdleMs = (): DurationMs => performance.eventLoopUtilization().idle;

/** Runs `task` after `ms`, and returns a function that cancels it. Does not keep the process alive. */
export function scheduleOnce(ms: DurationMs, task: () => void): () => void {
  const timer = setTimeout(task, ms);
  timer.unref();
  return () => clearTimeout(timer);
}

/**
 * Caches the time until the current event loop callback ends. One socket read or Redis reply can carry 100 calls, and
 * reading the system clock for each call costs 2% of the CPU time. Use this clock only if it is acceptable for all
 * those calls to get the same timestamp.
 */
export class TurnClock<Time = number> {
  readonly #read: () => Time;
  /** Null until the clock is first read in the current callback. */
  #time: Time | null = null;

  constructor(read: () => Time) {
    this.#read = read;
  }

  readonly now = (): Time => {
    if (this.#time !== null) return this.#time;
    const time = this.#read();
    this.#time = time;
    queueMicrotask(this.#reset);
    return time;
  };

  readonly #reset = (): void => {
    this.#time = null;
  };
}
