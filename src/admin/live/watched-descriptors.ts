/** Counts the unmatched descriptors that a recently removed limit would have matched. */
import type { EntryPattern } from '../../core/limits-edit.ts';
import type { Entry } from '../../core/rules/request.ts';
import { classifyNode, NodeKind, type NodeSpec, RuleNode } from '../../core/rules/rule-node.ts';
import type { WatchedDescriptor } from '../replica/replica.ts';

interface Watch {
  readonly id: string;
  readonly domain: string;
  /** A tree with one branch, which matches as the removed rule did. */
  readonly root: RuleNode;
  readonly depth: number;
  total: number;
}

export class WatchedDescriptors {
  #watches: readonly Watch[] = [];

  /** A descriptor that is already watched keeps its total. */
  replace(descriptors: readonly WatchedDescriptor[]): void {
    this.#watches = descriptors.map(
      ({ id, domain, entries }) =>
        this.#watches.find((watch) => watch.id === id) ?? {
          id,
          domain,
          root: buildBranch(entries),
          depth: entries.length,
          total: 0,
        },
    );
  }

  record(domain: string, entries: readonly Entry[]): void {
    for (let index = 0; index < this.#watches.length; index += 1) {
      const watch = this.#watches[index] as Watch;
      if (watch.depth !== entries.length || watch.domain !== domain) continue;
      let node: RuleNode | null = watch.root;
      for (const entry of entries) node = node?.step(entry) ?? null;
      if (node !== null) watch.total += 1;
    }
  }

  listTotals(): [id: string, total: number][] {
    return this.#watches.map(({ id, total }) => [id, total]);
  }
}

function buildBranch(entries: readonly EntryPattern[]): RuleNode {
  const root = new RuleNode(toSpec({ key: '', value: '' }), null);
  let parent = root;
  for (const entry of entries) {
    const child = new RuleNode(toSpec(entry), parent);
    parent.addChild(child);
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
