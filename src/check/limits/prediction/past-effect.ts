/**
 * Counts what a tightened limit would have rejected in the hours of the traffic history. A fixed window rejects a request
 * exactly if the count that it reaches is above the limit, so the history settles every lower number. For other edits
 * it gives only bounds.
 */
import { countAbove } from '../../../core/counting/count-histogram.ts';
import {
  DAY_MS,
  findStart,
  HOUR_MS,
  type HourTraffic,
} from '../../../core/counting/limit-history.ts';
import { hasSharedCounter } from '../../../core/counting/shared-counter.ts';
import { formatLimitName } from '../../../core/rules/limit-name.ts';
import type { Rule } from '../../../core/rules/rule.ts';
import type { DurationMs, WallMs } from '../../../core/time.ts';
import type { TightenedLimit } from './changed-rules.ts';
import { type Range, toRange } from './predict.ts';
import { computeMemoryMs, computeSustainedRate } from './projection.ts';

/** Part of the JSON output of `weir diff`. Times are in RFC 3339. */
export interface PastEffect {
  readonly domain: string;
  /** The limit's path. */
  readonly rule: string;
  readonly name: string;
  readonly since: string;
  /** Otherwise the limit may reject more than the history shows, so the history can fail the edit, but not pass it. */
  readonly isConclusive: boolean;
  readonly day: PastPeriod;
  /** Those with at least REQUESTS_MIN requests, oldest first. */
  readonly hours: readonly PastPeriod[];
}

export interface PastPeriod {
  readonly start: string;
  readonly end: string;
  readonly requests: number;
  readonly newlyRejected: Range;
}

/** `RecordedLimit` in traffic.proto documents the fields. */
export interface Recording {
  readonly sinceMs: WallMs;
  readonly nowMs: WallMs;
  readonly hours: readonly Omit<HourTraffic, 'window'>[];
}

/** A share of fewer requests is mostly chance. */
const REQUESTS_MIN = 100;
/** A sliding window does not count what it rejects, so a steady client with twice the limit loses only 50%. */
const SLIDING_LOSSES = [0.1, 0.2, 0.3, 0.4, 0.5, 0.6, 0.7, 0.8, 0.9, 0.999];

export function computePastEffect(limit: TightenedLimit, recording: Recording): PastEffect {
  const { domain, after } = limit;
  const { sinceMs, nowMs } = recording;
  const hours = recording.hours.map((hour) => {
    const [startMs, endMs] = [
      Math.max(hour.startMs, sinceMs),
      Math.min(hour.startMs + HOUR_MS, nowMs),
    ];
    const counted = countAbove(hour.counts, -1);
    return {
      ...hour,
      startMs,
      endMs,
      counted,
      ...countNewRejections(limit, hour, endMs - startMs),
    };
  });
  const sum = (some: typeof hours, field: 'requests' | 'counted' | 'low' | 'high'): number =>
    some.reduce((total, hour) => total + hour[field], 0);
  const toPeriod = (some: typeof hours, startMs: WallMs, endMs: WallMs): PastPeriod => {
    const requests = sum(some, 'requests');
    return {
      start: new Date(startMs).toISOString(),
      end: new Date(endMs).toISOString(),
      requests,
      newlyRejected: toRange(
        sum(some, 'low') / (requests || 1),
        sum(some, 'high') / (requests || 1),
      ),
    };
  };
  const dayStartMs = Math.max(sinceMs, findStart(nowMs - DAY_MS, HOUR_MS));
  const day = hours.filter(({ startMs }) => startMs >= dayStartMs);
  const recordedMs = nowMs - sinceMs;
  return {
    domain,
    rule: after.path,
    name: formatLimitName(after),
    since: new Date(Math.min(dayStartMs, hours[0]?.startMs ?? nowMs)).toISOString(),
    isConclusive:
      isBounded(limit) &&
      // Counts peak at the end of a window.
      computeMemoryMs(after.limit) <= Math.min(recordedMs, DAY_MS) &&
      sum(hours, 'counted') >= (recordedMs >= DAY_MS ? 1 : REQUESTS_MIN),
    day: toPeriod(day, dayStartMs, nowMs),
    hours: hours
      .filter(({ requests }) => requests >= REQUESTS_MIN)
      .map((hour) => toPeriod([hour], hour.startMs, hour.endMs)),
  };
}

/** Returns the day or hour with the highest share at that end of its range. Of equal ones, it is the busiest hour. */
export function findWorstPeriod({ day, hours }: PastEffect, end: keyof Range): PastPeriod {
  const parts = hours.filter((hour) => hour.start !== day.start || hour.end !== day.end);
  const periods = [...parts.sort((a, b) => b.requests - a.requests), day];
  return periods.reduce((a, b) => (b.newlyRejected[end] > a.newlyRejected[end] ? b : a));
}

/** Whether the new limit would reject only requests that reached a count above it. A lockout rejects others too. */
function isBounded({ after, isOnlyResized }: TightenedLimit): boolean {
  return isOnlyResized && after.limit.lockoutMs === 0 && getAlgorithm(after) !== 'token_bucket';
}

function getAlgorithm({ limit }: Rule): string {
  return limit.window.meter?.algorithm ?? 'fixed_window';
}

/** Returns the least and the most requests that the old limit allows and the new one rejects. */
function countNewRejections(
  limit: TightenedLimit,
  { requests, counts, capped, cappedAt }: Recording['hours'][number],
  durationMs: DurationMs,
): Range {
  const { before, after, isOnlyResized } = limit;
  const { capacity } = after.limit;
  const isEnforced = !before.shadowMode;
  // A metered counter stops at its limit, so counts above that limit are an artifact of interpolation.
  const isStopped = before.limit.window.isMetered && cappedAt === before.limit.capacity;
  const rejected = isEnforced && !isStopped ? countAbove(counts, before.limit.capacity) : 0;
  const countOver = (count: number): number => Math.max(0, countAbove(counts, count) - rejected);
  const over = countOver(capacity);
  const slidingLosses = SLIDING_LOSSES.map((loss) => countOver(capacity / (1 - loss)));
  const byCounts = {
    fixed_window: over,
    sliding_window: slidingLosses.reduce((total, count) => total + count) / slidingLosses.length,
  }[getAlgorithm(after)];
  // Whatever its window and algorithm, a single counter allows no more than this.
  const allowedMax = capacity + computeSustainedRate(after.limit) * durationMs;
  const byTotals = hasSharedCounter(after) ? countAbove(counts, -1) - rejected - allowedMax : 0;
  // The old limit would allow some capped requests, if a lower number capped them or if it is in shadow mode.
  const unknown = isEnforced && cappedAt >= before.limit.capacity ? 0 : capped;
  const known = cappedAt >= capacity && !isEnforced && isOnlyResized ? unknown : 0;
  const low = Math.max(0, byTotals, isOnlyResized ? (byCounts ?? 0) : 0) + known;
  return { low, high: isBounded(limit) ? Math.max(low, over + unknown) : requests };
}
