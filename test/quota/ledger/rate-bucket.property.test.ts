import { describe, expect, test } from 'vitest';
import { RateBucket } from '../../../src/quota/ledger/rate-bucket.ts';
import { testRounds } from '../../support/runner/rounds.ts';
import { fc } from '../../support/seeded.ts';

const DAY_MS = 86_400_000;
const LIMIT_MAX = 2 ** 32 - 1;

const unitMs = fc.constantFrom(1000, 60_000, 3_600_000, DAY_MS);
const rate = fc.oneof(fc.nat({ max: 100 }), fc.nat({ max: LIMIT_MAX }));
const burst = fc.oneof(fc.nat({ max: 100 }), fc.nat({ max: LIMIT_MAX }));
const pause = fc.oneof(fc.nat({ max: 5 }), fc.nat({ max: 100_000 }), fc.nat({ max: 100 * DAY_MS }));

describe('a token bucket', () => {
  test('starts empty, fills at its rate and is capped at its burst', () => {
    const bucket = new RateBucket(1000, { rate: 10, burst: 5 }, 0);
    expect(bucket.take(1, 0)).toBe(false);
    expect(bucket.computeWaitMs(1)).toBe(100);
    expect(bucket.take(1, 99)).toBe(false);
    expect(bucket.take(1, 100)).toBe(true);
    expect(bucket.computeWaitMs(5)).toBe(500);
    expect(bucket.computeWaitMs(6)).toBe(Infinity);
    expect(bucket.take(6, 100_000)).toBe(false);
    expect(bucket.take(5, 100_000)).toBe(true);
    expect(bucket.tokens).toBe(0);
    expect(bucket.computeWaitMs(0)).toBe(0);
  });

  test('counts its tokens and its progress toward the next one in a wait', () => {
    const bucket = new RateBucket(1000, { rate: 10, burst: 5 }, 0);
    bucket.add(1, 130);
    expect([1, 2, 4].map((hits) => bucket.computeWaitMs(hits))).toEqual([0, 0, 170]);
  });

  test('keeps nothing beyond its burst, not even a fraction of a token', () => {
    const bucket = new RateBucket(1000, { rate: 10, burst: 5 }, 0);
    expect([bucket.take(5, 550), bucket.take(1, 649)]).toEqual([true, false]);
    bucket.add(9, 649);
    expect([bucket.tokens, bucket.burst]).toEqual([5, 5]);
  });

  test('never fills at rate 0, and ignores time that moves back', () => {
    const bucket = new RateBucket(1000, { rate: 0, burst: 5 }, 50);
    expect(bucket.take(1, 1e9)).toBe(false);
    expect(bucket.computeWaitMs(1)).toBe(Infinity);
    const other = new RateBucket(1000, { rate: 1000, burst: 5 }, 50);
    expect(other.take(1, 40)).toBe(false);
    expect(other.take(1, 51)).toBe(true);
  });

  test('accrues at the old rate until resized, then drops tokens above the new burst', () => {
    const bucket = new RateBucket(1000, { rate: 10, burst: 50 }, 0);
    bucket.resize({ rate: 1, burst: 50 }, 1000);
    expect(bucket.tokens).toBe(10);
    bucket.resize({ rate: 1, burst: 3 }, 2000);
    expect(bucket.tokens).toBe(3);
    expect(bucket.size).toEqual({ rate: 1, burst: 3 });
    bucket.clear(3000);
    expect(bucket.take(1, 3999)).toBe(false);
    expect(bucket.take(1, 4000)).toBe(true);
  });

  testRounds(
    'accrues exactly floor(rate × time / unit) tokens, however often it is read',
    { short: 100, long: 2000 },
    async (numRuns) => {
      await fc.assert(
        fc.property(unitMs, rate, fc.array(pause, { maxLength: 30 }), (unit, perUnit, pauses) => {
          const bucket = new RateBucket(unit, { rate: perUnit, burst: LIMIT_MAX }, 0);
          let now = 0;
          let taken = 0n;
          for (const pauseMs of pauses) {
            now += pauseMs;
            bucket.take(0, now);
            // Drain the bucket each time, so that the burst does not cap it.
            taken += BigInt(bucket.tokens);
            const isCapped = bucket.tokens === LIMIT_MAX;
            bucket.take(bucket.tokens, now);
            if (isCapped) return;
            expect(taken).toBe((BigInt(perUnit) * BigInt(now)) / BigInt(unit));
          }
        }),
        { numRuns },
      );
    },
  );

  testRounds(
    'allows at most burst + rate × time in any interval',
    { short: 100, long: 1000 },
    async (numRuns) => {
      const step = fc.record({ pause, hits: fc.nat({ max: 200 }) });
      await fc.assert(
        fc.property(unitMs, rate, burst, fc.array(step, { maxLength: 30 }), (unit, r, b, steps) => {
          const bucket = new RateBucket(unit, { rate: r, burst: b }, 0);
          const admitted: { at: number; hits: number }[] = [];
          let now = 0;
          for (const { pause: wait, hits } of steps) {
            now += wait;
            if (bucket.take(hits, now)) admitted.push({ at: now, hits });
          }
          admitted.forEach((from, first) => {
            let sum = 0n;
            for (const to of admitted.slice(first)) {
              sum += BigInt(to.hits);
              const earned = BigInt(r) * BigInt(to.at - from.at);
              expect(sum * BigInt(unit)).toBeLessThanOrEqual(BigInt(b) * BigInt(unit) + earned);
            }
          });
        }),
        { numRuns },
      );
    },
  );

  test('predicts exactly when enough tokens will be available', async () => {
    await fc.assert(
      fc.property(unitMs, rate, burst, fc.integer({ min: 1, max: 1000 }), (unit, r, b, hits) => {
        const bucket = new RateBucket(unit, { rate: r, burst: b }, 0);
        const wait = bucket.computeWaitMs(hits);
        if (wait === Infinity) {
          expect(r === 0 || hits > b).toBe(true);
          return;
        }
        expect(bucket.take(hits, wait - 1)).toBe(false);
        expect(bucket.take(hits, wait)).toBe(true);
      }),
      { numRuns: 1000 },
    );
  });
});
