/** A client that waits as long as a header says is allowed. */
import { describe, expect, test } from 'vitest';
import { Code, type RateLimitResponse } from '../../src/core/verdict/response.ts';
import type { LimiterOptions } from '../../src/limiter/limiter.ts';
import { parseTestDescriptors } from '../support/limits-text.ts';
import { runScenario, testScenarios } from './scenario.ts';
import { createWorld } from './world.ts';

const FILE = `descriptors:
  - key: user
    rate_limits:
      - { unit: minute, requests_per_unit: 2 }
      - { unit: day, requests_per_unit: 2 }
  - { key: m, rate_limit: { unit: minute, requests_per_unit: 2 } }
  - { key: five, rate_limit: { unit: day, requests_per_unit: 5 } }
  - { key: d, rate_limit: { unit: day, requests_per_unit: 3 } }
  - { key: hidden, rate_limit: { unit: day, requests_per_unit: 3, hidden: true } }
  - { key: shadow, shadow_mode: true, rate_limit: { unit: day, requests_per_unit: 3 } }
  - { key: bucket, rate_limit: { unit: hour, requests_per_unit: 6, burst: 3, algorithm: token_bucket } }
  - { key: sliding, rate_limit: { unit: hour, requests_per_unit: 3, algorithm: sliding_window } }
  - key: strict
    charge: all
    rate_limit: { unit: hour, requests_per_unit: 6, algorithm: token_bucket }
  - key: quota
    quota_mode: true
    rate_limits:
      - { unit: minute, requests_per_unit: 2 }
      - { unit: hour, requests_per_unit: 2 }
  - key: hour_first
    quota_mode: true
    rate_limits:
      - { unit: hour, requests_per_unit: 2 }
      - { unit: minute, requests_per_unit: 2 }
  - { key: fallback, quota_mode: true, rate_limit: { unit: day, requests_per_unit: 2 } }
  - key: spare
    quota_mode: true
    rate_limit: { unit: hour, requests_per_unit: 2, algorithm: token_bucket }
  - key: named
    on_limit: { problem: true }
    rate_limits:
      - { name: 毎分, unit: minute, requests_per_unit: 1 }
      - { name: 毎日, unit: day, requests_per_unit: 1 }
      - { name: '%E6%AF%8E%E5%88%86', unit: hour, requests_per_unit: 1 }
      - { name: ${'x'.repeat(100)}a, unit: week, requests_per_unit: 1 }
      - { name: ${'x'.repeat(100)}b, unit: year, requests_per_unit: 1 }
  - { key: slots, concurrent: { requests: 1, expires: 1h } }
  - { key: local, on_store_failure: local, rate_limit: { unit: day, requests_per_unit: 1 } }
`;
const RULES = parseTestDescriptors(`domain: d\n${FILE}`);
const response = { limit: 'limit', remaining: 'remaining', reset: 'reset' };
const REFERENCE = { headers: { response, request: null, perUnit: false } };
const RETRY_AFTER = { ...REFERENCE, addsRetryAfter: true };
const POLICY = { headers: { response: null, request: null, perUnit: false, policy: true } };
/** The clock starts at 02:00:00. */
const REST_OF_DAY = 22 * 3600;

function send(request: string, times: number, options: Partial<LimiterOptions>, hitsAddend = 0) {
  const world = createWorld(RULES, options);
  const ask = () => world.ask(request, { hitsAddend }) as RateLimitResponse;
  const answer = Array.from({ length: times }, ask).at(-1) as RateLimitResponse;
  const headers = new Map(answer.responseHeaders?.map(({ key, value }) => [key, value]));
  return { world, ask, answer, headers };
}

/** Envoy's x-ratelimit-reset comes from the first visible status with the least remaining quota. */
function envoyReset({ statuses }: RateLimitResponse): number | undefined {
  const visible = statuses.filter(({ rule }) => rule?.options.isHidden !== true);
  return visible.toSorted((a, b) => a.remaining - b.remaining)[0]?.resetSeconds;
}

