/**
 * Finds the text offset of a path in a limits file on demand, so that the parsed tree does not have to store positions.
 */
import { isMap, isScalar, isSeq, type Node, type Pair, type YAMLMap, type YAMLSeq } from 'yaml';
import type { Path } from '../problem-list.ts';
import { type AliasTargets, getNodeOffset } from './node-walk.ts';

export interface Locator {
  /** Returns the offset of the node at `path`, or of its nearest existing ancestor. */
  findOffset(path: Path): number;
}

export class TreeLocator implements Locator {
  readonly #root: Node | null;
  readonly #aliases: AliasTargets;

  constructor(root: Node | null, aliases: AliasTargets) {
    this.#root = root;
    this.#aliases = aliases;
  }

  findOffset(path: Path): number {
    let node = this.#root;
    for (const step of path) {
      const next = this.#findChild(this.#deref(node), step);
      if (next === null) break;
      node = next;
    }
    return getNodeOffset(node);
  }

  #deref(node: Node | null): Node | null {
    return node === null ? null : (this.#aliases.get(node as never) ?? node);
  }

  #findChild(node: Node | null, step: string | number): Node | null {
    if (isSeq(node) && typeof step === 'number')
      return (node.items[step] as Node | undefined) ?? null;
    return isMap(node) ? this.#findField(node, step, 0) : null;
  }

  /** As in TreeReader, the last duplicate key wins, and a `<<` merge overrides the keys before it. */
  #findField(map: YAMLMap, name: string | number, mergeDepth: number): Node | null {
    const pairs = map.items as Pair<Node | null, Node | null>[];
    for (const { key, value } of [...pairs].reverse()) {
      const keyNode = this.#deref(key);
      if (!isScalar(keyNode)) continue;
      if (keyNode.value === name) return value ?? key;
      const merged = keyNode.value === '<<' ? this.#findInMerge(value, name, mergeDepth) : null;
      if (merged !== null) return merged;
    }
    return null;
  }

  #findInMerge(value: Node | null, name: string | number, mergeDepth: number): Node | null {
    if (mergeDepth >= MERGE_DEPTH_MAX) return null;
    const node = this.#deref(value);
    const sources = (isSeq(node) ? node.items : [node]) as (Node | null)[];
    for (const source of sources) {
      const map = this.#deref(source);
      const found = isMap(map) ? this.#findField(map, name, mergeDepth + 1) : null;
      if (found !== null) return found;
    }
    return null;
  }
}

/** Deeper `<<` merges are not searched. A problem inside one is reported at the enclosing map. */
const MERGE_DEPTH_MAX = 16;

/** Locates nodes in a large file that is parsed in chunks. Only the current chunk of descriptors is in memory. */
export class ChunkLocator implements Locator {
  /** The offsets of all top-level descriptors read so far. */
  readonly offsets: number[] = [];
  /** The index of the current chunk's first descriptor. */
  firstIndex = 0;
  #chunk: TreeLocator | null = null;

  enter(root: YAMLMap, descriptors: YAMLSeq | null): void {
    this.firstIndex = this.offsets.length;
    this.#chunk = new TreeLocator(root, new Map());
    for (const item of descriptors?.items ?? [])
      this.offsets.push(getNodeOffset(item as Node | null));
  }

  findOffset(path: Path): number {
    const [list, index, ...rest] = path;
    const isDescriptor = list === 'descriptors' && typeof index === 'number';
    if (isDescriptor && index < this.firstIndex) return this.offsets[index] as number;
    const chunkPath = isDescriptor ? [list, index - this.firstIndex, ...rest] : path;
    return this.#chunk?.findOffset(chunkPath) ?? 0;
  }
}
