/** The words of a prediction and the result of `--max-rejected`, for evenly paced traffic on simulated replicas. */
import { expect, test } from 'vitest';
import { RUNNING_MS } from '../../../../src/admin/live/replica-registry.ts';
import {
  buildOverrides,
  type LiveOverride,
} from '../../../../src/check/limits/prediction/live-overrides.ts';
import { checkMaxRejected } from '../../../../src/cli/prediction/report.ts';
import { compareLimits } from '../../../../src/config/edits/compare-limits.ts';
import { formatChange, formatTotals } from '../../../../src/config/edits/format-comparison.ts';
import { readCommands } from '../../../support/docs/commands.ts';
import { compile, SimulatedFleet, type TrafficSource } from './simulated-fleet.ts';

type Rules = readonly string[];

const file = (rules: Rules) =>
  compile(`descriptors: [${rules.map((rule) => `{ ${rule} }`).join()}]`);
const rate = (requests: number, unit = 'minute', more = ''): string =>
  `rate_limit: { unit: ${unit}, requests_per_unit: ${requests}, ${more} }`;

/** `traffic` has the requests per second of each descriptor. Returns the exit code of `--max-rejected 10%`, and the lines. */
async function diff(
  old: Rules,
  next: Rules,
  traffic: Readonly<Record<string, number>>,
  overrides: LiveOverride[] = [],
) {
  const source = (secondMs: number) =>
    Object.entries(traffic).flatMap(([descriptor, perSecond]) =>
      Array.from({ length: perSecond }, (_, index) => ({
        atMs: secondMs + (1000 * index) / perSecond,
        descriptors: [descriptor],
      })),
    );
  const fleet = new SimulatedFleet(
    file(old),
    source,
    buildOverrides(overrides, []),
    Date.UTC(2026, 5, 1, 12),
  );
  return await fleet.check(file(next), 60_000);
}

test('prints what the guide shows', async () => {
  const old = [
    `key: api_key, ${rate(600, 'minute', 'name: api-keys')}`,
    `key: path, value: /export, ${rate(300)}`,
  ];
  const next = [`key: api_key, ${rate(1, 'second', 'name: api-keys')}`];
  const traffic = {
    'api_key=acme': 5,
    'api_key=globex': 2,
    'api_key=initech': 1,
    'api_key=hooli': 1,
    'path=/export': 3,
  };
  const comparison = compareLimits(file(old), file(next));
  const { code, lines } = await diff(old, next, traffic);
  const command = readCommands('docs/guides/testing-limits.md').findLast(({ line }) =>
    line.endsWith('--max-rejected 10%'),
  );
  expect([
    ...comparison.changes.flatMap(formatChange),
    formatTotals(comparison),
    '',
    ...lines,
  ]).toEqual(command?.output);
  expect(code).toBe(1);
});

const USER = (requests: number, unit?: string): string => `key: user, ${rate(requests, unit)}`;
const ANN = { 'user=ann': 1 };

