/**
 * Remembers counters that are over their limit until their window ends, so that rejecting an abusive client takes no
 * store calls (LOCAL_CACHE_SIZE_IN_BYTES, off by default). The cached count is compared with each request's own limit.
 * So the cache rejects only what the store would reject, unless the count falls: the cache sees neither rollbacks nor
 * refunds through other processes (known-over.ts).
 *
 * Some clients send a refund even for hits that were rejected. The store never counted the hits that the cache
 * rejected, so those hits are deducted from the refund. Once a refund reaches the store, the counter bypasses the cache
 * until its window ends.
 *
 * When the estimated size exceeds the maximum, the oldest entries are evicted.
 */
import type { Limit } from '../core/rules/limit.ts';
import type { LimitWindow } from '../core/rules/window.ts';
import type { DurationMs, MonotonicMs } from '../core/time.ts';

/** The memory for a Map entry, the entry object and the key's string header. */
const ENTRY_OVERHEAD_BYTES = 96;

interface OverLimitEntry {
  /** With KEY_FORMAT=reference, limits with different windows can have the same counter key. */
  readonly windowId: string;
  readonly count: number;
  readonly resetsAt: MonotonicMs;
  /** No later than `resetsAt`. */
  readonly expiresAt: MonotonicMs;
  /** The entry has expired if the cache's generation is newer. */
  readonly generation: number;
  /** Hits that the cache has rejected and that have not been refunded. */
  uncountedHits: number;
}

/**
 * The `count` of an entry whose counter was refunded. It is below every limit, so the entry never rejects a request.
 */
const BYPASSED = Number.NEGATIVE_INFINITY;

/** A counter and the limit that a request applies to it. */
export interface CounterLimit {
  readonly key: string;
  readonly limit: Pick<Limit, 'capacity'> & {
    readonly window: Pick<LimitWindow, 'id' | 'lengthMs'>;
  };
}

export class OverLimitCache {
  readonly #bytesMax: number;
  readonly #entries = new Map<string, OverLimitEntry>();
  #bytes = 0;
  #generation = 0;
  /** For metrics. */
  lookupCount = 0;
  hitCount = 0;
  evictionCount = 0;
  expiredCount = 0;
  overwriteCount = 0;

  constructor(bytesMax: number) {
    this.#bytesMax = bytesMax;
  }

  get entryCount(): number {
    return this.#entries.size;
  }

  /**
   * Returns the time until the window ends if the cached count plus `requiredHits` exceeds the limit, and otherwise 0.
   */
  lookUpResetMs({ key, limit }: CounterLimit, now: MonotonicMs, requiredHits = 0): DurationMs {
    this.lookupCount++;
    const entry = this.#entries.get(key);
    if (entry === undefined) return 0;
    const isInvalidated = entry.generation < this.#generation && entry.count !== BYPASSED;
    if (entry.expiresAt <= now || isInvalidated) {
      if (entry.uncountedHits > 0 && entry.resetsAt > now) return 0;
      this.expiredCount++;
      this.forget(key);
      return 0;
    }
    if (entry.windowId !== limit.window.id || entry.count <= limit.capacity - requiredHits)
      return 0;
    this.hitCount++;
    return entry.resetsAt - now;
  }

  /** Caches a count until its window ends, or until `expiresAt` if that is earlier. */
  remember(
    { key, limit }: CounterLimit,
    count: number,
    resetsAt: MonotonicMs,
    expiresAt: MonotonicMs = resetsAt,
  ): void {
    const existing = this.#entries.get(key);
    if (existing !== undefined) this.overwriteCount++;
    const isSameWindow =
      existing !== undefined && existing.resetsAt > resetsAt - limit.window.lengthMs / 2;
    if (isSameWindow && existing.count === BYPASSED) return;
    this.forget(key);
    const bytes = estimateEntryBytes(key);
    if (bytes > this.#bytesMax) return;
    this.#entries.set(key, {
      windowId: limit.window.id,
      count,
      resetsAt,
      expiresAt: Math.min(expiresAt, resetsAt),
      generation: this.#generation,
      uncountedHits: isSameWindow ? existing.uncountedHits : 0,
    });
    this.#bytes += bytes;
    while (this.#bytes > this.#bytesMax) this.#evictOldest();
  }

  /** Records hits that were rejected without the store. */
  recordRejection({ key }: CounterLimit, hits: number): void {
    const entry = this.#entries.get(key);
    if (entry !== undefined) entry.uncountedHits += hits;
  }

  /** Deducts uncounted hits from a refund, and returns the hits that the store must refund. */
  absorbRefund({ key }: CounterLimit, hits: number, now: MonotonicMs): number {
    const entry = this.#entries.get(key);
    if (entry === undefined || entry.resetsAt <= now) return hits;
    const uncountedHits = Math.min(hits, entry.uncountedHits);
    entry.uncountedHits -= uncountedHits;
    return hits - uncountedHits;
  }

  /** Stops caching the counter until `resetsAt`, because it was refunded in the store. */
  bypass(counter: CounterLimit, resetsAt: MonotonicMs): void {
    this.remember(counter, BYPASSED, resetsAt);
  }

  /** Expires all cached counts in constant time. Uncounted hits and bypassed counters are kept. */
  invalidate(): void {
    this.#generation++;
  }

  forget(key: string): void {
    if (this.#entries.delete(key)) this.#bytes -= estimateEntryBytes(key);
  }

  #evictOldest(): void {
    const oldest = this.#entries.keys().next();
    if (oldest.done === true) return;
    this.forget(oldest.value);
    this.evictionCount++;
  }
}

function estimateEntryBytes(key: string): number {
  return ENTRY_OVERHEAD_BYTES + key.length;
}
