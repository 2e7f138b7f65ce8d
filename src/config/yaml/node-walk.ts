/**
 * Tracks the current path and resolves aliases while a file's YAML nodes are read. Nesting and alias expansion are
 * capped, so that a small file cannot expand into a huge tree.
 */
import {
  type Alias,
  isAlias,
  isCollection,
  isNode,
  isScalar,
  type Node,
  type Scalar,
  visit,
} from 'yaml';
import type { ProblemList } from '../problem-list.ts';
import { ALIASED_NODES_MAX, NESTING_MAX } from '../size-limits.ts';
import { type ResolvedScalar, resolveScalar } from './yaml-scalar.ts';

/** envoyproxy/ratelimit starts every YAML error with this text. */
export const YAML_ERROR_PREFIX = 'error loading config file: yaml: ';

const NULL: ResolvedScalar = { kind: 'null', value: null };

/** An alias maps to null if its anchor does not exist. */
export type AliasTargets = ReadonlyMap<Alias, Node | null>;

const NO_ALIASES: AliasTargets = new Map();

export class NodeWalk {
  readonly path: (string | number)[] = [];
  readonly #problems: ProblemList;
  readonly #aliases: AliasTargets;
  /** The targets of the aliases that are currently being expanded. */
  readonly #expandingTargets = new Set<Node>();
  #depth = 0;
  #aliasedNodes = 0;

  constructor(problems: ProblemList, aliases: AliasTargets) {
    this.#problems = problems;
    this.#aliases = aliases;
  }

  /** `reference` is envoyproxy/ratelimit's wording of the error. */
  error(node: Node | null, message: string, reference = message): void {
    this.#problems.error({ offset: getNodeOffset(node), path: [...this.path], message, reference });
  }

  /** Suppresses errors about the sibling key `name`, because the current error explains why that key is missing. */
  suppressSibling(name: string): void {
    this.#problems.suppress([...this.path.slice(0, -1), name]);
  }

  warn(node: Node | null, message: string): void {
    this.#problems.warn({ offset: getNodeOffset(node), path: [...this.path], message });
  }

  /** Resolves an alias. Returns null for an absent node, and reports an error for an unknown anchor. */
  deref(node: Node | null): Node | null {
    if (!isAlias(node)) return node;
    const target = this.#aliases.get(node) ?? null;
    if (target === null) {
      const reference = `${YAML_ERROR_PREFIX}unknown anchor '${node.source}' referenced`;
      this.error(node, `${reference}: if *${node.source} is a string, put it in quotes`, reference);
    }
    return target;
  }

  /** If a scalar does not match its tag, as in `!!int abc`, reports an error and resolves it to null. */
  resolve(node: Scalar): ResolvedScalar {
    const text = scalarToString(node.value);
    const resolved = resolveScalar({ text, isPlain: node.type === 'PLAIN', tag: node.tag });
    if (resolved !== null) return resolved;
    const tag = (node.tag as string).replace(/^.*:/, '!!');
    this.error(node, `${YAML_ERROR_PREFIX}cannot decode '${text}' as a ${tag}`);
    return NULL;
  }

  /**
   * Enters `target`, which is `node` or the node it aliases. If this returns true, the caller must call `leave`.
   * Reports an error and returns false for excessive nesting, a recursive alias or excessive alias expansion.
   */
  enter(node: Node | null, target: Node): boolean {
    if (this.#depth >= NESTING_MAX) {
      const hint = 'each level of descriptors takes two';
      this.error(node, `nested deeper than ${NESTING_MAX} levels of lists and maps (${hint})`);
      return false;
    }
    if (isAlias(node)) {
      if (this.#expandingTargets.has(target)) {
        this.error(node, `${YAML_ERROR_PREFIX}anchor '${node.source}' value contains itself`);
        return false;
      }
      this.#expandingTargets.add(target);
    }
    if (this.#expandingTargets.size > 0 && !this.#tryCountAliasedNodes(node, target)) {
      if (isAlias(node)) this.#expandingTargets.delete(target);
      return false;
    }
    this.#depth++;
    return true;
  }

  leave(node: Node | null, target: Node): void {
    this.#depth--;
    if (isAlias(node)) this.#expandingTargets.delete(target);
  }

  #tryCountAliasedNodes(node: Node | null, target: Node): boolean {
    const wasWithinLimit = this.#aliasedNodes <= ALIASED_NODES_MAX;
    this.#aliasedNodes += 1 + (isCollection(target) ? target.items.length : 0);
    if (this.#aliasedNodes <= ALIASED_NODES_MAX) return true;
    if (wasWithinLimit) {
      const detail = `aliases expand to more than ${ALIASED_NODES_MAX} nodes`;
      const reference = `${YAML_ERROR_PREFIX}document contains excessive aliasing`;
      this.error(node, `${reference}: ${detail}`, reference);
    }
    return false;
  }
}

export function isMergeKey(key: Node | null): boolean {
  if (!isScalar(key) || key.value !== '<<') return false;
  return key.tag === undefined ? key.type === 'PLAIN' : key.tag === 'tag:yaml.org,2002:merge';
}

/** Formats a node as envoyproxy/ratelimit does in its messages. */
export function formatNode(walk: NodeWalk, node: Node | null): string {
  const target = walk.deref(node);
  if (target === null) return '<nil>';
  if (!isScalar(target)) return isCollection(target) ? 'a list' : '';
  const { value } = walk.resolve(target);
  if (value === null) return '<nil>';
  return String(value)
    .replace(/^Infinity/, '+Inf')
    .replace('-Infinity', '-Inf');
}

export function getNodeOffset(node: Node | null): number {
  return node?.range?.[0] ?? 0;
}

/** Returns '' for null. */
export function scalarToString(value: unknown): string {
  if (typeof value === 'string') return value;
  return typeof value === 'number' || typeof value === 'boolean' ? String(value) : '';
}

/** Maps each `*name` to the last `&name` before it, in one pass. `text` is used only to skip files without aliases. */
export function resolveAliases(root: Node, text: string): AliasTargets {
  if (!text.includes('*')) return NO_ALIASES;
  const anchors = new Map<string, Node>();
  const targets = new Map<Alias, Node | null>();
  visit(root, (_key, node) => {
    if (isAlias(node)) targets.set(node, anchors.get(node.source) ?? null);
    else if (isNode(node) && node.anchor !== undefined) anchors.set(node.anchor, node);
  });
  return targets;
}
