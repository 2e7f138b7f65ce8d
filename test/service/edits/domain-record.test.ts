import { expect, test } from 'vitest';
import {
  selectEditsUpTo,
  selectUnrecorded,
  trimEdits,
} from '../../../src/service/edits/domain-record.ts';

const MINUTE = 60_000;
const WEEK = 7 * 24 * 60 * MINUTE;

const edit = (fingerprint: string, rules = ['user'], atMs = 0) => ({
  id: fingerprint,
  domain: 'shop',
  atMs,
  fingerprint,
  limits: rules.map((rule) => ({ rule, name: rule, change: 'changed', previous: null })),
});
/** Each letter is an edit that led to the version of that name. */
const record = (versions: string) => ({
  fingerprint: versions.at(-1) ?? 'a',
  edits: Array.from(versions, (version) => edit(version)),
});
const join = (items: readonly { fingerprint: string }[]) =>
  items.map(({ fingerprint }) => fingerprint).join('');

test.each([
  ['a first edit', '', 'b', '', 0, 'b'],
  ['an edit that another replica has recorded', 'b', 'b', '', 0, ''],
  ['an edit that the fleet has since replaced', 'bc', 'b', '', 14, ''],
  ['the same limits much later', 'bc', 'b', '', 15, 'b'],
  ['a return to limits that this replica had', 'bc', 'b', 'bc', 0, 'b'],
  ['the latest limits, however late', 'b', 'b', '', 60, ''],
  ['a version that the fleet skipped', 'c', 'bc', '', 0, ''],
  ['edits beyond the recorded ones', 'b', 'bcd', '', 0, 'cd'],
  ['a version that comes back', 'b', 'bcb', '', 0, 'cb'],
])('%s', (_, recorded, pending, seen, minutes, expected) => {
  const transitions = Array.from(pending, (fingerprint) => ({
    ...edit(fingerprint, [], minutes * MINUTE),
    summary: null,
  }));
  const { unrecorded } = selectUnrecorded(record(recorded), transitions, new Set(seen));
  expect(join(unrecorded)).toBe(expected);
});

test.each([
  ['d', 'bcd'],
  ['c', 'bc'],
  ['a', ''],
])("a replica with version %s has gone through the edits '%s'", (version, expected) => {
  expect(join(selectEditsUpTo(record('bcd'), version))).toBe(expected);
});

test('an edit without an effect does not hide the earlier ones', () => {
  expect(join(selectEditsUpTo({ ...record('bc'), fingerprint: 'd' }, 'd'))).toBe('bc');
});

test('frequent edits of one limit do not push out the last change of another', () => {
  const later = Array.from({ length: 100 }, (_, n) => edit(String(n % 10)));
  const kept = trimEdits([edit('x', ['site']), edit('y', ['user', 'site']), ...later], 0);
  expect(join(kept)).toBe('y0123456789');
  expect(kept[0]?.limits.map(({ rule }) => rule)).toEqual(['site']);
});

/** An edit of the limit `site`, which had `requests` per minute before it. */
const resize = (requests: number, atMs: number) => {
  const base = edit('x', ['site'], atMs);
  const previous = { requests, capacity: requests, windowMs: MINUTE };
  return { ...base, limits: base.limits.map((limit) => ({ ...limit, previous })) };
};
const listPrevious = (edits: ReturnType<typeof trimEdits>) =>
  edits.flatMap(({ limits }) => limits.flatMap(({ previous }) => previous?.requests ?? []));

test('frequent edits do not push out the size before a cut that was partly undone', () => {
  const later = Array.from({ length: 10 }, (_, n) => edit(String(n)));
  const edits = [resize(30, 0), resize(60, 90 * MINUTE), resize(2, 91 * MINUTE), ...later];
  expect(listPrevious(trimEdits(edits, 0))).toEqual([60, 2]);
});

test.each([
  [59, 60],
  [60, 6000],
])('the revert of a raise after %i minutes is compared with %i', (minutes, expected) => {
  const edits = [resize(60, 0), resize(6000, minutes * MINUTE)];
  expect(listPrevious(trimEdits(edits, WEEK))).toEqual([expected]);
});

test('edits of ever new limits fill a bounded record, which has the newest', () => {
  const edits = Array.from({ length: 1000 }, (_, n) => edit(`v${n}`, [`rule${n}`]));
  const kept = trimEdits(edits, 0);
  expect(JSON.stringify(kept).length).toBeLessThan(33_000);
  expect(kept).toEqual(edits.slice(-kept.length));
  expect(trimEdits([edit('a'), edit('b', ['x'.repeat(40_000)])], 0).map(({ id }) => id)).toEqual([
    'b',
  ]);
});

test('an edit is kept for a week', () => {
  expect(join(trimEdits([edit('a', [], 0), edit('b', [], 1)], WEEK))).toBe('b');
});
