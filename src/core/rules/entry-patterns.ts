/** Matches descriptors as a removed rule did. */
import type { EntryPattern } from '../limits-edit.ts';
import { NodeKind } from './node-kind.ts';
import type { Entry } from './request.ts';
import { classifyNode, type NodeSpec, RuleNode } from './rule-node.ts';

export function compilePatterns(
  patterns: readonly EntryPattern[],
): (entries: readonly Entry[]) => boolean {
  const root = buildBranch(patterns);
  return (entries) => {
    if (entries.length !== patterns.length) return false;
    let node: RuleNode | null = root;
    for (const entry of entries) node = node?.step(entry) ?? null;
    return node !== null;
  };
}

function buildBranch(entries: readonly EntryPattern[]): RuleNode {
  const root = new RuleNode(toSpec({ key: '', value: '' }), null);
  let parent = root;
  for (const entry of entries) {
    const child = new RuleNode(toSpec(entry), parent);
    parent.addChild(child, [entry.value]);
    parent = child;
  }
  return root;
}

function toSpec({ key, value, isNetwork }: EntryPattern): NodeSpec {
  const spec = { key, value, valueToMetric: false, shareThreshold: false, metadata: null };
  return isNetwork
    ? { ...spec, kind: NodeKind.CIDR, values: [value] }
    : { ...spec, kind: classifyNode(key, value) };
}
