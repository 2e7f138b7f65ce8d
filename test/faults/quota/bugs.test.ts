/** Checks that each planted bug matches exactly one place in the source. */
import { readFileSync } from 'node:fs';
import { expect, test } from 'vitest';
import { BUGS } from '../../simulation/bugs.ts';
import { plantBug } from '../../support/planted-bug.ts';
import { QUOTA_BUGS } from './bugs.ts';

test.each(Object.entries({ ...BUGS, ...QUOTA_BUGS }))('%s: matches the source once', (_, bug) => {
  const source = readFileSync(new URL(`../../..${bug.file}`, import.meta.url), 'utf8');
  const wrong = plantBug(source, bug);
  expect(wrong).not.toBe(source);
});

test('rejects a bug whose line is missing or duplicated', () => {
  const bug = { file: '/a.ts', right: 'x', wrong: 'y' };
  expect(() => plantBug('', bug)).toThrow('/a.ts has 0 occurrences of "x"');
  expect(() => plantBug('x x', bug)).toThrow('/a.ts has 2 occurrences of "x"');
  expect(plantBug('a x', bug)).toBe('a y');
});
