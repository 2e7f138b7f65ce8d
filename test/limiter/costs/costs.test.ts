/**
 * Costs that are known only afterwards, in memory and in Redis. `ann@1200` has a cost of 1200, `ann@0` is a zero-hit
 * check, and `ann@-1` is a refund.
 */
import { Redis } from 'ioredis';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import type { Check } from '../../../src/core/verdict/check.ts';
import { Code, type RateLimitResponse } from '../../../src/core/verdict/response.ts';
import { MemoryCounterStore } from '../../../src/counters/memory/memory-counter-store.ts';
import { SplitCounterStore } from '../../../src/counters/split/split-counter-store.ts';
import { OverLimitCache } from '../../../src/limiter/cache/over-limit-cache.ts';
import { createTimedStore } from '../../counters/redis/timed-script.ts';
import { parseTestDescriptors } from '../../support/limits-text.ts';
import { type RedisServer, startRedis } from '../../support/redis/redis-server.ts';
import { createWorld, parseDescriptor, sendRequest, type World } from '../world.ts';

interface Case {
  readonly name: string;
  /** The limits file after `descriptors:`. */
  readonly file: string;
  /** The requests, each followed by `rejected` unless it must be allowed. `+60 s` advances the clock. */
  readonly steps: string;
  /** Enables the over-limit cache. */
  readonly isCached?: true;
}

const HOURLY = 'unit: hour, requests_per_unit: 1000';
const severalLimits = (fields = '') => `
  - key: user
    rate_limits:
      - { name: now, ${HOURLY} }
      - { name: other, unit: month, requests_per_unit: 100000${fields} }`;
const singleLimit = (fields: string, key = 'user') =>
  `\n  - { key: ${key}, rate_limit: { ${fields} } }`;
/** Allows one attempt per hour from each address. */
const ATTEMPTS = `
  - key: from
    charge: all
    rate_limit: { unit: hour, requests_per_unit: 1, algorithm: sliding_window }`;
const REJECTIONS_ARE_FREE =
  'from=a;user=ann@400, from=a;user=ann@400 rejected, from=a;user=ann@400 rejected, user=ann@600, user=ann@1 rejected';
const PAID = 'user=ann@0, user=ann@1200, user=ann@0 rejected';

