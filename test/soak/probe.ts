/**
 * Preloaded into each replica through NODE_OPTIONS. On SIGUSR2, the wall clock moves to the offset in the file
 * SOAK_CLOCK_FILE, and the replica logs the resources that it holds.
 */
import { createHook } from 'node:async_hooks';
import { readdirSync, readFileSync } from 'node:fs';
import { getHeapSpaceStatistics } from 'node:v8';

export interface Resources {
  /** Excludes compiled code, which grows for as long as V8 finds functions to optimize. */
  readonly heapBytes: number;
  readonly bufferBytes: number;
  readonly descriptors: number;
  readonly timers: number;
}

function readOffsetMs(): number {
  return 1000 * Number(readFileSync(process.env['SOAK_CLOCK_FILE'] as string, 'utf8'));
}

const trueNow = Date.now;
let offsetMs = readOffsetMs();
Date.now = () => trueNow() + offsetMs;

// `process.getActiveResourcesInfo` omits unreferenced timers, and most of Weir's are.
const timers = new Set<number>();
const hooks = {
  init(id: number, type: string): void {
    if (type === 'Timeout') timers.add(id);
  },
  destroy(id: number): void {
    timers.delete(id);
  },
  trackPromises: false,
};
createHook(hooks).enable();

function measureResources(): Resources {
  // V8 frees buffers in the background, and finishes that before its next collection.
  gc!();
  gc!();
  const dataSpaces = getHeapSpaceStatistics().filter(
    ({ space_name }) => !/code|trusted/.test(space_name),
  );
  const heapBytes = dataSpaces.reduce((sum, space) => sum + space.space_used_size, 0);
  const { external } = process.memoryUsage();
  const descriptors = readdirSync('/dev/fd').length;
  return { heapBytes, bufferBytes: external, descriptors, timers: timers.size };
}

process.on('SIGUSR2', () => {
  offsetMs = readOffsetMs();
  console.log(`resources ${JSON.stringify(measureResources())}`);
});
