/**
 * Tells cheaply whether a limit may be doing harm. Most limits that reject requests reject very few, and only the others
 * need a fresh copy of the fleet's history. The thresholds are well below the judge's, so the copy is fresh in time.
 */
import {
  findStart,
  JUDGED_MINUTES,
  type LimitHistory,
  MINUTE_MS,
  type TrafficCounts,
} from '../../core/counting/limit-history.ts';
import type { WallMs } from '../../core/time.ts';
import { HARM_RATIO, REQUESTS_MIN } from './facts.ts';

const SUSPECT_RATIO = HARM_RATIO / 2;
const FLEET_REJECTIONS_MIN = REQUESTS_MIN / 3;
/** On a sparse limit, a single rejection is a large part of one replica's requests. */
const OWN_REJECTIONS_MIN = 3;

/** Whether one replica's unreported counts of a minute cannot wait for its end. */
export function mayBeginHarm(counts: TrafficCounts): boolean {
  const { allowed, rejected, newlyRejected, blocked } = counts;
  // A change and blocks are judged within the minute, on what may be one request from each of many replicas.
  const isEnough = rejected >= OWN_REJECTIONS_MIN || newlyRejected + blocked > 0;
  return isEnough && rejected > SUSPECT_RATIO * (allowed + rejected);
}

/** Whether the limit has rejected much since the start of any minute that the judge looks at. */
export function mayDoHarm({ minutes }: LimitHistory, now: WallMs): boolean {
  const fromMs = findStart(now, MINUTE_MS) - JUDGED_MINUTES * MINUTE_MS;
  let [requests, rejected, readings, percents] = [0, 0, 0, 0];
  for (const row of minutes.toReversed()) {
    if (row.startMs < fromMs) break;
    requests += row.allowed + row.rejected;
    rejected += row.rejected;
    readings += row.readings;
    percents += row.rejectedPercents;
    // The judge weighs a shared counter's rejections by time instead of by requests.
    const ratio = Math.max(rejected / requests, percents / 100 / Math.max(1, readings));
    if (rejected >= FLEET_REJECTIONS_MIN && ratio > SUSPECT_RATIO) return true;
  }
  return false;
}
