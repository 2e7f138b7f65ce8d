/** Only the extended suite plants this bug, so a change to the limiter could otherwise break that suite unnoticed. */
import { readFileSync } from 'node:fs';
import { expect, test } from 'vitest';
import { plantBug } from '../../support/planted-bug.ts';
import { runBeforeMatch } from './limiter-bug.ts';

test('the limiter has the line at which incidents plant their bugs', () => {
  const bug = runBeforeMatch('throw request;');
  const source = readFileSync(new URL(`../../../src/${bug.file}`, import.meta.url), 'utf8');
  expect(plantBug(source, bug)).toContain('throw request;');
});
