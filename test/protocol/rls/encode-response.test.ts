import { fromBinary } from '@bufbuild/protobuf';
import { describe, expect, it } from 'vitest';
import type { JsonObject, JsonValue } from '../../../src/core/rules/limits-file.ts';
import { Unit } from '../../../src/core/rules/unit.ts';
import { EPOCH_CALENDAR } from '../../../src/core/rules/window.ts';
import {
  Code,
  type RateLimitResponse,
  REMAINING_UNLIMITED,
  type Status,
} from '../../../src/core/verdict/response.ts';
import { RateLimitResponseSchema } from '../../../src/gen/envoy/service/ratelimit/v3/rls_pb.ts';
import { encodeRateLimitResponse } from '../../../src/protocol/rls/encode-response.ts';
import { STRUCT_DEPTH_MAX } from '../../../src/protocol/rls/encode-struct.ts';
import { response, rule, status } from './responses.ts';
import { toHex } from './wire-bytes.ts';

const encodeHex = (input: RateLimitResponse): string => toHex(encodeRateLimitResponse(input));
const decode = (input: RateLimitResponse) =>
  fromBinary(RateLimitResponseSchema, encodeRateLimitResponse(input));

describe('the encoded response', () => {
  it.each<[string, Partial<RateLimitResponse>, string]>([
    ['a code of 0 is left out', { overallCode: Code.UNKNOWN }, ''],
    ['OK', {}, '0801'],
    ['over limit', { overallCode: Code.OVER_LIMIT }, '0802'],
    [
      'nothing remaining and nothing to wait for: an empty duration',
      { overallCode: Code.OVER_LIMIT, statuses: [status({ code: Code.OVER_LIMIT, rule: rule() })] },
      '0802 120a 0802 1204 080a 1002 2200',
    ],
    [
      'statuses in their order',
      { statuses: [status({ remaining: 1 }), status({ remaining: 2 }), status({ remaining: 3 })] },
      '0801 1204 0801 1801 1204 0801 1802 1204 0801 1803',
    ],
    [
      'headers in their order',
      {
        responseHeaders: [
          { key: 'a', value: '1' },
          { key: 'b', value: '' },
          { key: '', value: '' },
        ],
      },
      '0801 1a06 0a0161 120131 1a03 0a0162 1a00',
    ],
    ['no headers', { responseHeaders: [] }, '0801'],
    [
      'everything, by field number',
      { statuses: [status()], responseHeaders: [{ key: 'a', value: '' }], dynamicMetadata: {} },
      '0801 1202 0801 1a03 0a0161 3200',
    ],
  ])('%s', (_name, fields, bytes) => {
    expect(encodeHex(response(fields))).toBe(bytes.replaceAll(' ', ''));
  });
});

describe('an encoded status', () => {
  it.each<[string, Partial<Status>, string]>([
    ['a descriptor without a rule: its code alone', {}, '0801 1202 0801'],
    ['a descriptor without a rule never has a duration', { resetSeconds: 60 }, '0801 1202 0801'],
    ['an empty status is still written', { code: Code.UNKNOWN }, '0801 1200'],
    [
      'a limit',
      { rule: rule(), remaining: 9, resetSeconds: 42 },
      '0801 120e 0801 1204 080a 1002 1809 2202 082a',
    ],
    [
      'a limit of several units',
      { rule: rule({ window: EPOCH_CALENDAR.getWindow(Unit.MINUTE, 5) }) },
      '0801 120e 0801 1208 080a 1002 2202 0805 2200',
    ],
    ['a limit that is over in shadow mode', { isShadowOver: true }, '0801 1204 0801 3001'],
    [
      'a limit with a name',
      { rule: rule({ name: 'per user' }), remaining: 9, resetSeconds: 42 },
      '0801 1218 0801 120e 080a 1002 1a08 7065722075736572 1809 2202 082a',
    ],
    [
      'a limit of 0',
      { rule: rule({ requestsPerUnit: 0, unit: Unit.WEEK }), resetSeconds: 1 },
      '0801 120a 0801 1202 1007 2202 0801',
    ],
    [
      'an unlimited rule: no limit, no duration, the most remaining',
      {
        rule: rule({ unlimited: true, unit: Unit.UNKNOWN, name: 'free' }),
        remaining: REMAINING_UNLIMITED,
        resetSeconds: 7,
      },
      '0801 1208 0801 18ffffffff0f',
    ],
    [
      'the largest limit',
      { rule: rule({ requestsPerUnit: 2 ** 32 - 1 }), remaining: 2 ** 31 },
      '0801 1214 0801 1208 08ffffffff0f 1002 188080808008 2200',
    ],
  ])('%s', (_name, fields, bytes) => {
    expect(encodeHex(response({ statuses: [status(fields)] }))).toBe(bytes.replaceAll(' ', ''));
  });
});

