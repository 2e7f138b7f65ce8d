/** Finds the limits that match a name given to `weir usage`, and checks that their usage can be listed. */
import {
  createInvalidError,
  createNotFoundError,
  OperationError,
} from '../core/operation-error.ts';
import type { DomainRules } from '../core/rules/domain-rules.ts';
import { findSharedValue } from '../core/rules/node-compiler.ts';
import { listLimitNames } from '../core/rules/overridden-limits.ts';
import { createDescriptor, type Entry } from '../core/rules/request.ts';
import type { Rule } from '../core/rules/rule.ts';
import type { RuleNode } from '../core/rules/rule-node.ts';
import { identifyLimit } from '../limiter/usage-terms.ts';
import { nextTurn } from '../runtime/pacer.ts';
import type { Customer, Period } from './usage-rows.ts';

/** A domain can have 100,000 rules, so the search yields to the event loop after this many nodes. */
const NODES_PER_TURN = 2000;
const SUGGESTIONS_MAX = 20;

export interface Owner {
  readonly rule: Rule;
  readonly isSelected: boolean;
}

/** The limits that a name selects in the active limits file. Recorded usage can also belong to limits that are gone. */
export class SelectedLimits {
  readonly rules: DomainRules | undefined;
  /** One node of each distinct shape, which stands for all selected limits with the same scope and options. */
  readonly #samples = new Map<string, RuleNode>();
  readonly #nodes = new Set<RuleNode>();
  /** `identifyLimit` of every limit in the domain. */
  readonly #identities = new Set<string>();
  /** Why the file has no limit that can be listed. It is reported only if no recorded usage is found either. */
  problem: OperationError | null = null;

  private constructor(rules: DomainRules | undefined) {
    this.rules = rules;
  }

  /** Throws an OperationError if the name is ambiguous, or if only some of its limits can be listed. */
  static async select(
    rules: DomainRules | undefined,
    { domain, limit: name, periodsAgo }: { domain: string; limit: string; periodsAgo: number },
  ): Promise<SelectedLimits> {
    const limits = new SelectedLimits(rules);
    const pending = rules === undefined ? [] : [rules.root];
    let [isAnyListable, unlimited] = [false, null as OperationError | null];
    for (const [index, node] of pending.entries()) {
      if (index % NODES_PER_TURN === NODES_PER_TURN - 1) await nextTurn();
      for (const child of new Set(node.children())) pending.push(child);
      for (const { rule } of [node, ...node.additionalNodes])
        if (rule !== null) limits.#identities.add(identifyLimit(rule));
      const found = findNamedLimit(node, name);
      if (found === undefined) continue;
      const rule = found.rule as Rule;
      const problem = findProblem(found, name, periodsAgo);
      if (rule.unlimited) unlimited = problem;
      else limits.problem ??= problem;
      isAnyListable ||= problem === null;
      if (rule.unlimited || rule.limit.isLeased || rule.limit.window.isMetered) continue;
      limits.#nodes.add(found);
      const shape = `${rule.startsOn !== null} ${rule.options.keptPeriods} ${found.keyScope}`;
      limits.#samples.set(shape, found);
    }
    if (isAnyListable && limits.problem !== null) throw limits.problem;
    if (!isAnyListable) {
      limits.problem ??=
        unlimited ??
        createNotFoundError(
          rules === undefined
            ? `domain: no active limits file defines '${domain}'`
            : `limit: the domain '${domain}' has no limit named '${name}'; available: ${formatNames(rules.rules)}`,
        );
    }
    return limits;
  }

  get samples(): RuleNode[] {
    return [...this.#samples.values()];
  }

  hasLimit(identity: string): boolean {
    return this.#identities.has(identity);
  }

  /** Whether a selected limit uses the counters of the period. */
  usesScope(period: Period): boolean {
    return this.samples.some((node) => this.#resolve(node, period).keyScope === period.scope);
  }

  /** Returns the limit that uses the customer's counter today, or null if an edit has left that counter behind. */
  findOwner({ entries, period }: Customer): Owner | null {
    let node = this.rules?.root ?? null;
    for (const entry of entries)
      node = node && (findSharedNetwork(node, entry) ?? node.step(entry));
    for (const found of node?.rule ? [node, ...node.additionalNodes] : []) {
      const { keyScope, rule } = this.#resolve(found, period);
      if (keyScope === period.scope && rule?.unlimited === false)
        return { rule, isSelected: this.#nodes.has(found) };
    }
    return null;
  }

  #resolve(node: RuleNode, { day }: Period): RuleNode {
    const descriptor = { ...createDescriptor([]), starts: { customerDay: day, entries: [] } };
    return this.rules?.customStartDays?.resolveNode(node, descriptor) ?? node;
  }
}

/** A descriptor's first limit is on the descriptor's own node, and each further limit is on a copy. */
function findNamedLimit(node: RuleNode, name: string): RuleNode | undefined {
  const named = [node, ...node.additionalNodes].filter(
    ({ rule }) => rule !== null && listLimitNames(rule).includes(name),
  );
  if (named.length <= 1) return named[0];
  const names = formatNames(named.map(({ rule }) => rule as Rule));
  throw createInvalidError(
    `limit: '${name}' selects several limits of one descriptor; choose one of: ${names}`,
  );
}

/**
 * With `share_threshold`, the counter key of a `cidr` rule holds the network instead of an address. Normal matching
 * expects an address, so it would not find the rule.
 */
function findSharedNetwork(parent: RuleNode, { key, value }: Entry): RuleNode | undefined {
  if (!value.includes('/')) return undefined;
  for (const node of parent.listNetworks(key)) if (findSharedValue(node) === value) return node;
  return undefined;
}

function findProblem(node: RuleNode, name: string, periodsAgo: number): OperationError | null {
  const reason = explainUnlistable(node, periodsAgo);
  if (reason === null) return null;
  const { path } = node.rule as Rule;
  const subject = path === name ? `'${name}'` : `'${name}' (${path})`;
  return new OperationError('unsupported', `cannot list the usage of ${subject}: ${reason}`);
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
    names.add(identifyLimit(rule));
  }
  return [...names].join(', ');
}
