/** The parser never throws, and everything it accepts compiles. */
import { readFileSync } from 'node:fs';
import { describe, expect, test } from 'vitest';
import { parseLimits } from '../../src/config/parse-limits.ts';
import { isError } from '../../src/config/problem.ts';
import { DomainCompiler } from '../../src/core/rules/domain-rules.ts';
import { anyCharacter, fc } from '../support/seeded.ts';
import { compileOptions } from './support.ts';

const EXAMPLE = readFileSync(
  new URL('../../config/limits/example.yaml', import.meta.url),
  'utf8',
).replaceAll(/^ *#.*\n/gm, '');

/** Fragments of YAML and limits-file syntax to insert at random positions. */
const FRAGMENTS =
  '{ } [ ] :_ -_ ?_ &a_ *a <<:_ ! !!int_ | >- " \' # key rate_limit:_ domain:_ __proto__: 99999999999999999999'
    .split(' ')
    .map((fragment) => fragment.replace('_', ' '))
    .concat('\t', '\n', '\r\n', '---\n', '...\n', '%YAML 1.1\n', 'value: 1.5\n')
    .concat('quota: leased\n', 'quota: raft\n', 'unlimited: true\n')
    .concat('descriptors:\n', '\u0000', '\ufeff', '\ud800');

interface Edit {
  readonly offset: number;
  readonly remove: number;
  readonly insert: string;
}
const edits = fc.array(
  fc.record({
    offset: fc.nat({ max: EXAMPLE.length }),
    remove: fc.nat({ max: 12 }),
    insert: fc.oneof(fc.constantFrom(...FRAGMENTS), fc.constant('')),
  }),
  { minLength: 1, maxLength: 4 },
);

function applyEdits(list: readonly Edit[]): string {
  return list.reduce(
    (text, { offset, remove, insert }) =>
      text.slice(0, offset) + insert + text.slice(offset + remove),
    EXAMPLE,
  );
}

function checkText(text: string): void {
  const { config, problems } = parseLimits('f', text);
  expect(config === null).toBe(problems.some(isError));
  for (const { line, column, message } of problems) {
    expect(line).toBeGreaterThan(0);
    expect(column).toBeGreaterThan(0);
    expect(message).not.toBe('');
  }
  if (config === null) return;
  const compiler = new DomainCompiler(config.domain, compileOptions);
  for (const descriptor of config.descriptors) compiler.add(descriptor);
  compiler.finish();
}

describe('the parser handles', () => {
  test('arbitrary characters', async () => {
    await fc.assert(fc.property(fc.string({ unit: anyCharacter, maxLength: 200 }), checkText));
  });

  test('random YAML fragments', { tags: 'slow' }, async () => {
    const text = fc
      .array(fc.constantFrom(...FRAGMENTS), { maxLength: 40 })
      .map((list) => list.join(''));
    await fc.assert(fc.property(text, checkText), { numRuns: 500 });
  });

  test('a valid file with random edits', { tags: 'slow' }, async () => {
    await fc.assert(fc.property(edits.map(applyEdits), checkText), { numRuns: 200 });
  });
});
