/** How the judge chooses between several kinds of harm. The expectations are model-labelled. */
import { readFileSync } from 'node:fs';
import { expect, test } from 'vitest';
import { DOUBTS } from '../../../src/admin/judge/doubts.ts';
import { judgeLimit } from '../../../src/admin/judge/judge.ts';
import { times } from '../problems/fixtures.ts';
import { type Case, checkWith, cut, OVERRIDE, type Traffic } from './histories.ts';

/** In its last minute, the limit rejects almost all traffic, which one of 15 clients sends. */
const lossAfter = (minutes: number): Traffic => [
  { allowed: 900, size: 'before' },
  ...times(minutes, { allowed: 900 }),
  { allowed: 6, rejected: 9000, newly: 9000, hit: 1 },
];
const ban = (minutesAgo: number) => cut(minutesAgo, { isException: true, previous: null });
const WIDE = { requests: 60_000, capacity: 60_000, windowMs: 60_000 };
const LOWERED = { reduction: { ...OVERRIDE.reduction!, previous: WIDE } };

test.each<Case>([
  [
    'a doubt about an edit covers a loss that begins 15 minutes later',
    lossAfter(30),
    ban(16),
    'exception',
  ],
  ['a doubt about an edit does not cover a later loss', lossAfter(30), ban(16.1), 'page'],
  [
    'a doubt about an override covers a loss that begins 15 minutes later',
    lossAfter(14),
    LOWERED,
    'few',
  ],
  ['a doubt about an override does not cover a later loss', lossAfter(15), LOWERED, 'page'],
  ['a loss without a change pages', lossAfter(30), {}, 'page'],
])('%s', checkWith(judgeLimit));

test('the manual lists the doubts in the order in which the judge tries them', () => {
  const page = readFileSync(new URL('../../../docs/internals/edits.md', import.meta.url), 'utf8');
  const names = Array.from(page.matchAll(/^\| `(\w+)` \|/gm), ([, name]) => name);
  expect(names).toEqual(DOUBTS.map(({ name }) => name));
});
