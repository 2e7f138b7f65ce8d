/** The headers and body of a rejection: `on_limit` and LIMIT_RETRY_AFTER. */
import { fromBinary } from '@bufbuild/protobuf';
import { describe, expect, test } from 'vitest';
import type { OnLimit } from '../../src/core/rules/limits-file.ts';
import type { RateLimitResponse } from '../../src/core/verdict/response.ts';
import { RateLimitResponseSchema } from '../../src/gen/envoy/service/ratelimit/v3/rls_pb.ts';
import type { LimiterOptions } from '../../src/limiter/limiter.ts';
import { encodeRateLimitResponse } from '../../src/protocol/rls/encode-response.ts';
import { type TestDescriptor, testLimit } from '../support/rules.ts';
import { createWorld } from './world.ts';

const createOnLimit = (body: string): OnLimit => ({
  headers: [{ key: 'x-limit', value: body }],
  body,
});

const rules: TestDescriptor[] = [
  { key: 'minute', limit: '0/minute', onLimit: createOnLimit('minute') },
  { key: 'day', limit: '0/day', onLimit: createOnLimit('day') },
  { key: 'hour', limit: '0/hour' },
  {
    key: 'both',
    limit: '0/minute',
    additionalLimits: [testLimit('0/day')],
    onLimit: createOnLimit('both'),
  },
  { key: 'free', limit: '9/day', onLimit: createOnLimit('free') },
  { key: 'trial', limit: '0/day', shadowMode: true, onLimit: createOnLimit('trial') },
  { key: 'quota', limit: '0/minute', quotaMode: true, onLimit: createOnLimit('quota') },
  { key: 'budget', limit: '0/hour', quotaMode: true, onLimit: createOnLimit('budget') },
  {
    key: 'own',
    limit: '0/day',
    onLimit: { headers: [{ key: 'retry-after', value: '7' }], body: '' },
  },
];

/** Returns the headers and body that Envoy receives, one second into a minute, an hour and a day. */
function readResponse(request: string, options: Partial<LimiterOptions> = {}): string[] {
  const world = createWorld(rules, options);
  world.clock = 86_401_000;
  const answer = world.ask(request) as RateLimitResponse;
  const { responseHeadersToAdd, rawBody } = fromBinary(
    RateLimitResponseSchema,
    encodeRateLimitResponse(answer),
  );
  const headers = responseHeadersToAdd.map(({ key, value }) => `${key}: ${value}`);
  return rawBody.length === 0 ? headers : [...headers, Buffer.from(rawBody).toString()];
}

describe('a rejection uses the on_limit of the rejecting limit', () => {
  test.each([
    ['minute=a', ['x-limit: minute', 'minute']],
    ['minute=a;free=a', ['x-limit: minute', 'minute']],
    ['day=a;minute=a', ['x-limit: minute', 'minute']],
    ['day=a;hour=a', ['x-limit: day', 'day']],
    ['quota=a;minute=a', ['x-limit: minute', 'minute']],
    ['quota=a', ['x-limit: quota', 'quota']],
    ['both=a', ['x-limit: both', 'both']],
    ['hour=a', []],
    ['free=a', []],
    ['trial=a', []],
  ])('%s', (request, expected) => {
    expect(readResponse(request)).toEqual(expected);
  });

  test('adds nothing with SHADOW_MODE', () => {
    expect(readResponse('minute=a', { isGlobalShadowMode: true, addsRetryAfter: true })).toEqual(
      [],
    );
  });
});

describe('LIMIT_RETRY_AFTER', () => {
  test.each([
    ['minute=a', 59],
    ['hour=a', 3599],
    ['both=a', 86_399],
    ['minute=a;hour=a;free=a', 3599],
    ['trial=a;minute=a', 59],
    ['quota=a;budget=a', 59],
    ['quota=a;hour=a', 3599],
    ['own=a', 7],
  ])('for %s is %i seconds', (request, seconds) => {
    const headers = readResponse(request, { addsRetryAfter: true });
    expect(headers.filter((line) => line.startsWith('retry-after'))).toEqual([
      `retry-after: ${seconds}`,
    ]);
  });

  test('adds nothing to an allowed request', () => {
    expect(readResponse('free=a', { addsRetryAfter: true })).toEqual([]);
  });
});
