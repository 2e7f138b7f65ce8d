import { describe, expect, it } from 'vitest';
import {
  type Descriptor,
  HITS_UNSET,
  type RateLimitRequest,
} from '../../../src/core/rules/request.ts';
import { decodeRateLimitRequest } from '../../../src/protocol/rls/decode-request.ts';
import { GROUP_DEPTH_MAX, MalformedMessageError } from '../../../src/protocol/rls/wire-reader.ts';
import { bytesField, concat, hex, numberField, tag, textField, varint } from './wire-bytes.ts';

const EMPTY: RateLimitRequest = { domain: '', descriptors: [], hitsAddend: 0, mode: 0 };

function request(overrides: Partial<RateLimitRequest>): RateLimitRequest {
  return { ...EMPTY, ...overrides };
}

function oneDescriptor(overrides: Partial<Descriptor>): RateLimitRequest {
  const defaults = { entries: [], limit: null, hitsAddend: HITS_UNSET, isNegativeHits: false };
  return request({ descriptors: [{ ...defaults, ...overrides }] });
}

const descriptor = (...fields: Uint8Array[]): Uint8Array => bytesField(2, concat(...fields));
const groups = (depth: number): Uint8Array =>
  concat(
    ...Array.from({ length: depth }, () => tag(9, 3)),
    ...Array.from({ length: depth }, () => tag(9, 4)),
  );

describe('unknown fields', () => {
  const listReported = (bytes: Uint8Array): string[] => {
    const reported: string[] = [];
    decodeRateLimitRequest(bytes, { unknownField: (...field) => reported.push(field.join(' ')) });
    return reported;
  };

  it('are reported with their message and number', () => {
    const entry = bytesField(1, concat(textField(1, 'k'), textField(3, 'x')));
    const limit = bytesField(2, numberField(4, 1));
    const bytes = concat(descriptor(entry, limit, numberField(5, 1)), numberField(300, 1));
    expect(listReported(bytes)).toEqual([
      'Entry 3',
      'RateLimitOverride 4',
      'RateLimitDescriptor 5',
      'RateLimitRequest 300',
    ]);
    expect(listReported(hex('0a 01 61 18 05 20 02'))).toEqual([]);
  });

  it('are reported at most 16 times per request, and not for a malformed request', () => {
    expect(listReported(hex('78 01 '.repeat(100).trim()))).toHaveLength(16);
    expect(() => listReported(hex('78 01 0a 05'))).toThrow(MalformedMessageError);
    expect(listReported(hex('0a 01 61'))).toEqual([]);
  });
});

