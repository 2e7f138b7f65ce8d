/** Detects duplicate requests for leased limits by their ID, even while the original waits for the quota leader. */
import type { WallMs } from '../../core/time.ts';
import { RecentRequests } from '../../counters/memory/recent-requests.ts';
import type { Charge } from '../../limiter/counter-store.ts';

/** A duplicate is `decided` if the original request has a result, and `waiting` otherwise. */
export type RequestState = 'new' | 'decided' | 'waiting';

export class LeasedRequests {
  readonly #decided = new RecentRequests();
  /** Bounded by the number of charges that may wait for the leader. */
  readonly #waiting = new Set<string>();

  begin(key: string, charges: readonly Charge[], wall: WallMs): RequestState {
    if (this.#waiting.has(key)) return 'waiting';
    if (this.#decided.recall(key, charges, wall)) return 'decided';
    this.#waiting.add(key);
    return 'new';
  }

  /**
   * Ends a request for which `begin` returned `new`. The result is remembered only if `isDecided`: a share or the
   * leader decided, not a failure mode.
   */
  end(key: string, charges: readonly Charge[], wall: WallMs, isDecided: boolean): void {
    this.#waiting.delete(key);
    if (isDecided) this.#decided.remember(key, charges, wall);
  }

  /** Forgets a refunded request, so that a retry is decided again. */
  forget(key: string): void {
    this.#decided.forget(key);
  }

  clear(): void {
    this.#decided.clear();
    this.#waiting.clear();
  }
}
