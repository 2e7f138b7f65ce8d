/**
 * An upper bound on what one replica's over-limit cache contains. Entries expire by the real monotonic clock, so the oracle
 * accepts both a hit and a miss for every counter that is listed here, and only a miss for all others.
 */
import type { CacheView, Reading } from './decide.ts';
import type { Limit } from './limits.ts';

export class CacheBound implements CacheView {
  readonly #entries = new Map<string, { count: number; uncounted: number }>();

  exhaustedCount({ counterId }: Limit): number {
    return this.#entries.get(counterId)?.count ?? -1;
  }

  uncountedHits({ counterId }: Limit): number {
    return this.#entries.get(counterId)?.uncounted ?? 0;
  }

  /** `outcomes` has the readings of every possible outcome of one call to this replica. */
  record(outcomes: readonly (readonly Reading[])[]): void {
    const cached = new Map<string, number>();
    for (const { limit, action, hits, count, isCached } of outcomes.flat()) {
      if (limit.kind !== 'fixed_window' || limit.isCustomerBlocked) continue;
      const { counterId } = limit;
      const uncounted = this.uncountedHits(limit);
      if (isCached) cached.set(counterId, hits);
      else if (action === 'refund') {
        if (hits > uncounted) this.#entries.delete(counterId);
      } else if (count >= limit.capacity) {
        this.#entries.set(counterId, {
          count: Math.max(count, this.exhaustedCount(limit)),
          uncounted,
        });
      }
    }
    for (const [counterId, hits] of cached) {
      const entry = this.#entries.get(counterId);
      if (entry !== undefined) entry.uncounted += hits;
    }
  }

  /** After a credit the cache must not reject, but refunds may still cancel what it rejected before. */
  credit({ counterId }: Limit): void {
    const entry = this.#entries.get(counterId);
    if (entry !== undefined) entry.count = -1;
  }

  clear(): void {
    this.#entries.clear();
  }
}
