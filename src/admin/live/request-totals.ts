/**
 * Keeps the fleet's requests in the traffic history, for the console's charts. A sum of the limits' histories would count
 * a request once for each limit that it matches.
 */
import { createCounts } from '../../core/counting/limit-history.ts';
import type { RuleSet } from '../../core/rules/rule-set.ts';
import type { Totals } from '../../telemetry/telemetry.ts';
import type { FleetName, RecordedCounts } from '../judge/traffic-history.ts';

type Counts = Pick<Totals, 'requests' | 'rejected'>;

export function nameRequestTotals(rules: RuleSet | null): FleetName {
  return { firstDomain: [...(rules?.domains.keys() ?? [])].sort()[0] ?? '' };
}

/** Returns the requests between two readings of the totals. */
export function countRequests(
  before: Counts,
  after: Counts,
  rules: RuleSet | null,
): (FleetName & RecordedCounts)[] {
  const [requests, rejected] = [after.requests - before.requests, after.rejected - before.rejected];
  if (requests === 0) return [];
  const counts = { ...createCounts(), allowed: requests - rejected, rejected };
  return [{ ...nameRequestTotals(rules), window: '', counts, histogram: [] }];
}
