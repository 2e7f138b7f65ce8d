/**
 * Compares each prediction with what two simulated replicas reject after the reload.
 * A cheaper test is test/check/limits/prediction/report.test.ts.
 */
import { describe, expect, test } from 'vitest';
import {
  buildOverrides,
  type LiveOverride,
} from '../../../../src/check/limits/prediction/live-overrides.ts';
import type { LimitPrediction } from '../../../../src/check/limits/prediction/predict.ts';
import { EMPTY_RECORD } from '../../../../src/customers/records/customer-record.ts';
import { createSeededRandom } from '../../../support/simulated-disk.ts';
import { limits } from './short-limits.ts';
import { type Call, SimulatedFleet, type TrafficSource } from './simulated-fleet.ts';

const [MINUTE, HOUR] = [60_000, 3_600_000];
const MIDNIGHT = Date.UTC(2026, 5, 1);
const TOLERANCE = 0.1;
/** The seed is fixed, because a minute of random arrivals can miss any tolerance by chance. */
const SEED = 1;

type Random = () => number;
type Shape = (random: Random) => TrafficSource;

/** Yields the times of a Poisson process within one second. */
function* arrive(random: Random, secondMs: number, perSecond: number): Generator<number> {
  const wait = (): number => (-1000 * Math.log(1 - random())) / perSecond;
  for (let ms = wait(); ms < 1000; ms += wait()) yield secondMs + ms;
}

/** The clients `user=0`, `user=1` and so on, each with its own rate. Every request also has `site=all`. */
const steady =
  (rates: readonly number[], extra: (random: Random) => Partial<Call> = () => ({})): Shape =>
  (random) =>
  (secondMs) =>
    rates.flatMap((rate, user) =>
      [...arrive(random, secondMs, rate)].map((atMs) => ({
        atMs,
        descriptors: [`user=${user}`, 'site=all'],
        ...extra(random),
      })),
    );

/** Each visitor sends `requests` at even intervals, and never returns. */
const visitors =
  (perSecond: number, requests: number, intervalMs: number): Shape =>
  (random) =>
  (secondMs) =>
    [...arrive(random, secondMs, perSecond)].flatMap((startMs) =>
      Array.from({ length: requests }, (_, index) => ({
        atMs: startMs + index * intervalMs,
        descriptors: [`user=${startMs}`, 'site=all'],
      })),
    );

const mix =
  (...shapes: Shape[]): Shape =>
  (random) => {
    const sources = shapes.map((shape) => shape(random));
    return (secondMs) => sources.flatMap((source) => source(secondMs));
  };

const repeat = (count: number, rate: number): number[] => Array.from({ length: count }, () => rate);

interface Scenario {
  readonly gaps?: readonly string[];
  /** `OLD -> NEW`. */
  readonly edit: string;
  readonly shape: Shape;
  /** The traffic runs from `startMs` after midnight, for `warmUpMs` before the prediction. */
  readonly startMs?: number;
  readonly warmUpMs?: number;
  readonly observeMs?: number;
  /** The time after the reload that is not measured, and the time that is. */
  readonly settleMs?: number;
  readonly measureMs?: number;
  readonly plans?: Readonly<Record<string, string>>;
  readonly overrides?: readonly LiveOverride[];
}

async function simulate(scenario: Scenario) {
  const {
    startMs = 12 * HOUR,
    warmUpMs = 97_300,
    observeMs = MINUTE,
    settleMs = 2 * MINUTE,
    measureMs = 4 * MINUTE,
  } = scenario;
  const customers = Object.entries(scenario.plans ?? {}).map(([descriptor, plan]) => ({
    domain: 'shop',
    descriptor,
    record: { ...EMPTY_RECORD, plan },
  }));
  const pick = createSeededRandom(SEED);
  const source = scenario.shape(() => pick(1e6) / 1e6);
  const overrides = buildOverrides(scenario.overrides ?? [], customers);
  const [old = '', edited = ''] = scenario.edit.split('->').map((text) => text.trim());
  const fleet = new SimulatedFleet(limits(old), source, overrides, MIDNIGHT + startMs);
  fleet.run(warmUpMs);
  const next = limits(edited);
  const prediction = await fleet.predict(next, observeMs);
  fleet.reload(next);
  fleet.run(settleMs);
  const actual = fleet.run(measureMs);
  const limit = prediction.limits[0] as LimitPrediction;
  return { ...prediction, limit, actual };
}