describe('valid requests', () => {
  it.each<[string, Uint8Array, Partial<RateLimitRequest>]>([
    ['no bytes at all', hex(''), {}],
    ['a domain', hex('0a 01 61'), { domain: 'a' }],
    ['an empty domain', hex('0a 00'), {}],
    ['hits of the request', hex('18 05'), { hitsAddend: 5 }],
    ['the maximum hits of the request', hex('18 ff ff ff ff 0f'), { hitsAddend: 2 ** 32 - 1 }],
    ['hits beyond 32 bits, truncated', hex('18 81 80 80 80 10'), { hitsAddend: 1 }],
    [
      'hits of -1 as a signed writer sends it',
      hex('18 ff ff ff ff ff ff ff ff ff 01'),
      { hitsAddend: 2 ** 32 - 1 },
    ],
    ['a varint padded to ten bytes', hex('18 85 80 80 80 80 80 80 80 80 00'), { hitsAddend: 5 }],
    ['a length padded to ten bytes', hex('0a 81 80 80 80 80 80 80 80 80 00 61'), { domain: 'a' }],
    ['a tag padded to five bytes', hex('8a 80 80 80 00 01 61'), { domain: 'a' }],
    ['a call mode', hex('20 02'), { mode: 2 }],
    ['a negative call mode', hex('20 ff ff ff ff ff ff ff ff ff 01'), { mode: -1 }],
    ['the last of two domains', hex('0a 01 61 0a 01 62'), { domain: 'b' }],
    ['the last of two hits', hex('18 05 18 00'), {}],
    [
      'fields in any order',
      hex('18 02 12 00 0a 01 61'),
      { ...oneDescriptor({}), domain: 'a', hitsAddend: 2 },
    ],
    ['an unknown varint', hex('78 96 01 0a 01 61'), { domain: 'a' }],
    [
      'an unknown varint of ten bytes',
      hex('78 ff ff ff ff ff ff ff ff ff 01 0a 01 61'),
      { domain: 'a' },
    ],
    ['an unknown fixed64', hex('79 01 02 03 04 05 06 07 08 0a 01 61'), { domain: 'a' }],
    ['an unknown fixed32', hex('7d 01 02 03 04 0a 01 61'), { domain: 'a' }],
    ['unknown bytes', hex('7a 03 ff ff ff 0a 01 61'), { domain: 'a' }],
    ['an unknown group', hex('7b 08 01 7a 01 ff 7c 0a 01 61'), { domain: 'a' }],
    ['an unknown group in a group', hex('7b 4b 4c 7c 0a 01 61'), { domain: 'a' }],
    [
      'groups at the maximum depth',
      concat(groups(GROUP_DEPTH_MAX), hex('0a 01 61')),
      { domain: 'a' },
    ],
    ['the largest field number', hex('f8 ff ff ff 0f 01 0a 01 61'), { domain: 'a' }],
    ['a domain sent as a varint: unknown', hex('08 05 0a 01 61'), { domain: 'a' }],
    ['hits sent as bytes: unknown', hex('1a 01 05'), {}],
    ['a descriptor sent as a group: unknown', hex('13 0a 01 61 14'), {}],
  ])('%s', (_name, bytes, fields) => {
    expect(decodeRateLimitRequest(bytes)).toEqual(request(fields));
  });
});

