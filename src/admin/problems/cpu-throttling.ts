/** Reports sustained CPU throttling. Weir's own latency misses most of it, because the calls wait unread in the socket. */
import type { ProblemSource } from '../../core/problem-kinds.ts';
import { RecentIncrease } from '../../core/recent-increase.ts';
import type { MonotonicMs } from '../../core/time.ts';
import { type CpuLimit, countThrottledPeriods } from '../../runtime/cgroup.ts';

const WINDOW_MINUTES = 2;
const WINDOW_MS = WINDOW_MINUTES * 60_000;
/** A full garbage collection, or a CLI command in the same container, stays below this share of the window's periods. */
const THROTTLED_RATIO_MIN = 0.1;

/** Ignores all throttling before this call, because every startup uses the whole quota. */
export function watchCpuThrottling(limit: CpuLimit, now: () => MonotonicMs): ProblemSource {
  const atStart = countThrottledPeriods(limit);
  const recent = new RecentIncrease(WINDOW_MS);
  return () => {
    const periods = recent.update(countThrottledPeriods(limit) - atStart, now());
    // The kernel's `nr_periods` omits idle periods, so it would exaggerate the ratio of a quiet replica.
    const ratio = Math.min(1, (periods * limit.periodMs) / WINDOW_MS);
    if (ratio < THROTTLED_RATIO_MIN) return [];
    const share = `${Math.round(ratio * 100)}% of the last ${WINDOW_MINUTES} minutes`;
    const text = `CPU throttling delayed responses during ${share}: raise or remove the CPU limit`;
    return [{ kind: 'cpu_throttled', text }];
  };
}
