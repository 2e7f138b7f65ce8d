/** Only a small directory may be parsed on the main thread, which has no memory limit of its own and answers health probes. */
import { symlinkSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { isSmallDirectory } from '../../../src/config/reload/inline-parser.ts';
import { createLimitsDirectory } from '../support.ts';

const HALF = '#'.repeat(32_768);

test.each<[string, Record<string, string>, boolean]>([
  ['64 KiB in two files', { a: HALF, b: HALF }, true],
  ['one byte more', { a: HALF, b: HALF, c: '#' }, false],
  ['a subfolder, whose size is unknown', { 'sub/a': '#' }, false],
  ['a hidden folder, which is loaded too', { '.sub/a': '#' }, false],
  ['a large file whose name starts with two dots', { '..a': `${HALF}${HALF}#` }, false],
  ["a ConfigMap's internal folder", { a: HALF, '..data/a': HALF, b: HALF }, true],
])('%s', (_name, files, isSmall) => {
  const path = createLimitsDirectory(files);
  expect(isSmallDirectory({ path, ignoreDotFiles: false })).toBe(isSmall);
});

test("counts a ConfigMap's files through their symlinks", () => {
  const path = createLimitsDirectory({ '..data/a': `${HALF}${HALF}#` });
  symlinkSync('..data/a', join(path, 'a'));
  expect(isSmallDirectory({ path, ignoreDotFiles: false })).toBe(false);
});

test('a directory that cannot be measured is not small', () => {
  const path = createLimitsDirectory();
  symlinkSync('nowhere', join(path, 'a'));
  expect(isSmallDirectory({ path, ignoreDotFiles: false })).toBe(false);
});
