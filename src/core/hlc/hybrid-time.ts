/**
 * A hybrid logical clock timestamp: 48 bits of wall clock milliseconds and a 16-bit counter. It is two numbers so that
 * hot paths need no BigInt.
 */
import type { WallMs } from '../time.ts';

export interface HybridTime {
  /** An integer from 0 to WALL_MS_MAX. */
  readonly wallMs: WallMs;
  /** An integer from 0 to COUNTER_MAX. */
  readonly counter: number;
}

/** The latest representable time, in the year 10889. */
export const WALL_MS_MAX = 2 ** 48 - 1;
export const COUNTER_MAX = 2 ** 16 - 1;
/** Earlier than every other timestamp. A new clock starts here. */
export const NO_TIME: HybridTime = { wallMs: 0, counter: 0 };

const TIME_PATTERN = /^([0-9a-f]{12})\.([0-9a-f]{4})$/;

/** Returns a negative number if `a` is earlier. */
export function compareTimes(a: HybridTime, b: HybridTime): number {
  return a.wallMs - b.wallMs || a.counter - b.counter;
}

/** Formats as fixed-width hexadecimal, such as `019ab3c4d5e6.0007`, so that the strings sort chronologically. */
export function formatHybridTime({ wallMs, counter }: HybridTime): string {
  return `${wallMs.toString(16).padStart(12, '0')}.${counter.toString(16).padStart(4, '0')}`;
}

/** The inverse of `formatHybridTime`. Returns null for any other text. */
export function parseHybridTime(text: string): HybridTime | null {
  const [, wall, counter] = TIME_PATTERN.exec(text) ?? [];
  if (wall === undefined || counter === undefined) return null;
  return { wallMs: Number.parseInt(wall, 16), counter: Number.parseInt(counter, 16) };
}

/** Validates a timestamp received from another process. */
export function isValidTime({ wallMs, counter }: HybridTime): boolean {
  return isWithin(wallMs, WALL_MS_MAX) && isWithin(counter, COUNTER_MAX);
}

function isWithin(value: number, max: number): boolean {
  return Number.isInteger(value) && value >= 0 && value <= max;
}
