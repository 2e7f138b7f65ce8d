/**
 * Estimates the resident memory at which the kernel or V8 kills the process. With workers, each process gets an equal
 * part of the host or container memory, so that the estimates add up to the replica's limit.
 */
import { availableParallelism, totalmem } from 'node:os';
import { getHeapStatistics } from 'node:v8';
import { MEMORY_KEYS_MAX_DEFAULT } from '../../counters/memory/memory-counter-store.ts';
import type { Settings } from '../../settings/settings.ts';

/** A process can grow to V8's heap limit plus its memory outside the heap, which includes the customer records. */
export function computeMemoryLimitBytes(settings: Settings): number {
  const { heap_size_limit: heapMax, total_heap_size: heapNow } = getHeapStatistics();
  const processMax = heapMax + Math.max(0, process.memoryUsage.rss() - heapNow);
  // Without a container memory limit, Node returns 0 or an impossibly large number.
  const container = process.constrainedMemory() || Number.POSITIVE_INFINITY;
  return Math.min(processMax, Math.min(container, totalmem()) / countProcesses(settings));
}

/** The size of an in-memory counter with a 40-character key. */
const COUNTER_BYTES = 200;
/** The rest of the heap is for requests, rules and uncollected garbage. */
const COUNTERS_HEAP_FRACTION = 1 / 4;

/** Returns MEMORY_KEYS_MAX, or a default that fits the heap. */
export function computeMemoryKeysMax({ counters }: Settings): number {
  const capacity = (getHeapStatistics().heap_size_limit * COUNTERS_HEAP_FRACTION) / COUNTER_BYTES;
  return counters.memoryKeysMax ?? Math.min(MEMORY_KEYS_MAX_DEFAULT, Math.floor(capacity));
}

/** Counts the workers and their supervisor process. */
function countProcesses({ server }: Settings): number {
  const workers = server.workers === 'auto' ? availableParallelism() : server.workers;
  return workers > 1 ? workers + 1 : 1;
}
