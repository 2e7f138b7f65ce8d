/** Explains how a descriptor's explicit costs are treated, and why, for `weir explain`. */
import type { CostDeclaration, Descriptor } from '../request.ts';
import type { Rule } from '../rule.ts';

/** A CHECK or CONSUME declares its costs, and leaves no marker. */
const SCOPE = '(only in calls without CHECK or CONSUME)';

export interface CostTreatment {
  /** Null if that is inferred, and only a running replica can tell. */
  readonly treatedAs: CostDeclaration | null;
  /** The descriptor's `weir_cost` entry, the rule's `costs` key, or the payment marker. */
  readonly source: 'entry' | 'key' | 'inferred';
  /** When the rule's payment marker expires, in ISO 8601. */
  readonly until?: string;
}

/** Returns null if the rule counts nothing. */
export function explainCosts({ cost }: Descriptor, rule: Rule | undefined): CostTreatment | null {
  if (rule === undefined || rule.unlimited) return null;
  if (cost !== undefined) return { treatedAs: cost, source: 'entry' };
  return { treatedAs: rule.costs, source: rule.costs === null ? 'inferred' : 'key' };
}

export function formatCostTreatment({ treatedAs, source, until }: CostTreatment): string {
  if (source === 'entry') return `costs: ${treatedAs}, declared by the weir_cost entry`;
  if (source === 'key') return `costs: ${treatedAs}, declared in the limits file`;
  if (treatedAs === null) return `costs: not declared, so inferred from zero-hit checks ${SCOPE}`;
  return until === undefined
    ? `costs: upfront, inferred because the rule has no recent zero-hit check ${SCOPE}`
    : `costs: reported, inferred from a zero-hit check, until ${until} ${SCOPE}`;
}
