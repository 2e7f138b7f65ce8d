/** Finds the limits that one customer's record covers through `customer_key`. The request path does not use this. */
import type { DomainRules } from '../../core/rules/domain-rules.ts';
import { NodeKind } from '../../core/rules/node-kind.ts';
import type { Entry } from '../../core/rules/request.ts';
import type { RuleNode } from '../../core/rules/rule-node.ts';
import type { CustomerRule } from './customer-record.ts';

/**
 * Customers that match the same nodes share a result. Each level of this tree is the match under one of `parents`, so
 * the limits file bounds its size.
 */
interface Matches {
  next?: Map<RuleNode | null, Matches>;
  rules?: readonly CustomerRule[];
}

interface Index {
  readonly key: string;
  /** The nodes whose children can match an entry with `key`. */
  readonly parents: readonly RuleNode[];
  readonly matches: Matches;
}

/** Weak, so that a reload frees the old rules. */
const INDEXES = new WeakMap<DomainRules, Index>();

/**
 * Returns the limits of every descriptor that has the entry, without `unlimited` ones. Customers that match the same
 * rules get the same array.
 */
export function findCoveredRules(domain: DomainRules, entry: Entry): readonly CustomerRule[] {
  let index = INDEXES.get(domain);
  if (index?.key !== entry.key) {
    index = { key: entry.key, parents: [...listParents(domain.root, entry.key)], matches: {} };
    INDEXES.set(domain, index);
  }
  let { matches } = index;
  const nodes = index.parents.map((parent) => parent.step(entry));
  for (const node of nodes) {
    matches.next ??= new Map();
    const next = matches.next.get(node) ?? {};
    matches.next.set(node, next);
    matches = next;
  }
  matches.rules ??= [
    ...new Set(nodes.flatMap((node) => (node === null ? [] : [...listSubtree(node)]))),
  ].flatMap((node) =>
    [node, ...node.additionalNodes].flatMap(({ rule }) => {
      if (rule === null || rule.unlimited) return [];
      return node.parent === domain.root ? rule : { ...rule, longerDescriptor: node };
    }),
  );
  return matches.rules;
}

function* listParents(node: RuleNode, key: string): Generator<RuleNode> {
  const children = [...node.children()];
  if (children.some(({ spec }) => spec.key === key || spec.kind === NodeKind.KEY_WILDCARD))
    yield node;
  for (const child of children) if (child.spec.key !== key) yield* listParents(child, key);
}

function* listSubtree(node: RuleNode): Generator<RuleNode> {
  yield node;
  for (const child of node.children()) yield* listSubtree(child);
}
