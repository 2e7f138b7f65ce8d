/** Checks that no test file is left out of the suites or runs in the wrong one. */
import { execFileSync } from 'node:child_process';
import { globSync } from 'node:fs';
import { basename, join } from 'node:path';
import { expect, test } from 'vitest';
import { describeWithEnvoy } from '../support/programs.ts';
import { listSeededTests } from '../support/runner/dependent-tests.ts';
import { SUITES } from '../support/runner/suites.ts';
import { startService } from '../support/service.ts';

const ROOT = join(import.meta.dirname, '../..');
const FILES = globSync('{src,scripts,test}/**/*.{test,spec}.{ts,js,mjs}', { cwd: ROOT });

function listFiles(...filters: string[]): string {
  const args = ['node_modules/vitest/vitest.mjs', 'list', '--filesOnly', ...filters];
  const env = { NO_COLOR: '1' };
  return execFileSync(process.execPath, args, { cwd: ROOT, env, encoding: 'utf8' });
}

test('every test file belongs to exactly one suite', { tags: 'slow' }, () => {
  expect(
    listFiles()
      .match(/(?<=^\[[\w-]+\] ).*/gm)
      ?.toSorted(),
  ).toEqual(FILES.toSorted());
});

test('selecting a suite includes its files that need their own process', { tags: 'slow' }, () => {
  const output = listFiles(
    '--project=unit',
    '--project=property',
    '--project=system',
    '--project=!system',
  );
  expect(output).toContain('[unit] test/architecture.test.ts');
  expect(output).toContain('[isolated-unit] test/runtime/poller.test.ts');
  // This file measures the heap through two fixtures.
  expect(output).toContain('[isolated-property] test/protocol/rls/fuzz.property.test.ts');
  expect(output).not.toContain('system] ');
});

test('no file name has a misspelled suite', () => {
  const name = new RegExp(`^[^.]+(\\.contract)?(\\.(${SUITES.join('|')}))?\\.test\\.ts$`);
  const misspelled = FILES.filter((file) => !name.test(basename(file)));
  expect(misspelled, `the suites are ${SUITES.join(', ')}`).toEqual([]);
});

test('a unit test that needs a service process or Envoy fails with renaming advice', async () => {
  const advice = 'rename the file to NAME.system.test.ts';
  await expect(startService()).rejects.toThrow(advice);
  expect(() => describeWithEnvoy('misplaced', () => {})).toThrow(advice);
});

test('`npm run test:seeds` finds the seeded tests', { tags: 'slow' }, () => {
  const found = listSeededTests(ROOT);
  expect(found).toContain('test/protocol/rls/fuzz.property.test.ts');
  expect(found).not.toContain('test/architecture.test.ts');
});
