/** Process-wide V8 garbage collector tuning that keeps pauses away from requests. */
import { setFlagsFromString } from 'node:v8';
import { runInNewContext } from 'node:vm';

/**
 * Disables pretenuring, by which V8 allocates objects directly in the old generation if it expects them to live long.
 * Requests that wait for Redis look long-lived. In the old generation, finished requests stay uncollected for seconds
 * and keep young objects alive. Each young-generation collection then takes 25 ms instead of 2 ms. This affected about
 * half of all processes after a few seconds of load.
 *
 * Call this function first at startup, because the flag does not affect code that has already run.
 */
export function disablePretenuring(): void {
  setFlagsFromString('--no-allocation-site-pretenuring');
}

/**
 * Makes V8 free each job of its Maglev compiler when the job ends. Otherwise finished jobs wait for the only background
 * thread, which is busy compiling. The warm-up would pile up 25 MB of them, and malloc never returns that memory.
 */
export function freeCompilerJobsPromptly(): void {
  const hasMaglev = Number.parseInt(process.versions.node, 10) >= 24;
  if (hasMaglev && !process.execArgv.some((option) => /maglev.destroy.on.background/.test(option)))
    setFlagsFromString('--no-maglev-destroy-on-background');
}

/**
 * Runs one full collection (20 to 30 ms) before requests arrive. Until its first full collection, V8 keeps lowering the
 * heap size that triggers one. Without this call, that collection came after about 17 s of load and stalled up to 100
 * requests for 20 ms. After this call, the heap must grow severalfold before the next full collection, which is minutes
 * away.
 */
export function collectStartupGarbage(): void {
  if (hasCollectedStartupGarbage) return;
  hasCollectedStartupGarbage = true;
  exposeGc()();
}
let hasCollectedStartupGarbage = false;

/**
 * Collects only the young generation, which takes a few milliseconds if done often. Call it repeatedly while allocating
 * many long-lived objects. Otherwise V8 would wait until the young generation is full, and then move all the objects to
 * the old generation in one long pause.
 */
export function runMinorGc(): void {
  collect ??= exposeGc();
  collect({ type: 'minor' });
}

/**
 * Keeps the heap small for CLI commands, which may share the service's container and its memory limit. Streaming a
 * million rows would otherwise accumulate more than 50 MiB of garbage. The service must not call this function, because
 * collections become more frequent.
 */
export function preferSmallHeap(): void {
  setFlagsFromString('--semi-space-growth-factor=1');
  setFlagsFromString('--optimize-for-size');
}

type Collect = (options?: { readonly type: 'minor' }) => void;
let collect: Collect | null = null;

function exposeGc(): Collect {
  setFlagsFromString('--expose-gc');
  const gc = runInNewContext('gc') as Collect;
  setFlagsFromString('--no-expose-gc');
  return gc;
}
