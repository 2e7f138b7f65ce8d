/** Tests calls whose trace headers change the HPACK table every time. */
import { describe, expect, it } from 'vitest';
import { HpackDecoder } from '../../../src/protocol/http2/hpack/decoder.ts';
import { encodeHeaders } from '../../../src/protocol/http2/hpack/encoder.ts';
import { HeaderField } from '../../../src/protocol/http2/hpack/header-field.ts';
import { encodeHuffman } from '../../../src/protocol/http2/hpack/huffman.ts';
import { DynamicTable } from '../../../src/protocol/http2/hpack/tables.ts';
import { HeadBuilder } from '../../../src/protocol/http2/request-head.ts';
import { OverloadController } from '../../../src/protocol/overload/overload-controller.ts';
import {
  bodyFrame,
  call,
  callFields,
  END_HEADERS,
  type Fields,
  frame,
  message,
  PREFACE,
} from '../../support/clients/http2-frames.ts';
import { Http2Peer } from '../../support/clients/http2-peer.ts';
import {
  buildTraceparent,
  encodeHuffmanString,
  encodeIndexedLiteral,
  encodeTracedBlocks,
} from '../../support/clients/traced-headers.ts';
import { FieldList } from '../../support/field-list.ts';
import { fc } from '../../support/seeded.ts';

/** The index of the newest entry of the dynamic table. */
const NEWEST = 62;

function createDecoder(tableBytes: number, exposedHeaders?: ReadonlySet<string>): HpackDecoder {
  const builder = new HeadBuilder(exposedHeaders);
  return new HpackDecoder(tableBytes, (field) => builder.ignoresValue(field));
}

function decode(decoder: HpackDecoder, block: Uint8Array) {
  const list = new FieldList(Infinity);
  return decoder.decode(block, 0, block.length, list) ? list.fields : null;
}

function encodeCalls(blocks: readonly Buffer[]): Buffer[] {
  return blocks.flatMap((block, i) => [
    frame('HEADERS', 2 * i + 1, END_HEADERS, block),
    bodyFrame(2 * i + 1, message('a')),
  ]);
}

describe('a decoder that omits unread values', () => {
  it('keeps only the values that are read', () => {
    const blocks = encodeTracedBlocks(callFields());
    const readLast = (decoder: HpackDecoder) =>
      blocks
        .map((block) => decode(decoder, block))
        .at(-1)
        ?.at(-1);
    const value = buildTraceparent(blocks.length - 1);
    expect(readLast(createDecoder(4096, new Set(['traceparent'])))?.value).toBe(value);
    expect(readLast(createDecoder(4096))).toMatchObject({ name: 'traceparent', value: '' });
  });

  it("resolves every index as the peer's table does, and stays within its size", {
    tags: 'slow',
  }, async () => {
    const tableBytes = 200;
    const step = fc.record({
      name: fc.constantFrom('x-id', 'te', 'grpc-timeout', ':path'),
      value: fc.nat(180).map((length) => 'a'.repeat(length)),
    });
    await fc.assert(
      fc.property(fc.array(step, { maxLength: 40, size: 'max' }), (steps) => {
        const peer = new DynamicTable(tableBytes);
        const decoder = createDecoder(tableBytes);
        const listFields = () => Array.from({ length: peer.count }, (_, age) => peer.get(age));
        const format = (field?: HeaderField) =>
          field?.name === 'x-id' || `${field?.name}=${field?.value}`;
        for (const { name, value } of steps) {
          const age = listFields().findIndex((field) => field?.name === name);
          const nameIndex = age === 0 ? Buffer.of(0x40 | NEWEST) : Buffer.of(0x7f, age - 1);
          const literal =
            age < 0
              ? encodeIndexedLiteral([name, value])
              : Buffer.concat([nameIndex, encodeHuffmanString(value)]);
          expect(decode(decoder, literal)).toHaveLength(1);
          peer.add(new HeaderField(name, value));
          const indexes = Buffer.from(listFields().map((_, i) => 0x80 | (NEWEST + i)));
          expect(decode(decoder, indexes)?.map(format)).toEqual(listFields().map(format));
          expect(decoder.tableBytes).toBeLessThanOrEqual(tableBytes);
        }
      }),
    );
  });

  it('rejects a block that ends inside a skipped value', () => {
    const [first, second] = encodeTracedBlocks(callFields()) as [Buffer, Buffer];
    const decoder = createDecoder(4096);
    decode(decoder, first);
    expect(decode(decoder, second.subarray(0, -1))).toBeNull();
  });

  it('tells similar paths apart', () => {
    const decoder = createDecoder(4096);
    const paths = [
      '/a.Service/aaa',
      '/a.Service/aaa',
      '/a.Service/aac',
      '/a.Service/aa',
      '/a'.repeat(200),
    ];
    for (const path of [...paths, ...paths])
      expect(decode(decoder, encodeHeaders([[':path', path]]))?.[0]?.value).toBe(path);
    // These bytes are the last path only if they are Huffman-coded.
    decode(decoder, encodeHeaders([[':path', '/aaaaaaa']]));
    const bytes = Buffer.alloc(8);
    const coded = bytes.subarray(0, encodeHuffman('/aaaaaaa', bytes, 0));
    expect(decode(decoder, Buffer.of(4, coded.length, ...coded))?.[0]?.value).toBe(
      coded.toString('latin1'),
    );
  });
});

