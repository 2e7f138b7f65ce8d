/** Runs the release command's stages on a small vitest project, and checks that a release depends on every stage. */
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { parse } from 'yaml';
import { runStages } from '../../scripts/release/run-stages.ts';
import { STAGES, type Stage } from '../../scripts/release/stages.ts';

const ROOT = join(import.meta.dirname, '../..');
const VITEST = `>/dev/null 2>&1 '${process.execPath}' ../../node_modules/vitest/vitest.mjs run`;
const FILES = {
  'vitest.config.mjs': "export default { test: { globals: true, reporters: ['json'] } };",
  'good.test.js': "test('is long', () => expect(process.env.FORM).toBe('long'));",
  'bad-count.test.js': "test('counts', () => expect(1).toBe(2));",
  'bad-import.test.js': "import './missing.js';",
  'skip.test.js': "test('runs', () => {}); test.skip('waits', () => {});",
};
const GOOD = { env: { FORM: 'long' }, command: `${VITEST} good` };

/** Returns a function that runs stages, and returns the exit code and the lines of the summary without durations. */
function createProject(): (
  stages: Record<string, Stage>,
  ...names: string[]
) => [number, ...string[]] {
  // Inside the repository, so that the project resolves vitest.
  const root = mkdtempSync(join(ROOT, '.cache/release-'));
  onTestFinished(() => rmSync(root, { recursive: true }));
  for (const [name, text] of Object.entries(FILES)) writeFileSync(join(root, name), text);
  return (stages, ...names) => {
    const lines: string[] = [];
    const code = runStages(stages, names, { root, print: (line) => lines.push(line) });
    const summary = lines.slice(lines.indexOf('== summary') + 1);
    return [code, ...summary.map((line) => line.replace(/ in \d+ s$/, '').trim())];
  };
}

test('continues after a failure, counts a skip as one, and says what to rerun', () => {
  const run = createProject();
  expect(
    run({
      bad: { command: `${VITEST} bad --maxWorkers=1` },
      skip: { command: `${VITEST} skip` },
      good: GOOD,
    }),
  ).toEqual([
    1,
    'FAILED  bad: 0 passed',
    'failed: bad-count.test.js: counts',
    'failed: bad-import.test.js',
    'the command exited with 1',
    'FAILED  skip: 1 passed',
    'skipped: skip.test.js: waits',
    'ok      good: 1 passed',
    'To rerun the failed stages: npm run test:release -- bad skip',
  ]);
});

test('runs each named stage once, and ignores the report of an earlier run', () => {
  const run = createProject();
  expect(run({ a: GOOD, b: { command: 'false' } }, 'a', 'a')).toEqual([0, 'ok      a: 1 passed']);
  expect(run({ a: { command: 'true' } }).slice(0, 3)).toEqual([
    1,
    'FAILED  a: 0 passed',
    'no test ran',
  ]);
});

test('rejects an unknown name before it runs any stage', () => {
  expect(createProject()({ a: GOOD, b: GOOD }, 'a', 'constructor')).toEqual([
    2,
    "unknown stage 'constructor': use a, b",
  ]);
});

test('the release workflow publishes only after .ci/run and every stage', () => {
  const { jobs } = parse(readFileSync(join(ROOT, '.github/workflows/release.yml'), 'utf8'));
  expect(jobs.publish.needs).toContain('test');
  expect(jobs.test.strategy.matrix.command).toEqual([
    '.ci/run',
    ...Object.keys(STAGES).map((name) => `npm run test:release -- ${name}`),
  ]);
});
