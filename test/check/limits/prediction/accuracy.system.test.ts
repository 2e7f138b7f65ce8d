/** Compares each prediction with what two simulated replicas reject after the reload. */
import { describe, expect, test } from 'vitest';
import {
  buildOverrides,
  type LiveOverride,
} from '../../../../src/check/limits/prediction/live-overrides.ts';
import type { LimitPrediction } from '../../../../src/check/limits/prediction/predict.ts';
import { EMPTY_RECORD } from '../../../../src/customers/records/customer-record.ts';
import { createSeededRandom } from '../../../support/simulated-disk.ts';
import { type Call, compile, SimulatedFleet, type TrafficSource } from './simulated-fleet.ts';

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
const rate = (requests: number, unit: string, more = ''): string =>
  `rate_limit: { unit: ${unit}, requests_per_unit: ${requests}, ${more} }`;
const perUser = (limit: string): string => `descriptors: [{ key: user, ${limit} }]`;
const shared = (limit: string): string => `descriptors: [{ key: site, value: all, ${limit} }]`;

interface Scenario {
  readonly gaps?: readonly string[];
  readonly old: string;
  readonly next: string;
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
  const fleet = new SimulatedFleet(compile(scenario.old), source, overrides, MIDNIGHT + startMs);
  fleet.run(warmUpMs);
  const next = compile(scenario.next);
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

describe.each(['', 'algorithm: sliding_window', 'algorithm: token_bucket'])(
  'steady traffic (%s)',
  (algorithm) => {
    const limit = (requests: number, unit: string, more = ''): string =>
      rate(requests, unit, [algorithm, more].filter(Boolean).join());
    const plans = { 'user=0': 'pro', 'user=1': 'pro' };
    test.each<[string, string, string, Partial<Scenario>?]>([
      [
        'shared, per second',
        shared(limit(100, 'second')),
        shared(limit(8, 'second')),
        { observeMs: 10_000 },
      ],
      ['shared, per minute', shared(limit(6000, 'minute')), shared(limit(500, 'minute'))],
      [
        'shared, observed briefly',
        shared(limit(6000, 'minute')),
        shared(limit(300, 'minute')),
        { observeMs: 10_000 },
      ],
      ['shared, minute for second', shared(limit(500, 'second')), shared(limit(500, 'minute'))],
      ['shared, hour for second', shared(limit(100, 'second')), shared(limit(100, 'hour'))],
      ['shared, raised', shared(limit(200, 'minute')), shared(limit(600, 'minute'))],
      ['per client, per second', perUser(limit(20, 'second')), perUser(limit(1, 'second'))],
      ['per client, per minute', perUser(limit(600, 'minute')), perUser(limit(40, 'minute'))],
      [
        'per client, hour for minute',
        perUser(limit(600, 'minute')),
        perUser(limit(600, 'hour')),
        { settleMs: HOUR, measureMs: HOUR },
      ],
      [
        'plans',
        perUser(limit(100, 'minute', 'plans: { pro: 900 }')),
        perUser(limit(100, 'minute', 'plans: { pro: 20 }')),
        { plans },
      ],
    ])('%s', async (_, old, next, more) => {
      await expectAccurate({ old, next, shape: steady(USERS), ...more });
    });
  },
);

const TWO_LIMITS = (site: number, user: number): string =>
  `charge: all_or_nothing\ndescriptors: [{ key: site, value: all, ${rate(site, 'second')} }, { key: user, ${rate(user, 'second')} }]`;
const DAILY = { old: perUser(rate(100_000, 'day')), settleMs: 0, measureMs: 20 * MINUTE };
const slots = (requests: number): string => `concurrent: { requests: ${requests}, expires: 1m }`;
const tokens = steady([3, 2, 1], (random) => ({ hits: 0, reported: Math.ceil(200 * random()) }));

test.each<[string, Scenario]>([
  [
    'a limit of 0',
    { old: perUser(rate(10, 'second')), next: perUser(rate(0, 'second')), shape: steady(USERS) },
  ],
  [
    'one-off visitors within a daily limit',
    { ...DAILY, next: perUser(rate(20, 'day')), shape: visitors(2, 5, 200) },
  ],
  [
    'one-off visitors beyond a daily limit',
    { ...DAILY, next: perUser(rate(3, 'day')), shape: visitors(2, 5, 200) },
  ],
  [
    'one-off visitors and a new daily limit',
    {
      ...DAILY,
      old: 'descriptors: []',
      next: perUser(rate(20, 'day')),
      shape: visitors(2, 5, 200),
    },
  ],
  [
    'five-minute visits within a daily limit',
    {
      ...DAILY,
      warmUpMs: 10 * MINUTE,
      next: perUser(rate(500, 'day')),
      shape: visitors(0.2, 150, 2000),
    },
  ],
  [
    'five-minute visits beyond a daily limit',
    {
      ...DAILY,
      startMs: 20 * HOUR,
      warmUpMs: 10 * MINUTE,
      next: perUser(rate(75, 'day')),
      shape: visitors(0.2, 150, 2000),
    },
  ],
  [
    'all-day clients among visitors',
    {
      ...DAILY,
      startMs: 0,
      warmUpMs: 5 * HOUR,
      next: perUser(rate(5000, 'day')),
      shape: mix(steady([1]), visitors(0.2, 3, 200)),
    },
  ],
  [
    'bursts',
    {
      old: perUser(rate(100, 'second')),
      next: perUser(rate(10, 'second')),
      shape: visitors(1, 30, 10),
    },
  ],
  [
    'bursts within a bucket',
    {
      old: perUser(rate(600, 'minute')),
      next: perUser(rate(6, 'minute', 'algorithm: token_bucket, burst: 40')),
      shape: visitors(1, 30, 10),
    },
  ],
  [
    'short visits on a sliding window',
    {
      old: perUser(rate(600, 'minute')),
      next: perUser(rate(10, 'minute', 'algorithm: sliding_window')),
      shape: visitors(1, 20, 1000),
    },
  ],
  [
    'slow clients',
    {
      old: perUser(rate(600, 'minute')),
      next: perUser(rate(8, 'minute', 'algorithm: token_bucket')),
      shape: steady(repeat(100, 0.1)),
    },
  ],
  [
    'upfront costs',
    {
      old: perUser(rate(90_000, 'minute')),
      next: perUser(rate(3000, 'minute')),
      shape: steady(USERS, (random) => ({ hits: Math.ceil(100 * random()) })),
    },
  ],
  [
    'reported costs',
    { old: perUser(rate(90_000, 'minute')), next: perUser(rate(6000, 'minute')), shape: tokens },
  ],
  [
    'reported costs on a raised bucket',
    {
      old: perUser(rate(3000, 'minute', 'algorithm: token_bucket')),
      next: perUser(rate(8000, 'minute', 'algorithm: token_bucket')),
      shape: tokens,
    },
  ],
  [
    'a short lockout',
    {
      old: perUser(rate(20, 'second')),
      next: perUser(rate(3, 'second', 'block_for: 5s')),
      shape: steady(USERS),
    },
  ],
  [
    'a long lockout',
    {
      old: perUser(rate(600, 'minute')),
      next: perUser(rate(90, 'minute', 'block_for: 10m')),
      shape: steady(USERS),
      measureMs: 30 * MINUTE,
    },
  ],
  [
    'a limit leaves shadow mode',
    {
      old: perUser(`shadow_mode: true, ${rate(40, 'minute')}`),
      next: perUser(rate(40, 'minute')),
      shape: steady(USERS),
    },
  ],
  [
    'a concurrency limit',
    {
      old: shared(slots(100)),
      next: shared(slots(8)),
      shape: steady(USERS, (random) => ({ lastsMs: 2000 * random() })),
    },
  ],
  [
    'a raised concurrency limit',
    {
      old: perUser(slots(1)),
      next: perUser(slots(3)),
      shape: steady(USERS, (random) => ({ lastsMs: 3000 * random() })),
    },
  ],
  [
    'overrides',
    {
      gaps: ['an override hides what shop user will reject once the override expires'],
      old: perUser(rate(600, 'minute')),
      next: perUser(rate(15, 'minute')),
      shape: steady(USERS),
      overrides: [
        { domain: 'shop', what: { kind: 'scale', rule: 'user', factor: 2 } },
        {
          domain: 'shop',
          what: {
            kind: 'limit',
            rule: '',
            requests: 999,
            descriptor: [{ key: 'user', value: '0' }],
          },
        },
      ],
    },
  ],
])('%s', async (_, scenario) => {
  await expectAccurate(scenario);
});

test('the result does not depend on the second at which the observation starts', async () => {
  const scenarios = [
    { old: perUser(rate(600, 'minute')), next: perUser(rate(40, 'minute')) },
    { old: shared(rate(6000, 'minute')), next: shared(rate(300, 'minute')), observeMs: 10_000 },
  ];
  for (const scenario of scenarios)
    for (const second of [0, 15, 30, 45, 55])
      await expectAccurate({
        ...scenario,
        shape: steady(USERS),
        warmUpMs: MINUTE + 1000 * second,
        settleMs: MINUTE,
        measureMs: 2 * MINUTE,
      });
});

test('heavy traffic is sampled, except for its heavy clients and its small rules', async () => {
  const crowd: Shape = (random) => (secondMs) =>
    [...arrive(random, secondMs, 2500)].map((atMs) => ({
      atMs,
      descriptors: [`user=${random() < 0.3 ? 'bot' : Math.floor(1000 * random())}`],
    }));
  const login: Shape = () => (atMs) => [{ atMs, descriptors: ['login=ann'] }];
  const file = (requests: number): string =>
    `descriptors: [{ key: user, ${rate(requests, 'second')} }, { key: login, ${rate(5 * requests, 'second')} }]`;
  const times = { warmUpMs: 0, observeMs: 10_000, settleMs: 0, measureMs: 5000 };
  const { sampledOneIn, limit, limits } = await expectAccurate({
    old: file(1000),
    next: file(1),
    shape: mix(crowd, login),
    ...times,
  });
  expect(sampledOneIn).toBeGreaterThan(1);
  expect(limit.requestsPerSecond / 2500).toBeCloseTo(1, 0);
  expect(limit.mostAffected[0]?.descriptor).toBe('user=bot');
  expect(limits[1]).toMatchObject({ rule: 'login', requestsPerSecond: 1 });
});

test('requests that one limit rejects do not use up another, until an edit lets them through', async () => {
  const shape = steady([100, ...repeat(10, 1)]);
  const times = { warmUpMs: 0, observeMs: 10_000, settleMs: 0, measureMs: 10_000 };
  const lowered = await simulate({
    old: TWO_LIMITS(100, 5),
    next: TWO_LIMITS(40, 5),
    shape,
    ...times,
  });
  expect(lowered.limits).toMatchObject([{ rule: 'site_all', newlyRejected: { high: 0 } }]);
  const raised = await expectAccurate({
    old: TWO_LIMITS(40, 5),
    next: TWO_LIMITS(40, 500),
    shape,
    ...times,
  });
  expect(raised.limits.map(({ rule }) => rule)).toEqual(['site_all', 'user']);
});

test('clients that exceed a rate by chance raise only the high end of the range', async () => {
  const next = perUser(rate(6, 'minute', 'algorithm: token_bucket, burst: 30'));
  const { limit, actual } = await simulate({
    old: perUser(rate(600, 'minute')),
    next,
    shape: steady(repeat(100, 0.1)),
  });
  expect(actual).toBeLessThan(0.01);
  expect(limit.rejectedAfter.low).toBeLessThan(TOLERANCE);
  expect(limit.rejectedAfter.high).toBeGreaterThan(TOLERANCE);
});

test('gives a range if only the future can tell whether the clients stay', async () => {
  const { limit } = await simulate({
    ...DAILY,
    old: 'descriptors: []',
    next: perUser(rate(5000, 'day')),
    shape: steady(USERS),
    measureMs: 0,
  });
  expect(limit).toMatchObject({ lacksHistory: true, rejectedAfter: { low: 0 } });
  expect(limit.rejectedAfter.high).toBeGreaterThan(0.9);
});
