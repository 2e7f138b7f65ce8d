/** `weir diff --max-rejected 10%` on the history of simulated replicas. Unless a test says so, nothing is observed. */
import { expect, test } from 'vitest';
import { buildOverrides } from '../../../../src/check/limits/prediction/live-overrides.ts';
import { compareLimits } from '../../../../src/config/edits/compare-limits.ts';
import { formatChange, formatTotals } from '../../../../src/config/edits/format-comparison.ts';
import { DAY_MS, HOUR_MS, MINUTE_MS } from '../../../../src/core/counting/limit-history.ts';
import { EMPTY_RECORD } from '../../../../src/customers/records/customer-record.ts';
import { readCommands } from '../../../support/docs/commands.ts';
import { compile, SimulatedFleet, type TrafficSource } from './simulated-fleet.ts';

const MONDAY = Date.UTC(2026, 5, 1);

const file = (...rules: string[]) =>
  compile(`descriptors: [${rules.map((rule) => `{ ${rule} }`).join()}]`);
const rate = (requests: number, unit: string, more: string): string =>
  `rate_limit: { unit: ${unit}, requests_per_unit: ${requests}, ${more} }`;
const user = (requests: number, unit = 'minute', more = ''): string =>
  `key: user, ${rate(requests, unit, more)}`;
const site = (requests: number, unit = 'minute', more = ''): string =>
  `key: site, value: all, ${rate(requests, unit, more)}`;

/** Spreads each minute's requests evenly. `perMinute` gets the time since MONDAY. */
const paced =
  (perMinute: (ms: number) => number, descriptors = ['user=ann', 'site=all']): TrafficSource =>
  (secondMs) => {
    const count = secondMs % MINUTE_MS === 0 ? perMinute(secondMs - MONDAY) : 0;
    const toCall = (_: unknown, n: number) => ({
      atMs: secondMs + (n * MINUTE_MS) / count,
      descriptors,
    });
    return Array.from({ length: count }, toCall);
  };
/** Monday has 100 requests per minute from 14:00 to 15:00. */
const peak = paced((ms) => (Math.floor(ms / HOUR_MS) === 14 ? 100 : 2));
const steady = paced(() => 60);

function record(
  old: string,
  source: TrafficSource,
  ms: number,
  overrides = buildOverrides([], []),
) {
  const fleet = new SimulatedFleet(file(old), source, overrides, MONDAY);
  fleet.run(ms);
  return fleet;
}

test('prints what the README and the guide show', async () => {
  const [old, next] = [600, 36].map((n) => user(n, 'minute', 'name: users')) as [string, string];
  const { code, lines } = await record(old, peak, DAY_MS + 3 * HOUR_MS).check(file(next), 0);
  const comparison = compareLimits(file(old), file(next));
  const changes = [...comparison.changes.flatMap(formatChange), formatTotals(comparison)];
  for (const page of ['README.md', 'docs/guides/testing-limits.md']) {
    const command = readCommands(page).find(({ line }) => line.endsWith('--max-rejected 10%'));
    expect([code, ...changes, '', ...lines]).toEqual([1, ...(command?.output ?? [])]);
  }
});

test('the busiest hour of an earlier day counts', async () => {
  const fleet = record(user(600), peak, DAY_MS + 16 * HOUR_MS);
  expect((await fleet.check(file(user(80)), 0)).reasons).toEqual([
    'shop user would have rejected 20% on Monday from 14:00 to 15:00 UTC, more than --max-rejected 10%',
  ]);
  expect((await fleet.check(file(user(96)), 0)).code).toBe(0);
});

test.each([
  ['a fixed window', '', /would have rejected 67% in the last 45 s/],
  ['a token bucket', 'algorithm: token_bucket', /would have rejected at least [34]\d% /],
])('%s was ten times as busy a moment ago', async (_, algorithm, reason) => {
  const source: TrafficSource = (secondMs) =>
    Array.from({ length: secondMs < MONDAY + 20_000 ? 60 : 6 }, (_call, n) => ({
      atMs: secondMs + n,
      descriptors: ['site=all'],
    }));
  const fleet = record(site(150, 'second', algorithm), source, 45_000);
  const { code, reasons } = await fleet.check(file(site(15, 'second', algorithm)), 10_000);
  expect([code, ...reasons]).toEqual([1, expect.stringMatching(reason)]);
});

