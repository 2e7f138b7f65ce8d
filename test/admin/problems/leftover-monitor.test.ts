import { test } from 'vitest';
import type { LimitName, TrafficReading } from '../../../src/admin/judge/traffic-history.ts';
import { LeftoverMonitor } from '../../../src/admin/problems/leftover-monitor.ts';
import type { LimitsEdit } from '../../../src/core/limits-edit.ts';
import {
  ago,
  createWorld,
  edit,
  expectLines,
  formatProblem,
  limit,
  NOW,
  OPEN,
  type Row,
  type Setup,
  scale,
  times,
  toCounts,
  UNLIMITED,
} from './fixtures.ts';

/** What the history says at an update, which follows the previous one after `seconds`. */
type Poll = Partial<TrafficReading> & { spared?: number; isShared?: boolean; seconds?: number };
type Case = Setup & { edits?: LimitsEdit[]; polls?: Poll[] };

const setAt = (minutesAgo: number, more = {}) => {
  const untilMs = ago(-60);
  return { ...scale(2), untilMs, lengthMs: untilMs - ago(minutesAgo), ...more };
};
const set = (minutesAgo: number, more = {}) => ({ overrides: [setAt(minutesAgo, more)] });
const writtenAt = (minutesAgo: number) => ({
  overrides: [{ ...scale(2), writeId: `${(ago(minutesAgo) * 1000).toString(36)}.a` }],
});
const endsIn = (minutes: number) => ({ overrides: [{ ...scale(2), untilMs: ago(-minutes) }] });
const BY_PATH = setAt(5, scale(3, 'user.rate_limit'));
const LEASED = limit('user 6/minute', 'quota: leased');
const ON_BLOG = { ...edit(1, {}), domain: 'blog' };
const [IDLE, EDITED] = [/For an hour/, /after the override was set/];
const [NEEDED, FULL] = [{ spared: 1 }, { isFull: true }];
const EDIT = { edits: [edit(1, {})] };
const TWO = `${limit('a 6/minute', 'name: user')}, ${limit('b 6/minute', 'name: user')}`;

test.each<Row<Case>>([
  ['is idle', {}, /^leftover_override shop: .* in shop at 12.* override clear shop user --reason/],
  ['is under an hour old', set(59)],
  ['is needed', { polls: [NEEDED] }],
  ['is needed by the first of two limits', { shop: TWO, polls: [NEEDED] }],
  ['was needed under a minute ago', { polls: [NEEDED, { seconds: 59 }] }],
  ['was needed a minute ago', { polls: [NEEDED, { seconds: 60 }] }, IDLE],
  ['was needed before an outage', { polls: [NEEDED, { seconds: 60, error: 'down' }] }],
  ['was idle before an outage', { polls: [{}, { ...NEEDED, seconds: 60, error: 'down' }] }, IDLE],
  ['has under an hour of history', { polls: [{ sinceMs: ago(59) }] }],
  ['has no place in a full history', { polls: [FULL] }],
  ['has only local counts in a full history', { polls: [{ ...FULL, spared: 0 }] }],
  ['has a place in a full history', { polls: [{ ...FULL, spared: 0, isShared: true }] }, IDLE],
  ['raises a leased limit that is in use', { shop: LEASED, polls: [{ spared: 0 }] }],
  ['precedes two edits', { ...set(5), edits: [edit(2, {}), edit(1, {})] }, /changed at 12:59/],
  ['precedes an edit of its limit to unlimited', { ...set(5), ...EDIT, shop: UNLIMITED }, EDITED],
  ['has only an unlimited rule', { shop: UNLIMITED, polls: [NEEDED] }, /matches no limit/],
  ["precedes another domain's edit", { ...set(5), shop: '', edits: [ON_BLOG] }],
  ['is outranked', { overrides: [setAt(60), BY_PATH], polls: [NEEDED] }, /at 12/],
  ['is for every domain', set(60, { domain: '*' }), /^leftover_override shop: .*clear '\*' user /],
  ['matches nothing anywhere', set(60, { domain: '*', ...scale(2, 'x') }), /^leftover_override: /],
  ['has a name like a flag', set(60, scale(2, '-a')), /clear shop --limit=-a=0 /],
  ['has a name like a descriptor', set(60, scale(2, 'a=b')), /clear shop --limit=a=b=0 /],
  ['has a dash in its name', set(60, scale(2, 'a-b')), /clear shop a-b /],
  ["is another deployment's", set(60, { domain: 'theirs' })],
  ['forces a mode', set(60, OPEN)],
  ['waits for limits', { shop: null }],
  ['is one of 11', { overrides: times(11, () => setAt(60)) }, ...times(10, IDLE)],
  ['0.7.0 set an hour ago', writtenAt(60), IDLE],
  ['0.7.0 set since then', writtenAt(59)],
  ['has no date, and ends in 23 hours', endsIn(23 * 60), IDLE],
  ['has no date, and ends later', endsIn(23 * 60 + 1)],
])('an override that %s', async (_, { edits = [], polls = [{}], ...setup }, ...expected) => {
  const world = createWorld({ ...set(60), ...setup });
  let poll: Poll = {};
  const read = async ([first]: Iterable<LimitName>): Promise<TrafficReading> => {
    const { spared, isShared = false } = poll;
    const minute = { ...toCounts({ allowed: 1 }), spared: spared ?? 0, startMs: NOW, size: '' };
    const history = { sinceMs: 0, minutes: [minute], hours: [] };
    const limits = first && spared !== undefined ? [{ ...first, history, isShared }] : [];
    return { limits, sinceMs: ago(60), error: null, isFull: false, ...poll };
  };
  const monitor = new LeftoverMonitor({ ...world, traffic: { read }, listEdits: () => edits });
  for (poll of polls) {
    world.clock.now += 1000 * (poll.seconds ?? 0);
    await monitor.update();
  }
  expectLines(monitor.problems.map(formatProblem), expected);
  world.overrides.set.overrides = [];
  await monitor.update();
  expectLines(monitor.problems.map(formatProblem), []);
});
