/**
 * Throttles repeated log lines. A condition (a named, recurring problem) is logged when it starts, when its text
 * changes, and then at growing intervals. A one-day outage produces about 30 lines, at least one in every hour.
 */
import type { DurationMs, MonotonicMs } from './time.ts';

/** The interval doubles after each line. */
const INTERVAL_FIRST_MS: DurationMs = 10_000;
const INTERVAL_MAX_MS: DurationMs = 3_600_000;
/** A condition that has not occurred for this long has ended. */
const QUIET_MS: DurationMs = 600_000;
/**
 * If a condition's text changes, the new text is logged early, but at least this long after the previous line. Only the
 * first TEXTS_MAX texts are logged early, so that an ever-changing text cannot flood the log.
 */
const NEW_TEXT_INTERVAL_MS: DurationMs = 1000;
const TEXTS_MAX = 8;

export interface DueLine {
  /** Occurrences suppressed since the previous line. Logs publish this field name, so it must not change. */
  readonly leftOut: number;
  /** The time since the condition started. */
  readonly elapsedMs: DurationMs;
}

interface Condition {
  readonly since: MonotonicMs;
  lastSeenAt: MonotonicMs;
  lastLoggedAt: MonotonicMs;
  intervalMs: DurationMs;
  leftOut: number;
  readonly texts: Set<string>;
}

/** Keeps one entry per condition name, so the caller must bound the number of names. */
export class LogThrottle {
  readonly #conditions = new Map<string, Condition>();

  get size(): number {
    return this.#conditions.size;
  }

  has(name: string): boolean {
    return this.#conditions.has(name);
  }

  /** Records an occurrence. Returns null if it should not be logged. */
  record(name: string, text: string, now: MonotonicMs): DueLine | null {
    const condition = this.#conditions.get(name);
    if (condition === undefined || now - condition.lastSeenAt >= QUIET_MS) {
      const texts = new Set([text]);
      const intervalMs = INTERVAL_FIRST_MS;
      const created = {
        since: now,
        lastSeenAt: now,
        lastLoggedAt: now,
        intervalMs,
        leftOut: 0,
        texts,
      };
      this.#conditions.set(name, created);
      return { leftOut: condition?.leftOut ?? 0, elapsedMs: 0 };
    }
    condition.lastSeenAt = now;
    const sinceLastLineMs = now - condition.lastLoggedAt;
    const isDue = sinceLastLineMs >= condition.intervalMs;
    const isNewText =
      !condition.texts.has(text) &&
      condition.texts.size < TEXTS_MAX &&
      sinceLastLineMs >= NEW_TEXT_INTERVAL_MS;
    if (!isDue && !isNewText) {
      condition.leftOut += 1;
      return null;
    }
    if (isDue) condition.intervalMs = Math.min(2 * condition.intervalMs, INTERVAL_MAX_MS);
    if (condition.texts.size < TEXTS_MAX) condition.texts.add(text);
    const { leftOut } = condition;
    condition.leftOut = 0;
    condition.lastLoggedAt = now;
    return { leftOut, elapsedMs: now - condition.since };
  }

  /** Forgets the conditions that have ended. */
  forgetQuiet(now: MonotonicMs): void {
    this.forget((name) => now - (this.#conditions.get(name) as Condition).lastSeenAt >= QUIET_MS);
  }

  /** Forgets resolved conditions, so that their next occurrence is logged as a first one. */
  forget(isResolved: (name: string) => boolean): void {
    for (const name of this.#conditions.keys()) if (isResolved(name)) this.#conditions.delete(name);
  }
}
