/** Checks how much input a connection retains, whatever the peer sends. */
import { expect, it } from 'vitest';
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
import { measureMemoryBytes } from '../memory.ts';

const PEERS = 16;
const TURNS = 64;
/** The size of a socket read. */
const CHUNK_BYTES = 65_536;
/** Covers 10 KiB for ordinary calls, 13 KiB for a full table, and 16 cached heads of 30 fields each. */
const CONNECTION_BYTES_MAX = 64 * 1024;
const BASE = encodeHeaders(callFields());

const letter = (i: number): number => 0x61 + (i % 26);

/** Fills the table with short fields that differ in each turn. */
function refill(turn: number): Buffer {
  const fields = Array.from({ length: 110 }, (_, i) => {
    const name = [0x61, letter(turn), letter(i)];
    return Buffer.from([0x40, 3, ...name, 2, letter(i), letter(turn >> 2)]);
  });
  return Buffer.concat([BASE, ...fields]);
}

/** References a different number of table fields in each turn. */
function referenceFields(turn: number, count: number): Buffer {
  const fields = Array.from({ length: count + (turn % 16) }, (_, i) => 0x80 | (62 + (i % 60)));
  return Buffer.concat([BASE, Buffer.from(fields)]);
}

/** Encodes fields without indexing. */
function literals(turn: number, count: number): Buffer {
  const fields = Array.from({ length: count + (turn % 16) }, (_, i) =>
    Buffer.from([0, 1, letter(turn), 1, letter(i)]),
  );
  return Buffer.concat([BASE, ...fields]);
}

/** Encodes a request for an unknown method whose long path is in the table. */
function unknownPath(turn: number): Buffer {
  const length = 2000;
  // The first turn adds `:path` to the table (RFC 7541, 6.2.1), and later turns reference it.
  const path = turn === 0 ? Buffer.alloc(length + 4, 0xff) : Buffer.of(0x80 | 62);
  if (turn === 0) path.set([0x44, 0x7f, ((length - 127) & 0x7f) | 0x80, (length - 127) >> 7]);
  const fields = callFields('', [['unique', `${turn}`.repeat(turn % 16)]]);
  const others = fields.filter(([name]) => name !== ':path');
  const [first, ...rest] = others.map((field) => encodeHeaders([field]));
  return Buffer.concat([first as Uint8Array, path, ...rest]);
}

/** Sends each block as a call, and returns the peer. */
function sendBlocks(blocks: readonly Uint8Array[]): Http2Peer {
  const peer = Http2Peer.connected();
  for (const [index, block] of blocks.entries()) {
    const id = 2 * index + 1;
    peer.send(frame('HEADERS', id, END_HEADERS, block), bodyFrame(id, message('')));
    peer.readFrames();
  }
  return peer;
}

/** Returns the average memory per peer. */
async function measureBytesPerPeer(open: () => Http2Peer): Promise<number> {
  const before = await measureMemoryBytes();
  const peers = Array.from({ length: PEERS }, open);
  const bytes = ((await measureMemoryBytes()) - before) / PEERS;
  expect(peers.some(({ connection }) => connection.isFinished)).toBe(false);
  return bytes;
}

it.each<[string, (turn: number) => Buffer[]]>([
  ['after each change of the table', (turn) => [refill(turn), referenceFields(turn, 10)]],
  ['with very many fields', (turn) => [refill(0), referenceFields(turn, 100)]],
  ['with literal fields', (turn) => [literals(turn, 80)]],
  ['with responses that quote the request', (turn) => [unknownPath(turn)]],
  ['with a few literal fields', (turn) => [literals(turn, 14)]],
])(
  'repeated header blocks use less than 64 KiB per connection: %s',
  async (_name, createBlocks) => {
    const blocks = Array.from({ length: TURNS }, (_, turn) => createBlocks(turn)).flat();
    // The first run compiles the code.
    sendBlocks(blocks);
    expect(await measureBytesPerPeer(() => sendBlocks(blocks))).toBeLessThan(CONNECTION_BYTES_MAX);
  },
);

it.each([
  ['that ends with fields never seen before', 0],
  ['that ends inside a frame', 5],
])('a chunk %s is not retained', async (_name, nextFrameBytes) => {
  const fields = callFields('/test.Service/Echo', [['unique', 'value']]);
  const calls = Buffer.concat([call(1, 'x'.repeat(16_000)), call(3, 'x', fields)]);
  const chunk = Buffer.concat([calls, call(5, 'x').subarray(0, nextFrameBytes)]);
  const open = (): Http2Peer => {
    const peer = Http2Peer.connected();
    // Like a socket, allocates a separate buffer for the chunk, larger than its content.
    const memory = new Uint8Array(CHUNK_BYTES);
    memory.set(chunk);
    peer.connection.receive(memory.subarray(0, chunk.length), peer.nowMs);
    peer.readFrames();
    return peer;
  };
  open();
  expect(await measureBytesPerPeer(open)).toBeLessThan(CHUNK_BYTES / 2);
});
