/**
 * Durations in the syntax of Go's `time.ParseDuration`, which envoyproxy/ratelimit uses: `24h`, `1m30s`, `1.5ms` or
 * `0`.
 */

import { parseDuration } from '../core/duration.ts';
import type { DurationMs } from '../core/time.ts';

/** The longest duration that Go can store in its int64 of nanoseconds. */
const DURATION_MS_MAX = 9_223_372_036_854.775;
const TEXT_LENGTH_MAX = 64;

const GO_SYNTAX = /^[+-]?(?:(?:\d+\.?\d*|\.\d+)(?:ns|us|\u00b5s|\u03bcs|ms|s|m|h))+$/;

/** Returns milliseconds, possibly fractional, or null if the text is invalid. */
export function parseGoDuration(text: string): DurationMs | null {
  if (text.length > TEXT_LENGTH_MAX) return null;
  if (/^[+-]?0$/.test(text)) return 0;
  const ms = parseDuration(text, GO_SYNTAX);
  return ms === null || Math.abs(ms) > DURATION_MS_MAX ? null : ms;
}

/** Formats 90000 as `1m30s` and 0 as `0s`. */
export function formatDuration(ms: DurationMs): string {
  if (ms < 0) return `-${formatDuration(Math.abs(ms))}`;
  if (ms < 1000) return ms === 0 ? '0s' : `${ms}ms`;
  const hours = Math.floor(ms / 3_600_000);
  const minutes = Math.floor((ms % 3_600_000) / 60_000);
  const seconds = (ms % 60_000) / 1000;
  return `${hours > 0 ? `${hours}h` : ''}${minutes > 0 ? `${minutes}m` : ''}${
    seconds > 0 ? `${seconds}s` : ''
  }`;
}