const SLIDING = 'algorithm: sliding_window';
const BUCKET = 'algorithm: token_bucket';
const LOCKOUT = 'block_for: 1h';

test.each<[string, string, string[], number, string]>([
  ['just below the maximum', user(600), [user(56)], 0, 'rejected 7% in the last 10 minutes'],
  ['above the maximum', user(600), [user(48)], 1, 'rejected 20% in'],
  ['a limit of 0', user(600), [user(0)], 1, 'rejected 100% in'],
  ['rejections that are not new', user(32), [user(28)], 0, 'rejected 7% in'],
  [
    'rejections that were not counted',
    user(33, 'minute', SLIDING),
    [user(32, 'minute', SLIDING)],
    2,
    '% to ',
  ],
  ['leaving shadow mode', `shadow_mode: true, ${user(48)}`, [user(48)], 1, 'rejected 20% in'],
  ['a sliding window', user(600, 'minute', SLIDING), [user(20, 'minute', SLIDING)], 1, '% to 9'],
  [
    'a generous sliding window',
    user(600, 'minute', SLIDING),
    [user(70, 'minute', SLIDING)],
    0,
    'rejected 0%',
  ],
  [
    'a token bucket',
    user(600, 'minute', BUCKET),
    [user(6, 'minute', BUCKET)],
    2,
    'its peak: 1 requests/s',
  ],
  ['a lockout', user(600, 'minute', LOCKOUT), [user(48, 'minute', LOCKOUT)], 1, 'at least 20%'],
  ['a new lockout', user(600), [user(56, 'minute', LOCKOUT)], 2, 'at least 7%'],
  ['another window', user(600), [user(600, 'hour')], 2, 'cannot predict this edit'],
  ['another window on a shared counter', site(600), [site(100, 'hour')], 1, 'at least 8'],
  [
    'a window longer than the history',
    user(9000, 'hour'),
    [user(900, 'hour')],
    2,
    'cannot predict',
  ],
  [
    'a leased limit',
    site(600, 'minute', 'quota: leased'),
    [site(6, 'minute', 'quota: leased')],
    2,
    'cannot predict',
  ],
  [
    'a lower plan too',
    user(600, 'minute', 'plans: { pro: 900 }'),
    [user(99, 'minute', 'plans: { pro: 9 }')],
    2,
    'cannot predict',
  ],
  ['an exception for the client', user(600), [user(6), `value: ann, ${user(600)}`], 2, '--for 0'],
  ['a new rule too', user(600), [user(99), site(6)], 2, '--for 0'],
])('a request per second for 10 minutes: %s', async (_, old, next, expectedCode, text) => {
  const { code, lines } = await record(old, steady, 10 * MINUTE_MS).check(file(...next), 0);
  expect([code, lines.join('\n')]).toEqual([expectedCode, expect.stringContaining(text)]);
});

test.each([
  ['an hour with few requests does not fail', 2 * HOUR_MS, DAY_MS, 0],
  ['a day with few requests passes', 12 * HOUR_MS, DAY_MS + HOUR_MS, 0],
  ['an hour with few requests does not pass', 0, HOUR_MS, 2],
])('%s', async (name, burstMs, lengthMs, expected) => {
  const [burst, intervalMs] = name.includes('fail') ? [20, 5 * MINUTE_MS] : [1, HOUR_MS];
  const source = paced((ms) => (ms === burstMs ? burst : Number(ms % intervalMs === 0)));
  const { code } = await record(user(600), source, lengthMs).check(file(user(2)), 0);
  expect(code).toBe(expected);
});

