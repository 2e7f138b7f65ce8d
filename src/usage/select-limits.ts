/** Finds the limits that match a name given to `weir usage`, and checks that their usage can be listed. */
import {
  createInvalidError,
  createNotFoundError,
  OperationError,
} from '../core/operation-error.ts';
import type { DomainRules } from '../core/rules/domain-rules.ts';
import { formatLimitPath, listLimitNames } from '../core/rules/overridden-limits.ts';
import type { Rule } from '../core/rules/rule.ts';
import type { RuleNode } from '../core/rules/rule-node.ts';
import { nextTurn } from '../runtime/pacer.ts';

/** A domain can have 100,000 rules, so the search yields to the event loop after this many nodes. */
const NODES_PER_TURN = 2000;
const SUGGESTIONS_MAX = 20;

/**
 * Maps a descriptor's node to the node of its selected limit. A descriptor's first limit is on the descriptor's own
 * node, and each further limit is on a copy.
 */
export type SelectedLimits = ReadonlyMap<RuleNode, RuleNode>;

/** One name can select the limits of several descriptors. Throws an OperationError unless all can be listed. */
export async function selectLimits(
  rules: DomainRules,
  name: string,
  periodsAgo: number,
): Promise<SelectedLimits> {
  const selected = new Map<RuleNode, RuleNode>();
  const pending = [rules.root];
  for (const [index, node] of pending.entries()) {
    if (index % NODES_PER_TURN === NODES_PER_TURN - 1) await nextTurn();
    for (const child of new Set(node.children())) pending.push(child);
    const [limit, ...others] = [node, ...node.additionalNodes].filter(
      ({ rule }) => rule !== null && listLimitNames(rule).includes(name),
    );
    if (limit === undefined) continue;
    if (others.length > 0) {
      const names = formatNames([limit, ...others].map(({ rule }) => rule as Rule));
      throw createInvalidError(
        `limit: '${name}' selects several limits of one descriptor; choose one of: ${names}`,
      );
    }
    const reason = explainUnlistable(limit, periodsAgo);
    if (reason !== null) {
      const { path } = limit.rule as Rule;
      const subject = path === name ? `'${name}'` : `'${name}' (${path})`;
      throw new OperationError('unsupported', `cannot list the usage of ${subject}: ${reason}`);
    }
    selected.set(node, limit);
  }
  if (selected.size > 0) return selected;
  throw createNotFoundError(
    `limit: the domain '${rules.domain}' has no limit named '${name}'; available: ${formatNames(rules.rules)}`,
  );
}

function explainUnlistable({ rule, hasDynamicKey }: RuleNode, periodsAgo: number): string | null {
  const { unlimited, limit, options } = rule as Rule;
  const { keptPeriods } = options;
  if (unlimited) return 'it is unlimited, so nothing is counted';
  if (limit.isLeased) return 'it is leased: see /leases on the debug port';
  if (limit.window.isMetered)
    return 'only fixed windows have periods. Use weir counter get, or add a fixed window in shadow mode';
  if (hasDynamicKey) return 'its descriptor has a wildcard in a key';
  if (periodsAgo <= (keptPeriods ?? 0)) return null;
  return keptPeriods === undefined
    ? 'it keeps only the current period. Add keep_periods to the limit to keep periods from now on'
    : `it has keep_periods: ${keptPeriods}, so older periods have expired`;
}

function formatNames(rules: readonly Rule[]): string {
  const names = new Set<string>();
  for (const rule of rules) {
    if (names.size === SUGGESTIONS_MAX) return `${[...names].join(', ')}, …`;
    names.add(rule.name || formatLimitPath(rule));
  }
  return [...names].join(', ');
}