async function expectAccurate(scenario: Scenario) {
  const result = await simulate(scenario);
  const { low, high } = result.limit.rejectedAfter;
  expect(result.gaps).toEqual(scenario.gaps ?? []);
  expect(Math.abs(low - result.actual), `${low} for ${result.actual}`).toBeLessThan(TOLERANCE);
  expect(Math.abs(high - result.actual), `${high} for ${result.actual}`).toBeLessThan(TOLERANCE);
  return result;
}

const USERS = [4, 2, 2, 1, 1, 1, ...repeat(8, 0.5)];
const REGULARS = steady(USERS);
const BRIEFLY = { observeMs: 10_000 };
const PROS = { plans: { 'user=0': 'pro', 'user=1': 'pro' } };

describe.each(['', 'sliding', 'bucket'])('steady traffic (%s)', (algorithm) => {
  test.each<[string, string, Partial<Scenario>?]>([
    ['shared, per second', 'site=all 100/s -> site=all 8/s', BRIEFLY],
    ['shared, per minute', 'site=all 6000/m -> site=all 500/m'],
    ['shared, observed briefly', 'site=all 6000/m -> site=all 300/m', BRIEFLY],
    ['shared, minute for second', 'site=all 500/s -> site=all 500/m'],
    ['shared, hour for second', 'site=all 100/s -> site=all 100/h'],
    ['shared, raised', 'site=all 200/m -> site=all 600/m'],
    ['per client, per second', '20/s -> 1/s'],
    ['per client, per minute', '600/m -> 40/m'],
    ['per client, hour for minute', '600/m -> 600/h', { settleMs: HOUR, measureMs: HOUR }],
    ['plans', '100/m plans: { pro: 900 } -> 100/m plans: { pro: 20 }', PROS],
  ])('%s', async (_, fixed, more) => {
    const edit = algorithm ? fixed.replaceAll(/\d\/\w/g, `$& ${algorithm},`) : fixed;
    await expectAccurate({ edit, shape: REGULARS, ...more });
  });
});

const DAILY = { settleMs: 0, measureMs: 20 * MINUTE };
const WARM = { ...DAILY, warmUpMs: 10 * MINUTE };
const [EVENING, MORNING] = [
  { ...WARM, startMs: 20 * HOUR },
  { ...DAILY, startMs: 0, warmUpMs: 5 * HOUR },
];
const [ONE_OFF, LINGERING] = [visitors(2, 5, 200), visitors(0.2, 150, 2000)];
const [BURSTS, SLOW] = [visitors(1, 30, 10), steady(repeat(100, 0.1))];
const MIXED = mix(steady([1]), visitors(0.2, 3, 200));
const COSTLY = steady(USERS, (random) => ({ hits: Math.ceil(100 * random()) }));
const TOKENS = steady([3, 2, 1], (random) => ({ hits: 0, reported: Math.ceil(200 * random()) }));
const lasting = (msMax: number) => steady(USERS, (random) => ({ lastsMs: msMax * random() }));
const FIRST_USER = { rule: '', descriptor: [{ key: 'user', value: '0' }] };
const OVERRIDDEN: Partial<Scenario> = {
  gaps: ['an override hides what shop user will reject once the override expires'],
  overrides: [
    { domain: 'shop', what: { kind: 'scale', rule: 'user', factor: 2 } },
    { domain: 'shop', what: { kind: 'limit', requests: 999, ...FIRST_USER } },
  ],
};

