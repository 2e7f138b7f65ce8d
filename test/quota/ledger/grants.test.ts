import { describe, expect, test } from 'vitest';
import { computeChunk, isDecidedAtLeader } from '../../../src/quota/ledger/grants.ts';
import { fc } from '../../support/seeded.ts';

describe('computeChunk', () => {
  test.each([
    ['the demand while plenty is left', 1_000_000, 10, 500, 1, 500],
    ['the demand rounded up', 1_000_000, 10, 0.2, 1, 1],
    ['at least the minimum chunk', 1_000_000, 10, 3, 20, 20],
    ['half of an equal split near the limit', 100, 10, 500, 1, 5],
    ['1 if half of an equal split is less than 1', 12, 10, 500, 1, 1],
    ['the remainder if it is below the minimum chunk', 12, 10, 500, 20, 12],
    ['0 if there are fewer hits than holders', 9, 10, 500, 1, 0],
    ['0 if nothing is left', 0, 1, 500, 1, 0],
  ])('returns %s', (_name, remaining, holders, wanted, min, chunk) => {
    expect(computeChunk({ remaining, holders, wanted, min, isLeader: false })).toBe(chunk);
  });

  test('gives the leader the remainder when there are fewer hits than holders', () => {
    const request = { holders: 10, wanted: 1, min: 1, isLeader: true };
    expect(computeChunk({ ...request, remaining: 9 })).toBe(9);
    expect(computeChunk({ ...request, remaining: 10 })).toBe(1);
    expect(isDecidedAtLeader(9, 10)).toBe(true);
    expect(isDecidedAtLeader(10, 10)).toBe(false);
  });

  test('shrinks chunks geometrically until the leader takes over', async () => {
    await fc.assert(
      fc.property(
        fc.nat({ max: 10_000_000 }),
        fc.integer({ min: 1, max: 100 }),
        (limit, holders) => {
          let remaining = limit;
          let last = Infinity;
          let rounds = 0;
          while (remaining >= holders) {
            for (let index = 0; index < holders && remaining >= holders; index += 1) {
              const chunk = computeChunk({
                remaining,
                holders,
                wanted: Infinity,
                min: 1,
                isLeader: false,
              });
              // This runs millions of times, and `expect` would dominate the test's duration.
              if (chunk < 1 || chunk > last)
                throw new Error(`invalid chunk ${chunk}: the previous one was ${last}`);
              remaining -= chunk;
              last = chunk;
            }
            rounds += 1;
          }
          // While chunks exceed 1, each round takes 1 - (1 - 1/2N)^N of the remainder, at least 39%.
          expect(rounds).toBeLessThanOrEqual(
            Math.ceil(Math.log(limit + 1) / Math.log(1 / 0.68)) + 3,
          );
          expect(remaining).toBeGreaterThanOrEqual(0);
        },
      ),
      { numRuns: 300 },
    );
  });
});
