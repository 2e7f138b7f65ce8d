/** Reports load shedding by its effect: the share of calls that got no decision. */
import type { ProblemSource } from '../../core/problem-kinds.ts';
import { RecentIncrease } from '../../core/recent-increase.ts';
import type { DurationMs, MonotonicMs } from '../../core/time.ts';

const WINDOW_MS: DurationMs = 60_000;
/** The alert WeirOverloaded has the same threshold. */
const SHED_RATIO_MAX = 0.01;

/** `readTotals` counts since the start of the process, and its `calls` include the shed ones. */
export function watchShedding(
  readTotals: () => { readonly calls: number; readonly shed: number },
  now: () => MonotonicMs,
): ProblemSource {
  const recentCalls = new RecentIncrease(WINDOW_MS);
  const recentShed = new RecentIncrease(WINDOW_MS);
  return () => {
    const totals = readTotals();
    const at = now();
    const shed = recentShed.update(totals.shed, at);
    const calls = recentCalls.update(totals.calls, at);
    if (shed <= SHED_RATIO_MAX * calls) return [];
    const text = `${Math.round((100 * shed) / calls)}% of the calls in the last minute were shed, and got no decision: add replicas`;
    return [{ kind: 'overloaded', text }];
  };
}
