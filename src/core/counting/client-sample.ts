/**
 * Counts requests for a uniform sample of distinct clients, in bounded memory. A client is in the sample if the low
 * bits of its hash are 0, and a full sample requires one more bit. So a client's volume does not affect its chance.
 */

/** Up to this many clients are counted exactly. Beyond it, the standard error is about 15%. */
const SAMPLED_MAX = 64;

export interface ClientEstimate {
  readonly clients: number;
  /** The clients times the requests of the median client. A few very busy clients cannot inflate this. */
  readonly typicalRequests: number;
}

export class ClientSample {
  readonly #requestsByHash = new Map<number, number>();
  /** The bits that are 0 in every sampled hash. */
  #mask = 0;

  add(hash: number, requests: number): void {
    if ((hash & this.#mask) !== 0) return;
    const sampled = this.#requestsByHash;
    sampled.set(hash, (sampled.get(hash) ?? 0) + requests);
    while (sampled.size > SAMPLED_MAX) {
      this.#mask = 2 * this.#mask + 1;
      for (const known of sampled.keys()) if ((known & this.#mask) !== 0) sampled.delete(known);
    }
  }

  /** A client that is in several samples counts once. */
  static estimate(samples: readonly ClientSample[]): ClientEstimate {
    const union = new ClientSample();
    for (const sample of samples) union.#mask |= sample.#mask;
    for (const sample of samples)
      for (const [hash, requests] of sample.#requestsByHash) union.add(hash, requests);
    const counts = Float64Array.from(union.#requestsByHash.values()).sort();
    const clients = counts.length * (union.#mask + 1);
    return { clients, typicalRequests: clients * (counts[(counts.length - 1) >> 1] ?? 0) };
  }
}

/** Returns 30 bits, which V8 stores without an allocation. */
export function hashClient(key: string, seed: number): number {
  let hash = seed;
  for (let i = 0; i < key.length; i += 1) hash = Math.imul(hash ^ key.charCodeAt(i), 0x01000193);
  hash = Math.imul(hash ^ (hash >>> 16), 0x297a2d39);
  return (hash ^ (hash >>> 15)) >>> 2;
}
