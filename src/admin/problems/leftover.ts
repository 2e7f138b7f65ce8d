/** Decides whether an override of a whole limit has outlived its cause. */
import {
  HOUR_MS,
  type LimitHistory,
  MINUTE_MS,
  sumMinutes,
} from '../../core/counting/limit-history.ts';
import { convertRequests, measureLimit } from '../../core/limit-size.ts';
import { describeEdit, type LimitsEdit, listAllChanges } from '../../core/limits-edit.ts';
import { applyLimitChange, type LimitChange } from '../../core/rules/overridden-limits.ts';
import type { Rule } from '../../core/rules/rule.ts';
import type { WallMs } from '../../core/time.ts';

export interface OverriddenLimit {
  readonly domain: string;
  /** As the limits file has it. */
  readonly rule: Rule;
  /** The fleet's requests. Null if some of the last hour's may be missing. */
  readonly history: Pick<LimitHistory, 'minutes'> | null;
}

export interface OverrideFacts {
  readonly change: LimitChange;
  readonly setMs: WallMs;
  /** The limits that the override applies to. */
  readonly limits: readonly OverriddenLimit[];
  /** The edits of the override's domains, oldest first. */
  readonly edits: readonly LimitsEdit[];
}

/** Returns why the override is left over, or null if it may still be needed. */
export function findLeftoverCause(facts: OverrideFacts, now: WallMs): string | null {
  const { change, setMs, limits, edits } = facts;
  for (const edit of edits.filter(({ atMs }) => atMs > setMs).reverse()) {
    const paths = new Set(
      limits.flatMap(({ domain, rule }) => (domain === edit.domain ? rule.path : [])),
    );
    // An override that applies to no limit may have lost its limit in this edit.
    const edited = listAllChanges(edit).find(({ rule, name, isAdded }) =>
      limits.length === 0 ? [rule, name].includes(change.rule) : paths.has(rule) && !isAdded,
    );
    if (edited) return `The limit ${describeEdit(edited, edit.atMs)}, after the override was set`;
  }
  if (now - setMs < HOUR_MS || limits.some((limit) => mayBeNeeded(change, limit, now))) return null;
  return 'For an hour, every request would have had the same response without the override';
}

function mayBeNeeded(
  change: LimitChange,
  { rule, history }: OverriddenLimit,
  now: WallMs,
): boolean {
  if (history === null) return true;
  // The oldest minute began over an hour ago.
  const fromMs = now - HOUR_MS - MINUTE_MS + 1;
  const { spared, rejected, deliberate } = sumMinutes(history, fromMs);
  const applied = applyLimitChange(rule, change, 0);
  if (applied.requestsPerUnit < rule.requestsPerUnit) return rejected > deliberate;
  if (spared > 0) return true;
  if (!rule.limit.isLeased && rule.limit.window.meter?.algorithm !== 'token_bucket') return false;
  // A raised bucket drains faster and a leased limit has no count, so `spared` can miss requests. The override is
  // surely idle only if all clients together stayed within the limit.
  const perMinute = mayHaveCosts(rule) ? 0 : convertRequests(measureLimit(rule), MINUTE_MS);
  return history.minutes.some(
    ({ startMs }) =>
      startMs >= fromMs && sumMinutes(history, startMs, startMs + 1).allowed > perMinute,
  );
}

/** The history counts requests, which say nothing about the rate of hits if a request can cost more than one. */
function mayHaveCosts({ tally }: Rule): boolean {
  return tally === null || tally.allowedCharges === 0 || tally.within > tally.allowedCharges;
}
