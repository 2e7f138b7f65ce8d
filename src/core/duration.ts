/** Parses durations. Settings, limits files and limit tests each accept their own subset of the syntax. */
import type { DurationMs } from './time.ts';

/** As in Go, `µs` may be written with the micro sign or the Greek letter mu. */
const UNIT_MS: Readonly<Record<string, DurationMs>> = {
  ns: 1e-6,
  us: 1e-3,
  '\u00b5s': 1e-3,
  '\u03bcs': 1e-3,
  ms: 1,
  s: 1000,
  m: 60_000,
  h: 3_600_000,
  d: 86_400_000,
};

const TERM = /(\d+\.?\d*|\.\d+) ?(ns|us|\u00b5s|\u03bcs|ms|s|m|h|d)/g;

/**
 * Adds up the terms of a duration such as `1m30s`. Returns null unless `text` matches `syntax`. `syntax` must be
 * anchored. It may allow only a leading sign and numbers with units from UNIT_MS.
 */
export function parseDuration(text: string, syntax: RegExp): DurationMs | null {
  if (!syntax.test(text)) return null;
  let sum = 0;
  for (const [, number, unit] of text.matchAll(TERM)) {
    sum += Number(number) * (UNIT_MS[unit as string] as number);
  }
  return text.startsWith('-') ? -sum : sum;
}
