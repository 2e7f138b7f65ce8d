/**
 * Short simulation runs that check invariants, determinism and past regressions. `npm run sim` runs more seeds for
 * longer.
 */
import { readFileSync } from 'node:fs';
import { describe, expect, test } from 'vitest';
import { deriveSeed, SEED } from '../support/seeded.ts';
import { DEFAULT_SEEDS, parseRegressions } from './arguments.ts';
import { CALM_MS, createSchedule, EPOCH_MS, type FaultKind } from './fault-schedule.ts';
import { listFaults, runOnce } from './run.ts';
import { createScenario, HOUR_MS, type SimulationOptions } from './scenario.ts';

/** One fault phase and one calm phase. */
const ONE_EPOCH = EPOCH_MS / HOUR_MS;
/** Allows for a busy machine. */
const TEST_MS_MAX = 120_000;
const REGRESSIONS = new URL('./seeds/regressions.txt', import.meta.url);

function createOptions(seed: number): SimulationOptions {
  return { seed, hours: ONE_EPOCH, bugs: [], keep: null };
}

/** `npm run test:seeds` runs more seeds. Seeds 2, 3 and 4 have three voters, five voters and one voter. */
const SEEDS =
  SEED === 1 ? [2, 3, 4] : Array.from({ length: DEFAULT_SEEDS }, (_, i) => deriveSeed(i + 1));
/** With this seed, replicas reach their maximum of shares. */
const FULL_REPLICAS_SEED = 3;

describe('every invariant holds', () => {
  test.each(SEEDS)(
    'under the faults of seed %i and after recovery',
    async (seed) => {
      const { failure, committed, admitted, deniedShares } = await runOnce(createOptions(seed));
      expect(failure).toBeNull();
      expect(committed).toBeGreaterThan(100);
      expect(admitted).toBeGreaterThan(1000);
      if (seed === FULL_REPLICAS_SEED) expect(deniedShares).toBeGreaterThan(0);
    },
    TEST_MS_MAX,
  );

  const regressions = parseRegressions(readFileSync(REGRESSIONS, 'utf8'));
  test(
    `in ${regressions.length} regression runs`,
    async () => {
      for (const options of regressions) expect((await runOnce(options)).failure).toBeNull();
    },
    TEST_MS_MAX,
  );
});

describe('determinism', () => {
  test('produces the same event hash only for the same seed and faults', async () => {
    // This leaves 30 s for faults.
    const options = { ...createOptions(7), hours: 0.05 };
    const keep = listFaults(options).map((_, i) => i);
    const first = await runOnce({ ...options, keep });
    expect(await runOnce({ ...options, keep })).toEqual(first);
    const less = await runOnce({ ...options, keep: keep.slice(1) });
    expect(less.faults).toBe(first.faults - 1);
    expect(less.hash).not.toBe(first.hash);
    const short = { ...options, hours: 0.002, keep: [] };
    expect((await runOnce({ ...short, seed: 4 })).hash).not.toBe((await runOnce(short)).hash);
  });

  test('schedules every kind of fault and none during the calm phase', () => {
    const kinds = new Set<FaultKind>();
    for (let seed = 0; seed < 50; seed += 1) {
      for (const { at, ms, kind } of createSchedule(seed, createScenario(seed), HOUR_MS)) {
        kinds.add(kind);
        expect((at % EPOCH_MS) + ms).toBeLessThanOrEqual(EPOCH_MS - CALM_MS);
      }
    }
    expect(kinds.size).toBe(33);
  });
});
