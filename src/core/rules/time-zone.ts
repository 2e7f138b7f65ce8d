/**
 * Converts between UTC and local time with the runtime's time zone data. A local time is a timestamp with the UTC
 * offset added, so the UTC calendar code works for every zone. A conversion takes microseconds, so do it once per
 * window, never per request.
 */
import type { DurationMs, WallMs } from '../time.ts';

const SECOND_MS = 1000;
/** Every UTC offset is smaller than this. */
const DAY_MS = 86_400_000;
/** Matches the end of `12/24/2026, GMT+05:30`. */
const OFFSET_PATTERN = /([+-])(\d\d):(\d\d)(?::(\d\d))?$/;

export class TimeZone {
  readonly #format: Intl.DateTimeFormat;

  /** `name` must pass `isTimeZone`. */
  constructor(name: string) {
    this.#format = new Intl.DateTimeFormat('en', { timeZone: name, timeZoneName: 'longOffset' });
  }

  toLocal(now: WallMs): WallMs {
    return now + this.#findOffset(now);
  }

  #findOffset(now: WallMs): DurationMs {
    const [, sign, hours, minutes, seconds = 0] =
      OFFSET_PATTERN.exec(this.#format.format(now)) ?? [];
    if (sign === undefined) return 0;
    const offset = Number(hours) * 3600 + Number(minutes) * 60 + Number(seconds);
    return (sign === '-' ? -offset : offset) * SECOND_MS;
  }

  /**
   * Returns the first second at which the local time is `local` or later. `local` may not exist: if daylight saving
   * time starts at midnight, that day starts at 01:00.
   */
  toInstant(local: WallMs): WallMs {
    const [byEarlierOffset, byLaterOffset] = [
      local - this.#findOffset(local - DAY_MS),
      local - this.#findOffset(local + DAY_MS),
    ];
    if (byEarlierOffset === byLaterOffset) return byEarlierOffset;
    // The offset changes around this time, so use a binary search.
    let [low, high] = [
      Math.min(byEarlierOffset, byLaterOffset) - SECOND_MS,
      Math.max(byEarlierOffset, byLaterOffset),
    ];
    while (high - low > SECOND_MS) {
      const middle = low + Math.floor((high - low) / 2 / SECOND_MS) * SECOND_MS;
      if (this.toLocal(middle) < local) low = middle;
      else high = middle;
    }
    return high;
  }
}

/**
 * Caches valid names in lowercase, because validation takes 0.1 ms and runs for each rule. The cache is bounded,
 * because there are only about 600 zones.
 */
const VALID_ZONES = new Set<string>();

/** Names are case-insensitive. Offsets such as `+02:00` are rejected, because not every runtime supports them. */
export function isTimeZone(name: string): boolean {
  if (!/^[a-z][\w+/-]*$/i.test(name)) return false;
  const lowercase = name.toLowerCase();
  if (VALID_ZONES.has(lowercase)) return true;
  try {
    // This throws for an unknown zone.
    new Intl.DateTimeFormat('en', { timeZone: name }).resolvedOptions();
  } catch {
    return false;
  }
  VALID_ZONES.add(lowercase);
  return true;
}
