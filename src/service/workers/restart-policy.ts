/**
 * Decides when to replace a worker that exited. After too many crashes the supervisor exits, so that Kubernetes or
 * systemd sees the failure.
 */
import type { DurationMs, MonotonicMs } from '../../core/time.ts';

/** The restart delay doubles with each crash in the last CRASH_WINDOW_MS. */
const RESTART_DELAY_MS_MIN = 100;
export const RESTART_DELAY_MS_MAX = 2000;
/** The crashes tolerated within CRASH_WINDOW_MS across all workers. The constructor raises this for many workers. */
const CRASHES_MAX = 10;
const CRASH_WINDOW_MS = 60_000;

export class RestartPolicy {
  readonly #crashesMax: number;
  /** Exit times within the window, bounded by #crashesMax. */
  #exitTimes: MonotonicMs[] = [];

  constructor(workers: number) {
    this.#crashesMax = Math.max(CRASHES_MAX, 2 * workers);
  }

  /** Records an exit and returns the restart delay, or null to give up. */
  recordExit(now: MonotonicMs): DurationMs | null {
    this.#exitTimes = this.#exitTimes.filter((exitedAt) => now - exitedAt < CRASH_WINDOW_MS);
    this.#exitTimes.push(now);
    const { length } = this.#exitTimes;
    if (length > this.#crashesMax) return null;
    return Math.min(RESTART_DELAY_MS_MIN * 2 ** (length - 1), RESTART_DELAY_MS_MAX);
  }

  get summary(): string {
    return `${this.#exitTimes.length} workers exited within ${CRASH_WINDOW_MS / 1000} s`;
  }
}
