import { describe, expect, test } from 'vitest';
import { divideFairly } from '../../../src/quota/ledger/water-filling.ts';
import { testRounds } from '../../support/runner/rounds.ts';
import { fc } from '../../support/seeded.ts';

const LIMIT_MAX = 2 ** 32 - 1;
const WEIGHT_MIN = 0.01;

const amount = fc.oneof(fc.nat({ max: 20 }), fc.nat({ max: 5000 }), fc.nat({ max: LIMIT_MAX }));
const weight = fc.oneof(fc.constantFrom(0, 0.5, 1), fc.double({ min: 0, max: 1, noNaN: true }));
const claims = fc.array(fc.record({ wants: amount, weight }), { maxLength: 40 });

const sum = (numbers: readonly number[]): number => numbers.reduce((a, b) => a + b, 0);

type Row = [
  name: string,
  capacity: number,
  wants: number[],
  weights: number[],
  floor: number,
  shares: number[],
];

describe('water-filling', () => {
  test.each<Row>([
    ['no claims', 10, [], [], 0, []],
    ['enough capacity for all claims', 10, [3, 4], [1, 1], 0, [3, 4]],
    ['too little capacity and equal weights', 10, [3, 8, 9], [1, 1, 1], 0, [3, 4, 3]],
    ['unequal weights', 12, [99, 99], [1, 0.5], 0, [8, 4]],
    ['a heavy claim with little demand', 12, [2, 99, 99], [1, 0.5, 0.5], 0, [2, 5, 5]],
    ['a floor for an idle claim', 10, [0, 99], [1, 1], 2, [2, 8]],
    ['a floor when another claim wants the whole capacity', 10, [0, 10], [1, 1], 2, [2, 8]],
    ['floors that exceed the capacity', 3, [0, 0], [1, 1], 5, [1, 1]],
    ['zero capacity', 0, [5, 5], [1, 1], 3, [0, 0]],
    ['less capacity than claims', 2, [5, 5, 5], [1, 1, 1], 1, [1, 1, 0]],
    ['an unhealthy claim next to a healthy one', 101, [999, 999], [0, 1], 0, [1, 100]],
    ['a lone unhealthy claim', 10, [99], [0], 0, [10]],
  ])('handles %s', (_name, capacity, demands, weights, floor, shares) => {
    const allClaims = demands.map((wants, index) => ({ wants, weight: weights[index]! }));
    expect(divideFairly(capacity, allClaims, floor)).toEqual(shares);
  });

  testRounds(
    'distributes the smaller of the capacity and the total demand',
    { short: 100, long: 2000 },
    async (numRuns) => {
      await fc.assert(
        fc.property(amount, claims, amount, (capacity, allClaims, floor) => {
          const floorEach = Math.min(floor, Math.floor(capacity / Math.max(1, allClaims.length)));
          const shares = divideFairly(capacity, allClaims, floor);
          const wanted = sum(allClaims.map(({ wants }) => Math.max(wants, floorEach)));
          expect(sum(shares)).toBe(Math.min(capacity, wanted));
        }),
        { numRuns },
      );
    },
  );

  testRounds(
    'keeps each share between its floor and its demand',
    { short: 100, long: 2000 },
    async (numRuns) => {
      await fc.assert(
        fc.property(amount, claims, amount, (capacity, allClaims, floor) => {
          const floorEach = Math.min(floor, Math.floor(capacity / Math.max(1, allClaims.length)));
          divideFairly(capacity, allClaims, floor).forEach((share, index) => {
            expect(Number.isSafeInteger(share)).toBe(true);
            expect(share).toBeGreaterThanOrEqual(floorEach);
            expect(share).toBeLessThanOrEqual(Math.max(allClaims[index]!.wants, floorEach));
          });
        }),
        { numRuns },
      );
    },
  );

  testRounds(
    'gives a claim more per weight than another only if the other is satisfied',
    { short: 100, long: 2000 },
    async (numRuns) => {
      await fc.assert(
        fc.property(
          fc.nat({ max: 100_000 }),
          claims,
          fc.nat({ max: 50 }),
          (capacity, allClaims, floor) => {
            const floorEach = Math.min(floor, Math.floor(capacity / Math.max(1, allClaims.length)));
            const shares = divideFairly(capacity, allClaims, floor);
            const perWeight = (index: number, share: number): number =>
              share / Math.max(WEIGHT_MIN, allClaims[index]!.weight);
            for (let rich = 0; rich < allClaims.length; rich += 1) {
              if (shares[rich]! <= floorEach) continue;
              for (let poor = 0; poor < allClaims.length; poor += 1) {
                const isSatisfied = shares[poor]! >= Math.max(floorEach, allClaims[poor]!.wants);
                if (isSatisfied) continue;
                // Allow for integer rounding of one unit on each side.
                const richLess = perWeight(rich, shares[rich]! - 1);
                expect(richLess).toBeLessThanOrEqual(
                  perWeight(poor, shares[poor]! + 1) * (1 + 1e-6),
                );
              }
            }
          },
        ),
        { numRuns },
      );
    },
  );
});
