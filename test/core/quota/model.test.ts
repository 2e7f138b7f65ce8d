/** Checks the lease invariants under randomized faults. */
import { describe, expect, test } from 'vitest';
import type { HeldRate } from '../../../src/core/quota/held-rate.ts';
import { deriveSeed } from '../../support/seeded.ts';
import { Model } from './support/model.ts';

const RUN_MS = 60_000;
/** Seeds per test, chosen to stay well below the timeout on a busy machine. */
const SEEDS_PER_TEST = 6;

function runModel(run: number): Model {
  const seed = deriveSeed(run);
  const model = new Model({ seed });
  try {
    model.run(RUN_MS);
  } catch (error) {
    throw new Error(`seed ${seed}, ${model.now} ms`, { cause: error });
  }
  return model;
}

describe('under message loss, delays, pauses, suspends, elections and restarts', () => {
  test.each([1, 7, 13, 19, 25])('every invariant holds (seeds from %i)', (first) => {
    let admitted = 0;
    for (let seed = first; seed < first + SEEDS_PER_TEST; seed += 1)
      admitted += runModel(seed).checks.admitted;
    expect(admitted).toBeGreaterThan(SEEDS_PER_TEST * 1000);
  });
});

describe('after all faults end', () => {
  test('every holder gets a fair share and the rate is fully granted', () => {
    for (let seed = 101; seed < 101 + SEEDS_PER_TEST; seed += 1) {
      const model = runModel(seed);
      model.heal();
      // Wait for dead sessions to expire and live ones to report, plus three renewals.
      const { ttlMs, renewMs } = model.options;
      model.run(2 * ttlMs + 3 * renewMs);
      const rates = model.holders.map(({ holder, clock }) => {
        const { at, wall } = clock.at(model.now);
        return (holder.findSpendableShare('rate', at, wall) as HeldRate | null)?.size.rate ?? 0;
      });
      expect(rates.reduce((sum, rate) => sum + rate, 0)).toBeGreaterThanOrEqual(95);
      expect(Math.min(...rates)).toBeGreaterThanOrEqual(20);
    }
  });
});
