/** Translates a table's plan names to those of the limits file. */
import { type Note, TableError } from './cell-values.ts';
import type { TableOptions } from './layout.ts';

/** As the target of a mapping, this selects the default limits, unless a plan has this name. */
const NO_PLAN = 'default';

/** Throws a TableError if a mapping is invalid. The returned function leaves an unknown plan for the server to reject. */
export function createPlanReader(
  { plans = [], planMappings = [] }: TableOptions,
  note: Note,
): (cell: string) => string {
  const known = new Set(plans);
  const byLowerCase = new Map<string, string | null>();
  for (const plan of known)
    byLowerCase.set(plan.toLowerCase(), byLowerCase.has(plan.toLowerCase()) ? null : plan);
  const find = (name: string): string | null =>
    name === '' || known.has(name) ? name : (byLowerCase.get(name.toLowerCase()) ?? null);
  const mapped = new Map<string, string>();
  for (const [value, target] of planMappings) {
    const plan = find(target) ?? (target === NO_PLAN ? '' : null);
    if (plan === null)
      throw new TableError(
        `cannot map '${value}' to the unknown plan '${target}': expected one of ${[NO_PLAN, ...plans].join(', ')}`,
      );
    if ((mapped.get(value.toLowerCase()) ?? plan) !== plan)
      throw new TableError(`'${value}' is mapped to two plans: keep one mapping`);
    mapped.set(value.toLowerCase(), plan);
  }
  return (cell) => {
    const mappedPlan = mapped.get(cell.toLowerCase());
    if (mappedPlan !== undefined) return mappedPlan;
    const plan = find(cell) ?? cell;
    if (plan !== cell) note('matched a plan despite its letter case', cell);
    return plan;
  };
}
