/** Process-wide V8 garbage collector tuning that keeps pauses away from requests. */
import { setFlagsFromString } from 'node:v8';
import { runInNewContext } from 'node:vm';

/**
 * Runs one full collection before requests arrive. Until its first full collection, V8 keeps lowering the heap size that
 * triggers one, so that collection would come during traffic and stall requests for 20 ms. After this call, the heap must
 * grow severalfold before the next one, which is minutes away.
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

/** Blocks the event loop for about 1 ms per MiB of live objects. */
export function runMajorGc(): void {
  collect ??= exposeGc();
  collect();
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
