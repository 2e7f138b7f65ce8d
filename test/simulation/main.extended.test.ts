/** Tests the output, exit codes and threading of `npm run sim`. */
import { spawnSync } from 'node:child_process';
import { fileURLToPath } from 'node:url';
import { describe, expect, test } from 'vitest';
import { parseArguments } from './arguments.ts';
import { type Outcome, runSeeds } from './campaign.ts';

const MAIN = fileURLToPath(new URL('./main.ts', import.meta.url));
/** Allows for a busy machine. */
const TEST_MS_MAX = 60_000;

function runSim(options: string): { status: number | null; text: string } {
  const { status, stdout, stderr } = spawnSync(process.execPath, [MAIN, ...options.split(' ')], {
    encoding: 'utf8',
    timeout: TEST_MS_MAX,
  });
  return { status, text: stdout + stderr };
}

describe('npm run sim', { timeout: TEST_MS_MAX }, () => {
  test('reports the run and that a seed is deterministic', () => {
    const { status, text } = runSim('--seed 4 --hours 0.005 --twice');
    expect(text).toMatch(/event hash [0-9a-f]{16}\n/);
    expect(text).toContain('0 seeds of 1 differ when run again');
    expect(text).toContain('0 seeds of 1 failed');
    expect(status).toBe(0);
  });

  test('prints a reproduction command and the minimal faults for a failing seed', () => {
    // This seed fails early, so shrinking is fast.
    const { status, text } = runSim('--seed 5 --hours 0.06 --bug failed-sync-ignored');
    expect(text).toMatch(/seed 5: storage: /);
    // Of over 40 faults, only the failed sync remains, and at most one that causes the write.
    expect(text).toMatch(
      /npm run sim -- --seed 5 --hours 0.06 --bug failed-sync-ignored --keep \d+(?:,\d+)?\n/,
    );
    expect(text).toMatch(/ s {2}[a-z-]+ m.* for \d+ ms/);
    expect(text).toContain('1 seeds of 1 failed');
    expect(status).toBe(1);
  });

  test('prints an error and the usage for an invalid option', () => {
    const { status, text } = runSim('--seeds none');
    expect(text).toContain('--seeds none is not an integer');
    expect(text).toContain('--workers W');
    expect(status).toBe(2);
  });
});

test('runs each seed once across threads', { timeout: TEST_MS_MAX }, async () => {
  const outcomes: Outcome[] = [];
  const args = parseArguments('--seed 5 --seeds 3 --hours 0.005 --workers 2'.split(' '));
  await runSeeds(args, async (outcome) => void outcomes.push(outcome));
  const seeds = outcomes.map(({ result }) => result.options.seed);
  expect(seeds.toSorted((a, b) => a - b)).toEqual([5, 6, 7]);
  expect(outcomes.map(({ result }) => result.failure)).toEqual([null, null, null]);
});
