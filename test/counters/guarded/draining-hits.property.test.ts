/** The replay ledger's sliding windows and token buckets, compared with the counters that they stand for. */
import { expect, test } from 'vitest';
import { Unit } from '../../../src/core/rules/unit.ts';
import { ALGORITHMS } from '../../../src/core/rules/window.ts';
import {
  countUndrainedHits,
  createHitBatch,
  findDrainEnd,
  type HitBatches,
  mergeHitBatches,
  packBatches,
  removeHits,
} from '../../../src/counters/guarded/draining-hits.ts';
import { MemoryCounterStore } from '../../../src/counters/memory/memory-counter-store.ts';
import { chargeSync, createMeter } from '../../contract/charges.ts';
import { fc } from '../../support/seeded.ts';

/** One slice of the sliding window, and the time in which the slowest bucket drains one hit. */
const STEP_MS = 3000;
const LIMIT = 60;

const step = fc.record({
  elapsed: fc.constantFrom(0, 0, 1, 2, 10, 21),
  hits: fc.integer({ min: -4, max: 6 }),
  isSwapped: fc.boolean(),
});
const steps = fc.array(step, { minLength: 10, maxLength: 30 });

test.each(ALGORITHMS)(
  "hits drain as in a %s with one replica's share of the rate",
  async (algorithm) => {
    const window = createMeter(algorithm, LIMIT, Unit.MINUTE);
    const property = fc.property(steps, fc.constantFrom(1, 3), (history, replicas) => {
      let now = 1000 * STEP_MS;
      const store = new MemoryCounterStore({ now: () => now });
      const share = { key: 'k', window: createMeter(algorithm, LIMIT / replicas, Unit.MINUTE) };
      let batches: HitBatches = [];
      for (const { elapsed, hits, isSwapped } of history) {
        now += elapsed * STEP_MS;
        const { before, after } = chargeSync(store, {
          ...share,
          hits: Math.abs(hits),
          isRefund: hits < 0,
          isPayment: hits > 0,
        });
        if (hits > 0) {
          const added = packBatches([
            createHitBatch(window, { hits, before: before * replicas }, { now, replicas }),
          ]);
          // After a failed replay, the older hits return to the ledger last.
          batches = isSwapped
            ? mergeHitBatches(added, batches, now)
            : mergeHitBatches(batches, added, now);
        } else batches = removeHits(batches, -hits);
        expect(countUndrainedHits(batches, now)).toBe(after);
        if (after > 0)
          expect(findDrainEnd(batches) - now).toBe(
            chargeSync(store, { ...share, hits: 0 }).resetMs,
          );
      }
    });
    await fc.assert(property, { numRuns: 60 });
  },
);

test.each([
  ['sliding_window', 21],
  ['token_bucket', 1],
] as const)('a busy %s keeps %i batches, however long the outage lasts', (algorithm, count) => {
  const window = createMeter(algorithm, LIMIT, Unit.MINUTE);
  let batches: HitBatches = [];
  for (let now = 0; now <= 50 * STEP_MS; now += 1000) {
    const batch = createHitBatch(window, { hits: 1, before: 5 }, { now, replicas: 1 });
    batches = mergeHitBatches(batches, packBatches([batch]), now);
  }
  expect(batches).toHaveLength(3 * count);
});
