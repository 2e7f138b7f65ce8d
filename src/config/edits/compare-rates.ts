/** Says by what factor an edit raises or lowers a descriptor's limits. */

import { convertRequests, measureLimit } from '../../core/limit-size.ts';
import { formatLimitName } from '../../core/rules/limit-name.ts';
import type { Rule } from '../../core/rules/rule.ts';
import { pairLimits } from './compare-plans.ts';

/** A smaller factor would be rounded to 1. */
const FACTOR_SHOWN_MIN = 1.05;

/** Returns how many times as much `next` allows over time as `old`, or null if the two cannot be compared. */
function computeRateFactor(old: Rule, next: Rule): number | null {
  const [before, after] = [measureLimit(old), measureLimit(next)];
  if ((before.windowMs === 0) !== (after.windowMs === 0) || before.requests === 0) return null;
  const [from, to] = [old.limit.window, next.limit.window];
  // A calendar window's `lengthMs` is its shortest length, such as 28 days for a month.
  if (from.unit === to.unit && from.multiplier === to.multiplier)
    return after.requests / before.requests;
  return after.requests / convertRequests(before, after.windowMs);
}

/** Returns text such as `, 60 times higher`, or '' if no rate changes. */
export function describeFactors(old: readonly Rule[], next: readonly Rule[]): string {
  const pairs = pairLimits(old, next);
  const texts = pairs.map(([before, after]) => {
    const factor = before && after && computeRateFactor(before, after);
    if (!factor || !after) return '';
    const times = Math.max(factor, 1 / factor);
    if (times < FACTOR_SHOWN_MIN) return '';
    const number = times.toLocaleString('en-US', { maximumFractionDigits: times < 10 ? 1 : 0 });
    const subject = pairs.length === 1 ? '' : `${formatLimitName(after)} is `;
    return `, ${subject}${number} times ${factor > 1 ? 'higher' : 'lower'}`;
  });
  return texts.join('');
}
