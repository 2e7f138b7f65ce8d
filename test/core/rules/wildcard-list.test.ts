import { expect, test } from 'vitest';
import { compileWildcard, matchesWildcard } from '../../../src/core/rules/wildcard.ts';
import { WildcardList } from '../../../src/core/rules/wildcard-list.ts';
import { testRounds } from '../../support/runner/rounds.ts';
import { fc } from '../../support/seeded.ts';

function createList(patterns: readonly string[]): WildcardList<string> {
  const list = new WildcardList<string>();
  for (const pattern of patterns) list.add(compileWildcard(pattern), pattern);
  return list;
}

testRounds(
  'finds the first matching pattern in any list of patterns',
  { short: 100, long: 5000 },
  async (numRuns) => {
    const pattern = fc.stringMatching(/^[abé]{0,2}\*[abé*]{0,6}$/);
    const patterns = fc.array(pattern, { minLength: 1, maxLength: 20 });
    await fc.assert(
      fc.property(patterns, fc.stringMatching(/^[abcé]{0,14}$/), (candidates, text) => {
        const first = candidates.find((candidate) =>
          matchesWildcard(compileWildcard(candidate), text),
        );
        expect(createList(candidates).find(text)).toBe(first ?? null);
      }),
      { numRuns },
    );
  },
);

test('finds a pattern among thousands, and in a long text', () => {
  const list = createList(Array.from({ length: 2500 }, (_, index) => `*/${index}/*`));
  expect(['/1/', '/2499/', '/2499/ and /1700/', '/2500/'].map((text) => list.find(text))).toEqual([
    '*/1/*',
    '*/2499/*',
    '*/1700/*',
    null,
  ]);
  expect(createList(['a*', '*b*c*']).find(`${'-'.repeat(1000)}b${'-'.repeat(1000)}c`)).toBe(
    '*b*c*',
  );
});

/** Uses the fastest run, because a busy machine only makes runs slower. */
function fastestMs(list: WildcardList<string>, text: string): number {
  const runs = Array.from({ length: 20 }, () => {
    const start = performance.now();
    list.find(text);
    return performance.now() - start;
  });
  return Math.min(...runs);
}

test('adversarial texts and long pattern lists cost about as much as ordinary ones', {
  tags: 'slow',
}, () => {
  const names = Array.from({ length: 1000 }, (_, index) => `/${index.toString(36)}/`);
  const few = createList(names.slice(0, 40).map((name) => `*${name}*`));
  const many = createList(names.map((name) => `*${name}*`));
  const [words, ...others] = ['words and ', '/', '/a/b/c/ð', '/a', '0/'].map((text) =>
    text.repeat(60_000 / text.length),
  ) as [string, ...string[]];
  // The text has all the pieces, but not the suffix.
  const ends = createList(names.slice(0, 40).map((name) => `*${name}*.`));
  const baselineMs = fastestMs(few, words);
  // Trying the patterns one by one takes about 1,000× as long.
  for (const text of others) expect(fastestMs(few, text) / baselineMs).toBeLessThan(40);
  expect(fastestMs(many, others[0] as string) / baselineMs).toBeLessThan(40);
  expect(fastestMs(ends, names.join('').repeat(12)) / baselineMs).toBeLessThan(40);
});
