/** Merges the replicas' busiest limits and most rejected keys for `weir top`. */
import { type LimitReport, type ReplicaReport, selectBusiest } from '../replica/live.ts';

const REJECTED_KEYS_SHOWN_MAX = 20;

type RejectedKeyRate = ReplicaReport['refused'][number];

export interface Top {
  readonly limits: readonly LimitReport[];
  readonly limitsTotal: number;
  readonly rejectedKeys: readonly RejectedKeyRate[];
}

export function computeTop(
  reports: readonly ReplicaReport[],
  hasDomain: (domain: string) => boolean,
): Top {
  const isIncluded = (item: { readonly domain: string }): boolean => hasDomain(item.domain);
  const limits = new Map<string, LimitReport>();
  const rejectedKeys = new Map<string, RejectedKeyRate>();
  for (const report of reports) {
    for (const limit of report.limits.filter(isIncluded)) {
      const key = JSON.stringify([limit.domain, limit.rule, limit.name, limit.allows]);
      const existing = limits.get(key);
      limits.set(key, existing === undefined ? limit : mergeLimitReports(existing, limit));
    }
    for (const rejected of report.refused.filter(isIncluded)) {
      const key = JSON.stringify([rejected.domain, rejected.rule, rejected.entries]);
      const known = rejectedKeys.get(key);
      const perSecond = (known?.perSecond ?? 0) + rejected.perSecond;
      rejectedKeys.set(key, { ...known, ...rejected, perSecond });
    }
  }
  return {
    limits: selectBusiest([...limits.values()]),
    limitsTotal: Math.max(0, ...reports.map(({ limitsTotal }) => limitsTotal)),
    rejectedKeys: [...rejectedKeys.values()]
      .toSorted((a, b) => b.perSecond - a.perSecond)
      .slice(0, REJECTED_KEYS_SHOWN_MAX),
  };
}

function mergeLimitReports(first: LimitReport, second: LimitReport): LimitReport {
  return {
    // Only some replicas may have applied an override yet.
    ...second,
    ...first,
    full: Math.max(first.full, second.full),
    hitsPerSecond: first.hitsPerSecond + second.hitsPerSecond,
    refusedPerSecond: first.refusedPerSecond + second.refusedPerSecond,
  };
}
