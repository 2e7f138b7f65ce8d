/** Reports what a Redis outage or a missing voter means for the limits, for `weir status` and the console. */

import { formatCount } from '../../core/format-count.ts';
import type { ServiceProblem } from '../../core/problem-kinds.ts';
import type { RuleSet } from '../../core/rules/rule-set.ts';
import { isConcurrencyWindow } from '../../core/rules/window.ts';
import { FAILURE_MODES, type FailureMode } from '../../core/verdict/failure-mode.ts';
import type { ReplicaReport } from '../replica/live.ts';

const EFFECTS: Readonly<Record<FailureMode, string>> = {
  local: 'enforced approximately, in the memory of the replicas',
  open: 'not enforced, so requests are allowed',
  closed: 'failing closed, so requests are rejected',
  error: "returning errors, so Envoy's failure_mode_deny decides",
};

/** With several processes, none knows how many requests are in flight (degrade.ts). */
const CONCURRENCY_EFFECT = 'not enforced, unless Weir runs as a single process';

/**
 * Returns one notice per failure mode in use. Leased limits are left out, because they do not need Redis. So are limits in
 * shadow mode, unless they return errors.
 */
export function buildOutageNotices(
  ruleSet: RuleSet | null,
  canSeeDomain: (domain: string) => boolean,
): ServiceProblem[] {
  const counts = { local: 0, open: 0, closed: 0, error: 0, concurrent: 0 };
  for (const { domain, rules } of ruleSet?.domains.values() ?? []) {
    if (!canSeeDomain(domain)) continue;
    for (const { limit, tally, shadowMode } of rules) {
      const mode = limit.failureMode;
      if (tally === null || limit.isLeased || (shadowMode && mode !== 'error')) continue;
      // A limit of 0 rejects without any count.
      const hasSlots = isConcurrencyWindow(limit.window) && limit.capacity > 0;
      counts[mode === 'local' && hasSlots ? 'concurrent' : mode] += 1;
    }
  }
  const groups = [
    ...FAILURE_MODES.map((mode) => [counts[mode], 'limit', EFFECTS[mode], mode] as const),
    [counts.concurrent, 'concurrency limit', CONCURRENCY_EFFECT, 'local'] as const,
  ];
  return groups
    .filter(([count]) => count > 0)
    .map(([count, noun, effect, mode]) => ({
      text: `without Redis, ${formatCount(count, noun)} ${count === 1 ? 'is' : 'are'} ${effect} (mode ${mode})`,
      kind: 'redis_unavailable',
    }));
}

/**
 * Reports each voter list (QUOTA_PEERS) that names a voter which is down, has another list, or has no Raft role. A
 * replica in a quota group is named after its node ID.
 */
export function buildVoterNotices(reports: readonly ReplicaReport[]): ServiceProblem[] {
  const lists = new Set(reports.flatMap(({ voters }) => voters.join() || []));
  return [...lists].flatMap((list) => {
    const working = reports.filter(({ role, voters }) => role !== '' && voters.join() === list);
    const ids = list.split(',');
    const missing = ids.filter((id) => !working.some(({ name }) => name === id));
    if (missing.length === 0) return [];
    const text = `only ${ids.length - missing.length} of ${ids.length} quota voters work: check ${missing.join(', ')}`;
    const scope =
      lists.size > 1 ? `. Replicas disagree on QUOTA_PEERS, and this count is for ${list}` : '';
    return [{ text: `${text}${scope}`, kind: 'voter_missing' }];
  });
}
