/** Rejected requests are counted per limit and per key, regardless of their cost. */
import { describe, expect, test } from 'vitest';
import { ReplicaReporter } from '../../src/admin/live/replica-report.ts';
import { AbuseMonitor } from '../../src/core/events/abuse-monitor.ts';
import type { NewEvent } from '../../src/core/events/event.ts';
import { LimitedKeys } from '../../src/core/events/limited-keys.ts';
import type { Descriptor } from '../../src/core/rules/request.ts';
import type { RateLimitResponse } from '../../src/core/verdict/response.ts';
import { SLOT_KEY } from '../../src/core/verdict/slots.ts';
import { OverLimitCache } from '../../src/limiter/cache/over-limit-cache.ts';
import type { LimiterOptions } from '../../src/limiter/limiter.ts';
import { HEALTHY_DIAGNOSIS } from '../admin/problems/fixtures.ts';
import { parseTestDescriptors } from '../support/limits-text.ts';
import { testDescriptor } from '../support/rules.ts';
import { parseTestSettings } from '../support/settings.ts';
import { createTestTelemetry } from '../telemetry/test-telemetry.ts';
import { createWorld, sendRequest, summarize } from './world.ts';

const TEN = 'unit: hour, requests_per_unit: 10';
const RULES = parseTestDescriptors(`domain: d
descriptors:
  - { key: fixed, rate_limit: { ${TEN} } }
  - { key: sliding, rate_limit: { ${TEN}, algorithm: sliding_window } }
  - { key: bucket, rate_limit: { ${TEN}, algorithm: token_bucket } }
  - { key: strict, rate_limit: { ${TEN}, algorithm: sliding_window }, charge: all }
  - { key: shadow, rate_limit: { ${TEN} }, shadow_mode: true }
  - { key: quota, rate_limit: { ${TEN} }, quota_mode: true }
  - { key: slots, concurrent: { requests: 1, expires: 5m } }
  - key: several
    rate_limits:
      - { name: hourly, ${TEN} }
      - { name: daily, unit: day, requests_per_unit: 10 }
      - { name: weekly, unit: week, requests_per_unit: 1000 }
`);
const AUTHOR = { untilMs: 10_000_000, by: 'ann', reason: 'test' };

/** Sums the counts by name, and omits those that are 0. */
function sumByName(counts: readonly (readonly [string, number])[]): Record<string, number> {
  const sums: Record<string, number> = {};
  for (const [name, count] of counts) if (count > 0) sums[name] = (sums[name] ?? 0) + count;
  return sums;
}

/** Creates a limiter with every consumer of rejections attached. */
function createLimiter(options: Partial<LimiterOptions> = {}) {
  const events: NewEvent[] = [];
  const abuse = new AbuseMonitor((event) => events.push(event));
  const keys = new LimitedKeys(5);
  const top: [string, number][] = [];
  let payments = 0;
  const world = createWorld(RULES, {
    clientLog: {
      recordHits: () => {},
      recordRejections: (_, __, { entries: [entry] }, requests) =>
        top.push([`${entry?.key}=${entry?.value}`, requests]),
    },
    overLimitMonitor: {
      recordOverLimit: (domain, counter, now, descriptor) => {
        abuse.recordOverLimit(domain, counter, now);
        keys.recordOverLimit(domain, counter, now, descriptor);
      },
    },
    onPaymentOverLimit: () => payments++,
    ...options,
  });
  const rules = world.rules.domains.get('d')?.rules ?? [];
  const call = (...descriptors: Descriptor[]) => world.ask('', { descriptors });
  /** Sends `descriptors`, such as `a=1;b=2`, with this cost for each. */
  const send = (descriptors: string, hitsAddend: number) =>
    call(...descriptors.split(';').map((text) => testDescriptor(text, { hitsAddend })));
  const perLimit = (field: 'rejections' | 'shadowRejections' | 'peakUtilization') =>
    sumByName(rules.map(({ name, path, tally }) => [name || path, tally?.[field] ?? 0]));
  const counts = () => {
    abuse.sweep(world.clock + 60_000);
    return {
      limits: perLimit('rejections'),
      shadowed: perLimit('shadowRejections'),
      top: sumByName(top.splice(0)),
      metric: sumByName(keys.list(world.clock).map(({ key, requests }) => [key, requests])),
      events: events.reduce((sum, { details }) => sum + Number(details['requests']), 0),
      payments,
    };
  };
  return { world, call, send, counts, perLimit, keys };
}

