/**
 * Rereads a cached count that may have fallen, before the over-limit cache rejects a request with it.
 *
 * Expiring the entry instead would let an exhausted client's requests be charged again. On a sharded store, a burst of
 * such requests can use up a counter that the client shares with others.
 */
import type { DurationMs } from '../core/time.ts';
import type { Check } from '../core/verdict/check.ts';
import type { CounterStore } from './counter-store.ts';
import { type Decision, runGuarded, shortenDeadline } from './decision.ts';
import { isCacheable, type KnownOverOptions } from './known-over.ts';
import { createMarkerCharge, MarkerCall } from './markers.ts';
import type { OverLimitCache } from './over-limit-cache.ts';

/** A reread can also see provisional hits, if a burst is in flight at another process. */
const PROVISIONAL_AGE_MS_MAX: DurationMs = 1000;

export interface RevalidationOptions extends KnownOverOptions {
  readonly store: Pick<CounterStore, 'charge'>;
  /** Whether the domain's counts can include hits that are later removed: rolled back, or prepaid and not spent. */
  readonly hasProvisionalCounts?: (domain: string) => boolean;
}

/** Calls `done` once the request's cache entries can be used, which is usually at once. */
export function revalidateCache(
  decision: Decision,
  cache: OverLimitCache,
  options: RevalidationOptions,
  done: () => void,
): void {
  const { checks, request, deadlineMs } = decision;
  const now = options.monotonicNow();
  const maxAgeMs = options.hasProvisionalCounts?.(request.domain)
    ? PROVISIONAL_AGE_MS_MAX
    : Infinity;
  const stale = checks.filter(
    (check) => isCacheable(check, decision) && cache.isStale(check, now, maxAgeMs),
  );
  if (stale.length === 0) {
    done();
    return;
  }
  // Each counter has its own group, so that a failed server does not fail the other reads.
  const calls = stale.map(
    (check) => new MarkerCall(request.domain, [createRead(check)], deadlineMs),
  );
  const onComplete = (): void => {
    for (const { charges, failure } of calls) {
      const read = charges[0] as Check;
      cache.revalidate(read, failure === null ? read.after : null, now);
    }
    if (calls.some(({ failure }) => failure !== null))
      shortenDeadline(decision, options.monotonicNow());
    runGuarded(decision, done);
  };
  options.store.charge(calls, { onComplete });
}

/** A failure mode's reading would say nothing about the stored count. */
function createRead({ key, scope, suffix, limit }: Check): Check {
  return createMarkerCharge({
    key,
    scope,
    suffix,
    limit: { ...limit, failureMode: 'error' },
    hits: 0,
  });
}
