/** Tests the simulation itself, which must detect planted bugs. simulation.test.ts runs it on the real code. */
import { spawnSync } from 'node:child_process';
import { fileURLToPath } from 'node:url';
import { describe, expect, test } from 'vitest';
import { createBugEnv, type SourceBug } from '../../support/planted-bug.ts';
import { SEED } from '../../support/seeded.ts';
import { BUGS } from '../bugs.ts';
import { EPOCH_MS } from '../fault-schedule.ts';
import { HOUR_MS } from '../scenario.ts';

/** One fault phase and one calm phase. */
const ONE_EPOCH = EPOCH_MS / HOUR_MS;
/** Allows for a busy machine. */
const TEST_MS_MAX = 120_000;
const MAIN = fileURLToPath(new URL('../main.ts', import.meta.url));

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
    'grant-without-room': 8,
    'change-sent-once': 9,
    'time-never-goes-back': 114,
    'failed-sync-ignored': 5,
    'changed-list-accepted': 2,
  };
  /** Only the calm phase reveals these bugs, so their runs are shortened to reach it early. */
  const HOURS: Readonly<Record<string, number>> = {
    'grant-without-room': 0.05,
    'time-never-goes-back': 0.05,
  };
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
