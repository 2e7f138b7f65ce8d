/**
 * Checks features in combination: two real replicas and a real Redis against an oracle of the whole service.
 * `COMBINATION_CALLS` sets the minimum number of calls for a long run, as `npm run test:combinations` does.
 */
import { expect, test } from 'vitest';
import { describeWithMovedClock } from '../support/programs.ts';
import { deriveSeed, SEED } from '../support/seeded.ts';
import { TOPOLOGIES } from './counter-servers.ts';
import { PairCoverage } from './features.ts';
import { runRound, runRoundInMemory } from './round.ts';

const CALLS_MIN = Number(process.env['COMBINATION_CALLS'] ?? 0);
const IS_LONG = CALLS_MIN !== 0;
/** A long run has larger phases, because each phase waits for restarts and for operator changes to propagate. */
const SIZE = IS_LONG ? { scenarios: 60, calls: 200 } : { scenarios: 12, calls: 24 };
/** A cluster changes only how counters are reached, so one round is enough, and by default a small one. */
const CLUSTER_SIZE = IS_LONG ? { scenarios: 20, calls: 60 } : { scenarios: 4, calls: 12 };
/** Calls per bin differ only in the store, which the store contract and the limiter's oracle also cover. */
const CLUSTERS = IS_LONG || SEED !== 1 ? TOPOLOGIES.slice(1) : (['cluster-by-node'] as const);
const CALLS_PER_PAIR_MIN = 5;
/** Rounds are added until every pair has its minimum. */
const COVERAGE_ROUNDS_MAX = 4;
/** Allows for all coverage rounds on a busy machine. */
const TEST_MS_MAX = 600_000;

test('a replica with in-memory counters agrees with the oracle', async () => {
  const coverage = new PairCoverage();
  await runRoundInMemory({ seed: SEED, scenarios: 12, calls: 24, coverage });
  expect(coverage.rejections).toBeGreaterThan(0);
});

describeWithMovedClock('feature combinations', (faketime) => {
  const options = { timeout: IS_LONG ? 0 : TEST_MS_MAX };

  test('two replicas agree with the oracle for every pair of features', options, async () => {
    expect(CALLS_MIN, 'COMBINATION_CALLS must be a number of calls').toBeGreaterThanOrEqual(0);
    const coverage = new PairCoverage();
    const listRarePairs = () =>
      coverage.listPairs().filter(({ calls }) => calls < CALLS_PER_PAIR_MIN);
    const needsRound = (round: number): boolean =>
      coverage.calls < CALLS_MIN || (round <= COVERAGE_ROUNDS_MAX && listRarePairs().length > 0);

    for (let round = 1; needsRound(round); round += 1) {
      const seed = deriveSeed(round);
      await runRound({ seed, ...SIZE, faketime, topology: 'single', coverage }).catch(
        (error: Error) => {
          error.message = `Round ${round} of TEST_SEED=${SEED} failed. ${error.message}`;
          throw error;
        },
      );
      if (IS_LONG)
        console.log(
          `round ${round}: ${coverage.calls} calls, ${coverage.rejections} rejected, ${JSON.stringify(coverage.callsByMode)}`,
        );
    }

    expect(listRarePairs()).toEqual([]);
    expect(coverage.rejections / coverage.calls).toBeGreaterThan(0.1);
    expect(coverage.rejections / coverage.calls).toBeLessThan(0.9);
  });

  test.each(CLUSTERS)('two replicas agree with the oracle on a %s', options, async (topology) => {
    const coverage = new PairCoverage();
    const seed = deriveSeed(TOPOLOGIES.indexOf(topology));
    await runRound({ seed, ...CLUSTER_SIZE, faketime, topology, coverage });
    expect(coverage.rejections).toBeGreaterThan(0);
  });
});