test.each<[string, Rules, Rules, Record<string, number>, number, ...string[]]>([
  ['exactly the maximum', [USER(60)], [USER(54)], ANN, 0, 'shop user 1 0% 10%'],
  ['just above the maximum', [USER(60)], [USER(53)], ANN, 1, 'shop user 1 0% 12%'],
  ['rejections that are not new', [USER(30)], [USER(27)], ANN, 0, 'shop user 1 50% 55%'],
  [
    'one client gains what another loses',
    [USER(30), `key: user, value: ann, ${rate(60)}`],
    [USER(60), `key: user, value: ann, ${rate(30)}`],
    { ...ANN, 'user=bob': 1 },
    1,
    'shop user=ann 1 0% 50%',
    'shop user 1 50% 0%',
  ],
  [
    'a lowered limit without traffic',
    [USER(60)],
    [USER(6)],
    {},
    2,
    'Not predicted, because no requests were seen: shop user',
    'weir: cannot check --max-rejected 10%: no prediction for shop user',
  ],
  [
    'a raised limit without traffic',
    [USER(60)],
    [USER(60, 'second')],
    {},
    0,
    'Not predicted, because no requests were seen: shop user',
  ],
  ['a higher number in a longer window without traffic', [USER(60)], [USER(100, 'hour')], {}, 2],
  [
    'a mistyped value',
    [`key: user, value: ann, ${rate(90)}`],
    [`key: user, value: anne, ${rate(90)}`],
    ANN,
    2,
    'shop user=ann 1 0% no limit',
    'Not predicted, because no requests were seen: shop user=anne',
  ],
  [
    'a rule that falls back to another',
    [USER(6), `key: user, value: ann, ${rate(90)}`],
    [USER(6)],
    ANN,
    1,
    'shop user=ann 1 0% 90%',
  ],
  [
    'a list of networks',
    [`key: ip, cidr: [10.0.0.0/8], ${rate(90)}`],
    [`key: ip, cidr: [10.0.0.0/8], ${rate(30)}`],
    { 'ip=10.1.2.3': 1 },
    1,
    'shop ip=10.0.0.0/8 1 0% 50%',
  ],
  [
    'a limit in shadow mode',
    [],
    [`shadow_mode: true, ${USER(15)}`],
    ANN,
    0,
    'shop user 1 0% 0%',
    ' 75% without shadow mode',
  ],
  [
    'one of several limits',
    [
      'key: user, rate_limits: [{ name: fast, unit: minute, requests_per_unit: 60 }, { name: slow, unit: day, requests_per_unit: 99999 }]',
    ],
    [
      'key: user, rate_limits: [{ name: fast, unit: minute, requests_per_unit: 30 }, { name: slow, unit: day, requests_per_unit: 99999 }]',
    ],
    ANN,
    1,
    'shop fast 1 0% 50%',
  ],
  [
    'a new daily limit',
    [],
    [USER(8640, 'day')],
    ANN,
    2,
    'shop user 1 0% 0% to 90%',
    ' the higher share applies if the current clients keep sending at this rate',
    'weir: cannot check --max-rejected 10%: shop user would newly reject 0% to 90% of its requests',
  ],
  [
    'a new concurrency limit',
    [],
    ['key: user, concurrent: { requests: 1, expires: 1m }'],
    ANN,
    2,
    'Not predicted, because only an active concurrency limit shows how long requests last: shop user (concurrent)',
  ],
])('%s', async (_, old, next, traffic, expectedCode, ...expected) => {
  const { code, lines } = await diff(old, next, traffic);
  expect(lines.map((line) => line.replaceAll(/ +/g, ' '))).toEqual(
    expect.arrayContaining(expected),
  );
  expect(code).toBe(expectedCode);
});

test('visitors may return, so a new daily limit passes --max-rejected only in shadow mode or if it is generous', async () => {
  const check = async (rule: string) => {
    const visit = (atMs: number) => [{ atMs, descriptors: [`user=${atMs}`] }];
    const fleet = new SimulatedFleet(file([]), visit, buildOverrides([], []), 0);
    return await fleet.check(file([rule]), 60_000);
  };
  expect((await check(USER(20, 'day'))).reasons).toEqual([
    expect.stringContaining('in shadow mode first'),
  ]);
  expect((await check(`shadow_mode: true, ${USER(20, 'day')}`)).code).toBe(0);
  expect((await check(USER(2000, 'day'))).code).toBe(0);
});

test.each<LiveOverride['what']>([
  { kind: 'force', mode: 'open' },
  { kind: 'scale', rule: 'user', factor: 100 },
])('an override that hides the effect does not pass --max-rejected: $kind', async (what) => {
  const overrides = [{ domain: 'shop', what }];
  const { code, lines } = await diff([USER(60)], [USER(6)], ANN, overrides);
  expect([code, ...lines.slice(2)]).toEqual([
    2,
    expect.stringMatching(/ 0% +0%$/),
    expect.stringContaining('includes an override'),
    expect.stringContaining('incomplete: an override hides what shop user will reject'),
    expect.stringContaining('cannot check --max-rejected'),
  ]);
  expect((await diff([USER(6)], [USER(60)], ANN, overrides)).code).toBe(0);
});

const wrap = (top: string, ...rules: Rules): string =>
  `${top}\ndescriptors: [${rules.map((rule) => `{ ${rule} }`).join()}]`;

async function checkEdit(old: string, next: string, source: TrafficSource, durationMs = 10_000) {
  const fleet = new SimulatedFleet(compile(old), source, buildOverrides([], []), 0);
  return await fleet.check(compile(next), durationMs);
}

