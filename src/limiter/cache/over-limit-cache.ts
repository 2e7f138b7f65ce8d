/**
 * Remembers counters that are over their limit until their window ends, so that rejecting an abusive client takes no
 * store calls (LOCAL_CACHE_SIZE_IN_BYTES, off by default). The cached count is compared with each request's own limit.
 * So the cache rejects only what the store would reject, unless the count falls. Probes (known-over.ts) notice
 * rollbacks, and resets are announced, but a refund through another process can go unseen.
 *
 * Some clients send a refund even for hits that were rejected. The store never counted the hits that the cache
 * rejected, so those hits are deducted from the refund. Once a refund reaches the store, the counter bypasses the cache
 * until its window ends.
 *
 * When the estimated size exceeds the maximum, the oldest entries are evicted. A large cache is split into several Maps
 * (shards), because a Map copies all its entries in one step, which blocks the event loop.
 * A new entry then evicts the oldest ones of its own shard.
 */
import { hashClient } from '../../core/counting/client-sample.ts';
import { type Limit, NO_LIMIT } from '../../core/rules/limit.ts';
import type { DurationMs, MonotonicMs } from '../../core/time.ts';
import type { RememberedCount, RememberedCounts } from '../counter-store.ts';

/** The memory for a Map entry, the entry object and the key's string header. */
const ENTRY_OVERHEAD_BYTES = 96;
/** A shard of this size has about 130,000 entries, which take a few milliseconds to copy. */
const SHARD_BYTES = 16 * 2 ** 20;
/** This is enough for 4 GiB. A larger cache has larger shards. */
const SHARDS_MAX = 256;
/** A probe is repeated, because it may have seen provisional hits from a burst at another process. */
const PROBE_INTERVAL_MS: DurationMs = 1000;

interface OverLimitEntry {
  /** With KEY_FORMAT=reference, limits with different windows can have the same counter key. */
  readonly limit: Limit;
  readonly scope: string | undefined;
  count: number;
  readonly resetsAt: MonotonicMs;
  /** No later than `resetsAt`. */
  expiresAt: MonotonicMs;
  /** When a provisional count must be verified again. Infinity for other counts. */
  probeAt: MonotonicMs;
  /** Hits that the cache has rejected and that have not been refunded. */
  uncountedHits: number;
}

type Shard = Map<string, OverLimitEntry>;

/**
 * The `count` of an entry whose counter was refunded. It is below every limit, so the entry never rejects a request.
 */
const BYPASSED = Number.NEGATIVE_INFINITY;

export class OverLimitCache implements RememberedCounts {
  readonly #bytesMax: number;
  readonly #shards: readonly Shard[];
  #bytes = 0;
  /** For metrics. */
  lookupCount = 0;
  hitCount = 0;
  evictionCount = 0;
  expiredCount = 0;
  overwriteCount = 0;

  constructor(bytesMax: number, shardBytes = SHARD_BYTES) {
    this.#bytesMax = bytesMax;
    const length = Math.min(SHARDS_MAX, Math.max(1, Math.ceil(bytesMax / shardBytes)));
    this.#shards = Array.from({ length }, (): Shard => new Map());
  }

  get entryCount(): number {
    return this.#shards.reduce((sum, { size }) => sum + size, 0);
  }

  /**
   * Returns the time until the window ends if the cached count plus `requiredHits` exceeds the limit, and otherwise 0.
   */
  lookUpResetMs({ key, limit }: RememberedCount, now: MonotonicMs, requiredHits = 0): DurationMs {
    this.lookupCount++;
    const entry = this.#findShard(key).get(key);
    if (entry === undefined) return 0;
    if (entry.expiresAt <= now) {
      if (entry.uncountedHits > 0 && entry.resetsAt > now) return 0;
      this.expiredCount++;
      this.forget(key);
      return 0;
    }
    if (entry.limit.window.id !== limit.window.id || entry.count <= limit.capacity - requiredHits)
      return 0;
    this.hitCount++;
    return entry.resetsAt - now;
  }

