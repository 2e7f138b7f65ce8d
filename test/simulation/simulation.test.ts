/**
 * Short simulation runs that check invariants, determinism, past regressions and the planted bugs. `npm run sim` runs
 * more seeds for longer.
 */
import { spawnSync } from 'node:child_process';
import { readFileSync } from 'node:fs';
import { fileURLToPath } from 'node:url';
import { describe, expect, test } from 'vitest';
import { createBugEnv, type SourceBug } from '../support/planted-bug.ts';
import { deriveSeed, SEED } from '../support/seeded.ts';
import { DEFAULT_SEEDS, parseRegressions } from './arguments.ts';
import { BUGS } from './bugs.ts';
import { CALM_MS, createSchedule, EPOCH_MS, type FaultKind } from './fault-schedule.ts';
import { listFaults, runOnce } from './run.ts';
import { createScenario, HOUR_MS, type SimulationOptions } from './scenario.ts';

/** One fault phase and one calm phase. */
const ONE_EPOCH = EPOCH_MS / HOUR_MS;
/** Allows for a busy machine. */
const TEST_MS_MAX = 120_000;
const MAIN = fileURLToPath(new URL('./main.ts', import.meta.url));
const REGRESSIONS = new URL('./seeds/regressions.txt', import.meta.url);

function createOptions(seed: number): SimulationOptions {
  return { seed, hours: ONE_EPOCH, bugs: [], keep: null };
}

/** `npm run test:seeds` runs more seeds. Seeds 2, 3 and 4 have three voters, five voters and one voter. */
const SEEDS =
  SEED === 1 ? [2, 3, 4] : Array.from({ length: DEFAULT_SEEDS }, (_, i) => deriveSeed(i + 1));

describe('every invariant holds', () => {
  test.each(SEEDS)(
    'under the faults of seed %i and after recovery',
    async (seed) => {
      const { failure, committed, admitted } = await runOnce(createOptions(seed));
      expect(failure).toBeNull();
      expect(committed).toBeGreaterThan(100);
      expect(admitted).toBeGreaterThan(1000);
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

describe('detects the planted bug', () => {
  /** The seed that detects each bug early, if that is not seed 1. If it no longer does, the test searches 30 seeds. */
  const FOUND_BY: Readonly<Record<string, number>> = {
    'vote-twice': 2,
    'forgotten-vote': 5,
    'vote-for-a-shorter-log': 5,
    'commit-older-terms': 7,
    'vote-after-a-lost-disk': 2,
    'no-drift-margin': 2,
    'report-twice': 2,
    'spend-after-the-window': 2,
    'change-sent-once': 9,
    'time-never-goes-back': 114,
    'failed-sync-ignored': 5,
    'changed-list-accepted': 2,
  };
  /** Only the calm phase reveals these bugs, so their runs are shortened to reach it early. */
  const HOURS: Readonly<Record<string, number>> = { 'time-never-goes-back': 0.05 };
  /** These tests check the simulation, not Weir, so only `npm run test:seeds` plants more than one bug per area. */
  const PLANTED =
    SEED === 1
      ? ['vote-twice', 'vote-while-rejoining', 'granted-twice', 'no-sync']
      : Object.keys(BUGS);
  /** A slow run prints its progress first. */
  const FOUND = /^seed \d+: /m;

  function run(bug: string, options: string): string {
    const args = [MAIN, '--quick', '--bug', bug, ...options.split(' ')];
    const env = { ...process.env, ...createBugEnv(BUGS[bug] as SourceBug) };
    return spawnSync(process.execPath, args, { encoding: 'utf8', env, timeout: TEST_MS_MAX })
      .stdout;
  }

  test.each(PLANTED)(
    '%s',
    (bug) => {
      const output = run(bug, `--seed ${FOUND_BY[bug] ?? 1} --hours ${HOURS[bug] ?? ONE_EPOCH}`);
      expect(FOUND.test(output) ? output : run(bug, '--seeds 30')).toMatch(FOUND);
    },
    TEST_MS_MAX,
  );
});
