/** Throttles repeats of each log message. The next line that is written reports how many were suppressed. */
import type { WallMs } from '../core/time.ts';

/** How often one message can be written per second: enough to show a burst without filling a disk. */
export const MESSAGES_PER_SECOND_MAX = 10;
/** How many different messages are tracked. Messages are constants, so this cap is rarely reached. */
const DISTINCT_MESSAGES_MAX = 256;
const WINDOW_MS = 1000;
/** Messages beyond DISTINCT_MESSAGES_MAX are throttled together under this key. */
const OVERFLOW_KEY = '';

interface MessageWindow {
  startMs: WallMs;
  written: number;
  suppressed: number;
}

export class RepeatGuard {
  readonly #windows = new Map<string, MessageWindow>();
  suppressedCount = 0;

  /** Returns -1 if the message must be suppressed. Otherwise, returns the repeats suppressed since its last line. */
  record(message: string, now: WallMs): number {
    const window = this.#findWindow(message, now);
    if (now - window.startMs >= WINDOW_MS || now < window.startMs) {
      window.startMs = now;
      window.written = 0;
    }
    if (window.written >= MESSAGES_PER_SECOND_MAX) {
      window.suppressed += 1;
      this.suppressedCount += 1;
      return -1;
    }
    window.written += 1;
    const { suppressed } = window;
    window.suppressed = 0;
    return suppressed;
  }

  /** Returns and resets the suppression counts that no later line has reported. */
  takeUnreported(): [message: string, suppressed: number][] {
    const unreported: [string, number][] = [];
    for (const [message, window] of this.#windows) {
      if (window.suppressed > 0) unreported.push([message, window.suppressed]);
      window.suppressed = 0;
    }
    return unreported;
  }

  #findWindow(message: string, now: WallMs): MessageWindow {
    const known = this.#windows.get(message);
    if (known !== undefined) return known;
    if (this.#windows.size >= DISTINCT_MESSAGES_MAX) this.#evictIdle(now);
    const key = this.#windows.size >= DISTINCT_MESSAGES_MAX ? OVERFLOW_KEY : message;
    const shared = this.#windows.get(key);
    if (shared !== undefined) return shared;
    const window = { startMs: now, written: 0, suppressed: 0 };
    this.#windows.set(key, window);
    return window;
  }

  /** Removes expired windows. A window stays until its count of suppressed messages has been logged. */
  #evictIdle(now: WallMs): void {
    for (const [message, window] of this.#windows) {
      if (now - window.startMs >= WINDOW_MS && window.suppressed === 0)
        this.#windows.delete(message);
    }
  }
}