describe('valid descriptors', () => {
  it.each<[string, Uint8Array, Partial<Descriptor>]>([
    ['an empty descriptor', hex('12 00'), {}],
    ['an empty entry', hex('12 02 0a 00'), { entries: [{ key: '', value: '' }] }],
    [
      'key and value',
      hex('12 08 0a 06 0a 01 6b 12 01 76'),
      { entries: [{ key: 'k', value: 'v' }] },
    ],
    [
      'value before key',
      hex('12 08 0a 06 12 01 76 0a 01 6b'),
      { entries: [{ key: 'k', value: 'v' }] },
    ],
    [
      'the last of two keys',
      hex('12 08 0a 06 0a 01 6b 0a 01 6c'),
      { entries: [{ key: 'l', value: '' }] },
    ],
    [
      'two entries in their order',
      descriptor(bytesField(1, textField(1, 'a')), bytesField(1, textField(1, 'b'))),
      {
        entries: [
          { key: 'a', value: '' },
          { key: 'b', value: '' },
        ],
      },
    ],
    [
      'an entry after the limit',
      descriptor(bytesField(2, hex('08 01')), bytesField(1, textField(1, 'a'))),
      { entries: [{ key: 'a', value: '' }], limit: { requestsPerUnit: 1, unit: 0 } },
    ],
    ['an override', hex('12 06 12 04 08 07 10 03'), { limit: { requestsPerUnit: 7, unit: 3 } }],
    [
      'an override of several units',
      hex('12 0a 12 08 08 07 10 02 1a 02 08 0a'),
      { limit: { requestsPerUnit: 7, unit: 2, unitMultiplier: 10 } },
    ],
    ['an empty override', hex('12 02 12 00'), { limit: { requestsPerUnit: 0, unit: 0 } }],
    [
      'an override in two parts, merged',
      hex('12 08 12 02 08 07 12 02 10 03'),
      { limit: { requestsPerUnit: 7, unit: 3 } },
    ],
    [
      'a repeated override, whose last value wins',
      hex('12 0a 12 04 08 07 10 03 12 02 08 09'),
      { limit: { requestsPerUnit: 9, unit: 3 } },
    ],
    [
      'a unit beyond the enum',
      hex('12 04 12 02 10 63'),
      { limit: { requestsPerUnit: 0, unit: 99 } },
    ],
    [
      'a negative unit',
      hex('12 0d 12 0b 10 ff ff ff ff ff ff ff ff ff 01'),
      { limit: { requestsPerUnit: 0, unit: -1 } },
    ],
    ['hits of a descriptor', hex('12 04 1a 02 08 03'), { hitsAddend: 3 }],
    ['a zero-hit check', hex('12 04 1a 02 08 00'), { hitsAddend: 0 }],
    ['hits present but empty: 0', hex('12 02 1a 00'), { hitsAddend: 0 }],
    ['hits merged with an empty part', hex('12 06 1a 02 08 03 1a 00'), { hitsAddend: 3 }],
    [
      'hits beyond 32 bits',
      descriptor(bytesField(3, numberField(1, 2n ** 32n))),
      { hitsAddend: 2 ** 32 },
    ],
    [
      'the maximum hits of a descriptor',
      descriptor(bytesField(3, numberField(1, 2n ** 53n - 1n))),
      { hitsAddend: Number.MAX_SAFE_INTEGER },
    ],
    ['negative hits', hex('12 02 20 01'), { isNegativeHits: true }],
    ['a bool of 2', hex('12 02 20 02'), { isNegativeHits: true }],
    ['a bool of 0 on two bytes', hex('12 03 20 80 00'), {}],
    ['a bool of 2^32', hex('12 06 20 80 80 80 80 10'), { isNegativeHits: true }],
    ['a repeated bool, whose last value wins', hex('12 04 20 01 20 00'), {}],
    [
      'unknown fields in descriptor, entry, override and wrapper',
      descriptor(
        hex('78 01'),
        bytesField(1, concat(hex('7d 01 02 03 04'), textField(1, 'k'))),
        bytesField(2, concat(hex('7a 01 ff'), numberField(1, 7))),
        bytesField(3, concat(hex('7b 7c'), numberField(1, 3))),
      ),
      { entries: [{ key: 'k', value: '' }], limit: { requestsPerUnit: 7, unit: 0 }, hitsAddend: 3 },
    ],
  ])('%s', (_name, bytes, fields) => {
    expect(decodeRateLimitRequest(bytes)).toEqual(oneDescriptor(fields));
  });
});

describe('strings', () => {
  const texts = [
    'a',
    'a'.repeat(20),
    'a'.repeat(21),
    'a'.repeat(64),
    'a'.repeat(65),
    'a'.repeat(70_000),
    'a\0b',
    'é',
    '\u007f\u0080\u07ff\u0800\uffff',
    '\ufeffmarked',
    '日本'.repeat(30),
    '😀',
  ];
  it.each(texts)('round-trip unchanged (%#)', (text) => {
    const entry = concat(textField(1, text), textField(2, text));
    const bytes = concat(textField(1, text), descriptor(bytesField(1, entry)));
    const expected = request({
      ...oneDescriptor({ entries: [{ key: text, value: text }] }),
      domain: text,
    });
    expect(decodeRateLimitRequest(bytes)).toEqual(expected);
    expect(decodeRateLimitRequest(bytes)).toEqual(expected);
  });

  it('stay distinct if they collide in the cache', { tags: 'slow' }, () => {
    const domains = Array.from({ length: 5000 }, (_, i) => `domain-${i}`);
    for (const domain of [...domains, ...domains.toReversed()]) {
      expect(decodeRateLimitRequest(textField(1, domain)).domain).toBe(domain);
    }
  });
});

