/**
 * Keeps a reload from killing the process. The previous rules serve until the new ones are compiled, so a reload needs
 * memory for both, and for the parser thread. A first load is not guarded: a crash stops a rollout, while a replica
 * without limits would serve.
 */
import { getHeapStatistics } from 'node:v8';
import { readContainerBytes } from '../../runtime/cgroup.ts';
import { runMajorGc } from '../../runtime/garbage.ts';
import { findOldSpaceBytesMax } from '../../runtime/v8-flags.ts';
import type { DescriptorSlice } from './descriptor-slice.ts';

/** These take about 3 MiB. A smaller reload is never refused, because it may be the fix for an incident. */
const UNCHECKED_DESCRIPTORS_MAX = 2000;
/**
 * V8 aborts after four collections in a row that leave 80% of the old space in use. A forced collection blocks
 * requests, so it runs only just below that.
 */
const COLLECT_AT_RATIO = 0.785;
const LIVE_RATIO_MAX = 0.76;
/** What a reload leaves free of a container's memory. */
const CONTAINER_RESERVE_BYTES = 32 * 1024 * 1024;

const NO_ROOM_MESSAGE =
  'the new limits do not fit in memory beside the active ones: restart the replica with more memory';

export class MemoryGuard {
  #descriptorCount = 0;

  /** Yields `slices` unchanged. Throws if the rules that were compiled from them have nearly filled the memory. */
  async *watch(slices: AsyncIterable<DescriptorSlice>): AsyncGenerator<DescriptorSlice> {
    for await (const slice of slices) {
      yield slice;
      this.#descriptorCount += slice.settingsIndexes.length;
      if (this.#descriptorCount <= UNCHECKED_DESCRIPTORS_MAX) continue;
      if (isHeapFull() || measureContainerRoom() < 0) throw new Error(NO_ROOM_MESSAGE);
    }
  }
}

/** Returns the bytes that a reload may still take from the container, or Infinity without a memory limit. */
export function measureContainerRoom(): number {
  return readContainerBytes() - CONTAINER_RESERVE_BYTES - process.memoryUsage.rss();
}

function isHeapFull(): boolean {
  const max = findOldSpaceBytesMax();
  if (getHeapStatistics().used_heap_size < COLLECT_AT_RATIO * max) return false;
  runMajorGc();
  return getHeapStatistics().used_heap_size > LIVE_RATIO_MAX * max;
}
