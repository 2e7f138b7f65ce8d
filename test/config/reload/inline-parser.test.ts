/** Only a small directory may be parsed on the main thread, which has no memory limit of its own and answers health probes. */
import { expect, test } from 'vitest';
import { isSmallDirectory } from '../../../src/config/reload/inline-parser.ts';
import { createLimitsDirectory } from '../support.ts';

const HALF = '#'.repeat(32_768);

test.each<[string, Record<string, string>, boolean]>([
  ['64 KiB in two files', { a: HALF, b: HALF }, true],
  ['one byte more', { a: HALF, b: HALF, c: '#' }, false],
  ['a subfolder, whose size is unknown', { 'sub/a': '#' }, false],
  ["a ConfigMap's internal folder", { a: HALF, '..data/a': HALF, b: HALF }, true],
])('%s', (_name, files, isSmall) => {
  const path = createLimitsDirectory(files);
  expect(isSmallDirectory({ path, ignoreDotFiles: false })).toBe(isSmall);
});
