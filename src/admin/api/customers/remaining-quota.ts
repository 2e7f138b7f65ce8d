/** Tells an operator when a customer cannot use a new limit in full, because of what the counter already holds. */

import { formatRoughDuration } from '../../../core/rough-duration.ts';
import type { DomainRules } from '../../../core/rules/domain-rules.ts';
import { UNLIMITED } from '../../../core/rules/limit.ts';
import { formatLimitName } from '../../../core/rules/limit-name.ts';
import { formatDescriptor } from '../../../core/rules/parse-descriptor.ts';
import type { Rule } from '../../../core/rules/rule.ts';
import { quoteForShell } from '../../../core/visible-text.ts';
import { LIMITS_SHOWN_MAX } from '../../../customers/records/customer-change.ts';
import { resolveRecordRequests } from '../../../customers/records/customer-record.ts';
import type { Counter } from '../../../gen/weir/admin/v1/admin_pb.ts';
import type { CustomerTarget } from './customer-target.ts';
import { type RecordPair, switchesCounter } from './describe-change.ts';
import { type CounterContext, readRuleCounters } from './longer-descriptors.ts';

/** The hits in a window this short are gone before anyone could act on the advice. */
const SHORT_WINDOW_MS = 60_000;

export async function describeRemainingQuotas(
  context: CounterContext,
  domain: DomainRules | undefined,
  target: CustomerTarget,
  records: RecordPair,
): Promise<string[]> {
  if (domain === undefined) return [];
  const texts = findResizedRules(target.rules, records)
    .slice(0, LIMITS_SHOWN_MAX)
    .map(async (rule) => {
      // The change has been made, so a failed read must not fail the call.
      const counters = await readRuleCounters(context, domain, target, rule).catch(() => []);
      return counters.flatMap((counter) =>
        describeRemainingQuota(rule, counter, records, context.wallNow()),
      );
    });
  return (await Promise.all(texts)).flat();
}

/** Returns the fixed-window limits that the change resizes without moving them to a new counter. */
function findResizedRules(rules: readonly Rule[], { before, after }: RecordPair): Rule[] {
  if (after.isBlocked) return [];
  return rules.filter((rule) => {
    const { window, isLeased } = rule.limit;
    const requests = resolveRecordRequests(after, rule);
    if (window.isMetered || isLeased || rule.shadowMode || window.lengthMs <= SHORT_WINDOW_MS)
      return false;
    if (requests === UNLIMITED || switchesCounter(rule, before, after)) return false;
    return requests !== resolveRecordRequests(before, rule);
  });
}

/** Returns a sentence if the counter is at its new limit, or if hits above its old limit use up part of an upgrade. */
function describeRemainingQuota(
  rule: Rule,
  { target, used = 0, capacity, resetsAt }: Counter,
  { before, after }: RecordPair,
  now: number,
): string[] {
  const from = resolveRecordRequests(before, rule) ?? rule.requestsPerUnit;
  const to = resolveRecordRequests(after, rule) ?? rule.requestsPerUnit;
  const excess = to > from ? used - from : 0;
  // Any other capacity comes from an override, which decides instead of the record.
  if (capacity !== from && capacity !== to) return [];
  if (used === 0 || (used < to && excess <= 0)) return [];
  const name = formatLimitName(rule);
  const seconds = Math.max(1, Number(resetsAt?.seconds ?? 0) - Math.floor(now / 1000));
  const state =
    used < to
      ? `only ${to - used} remain`
      : `requests are rejected for ${formatRoughDuration(seconds)}`;
  const text = `${name}: ${used} of ${to} already used, so ${state}`;
  if (excess <= 0) return [text];
  const selection = [
    target?.domain ?? '',
    formatDescriptor(target?.entries ?? []),
    '--limit',
    name,
  ];
  const command = `weir counter credit ${selection.map(quoteForShell).join(' ')} --hits ${excess} --quota-only --reason upgrade`;
  const advice =
    excess === 1
      ? 'The hit above the old limit may be a rejected retry. To forgive it'
      : `The ${excess} hits above the old limit may be rejected retries. To forgive them`;
  return [`${text}. ${advice}, run: ${command}`];
}
