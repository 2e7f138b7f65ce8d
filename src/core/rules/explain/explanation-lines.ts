/** Formats how a descriptor was matched, as text or JSON, for `weir explain` and a replica's APIs. */

import { liftsLimit } from '../../verdict/lifting-rules.ts';
import type { DomainRules } from '../domain-rules.ts';
import { isValidName, NAME_BYTES_MAX } from '../leased/bounds.ts';
import { toLeasedQuota } from '../leased/quota.ts';
import { formatLimitName } from '../limit-name.ts';
import type { Rule } from '../rule.ts';
import { formatUnit, UNIT_NAMES } from '../unit.ts';
import { isConcurrencyWindow } from '../window.ts';
import type { ExplainedLimit, Explanation } from './explain.ts';
import { formatCostTreatment } from './explain-costs.ts';

/** This many names are enough to spot a typo. */
const LISTED_DOMAINS_MAX = 10;

/** `describeFailureMode` returns a rule's failure mode and where it is set. */
export function formatExplanation(
  { levels, limits, companions, reason, costs }: Explanation,
  { isAllOrNothing }: Pick<DomainRules, 'isAllOrNothing'>,
  describeFailureMode: (rule: Rule) => string,
): string[] {
  const lines: string[] = [];
  for (const [index, { entry, tried, matched }] of levels.entries()) {
    lines.push(`${index + 1}. ${entry}`);
    for (const candidate of tried) {
      lines.push(`     ${candidate === matched ? '✓' : '✗'} ${candidate}`);
    }
  }
  if (limits.length === 0) return [...lines, `no limit: ${reason}`];
  for (const limit of limits)
    lines.push(...formatLimitLines(limit, companions, describeFailureMode));
  if (limits.length > 1) lines.push('a request must be within all of these limits');
  if (costs !== null) lines.push(formatCostTreatment(costs));
  const isCounted = limits.some(({ rule }) => !rule.unlimited);
  if (isCounted && limits.some(({ rule }) => rule.countsRejected)) lines.push('charge: all');
  else if (isAllOrNothing && isCounted) lines.push('charge: all_or_nothing (from the domain)');
  return lines;
}

/** Builds the JSON form. `counts` has the current reading of each counter, if known. */
export function explanationToJson(
  { levels, limits, reason, costs }: Explanation,
  describeFailureMode: (rule: Rule) => string,
  counts: readonly (object | null)[] = [],
): object {
  return {
    levels,
    reason,
    ...(costs !== null && { costs }),
    limits: limits.map(({ rule, counterKey }, index) => {
      const { path, name, unlimited, requestsPerUnit, shadowMode, quotaMode } = rule;
      if (unlimited)
        return { rule: path, name, unlimited, ...(rule.options.isExemption && { exempt: true }) };
      const { window, isLeased } = rule.limit;
      return {
        rule: path,
        name,
        requestsPerUnit,
        algorithm: window.meter?.algorithm ?? null,
        unit: isConcurrencyWindow(window) ? null : UNIT_NAMES[window.unit],
        unitMultiplier: window.multiplier,
        shadowMode,
        quotaMode,
        leased: isLeased,
        ...(rule.isFromRequest && { fromRequest: true }),
        counter: counterKey,
        onStoreFailure: describeFailureMode(rule),
        ...counts[index],
      };
    }),
  };
}

/** A name does not say which descriptor matched, so the descriptor follows it. */
function formatRuleHeading(rule: Rule): string {
  const descriptor = formatLimitName({ ...rule, name: '', path: rule.descriptorPath });
  return rule.name === '' ? formatLimitName(rule) : `${rule.name} (${descriptor})`;
}

function formatLimitLines(
  { rule, counterKey }: ExplainedLimit,
  companions: readonly Rule[],
  describeFailureMode: (rule: Rule) => string,
): string[] {
  const lines = [`rule: ${formatRuleHeading(rule)}`];
  if (rule.options.isExemption)
    return [...lines, 'exempt: no limit counts the request, and only a limit of 0 can reject it'];
  lines.push(`limit: ${describeLimit(rule, counterKey)}`);
  const lifting = companions.find((other) => liftsLimit(other, rule));
  if (lifting !== undefined)
    lines.push(
      `${lifting.options.isExemption ? 'exempt' : 'replaced'}: if the request also matches ${formatRuleHeading(lifting)}`,
    );
  if (counterKey !== '') lines.push(`counter: ${counterKey}`);
  if (rule.replaces.length > 0) lines.push(`replaces: ${rule.replaces.join(', ')}`);
  lines.push(...listSettings(rule));
  const startKey = rule.startsOn?.key ?? '';
  if (startKey !== '')
    lines.push(
      `starts on: 1 (the default day), because '${startKey}' is missing or is not a valid day`,
    );
  if (rule.unlimited) return lines;
  lines.push(`on store failure: ${describeFailureMode(rule)}`);
  if (rule.limit.isCritical) lines.push('critical: yes');
  return lines;
}

/** A plan, a customer's limit or an override scales the `burst` of the limits file. */
function listSettings({ displayLines, limit, whenLimited }: Rule): string[] {
  return displayLines.flatMap((line) => {
    if (!line.startsWith('burst: ')) return line;
    return whenLimited === undefined ? `burst: ${limit.capacity}` : [];
  });
}

/** Lists the known domains, to be appended to an "unknown domain" message. */
export function formatKnownDomains(domains: ReadonlySet<string>): string {
  if (domains.size === 0) return '';
  const names = [...domains].slice(0, LISTED_DOMAINS_MAX).join(', ');
  return `; known domains: ${names}${domains.size > LISTED_DOMAINS_MAX ? ', …' : ''}`;
}

function describeLimit(rule: Rule, counterKey: string): string {
  if (rule.unlimited || rule.whenLimited !== undefined) return 'unlimited';
  const { window, isLeased } = rule.limit;
  const period = isConcurrencyWindow(window)
    ? 'in flight at once'
    : `per ${formatUnit(window.unit, window.multiplier)}`;
  const amount = `${rule.requestsPerUnit} ${period}`;
  const modes = [
    rule.shadowMode && 'shadow mode',
    rule.quotaMode && 'quota mode',
    isLeased && describeLease(rule, counterKey),
  ];
  return [amount, ...modes.filter(Boolean)].join(', ');
}

function describeLease({ requestsPerUnit, limit }: Rule, counterKey: string): string {
  if (!isValidName(counterKey))
    return `not leased: the counter key is longer than ${NAME_BYTES_MAX} bytes`;
  const quota = toLeasedQuota(requestsPerUnit, limit.window.unit);
  if (quota.kind === 'count') return 'leased as a count per window';
  return `leased as a rate with a burst of ${quota.burst}`;
}
