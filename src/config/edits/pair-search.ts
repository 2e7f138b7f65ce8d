/**
 * Searches for a request for every pair of an old and a new descriptor that one request can reach. The rules' own samples
 * miss some pairs: two wildcards can overlap in part, and a sample can match an earlier rule by chance.
 */

import { NodeKind } from '../../core/rules/node-kind.ts';
import type { RuleNode } from '../../core/rules/rule-node.ts';
import { isWildcard } from '../../core/rules/wildcard.ts';
import { liftsOthers } from './lifted-limits.ts';
import type { SampleMatcher } from './sample-matcher.ts';
import { ANY_VALUE, type Entries, formatNetworkSample, type Sample } from './samples.ts';
import { intersectWildcards, listRivals } from './wildcard-overlaps.ts';

/** The maximums apply to one domain. Reversing 2,000 wildcards makes this many pairs change their order. */
const RIVALS_MAX = 2_000_000;
/** Each overlap costs a search among all wildcards, and usually a line of output. */
const OVERLAPS_MAX = 100;
/** Below a request that moves to another descriptor, the pairs can grow with the product of both subtrees. */
const MOVED_SAMPLES_MAX = 100_000;

type Both<T> = readonly [old: T, next: T];

export interface ReachedPair {
  readonly entries: Entries;
  readonly nodes: Both<RuleNode | null>;
  /** A value is the text of a wildcard, which matches exactly even if an earlier wildcard takes all other values. */
  readonly hasLiteralStar: boolean;
  /** At some level, the request matches different descriptors. */
  readonly isMoved: boolean;
}

/** What the children with one key match in one version. */
class Siblings {
  readonly literals = new Set<string>();
  readonly networks = new Map<string, RuleNode>();
  /** In file order. */
  readonly wildcards = new Map<string, RuleNode>();

  add(node: RuleNode): void {
    const { kind, value, values = [value] } = node.spec;
    for (const text of values) {
      if (kind === NodeKind.CIDR) this.networks.set(text, node);
      else if (isWildcard(text)) this.wildcards.set(text, node);
      else if (text !== '') this.literals.add(text);
    }
  }
}

export class PairSearch {
  /** A maximum was reached. */
  isTruncated = false;
  /** Requests may move between two descriptors, but the search cannot construct one. */
  isUncertain = false;
  /** Further requests may move, but only to an exemption, which rejects none of them. */
  hasUnlistedExemptions = false;
  readonly #matchers: Both<SampleMatcher>;
  #rivals = 0;
  #overlaps = 0;
  #movedSamples = 0;

  constructor(matchers: Both<SampleMatcher>) {
    this.#matchers = matchers;
  }

  /** Yields null after a step that finds nothing, so that the caller can pause. */
  run(): Generator<ReachedPair | null> {
    const nodes = [this.#matchers[0].root, this.#matchers[1].root] as const;
    return this.#searchBelow({ entries: [], nodes, hasLiteralStar: false, isMoved: false });
  }

  *#searchBelow(parent: ReachedPair): Generator<ReachedPair | null> {
    const seen = new PairSet();
    const byKey = groupChildren(parent.nodes);
    // A key with a wildcard is matched against `key_value`, so it can overlap with any other wildcard.
    if ([...byKey.keys()].some(isWildcard))
      this.isUncertain ||= formatWildcards(parent.nodes[0]) !== formatWildcards(parent.nodes[1]);
    for (const [key, siblings] of byKey) {
      for (const sample of this.#listSamples(parent.nodes, key, siblings)) {
        if (parent.isMoved && ++this.#movedSamples > MOVED_SAMPLES_MAX) {
          this.isTruncated = true;
          return;
        }
        const nodes = sample && this.#step(parent.nodes, sample);
        if (sample === null || nodes === null || !seen.add(...nodes)) {
          yield null;
          continue;
        }
        const [old, next] = nodes;
        const pair = {
          entries: [...parent.entries, sample],
          nodes,
          hasLiteralStar: parent.hasLiteralStar || isWildcard(sample.key + sample.value),
          isMoved: parent.isMoved || (!!old && !!next && old.spec.value !== next.spec.value),
        };
        yield pair;
        if (old?.hasChildren || next?.hasChildren) yield* this.#searchBelow(pair);
      }
    }
  }

  #step([old, next]: Both<RuleNode | null>, sample: Sample): Both<RuleNode | null> {
    return [this.#matchers[0].step(old, sample), this.#matchers[1].step(next, sample)];
  }

