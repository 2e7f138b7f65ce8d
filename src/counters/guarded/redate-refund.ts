/**
 * A refund removes a sliding window's newest hits. If it is replayed before the sibling's hits that it belongs to, it
 * removes older ones instead. The count is right once the sibling has replayed, but it falls too late, which would reject
 * a client below its limit for up to a window.
 */
import type { WallMs } from '../../core/time.ts';
import type { Charge } from '../../limiter/counter-store.ts';
import { SLICES } from '../memory/sliding-window.ts';
import { countUndrainedHits, packBatches } from './draining-hits.ts';
import { type ReplayEntry, reduceEntry } from './ledger.ts';

/**
 * If the replayed refund may have removed older hits, returns the writes that put those back and remove the newest hits
 * instead. The reading shows only the age of the newest hit that is left, so the hits all get that age, which errs toward old.
 */
export function redateRefund(entry: ReplayEntry, reading: Charge, now: WallMs): ReplayEntry[] {
  const { key, limit, isRefund, isShared, isRedated, batches = [] } = entry;
  const { meter, lengthMs } = limit.window;
  if (!isRefund || !isShared || isRedated || meter?.algorithm !== 'sliding_window') return [];
  const sliceMs = lengthMs / SLICES;
  const until = Math.round((now + reading.resetMs) / sliceMs) * sliceMs;
  const hits = Math.min(reading.before, countUndrainedHits(batches, until));
  if (hits === 0) return [];
  return [
    {
      key,
      limit,
      hits,
      isShared,
      windowEnd: until,
      batches: packBatches([{ hits, from: until, until }]),
    },
    { ...reduceEntry(entry, entry.hits - hits), isRedated: true },
  ];
}