test.each<[string, string, Shape, Partial<Scenario>?]>([
  ['a limit of 0', '10/s -> 0/s', REGULARS],
  ['one-off visitors within a daily limit', '100000/d -> 20/d', ONE_OFF, DAILY],
  ['one-off visitors beyond a daily limit', '100000/d -> 3/d', ONE_OFF, DAILY],
  ['one-off visitors and a new daily limit', '-> 20/d', ONE_OFF, DAILY],
  ['five-minute visits within a daily limit', '100000/d -> 500/d', LINGERING, WARM],
  ['five-minute visits beyond a daily limit', '100000/d -> 75/d', LINGERING, EVENING],
  ['all-day clients among visitors', '100000/d -> 5000/d', MIXED, MORNING],
  ['bursts', '100/s -> 10/s', BURSTS],
  ['bursts within a bucket', '600/m -> 6/m bucket, burst: 40', BURSTS],
  ['short visits on a sliding window', '600/m -> 10/m sliding', visitors(1, 20, 1000)],
  ['slow clients', '600/m -> 8/m bucket', SLOW],
  ['upfront costs', '90000/m -> 3000/m', COSTLY],
  ['reported costs', '90000/m -> 6000/m', TOKENS],
  ['reported costs on a raised bucket', '3000/m bucket -> 8000/m bucket', TOKENS],
  ['a short lockout', '20/s -> 3/s block_for: 5s', REGULARS],
  ['a long lockout', '600/m -> 90/m block_for: 10m', REGULARS, { measureMs: 30 * MINUTE }],
  ['a limit leaves shadow mode', 'shadow 40/m -> 40/m', REGULARS],
  ['a concurrency limit', 'site=all 100 slots -> site=all 8 slots', lasting(2000)],
  ['a raised concurrency limit', '1 slots -> 3 slots', lasting(3000)],
  ['overrides', '600/m -> 15/m', REGULARS, OVERRIDDEN],
])('%s', async (_, edit, shape, more) => {
  await expectAccurate({ edit, shape, ...more });
});

test.each([0, 15, 30, 45, 55])('the observation may start at second %i', async (second) => {
  const times = { warmUpMs: MINUTE + 1000 * second, settleMs: MINUTE, measureMs: 2 * MINUTE };
  await expectAccurate({ edit: '600/m -> 40/m', shape: REGULARS, ...times });
  const edit = 'site=all 6000/m -> site=all 300/m';
  await expectAccurate({ edit, shape: REGULARS, ...times, ...BRIEFLY });
});

test('heavy traffic is sampled, except for its heavy clients and its small rules', async () => {
  const crowd: Shape = (random) => (secondMs) =>
    [...arrive(random, secondMs, 2500)].map((atMs) => ({
      atMs,
      descriptors: [`user=${random() < 0.3 ? 'bot' : Math.floor(1000 * random())}`],
    }));
  const login: Shape = () => (atMs) => [{ atMs, descriptors: ['login=ann'] }];
  const edit = '1000/s; login 5000/s -> 1/s; login 5/s';
  const times = { warmUpMs: 0, ...BRIEFLY, settleMs: 0, measureMs: 5000 };
  const result = await expectAccurate({ edit, shape: mix(crowd, login), ...times });
  expect(result.sampledOneIn).toBeGreaterThan(1);
  expect(result.limit.requestsPerSecond / 2500).toBeCloseTo(1, 0);
  expect(result.limit.mostAffected[0]?.descriptor).toBe('user=bot');
  expect(result.limits[1]).toMatchObject({ rule: 'login', requestsPerSecond: 1 });
});

test('requests that one limit rejects do not use up another, until an edit lets them through', async () => {
  const file = (site: number, user: number) =>
    `charge: all_or_nothing; site=all ${site}/s; ${user}/s`;
  const shape = steady([100, ...repeat(10, 1)]);
  const run = { shape, warmUpMs: 0, ...BRIEFLY, settleMs: 0, measureMs: 10_000 };
  const lowered = await simulate({ edit: `${file(100, 5)} -> ${file(40, 5)}`, ...run });
  expect(lowered.limits).toMatchObject([{ rule: 'site_all', newlyRejected: { high: 0 } }]);
  const raised = await expectAccurate({ edit: `${file(40, 5)} -> ${file(40, 500)}`, ...run });
  expect(raised.limits.map(({ rule }) => rule)).toEqual(['site_all', 'user']);
});

test('clients that exceed a rate by chance raise only the high end of the range', async () => {
  const { limit, actual } = await simulate({ edit: '600/m -> 6/m bucket, burst: 30', shape: SLOW });
  expect(actual).toBeLessThan(0.01);
  expect(limit.rejectedAfter.low).toBeLessThan(TOLERANCE);
  expect(limit.rejectedAfter.high).toBeGreaterThan(TOLERANCE);
});
