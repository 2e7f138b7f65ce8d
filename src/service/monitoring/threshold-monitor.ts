/**
 * Records metrics and events for two options of a limit. `warn_near` reports counters that approach the limit.
 * `suggest` tries several candidate limits and reports how many counters would exceed each.
 */
import {
  type CandidateCounts,
  mergeCandidateCounts,
} from '../../core/counting/candidate-counts.ts';
import type { AbuseMonitor } from '../../core/events/abuse-monitor.ts';
import { formatInstant } from '../../core/rules/civil-month.ts';
import { formatRuleLimit } from '../../core/rules/format-rule-limit.ts';
import type { ValueHasher } from '../../core/rules/key-format.ts';
import { formatDescriptor } from '../../core/rules/parse-descriptor.ts';
import { getPrintableValue } from '../../core/rules/request.ts';
import type { Rule } from '../../core/rules/rule.ts';
import type { ThresholdMonitor } from '../../limiter/warnings/thresholds.ts';
import type { Telemetry } from '../../telemetry/telemetry.ts';

/** The maximum number of limits that get these metrics. Each limit adds about a dozen series. */
const LIMITS_MAX = 200;

interface ThresholdCounts extends CandidateCounts {
  readonly exceeded: number[];
  near: number;
}

/** `abuse` records the near-limit events. It is null if events are disabled. */
export function createThresholdMonitor(
  telemetry: Pick<Telemetry, 'register'>,
  abuse: Pick<AbuseMonitor, 'recordNearLimit'> | null,
  hashValue: ValueHasher | null = null,
): ThresholdMonitor {
  const byRule = new WeakMap<Rule, ThresholdCounts | null>();
  /** Keyed by domain, rule path and limit, so that the counts survive a reload. */
  const byName = new Map<string, ThresholdCounts>();
  const getOrCreateCounts = (domain: string, rule: Rule): ThresholdCounts | null => {
    const known = byRule.get(rule);
    if (known !== undefined) return known;
    const limit = formatRuleLimit(rule);
    const name = JSON.stringify([domain, rule.path, limit]);
    const candidates = rule.thresholds?.candidateLimits ?? [];
    const exceeded = candidates.map(() => 0);
    const created = { domain, rule: rule.path, limit, candidates, exceeded, near: 0 };
    let counts = byName.get(name) ?? (byName.size < LIMITS_MAX ? created : null);
    // A reload can add `suggest`, or change the number from which a plan's candidates derive.
    if (counts !== null && String(counts.candidates) !== String(candidates))
      counts = { ...created, near: counts.near };
    if (counts !== null) byName.set(name, counts);
    byRule.set(rule, counts);
    return counts;
  };
  telemetry.register('weir_limit_near_total', () =>
    [...byName.values()].map(({ domain, rule, limit, near }) => {
      return { labels: { domain, rule, limit }, value: near };
    }),
  );
  telemetry.register('weir_limit_beyond_total', () =>
    [...byName.values()].flatMap(({ domain, rule, limit, candidates, exceeded }) =>
      candidates.map((candidate, index) => {
        const labels = { domain, rule, limit, number: String(candidate) };
        return { labels, value: exceeded[index] ?? 0 };
      }),
    ),
  );
  return {
    listCandidateCounts: () =>
      mergeCandidateCounts([...byName.values()].filter(({ candidates }) => candidates.length > 0)),
    recordNearLimit: (domain, check, { entries, count, resetsAt }) => {
      const counts = getOrCreateCounts(domain, check.rule as Rule);
      if (counts !== null) counts.near += 1;
      const shown = entries.map((entry) => ({
        key: entry.key,
        value: (hashValue ?? String)(getPrintableValue(entry)),
      }));
      abuse?.recordNearLimit(domain, check, {
        descriptor: formatDescriptor(shown),
        limitName: check.rule?.name ?? '',
        count,
        resetsAt: formatInstant(resetsAt),
      });
    },
    counted: (domain, { rule, before, after }) => {
      const { candidates = [], exceeded = [] } = getOrCreateCounts(domain, rule as Rule) ?? {};
      for (const [index, candidate] of candidates.entries()) {
        if (before <= candidate && after > candidate) exceeded[index] = (exceeded[index] ?? 0) + 1;
      }
    },
  };
}
