/** Matches sample requests against one version of a domain. */
import { type DescriptorConfig, listLimits } from '../../core/rules/limits-file.ts';
import { listPathNodes } from '../../core/rules/node-compiler.ts';
import { NodeKind } from '../../core/rules/node-kind.ts';
import { createDescriptor, type Entry } from '../../core/rules/request.ts';
import type { Rule } from '../../core/rules/rule.ts';
import type { RuleNode } from '../../core/rules/rule-node.ts';
import { Check } from '../../core/verdict/check.ts';
import type { CountedLimit } from './compare-counters.ts';
import type { CompiledDomain, Entries } from './samples.ts';

/** How one version handles a request. */
export interface Match {
  readonly domain: CompiledDomain['rules'] | undefined;
  readonly entries: Entries;
  /** Absent if no rule matches. */
  readonly descriptor: DescriptorConfig | undefined;
  /** The descriptor's path, or '' if no rule matches. */
  readonly path: string;
  readonly rules: readonly Rule[];
  /** The rules without `unlimited` ones. */
  readonly limits: readonly Rule[];
  readonly counted: readonly CountedLimit[];
  /** Applies to request-supplied limits even if no rule matches. */
  readonly costs: Rule['costs'];
  /** Identical for all requests that this version treats alike. */
  readonly identity: Rule | Rule['costs'];
}

export class SampleMatcher {
  readonly root: RuleNode | null;
  readonly #domain: CompiledDomain['rules'] | undefined;
  readonly #keyFormat: CountedLimit['keyFormat'];
  /** By each descriptor's first rule. */
  readonly #descriptors = new Map<Rule | null | undefined, DescriptorConfig>();
  /** A search among wildcards takes linear time, so each sample entry is searched for only once. */
  readonly #searches = new Map<RuleNode, Map<string, RuleNode | null>>();

  constructor(domain: CompiledDomain | undefined) {
    this.#domain = domain?.rules;
    this.#keyFormat = domain?.keyFormat ?? 'exact';
    this.root = domain?.rules.root ?? null;
    let index = 0;
    for (const descriptor of domain?.descriptors ?? []) {
      if (descriptor.limit !== null) this.#descriptors.set(domain?.rules.rules[index], descriptor);
      index += listLimits(descriptor).length;
    }
  }

  step(parent: RuleNode | null, entry: Entry): RuleNode | null {
    if (parent === null) return null;
    if (parent.listWildcards(entry.key).length === 0) return parent.step(entry);
    const results = this.#searches.getOrInsertComputed(parent, () => new Map());
    const id = `${entry.key.length} ${entry.key}${entry.value}`;
    return results.getOrInsertComputed(id, () => parent.step(entry));
  }

  match(entries: Entries): Match {
    const domain = this.#domain;
    const requested = createDescriptor(entries);
    const request = domain?.extractStartDays(requested, null) ?? requested;
    let [node, costs] = [this.root, domain?.findCosts([]) ?? null];
    for (const entry of request.entries) {
      node = this.step(node, entry);
      if (node !== null) costs = node.spec.costs ?? null;
    }
    const found = (node?.rule ? [node, ...node.additionalNodes] : []).map((each): CountedLimit => {
      const check = new Check();
      domain?.matchNode(each, request, check);
      const key = check.key + markSharedLevels(each, request.entries);
      return { rule: check.rule as Rule, key, keyFormat: this.#keyFormat };
    });
    const counted = found.filter(({ rule }) => !rule.unlimited);
    return {
      domain,
      entries,
      descriptor: this.#descriptors.get(node?.rule),
      path: node?.rule?.descriptorPath ?? '',
      rules: found.map(({ rule }) => rule),
      limits: counted.map(({ rule }) => rule),
      counted,
      costs,
      identity: node?.rule ?? costs,
    };
  }
}

/**
 * The sample for a network or a wildcard can equal the value that names the shared counter. The mark tells that counter
 * from the sample's own.
 */
function markSharedLevels(node: RuleNode, entries: Entries): string {
  let mark = '';
  for (const [depth, { spec }] of listPathNodes(node).entries())
    if (spec.shareThreshold && (spec.kind === NodeKind.CIDR || entries[depth]?.pattern))
      mark += `\0${depth}`;
  return mark;
}
