/**
 * Checks token buckets and sliding windows against an oracle that knows only which hits arrived and which were allowed.
 */
import { describe, expect, test } from 'vitest';
import { Unit } from '../../../src/core/rules/unit.ts';
import {
  createMeteredWindow,
  type LimitWindow,
  type Meter,
} from '../../../src/core/rules/window.ts';
import { MemoryCounterStore } from '../../../src/counters/memory/memory-counter-store.ts';
import { chargeSync, createMeter, formatReading } from '../../contract/charges.ts';
import { deriveSeed, fc } from '../../support/seeded.ts';

interface Arrival {
  /** The time since the previous arrival. */
  readonly afterMs: number;
  readonly hits: number;
}
interface Allowed {
  readonly time: number;
  readonly hits: number;
}

const START = 1_700_000_000_123;

/** Returns the arrivals that the store allows. */
function listAllowed(window: LimitWindow, arrivals: readonly Arrival[]): Allowed[] {
  let now = START;
  const store = new MemoryCounterStore({ now: () => now });
  const { capacity } = window.meter as Meter;
  const allowed: Allowed[] = [];
  for (const { afterMs, hits } of arrivals) {
    now += afterMs;
    const request = chargeSync(store, { key: 'k', window, limit: capacity, hits });
    if (request.after <= capacity) allowed.push({ time: now, hits });
  }
  return allowed;
}

/** Returns the most hits allowed in any interval of `lengthMs`. */
function findPeakHits(allowed: readonly Allowed[], lengthMs: number): number {
  const sums = allowed.map(({ time }) =>
    allowed
      .filter((other) => other.time >= time && other.time < time + lengthMs)
      .reduce((sum, { hits }) => sum + hits, 0),
  );
  return Math.max(0, ...sums);
}

const arrivals = fc.array(
  fc.record({
    afterMs: fc.oneof(fc.constant(0), fc.nat(60), fc.nat(1500)),
    hits: fc.oneof({ weight: 4, arbitrary: fc.constant(1) }, fc.integer({ min: 1, max: 6 })),
  }),
  { maxLength: 150 },
);
const RUNS = { seed: deriveSeed(7), numRuns: 400 };

describe('a sliding window', () => {
  test('never allows more than the limit in any interval of its length', async () => {
    await fc.assert(
      fc.property(arrivals, fc.integer({ min: 0, max: 20 }), (generated, limit) => {
        const allowed = listAllowed(createMeter('sliding_window', limit, Unit.SECOND), generated);
        expect(findPeakHits(allowed, 1000)).toBeLessThanOrEqual(limit);
      }),
      RUNS,
    );
  });

  test.each([1, 7, 10, 100])('allows 95%% of a limit of %i under sustained demand', (limit) => {
    const seconds = 60;
    const steady = Array.from({ length: seconds * 500 }, () => ({ afterMs: 2, hits: 1 }));
    const { length } = listAllowed(createMeter('sliding_window', limit, Unit.SECOND), steady);
    expect(length).toBeGreaterThanOrEqual(Math.floor(0.95 * limit * seconds));
  });
});

describe('a token bucket', () => {
  test('never allows more than the burst plus the rate in any interval', async () => {
    await fc.assert(
      fc.property(
        arrivals,
        fc.integer({ min: 1, max: 20 }),
        fc.integer({ min: 1, max: 20 }),
        (generated, requests, capacity) => {
          const meter = { algorithm: 'token_bucket', requests, capacity } as const;
          const allowed = listAllowed(createMeteredWindow(Unit.SECOND, 1, meter), generated);
          for (const lengthMs of [1, 100, 999, 2500, 10_000]) {
            const max = capacity + (requests * (lengthMs - 1)) / 1000;
            expect(findPeakHits(allowed, lengthMs)).toBeLessThanOrEqual(max);
          }
        },
      ),
      RUNS,
    );
  });

  test.each([1, 7, 10, 100])(
    'allows all of %i per second under sustained demand',
    { tags: 'slow' },
    (requests) => {
      const meter = { algorithm: 'token_bucket', requests, capacity: 3 } as const;
      const seconds = 60;
      const steady = Array.from({ length: seconds * 1000 }, () => ({ afterMs: 1, hits: 1 }));
      const { length } = listAllowed(createMeteredWindow(Unit.SECOND, 1, meter), steady);
      expect(length).toBeGreaterThanOrEqual(requests * seconds);
    },
  );
});

test.each(['token_bucket', 'sliding_window'] as const)(
  'a charge that a %s rejects is allowed exactly after its reset time',
  async (algorithm) => {
    const window = createMeteredWindow(Unit.MINUTE, 1, { algorithm, requests: 7, capacity: 7 });
    await fc.assert(
      fc.property(arrivals, fc.integer({ min: 1, max: 7 }), (generated, hits) => {
        let now = START;
        const store = new MemoryCounterStore({ now: () => now });
        const send = (cost: number) =>
          chargeSync(store, { key: 'k', window, limit: 7, hits: cost });
        for (const { afterMs, hits: cost } of generated) {
          now += afterMs;
          send(cost);
        }
        const rejected = send(hits);
        if (rejected.after <= 7) return;
        now += rejected.resetMs - 1;
        expect(send(hits).after).toBeGreaterThan(7);
        now += 1;
        expect(send(hits).after).toBeLessThanOrEqual(7);
      }),
      RUNS,
    );
  },
);

test('applies a lowered burst immediately, and drops idle counters', async () => {
  let now = START;
  const store = new MemoryCounterStore({ now: () => now });
  const bucket = (capacity: number): LimitWindow =>
    createMeteredWindow(Unit.SECOND, 1, { algorithm: 'token_bucket', requests: 1, capacity });
  const send = (limit: number, hits: number): string =>
    formatReading(chargeSync(store, { key: 'k', window: bucket(limit), limit, hits }));
  expect([send(100, 90), send(10, 1)]).toEqual(['0>90', '10>11']);
  now += 3000;
  expect(send(10, 3)).toBe('7>10');
  expect(store.keyCount).toBe(1);
  now += 1_000_000;
  store.sweep();
  expect(store.keyCount).toBe(0);
});
