/** Process-wide V8 garbage collector tuning that keeps pauses away from requests. */
import { setFlagsFromString } from 'node:v8';
import { runInNewContext } from 'node:vm';

/**
 * Disables V8's allocation-site pretenuring. Requests that are waiting for Redis survive young-generation collections,
 * so V8 starts allocating requests in the old generation. There they live for seconds and retain young objects, which
 * makes each young collection take 25 ms instead of 2 ms. This affected about half of all processes after a few seconds
 * of load.
 *
 * Call this function first at startup, because the flag does not affect code that has already run.
 */
export function disablePretenuring(): void {
  setFlagsFromString('--no-allocation-site-pretenuring');
}

/**
 * Runs one full collection (20 to 30 ms) before requests arrive. Until its first full collection, V8 keeps lowering the
 * heap size that triggers one. Without this call, that collection came after about 17 s of load and stalled up to 100
 * requests for 20 ms. The next full collection comes only when the heap has grown to a multiple of its live size, which
 * takes minutes.
 */
export function collectStartupGarbage(): void {
  if (isStartupCollected) return;
  isStartupCollected = true;
  exposeGc()();
}
let isStartupCollected = false;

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
 * Keeps the heap small for CLI commands that stream a million rows and share the service's container. V8 would
 * otherwise let their garbage take more than 50 MiB. Collections become more frequent, so the service must not call
 * this.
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
