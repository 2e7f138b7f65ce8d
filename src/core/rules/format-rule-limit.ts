import type { Rule } from './rule.ts';
import { formatRate } from './unit.ts';
import { isConcurrencyWindow } from './window.ts';

/** Formats a rule's limit, such as `1000/hour` or `20 at once`. `requests` replaces the rule's own number. */
export function formatRuleLimit(
  { requestsPerUnit, limit }: Rule,
  requests = requestsPerUnit,
): string {
  const { unit, multiplier } = limit.window;
  if (isConcurrencyWindow(limit.window)) return `${requests} at once`;
  return formatRate({ requestsPerUnit: requests, unit, unitMultiplier: multiplier });
}
