/** Words a comparison of two versions of the limits, for `weir diff`, the history and the log. */
import { formatCount } from '../../core/format-count.ts';
import type { Comparison, LimitsChange } from './compare-limits.ts';
import { formatPlanChange } from './compare-plans.ts';

const CHANGE_SYMBOLS: Readonly<Record<LimitsChange['change'], string>> = {
  new: '+',
  changed: '!',
  gone: '-',
};

/** Returns one line for the change, and an indented line for each changed plan. */
export function formatChange({ change, domain, name, text, plans = [] }: LimitsChange): string[] {
  return [
    `${CHANGE_SYMBOLS[change]} ${domain} ${name}: ${text}`,
    ...plans.map((plan) => {
      const { customers } = plan;
      const suffix =
        customers === undefined ? '' : `; affects ${formatCount(customers, 'customer')}`;
      return `    ${formatPlanChange(plan)}${suffix}`;
    }),
  ];
}

export function formatTotals({
  changes,
  unchanged,
}: Pick<Comparison, 'changes'> & Partial<Comparison>): string {
  if (changes.length === 0 && unchanged !== undefined) return `No changes: ${unchanged} unchanged`;
  const count = (kind: LimitsChange['change']): number =>
    changes.filter(({ change }) => change === kind).length;
  const resets = changes.filter(({ countersGoOn }) => countersGoOn === false).length;
  const rest = unchanged === undefined ? '' : `, ${unchanged} unchanged`;
  const totals = `${count('new')} new, ${count('changed')} changed, ${count('gone')} removed${rest}`;
  return resets === 0 ? totals : `${totals}. Counters reset for ${formatCount(resets, 'rule')}`;
}
