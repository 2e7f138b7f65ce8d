/**
 * Remembers counters that are over their limit until their window ends, so that rejecting an abusive client takes no
 * store calls (LOCAL_CACHE_SIZE_IN_BYTES, off by default). The cached count is compared with each request's own limit.
 * So the cache rejects only what the store would reject, unless the count falls. Rollbacks and resets are covered by
 * cache-revalidation.ts, but a refund through another process can go unseen.
 *
 * Some clients send a refund even for hits that were rejected. The store never counted the hits that the cache
 * rejected, so those hits are deducted from the refund. Once a refund reaches the store, the counter bypasses the cache
 * until its window ends.
 *
 * When the estimated size exceeds the maximum, the oldest entries are evicted.
 */
import type { Limit } from '../../core/rules/limit.ts';
import type { LimitWindow } from '../../core/rules/window.ts';
import type { DurationMs, MonotonicMs } from '../../core/time.ts';

/** The memory for a Map entry, the entry object and the key's string header. */
const ENTRY_OVERHEAD_BYTES = 96;
/** A reread is repeated if it failed, or if it may have seen provisional hits from a burst at another process. */
const REREAD_INTERVAL_MS: DurationMs = 1000;

interface OverLimitEntry {
  /** With KEY_FORMAT=reference, limits with different windows can have the same counter key. */
  readonly windowId: string;
  count: number;
  readonly resetsAt: MonotonicMs;
  /** No later than `resetsAt`. */
  expiresAt: MonotonicMs;
  /** When the latest charge or reread was sent. A reset can overtake the reply, so its arrival would be too late. */
  readAt: MonotonicMs;
  lastReread: 'none' | 'succeeded' | 'failed';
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
  #invalidatedAt: MonotonicMs = -Infinity;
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
    if (entry.expiresAt <= now) {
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
    { readAt = 0, expiresAt = resetsAt } = {},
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
      readAt,
      lastReread: 'none',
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

  /** Makes all cached counts stale, in constant time. */
  invalidate(now: MonotonicMs): void {
    this.#invalidatedAt = now;
  }

  /** Whether the counter's cached count needs a reread before it rejects a request. */
  isStale({ key, limit }: CounterLimit, now: MonotonicMs, isProvisional: boolean): boolean {
    const entry = this.#entries.get(key);
    if (entry === undefined || entry.expiresAt <= now) return false;
    if (entry.count === BYPASSED || entry.windowId !== limit.window.id) return false;
    const { readAt, lastReread } = entry;
    if (readAt < this.#invalidatedAt) return true;
    if (lastReread === 'none') return isProvisional;
    return (isProvisional || lastReread === 'failed') && now - readAt >= REREAD_INTERVAL_MS;
  }

  /** Applies a reread, which can only make the entry reject less. `count` is null if the store failed. */
  revalidate({ key, limit }: CounterLimit, count: number | null, readAt: MonotonicMs): void {
    const entry = this.#entries.get(key);
    if (entry === undefined || entry.count === BYPASSED) return;
    entry.readAt = readAt;
    entry.lastReread = count === null ? 'failed' : 'succeeded';
    if (count === null) return;
    entry.count = Math.min(entry.count, count);
    if (count < limit.capacity) entry.expiresAt = readAt;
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
