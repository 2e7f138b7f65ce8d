import { expect, test } from 'vitest';
import type { EditedLimit } from '../../../src/core/limits-edit.ts';
import {
  carryBaselines,
  type DomainRecord,
  selectEditsUpTo,
  selectUnrecorded,
  trimEdits,
} from '../../../src/service/edits/domain-record.ts';
import { EditPublisher } from '../../../src/service/edits/edit-publisher.ts';
import type { SharedEdits } from '../../../src/service/edits/shared-edits.ts';

const MINUTE = 60_000;
const WEEK = 7 * 24 * 60 * MINUTE;

const edit = (fingerprint: string, rules = ['user'], atMs = 0) => ({
  id: fingerprint,
  domain: 'shop',
  atMs,
  fingerprint,
  limits: rules.map((rule) => ({ rule, name: rule, change: 'changed', previous: null })),
});
/** Each letter is an edit that led to the version of that name. A capital letter is a later edit. */
const record = (versions: string, atMs = 0) => ({
  fingerprint: versions.at(-1) ?? 'a',
  edits: Array.from(versions, (version) =>
    edit(version, ['user'], version < 'a' ? atMs + 1 : atMs),
  ),
});
const join = (items: readonly { fingerprint: string }[]) =>
  items.map(({ fingerprint }) => fingerprint).join('');

