/** Finds the rules that a predicted descriptor can match, in the rule tree that the service uses. */
import { findNearestKeys } from '../../core/nearest-keys.ts';
import { extractCostEntry } from '../../core/rules/cost-entry.ts';
import type { DomainRules } from '../../core/rules/domain-rules.ts';
import { NodeKind } from '../../core/rules/node-kind.ts';
import { createDescriptor, type Entry } from '../../core/rules/request.ts';
import type { Rule } from '../../core/rules/rule.ts';
import type { RuleNode } from '../../core/rules/rule-node.ts';
import { compileWildcard } from '../../core/rules/wildcard.ts';
import { stripSlotToken } from '../../limiter/in-flight.ts';
import { formatEntries, type PredictedEntry } from './actions.ts';
import { findMismatch } from './conditions.ts';

export interface Reach {
  readonly rules: readonly Rule[];
  /** True if the descriptor can match a limit, or a leaf without a limit, which exempts it on purpose. */
  readonly isExpected: boolean;
  /** Forms of the descriptor that match none of `rules`, at most ESCAPES_MAX. `*` is a value that no rule lists. */
  readonly escapes: readonly string[];
}

/** Each hint searches all rules. */
const HINTS_MAX = 50;
/** Each route has its own range of paths. Beyond this much work, ranges are ignored and matches are shared. */
const RANGE_STEPS_MAX = 2_000_000;
/** A value from the request can match every sibling rule, so the work can grow with routes × rules. */
export const STEPS_MAX = 20_000_000;
const ESCAPES_MAX = 16;
const ANY_KEY = '*';
/** Stands for a value from the request that no rule lists. */
const UNLISTED_VALUE = '\0';

export class DomainReach {
  readonly rules: DomainRules;
  readonly reached = new Set<Rule>();
  /** Why a descriptor that has a rule's keys cannot have its values. */
  readonly mismatches = new Map<Rule, string>();
  /** The number of nodes visited so far. The caller limits it. */
  steps = 0;
  readonly #results = new Map<string, Reach>();
  readonly #childrenByKey = new Map<RuleNode, Map<string, RuleNode[]>>();
  readonly #hints = new Map<string, string>();

  constructor(rules: DomainRules) {
    this.rules = rules;
  }

  get isUsed(): boolean {
    return this.#results.size > 0;
  }

  /** Also records the rules in `reached`. */
  match(predicted: readonly PredictedEntry[], isRefund: boolean): Reach {
    const entries =
      this.steps < RANGE_STEPS_MAX
        ? predicted
        : predicted.map((entry) => ({ ...entry, range: undefined }));
    const id = JSON.stringify([isRefund, entries]);
    const known = this.#results.get(id);
    if (known !== undefined) return known;
    const stripped = this.#strip(entries, isRefund);
    const nodes = this.#findNodes(stripped);
    const rules = nodes
      .filter((node) => this.#canMatch(node, stripped))
      .flatMap((node) => [node, ...node.additionalNodes])
      .flatMap(({ rule }) => rule ?? []);
    for (const rule of rules) this.reached.add(rule);
    const escapes = new Set<string>();
    for (const form of rules.length > 0 ? this.#findEscapes(this.rules.root, [], stripped) : []) {
      const text = formatEntries(form);
      escapes.add(text === formatEntries(stripped) ? formatEntries(entries) : text);
      if (escapes.size === ESCAPES_MAX) break;
    }
    const result = {
      rules,
      // Gateways copy one list to every route, including routes whose paths have no rule.
      isExpected: nodes.some((node) => node.rule !== null || node.children().next().done),
      escapes: [...escapes],
    };
    this.#results.set(id, result);
    return result;
  }

  /** Follows each branch of the rules and each optional entry, and yields the descriptors that end without a limit. */
  *#findEscapes(
    node: RuleNode | null,
    sent: readonly PredictedEntry[],
    [entry, ...rest]: readonly PredictedEntry[],
  ): Generator<readonly PredictedEntry[]> {
    if (node === null || entry === undefined) {
      if (!node?.rule) yield [...sent, ...(entry ? [entry] : []), ...rest];
      return;
    }
    if (entry.isOptional && ++this.steps <= STEPS_MAX) yield* this.#findEscapes(node, sent, rest);
    const { key, range } = entry;
    const follow = (child: RuleNode | null, value: string | null) =>
      this.#findEscapes(child, [...sent, { ...entry, value, isOptional: false }], rest);
    const known = entry.value === null ? entry.choices : [entry.value];
    for (const value of known ?? []) yield* follow(node.step({ key, value }), value);
    if (known !== undefined) return;
    const fallback = node.step({ key, value: UNLISTED_VALUE });
    yield* follow(fallback, null);
    for (const child of this.#step(node, entry))
      if (child !== fallback && !(range && findMismatch(range, child.spec)))
        yield* follow(child, child.spec.value || null);
  }

  #canMatch(leaf: RuleNode, entries: readonly PredictedEntry[]): boolean {
    for (let node = leaf; node.parent !== null; node = node.parent) {
      const { spec } = node;
      const [entry, repeat] = entries.filter(({ key }) => key === spec.key);
      const reason = entry?.range && repeat === undefined ? findMismatch(entry.range, spec) : null;
      if (reason === null) continue;
      if (leaf.rule !== null) this.mismatches.set(leaf.rule, reason);
      return false;
    }
    return true;
  }