describe('a cached string', () => {
  it('does not make its Latin-1 bytes pass as UTF-8', { tags: 'slow' }, () => {
    for (let i = 0; i < 5000; i++) {
      const domain = `${i}é`;
      expect(decodeRateLimitRequest(textField(1, domain)).domain).toBe(domain);
      const latin1 = bytesField(1, new Uint8Array(Buffer.from(domain, 'latin1')));
      expect(() => decodeRateLimitRequest(latin1)).toThrow('domain is not valid UTF-8');
    }
  });
});

it.each([2n ** 53n, 2n ** 64n - 1n])('caps %s hits at MAX_SAFE_INTEGER', (hits) => {
  const bytes = descriptor(bytesField(3, numberField(1, hits)));
  expect(decodeRateLimitRequest(bytes).descriptors[0]?.hitsAddend).toBe(Number.MAX_SAFE_INTEGER);
});

describe('malformed requests', () => {
  const formatOverrun = (length: number, offset: number): string =>
    `length ${length} exceeds the remaining input at byte ${offset}`;
  const cases: [name: string, bytes: Uint8Array, message: string][] = [
    ['a truncated tag', hex('8a'), 'truncated message at byte 1'],
    ['a truncated varint', hex('18 80'), 'truncated message at byte 2'],
    ['a missing varint', hex('18'), 'truncated message at byte 1'],
    ['a missing length', hex('0a'), 'truncated message at byte 1'],
    ['a length beyond the message', hex('0a 02 61'), formatOverrun(2, 1)],
    ['a length beyond the embedded message', hex('12 02 0a 01 00'), formatOverrun(1, 3)],
    ['a text beyond the entry', hex('12 05 0a 02 0a 02 61 62'), formatOverrun(2, 5)],
    ['a varint across the end of a message', hex('12 01 20 01'), 'truncated message at byte 3'],
    ['a length of 2^31', hex('0a 80 80 80 80 08'), 'length exceeds 2^31-1 at byte 1'],
    ['a length of 2^32', hex('0a 80 80 80 80 10'), 'length exceeds 2^31-1 at byte 1'],
    ['a length of -1', hex('0a ff ff ff ff ff ff ff ff ff 01'), 'length exceeds 2^31-1 at byte 1'],
    ['a skipped length beyond the message', hex('7a 05 00'), formatOverrun(5, 1)],
    [
      'a varint of eleven bytes',
      hex('18 80 80 80 80 80 80 80 80 80 80 00'),
      'varint longer than 10 bytes at byte 1',
    ],
    [
      'a skipped varint of eleven bytes',
      hex('78 80 80 80 80 80 80 80 80 80 80 00'),
      'varint longer than 10 bytes at byte 1',
    ],
    ['a tag of six bytes', hex('8a 80 80 80 80 00 01 61'), 'tag exceeds 32 bits at byte 0'],
    ['a tag beyond 32 bits', hex('8a 80 80 80 10 01 61'), 'tag exceeds 32 bits at byte 0'],
    ['field number 0', hex('02 00'), 'invalid field number 0 at byte 0'],
    ['wire type 6', hex('0e 00'), 'invalid wire type 6 at byte 1'],
    ['wire type 7', hex('7f'), 'invalid wire type 7 at byte 1'],
    ['an end of group alone', hex('7c'), 'end-group tag without a start at byte 1'],
    ['a group never ended', hex('7b 08 01'), 'truncated message at byte 3'],
    ['a group ended by another', hex('7b 84 01'), 'mismatched end-group tag at byte 3'],
    ['a group ended beyond its message', hex('12 01 7b 7c'), 'truncated message at byte 3'],
    [
      'groups above the maximum depth',
      groups(GROUP_DEPTH_MAX + 1),
      `groups nested deeper than ${GROUP_DEPTH_MAX} at byte ${GROUP_DEPTH_MAX + 1}`,
    ],
    ['a truncated fixed64', hex('79 01 02 03 04 05 06 07'), 'truncated message at byte 1'],
    ['a truncated fixed32', hex('7d 01 02 03'), 'truncated message at byte 1'],
    ['a domain that is not UTF-8', hex('0a 01 ff'), 'domain is not valid UTF-8 at byte 2'],
    ['an overlong UTF-8 slash', hex('0a 02 c0 af'), 'domain is not valid UTF-8 at byte 2'],
    ['a surrogate in UTF-8', hex('0a 03 ed a0 80'), 'domain is not valid UTF-8 at byte 2'],
    ['a truncated code point', hex('0a 02 e2 82'), 'domain is not valid UTF-8 at byte 2'],
    [
      'a key that is not UTF-8',
      descriptor(bytesField(1, hex('0a 01 80'))),
      'entry key is not valid UTF-8 at byte 6',
    ],
    ['JSON', new Uint8Array(Buffer.from('{"domain":"a"}')), formatOverrun(100, 2)],
  ];
  it.each(cases)('%s', (_name, bytes, message) => {
    const decode = (): unknown => decodeRateLimitRequest(bytes);
    expect(decode).toThrow(MalformedMessageError);
    expect(decode).toThrow(message);
  });

  it('report the offset as a number', () => {
    let offset = -1;
    try {
      decodeRateLimitRequest(hex('0a 01 61 0a 09'));
    } catch (error) {
      offset = (error as MalformedMessageError).offset;
    }
    expect(offset).toBe(4);
  });

  it('leave no state behind for the next request', () => {
    expect(() => decodeRateLimitRequest(hex('12 05 0a 03 0a 09 61'))).toThrow(
      MalformedMessageError,
    );
    expect(decodeRateLimitRequest(hex('0a 01 61'))).toEqual(request({ domain: 'a' }));
  });
});

