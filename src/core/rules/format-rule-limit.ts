import { UNLIMITED } from './limit.ts';
import type { Rule } from './rule.ts';
import { formatRate, formatUnit } from './unit.ts';
import { isConcurrencyWindow } from './window.ts';

/** Formats a rule's limit, such as `1000/hour`, `20 at once` or `unlimited`. `replacement` replaces the rule's own number. */
export function formatRuleLimit(
  { requestsPerUnit, limit, whenLimited }: Rule,
  replacement?: number,
): string {
  if (replacement === undefined ? whenLimited : replacement === UNLIMITED) return 'unlimited';
  const requests = replacement ?? requestsPerUnit;
  const { unit, multiplier } = limit.window;
  if (isConcurrencyWindow(limit.window)) return `${requests} at once`;
  return formatRate({ requestsPerUnit: requests, unit, unitMultiplier: multiplier });
}

/** The facts in the text of `formatRuleLimit`, for clients of the admin API. */
export function getLimitFacts({ limit: { window }, whenLimited }: Rule) {
  return {
    unit: isConcurrencyWindow(window) ? '' : formatUnit(window.unit, 1),
    isUnlimited: whenLimited !== undefined,
  };
}
