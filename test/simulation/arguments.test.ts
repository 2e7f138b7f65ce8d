/** Tests the parsing of the command line and the regressions file. */
import { expect, test } from 'vitest';
import { parseArguments, parseRegressions } from './arguments.ts';
import { formatOptions } from './run.ts';

test('defaults to 10 minutes for each default seed', () => {
  expect(parseArguments([])).toEqual({
    first: { seed: 1, hours: 0.16667, bugs: [], keep: null },
    seeds: 7,
    workers: 1,
    isTwice: false,
    shouldSave: false,
    isQuick: false,
  });
});

test.each([
  ['--seed x', '--seed x is not an integer from 0 to'],
  ['--seed -1', "'--seed' argument is ambiguous"],
  ['--seeds 0', '--seeds 0 is not an integer from 1 to'],
  ['--hours 0', '--hours 0 is not a number above 0'],
  ['--hours 2000', '--hours 2000 is not a number above 0 and at most 1000'],
  ['--workers 1.5', '--workers 1.5 is not an integer'],
  ['--keep 1,,2', '--keep  is not an integer'],
  ['--bug none', 'unknown bug none'],
  ['--sed 1', "Unknown option '--sed'"],
])('rejects %s', (text, problem) => {
  expect(() => parseArguments(text.split(' '))).toThrow(problem);
});

test('parses the options that it formats', () => {
  const all = [
    { seed: 7, hours: 0.5, bugs: ['no-sync', 'vote-twice'], keep: [1, 3] },
    { seed: 8, hours: 2, bugs: [], keep: [] },
    { seed: 9, hours: 1, bugs: [], keep: null },
  ];
  const text = all.map((options) => `${formatOptions(options)} # Q1: something`).join('\n');
  expect(parseRegressions(`# a comment\n\n${text}\n`)).toEqual(all);
});