test.each([
  ['a key is required too', wrap('', USER(60)), wrap('required_keys: [org]', USER(90))],
  ['a key is required in a domain without rules', wrap(''), wrap('required_keys: [org]')],
  [
    'it starts a lockout',
    wrap('', USER(60)),
    wrap('', `key: user, ${rate(90, 'minute', 'block_for: 1h')}`),
  ],
  [
    'its lockout gets longer',
    wrap('', `key: user, ${rate(60, 'minute', 'block_for: 5m')}`),
    wrap('', `key: user, ${rate(90, 'minute', 'block_for: 1h')}`),
  ],
  ['rejected requests now count', wrap('charge: all_or_nothing', USER(60)), wrap('', USER(90))],
  [
    'its clients now share it',
    wrap('', `value: a*, ${USER(60)}`),
    wrap('', `value: a*, share_threshold: true, ${USER(90)}`),
  ],
  [
    'it replaced another',
    wrap(
      '',
      `key: ip, ${rate(1, 'day', 'name: ip')}`,
      `key: vip, ${rate(9, 'day', 'replaces: [{ name: ip }]')}`,
    ),
    wrap('', `key: ip, ${rate(1, 'day', 'name: ip')}`),
  ],
])('without traffic, a raised or removed limit does not pass if %s', async (_, old, next) => {
  expect((await checkEdit(old, next, () => [])).code).toBe(2);
});

test('a required key is predicted in a domain without rules', async () => {
  const source: TrafficSource = (atMs) => [{ atMs, descriptors: ['user=ann'] }];
  expect((await checkEdit(wrap(''), wrap('required_keys: [org]'), source)).code).toBe(1);
  const { code, lines } = await checkEdit(wrap(''), wrap('required_keys: [user]'), source);
  expect([code, lines[1]]).toEqual([0, 'No limit would reject more']);
});

test('a request whose required key is left out of the sample is not taken to lack it', async () => {
  const source: TrafficSource = (secondMs) =>
    Array.from({ length: 2000 }, (_, n) => ({
      atMs: secondMs + n / 2,
      descriptors: [`user=${n}`, 'site=all'],
    }));
  const limits = (top: string, requests: number) =>
    wrap(top, USER(9, 'second'), `key: site, value: all, ${rate(requests, 'second')}`);
  const predict = (old: string, next: string) => checkEdit(old, next, source, 1000);
  const required = 'required_keys: [user]';
  const { prediction } = await predict(limits(required, 9000), limits(required, 1000));
  expect(prediction?.sampledOneIn).toBeGreaterThan(1);
  expect(prediction?.limits).toMatchObject([
    { rejectedNow: { high: 0 }, rejectedAfter: { low: 0.5 } },
  ]);
  expect((await predict(limits('', 9000), limits(required, 9000))).reasons).toEqual([
    expect.stringContaining('which requests lack a required key'),
  ]);
  expect((await predict(limits('', 9000), limits('required_keys: [usr]', 9000))).code).toBe(1);
});

test('an incomplete sample passes --max-rejected only if no limit is tightened', async () => {
  const check = async (requests: number) => {
    const { history, prediction } = await diff([USER(100)], [USER(requests)], ANN);
    const gaps = ['weir-2 sent no sample'];
    return checkMaxRejected(history, prediction && { ...prediction, gaps }, 0.1).code;
  };
  expect([await check(200), await check(90), await check(6)]).toEqual([0, 2, 1]);
});

test('an unreadable history is no pass, because the observation may miss the peak', async () => {
  const { history, prediction } = await diff([USER(100)], [USER(90)], ANN);
  expect(checkMaxRejected(history, prediction, 0.1).code).toBe(0);
  expect(checkMaxRejected({ ...history, error: 'Redis timed out' }, prediction, 0.1)).toEqual({
    code: 2,
    reasons: ['cannot check --max-rejected 10%: cannot read the traffic history: Redis timed out'],
  });
});

test.each([
  ['is running', 0, 2, ['cannot check --max-rejected 10%: weir-3 sent no sample']],
  ['has stopped', RUNNING_MS, 0, []],
])('a replica that sends no sample and %s', async (_, silentMs, code, reasons) => {
  const source: TrafficSource = (atMs) => [{ atMs, descriptors: ['user=ann'] }];
  const fleet = new SimulatedFleet(file([USER(9, 'second')]), source, buildOverrides([], []), 0);
  fleet.otherReplicas.push({ id: '3', name: 'weir-3', silentMs });
  expect(await fleet.check(file([USER(5, 'second')]), 10_000)).toMatchObject({ code, reasons });
});
