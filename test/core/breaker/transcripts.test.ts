/** The scenarios in `transcripts/` specify the breaker. Each file has commands and their expected output. */
import { readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { Breaker } from '../../../src/core/breaker/breaker.ts';
import { play } from './support/transcript.ts';

const FOLDER = join(import.meta.dirname, 'transcripts');

test.each(readdirSync(FOLDER))('%s', (name) => {
  const text = readFileSync(join(FOLDER, name), 'utf8');
  expect(play(text, Breaker)).toBe(text);
});

test('the transcripts cover every transition', () => {
  const transitions = new Set<string>();
  for (const name of readdirSync(FOLDER)) {
    const text = readFileSync(join(FOLDER, name), 'utf8');
    for (const [, transition] of text.matchAll(/^-?\d+: (.* -> .*)$/gm))
      transitions.add(transition as string);
  }
  expect([...transitions].sort()).toEqual([
    'closed -> open: failure-ratio',
    'closed -> open: failures-in-row',
    'closed -> open: slow-ratio',
    'half-open -> closed: ramped-up',
    'half-open -> open: probe-failed',
    'half-open -> open: probe-late',
    'half-open -> ramping: probes-succeeded',
    'open -> half-open: health-check',
    'open -> half-open: waited',
    'ramping -> closed: ramped-up',
    'ramping -> open: ramp-failed',
  ]);
});

test('the interpreter reports invalid commands and replaces wrong output', () => {
  expect(play('> dance', Breaker)).toBe('> dance\nunknown command dance');
  expect(play('# a\n\n> calls 1 success\nnonsense\n', Breaker)).toBe('# a\n\n> calls 1 success\n');
  expect(() => play('> breaker size=1', Breaker)).toThrow('unknown option size');
  expect(() => play('> end a success', Breaker)).toThrow('unknown call a');
});