describe('a view of a larger buffer', () => {
  const buffer = concat(hex('ff ff ff'), textField(1, 'shop'), hex('ff ff ff'));
  it.each([
    ['Uint8Array', buffer.subarray(3, buffer.length - 3)],
    ['Buffer', Buffer.from(buffer).subarray(3, buffer.length - 3)],
  ])('is read only within its bounds (%s)', (_name, bytes) => {
    expect(decodeRateLimitRequest(bytes)).toEqual(request({ domain: 'shop' }));
    expect(() => decodeRateLimitRequest(bytes.subarray(0, -1))).toThrow(
      'length 4 exceeds the remaining input',
    );
  });
});

describe('large messages', () => {
  const UNITS = 5000;
  /** No byte is read more often than for hashing, comparing and decoding a string. */
  const READS_PER_BYTE_MAX = 4;
  const shapes: [name: string, unit: Uint8Array][] = [
    ['empty descriptors', hex('12 00')],
    ['unknown fields', hex('78 01')],
    ['long varints', hex('78 ff ff ff ff ff ff ff ff ff 01')],
    ['entries', descriptor(bytesField(1, textField(1, 'k')), bytesField(1, textField(2, 'v')))],
    ['a domain repeated', textField(1, 'x'.repeat(60))],
    ['unknown bytes', bytesField(9, new Uint8Array(50))],
    ['groups in a row', hex('7b 78 01 7c')],
  ];
  it.each(shapes)('take a bounded number of reads per byte: %s', (_name, unit) => {
    const bytes = concat(...Array.from({ length: UNITS }, () => unit));
    let reads = 0;
    const counted = new Proxy(bytes, {
      get: (target, name) => {
        reads++;
        const value: unknown = Reflect.get(target, name, target);
        return typeof value === 'function' ? value.bind(target) : value;
      },
    });
    decodeRateLimitRequest(counted);
    expect(reads / bytes.length).toBeGreaterThan(0);
    expect(reads / bytes.length).toBeLessThan(READS_PER_BYTE_MAX);
  });

  it('may contain varints of every length', () => {
    for (let bits = 0n; bits < 64n; bits++) {
      const bytes = concat(tag(3, 0), varint(1n << bits));
      expect(decodeRateLimitRequest(bytes).hitsAddend).toBe(bits < 32n ? 2 ** Number(bits) : 0);
    }
  });
});
