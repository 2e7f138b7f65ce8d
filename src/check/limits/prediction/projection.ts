/**
 * Estimates what a client does beyond the observation, which matters if its limit remembers hits for longer. A client
 * may leave at any moment, so there are two estimates: `low` continues only the traffic that is known to last, and
 * `high` also the traffic that may last.
 */
import type { Limit } from '../../../core/rules/limit.ts';
import type { DurationMs } from '../../../core/time.ts';
import { SLICES } from '../../../counters/memory/sliding-window.ts';
import { computeDrainMs } from '../../../counters/memory/token-bucket.ts';
import type { StoredCount } from './traffic.ts';

export type Bound = 'low' | 'high';

/** The observed calls on one counter. */
export interface Activity {
  readonly limit: Limit;
  /** At the first call. Absent if the active limits do not have this counter. */
  readonly stored: StoredCount | undefined;
  /** The counter belongs to a fixed value, such as a route, and not to a visitor. */
  readonly isShared: boolean;
  readonly firstMs: DurationMs;
  readonly lastMs: DurationMs;
  readonly requests: number;
  readonly hits: number;
  readonly isEvenlyPaced: boolean;
}

/** Traffic changes with the time of day, so the observed rate stands for at most this long. */
const STEADY_MS = 3_600_000;
/** A client is known to last once it has been active for this share of the time in question. */
const EVIDENCE_SHARE = 1 / 6;
/** Calls span the observation if they cover this share of it, as a burst that comes twice does. */
const SPAN_SHARE_MIN = 0.45;
/** A client is no newcomer if its stored count amounts to its observed rate over this share of the window so far. */
const ACTIVE_SHARE_MIN = 0.75;
/** A client that is silent for this many of its usual intervals has arrived or left. By chance, that has odds of 0.5%. */
const SILENT_INTERVALS = 6;
/** If a smaller share of a limit's requests comes from clients that arrive or leave, its clients are the same ones. */
const TURNOVER_MAX = 0.02;

/** Returns for how long a hit can affect later requests. */
export function computeMemoryMs({ window }: Limit): DurationMs {
  return window.meter?.algorithm === 'token_bucket' ? computeDrainMs(window) : window.lengthMs;
}

/** Returns the hits per millisecond that the limit allows in the long run, lockouts aside. */
export function computeSustainedRate({ window, capacity }: Limit): number {
  const { meter, lengthMs } = window;
  if (meter?.algorithm === 'token_bucket') return meter.requests / lengthMs;
  return (meter === null ? capacity : (capacity * SLICES) / (SLICES + 1)) / lengthMs;
}

/** Returns the number of one limit's counters if hardly any client arrives or leaves, and otherwise 0. */
export function countRegulars(activities: readonly Activity[], durationMs: DurationMs): number {
  let [all, passing] = [0, 0];
  for (const { firstMs, lastMs, requests } of activities) {
    const intervalMs = (lastMs - firstMs) / Math.max(1, requests - 1);
    const silentMs = Math.max(firstMs, durationMs - lastMs);
    all += requests;
    if (silentMs > Math.max(SILENT_INTERVALS * intervalMs, durationMs / 10)) passing += requests;
  }
  return passing <= TURNOVER_MAX * all ? activities.length : 0;
}

/**
 * Returns the counter's lasting rate as a multiple of the observed one, or 0 if only the observed calls count.
 * `regulars` is the result of `countRegulars`.
 */
export function projectRate(
  activity: Activity,
  regulars: number,
  durationMs: DurationMs,
  bound: Bound,
): number {
  const { limit, stored, isShared, firstMs, lastMs, hits } = activity;
  if (hits <= 0) return 0;
  const rate = hits / durationMs;
  const horizonMs = Math.max(computeMemoryMs(limit), limit.lockoutMs);
  const isSpanning = lastMs - firstMs >= SPAN_SHARE_MIN * durationMs;
  const historyMs = computeHistoryMs(activity, durationMs);
  const used = historyMs > 0 ? (stored?.used ?? 0) : 0;
  const activeMs = Math.min(used / rate, historyMs) + durationMs;
  // That no client leaves is evidence about all of them, but only for the near future.
  const evidenceMs = activeMs * (horizonMs > STEADY_MS ? 1 : Math.max(1, regulars));
  const isRegular = regulars > 0 || activeMs >= ACTIVE_SHARE_MIN * (historyMs + durationMs);
  const isLasting =
    isSpanning && (isShared || (isRegular && evidenceMs >= EVIDENCE_SHARE * horizonMs));
  if (isLasting && horizonMs <= STEADY_MS) return 1;
  // The stored count gives the average rate, which includes the time before a visitor arrived.
  const average = (used + hits) / (historyMs + durationMs) / rate;
  if (bound === 'low') return isLasting ? Math.min(1, average) : 0;
  const mayLast = isLasting || isShared || (isSpanning && (regulars > 0 || historyMs === 0));
  return Math.max(Number(mayLast), used > 0 ? average : 0);
}

/** Whether the observed rate is above what the limit sustains by more than chance explains (two standard deviations). */
export function isClearlyOver(
  { limit, requests, hits, isEvenlyPaced }: Activity,
  durationMs: DurationMs,
): boolean {
  const sustained = (computeSustainedRate(limit) * durationMs * requests) / hits;
  return requests > sustained + (isEvenlyPaced ? 0 : 2 * Math.sqrt(sustained));
}

/** Returns the time that the stored count covers, or 0 if the count says nothing about the client's past rate. */
function computeHistoryMs({ limit, stored }: Activity, durationMs: DurationMs): DurationMs {
  const { meter, lengthMs } = limit.window;
  if (stored?.used === undefined || stored.isLockedOut || lengthMs <= durationMs) return 0;
  if (meter === null) return Math.max(0, lengthMs - stored.resetMs);
  return meter.algorithm === 'sliding_window' ? lengthMs : 0;
}

/**
 * Whether a replay starts from the stored count. For lasting traffic on a window of up to an hour it does not, so that
 * the result is the average over a whole window, whichever second it is now.
 */
export function startsFromStoredCount(
  { limit, stored }: Activity,
  isProjected: boolean,
  durationMs: DurationMs,
): boolean {
  const memoryMs = computeMemoryMs(limit);
  if (memoryMs <= durationMs) return false;
  if (!isProjected) return true;
  // The stored hits of a metered counter expire while it is in use, which a replay cannot reproduce.
  return memoryMs > STEADY_MS && (!limit.window.isMetered || (stored?.used ?? 0) > limit.capacity);
}
