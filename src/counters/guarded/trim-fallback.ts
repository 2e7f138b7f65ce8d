/**
 * Frees the fallback's memory after a large outage. Each process then holds the counters of the whole fleet's clients,
 * for up to a window. Most of them are too low to be copied from the store (last-readings.ts), so they are dropped.
 */
import type { DurationMs } from '../../core/time.ts';
import { pace } from '../../runtime/pacer.ts';
import { type Repeat, repeatInBackground } from '../../runtime/poller.ts';
import type { MemoryCounterStore } from '../memory/memory-counter-store.ts';
import { isWorthKeeping } from './last-readings.ts';

/** An outage has ended if the fallback has created no counter for this long, not even for a sibling. */
const QUIET_MS: DurationMs = 5000;
/** Fewer counters take about 2 MB, which is not worth a scan. */
const CREATED_COUNTERS_MIN = 10_000;

interface Guard {
  readonly isHealthy: boolean;
  readonly replay: { readonly entries: number };
}

/** Returns a function that stops this. */
export function trimAfterOutages(
  memory: MemoryCounterStore,
  guard: Guard,
  repeat: Repeat = repeatInBackground,
): () => void {
  let [atLastPoll, atLastTrim] = [0, 0];
  return repeat(() => {
    const created = memory.createdCounters;
    const hasEnded = created === atLastPoll && guard.isHealthy && guard.replay.entries === 0;
    atLastPoll = created;
    if (!hasEnded || created - atLastTrim < CREATED_COUNTERS_MIN) return;
    atLastTrim = created;
    void trim(memory);
  }, QUIET_MS);
}

/** A leased limit's counter holds hits that no share has paid for yet. */
async function trim(memory: MemoryCounterStore): Promise<void> {
  const steps = memory.remove(
    ({ count, limit }) => !limit.isLeased && !isWorthKeeping(count, limit),
  );
  for (const _ of steps) await pace();
}