  /** Removes the entries that the limiter removes before it matches. */
  #strip(predicted: readonly PredictedEntry[], isNegativeHits: boolean): PredictedEntry[] {
    const entries: Entry[] = predicted.map(({ key, value }) => ({ key, value: value ?? '' }));
    const descriptor = extractCostEntry({ ...createDescriptor(entries), isNegativeHits });
    // Without concurrency limits, Weir issues no slot token, so Envoy never sends such a descriptor.
    const kept = new Set(this.rules.extractStartDays(stripSlotToken(descriptor), null).entries);
    return predicted.filter((_, index) => kept.has(entries[index] as Entry));
  }

  #findNodes(entries: readonly PredictedEntry[]): RuleNode[] {
    let nodes = [this.rules.root];
    for (const entry of entries) {
      const next = nodes.flatMap((node) => this.#step(node, entry));
      nodes = entry.isOptional ? [...new Set([...next, ...nodes])] : next;
      this.steps += nodes.length;
    }
    return nodes.filter(({ parent }) => parent !== null);
  }

  #step(node: RuleNode, { key, value }: PredictedEntry): RuleNode[] {
    if (value !== null) return [node.step({ key, value }) ?? []].flat();
    const children = this.#groupChildren(node);
    // A key with a wildcard is compared with `key_value`, so some value matches it if the beginnings agree.
    const wildcards = children.get(ANY_KEY)?.filter(({ spec }) => {
      const { prefix } = compileWildcard(spec.key);
      return prefix.startsWith(`${key}_`) || `${key}_`.startsWith(prefix);
    });
    return [...(children.get(key) ?? []), ...(wildcards ?? [])];
  }

  #groupChildren(node: RuleNode): ReadonlyMap<string, readonly RuleNode[]> {
    const known = this.#childrenByKey.get(node);
    if (known !== undefined) return known;
    const groups = new Map<string, RuleNode[]>();
    for (const child of node.children()) {
      const key = child.spec.kind === NodeKind.KEY_WILDCARD ? ANY_KEY : child.spec.key;
      groups.getOrInsertComputed(key, () => []).push(child);
    }
    this.#childrenByKey.set(node, groups);
    return groups;
  }

  /** Returns the likely fix for a descriptor that matches no rule. */
  suggestFix(predicted: readonly PredictedEntry[], isRefund: boolean): string {
    const entries = this.#strip(predicted, isRefund);
    if (
      entries.length > 1 &&
      entries.every((entry) => this.#findNodes([entry]).some(({ rule }) => rule))
    )
      return 'The actions of an item form one descriptor: give each action its own item, or nest the rules';
    const keys = entries.map(({ key }) => key).join();
    if (!this.#hints.has(keys) && this.#hints.size < HINTS_MAX)
      this.#hints.set(
        keys,
        findNearestKeys(keys, [...new Set(listKeySequences(this.rules.root, ''))]) ?? '',
      );
    const nearest = this.#hints.get(keys);
    if (nearest === keys)
      return 'The rules with these keys have other values: correct the value, or add a rule';
    return `Add a rule, or correct the actions${nearest ? `: the nearest rule has the keys '${nearest}'` : ''}`;
  }
}

function* listKeySequences(parent: RuleNode, prefix: string): Generator<string> {
  for (const node of parent.children()) {
    if (node.rule !== null) yield prefix + node.spec.key;
    yield* listKeySequences(node, `${prefix}${node.spec.key},`);
  }
}
