/**
 * Hashes each counter key into one of a fixed number of bins. Each bin has its own hash tag. Counters therefore spread
 * over the hash slots, and the counters of one bin can share a call. All Weir replicas must use the same number of
 * bins, or they would count separately.
 */
import type { CounterName } from '../../../limiter/counter-store.ts';
import { type CallRoute, DEFAULT_ROUTE } from '../call-route.ts';
import { KEY_CHARACTERS_MAX } from '../counter-key.ts';
import { computeSlot, findHashTag } from './slots.ts';

/** Enough bins to balance the nodes, and few enough to keep batches large. */
export const BINS_DEFAULT = 256;
export const BINS_MAX = 16_384;

const FNV_BASIS = 0x811c9dc5;
const FNV_PRIME = 0x01000193;

function extendHash(start: number, text: string): number {
  const length = Math.min(text.length, KEY_CHARACTERS_MAX);
  let hash = start | 0;
  for (let index = 0; index < length; index += 1) {
    // This is faster than `text.charCodeAt`, because it avoids a method lookup.
    hash = Math.imul(hash ^ String.prototype.charCodeAt.call(text, index), FNV_PRIME);
  }
  return hash;
}

export class Bins {
  readonly count: number;
  /** The routes are indexed by bin. `askingRoutes` are for a node that is importing the bin's slot. */
  readonly routes: readonly CallRoute[];
  readonly askingRoutes: readonly CallRoute[];
  /** The routes of calls that carry all bins of a node, indexed by the node's anchor bin (see node-calls.ts). */
  readonly nodeRoutes: readonly CallRoute[];
  /** The hash slot of each bin. */
  readonly slots: readonly number[];

  /** Throws a RangeError if `count` is out of range or the prefix would override the hash tags. */
  constructor(count: number, keyPrefix: string) {
    if (!Number.isSafeInteger(count) || count < 1 || count > BINS_MAX) {
      throw new RangeError(`bins must be an integer from 1 to ${BINS_MAX}, got ${count}`);
    }
    const tags = Array.from({ length: count }, (_, bin) => `{b${bin}}`);
    if (tags.some((tag) => findHashTag(keyPrefix + tag) !== findHashTag(tag))) {
      throw new RangeError('the key prefix must not contain "{" in a cluster');
    }
    this.count = count;
    this.routes = tags.map((tag, bin) => ({ ...DEFAULT_ROUTE, bin, tag }));
    this.askingRoutes = this.routes.map((route) => ({ ...route, isAsking: true }));
    this.nodeRoutes = this.routes.map((route) => ({ ...route, isNodeCall: true }));
    this.slots = tags.map((tag) => computeSlot(keyPrefix + tag));
  }

  readonly getBin = (name: CounterName): number => this.hashKey(name) % this.count;

  /** Uses FNV-1a over the first KEY_CHARACTERS_MAX UTF-16 units of the key. */
  hashKey({ key, scope = '', suffix = '' }: CounterName): number {
    // `key` is `scope + suffix`. V8 delays that concatenation until `key` is read, so reading the parts saves a copy.
    const hash =
      scope === '' || key.length > KEY_CHARACTERS_MAX
        ? extendHash(FNV_BASIS, key)
        : extendHash(extendHash(FNV_BASIS, scope), suffix);
    // Fold in the high bits, because the bin depends mostly on the low bits, which multiplication mixes poorly.
    return (hash ^ (hash >>> 15)) >>> 0;
  }

  /** Returns the route for a single-key call, which a node accepts even while the slot migrates. */
  createSingleCounterRoute(bin: number, isAsking: boolean): CallRoute {
    return { ...(this.routes[bin] as CallRoute), isAsking, isSequenced: false };
  }
}