describe('encoded metadata', () => {
  it.each<[string, JsonObject, string]>([
    ['empty metadata', {}, '0801 3200'],
    ['null', { k: null }, '0801 3209 0a07 0a016b 1202 0800'],
    ['false', { k: false }, '0801 3209 0a07 0a016b 1202 2000'],
    ['true', { k: true }, '0801 3209 0a07 0a016b 1202 2001'],
    ['a number', { k: 1.5 }, '0801 3210 0a0e 0a016b 1209 11000000000000f83f'],
    ['0', { k: 0 }, '0801 3210 0a0e 0a016b 1209 110000000000000000'],
    ['−0', { k: -0 }, '0801 3210 0a0e 0a016b 1209 110000000000000080'],
    ['a string', { k: 'v' }, '0801 320a 0a08 0a016b 1203 1a0176'],
    ['an empty string', { k: '' }, '0801 3209 0a07 0a016b 1202 1a00'],
    ['an empty key', { '': '' }, '0801 3208 0a06 0a00 1202 1a00'],
    ['an empty list', { k: [] }, '0801 3209 0a07 0a016b 1202 3200'],
    ['an empty object', { k: {} }, '0801 3209 0a07 0a016b 1202 2a00'],
    [
      'a list in its order',
      { k: ['a', null] },
      '0801 3212 0a10 0a016b 120b 3209 0a03 1a0161 0a02 0800',
    ],
    [
      'keys in their order',
      { b: '', a: '' },
      '0801 3212 0a07 0a0162 1202 1a00 0a07 0a0161 1202 1a00',
    ],
  ])('%s', (_name, dynamicMetadata, bytes) => {
    expect(encodeHex(response({ dynamicMetadata }))).toBe(bytes.replaceAll(' ', ''));
  });
});

describe('numbers', () => {
  // The last value of each varint length, and the first of the next.
  const edges = [1, ...[7, 14, 21, 28].flatMap((bits) => [2 ** bits - 1, 2 ** bits]), 2 ** 32 - 1];
  it.each(edges)('%d round-trips', (value) => {
    const input = response({
      statuses: [status({ rule: rule({ requestsPerUnit: value }), remaining: value })],
    });
    const [decoded] = decode(input).statuses;
    expect([decoded?.currentLimit?.requestsPerUnit, decoded?.limitRemaining]).toEqual([
      value,
      value,
    ]);
  });
});

describe('strings in a response', () => {
  const texts = [
    ['ASCII of 127 bytes', 'a'.repeat(127)],
    ['ASCII of 128 bytes', 'a'.repeat(128)],
    ['two, three and four bytes', 'é日😀'],
    ['wide text whose length takes two bytes', '日'.repeat(60)],
    ['ASCII, then wide', `${'a'.repeat(200)}é`],
    ['longer than the buffer', 'x'.repeat(100_000)],
    ['wide and longer than the buffer', '日'.repeat(100_000)],
  ] as const;
  it.each(texts)('%s', (_name, text) => {
    const decoded = decode(
      response({
        statuses: [status({ rule: rule({ name: text }) })],
        responseHeaders: [{ key: text, value: text }],
        dynamicMetadata: { [text]: text },
      }),
    );
    expect(decoded.statuses[0]?.currentLimit?.name).toBe(text);
    expect(decoded.responseHeadersToAdd[0]).toMatchObject({ key: text, value: text });
    expect(decoded.dynamicMetadata).toEqual({ [text]: text });
  });

  it.each([
    ['a\ud800b', 'a\ufffdb'],
    ['\udc00', '\ufffd'],
    ['\ud83d', '\ufffd'],
    ['\ude00\ud83d', '\ufffd\ufffd'],
  ])('a lone surrogate becomes U+FFFD (%#)', (text, expected) => {
    expect(decode(response({ dynamicMetadata: { [text]: text } })).dynamicMetadata).toEqual({
      [expected]: expected,
    });
  });
});

