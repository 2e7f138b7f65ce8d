/** What each algorithm counts. Counters are immutable, so the oracle can keep several possible states. */
import type { Limit } from './limits.ts';

/** Sliding windows and concurrency slots expire in steps of a twentieth of their length. */
const STEPS = 20;

export interface Counter {
  /** Hits by the time at which they stop counting, the earliest first. A bucket has none. */
  readonly hits: readonly (readonly [expiresAt: number, hits: number])[];
  readonly bucket?: Bucket;
}

interface Bucket {
  /** Hits multiplied by the window length in ms, so that draining needs no fractions. */
  readonly level: number;
  readonly updatedAt: number;
  /** When the bucket is empty at the rate that it had at `updatedAt`. */
  readonly emptyAt: number;
  /** A payment raised the level above the burst. Otherwise a lowered burst caps the level. */
  readonly isOverdrawn: boolean;
}

export const EMPTY: Counter = { hits: [] };

export function readCount(counter: Counter, limit: Limit, now: number): number {
  if (limit.kind === 'token_bucket') {
    return Math.ceil(readLevel(counter, limit, now) / limit.lengthMs);
  }
  return counter.hits.reduce((sum, [expiresAt, hits]) => (expiresAt > now ? sum + hits : sum), 0);
}

export function addHits(counter: Counter, limit: Limit, hits: number, now: number): Counter {
  if (hits === 0) return counter;
  if (limit.kind === 'token_bucket') return changeLevel(counter, limit, hits, now);
  const expiresAt = findExpiry(limit, now);
  const current = counter.hits.find(([time]) => time === expiresAt)?.[1] ?? 0;
  const earlier = counter.hits.filter(([time]) => time > now && time < expiresAt);
  return { hits: [...earlier, [expiresAt, current + hits]] };
}

/**
 * Removes the newest hits, or the oldest concurrency slots. With `takenAt`, only a slot from that time is removed, so a late
 * release frees no other client's slot.
 */
export function removeHits(
  counter: Counter,
  limit: Limit,
  hits: number,
  now: number,
  takenAt?: number,
): Counter {
  if (hits === 0) return counter;
  if (limit.kind === 'token_bucket') return changeLevel(counter, limit, -hits, now);
  const live = counter.hits.filter(([expiresAt]) => expiresAt > now);
  let rest = hits;
  const reduced = (limit.kind === 'concurrent' ? live : live.reverse()).map(([time, count]) => {
    const isEligible = takenAt === undefined || time === findExpiry(limit, takenAt);
    const removed = isEligible ? Math.min(rest, count) : 0;
    rest -= removed;
    return [time, count - removed] as const;
  });
  return { hits: reduced.filter(([, count]) => count > 0).sort(([a], [b]) => a - b) };
}

/** Returns the milliseconds until the count is at most `target`; Infinity if that never happens. */
export function msUntilCount(counter: Counter, limit: Limit, target: number, now: number): number {
  let count = readCount(counter, limit, now);
  if (count <= target) return 0;
  if (target < 0) return Infinity;
  if (limit.kind === 'token_bucket') {
    return Math.ceil((readLevel(counter, limit, now) - target * limit.lengthMs) / limit.requests);
  }
  for (const [expiresAt, hits] of counter.hits) {
    if (expiresAt > now) count -= hits;
    if (count <= target) return expiresAt - now;
  }
  return Infinity;
}

/** Whether Redis may have dropped a bucket that would still hold hits, because an operator lowered its rate later. */
export function mayHaveExpired(counter: Counter, limit: Limit, now: number): boolean {
  const { bucket } = counter;
  return bucket !== undefined && bucket.emptyAt <= now && readCount(counter, limit, now) > 0;
}

function findExpiry({ kind, lengthMs, window }: Limit, now: number): number {
  if (kind === 'fixed_window') return window.end;
  const stepMs = lengthMs / STEPS;
  return (Math.floor(now / stepMs) + 1) * stepMs + lengthMs;
}

function readLevel({ bucket }: Counter, limit: Limit, now: number): number {
  if (bucket === undefined) return 0;
  const { level, updatedAt, isOverdrawn } = bucket;
  const capped = isOverdrawn ? level : Math.min(level, limit.capacity * limit.lengthMs);
  return Math.max(0, capped - (now - updatedAt) * limit.requests);
}

function changeLevel(counter: Counter, limit: Limit, hits: number, now: number): Counter {
  const { requests, capacity, lengthMs } = limit;
  const level = readLevel(counter, limit, now) + hits * lengthMs;
  if (level <= 0) return EMPTY;
  const emptyAt = now + (requests === 0 ? lengthMs : level / requests);
  const isOverdrawn = level > capacity * lengthMs;
  return { hits: [], bucket: { level, updatedAt: now, emptyAt, isOverdrawn } };
}