const CASES: readonly Case[] = [
  { name: 'a plain limit', file: singleLimit(HOURLY), steps: PAID },
  {
    name: 'a sliding window',
    file: singleLimit(`${HOURLY}, algorithm: sliding_window`),
    steps: PAID,
  },
  {
    name: 'a sliding window, until enough has drained',
    file: singleLimit(`${HOURLY}, algorithm: sliding_window`),
    steps: `${PAID}, +3599 s, user=ann@0 rejected, +181 s, user=ann@0`,
  },
  {
    name: 'a token bucket, until enough has drained',
    file: singleLimit(`${HOURLY}, algorithm: token_bucket, burst: 400`),
    steps: `${PAID}, +2883 s, user=ann@0 rejected, +1 s, user=ann@0`,
  },
  {
    name: 'an idle bucket that is overdrawn by more than its burst',
    file: singleLimit(`${HOURLY}, algorithm: token_bucket, burst: 10`),
    steps: `${PAID}, +40 s, user=bob@0, +40 s, user=bob@0, +4000 s, user=ann@0 rejected`,
  },
  { name: 'several limits', file: severalLimits(), steps: PAID },
  {
    name: 'several limits, with payments that each fit',
    file: severalLimits(),
    steps: `${'user=ann@0, user=ann@300, '.repeat(4)}user=ann@0 rejected`,
  },
  {
    name: 'a limit beside one in shadow mode',
    file: severalLimits(', shadow_mode: true'),
    steps: PAID,
  },
  {
    name: 'all or nothing',
    file: `${singleLimit(HOURLY)}\ncharge: all_or_nothing`,
    steps: 'user=ann@1200 rejected, user=ann@0, user=ann@1200, user=ann@0 rejected',
  },
  {
    name: 'charge: all',
    file: `${severalLimits()}\ncharge: all`,
    steps: 'user=ann@1200 rejected, user=ann@0 rejected',
  },
  {
    name: 'charge: all beside several limits, which rejected requests do not consume',
    file: `${ATTEMPTS}${severalLimits()}`,
    steps: REJECTIONS_ARE_FREE,
  },
  {
    name: 'charge: all in an all-or-nothing domain',
    file: `${ATTEMPTS}${singleLimit(HOURLY)}\ncharge: all_or_nothing`,
    steps: REJECTIONS_ARE_FREE,
  },
  {
    name: 'a limit beside a descriptor with several',
    file: `${singleLimit(HOURLY)}
  - key: model
    rate_limits: [{ unit: hour, requests_per_unit: 5000 }, { unit: day, requests_per_unit: 50000 }]`,
    steps: 'user=ann@0;model=a@0, user=ann@1200;model=a@1200, user=ann@0;model=a@0 rejected',
  },
  {
    name: 'a limit beside a concurrency limit',
    file: `${singleLimit(HOURLY)}\n  - { key: model, concurrent: { requests: 5, expires: 1h } }`,
    steps: 'user=ann@0;model=a@0, user=ann@1200;model=a@1200, user=ann@0;model=a@0 rejected',
  },
  {
    name: 'failed logins',
    file: singleLimit(
      'unit: minute, unit_multiplier: 10, requests_per_unit: 5, algorithm: sliding_window',
    ),
    steps: `${'user=ann@0, user=ann@1, '.repeat(5)}user=ann@0 rejected`,
  },
  {
    name: 'a cost above the whole limit, which is no payment without a zero-hit check',
    file: `${singleLimit('unit: hour, requests_per_unit: 2500')}\ncharge: all_or_nothing`,
    steps: 'user=ann@1000, user=ann@3000 rejected, user=ann@1500',
  },
  {
    name: 'twenty concurrent payments',
    file: singleLimit('unit: minute, requests_per_unit: 60, algorithm: token_bucket, burst: 10'),
    steps: `${'user=ann@0, '.repeat(20)}user=ann@10, ${'user=ann@10 rejected, '.repeat(19)}+189 s,
      user=ann@0 rejected, +2 s, user=ann@0`,
  },
  {
    name: 'costs known in advance, which consume nothing when rejected',
    file: singleLimit('unit: minute, requests_per_unit: 60, algorithm: token_bucket, burst: 10'),
    steps: `user=ann@5, user=ann@5, ${'user=ann@5 rejected, '.repeat(50)}+5 s, user=ann@5`,
  },
  {
    name: 'concurrency slots: one for a request, whatever it costs, and none for its payment',
    file: `\n  - { key: user, concurrent: { requests: 2, expires: 1h }, rate_limit: { ${HOURLY} } }`,
    steps: 'user=ann@0, user=ann@300, user=ann@300, user=ann@0, user=ann rejected',
  },
  {
    name: 'refunds of rejected requests, with charge: all',
    file: `${singleLimit('unit: hour, requests_per_unit: 3, algorithm: sliding_window', 'client')}\ncharge: all`,
    steps: `client=a, client=a, client=a, client=a rejected, client=a rejected, client=a@-1, client=a@-1,
      client=a rejected`,
  },
  {
    name: 'refunds of requests that the over-limit cache rejected',
    file: singleLimit('unit: hour, requests_per_unit: 3', 'client'),
    isCached: true,
    steps: `client=a, client=a, client=a, client=a rejected, client=a rejected, client=a@-1, client=a@-1,
      client=a rejected, client=a@-1, client=a@-1, client=a`,
  },
  {
    name: 'a payment after the over-limit cache has seen the limit exhausted',
    file: `
  - key: user
    rate_limits: [{ ${HOURLY} }, { unit: day, requests_per_unit: 2000 }]`,
    isCached: true,
    steps: `user=ann@0, user=ann@0, user=ann@1200, user=ann@0 rejected, user=ann@1200, +3600 s,
      user=ann@0 rejected`,
  },
  {
    name: 'a refund after its window, which adds quota to the next',
    file: singleLimit('unit: minute, requests_per_unit: 1000'),
    steps:
      '+58 s, user=ann@900, +3 s, user=ann@500, user=ann@-800, user=ann@1000, user=ann@1 rejected',
  },
  {
    name: 'a late refund at a sliding window, whose total stays correct',
    file: singleLimit('unit: minute, requests_per_unit: 1000, algorithm: sliding_window'),
    steps:
      '+58 s, user=ann@900, +3 s, user=ann@100, user=ann@-800, user=ann@800, user=ann@1 rejected',
  },
];