describe('metadata', () => {
  it('keeps keys that are also Object.prototype properties', () => {
    const text = '{"__proto__":{"a":1},"constructor":"c","toString":[]}';
    const decoded = decode(response({ dynamicMetadata: JSON.parse(text) as JsonObject }));
    expect(JSON.stringify(decoded.dynamicMetadata)).toBe(text);
  });

  it('encodes numbers that JSON cannot represent', () => {
    const bytes = encodeHex(response({ dynamicMetadata: { k: Number.POSITIVE_INFINITY } }));
    expect(bytes).toContain('11000000000000f07f');
  });

  /** Nests a value in `depth` objects or arrays. */
  function nested(depth: number, wrap: (value: JsonValue) => JsonValue): JsonValue {
    let value: JsonValue = 'core';
    for (let i = 0; i < depth; i++) value = wrap(value);
    return value;
  }
  it.each([
    ['objects', (k: JsonValue): JsonValue => ({ k })],
    ['lists', (k: JsonValue): JsonValue => [k]],
  ])('round-trips at the maximum depth: %s', (_name, wrap) => {
    const dynamicMetadata = { k: nested(STRUCT_DEPTH_MAX - 1, wrap) };
    expect(decode(response({ dynamicMetadata })).dynamicMetadata).toEqual(dynamicMetadata);
  });

  it('replaces deeper values with null, so that the rest stays readable', () => {
    const deep = { other: 1, k: nested(5000, (k) => ({ k })) };
    const decoded = decode(response({ dynamicMetadata: deep })).dynamicMetadata;
    const levels = JSON.stringify(decoded).match(/\{/g)?.length;
    expect([decoded?.['other'], levels]).toEqual([1, STRUCT_DEPTH_MAX]);
    expect(JSON.stringify(decoded)).toContain('{"k":null}');
  });
});

describe('the returned bytes', () => {
  it('are rewritten for each response, even if the caller changed the previous ones', () => {
    const input = [0, 1, 4, 256, 1, 0].map((count) =>
      response({
        statuses: Array.from({ length: count }, () => status({ rule: rule(), remaining: count })),
      }),
    );
    for (const overallCode of [Code.OK, Code.OVER_LIMIT, Code.OK]) {
      for (const item of input) {
        const decoded = decode({ ...item, overallCode });
        expect(decoded.overallCode).toBe(overallCode);
        expect(decoded.statuses.map(({ limitRemaining }) => limitRemaining)).toEqual(
          item.statuses.map(({ remaining }) => remaining),
        );
        encodeRateLimitResponse(item).fill(0xff);
      }
    }
  });

  it('hold as many statuses as a request may have descriptors', () => {
    const statuses = Array.from({ length: 10_000 }, (_, i) =>
      status({ rule: rule(), remaining: i, resetSeconds: 1 }),
    );
    const decoded = decode(response({ statuses }));
    expect(decoded.statuses.map(({ limitRemaining }) => limitRemaining)).toEqual(
      statuses.map(({ remaining }) => remaining),
    );
  });

  it('are correct after a very large response', () => {
    encodeRateLimitResponse(response({ dynamicMetadata: { k: 'x'.repeat(1_000_000) } }));
    expect(encodeHex(response())).toBe('0801');
    expect(encodeHex(response({ statuses: [status()] }))).toBe('080112020801');
  });
});

it('caps a reset time beyond 32 bits instead of wrapping it', () => {
  const input = response({ statuses: [status({ rule: rule(), resetSeconds: 2 ** 32 + 5 })] });
  expect(decode(input).statuses[0]?.durationUntilReset?.seconds).toBe(4_294_967_295n);
});