const NOTHING = { limits: {}, shadowed: {}, top: {}, metric: {}, events: 0, payments: 0 };

/** The counts after the limit `name` rejected this many requests of the key `name=a`. */
function rejected(name: string, requests: number) {
  const perKey = { [`${name}=a`]: requests };
  return {
    ...NOTHING,
    limits: { [name]: requests },
    top: perKey,
    metric: perKey,
    events: requests,
  };
}

describe.each([
  ['without the over-limit cache', () => null],
  ['with the over-limit cache', () => new OverLimitCache(1e6)],
])('%s', (_title, createCache) => {
  test.each(['fixed', 'sliding', 'bucket', 'strict'])(
    'rejected zero-hit checks count and payments do not: %s',
    (name) => {
      const { send, counts } = createLimiter({ overLimitCache: createCache() });
      const codes = [0, 0, 25, 25, 0, 0, 0].map(
        (cost) => summarize(send(`${name}=a`, cost)).split(' ')[0],
      );
      expect(codes).toEqual(['OK', 'OK', 'OVER', 'OVER', 'OVER', 'OVER', 'OVER']);
      expect(counts()).toEqual({ ...rejected(name, 3), payments: 2 });
    },
  );

  test.each(['fixed', 'sliding', 'bucket', 'strict'])(
    'a weighted request counts once: %s',
    (name) => {
      const { send, counts } = createLimiter({ overLimitCache: createCache() });
      for (const cost of [8, 8, 8, 500]) send(`${name}=a`, cost);
      expect(counts()).toEqual(rejected(name, 3));
    },
  );
});

test('a payment alone creates no abuse event, and its hits stay in the per-key hit metric', () => {
  const { world, send, counts, keys } = createLimiter();
  for (const cost of [0, 25]) send('fixed=a', cost);
  expect(counts()).toEqual({ ...NOTHING, payments: 1 });
  expect(keys.list(world.clock)).toMatchObject([{ hits: 25, requests: 0 }]);
});

test('a zero cost beside a payment belongs to that payment', () => {
  const { world, counts } = createLimiter();
  for (const text of ['fixed=a@0;sliding=a@0', 'fixed=a@25', 'fixed=a@0;sliding=a@2'])
    sendRequest(world, text);
  expect(counts()).toEqual({ ...NOTHING, payments: 2 });
});

test('a call that releases a concurrency slot is not a rejected request', () => {
  const { world, call, counts } = createLimiter();
  const slot = String((world.ask('slots=a') as RateLimitResponse).dynamicMetadata?.[SLOT_KEY]);
  world.ask('slots=a');
  const release = testDescriptor(`slots=a,${SLOT_KEY}=${slot}`, { isNegativeHits: true });
  expect(summarize(call(release, testDescriptor('fixed=a', { hitsAddend: 25 })))).toMatch(/^OVER/);
  expect(counts()).toEqual({
    ...rejected('slots', 1),
    limits: { 'slots.concurrent': 1 },
    payments: 1,
  });
});

test('an explicit default cost is a request, even after a zero-hit check', () => {
  const { world, send, counts } = createLimiter();
  send('fixed=a', 0);
  for (let i = 0; i < 12; i++) world.ask('fixed=a', { hitsAddend: 1 });
  expect(counts()).toEqual(rejected('fixed', 2));
});

test.each([0, 3])('repeated responses during an overload count as requests: cost %i', (cost) => {
  const { send, counts } = createLimiter({ pressure: { isActive: true } });
  send('fixed=a', 11);
  const { repeatPolicy } = send('fixed=a', cost) as RateLimitResponse;
  if (typeof repeatPolicy !== 'object') throw new Error('the response is not repeatable');
  repeatPolicy.onReused(1000);
  expect(counts()).toEqual(rejected('fixed', 1002));
});

