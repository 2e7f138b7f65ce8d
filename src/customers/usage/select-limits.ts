/** Finds the limits that match a name given to `weir usage`, and checks that their usage can be listed. */

import {
  createInvalidError,
  createNotFoundError,
  OperationError,
} from '../../core/operation-error.ts';
import type { DomainRules } from '../../core/rules/domain-rules.ts';
import { formatLimitName } from '../../core/rules/limit-name.ts';
import { findSharedValue, listPathNodes } from '../../core/rules/node-compiler.ts';
import { hasLimitName } from '../../core/rules/overridden-limits.ts';
import { createDescriptor, type Entry } from '../../core/rules/request.ts';
import type { Rule } from '../../core/rules/rule.ts';
import type { RuleNode } from '../../core/rules/rule-node.ts';
import type { DurationMs } from '../../core/time.ts';
import { identifyLimit } from '../../limiter/usage/usage-terms.ts';
import { nextTurn } from '../../runtime/pacer.ts';
import type { Customer, Period } from './usage-rows.ts';

/** A domain can have 100,000 rules, so the search yields to the event loop after this many nodes. */
const NODES_PER_TURN = 2000;
const SUGGESTIONS_MAX = 20;
/** A listing of all limits omits shorter periods that are not kept, because they could end during the listing. */
const PERIOD_MS_MIN: DurationMs = 3_600_000;

type LimitNode = Pick<RuleNode, 'rule' | 'hasDynamicKey'>;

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
  /** The scope of every limit in the domain, with its default billing day. */
  readonly #scopes = new Set<string>();
  /** Why the file has no limit that can be listed. It is reported only if no recorded usage is found either. */
  problem: OperationError | null = null;

  private constructor(rules: DomainRules | undefined) {
    this.rules = rules;
  }

  /**
   * An empty name selects all limits of descriptors with the domain's `customer_key`. Throws an OperationError if the name
   * is ambiguous, or if only some of its limits can be listed.
   */
  static async select(
    rules: DomainRules | undefined,
    { domain, limit: name, periodsAgo }: { domain: string; limit: string; periodsAgo: number },
  ): Promise<SelectedLimits> {
    const limits = new SelectedLimits(rules);
    const pending = rules === undefined ? [] : [rules.root];
    const named: RuleNode[] = [];
    for (const [index, node] of pending.entries()) {
      if (index % NODES_PER_TURN === NODES_PER_TURN - 1) await nextTurn();
      for (const child of new Set(node.children())) pending.push(child);
      for (const { rule, keyScope } of [node, ...node.additionalNodes]) {
        if (rule === null) continue;
        limits.#identities.add(identifyLimit(rule));
        limits.#scopes.add(keyScope);
      }
      for (const found of name === ''
        ? listCustomerLimits(node, rules?.customerKey)
        : findNamedLimit(node, name)) {
        named.push(found);
        limits.#add(found);
      }
    }
    if (name !== '') limits.problem = checkListable(named, name, periodsAgo);
    if (name !== '' && named.length === 0) {
      limits.problem = createNotFoundError(
        rules === undefined
          ? `domain: no active limits file defines '${domain}'`
          : `limit: the domain '${domain}' has no limit named '${name}'; available: ${formatNames(rules.rules)}`,
      );
    }
    return limits;
  }

  #add(node: RuleNode): void {
    const { startsOn, options, unlimited, limit } = node.rule as Rule;
    if (unlimited || limit.isLeased || limit.window.isMetered) return;
    this.#nodes.add(node);
    this.#samples.set(`${startsOn !== null} ${options.keptPeriods} ${node.keyScope}`, node);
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

  /** Like `usesScope`, but includes counters that an edit may have taken from a selected limit. */
  mayHaveUsed(period: Period): boolean {
    if (this.usesScope(period)) return true;
    const { descriptorKeys } = period;
    const isSimilar = (node: RuleNode): boolean => listKeys(node).join() === descriptorKeys.join();
    if (this.#samples.size > 0 && !this.samples.some(isSimilar)) return false;
    const entries = descriptorKeys.map((key) => ({ key, value: '' }));
    return (
      this.findOwner({ entries, period, suffix: '' }) === null && !this.#scopes.has(period.scope)
    );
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

export function listKeys(node: RuleNode): string[] {
  return listPathNodes(node).map(({ spec }) => spec.key);
}

function listCustomerLimits(node: RuleNode, customerKey = ''): RuleNode[] {
  if (node.rule === null || !listKeys(node).includes(customerKey)) return [];
  return [node, ...node.additionalNodes].filter(hasLastingUsage);
}

/** Whether the limit can be listed, and its counters last long enough for a listing. */
export function hasLastingUsage(node: LimitNode): boolean {
  const { limit, options } = node.rule as Rule;
  const isShort = limit.window.lengthMs < PERIOD_MS_MIN && options.keptPeriods === undefined;
  return !isShort && explainUnlistable(node, 0) === null;
}

/** A descriptor's first limit is on the descriptor's own node, and each further limit is on a copy. */
function findNamedLimit(node: RuleNode, name: string): RuleNode[] {
  const named = [node, ...node.additionalNodes].filter(
    ({ rule }) => rule !== null && hasLimitName(rule, name),
  );
  if (named.length <= 1) return named;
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

/** Returns why none of the limits can be listed, or throws if only some can. An unlimited one has nothing to list. */
function checkListable(
  nodes: readonly RuleNode[],
  name: string,
  periodsAgo: number,
): OperationError | null {
  const unlistable = nodes.filter((node) => explainUnlistable(node, periodsAgo) !== null);
  const isAnyListable = unlistable.length < nodes.length;
  const node =
    unlistable.find(({ rule }) => !rule?.unlimited) ?? (isAnyListable ? undefined : unlistable[0]);
  if (node === undefined) return null;
  const reason = explainUnlistable(node, periodsAgo);
  const limit = formatLimitName(node.rule as Rule);
  const subject = limit === name ? `'${name}'` : `'${name}' (${limit})`;
  const problem = new OperationError(
    'unsupported',
    `cannot list the usage of ${subject}: ${reason}`,
  );
  if (isAnyListable) throw problem;
  return problem;
}

function explainUnlistable({ rule, hasDynamicKey }: LimitNode, periodsAgo: number): string | null {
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