  *#listSamples(
    parents: Both<RuleNode | null>,
    key: string,
    [old, next]: Both<Siblings>,
  ): Generator<Sample | null> {
    const literals = new Set([...old.literals, ...next.literals]);
    const patterns = new Set([...old.wildcards.keys(), ...next.wildcards.keys()]);
    if (isWildcard(key)) {
      for (const value of ['', ...literals, ...patterns]) yield sampleWildcardKey(key, value);
    }
    yield { key, value: ANY_VALUE, pattern: '' };
    for (const value of literals) yield { key, value, isExact: true };
    const hasWildcards = parents.some((parent) => parent?.listWildcards(key).length);
    const arePlain = next.networks.size > 0 && parents[0]?.listWildcards(key).every(isPlain);
    for (const network of new Set([...old.networks.keys(), ...next.networks.keys()])) {
      const value = formatNetworkSample(network);
      yield { key, value: literals.has(value) ? respellNetwork(value) : value };
      if (!hasWildcards || old.networks.has(network) === next.networks.has(network)) continue;
      if (arePlain && isExemption(next.networks.get(network))) this.hasUnlistedExemptions = true;
      else this.isUncertain = true;
    }
    for (const pattern of patterns) {
      // The matchers have already searched for the rule's own sample. No other is needed if it reaches the rule.
      const own = { key, value: pattern.replaceAll('*', 'x'), pattern };
      const [before = null, after = null] = [
        old.wildcards.get(pattern),
        next.wildcards.get(pattern),
      ];
      const reached = this.#step(parents, own);
      const isTypical = reached[0] === before && reached[1] === after && !literals.has(own.value);
      yield isTypical ? own : sampleWildcard(key, pattern);
    }
    if (patterns.size > 1) yield* this.#listOverlaps(parents, key, [old, next]);
    for (const value of patterns) yield { key, value };
  }

  *#listOverlaps(
    parents: Both<RuleNode | null>,
    key: string,
    [old, next]: Both<Siblings>,
  ): Generator<Sample | null> {
    for (const [wildcard, rivals] of listRivals(old.wildcards.keys(), next.wildcards.keys())) {
      this.#rivals += rivals.length;
      this.isTruncated ||= this.#rivals > RIVALS_MAX;
      const from = old.wildcards.get(wildcard.pattern);
      for (const rival of rivals) {
        if (this.isTruncated) return;
        const common = intersectWildcards(wildcard, rival);
        if (common === null) continue;
        const to = next.wildcards.get(rival.pattern);
        // The order within one list of values does not matter.
        if (
          old.wildcards.get(rival.pattern) === from &&
          next.wildcards.get(wildcard.pattern) === to
        )
          continue;
        if (this.#overlaps >= OVERLAPS_MAX && isPlain(from) && isExemption(to)) {
          this.hasUnlistedExemptions = true;
          continue;
        }
        this.isTruncated = ++this.#overlaps > OVERLAPS_MAX;
        if (this.isTruncated) return;
        const sample = common
          .map((pattern) => sampleWildcard(key, pattern))
          .find((candidate) => {
            const reached = this.#step(parents, candidate);
            return reached[0] === from && reached[1] === to;
          });
        this.isUncertain ||=
          !sample &&
          wildcard.middle.length + rival.middle.length > 0 &&
          // No request moves from or to a wildcard that an earlier one hides completely.
          this.#matchers[0].step(parents[0], sampleWildcard(key, wildcard.pattern)) === from &&
          this.#matchers[1].step(parents[1], sampleWildcard(key, rival.pattern)) === to;
        yield sample ?? null;
      }
      yield null;
    }
  }
}

/** A set of pairs that are compared by identity. */
export class PairSet {
  /** Nearly every first item has only one partner, which then needs no set of its own. */
  readonly #firstPartners = new Map<unknown, unknown>();
  readonly #otherPartners = new Map<unknown, Set<unknown>>();

  has(first: unknown, second: object | string | null): boolean {
    return (
      this.#firstPartners.get(first) === second ||
      this.#otherPartners.get(first)?.has(second) === true
    );
  }

  /** Returns whether the pair is new. */
  add(first: unknown, second: object | string | null): boolean {
    if (this.has(first, second)) return false;
    if (!this.#firstPartners.has(first)) this.#firstPartners.set(first, second);
    else this.#otherPartners.getOrInsertComputed(first, () => new Set()).add(second);
    return true;
  }
}

function groupChildren(parents: Both<RuleNode | null>): Map<string, Both<Siblings>> {
  const byKey = new Map<string, Both<Siblings>>();
  for (const side of [0, 1] as const) {
    for (const child of parents[side]?.children() ?? []) {
      const siblings = byKey.getOrInsertComputed(child.spec.key, () => [
        new Siblings(),
        new Siblings(),
      ]);
      siblings[side].add(child);
    }
  }
  return byKey;
}

function isExemption(node: RuleNode | undefined): boolean {
  return node !== undefined && !node.hasChildren && (node.rule === null || node.rule.unlimited);
}

/** Whether a request can leave the descriptor without making the limits of its other descriptors stricter. */
function isPlain(node: RuleNode | undefined): boolean {
  if (node === undefined || node.hasChildren) return false;
  return [node, ...node.additionalNodes].every(
    ({ rule }) => rule === null || (!liftsOthers(rule) && !rule.quotaMode),
  );
}

function formatWildcards(parent: RuleNode | null): string {
  const nodes = [...new Set(parent?.listWildcards('*'))];
  return JSON.stringify(nodes.map(({ spec }) => [spec.key, spec.values ?? spec.value]));
}

/** Another wildcard matches this sample only if it matches every value of `pattern`. */
function sampleWildcard(key: string, pattern: string): Sample {
  return { key, value: pattern.replaceAll('*', ANY_VALUE), pattern };
}

function sampleWildcardKey(key: string, value: string): Sample {
  const pattern = value === '' ? key : `${key}_${value}`;
  const text = pattern.includes('_') ? pattern : pattern.replace('*', '*_*');
  const [name = '', ...rest] = text.replaceAll('*', ANY_VALUE).split('_');
  return { key: name, value: rest.join('_') };
}

/** Returns the same address or network in a form that an equal `value` does not match. */
function respellNetwork(text: string): string {
  if (text.includes(':')) return text.replace(/\/|$/, '%0$&');
  return `::ffff:${text.replace(/(?<=\/)\d+/, (bits) => String(Number(bits) + 96))}`;
}