test('a monthly limit cannot pass before its counts have peaked', async () => {
  const fleet = record(
    user(90_000, 'month'),
    paced(() => 1),
    DAY_MS + HOUR_MS,
  );
  expect((await fleet.check(file(user(9000, 'month')), 0)).code).toBe(2);
  expect((await fleet.check(file(user(900, 'month')), 0)).code).toBe(1);
});

test("a customer with a plan is not held to the limit's own number", async () => {
  const plan = { domain: 'shop', descriptor: 'user=ann', record: { ...EMPTY_RECORD, plan: 'pro' } };
  const source: TrafficSource = (ms) => [...steady(ms), ...paced(() => 20, ['user=bob'])(ms)];
  const limit = (requests: number) => user(requests, 'minute', 'plans: { pro: 900 }');
  const fleet = record(limit(600), source, 10 * MINUTE_MS, buildOverrides([], [plan]));
  const { code, lines } = await fleet.check(file(limit(16)), 0);
  expect([code, lines[1]]).toEqual([0, expect.stringContaining('rejected 5% in')]);
});

test('after a raise, the requests that the earlier limit did not count are unknown', async () => {
  const fleet = record(user(20, 'minute', SLIDING), steady, 10 * MINUTE_MS);
  fleet.reload(file(user(600, 'minute', SLIDING)));
  const { code, reasons } = await fleet.check(file(user(30, 'minute', SLIDING)), 0);
  expect([code, ...reasons]).toEqual([2, expect.stringMatching(/rejected 0% to 6\d%/)]);
});

test('the counts of an earlier window are ignored', async () => {
  const fleet = record(user(9000, 'hour'), steady, HOUR_MS);
  fleet.reload(file(user(600)));
  fleet.run(10 * MINUTE_MS);
  const { code, lines } = await fleet.check(file(user(64)), 0);
  expect([code, ...lines]).toEqual([
    0,
    'History of shop user since 2026-06-01 01:00 UTC:',
    '    would have rejected 0% in the last 10 minutes (600 requests)',
    '    the history covers less than a day, so it may lack the daily peak',
  ]);
});

test('the history follows an edit that changes only the algorithm', async () => {
  const tallies = new Map();
  const version = (more: string) =>
    compile(`descriptors: [{ ${user(600, 'minute', more)} }]`, tallies);
  const fleet = new SimulatedFleet(version(SLIDING), steady, buildOverrides([], []), MONDAY);
  fleet.run(10 * MINUTE_MS);
  fleet.reload(version(''));
  fleet.run(10 * MINUTE_MS);
  expect((await fleet.check(file(user(30)), 0)).code).toBe(1);
});

test('a conclusive history needs no traffic during an observation', async () => {
  const source = paced((ms) => (ms < 5 * MINUTE_MS ? 60 : 0));
  const { code, prediction } = await record(user(600), source, HOUR_MS).check(
    file(user(99)),
    10_000,
  );
  expect([code, prediction?.unpredicted.length]).toEqual([0, 1]);
});

test('requests that a reported cost already rejects are not new', async () => {
  const source: TrafficSource = (atMs) => [
    { atMs, descriptors: ['user=ann'], hits: 0, reported: 101 },
  ];
  const fleet = record(user(1100), source, 10 * MINUTE_MS);
  expect((await fleet.check(file(user(900)), 0)).lines[1]).toMatch(/rejected [234]% in/);
});

test('every limit of a large edit is checked', async () => {
  const keys = Array.from({ length: 25 }, (_, n) => `k${n}`);
  const limits = (requests: number) =>
    file(...keys.map((key) => `key: ${key}, ${rate(requests, 'minute', '')}`));
  const source = paced(
    () => 60,
    keys.map((key) => `${key}=ann`),
  );
  const fleet = new SimulatedFleet(limits(600), source, buildOverrides([], []), MONDAY);
  fleet.run(2 * MINUTE_MS);
  const { code, history } = await fleet.check(limits(99), 0);
  expect([code, history.limits.length]).toEqual([0, 25]);
});
