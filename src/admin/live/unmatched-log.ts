/**
 * Remembers the keys of recent descriptors that matched no limit, so that `weir status` can report a misconfigured
 * gateway. Values are not kept. In a domain with a blocklist, most requests arrive here, so recording a known sequence
 * of keys allocates nothing.
 */
import type { Descriptor, Entry } from '../../core/rules/request.ts';
import type { DurationMs, MonotonicMs } from '../../core/time.ts';
import type { UnmatchedKeys } from '../replica/live.ts';
import { WatchedDescriptors } from './watched-descriptors.ts';

const RETENTION_MS: DurationMs = 300_000;
/** A full log starts over. Descriptors that still arrive are then recorded again. */
const NAMES_MAX = 1000;
/** The total length of the names in one report, which every replica publishes each second while it is watched. */
const REPORTED_LENGTH_MAX = 20_000;

const NO_ENTRIES: readonly Entry[] = [];

/** A node of a trie. The first level holds domains, and each further level holds keys. */
class NameNode {
  readonly children = new Map<string, NameNode>();
  /** When a descriptor last ended at this node. */
  seenAt: MonotonicMs = -Infinity;
}

export class UnmatchedLog {
  readonly watched = new WatchedDescriptors();
  readonly #now: () => MonotonicMs;
  #root = new NameNode();
  #size = 0;

  constructor(now: () => MonotonicMs) {
    this.#now = now;
  }

  record(domain: string, entries: readonly Entry[]): void {
    this.watched.record(domain, entries);
    if (this.#size >= NAMES_MAX) {
      this.#root = new NameNode();
      this.#size = 0;
    }
    let node = this.#ensureChild(this.#root, domain);
    for (const { key } of entries) node = this.#ensureChild(node, key);
    node.seenAt = this.#now();
  }

  /** The keys are left out, because it is the domain that is wrong. */
  recordUnknownDomain(domain: string, descriptors: readonly Descriptor[]): void {
    this.record(domain, NO_ENTRIES);
    for (const { entries } of descriptors) this.watched.record(domain, entries);
  }

  /** Returns the most recent first. */
  list(): UnmatchedKeys[] {
    const now = this.#now();
    const recent: UnmatchedKeys[] = [];
    const visit = ({ seenAt, children }: NameNode, domain: string, keys: string[]): void => {
      // These names fit in no report, and must not displace the older ones.
      if (sumLengths({ domain, keys }) > REPORTED_LENGTH_MAX) return;
      if (now - seenAt < RETENTION_MS) recent.push({ domain, keys, ageMs: now - seenAt });
      for (const [key, child] of children) visit(child, domain, [...keys, key]);
    };
    for (const [domain, node] of this.#root.children) visit(node, domain, []);
    let length = 0;
    return recent
      .toSorted((a, b) => a.ageMs - b.ageMs)
      .filter((names) => (length += sumLengths(names)) <= REPORTED_LENGTH_MAX);
  }

  #ensureChild({ children }: NameNode, name: string): NameNode {
    let child = children.get(name);
    if (child === undefined) {
      child = new NameNode();
      children.set(name, child);
      this.#size += 1;
    }
    return child;
  }
}

/** Includes one separator for each key. */
function sumLengths({ domain, keys }: Pick<UnmatchedKeys, 'domain' | 'keys'>): number {
  return keys.reduce((sum, key) => sum + key.length + 1, domain.length);
}
