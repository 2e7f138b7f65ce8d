/**
 * `npm run test:seeds [-- FILE...]`: runs the property and seeded tests with `TEST_SEED`, or with a random seed if that
 * variable is not set. Prints the command that reproduces the run.
 */
import { spawnSync } from 'node:child_process';
import { randomInt } from 'node:crypto';
import { fileURLToPath } from 'node:url';
import { listSeededTests } from '../test/support/runner/dependent-tests.ts';

const ROOT = fileURLToPath(new URL('..', import.meta.url));

const seed = process.env['TEST_SEED'] ?? String(randomInt(2, 2 ** 31 - 1));
// Importing seeded.ts validates the seed, so an invalid seed fails here instead of in every test file.
process.env['TEST_SEED'] = seed;
await import('../test/support/seeded.ts');

const args = process.argv.slice(2);
const hasFiles = args.some((arg) => arg.startsWith('test/'));
const files = hasFiles ? [] : listSeededTests(ROOT);
const reproduce = `To reproduce this run: TEST_SEED=${seed} npm run test:seeds [-- test/FILE]`;

console.log(reproduce);
const { status, error } = spawnSync('vitest', ['run', ...files, ...args], {
  cwd: ROOT,
  stdio: 'inherit',
});
if (error !== undefined) throw error;
console.log(reproduce);
process.exitCode = status ?? 1;
