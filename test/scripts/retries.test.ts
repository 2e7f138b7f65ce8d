/** Runs vitest with the project's retry policy and reporter on tests that fail on their first attempt. */
import { spawnSync } from 'node:child_process';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';

const ROOT = join(import.meta.dirname, '../..');

const CONFIG = `
import config from '../../vitest.config.ts';
const { retry, reporters } = config.test;
export default { test: { retry, reporters: reporters.slice(0, 1) } };
`;

const TESTS = `
import { expect, test } from 'vitest';
import { expectFasterThan, expectUnlessStalled } from '../../test/support/timing.ts';

const attempt = ({ task }) => task.result.retryCount;
test('slow once', (context) => expectFasterThan(attempt(context) === 0 ? 20 : 1, 10));
test('always slow', () => expectFasterThan(20, 10));
test('wrong count once', (context) => expect(attempt(context)).toBe(1));
test('wrong in a stall', (context) => expectUnlessStalled(true, () => expect(attempt(context)).toBe(1)));
test('wrong without a stall', (context) => expectUnlessStalled(false, () => expect(attempt(context)).toBe(1)));
test('slow and wrong count once', (context) => {
  expectFasterThan(attempt(context) === 0 ? 20 : 1, 10);
  expect(attempt(context)).toBe(1);
});
`;

test('only timing failures are retried, and the log shows progress and every retry', {
  tags: 'slow',
}, () => {
  // Inside the project, so that the fixture resolves vitest.
  const directory = mkdtempSync(join(ROOT, '.cache/retries-'));
  onTestFinished(() => rmSync(directory, { recursive: true }));
  writeFileSync(join(directory, 'vitest.config.mjs'), CONFIG);
  writeFileSync(join(directory, 'a.test.js'), TESTS);
  writeFileSync(join(directory, 'b.test.js'), `(await import('vitest')).test('passes', () => {});`);
  const vitest = join(ROOT, 'node_modules/vitest/vitest.mjs');
  const { stdout, stderr, status } = spawnSync(process.execPath, [vitest, 'run'], {
    cwd: directory,
    env: { NO_COLOR: '1' },
    encoding: 'utf8',
  });

  const findNames = (text: string, pattern: RegExp): unknown[] =>
    Array.from(text.matchAll(pattern), ([, name]) => name);
  expect(findNames(stdout, /^RETRIED: a\.test\.js > (.*?): timing/gm), stderr).toEqual([
    'slow once',
    'always slow',
    'always slow',
    'wrong in a stall',
  ]);
  expect(new Set(findNames(stderr, /FAIL +a\.test\.js > ([a-z ]*[a-z])/g))).toEqual(
    new Set([
      'always slow',
      'wrong count once',
      'wrong without a stall',
      'slow and wrong count once',
    ]),
  );
  expect(stdout).toMatch(/^0 s: 0 of 2 test files finished$/m);
  expect(status).toBe(1);
});
