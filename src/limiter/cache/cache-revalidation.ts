/**
 * Rereads a cached count that may have fallen, before the over-limit cache rejects a request with it.
 *
 * Expiring the entry instead would let an exhausted client's requests be charged again. On a sharded store, a burst of
 * such requests can use up a counter that the client shares with others.
 */
import type { MonotonicMs } from '../../core/time.ts';
import type { Check } from '../../core/verdict/check.ts';
import type { CounterStore } from '../counter-store.ts';
import { type Decision, runGuarded, shortenDeadline } from '../decision.ts';
import { createMarkerCharge, MarkerCall } from '../markers.ts';
import { isCacheable, type KnownOverOptions } from './known-over.ts';
import type { OverLimitCache } from './over-limit-cache.ts';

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
  const isProvisional = options.hasProvisionalCounts?.(request.domain) === true;
  // A reported cost above 0 always reaches the store, but `isPayment` is not set yet.
  const stale = checks.filter(
    (check) =>
      (check.cost !== 'reported' || check.hits === 0) &&
      isCacheable(check, decision) &&
      cache.isStale(check, now, isProvisional),
  );
  if (stale.length === 0) {
    done();
    return;
  }
  const reread = (
    counters: readonly Check[],
    untilMs: MonotonicMs,
    onEnd?: (calls: readonly MarkerCall[]) => void,
  ): void => {
    const sentAt = options.monotonicNow();
    // Each counter has its own group, so that a failed server does not fail the other reads.
    const calls = counters.map(
      (check) => new MarkerCall(request.domain, [createRead(check)], untilMs),
    );
    const onComplete = (): void => {
      for (const { charges, failure } of calls) {
        const read = charges[0] as Check;
        cache.revalidate(read, failure === null ? read.after : null, sentAt);
      }
      if (onEnd) runGuarded(decision, () => onEnd(calls));
    };
    options.store.charge(calls, { onComplete });
  };
  // The cache can still reject the request if the store hangs, but only before the caller gives up.
  const halfway = Math.min(deadlineMs, (now + deadlineMs) / 2);
  reread(stale, halfway, (calls) => {
    const timedOut = stale.filter((_, index) => calls[index]?.failure?.code === 'timeout');
    const endedAt = options.monotonicNow();
    // A read that waited for a reconnect is no timeout, but the charge may wait as long.
    const hasFailedSlowly =
      endedAt > (now + halfway) / 2 && calls.some(({ failure }) => failure !== null);
    if (timedOut.length > 0 || hasFailedSlowly) shortenDeadline(decision, endedAt);
    // A distant store may never reply within half a deadline. No request waits for this retry.
    if (timedOut.length > 0) reread(timedOut, 0);
    done();
  });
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
