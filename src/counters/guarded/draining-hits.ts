/**
 * Hits allowed during an outage are replayed (sent to the store) after the store recovers. In a sliding window or token
 * bucket, hits drain (stop counting) over time. This module tracks the draining, so that only the hits that still count
 * are replayed.
 *
 * In a sliding window, a batch of hits expires together after one window length. In a token bucket, a batch starts
 * draining once the earlier hits have drained. It drains at the bucket's rate divided by the number of replicas.
 */
import type { LimitWindow, Meter } from '../../core/rules/window.ts';
import type { WallMs } from '../../core/time.ts';
import { computeHitTtlMs } from '../memory/sliding-window.ts';
import { computeDrainMs } from '../memory/token-bucket.ts';

/** Hits that drain evenly between `from` and `until`, or instantly if the two are equal. */
export interface HitBatch {
  readonly hits: number;
  readonly from: WallMs;
  readonly until: WallMs;
}

/** `before` is the counter's count before these hits. The drain rate is divided among `replicas`. */
export function createHitBatch(
  window: LimitWindow,
  { hits, before }: { readonly hits: number; readonly before: number },
  { now, replicas }: { readonly now: WallMs; readonly replicas: number },
): HitBatch {
  if ((window.meter as Meter).algorithm === 'sliding_window') {
    const until = now + computeHitTtlMs(window, now);
    return { hits, from: until, until };
  }
  const from = now + computeDrainMs(window, before);
  return { hits, from, until: from + computeDrainMs(window, hits * replicas) };
}

export function countUndrainedHits(batches: readonly HitBatch[], now: WallMs): number {
  let remaining = 0;
  for (const { hits, from, until } of batches) {
    if (now < until) remaining += now <= from ? hits : (hits * (until - now)) / (until - from);
  }
  return Math.ceil(remaining);
}

/** Removes the newest hits first, as a refund does. */
export function removeHits(batches: readonly HitBatch[], hits: number): HitBatch[] {
  let left = hits;
  const kept: HitBatch[] = [];
  for (const { hits: batchHits, from, until } of batches.toReversed()) {
    const keptHits = Math.max(0, batchHits - left);
    left -= batchHits - keptHits;
    if (keptHits > 0)
      kept.unshift({ hits: keptHits, from, until: from + ((until - from) * keptHits) / batchHits });
  }
  return kept;
}

/**
 * Merges two lists and drops drained batches. For a sliding window, batches that expire together become one. For a
 * token bucket, all batches become one.
 */
export function mergeHitBatches(
  first: readonly HitBatch[],
  second: readonly HitBatch[],
  now: WallMs,
): HitBatch[] {
  const merged: HitBatch[] = [];
  for (const batch of [...first, ...second].toSorted((a, b) => a.from - b.from)) {
    if (batch.until <= now) continue;
    const last = merged.at(-1);
    const isSlidingWindow = batch.from === batch.until;
    if (last === undefined || (isSlidingWindow && last.until < batch.until)) merged.push(batch);
    else {
      // In a bucket, these hits start draining when the previous ones have drained.
      const until = last.until + (batch.until - batch.from);
      merged[merged.length - 1] = { hits: last.hits + batch.hits, from: last.from, until };
    }
  }
  return merged;
}
