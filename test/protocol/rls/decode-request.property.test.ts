/** Compares the decoder with the code that protobuf-es generates. */
import { create, fromBinary, toBinary } from '@bufbuild/protobuf';
import { describe, expect, it } from 'vitest';
import {
  HITS_UNSET,
  type LimitOverride,
  type RateLimitRequest,
} from '../../../src/core/rules/request.ts';
import type { RateLimitDescriptor_RateLimitOverride } from '../../../src/gen/envoy/extensions/common/ratelimit/v3/ratelimit_pb.ts';
import {
  type QuotaMode,
  RateLimitRequestSchema,
} from '../../../src/gen/envoy/service/ratelimit/v3/rls_pb.ts';
import type { RateLimitUnit } from '../../../src/gen/envoy/type/v3/ratelimit_unit_pb.ts';
import { decodeRateLimitRequest } from '../../../src/protocol/rls/decode-request.ts';
import { MalformedMessageError } from '../../../src/protocol/rls/wire-reader.ts';
import { testRounds } from '../../support/runner/rounds.ts';
import { fc } from '../../support/seeded.ts';
import { bytesField, concat, numberField, tag, textField } from './wire-bytes.ts';

const RUNS = { numRuns: 1000 };

function toLimitOverride({
  requestsPerUnit,
  unit: limitUnit,
  unitMultiplier,
}: RateLimitDescriptor_RateLimitOverride): LimitOverride {
  const multiplier = unitMultiplier === undefined ? {} : { unitMultiplier };
  return { requestsPerUnit, unit: limitUnit, ...multiplier };
}

function decodeWithGeneratedCode(bytes: Uint8Array): RateLimitRequest {
  const message = fromBinary(RateLimitRequestSchema, bytes);
  return {
    domain: message.domain,
    hitsAddend: message.hitsAddend,
    mode: message.quotaMode,
    descriptors: message.descriptors.map(({ entries, limit, hitsAddend, isNegativeHits }) => ({
      entries: entries.map(({ key, value }) => ({ key, value })),
      limit: limit === undefined ? null : toLimitOverride(limit),
      hitsAddend: hitsAddend === undefined ? HITS_UNSET : Number(hitsAddend),
      isNegativeHits,
    })),
  };
}

const text = fc.string({ unit: 'grapheme', maxLength: 30 });
const uint32 = fc.oneof(fc.nat({ max: 300 }), fc.nat({ max: 2 ** 32 - 1 }));
const hits53 = fc.oneof(fc.nat({ max: 300 }), fc.maxSafeNat()).map(BigInt);

/** Enums are open, so any 32-bit number is valid. */
const unit = fc.integer().map((number) => number as RateLimitUnit);

const unitMultiplier = fc.option(uint32, { nil: undefined });

const message = fc
  .record({
    domain: text,
    hitsAddend: uint32,
    quotaMode: fc.oneof(fc.nat({ max: 3 }), fc.integer()).map((number) => number as QuotaMode),
    descriptors: fc.array(
      fc.record({
        entries: fc.array(fc.record({ key: text, value: text }), { maxLength: 4 }),
        limit: fc.option(fc.record({ requestsPerUnit: uint32, unit, unitMultiplier }), {
          nil: undefined,
        }),
        hitsAddend: fc.option(hits53, { nil: undefined }),
        isNegativeHits: fc.boolean(),
      }),
      { maxLength: 4 },
    ),
  })
  .map((init) => toBinary(RateLimitRequestSchema, create(RateLimitRequestSchema, init)));

/** Generates fields that no encoder would write: repeated, out of order, padded or unknown. */
const padding = fc.nat({ max: 9 });
const paddedNumber = (
  field: number,
  value: fc.Arbitrary<bigint | number>,
): fc.Arbitrary<Uint8Array> =>
  fc.tuple(value, padding).map(([n, pad]) => numberField(field, n, pad));
const paddedText = (field: number): fc.Arbitrary<Uint8Array> =>
  fc.tuple(text, padding).map(([value, pad]) => textField(field, value, pad));
const embedded = (field: number, fields: fc.Arbitrary<Uint8Array>): fc.Arbitrary<Uint8Array> =>
  fc
    .tuple(fc.array(fields, { maxLength: 5 }), padding)
    .map(([parts, pad]) => bytesField(field, concat(...parts), pad));

const anyNumber = fc.bigInt({ min: 0n, max: 2n ** 64n - 1n });
const unknownNumber = fc.oneof(
  fc.integer({ min: 5, max: 40 }),
  fc.integer({ min: 5, max: 2 ** 29 - 1 }),
);
const fixed = (length: number): fc.Arbitrary<Uint8Array> =>
  fc.uint8Array({ minLength: length, maxLength: length });