test.each([
  ['a first edit', '', 'b', '', 0, 'b'],
  ['an edit that another replica has recorded', 'b', 'b', '', 0, ''],
  ['an edit beside a different one', 'c', 'b', '', 0, 'b'],
  ['an edit that the fleet has since replaced', 'bc', 'b', '', 14, ''],
  ['the same limits much later', 'bc', 'b', '', 15, 'b'],
  ['a return to limits that this replica had', 'bc', 'b', 'bc', 0, 'b'],
  ['the latest limits, however late', 'b', 'b', '', 60, ''],
  ['a version that the fleet skipped', 'c', 'bc', '', 0, ''],
  ['edits beyond the recorded ones', 'b', 'bcd', '', 0, 'cd'],
  ['a version that comes back', 'b', 'bcb', '', 0, 'cb'],
])('%s', (_, recorded, pending, seen, minutes, expected) => {
  const transitions = Array.from(pending, (fingerprint) => ({
    ...edit(fingerprint, [], WEEK + minutes * MINUTE),
    summary: null,
  }));
  const { unrecorded } = selectUnrecorded(record(recorded, WEEK), transitions, new Set(seen));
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
const resize = (requests: number, atMs: number, more: Partial<EditedLimit> = {}) => {
  const base = edit('x', ['site'], atMs);
  const previous = { requests, capacity: requests, windowMs: MINUTE };
  return { ...base, limits: base.limits.map((limit) => ({ ...limit, previous, ...more })) };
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

test.each<[string, Partial<EditedLimit>, Partial<EditedLimit>, number, number?]>([
  ['a second cut keeps its own size', resize(9000, 0).limits[0]!, {}, 6000],
  ['a limit that was new has no size before', { previous: null }, {}, 6000],
  ["a takeover has another limit's size", {}, { predecessor: 'user' }, 6000],
  ["an exception passes on no other limit's size", { splitFrom: 'user' }, {}, 6000],
  ['unchanged plans keep their cut', { planFactor: 5 }, { hasSamePlans: true }, 60, 5],
  ['plans without a cut keep none', {}, { hasSamePlans: true }, 60],
  ['other plans end the cut', { planFactor: 5 }, {}, 60],
])('in two quick edits, %s', (_, first, second, requests, planFactor) => {
  const [limit] = carryBaselines([resize(60, WEEK, first), resize(6000, WEEK, second)])[1]!.limits;
  const expected = resize(requests, 0, { ...second, ...(planFactor && { planFactor }) }).limits[0]!;
  const { hasSamePlans: _consumed, ...stored } = expected;
  expect(limit).toStrictEqual(stored);
});

test('old edits keep no size that a later one repeats', () => {
  const later = Array.from({ length: 10 }, (_, n) => edit(String(n)));
  expect(listPrevious(trimEdits([resize(60, 0), resize(60, 1), ...later], 0))).toEqual([60]);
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

/** Publishes to a record in memory, which other replicas replace `conflicts` times first. */
async function publish([stored, base, pending, seen]: readonly (string | null)[], conflicts = 0) {
  let written = null as string | null;
  const replace = async ({ edits }: DomainRecord): Promise<boolean> => {
    written = join(edits);
    return conflicts-- === 0;
  };
  const shared = {
    readRecord: async () => ({ record: stored === null ? null : record(stored!), replace }),
    readLegacyRecords: async () => new Map(),
    readVersion: async () => null,
  } as unknown as SharedEdits;
  const summary = { totals: '', lines: [], limits: [] };
  // This replica's own edits have digits as IDs, and the version z has no effect.
  const toTransition = (to: string, n = 0) => ({
    ...edit(to),
    id: `${n}`,
    summary: to === 'z' ? null : summary,
  });
  const compare = async (_: string, __: unknown, to: { fingerprint: string }) =>
    toTransition(to.fingerprint);
  const publisher = new EditPublisher({ shared, storesVersions: true, compare, wallNow: () => 0 });
  const result = await publisher.publish('shop', {
    version: { fingerprint: record(base! + pending!).fingerprint, slices: [] },
    base: record(base!),
    pending: Array.from(pending!, toTransition),
    seen: seen === null ? null : new Set(seen),
  });
  const state = `${result.isLatest ? 'latest' : 'old'}${result.wasLost ? ', lost' : ''}`;
  return [written, join(result.recorded), [...(result.seen ?? [])].join(''), state];
}

// The inputs are the stored, own, pending and seen edits. The results are the written, first recorded and seen ones.
test.each([
  ['the first pod', [null, '', '', null], ['', '', '', 'latest']],
  ['a pod with the latest limits', ['bD', 'bD', '', null], [null, '', 'bD', 'latest']],
  ['a pod with other limits', ['b', 'c', '', null], ['bc', 'c', 'b0', 'latest']],
  ['an idle replica', ['b', 'b', '', 'b'], [null, '', 'b', 'latest']],
  ['an old pod', ['bc', 'b', '', 'b'], [null, '', 'b', 'old']],
  ['the first with an edit', ['b', 'b', 'c', 'b'], ['bc', 'c', 'b0', 'latest']],
  ['the second with it', ['bc', 'b', 'c', 'b'], [null, '', 'bc', 'latest']],
  ['an edit without an effect', ['b', 'b', 'z', 'b'], ['b', '', 'b', 'latest']],
  ['a lost record', [null, 'b', '', 'b'], ['b', '', 'b', 'latest, lost']],
  ['a lost edit', ['b', 'bc', '', 'bc'], ['bc', '', 'bc', 'latest, lost']],
  ['a lost edit with a successor', ['bD', 'bc', '', 'bc'], [null, '', 'b', 'old']],
  ['an edit that Redis never had', ['b', 'bc', '', 'b'], [null, '', 'b', 'old']],
  ['an edit since a start without Redis', ['DE', '', 'D', null], [null, '', 'D', 'old']],
  ['a revert since such a start', ['bc', 'c', 'b', null], ['bcb', 'b', 'bc0', 'latest']],
])('publishes %s', async (_, inputs, results) => {
  expect(await publish(inputs)).toEqual(results);
});

test('a publication gives up after 5 conflicts', async () => {
  expect(await publish(['', '', 'b', ''], 4)).toEqual(['b', 'b', '0', 'latest']);
  await expect(publish(['', '', 'b', ''], 5)).rejects.toThrow('other replicas keep writing');
});
