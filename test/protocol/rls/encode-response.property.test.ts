/** Compares the encoder with the code that protobuf-es generates, byte for byte. */
import { create, toBinary } from '@bufbuild/protobuf';
import { describe, expect } from 'vitest';
import type { JsonObject } from '../../../src/core/rules/limits-file.ts';
import { isUnit } from '../../../src/core/rules/unit.ts';
import { EPOCH_CALENDAR } from '../../../src/core/rules/window.ts';
import type { Code, RateLimitResponse, Status } from '../../../src/core/verdict/response.ts';
import { RateLimitResponseSchema } from '../../../src/gen/envoy/service/ratelimit/v3/rls_pb.ts';
import { encodeRateLimitResponse } from '../../../src/protocol/rls/encode-response.ts';
import { testRounds } from '../../support/runner/rounds.ts';
import { fc } from '../../support/seeded.ts';
import { rule } from './responses.ts';
import { toHex } from './wire-bytes.ts';

const code = fc.constantFrom<Code>(0, 1, 2);
const unit = fc.integer({ min: 1, max: 7 }).map((value) => {
  if (!isUnit(value)) throw new RangeError(`${value} is not a unit`);
  return value;
});
const times = fc.constantFrom(1, 1, 2, 300);
const uint32 = fc.oneof(fc.nat({ max: 300 }), fc.nat({ max: 2 ** 32 - 1 }));
const text = fc.oneof(
  fc.string({ maxLength: 200 }),
  fc.string({ unit: 'grapheme', maxLength: 60 }),
);

const status: fc.Arbitrary<Status> = fc.record({
  code,
  rule: fc.option(
    fc
      .record({ requestsPerUnit: uint32, unit, times, name: text, unlimited: fc.boolean() })
      .map(({ unit: windowUnit, times: windowTimes, ...rest }) =>
        rule({ ...rest, window: EPOCH_CALENDAR.getWindow(windowUnit, windowTimes) }),
      ),
  ),
  remaining: uint32,
  resetSeconds: fc.nat({ max: 31_536_000 }),
  isShadowOver: fc.boolean(),
});
const metadata = fc
  .dictionary(text, fc.jsonValue({ maxDepth: 4, stringUnit: 'grapheme' }), { maxKeys: 5 })
  .map((value) => value as JsonObject);
const headers = fc.option(fc.array(fc.record({ key: text, value: text }), { maxLength: 5 }));
const anyResponse: fc.Arbitrary<RateLimitResponse> = fc.record({
  overallCode: code,
  statuses: fc.oneof(
    { weight: 50, arbitrary: fc.array(status, { maxLength: 6 }) },
    { weight: 1, arbitrary: fc.array(status, { minLength: 256, maxLength: 256 }) },
  ),
  responseHeaders: headers,
  requestHeaders: headers,
  dynamicMetadata: fc.option(metadata),
});

function encodeWithGeneratedCode(response: RateLimitResponse): Uint8Array {
  const message = create(RateLimitResponseSchema, {
    overallCode: response.overallCode,
    statuses: response.statuses.map((source) => ({
      code: source.code,
      limitRemaining: source.remaining,
      shadowOverLimit: source.isShadowOver,
      ...(source.rule === null || source.rule.unlimited ? {} : toLimitFields(source, source.rule)),
    })),
    responseHeadersToAdd: response.responseHeaders?.map((header) => ({ ...header })) ?? [],
    requestHeadersToAdd: response.requestHeaders?.map((header) => ({ ...header })) ?? [],
    ...(response.dynamicMetadata === null ? {} : { dynamicMetadata: response.dynamicMetadata }),
  });
  return toBinary(RateLimitResponseSchema, message);
}

function toLimitFields(
  source: Status,
  { requestsPerUnit, limit, name }: NonNullable<Status['rule']>,
) {
  const { window } = limit;
  const multiplier = window.multiplier === 1 ? {} : { unitMultiplier: window.multiplier };
  return {
    currentLimit: { requestsPerUnit, unit: window.unit, name, ...multiplier },
    durationUntilReset: { seconds: BigInt(source.resetSeconds) },
  };
}

describe('encoding, compared with the generated code', () => {
  testRounds('writes the same bytes', { short: 100, long: 1000 }, async (numRuns) => {
    await fc.assert(
      fc.property(anyResponse, (response) => {
        expect(toHex(encodeRateLimitResponse(response))).toBe(
          toHex(encodeWithGeneratedCode(response)),
        );
      }),
      { numRuns },
    );
  });
});
