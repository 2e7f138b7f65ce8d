/** Tests calls whose trace headers change the HPACK table every time. */
import { describe, expect, it } from 'vitest';
import { OverloadController } from '../../../src/wire/grpc/overload.ts';
import { HpackDecoder } from '../../../src/wire/http2/hpack/decoder.ts';
import { encodeHeaders } from '../../../src/wire/http2/hpack/encoder.ts';
import { encodeHuffman } from '../../../src/wire/http2/hpack/huffman.ts';
import {
  bodyFrame,
  call,
  callFields,
  END_HEADERS,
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

/** A literal that enters the table and takes its name from the newest entry. */
const SAME_NAME = Buffer.of(0x7e);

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
    expect(readLast(new HpackDecoder(4096, ['traceparent']))).toMatchObject({ value, size: 98 });
    expect(readLast(new HpackDecoder(4096, []))).toMatchObject({ value: '', size: 98 });
  });

  it('reports the same sizes, kinds and errors as a full decoder', () => {
    const text = fc.string({
      unit: fc.constantFrom(...'0af-\u00ff\t\0\r\n'.split('')),
      maxLength: 20,
    });
    const raw = (flag: number) => (bytes: Uint8Array) => Buffer.of(flag | bytes.length, ...bytes);
    const value = fc.oneof(
      text.map(encodeHuffmanString),
      text.map((chars) => raw(0)(Buffer.from(chars, 'latin1'))),
      fc.uint8Array({ maxLength: 6 }).map(raw(0x80)),
      fc.constant(encodeHuffmanString('trailers')),
    );
    const names = fc.constantFrom('x-id', 'te', 'grpc-timeout', ':path', 'Bad');
    fc.assert(
      fc.property(names, fc.array(value, { maxLength: 8 }), (name, values) => {
        const first = encodeIndexedLiteral([name, 'trailers']);
        const blocks = [first, ...values.map((bytes) => Buffer.concat([SAME_NAME, bytes]))];
        const describeAll = (decoder: HpackDecoder) =>
          blocks.map((block) => [
            decode(decoder, block)?.map((field) => ({
              size: field.size,
              kind: field.kind,
              value: name === 'x-id' || field.value,
            })),
            decoder.tableBytes,
          ]);
        expect(describeAll(new HpackDecoder(200, []))).toEqual(describeAll(new HpackDecoder(200)));
      }),
      { numRuns: 500 },
    );
  });

  it('tells similar paths apart', () => {
    const decoder = new HpackDecoder(4096, []);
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
    const overload = new OverloadController(() => 0);
    const peer = Http2Peer.connected({ overload });
    overload.begin(peer.nowMs);
    overload.callsPerTurn = 10;
    const blocks = encodeTracedBlocks(
      callFields('/test.Service/Echo', [['x-long', '~'.repeat(70)]]),
    );
    peer.send(...encodeCalls([...blocks, ...blocks]));
    expect(peer.readFrames().filter((line) => line.startsWith('DATA'))).toHaveLength(10);
    expect(overload.shedCount).toBe(50);
    expect(peer.service.counters.callsStarted).toBe(10);
    expect(peer.counters.headerBlocksDecoded).toBe(60);
  });
});

describe('the fast path', () => {
  function createOverloaded(): OverloadController {
    const overload = new OverloadController(() => 0);
    overload.begin();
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