test('a request counts for every limit that it exceeds, and once per key', () => {
  const { send, counts } = createLimiter();
  for (const cost of [8, 8]) send('several=a', cost);
  expect(counts()).toEqual({ ...rejected('several', 1), limits: { hourly: 1, daily: 1 } });
});

test('a request counts once when several of its descriptors match one limit', () => {
  const { send, counts } = createLimiter();
  send('fixed=a;fixed=a;fixed=b', 11);
  const perKey = { 'fixed=a': 1, 'fixed=b': 1 };
  expect(counts()).toEqual({ ...rejected('fixed', 1), top: perKey, metric: perKey, events: 2 });
});

test('an exhausted quota counts only when no other quota group has capacity', () => {
  const { world, send, counts } = createLimiter();
  send('quota=a;fixed=a', 11);
  expect(summarize(world.ask('quota=a;quota=b'))).toMatch(/^OK/);
  expect(summarize(world.ask('quota=a;quota=b;fixed=a'))).toMatch(/^OVER/);
  expect(counts()).toMatchObject({ limits: { quota: 1, fixed: 2 }, top: { 'quota=a': 1 } });
});

test.each([
  ['shadow_mode', 'shadow', {}],
  ['SHADOW_MODE', 'fixed', { isGlobalShadowMode: true }],
])('%s counts the requests that it would reject, and no key', (_title, name, options) => {
  const { send, counts } = createLimiter(options);
  for (const cost of [0, 25, 0, 0]) send(`${name}=a`, cost);
  expect(counts()).toEqual({ ...NOTHING, shadowed: { [name]: 2 } });
});

test('a closed domain counts per limit and in top, but is not abuse', () => {
  const { world, send, counts } = createLimiter();
  world.overrides.force('d', 'closed', AUTHOR);
  send('fixed=a', 0);
  expect(counts()).toEqual({ ...rejected('fixed', 1), metric: {}, events: 0 });
});

test.each([0, 1])('a key overridden to %i does not distort utilization', (requests) => {
  const { world, send, perLimit } = createLimiter();
  const descriptor = [{ key: 'fixed', value: 'eve' }];
  world.overrides.set('d', { kind: 'limit', rule: '', descriptor, requests }, AUTHOR);
  expect(summarize(send('fixed=eve', 5))).toMatch(/^OVER/);
  send('fixed=a', 4);
  expect(perLimit('peakUtilization')).toEqual({ fixed: 0.4 });
});

test('utilization follows an override of the whole rule', () => {
  const { world, send, perLimit } = createLimiter();
  world.overrides.scale('d', 'fixed', 2, AUTHOR);
  send('fixed=a', 4);
  expect(perLimit('peakUtilization')).toEqual({ fixed: 0.2 });
});

test.each([false, true])(
  'top reports requests from the first interval on, also for a blocked key: SHADOW_MODE=%s',
  async (isGlobalShadowMode) => {
    const { world, send } = createLimiter({ isGlobalShadowMode });
    const reporter = new ReplicaReporter(
      parseTestSettings({ SHADOW_MODE: String(isGlobalShadowMode) }),
      {
        rules: { current: world.rules, problem: '' },
        telemetry: createTestTelemetry().telemetry,
        replica: {
          diagnose: async () => HEALTHY_DIAGNOSIS,
          role: () => null,
          whyNotReady: () => null,
        },
      },
    );
    world.overrides.set('d', { kind: 'limit', rule: 'fixed', requests: 0 }, AUTHOR);
    await reporter.report();
    for (const cost of [30, 0, 0]) send('fixed=a', cost);
    const { limits = [] } = (await reporter.report()) ?? {};
    expect(limits).toMatchObject([{ rule: 'fixed', full: 0, isTrial: isGlobalShadowMode }]);
    // The interval's length cancels out: 3 requests for 30 hits.
    expect(limits.map((limit) => limit.refusedPerSecond / limit.hitsPerSecond)).toEqual([
      expect.closeTo(0.1),
    ]);
    expect((await reporter.report())?.limits).toEqual([]);
  },
);