const unknownLeaf = unknownNumber.chain((field) =>
  fc.oneof(
    paddedNumber(field, anyNumber),
    fixed(8).map((bytes) => concat(tag(field, 1), bytes)),
    fc.uint8Array({ maxLength: 20 }).map((bytes) => bytesField(field, bytes)),
    fixed(4).map((bytes) => concat(tag(field, 5), bytes)),
  ),
);
const { unknown } = fc.letrec<{ unknown: Uint8Array }>((tie) => ({
  unknown: fc.oneof(
    { maxDepth: 3 },
    unknownLeaf,
    fc
      .tuple(unknownNumber, fc.array(tie('unknown'), { maxLength: 3 }))
      .map(([field, parts]) => concat(tag(field, 3), ...parts, tag(field, 4))),
  ),
}));

const entryField = fc.oneof(paddedText(1), paddedText(2), unknown);
const wrapperField = fc.oneof(paddedNumber(1, hits53), unknown);
const multiplierField = fc.oneof(paddedNumber(1, anyNumber), unknown);
const limitField = fc.oneof(
  paddedNumber(1, anyNumber),
  paddedNumber(2, anyNumber),
  embedded(3, multiplierField),
  unknown,
);
const descriptorField = fc.oneof(
  embedded(1, entryField),
  embedded(2, limitField),
  embedded(3, wrapperField),
  paddedNumber(4, anyNumber),
  unknown,
);
const requestField = fc.oneof(
  paddedText(1),
  embedded(2, descriptorField),
  paddedNumber(3, anyNumber),
  unknown,
);
const unusualMessage = fc.array(requestField, { maxLength: 8 }).map((fields) => concat(...fields));

describe('decoding, compared with the generated code', () => {
  testRounds('reads what an encoder writes', { short: 50, long: RUNS.numRuns }, async (numRuns) => {
    await fc.assert(
      fc.property(message, (bytes) => {
        expect(decodeRateLimitRequest(bytes)).toEqual(decodeWithGeneratedCode(bytes));
      }),
      { numRuns },
    );
  });

  it('reads fields that are repeated, split, padded, unknown or out of order', {
    tags: 'slow',
  }, async () => {
    await fc.assert(
      fc.property(unusualMessage, (bytes) => {
        expect(decodeRateLimitRequest(bytes)).toEqual(decodeWithGeneratedCode(bytes));
      }),
      RUNS,
    );
  });

  it('merges two concatenated messages', async () => {
    await fc.assert(
      fc.property(unusualMessage, unusualMessage, (first, second) => {
        const bytes = concat(first, second);
        expect(decodeRateLimitRequest(bytes)).toEqual(decodeWithGeneratedCode(bytes));
      }),
      { numRuns: 300 },
    );
  });
});

/** Returns false if the bytes are malformed. Other errors are thrown. */
function canDecode(bytes: Uint8Array): boolean {
  try {
    decodeRateLimitRequest(bytes);
    return true;
  } catch (error) {
    if (error instanceof MalformedMessageError) return false;
    throw error;
  }
}

describe('malformed bytes', () => {
  it('are rejected if truncated anywhere but between top-level fields', {
    tags: 'slow',
  }, async () => {
    const fields = fc.array(requestField, { minLength: 1, maxLength: 5 });
    await fc.assert(
      fc.property(fields, (parts) => {
        const bytes = concat(...parts);
        const boundaries = new Set([0]);
        let offset = 0;
        for (const part of parts) boundaries.add((offset += part.length));
        for (let cut = 0; cut <= bytes.length; cut++) {
          expect(canDecode(bytes.subarray(0, cut)), `cut at ${cut}`).toBe(boundaries.has(cut));
        }
      }),
      { numRuns: 300 },
    );
  });

  it('cause only MalformedMessageError for random input', { tags: 'slow' }, async () => {
    await fc.assert(
      fc.property(fc.uint8Array({ maxLength: 64 }), (bytes) => {
        canDecode(bytes);
      }),
      { numRuns: 20_000 },
    );
  });

  it('cause only MalformedMessageError if one byte of a message is changed', {
    tags: 'slow',
  }, async () => {
    await fc.assert(
      fc.property(unusualMessage, fc.nat(), fc.nat({ max: 255 }), (bytes, position, byte) => {
        fc.pre(bytes.length > 0);
        const changed = bytes.slice();
        changed[position % bytes.length] = byte;
        canDecode(changed);
      }),
      { numRuns: 5000 },
    );
  });
});