describe('the literal cache', () => {
  it('returns the same field when a literal is repeated', () => {
    const block = encodeIndexedLiteral(['grpc-timeout', '20m']);
    const [first, second] = [1, 2].map(() => decode(createDecoder(4096), block)?.[0]);
    expect(first).toMatchObject({ name: 'grpc-timeout', value: '20m' });
    expect(second).toBe(first);
  });

  it('does not confuse literals whose name is in the dynamic table', () => {
    const byIndex = Buffer.concat([Buffer.of(0x40 | NEWEST), encodeHuffmanString('20m')]);
    for (const name of ['grpc-timeout', 'idempotency-key']) {
      const block = Buffer.concat([encodeIndexedLiteral([name, 'a']), byIndex]);
      expect(decode(createDecoder(4096), block)?.[1]).toMatchObject({ name, value: '20m' });
    }
  });

  it('tells apart values that differ in any one byte', () => {
    const decoder = createDecoder(4096);
    for (let position = 0; position < 100; position += 1) {
      for (const letter of 'ac') {
        const value = letter.padStart(position + 1, 'a').padEnd(100, 'a');
        expect(decode(decoder, encodeHeaders([[':path', value]]))?.[0]?.value).toBe(value);
      }
    }
  });
});

describe('a head builder', () => {
  const toFields = (fields: Fields) => fields.map(([name, value]) => new HeaderField(name, value));
  const usual = toFields(callFields());
  const build = (builder: HeadBuilder, fields: readonly HeaderField[]) => {
    for (const field of fields) builder.add(field);
    return builder.finish();
  };

  it.each([
    ['shares a head between calls with different trace IDs', 'key', true],
    ['does not keep a large head', 'k'.repeat(1000), false],
  ])('%s', (_, key, isShared) => {
    const builder = new HeadBuilder();
    const fields = [...usual, new HeaderField('idempotency-key', key)];
    const [first, second] = [1, 2].map((id) =>
      build(builder, [...fields, new HeaderField('traceparent', buildTraceparent(id))]),
    );
    expect(second?.fields.at(-1)?.value).toBe(key);
    expect(first === second).toBe(isShared);
  });

  it('builds each head as if it were the first', async () => {
    const exposed = new Set(['traceparent']);
    const extras = toFields([
      ['grpc-timeout', '20m'],
      ['idempotency-key', 'k'.repeat(1000)],
      ['traceparent', 'a'],
      ['traceparent', 'b'],
      ['content-length', '7'],
      ['x-ignored', 'a'],
      ['connection', 'close'],
      [':path', '/again'],
    ]);
    const extra = fc.array(fc.constantFrom(...extras), { maxLength: 3 });
    const request = fc.oneof(
      { weight: 4, arbitrary: extra.map((fields) => [...usual, ...fields]) },
      { weight: 1, arbitrary: extra.map((fields) => [...fields, ...usual]) },
      { weight: 1, arbitrary: fc.subarray(usual) },
    );
    await fc.assert(
      fc.property(fc.array(request), (requests) => {
        const builder = new HeadBuilder(exposed);
        for (const fields of requests)
          expect(build(builder, fields)).toEqual(build(new HeadBuilder(exposed), fields));
      }),
    );
  });
});

describe('traced calls', () => {
  it('keep their own timeout and idempotency key', () => {
    const peer = Http2Peer.connected();
    const variants = [
      ['20m', 'a'],
      ['20m', 'a'],
      ['30m', 'a'],
      ['30m', 'b'],
    ] as const;
    const blocks = variants.flatMap(([timeout, key]) => {
      const extra = [
        ['grpc-timeout', timeout],
        ['idempotency-key', key],
      ] as const;
      return encodeTracedBlocks(callFields('/test.Service/Hold', extra)).slice(0, 1);
    });
    peer.send(...encodeCalls(blocks));
    expect(
      peer.held.map(({ deadlineMs, requestId }) => [`${deadlineMs - peer.nowMs}m`, requestId]),
    ).toEqual(variants);
  });

  it('are shed on the fast path, and each is decoded once', () => {
    const overload = new OverloadController({ readIdleMs: () => 0 });
    const peer = Http2Peer.connected({ overload });
    overload.begin(peer.nowMs, 10);
    const blocks = encodeTracedBlocks(
      callFields('/test.Service/Echo', [['x-long', '~'.repeat(70)]]),
    );
    peer.send(...encodeCalls([...blocks, ...blocks]));
    expect(peer.readFrames().filter((line) => line.startsWith('DATA'))).toHaveLength(10);
    expect(overload.shedder.shedCount).toBe(50);
    expect(peer.service.counters.callsStarted).toBe(10);
    expect(peer.counters.headerBlocksDecoded).toBe(60);
  });
});

describe('the fast path', () => {
  function createOverloaded(): OverloadController {
    const overload = new OverloadController({ readIdleMs: () => 0 });
    overload.begin(performance.now());
    return overload;
  }
  const LONG_CALL = call(3, 'x'.repeat(300));

  it.each([
    ['an invalid block', [0xff, 0x70], /^GOAWAY 0 last=0 COMPRESSION_ERROR/],
    ['a malformed request', [0x83], /^RST_STREAM 1 PROTOCOL_ERROR/],
  ])('rejects %s', (_, block, expected) => {
    const peer = Http2Peer.connected({ overload: createOverloaded() });
    peer.send(...encodeCalls([Buffer.from(block)]), LONG_CALL);
    expect(peer.readFrames()[0]).toMatch(expected);
  });

  it('serves no call before SETTINGS', () => {
    const peer = new Http2Peer({ overload: createOverloaded() });
    peer.readFrames();
    peer.send(PREFACE, LONG_CALL);
    expect(peer.readFrames()).toEqual([expect.stringMatching(/^GOAWAY 0 last=0 PROTOCOL_ERROR/)]);
  });
});
