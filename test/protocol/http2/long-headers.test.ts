/**
 * Envoy copies its clients' headers into its calls. Such fields may have any length and must not affect other calls on
 * the connection.
 */
import { describe, expect, it } from 'vitest';
import { encodeHeaders } from '../../../src/protocol/http2/hpack/encoder.ts';
import {
  bodyFrame,
  call,
  callFields,
  END_HEADERS,
  frame,
  message,
} from '../../support/clients/http2-frames.ts';
import { Http2Peer } from '../../support/clients/http2-peer.ts';
import { fc } from '../../support/seeded.ts';
import { measureMemoryBytes } from '../memory.ts';

const FRAME_BYTES_MAX = 16_384;
const OK_HEAD = ':status=200 content-type=application/grpc';

/** Splits a header block into HEADERS and CONTINUATION frames. */
function split(id: number, block: Uint8Array, frameBytes = FRAME_BYTES_MAX): Buffer {
  const frames: Buffer[] = [];
  for (let offset = 0; offset < block.length || offset === 0; offset += frameBytes) {
    const type = offset === 0 ? 'HEADERS' : 'CONTINUATION';
    const flags = offset + frameBytes >= block.length ? END_HEADERS : 0;
    frames.push(frame(type, id, flags, block.subarray(offset, offset + frameBytes)));
  }
  return Buffer.concat(frames);
}

/** Encodes a string literal without Huffman coding (RFC 7541, 5.2). */
function text(value: string): Buffer {
  const { length } = value;
  if (length < 127) return Buffer.from([length, ...Buffer.from(value)]);
  const bytes: number[] = [0x7f];
  let rest = length - 127;
  for (; rest >= 128; rest = Math.floor(rest / 128)) bytes.push((rest % 128) | 0x80);
  return Buffer.from([...bytes, rest, ...Buffer.from(value)]);
}

/** Encodes a literal with incremental indexing (RFC 7541, 6.2.1). */
function indexed(name: string, value: string): Buffer {
  return Buffer.concat([Buffer.of(0x40), text(name), text(value)]);
}

/** Encodes a literal without indexing (RFC 7541, 6.2.2). */
function literal(name: string, value: string): Buffer {
  return Buffer.concat([Buffer.of(0), text(name), text(value)]);
}

const BASE = encodeHeaders(callFields());
const LONG = 'tracestate';

describe('a call with a long field', () => {
  it.each([
    ['17 KB, Huffman-coded', 17_000],
    ['60 KB, the default maximum of Envoy', 61_440],
    ['8 MB, the highest maximum of Envoy', 8 * 1024 * 1024],
  ])('of %s is served', (_name, length) => {
    const peer = Http2Peer.connected();
    const block = encodeHeaders(callFields('/test.Service/Echo', [[LONG, 'a'.repeat(length)]]));
    peer.send(split(1, block), bodyFrame(1, message('x')), call(3, 'y'));
    expect(peer.readFrames().filter((line) => line.includes(OK_HEAD))).toHaveLength(2);
    expect(peer.connection.isFinished).toBe(false);
  });

  it('with leading and trailing spaces is served, because Envoy forwards them', () => {
    const peer = Http2Peer.connected();
    peer.send(call(1, 'x', callFields('/test.Service/Echo', [[LONG, ' a=b ']])));
    expect(peer.readFrames()).toHaveLength(3);
  });

  it('keeps the tables in sync: earlier fields are evicted and later ones are added', () => {
    const peer = Http2Peer.connected();
    // Index 62 is the newest field of the table.
    const timeout = indexed('grpc-timeout', '1S');
    const newest = Buffer.concat([BASE, Buffer.of(0x80 | 62)]);
    peer.send(split(1, Buffer.concat([BASE, indexed('a', 'x'.repeat(50_000)), timeout])));
    peer.send(frame('HEADERS', 3, END_HEADERS, newest));
    const [path] = [callFields('/test.Service/Hold')];
    const hold = Buffer.concat([encodeHeaders(path), Buffer.of(0x80 | 62)]);
    peer.send(frame('HEADERS', 5, END_HEADERS, hold), bodyFrame(5, message('')));
    expect(peer.held[0]?.deadlineMs).toBe(2000);
    // The long field empties the table, so the index becomes invalid.
    peer.send(split(7, Buffer.concat([BASE, indexed('a', 'x'.repeat(5000))])));
    peer.send(frame('HEADERS', 9, END_HEADERS, newest));
    expect(peer.readFrames().at(-1)).toContain('COMPRESSION_ERROR invalid header block');
  });

  it('survives the reuse of the read buffer in the middle of a field', () => {
    const peer = Http2Peer.connected();
    const frames = split(1, BASE, BASE.length - 2);
    const firstRead = Buffer.from(frames.subarray(0, BASE.length + 7));
    peer.connection.receive(firstRead, peer.nowMs);
    firstRead.fill(0xff);
    peer.send(frames.subarray(firstRead.length), bodyFrame(1, message('x')));
    expect(peer.readFrames()[0]).toContain(OK_HEAD);
  });

  it('is decoded the same however its block is split', { tags: 'slow' }, async () => {
    const lengths = fc.array(fc.integer({ min: 0, max: 20_000 }), { maxLength: 4 });
    await fc.assert(
      fc.property(lengths, fc.integer({ min: 50, max: 16_384 }), (fieldLengths, frameBytes) => {
        const peer = Http2Peer.connected({ limits: { continuationFramesMax: 10_000 } });
        const long = fieldLengths.flatMap((length, i) => [
          indexed(`f${i}`, 'v'.repeat(length)),
          Buffer.from(encodeHeaders([[`g${i}`, 'v'.repeat(length)]])),
        ]);
        const hold = encodeHeaders(callFields('/test.Service/Hold'));
        const block = Buffer.concat([hold, ...long, indexed('grpc-timeout', '1S')]);
        peer.send(split(1, block, frameBytes), bodyFrame(1, message('')));
        peer.send(frame('HEADERS', 3, END_HEADERS, Buffer.concat([hold, Buffer.of(0x80 | 62)])));
        peer.send(bodyFrame(3, message('')));
        expect(peer.held.map(({ deadlineMs }) => deadlineMs)).toEqual([2000, 2000]);
      }),
      { numRuns: 200 },
    );
  });
});