  /** Caches a count until its window ends, or until `expiresAt` if that is earlier. */
  remember(
    { key, scope, limit }: RememberedCount,
    count: number,
    resetsAt: MonotonicMs,
    { isProvisional = false, expiresAt = resetsAt } = {},
  ): void {
    const shard = this.#findShard(key);
    const existing = shard.get(key);
    if (existing !== undefined) this.overwriteCount++;
    const isSameWindow =
      existing !== undefined && existing.resetsAt > resetsAt - limit.window.lengthMs / 2;
    if (isSameWindow && existing.count === BYPASSED) return;
    this.forget(key);
    const bytes = estimateEntryBytes(key);
    if (bytes > this.#bytesMax) return;
    shard.set(key, {
      limit,
      scope,
      count,
      resetsAt,
      expiresAt: Math.min(expiresAt, resetsAt),
      probeAt: isProvisional ? 0 : Infinity,
      uncountedHits: isSameWindow ? existing.uncountedHits : 0,
    });
    this.#bytes += bytes;
    // At the latest, this ends when it evicts the new entry.
    while (this.#bytes > this.#bytesMax) this.#evictOldest(shard);
  }

  /** Records hits that were rejected without the store. */
  recordRejection({ key }: RememberedCount, hits: number): void {
    const entry = this.#findShard(key).get(key);
    if (entry !== undefined) entry.uncountedHits += hits;
  }

  /** Deducts uncounted hits from a refund, and returns the hits that the store must refund. */
  absorbRefund({ key }: RememberedCount, hits: number, now: MonotonicMs): number {
    const entry = this.#findShard(key).get(key);
    if (entry === undefined || entry.resetsAt <= now) return hits;
    const uncountedHits = Math.min(hits, entry.uncountedHits);
    entry.uncountedHits -= uncountedHits;
    return hits - uncountedHits;
  }

  /** Stops caching the counter until `resetsAt`, because it was refunded in the store. */
  bypass(counter: RememberedCount, resetsAt: MonotonicMs): void {
    this.remember(counter, BYPASSED, resetsAt);
  }

  /** Like `bypass`, but hits that were rejected before the credit do not cancel the refunds of later requests. */
  credit(key: string, resetsAt: MonotonicMs): void {
    this.forget(key);
    this.bypass({ key, limit: NO_LIMIT }, resetsAt);
  }

  needsProbe(key: string, now: MonotonicMs): boolean {
    return now >= (this.#findShard(key).get(key)?.probeAt ?? Infinity);
  }

  postponeProbe(key: string, now: MonotonicMs): void {
    const entry = this.#findShard(key).get(key);
    if (entry !== undefined) entry.probeAt = now + PROBE_INTERVAL_MS;
  }

  /** Applies a newer reading, which can only make the entry reject less. */
  lower(key: string, count: number): void {
    const entry = this.#findShard(key).get(key);
    if (entry === undefined || count >= entry.count) return;
    entry.count = count;
    if (count < entry.limit.capacity) entry.expiresAt = 0;
  }

  listKeys(): string[] {
    return ([] as string[]).concat(...this.#shards.map((shard) => [...shard.keys()]));
  }

  recall(key: string): RememberedCount[] {
    const entry = this.#findShard(key).get(key);
    if (entry === undefined || entry.count === BYPASSED) return [];
    const onReread = (count: number): void => this.lower(key, count);
    return [{ key, scope: entry.scope, limit: entry.limit, onReread }];
  }

  forget(key: string): void {
    if (this.#findShard(key).delete(key)) this.#bytes -= estimateEntryBytes(key);
  }

  /** Forgets the counter if it was cached under a limit of another size. */
  forgetOtherSize({ key, limit }: RememberedCount): void {
    if (this.#findShard(key).get(key)?.limit.capacity !== limit.capacity) this.forget(key);
  }

  #findShard(key: string): Shard {
    const shards = this.#shards;
    return shards[shards.length === 1 ? 0 : hashClient(key, 0) % shards.length] as Shard;
  }

  #evictOldest(shard: Shard): void {
    const oldest = shard.keys().next();
    if (oldest.done === true) return;
    this.forget(oldest.value);
    this.evictionCount++;
  }
}

function estimateEntryBytes(key: string): number {
  return ENTRY_OVERHEAD_BYTES + key.length;
}
