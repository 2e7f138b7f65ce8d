/**
 * Measures the memory store's time per charge with 1,000 and 1 million counters, and its longest stall while inserting
 * 1 million keys. Run: node test/bench/memory-store.ts
 */
import { performance } from 'node:perf_hooks';
import { NO_LIMIT } from '../../src/core/rules/limit.ts';
import { Unit } from '../../src/core/rules/unit.ts';
import { EPOCH_CALENDAR } from '../../src/core/rules/window.ts';
import { createInternalGroup } from '../../src/counters/groups.ts';
import { MemoryCounterStore } from '../../src/counters/memory/memory-counter-store.ts';
import type { Charge, ChargeGroup } from '../../src/limiter/counter-store.ts';
import { median } from './median.ts';

const LIMIT = Object.freeze({
  ...NO_LIMIT,
  capacity: 1000,
  window: EPOCH_CALENDAR.getWindow(Unit.HOUR),
});
const LISTENER = { onComplete: () => {} };
/** Requests are built just before each timed batch, so their keys are in the CPU cache, as after decoding. */
const BATCH_SIZE = 500;
const ROUNDS = 4;
const NOON = Date.UTC(2026, 10, 5, 12);

/** Builds a typical 42-character key by concatenation at run time. */
function createRequest(id: number): ChargeGroup[] {
  const user = `u${String(id).padStart(9, '0')}`;
  const charge: Charge = {
    key: `h8:checkout,4:user=${user.length}:${user},3:a=1:b`,
    limit: LIMIT,
    hits: 1,
    isRefund: false,
    isBinding: true,
    degraded: null,
    before: 0,
    after: 0,
    resetMs: 0,
  };
  return [createInternalGroup([charge])];
}

/** With `isNew`, every charge uses a newly built key string. */
function measureSpeed(keys: number, charges: number, isNew: boolean): void {
  const store = new MemoryCounterStore({ now: Date.now });
  for (let id = 0; id < keys; id += 1) store.charge(createRequest(id), LISTENER);
  const known = Array.from({ length: BATCH_SIZE }, (_, id) => createRequest((id * 7919) % keys));
  const durations: number[] = [];
  for (let done = 0; done < charges; done += BATCH_SIZE) {
    const requests = isNew ? known.map((_, i) => createRequest(((done + i) * 7919) % keys)) : known;
    const start = performance.now();
    for (let i = 0; i < BATCH_SIZE; i += 1) store.charge(requests[i] as ChargeGroup[], LISTENER);
    durations.push(performance.now() - start);
  }
  const ns = ((median(durations) * 1e6) / BATCH_SIZE).toFixed(0);
  console.log(`${keys} counters, ${isNew ? 'new' : 'known'} key strings: ${ns} ns per charge`);
}

/**
 * Takes each key's fastest insertion across several rounds, which filters out garbage collection and other processes.
 */
function measureStalls(keys: number, keysMax: number): void {
  const least = new Float64Array(keys).fill(Number.POSITIVE_INFINITY);
  let evictions = 0;
  for (let round = 0; round < ROUNDS; round += 1) {
    const store = new MemoryCounterStore({ now: () => NOON, keysMax });
    for (let id = 0; id < keys; id += 1) {
      const request = createRequest(id);
      const start = performance.now();
      store.charge(request, LISTENER);
      least[id] = Math.min(least[id] as number, performance.now() - start);
    }
    evictions = store.evictions;
  }
  const slowest = least.toSorted().slice(-6).reverse();
  const text = Array.from(slowest, (ms) => ms.toFixed(2)).join(' ');
  console.log(`${keys} keys into ${keysMax}, ${evictions} evicted: slowest charges, ms: ${text}`);
}

measureSpeed(1000, 2_000_000, false);
measureSpeed(1000, 2_000_000, true);
measureSpeed(1_000_000, 2_000_000, true);
measureStalls(1_000_000, 1_000_000);
measureStalls(1_000_000, 250_000);