describe('a call with a field whose name is long', () => {
  it.each([
    ['without indexing', literal('n'.repeat(5000), 'v')],
    ['without indexing, with a long value', literal('n'.repeat(5000), 'v'.repeat(10_000))],
    ['with indexing', indexed('n'.repeat(20_000), 'v')],
  ])('%s fails alone, however its block is split', (_name, field) => {
    const hold = encodeHeaders(callFields('/test.Service/Hold'));
    for (const frameBytes of [FRAME_BYTES_MAX, 1000, 3]) {
      const peer = Http2Peer.connected({ limits: { continuationFramesMax: 10_000 } });
      peer.send(split(1, Buffer.concat([BASE, field, indexed('grpc-timeout', '1S')]), frameBytes));
      expect(peer.readFrames()).toEqual(['RST_STREAM 1 PROTOCOL_ERROR']);
      // The field after the long one is in the table.
      peer.send(frame('HEADERS', 3, END_HEADERS, Buffer.concat([hold, Buffer.of(0x80 | 62)])));
      peer.send(bodyFrame(3, message('')));
      expect(peer.held[0]?.deadlineMs).toBe(2000);
    }
  });
});

describe('a truncated block', () => {
  it.each([
    ['inside a value', indexed('abc', 'defg').subarray(0, 7)],
    ['inside a name', indexed('abc', 'defg').subarray(0, 3)],
    ['inside a skipped name', literal('n'.repeat(5000), 'v').subarray(0, 4000)],
    ['before the value of a skipped name', literal('n'.repeat(5000), 'v').subarray(0, -2)],
    ['inside a skipped value', indexed('a', 'x'.repeat(50_000)).subarray(0, 40_000)],
  ])('that ends %s is a compression error', (_name, rest) => {
    const peer = Http2Peer.connected();
    peer.send(split(1, Buffer.concat([BASE, rest])));
    expect(peer.readFrames().at(-1)).toContain('COMPRESSION_ERROR invalid header block');
  });
});

it('an endless field uses a bounded amount of memory', { tags: 'slow' }, async () => {
  const begin = frame(
    'HEADERS',
    1,
    0,
    Buffer.concat([BASE, indexed('a', 'x'.repeat(4_000_000)).subarray(0, 8000)]),
  );
  const more = frame('CONTINUATION', 1, 0, Buffer.alloc(FRAME_BYTES_MAX, 0x78));
  const open = (): Http2Peer => {
    const peer = Http2Peer.connected();
    peer.send(begin);
    for (let i = 0; i < 200; i++) peer.send(more);
    return peer;
  };
  open();
  const before = await measureMemoryBytes();
  const peers = Array.from({ length: 40 }, open);
  expect(((await measureMemoryBytes()) - before) / peers.length).toBeLessThan(64 * 1024);
  expect(peers.some(({ connection }) => connection.isFinished)).toBe(false);
});
