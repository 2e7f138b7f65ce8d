/** Unless a row says otherwise, a counter gets a request per second throughout an observation of a minute. */
import { expect, test } from 'vitest';
import {
  type Activity,
  countRegulars,
  isClearlyOver,
  projectRate,
  startsFromStoredCount,
} from '../../../../src/check/limits/prediction/projection.ts';
import * as traffic from '../../../../src/check/limits/prediction/traffic.ts';
import type { Rule } from '../../../../src/core/rules/rule.ts';
import { parseEdit } from './short-limits.ts';

const STEADY = {
  stored: undefined,
  isShared: false,
  firstMs: 0,
  lastMs: 59_000,
  requests: 60,
  hits: 60,
};
const BURST = { firstMs: 1000, lastMs: 27_999 };
const SHARED = { isShared: true };
const stored = (used: number | undefined, minutesLeft: number, isLockedOut = false) => ({
  stored: { rule: 'user', used, resetMs: 60_000 * minutesLeft, isLockedOut },
});

function createActivity(text: string, more: Partial<Activity>): Activity {
  const [{ limit }] = parseEdit(`-> ${text}`).all.flatMap(({ next }) => next) as [Rule];
  return { ...STEADY, isEvenlyPaced: true, limit, ...more };
}

/** The last two numbers are the lasting rate at each end of the range, as a multiple of the observed rate. */
test.each<[string, string, Partial<Activity> & { regulars?: number }, number, number]>([
  ['a shared counter lasts', '9/h', { ...SHARED, lastMs: 27_000 }, 1, 1],
  ['a burst on a shared counter may recur', '9/h', { ...SHARED, ...BURST }, 0, 1],
  ['checks without hits use nothing', '9/h', { ...SHARED, hits: 0 }, 0, 0],
  ['a client outlasts a minute', '9/m', {}, 1, 1],
  ['a client may outlast a lockout', '9/m block_for: 1h', {}, 0, 1],
  ['a client may last an hour', '9/h', {}, 0, 1],
  ["a client's burst ends", '9/h', { ...BURST, regulars: 99 }, 0, 0],
  ['10 regulars last an hour', '9/h', { regulars: 10 }, 1, 1],
  ['9 regulars may not', '9/h', { regulars: 9 }, 0, 1],
  ['regulars do not prove a day', '9/d', { regulars: 999 }, 0, 1],
  ['10 active minutes prove an hour', '9/h', stored(540, 51), 1, 1],
  ['9 active minutes do not', '9/h', stored(480, 51), 0, 0.9],
  ['a large count is not a long time', '9/h', stored(1140, 56), 0, 4],
  ['30 of 40 minutes make a regular', '9/h', stored(1740, 21), 1, 1],
  ['29 of 40 minutes do not', '9/h', stored(1680, 21), 0, 0.725],
  ['unless no client leaves', '9/h', { ...stored(1620, 21), regulars: 1 }, 1, 1],
  ['a newcomer has no lasting rate', '9/h', stored(0, 21), 0, 0],
  ['unless no client leaves', '9/h', { ...stored(0, 21), regulars: 1 }, 0, 1],
  ['a day that was busier so far', '9/d', stored(28_740, 1201), 1, 2],
  ['a day that was quieter so far', '9/d', { ...stored(7140, 1201), ...SHARED }, 0.5, 1],
  ['a sliding count covers a whole window', '9/h sliding', stored(1770, 59), 0, 0.5],
  ["a bucket's level shows no rate", '9/h bucket', stored(1770, 21), 0, 1],
  ['a bucket remembers until it is full', '1/m bucket, burst: 60', {}, 0, 1],
  ['a count during a lockout shows no rate', '9/h', stored(1740, 21, true), 0, 1],
  ['an unread count shows no rate', '9/h', stored(undefined, 21), 0, 1],
  ['the observation replaces a short count', '9/m', { ...stored(50, 0.5), ...BURST }, 0, 0],
])('%s', (_, text, { regulars = 0, ...more }, low, high) => {
  const activity = createActivity(text, more);
  expect(projectRate(activity, regulars, 60_000, 'low')).toBeCloseTo(low);
  expect(projectRate(activity, regulars, 60_000, 'high')).toBeCloseTo(high);
});

test.each([
  ['is silent for 6 of its intervals', 12_000, 58_000, 24, 2],
  ['arrives later than that', 12_001, 58_001, 24, 0],
  ['leaves earlier than that', 1999, 47_999, 24, 0],
  ['is fast, and silent for a tenth of the time', 6000, 59_000, 999, 2],
  ['passes by with 2% of the requests', 0, 0, 2, 2],
  ['passes by with 3% of the requests', 0, 0, 3, 0],
])('the number of regulars, if the second client %s', (_, firstMs, lastMs, requests, expected) => {
  const activities = [
    { ...STEADY, requests: 98 },
    { firstMs, lastMs, requests },
  ] as Activity[];
  expect(countRegulars(activities, 60_000)).toBe(expected);
});

test.each([
  ['an even pace', true, 64],
  ['an uneven pace, which gets two standard deviations', false, 80],
])('the most requests that do not clearly exceed 64 at %s', (_, isEvenlyPaced, most) => {
  const isOver = (requests: number) =>
    isClearlyOver(createActivity('128/m', { requests, hits: 2 * requests, isEvenlyPaced }), 60_000);
  expect([isOver(most), isOver(most + 1)]).toEqual([false, true]);
});

test.each([
  ['one gap, which shows no pace', [100], false],
  ['gaps within a third of their mean', [67, 133], true],
  ['gaps beyond a third of their mean', [66, 134], false],
  ['simultaneous requests', [0, 0], false],
])('whether a client is evenly paced with %s', (_, gaps, expected) => {
  const squaredGaps = gaps.reduce((sum, gap) => sum + gap ** 2, 0);
  const lastMs = gaps.reduce((sum, gap) => sum + gap, 1000);
  const client = { squaredGaps, requests: gaps.length + 1, firstMs: 1000, lastMs };
  expect(traffic.isEvenlyPaced(client as traffic.Client)).toBe(expected);
});

test.each([
  ['a passing client of an hourly limit', '9/h', false, true],
  ['a lasting client of an hourly limit', '9/h', true, false],
  ['a passing client of a sliding window', '9/d sliding', false, true],
  ['a lasting client of a daily limit', '9/d', true, true],
])('whether the stored count applies to %s', (_, text, isLasting, expected) => {
  const activity = createActivity(text, stored(5, 30));
  expect(startsFromStoredCount(activity, isLasting, 60_000)).toBe(expected);
});