const START = Date.UTC(2100, 0);
const parseRules = (file: string) => parseTestDescriptors(`domain: d\ndescriptors:${file}\n`);

let server: RedisServer;
let redis: Redis;
beforeAll(async () => {
  server = await startRedis();
  redis = new Redis(server.port);
});
afterAll(async () => {
  redis.disconnect();
  await server.stop();
});

function createCaseWorld({ file, isCached }: Case, hasRedis: boolean): World {
  const clock = { now: () => 0 };
  const world = createWorld(parseRules(file), {
    ...(hasRedis && { store: createTimedStore(redis, () => clock.now()) }),
    ...(isCached && { overLimitCache: new OverLimitCache(1_000_000) }),
  });
  // Redis would delete keys that expire before its own time.
  world.clock = START;
  clock.now = () => world.clock;
  return world;
}

/** Runs the steps, and returns the results in the same notation. */
async function runSteps(world: World, steps: string): Promise<string> {
  const results: string[] = [];
  for (const step of steps.split(/,\s*/)) {
    const [text = '', word = ''] = step.split(' ');
    if (text.startsWith('+')) {
      world.clock += Number(text) * 1000;
      results.push(step);
      continue;
    }
    const descriptors = text.split(';').map(parseDescriptor);
    // oxlint-disable-next-line no-await-in-loop
    const answer = await world.askLater('', { descriptors });
    if ('kind' in answer) throw new Error(`${step}: ${answer.text}`);
    const isRejected = answer.overallCode === Code.OVER_LIMIT;
    // Envoy ignores the response to a payment.
    const isOver = isRejected && (word === 'rejected' || !/@[1-9]\d\d/.test(text));
    results.push(isOver ? `${text} rejected` : text);
  }
  return results.join(', ');
}

describe.each([
  ['memory', false],
  ['Redis', true],
])('payments in %s', (_, hasRedis) => {
  test.each(CASES)('$name', async (testCase) => {
    await redis.flushall();
    expect(await runSteps(createCaseWorld(testCase, hasRedis), testCase.steps)).toBe(
      testCase.steps.replaceAll(/,\s+/g, ', '),
    );
  });
});

test('counts a payment that reuses the ID of its zero-hit check, but not its retry', () => {
  const world = createWorld(parseRules(singleLimit(HOURLY)));
  const usedAfter = (hits: number): number =>
    (sendRequest(world, `user=ann@${hits}`, { requestId: 'r' }).statuses[0] as Check).after;
  expect([0, 400, 400, 0, 500].map(usedAfter)).toEqual([0, 400, 400, 0, 900]);
});

test('a rejected request with an ID consumes nothing in another store, and its retry counts once', async () => {
  const now = () => START;
  const stores = [new MemoryCounterStore({ now }), new MemoryCounterStore({ now })];
  const selectShard = ({ key }: { readonly key: string }) => (key.includes('user') ? 1 : 0);
  const store = new SplitCounterStore({ name: 'split', stores, selectShard, monotonic: now });
  const world = createWorld(parseRules(ATTEMPTS + severalLimits()), { store });
  for (const requestId of ['first', 'second', 'second', 'third']) {
    world.ask('from=a;user=ann', { requestId });
  }
  const counts = [world.ask('from=a'), world.ask('user=ann')] as RateLimitResponse[];
  expect(counts.map(({ statuses }) => (statuses[0] as Check).after)).toEqual([4, 2]);
});