describe('all headers of a rejection have the retry delay', () => {
  test.each([
    ['two exhausted limits', 'user=a', 3, 0, REST_OF_DAY],
    ['a limit that the rejected request used up', 'd=a;m=a', 3, 0, REST_OF_DAY],
    ['the same limits in the other order', 'm=a;d=a', 3, 0, REST_OF_DAY],
    ['less quota left than the cost', 'm=a;five=a', 2, 2, REST_OF_DAY],
    ['a hidden limit', 'm=a;hidden=a', 3, 0, REST_OF_DAY],
    ['a bucket that the rejected request used up', 'm=a;bucket=a', 3, 0, 600],
    ['a sliding window that the rejected request used up', 'm=a;sliding=a', 3, 0, 3780],
    ['a bucket that charges rejected requests', 'strict=a', 2, 4, 3600],
    ['the quota group that is available first', 'quota=a;fallback=a', 3, 0, 3600],
  ])('%s', (_, request, times, cost, seconds) => {
    const { answer, headers } = send(request, times, RETRY_AFTER, cost);
    const delays = [headers.get('retry-after'), headers.get('reset'), envoyReset(answer)];
    expect(delays.map(Number)).toEqual([seconds, seconds, seconds]);
    const retryAfter = (waitMs: number) => {
      const { world, ask } = send(request, times, RETRY_AFTER, cost);
      world.clock += waitMs;
      return ask().overallCode;
    };
    expect([seconds * 1000 - 1, seconds * 1000].map(retryAfter)).toEqual([
      Code.OVER_LIMIT,
      Code.OK,
    ]);
  });
});

describe('the retry delay', () => {
  testScenarios(FILE, {
    'ignores shadow mode, refunds, unmatched descriptors and limits with enough quota':
      'add five=a 5, m=a@3;shadow=a@4;five=a@-1;other=a;d=a rejected retry=60',
    'is that of the quota group that is available first':
      'fallback=a;quota=a x2, fallback=a;quota=a rejected retry=3600',
    'compares quota groups by their slowest limit':
      'quota=a;spare=a x2, quota=a;spare=a rejected retry=1800, spare=a;quota=a rejected retry=1800',
    'compares quota groups by their slowest limit, even if it is listed first':
      'hour_first=a;spare=a x2, hour_first=a;spare=a rejected retry=1800',
    'ignores a full limit that allows a zero-hit check': 'd=a@3, m=a@3;d=a@0 rejected retry=60',
    'ignores a limit without a reading':
      'with cache, m=a@3 rejected, down, m=a;d=a@9 rejected retry=60',
    'knows the cost of a request that the cache rejects':
      'with cache, with stop-when-over, m=a@3 rejected, d=a@3, m=a rejected retry=60, m=a;d=a rejected retry=79200',
    'adds up the costs of one counter, without its refunds':
      'm=a@3;five=a;five=a;five=a@-2 rejected retry=60, m=a@3;five=b@1;five=b@2 rejected retry=79200',
    'is the time until a bucket is full if the cost exceeds it':
      'bucket=a, bucket=a@4 rejected dropped retry=600',
    'lets a bucket drain a reported cost':
      'bucket=a,weir_cost=reported@5 rejected, bucket=a@0 rejected retry=1800, bucket=a,weir_cost=upfront@2 rejected retry=2400',
    'of a sliding window lasts only until enough hits expire':
      'sliding=a, +30m, sliding=a@2, sliding=a rejected retry=1980',
    'is 1 s for a concurrency limit, and only if it has rejected the request':
      'slots=a, slots=a rejected retry=1, slots=b;m=a@3 rejected dropped retry=60',
    'includes the fallback only if it has rejected the request':
      'with cache, m=a@3 rejected, down, m=a;local=a rejected retry=60, m=a;local=a rejected retry=79200',
  });
});

test.each([
  ['only the keys of envoyproxy/ratelimit', '', '', 60],
  ['costs', 'costs: upfront', '', REST_OF_DAY],
  ['on_limit', 'on_limit: { body: No }', '', REST_OF_DAY],
  ['charge: all', 'charge: all', '', REST_OF_DAY],
  ['charge: all_or_nothing', 'charge: all_or_nothing', '', REST_OF_DAY],
  ['a Weir-only key of a limit', '', 'hidden: true', REST_OF_DAY],
])('with %s, the reset time of an exhausted limit', (_, line, key, seconds) => {
  const file = `${line}\ndescriptors:
  - { key: m, rate_limit: { unit: minute, requests_per_unit: 1 } }
  - { key: d, rate_limit: { unit: day, requests_per_unit: 1, ${key} } }`;
  const { response: last } = runScenario(file, 'm=a;d=a;other=a', { addsRetryAfter: false });
  expect(last.statuses.map((status) => status.resetSeconds)).toEqual([seconds, REST_OF_DAY, 0]);
});

