/**
 * Counts dropped costs, and logs a hint if they recur. A cost is a hits_addend above 1. If a cost exceeds the counter's
 * remaining quota, it is dropped: the counter does not increase.
 */
import { watchDroppedCosts } from '../../admin/problems/problem-sources.ts';
import type { ProblemSource } from '../../core/problem-kinds.ts';
import { formatLimitName } from '../../core/rules/limit-name.ts';
import type { Rule } from '../../core/rules/rule.ts';
import type { DurationMs, MonotonicMs } from '../../core/time.ts';
import type { Logger } from '../../telemetry/logger.ts';
import { OTHER } from '../../telemetry/rule-stats-registry.ts';
import type { Telemetry } from '../../telemetry/telemetry.ts';

/** Rules beyond this number share one metric series, with `other` in both labels. */
const SERIES_MAX = 200;
/** So do rules with a longer path. Callers choose the path of a request-supplied limit. */
const PATH_LENGTH_MAX = 4096;
/** An occasional dropped cost is an ordinary rejection, so the hint is logged only after this many. */
const DROPS_PER_HINT_MIN = 10;
const PROBLEMS_MAX = 10;
const HINT_INTERVAL_MS: DurationMs = 3_600_000;

const FAULT = 'Several costs were not counted because they exceeded the remaining quota.';
const HINT =
  `${FAULT} If clients report costs after the work is done, as with LLM completion tokens, add the descriptor entry ` +
  'weir_cost=reported. Otherwise, set `costs: upfront`.';
const HINT_AFTER_CHECK = `${FAULT} The limit gets CHECK calls, so set stream_done_quota_mode: CONSUME on Envoy's filter.`;

interface Series {
  readonly labels: { readonly domain: string; readonly rule: string };
  value: number;
  hasHadCheckCall: boolean;
  valueAtLastHint: number;
  nextHintAt: MonotonicMs;
}

export function createDroppedCostMonitor(
  telemetry: Pick<Telemetry, 'register' | 'addProblemSource'>,
  logger: Pick<Logger, 'warn'>,
  now: () => MonotonicMs,
): (domain: string, rule: Rule) => void {
  const seriesByName = new Map<string, Series>();
  telemetry.register('weir_costs_dropped_total', () => [...seriesByName.values()]);
  const sources: ProblemSource[] = [];
  telemetry.addProblemSource(() => sources.flatMap((source) => source()).slice(0, PROBLEMS_MAX));

  const getOrCreateSeries = (domain: string, rule: string, limit?: Rule): Series => {
    if (rule.length > PATH_LENGTH_MAX) return getOrCreateSeries(OTHER, OTHER);
    const name = `${domain.length}:${domain}${rule}`;
    const known = seriesByName.get(name);
    if (known !== undefined) return known;
    if (seriesByName.size >= SERIES_MAX && (domain !== OTHER || rule !== OTHER))
      return getOrCreateSeries(OTHER, OTHER);
    const series = {
      labels: { domain, rule },
      value: 0,
      hasHadCheckCall: false,
      valueAtLastHint: 0,
      nextHintAt: 0,
    };
    seriesByName.set(name, series);
    const limitName = limit === undefined ? rule : formatLimitName(limit);
    sources.push(watchDroppedCosts(domain, limitName, series));
    return series;
  };

  return (domain, rule) => {
    const series = getOrCreateSeries(domain, rule.descriptorPath, rule);
    series.value += 1;
    series.hasHadCheckCall = rule.tally?.hasHadCheckCall === true;
    const dropped = series.value - series.valueAtLastHint;
    if (dropped < DROPS_PER_HINT_MIN || now() < series.nextHintAt) return;
    series.valueAtLastHint = series.value;
    series.nextHintAt = now() + HINT_INTERVAL_MS;
    logger.warn(series.hasHadCheckCall ? HINT_AFTER_CHECK : HINT, { ...series.labels, dropped });
  };
}
