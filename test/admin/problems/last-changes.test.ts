import { expect, test } from 'vitest';
import {
  findUnlistedCut,
  indexLastChanges,
  noteSize,
} from '../../../src/admin/problems/last-changes.ts';
import {
  DAY_MS,
  MINUTE_MS,
  mergeHistories,
  type SeenSize,
} from '../../../src/core/counting/limit-history.ts';
import type { Rule } from '../../../src/core/rules/rule.ts';
import { compileDomain } from '../../support/rules.ts';

const compile = (requests: number, shadowMode = false) =>
  compileDomain('shop', [{ key: 'user', limit: `${requests}/minute`, shadowMode }])
    .rules[0] as Rule;
const see = (requests: number, atMs: number) => noteSize(compile(requests), atMs) as SeenSize;

const toHistory = (largest?: SeenSize) => ({ sinceMs: 0, minutes: [], hours: [], largest });

/** `previous` is undefined if the edit does not list the limit. */
function edit(minute: number, previous?: number | null) {
  const limit = {
    rule: 'user',
    name: 'user',
    change: '',
    previous: previous ? see(previous, 0).size : null,
  };
  return {
    domain: 'shop',
    atMs: minute * MINUTE_MS,
    fingerprint: '',
    limits: previous === undefined ? [] : [limit],
  };
}

test.each([
  ['two cuts', [600, 60], 600],
  ['a raise and a cut', [60, 600], 600],
  ['a new limit and a cut', [null, 60], undefined],
  ['a cut, a removal and a new limit', [60, 6, null], undefined],
])('after %s, the way back leads to the largest size', (_, sizes, expected) => {
  const [change] = indexLastChanges(sizes.map((size, minute) => edit(minute, size))).values();
  expect([change?.previous?.requests, change?.atMs]).toEqual([
    expected,
    (sizes.length - 1) * MINUTE_MS,
  ]);
});

test.each([
  ['an edit that does not list it', 6, [edit(101)], 101],
  ['the nearest edit', 6, [edit(90), edit(105), edit(900)], 105],
  ['an edit whose rollout took 14 minutes', 6, [edit(86)], 86],
  ['a later edit than the one that lists it', 6, [edit(90, 30), edit(101)], 101],
  ['no edit if the larger size has outlived them all', 6, [edit(85)], undefined],
  ['no edit if one lists it', 6, [edit(101, 60)], undefined],
  ['no edit if a later one lists it', 6, [edit(101), edit(200, 60)], undefined],
  ['no edit if the limit is as large as ever', 60, [edit(101)], undefined],
])('a cut from a size last seen at minute 100 belongs to %s', (_, requests, edits, minute) => {
  const cut = findUnlistedCut(compile(requests), see(60, 100 * MINUTE_MS), edits);
  expect(cut && [cut.atMs / MINUTE_MS, cut.change]).toEqual(
    minute && [minute, 'went from 60/minute to 6/minute'],
  );
});

test.each([
  ['a larger size', see(60, 0), see(6, DAY_MS), 0],
  ['the later time of an equal size', see(60, 0), see(60, DAY_MS), 1],
  ['a raise', see(6, 0), see(60, DAY_MS), 1],
  ['no size from a week ago', see(60, 0), see(6, 7 * DAY_MS), 1],
  ['no size in shadow mode', see(6, 0), noteSize(compile(60, true), 1000), 0],
])('a history keeps %s, in either order', (_, older, newer, kept) => {
  const [a, b] = [toHistory(older), toHistory(newer)];
  const now = newer?.seenMs ?? 0;
  for (const merged of [mergeHistories(a, b, now), mergeHistories(b, a, now)])
    expect(merged.largest).toEqual([older, newer][kept]);
});