test('in quota mode, the reported limit may reset after the retry delay', () => {
  const { headers } = send('fallback=a;quota=a', 3, RETRY_AFTER);
  expect([headers.get('retry-after'), headers.get('reset')]).toEqual(['3600', '79200']);
});

test('the last allowed request reports the limit that resets last', () => {
  const { answer, headers } = send('user=a', 2, REFERENCE);
  expect([answer.overallCode, headers.get('reset')]).toEqual([Code.OK, String(REST_OF_DAY)]);
});

test("without Weir's keys and settings, the values are those of envoyproxy/ratelimit", () => {
  const { answer, headers } = send('m=a;d=a', 3, REFERENCE);
  expect([headers.get('reset'), envoyReset(answer)]).toEqual(['60', 60]);
  expect(send('m=a;bucket=a', 3, REFERENCE).headers.get('reset')).toBe('600');
});

describe('policy headers', () => {
  test.each([
    ['bucket=a@0', 'r=3;t=1'],
    ['bucket=a', 'r=2;t=600'],
    ['bucket=a x2', 'r=1;t=600'],
    ['bucket=a x3', 'r=0;t=600'],
    ['bucket=a x3, bucket=a rejected', 'r=0;t=600'],
    ['bucket=a@3', 'r=0;t=1800'],
    ['bucket=a@3, bucket=a@3 rejected', 'r=0;t=1800'],
    ['bucket=a,weir_cost=reported@2', 'r=1;t=600'],
    ['bucket=a,weir_cost=reported@3', 'r=0;t=1800'],
    ['strict=a@4', 'r=2;t=600'],
    ['m=a@2, m=a@0', 'r=0;t=60'],
  ])('after %s, the state is %s', (steps, state) => {
    const { responseHeaders } = runScenario(FILE, steps, POLICY).response;
    expect(responseHeaders?.[1]?.value.replace(/^".*";/, '')).toBe(state);
  });

  test('extend the reset time of an exhausted limit, and never shorten it', () => {
    const listResets = (request: string) =>
      send(request, 3, POLICY).answer.statuses.map((status) => status.resetSeconds);
    expect(['m=a;d=a', 'bucket=a;five=a'].flatMap(listResets)).toEqual([
      REST_OF_DAY,
      REST_OF_DAY,
      1800,
      REST_OF_DAY,
    ]);
  });

  test('list the quota group that is available first', () => {
    expect(send('quota=a;fallback=a', 3, POLICY).headers.get('ratelimit')).toBe(
      '"2/minute";r=0;t=60, "2/hour";r=0;t=3600',
    );
  });

  test.each(['quota=a@0;fallback=a@0', 'fallback=a@0;quota=a@0'])(
    'list the quota group of %s that has the most quota left',
    (request) => {
      const { responseHeaders } = runScenario(FILE, `add quota=a 1, ${request}`, POLICY).response;
      expect(responseHeaders?.[1]?.value).toBe('"2/day";r=2;t=79200');
    },
  );

  test('have distinct names that match violated-policies', () => {
    const { answer, headers } = send('named=a', 2, POLICY);
    const names = headers.get('ratelimit-policy')?.match(/(?<=")[^",;]+(?=";)/g) ?? [];
    expect(names.slice(3)).toEqual([expect.stringMatching(/^x{100}~\w+$/), expect.any(String)]);
    expect(names.slice(0, 3).map(decodeURIComponent)).toEqual([
      '毎分',
      '毎日',
      '%E6%AF%8E%E5%88%86',
    ]);
    expect(JSON.parse(answer.rawBody ?? '')).toMatchObject({ 'violated-policies': names });
  });
});

test('an exhausted bucket reports its own delay when another limit blocks the charge', () => {
  const { headers } = send('user=a;spare=a', 3, POLICY);
  expect(headers.get('ratelimit')).toContain('"2/hour";r=0;t=1800');
});
