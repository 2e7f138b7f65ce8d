/** A client that waits as long as a header says is allowed. */
import { describe, expect, test } from 'vitest';
import { Code, type RateLimitResponse } from '../../src/core/verdict/response.ts';
import { OverLimitCache } from '../../src/limiter/cache/over-limit-cache.ts';
import type { LimiterOptions } from '../../src/limiter/limiter.ts';
import { parseTestDescriptors } from '../support/limits-text.ts';
import { createWorld } from './world.ts';

const RULES = parseTestDescriptors(`domain: d
descriptors:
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
`);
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

  test('a limit in shadow mode does not delay a retry', () => {
    expect(send('m=a;shadow=a', 5, RETRY_AFTER).headers.get('retry-after')).toBe('60');
  });

  test('the cost is known when the over-limit cache rejects the request', () => {
    const { world, ask } = send('m=a', 3, {
      ...RETRY_AFTER,
      overLimitCache: new OverLimitCache(1e6),
    });
    world.ask('d=a', { hitsAddend: 3 });
    expect((ask().responseHeaders ?? []).at(-1)?.value).toBe('60');
    const { responseHeaders } = world.ask('m=a;d=a') as RateLimitResponse;
    expect(responseHeaders?.at(-1)).toEqual({ key: 'retry-after', value: String(REST_OF_DAY) });
  });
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
    [1, 0, 'r=2;t=600'],
    [2, 0, 'r=1;t=600'],
    [3, 0, 'r=0;t=600'],
    [4, 0, 'r=0;t=600'],
    [2, 3, 'r=0;t=1800'],
  ])('after %i requests of cost %i, a bucket reports %s', (times, cost, state) => {
    expect(send('bucket=a', times, POLICY, cost).headers.get('ratelimit')).toBe(
      `"6/hour";${state}`,
    );
  });

  test('list the quota group that is available first', () => {
    expect(send('quota=a;fallback=a', 3, POLICY).headers.get('ratelimit')).toBe(
      '"2/minute";r=0;t=60, "2/hour";r=0;t=3600',
    );
  });

  test('have distinct names that match violated-policies', () => {
    const { answer, headers } = send('named=a', 2, POLICY);
    const names = headers.get('ratelimit-policy')?.match(/(?<=")[^",;]+(?=";)/g) ?? [];
    expect(names).toHaveLength(5);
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
