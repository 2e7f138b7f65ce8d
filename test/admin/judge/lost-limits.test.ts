import { expect, test } from 'vitest';
import { identifyLimit, indexLastChanges } from '../../../src/admin/judge/last-changes.ts';
import { LostLimits, listWatchedDescriptors } from '../../../src/admin/judge/lost-limits.ts';
import type { LimitsEdit } from '../../../src/core/limits-edit.ts';
import { edit, expectLines, formatProblem, type Row, times } from '../problems/fixtures.ts';

const gone = (rule = 'user') => ({ rule, unlimited: [] });
const added = (rule: string) => ({ rule, name: rule, isAdded: true }) as const;
const narrow = (to: string[], ...others: string[]) =>
  edit(9, { ...gone(), narrowedTo: to.map(added) }, ...[...to, ...others].map(added));
/** The unmatched requests so far, and the limits in use. */
type Poll = [seconds: number, total: number, ...used: string[]];
const [REMOVED, MOVED] = [edit(9, gone()), edit(9, gone(), added('a'), added('b'))];
const RETURNED = [REMOVED, edit(1, {})];
const RESIZED = [narrow(['a']), edit(5, { rule: 'a' })];
const RENAMED = [narrow(['a']), edit(5, gone('a'), added('b'))];
const UNLISTED = edit(9, { ...gone(), narrowedTo: [added('a')] });
const REVIVED = [edit(20, gone('a')), UNLISTED];
const START: Poll = [1, 0];

test.each<Row<[LimitsEdit[], ...Poll[]]>>([
  ['gets 4 more requests', [[REMOVED], [0, 4]]],
  [
    'gets 5',
    [[REMOVED], [0, 5]],
    /^limit_lost shop: .*'user' in shop, which changed at 12:51 UTC$/,
  ],
  ['gets no more after 5 minutes', [[REMOVED], [0, 5], [315, 5]]],
  ['has returned', [RETURNED, [0, 5]]],
  ['is no longer recorded', [[], [0, 5]]],
  [
    'has an unused successor',
    [[MOVED], [0, 5, 'a']],
    /UTC\. The new limit 'b' has had no request$/,
  ],
  ['has successors in use', [[MOVED], [0, 5, 'a', 'b']]],
  ['had successors in use', [[MOVED], [0, 5, 'a', 'b'], [9, 99]]],
  [
    'is narrowed to an unused value',
    [[narrow(['a'])], START, [301, 1000]],
    /'a' has had no request/,
  ],
  ['was narrowed under 5 minutes ago', [[narrow(['a'])], START, [300, 1000]]],
  ['was narrowed 999 requests ago', [[narrow(['a'])], START, [301, 999]]],
  ['is narrowed to a used and an idle value', [[narrow(['a', 'b'])], START, [301, 1000, 'a']]],
  ['is narrowed beside a typo', [[narrow(['a', 'b'], 'c')], START, [301, 1000, 'a']], /'c' has/],
  ['is narrowed to a value that is then resized', [RESIZED, START, [301, 1000]], /'a' has/],
  ['is narrowed to a limit that the edit omits', [[UNLISTED], START, [301, 1000]], /'a' has/],
  ['is narrowed to a limit that was once removed', [REVIVED, START, [301, 1000]], /'a' has/],
  ['is narrowed to a typo that is corrected', [RENAMED, START, [301, 1000, 'b']]],
  ['is narrowed to one typo after another', [RENAMED, START, [301, 1000]], /'b' has/],
])('a removed limit that %s', (_, [edits, ...polls], ...expected) => {
  const [lost, changes] = [new LostLimits(), indexLastChanges(edits)];
  const results = polls.map(([seconds, total, ...used]) => {
    const isUsed = (id: string) => used.some((rule) => identifyLimit('shop', rule) === id);
    const totals = new Map([[identifyLimit('shop', 'user'), total]]);
    return lost.update(changes, totals, isUsed, 1000 * seconds).map(formatProblem);
  });
  expectLines(results.at(-1) ?? [], expected);
});

const NEW = { ...added('user'), previous: null };

test.each([
  ['existed for 59 minutes', [edit(60, NEW), edit(1, gone())], 0],
  ['existed for an hour', [edit(61, NEW), edit(1, gone())], 1],
  ['was added and resized within the hour', [edit(12, NEW), edit(6, {}), edit(1, gone())], 0],
  ['had just replaced another', [edit(12, added('user')), edit(1, gone())], 1],
  ['had just been restored', [edit(20, gone()), edit(12, NEW), edit(1, gone())], 1],
])('whether a removed limit is watched that %s', (_, edits, watched) => {
  expect(listWatchedDescriptors(indexLastChanges(edits))).toHaveLength(watched);
});

test('the 20 limits that were removed last are watched', () => {
  const edits = [...times(21, (n) => edit(30 - n, gone(`r${n}`))), edit(1, {})];
  const ids = listWatchedDescriptors(indexLastChanges(edits)).map(({ id }) => id);
  expect(ids).toEqual(times(20, (n) => identifyLimit('shop', `r${20 - n}`)));
});
