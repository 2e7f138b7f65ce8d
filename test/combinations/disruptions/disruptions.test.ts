/**
 * Checks invariants (round.ts) where the oracle cannot predict exact results. `COMBINATION_CALLS` sets the minimum
 * number of requests for a long run, which also uses every setup and looks for planted bugs.
 */
import { execFile } from 'node:child_process';
import { readFileSync } from 'node:fs';
import { fileURLToPath } from 'node:url';
import { expect, test } from 'vitest';
import { createBugEnv, plantBug } from '../../support/planted-bug.ts';
import { describeWithMovedClock } from '../../support/programs.ts';
import { deriveSeed } from '../../support/seeded.ts';
import { BUGS } from './bugs.ts';
import { runRound } from './round.ts';
import { SETUPS, SHORT_SETUPS } from './setups.ts';

const CALLS_MIN = Number(process.env['COMBINATION_CALLS'] ?? 0);
const IS_LONG = CALLS_MIN !== 0;
const SIZE = IS_LONG ? { clients: 10, cycles: 4 } : { clients: 2, cycles: 1 };
/** A bug that needs a race, such as a window that ends during a script, shows in about every second round. */
const BUG_ROUNDS_MAX = 8;
const MAIN = fileURLToPath(new URL('./main.ts', import.meta.url));

describeWithMovedClock('outages, reloads and commands', (faketime) => {
  const options = IS_LONG ? { timeout: 0 } : {};

  test.each(IS_LONG ? SETUPS : SHORT_SETUPS)(
    'keep the invariants: $name',
    options,
    async (setup) => {
      let requests = 0;
      for (let round = 0; round === 0 || requests < CALLS_MIN / SETUPS.length; round += 1) {
        const seed = deriveSeed(1 + SETUPS.indexOf(setup) + round * SETUPS.length);
        const counts = await runRound({ seed, setup, faketime, ...SIZE });
        expect(counts.rejections).toBeGreaterThan(0);
        expect(counts.rejections).toBeLessThan(0.95 * counts.requests);
        requests += counts.requests;
        if (IS_LONG)
          process.stdout.write(`${setup.name}, seed ${seed}: ${JSON.stringify(counts)}\n`);
      }
    },
  );

  test.each(BUGS)('can detect that $name', options, async ({ setup, finding, ...bug }) => {
    const source = readFileSync(new URL(`../../../${bug.file}`, import.meta.url), 'utf8');
    expect(plantBug(source, bug)).not.toBe(source);
    if (!IS_LONG) return;
    let failure = '';
    for (let seed = 1; seed <= BUG_ROUNDS_MAX && failure === ''; seed += 1) {
      const args = [MAIN, faketime, setup, String(seed), '4', '3'];
      const env = { ...process.env, ...createBugEnv(bug) };
      failure = await new Promise((resolve) => {
        execFile(process.execPath, args, { env }, (error) => resolve(error?.message ?? ''));
      });
    }
    expect(failure).toMatch(finding);
  });
});
