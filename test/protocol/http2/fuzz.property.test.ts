/**
 * Sends seeded, mutated frame sequences. The connection must not throw, hang or leak. It must send only complete
 * frames, send nothing after it finishes, and behave the same however the input is split into chunks.
 */
// @module-tag slow
import { gzipSync } from 'node:zlib';
import { describe, expect, it } from 'vitest';
import { encodeHeaders } from '../../../src/protocol/http2/hpack/encoder.ts';
import {
  bodyFrame,
  call,
  callFields,
  END_HEADERS,
  END_STREAM,
  frame,
  headers,
  message,
  PREFACE,
  settings,
  uint32,
  windowUpdate,
} from '../../support/clients/http2-frames.ts';
import { Http2Peer } from '../../support/clients/http2-peer.ts';
import { SEED } from '../../support/seeded.ts';
import {
  computeFuzzTimeoutMs,
  createRandomInt,
  fuzz,
  getFuzzRuns,
  mutateBytes,
  type RandomInt,
} from '../fuzzing.ts';

const RUNS = getFuzzRuns(1000);
const TURNS = 12;
const FRAMES_PER_TURN = 4;

const HOLD = callFields('/test.Service/Hold');
const WATCH = callFields('/test.Service/Watch');
const GZIP = callFields('/test.Service/Echo', [['grpc-encoding', 'gzip']]);
const ZIPPED = gzipSync('hello hello hello hello');
/** Indexed literals, dynamic table references, size updates and Huffman padding. */
const BLOCK_PARTS = [
  Buffer.from([0x40, 1, 0x61, 1, 0x62]),
  Buffer.from([0xbe]),
  Buffer.from([0xbf, 0xc0]),
  Buffer.from([0x20, 0x3f, 0xe1, 0x1f]),
  Buffer.from([0x7e, 0x82, 0xff, 0xff]),
  Buffer.from([0x00, 0x81, 0x1f, 0x01, 0x61]),
];

function randomBlock(pick: RandomInt): Buffer {
  const parts = [encodeHeaders(callFields())];
  for (let remaining = pick(4); remaining > 0; remaining--) {
    const part = BLOCK_PARTS[pick(BLOCK_PARTS.length)] as Buffer;
    if (pick(2) === 0) parts.push(part);
    else parts.unshift(part);
  }
  return Buffer.concat(parts);
}

/** Splits a header block into HEADERS and CONTINUATION, sometimes with a PING in between. */
function splitBlock(id: number, pick: RandomInt): Buffer {
  const block = randomBlock(pick);
  const offset = pick(block.length);
  const between = pick(8) === 0 ? frame('PING', 0, 0, Buffer.alloc(8)) : Buffer.alloc(0);
  return Buffer.concat([
    frame('HEADERS', id, pick(2), block.subarray(0, offset)),
    between,
    frame('CONTINUATION', id, END_HEADERS, block.subarray(offset)),
  ]);
}

function randomFrame(pick: RandomInt): Buffer {
  const id = 2 * pick(8) + 1;
  const choices: (() => Buffer)[] = [
    () => call(id, 'hello'),
    () => call(id, 'hold', HOLD),
    () => call(id, 'watch', WATCH),
    () => Buffer.concat([headers(id, GZIP), bodyFrame(id, message(mutateBytes(ZIPPED, pick), 1))]),
    () => headers(id, pick(2) === 0 ? callFields() : WATCH),
    () => frame('HEADERS', id, END_HEADERS, randomBlock(pick)),
    () => splitBlock(id, pick),
    () => bodyFrame(id, message('x'.repeat(pick(300))), pick(2)),
    () => bodyFrame(id, Buffer.alloc(pick(20)), pick(2)),
    () => headers(id, [['x', 'y']], END_HEADERS | END_STREAM),
    () => frame('RST_STREAM', id, 0, uint32(pick(14))),
    () => windowUpdate(pick(2) * id, pick(3) * pick(0x7fffffff)),
    () => settings([pick(7), pick(2) * pick(0xffffffff)]),
    () => frame('PING', 0, pick(2), Buffer.from('weir-bye')),
    () => frame('HEADERS', id, pick(256), Buffer.from(callFields().flat().join(''))),
    () => frame('CONTINUATION', id, pick(8), Buffer.alloc(pick(30), pick(256))),
    () => frame(pick(12), pick(20), pick(256), Buffer.alloc(pick(40), pick(256))),
    () => frame('GOAWAY', 0, 0, Buffer.alloc(8)),
  ];
  return (choices[pick(choices.length)] as () => Buffer)();
}

interface Turn {
  readonly bytes: Buffer;
  /** The offsets at which the input is split into chunks. */
  readonly cuts: readonly number[];
  readonly respondsToCall: boolean;
  /** The size of a message to send on the newest stream, or -1 for none. */
  readonly streamBytes: number;
  readonly startsShutdown: boolean;
  readonly elapsedMs: number;
}

function randomTurn(pick: RandomInt, mayShutDown: boolean): Turn {
  const frames = Buffer.concat(Array.from({ length: FRAMES_PER_TURN }, () => randomFrame(pick)));
  const bytes = pick(3) === 0 ? mutateBytes(frames, pick) : frames;
  const cuts: number[] = [];
  for (let offset = 0; offset < bytes.length;) cuts.push((offset += 1 + pick(bytes.length)));
  return {
    bytes,
    cuts,
    respondsToCall: pick(3) === 0,
    streamBytes: pick(3) === 0 ? pick(500) : -1,
    startsShutdown: mayShutDown && pick(10) === 0,
    elapsedMs: pick(3000),
  };
}

/** The most that all streams can have queued: 64 messages each, at the stream limit before SETTINGS is acknowledged. */
const OUTPUT_BYTES_MAX = 4 * 5 * 64 * 600;

/** Returns the output of each turn. */
function runSession(turns: readonly Turn[], windowBytes: number, isChunked: boolean): string[] {
  const peer = new Http2Peer({
    limits: { concurrentStreamsMax: 5 },
    assemblyBytesMax: 4000,
  });
  peer.send(PREFACE, settings([4, windowBytes]));
  const outputs: string[] = [];
  for (const turn of turns) {
    const { bytes } = turn;
    let from = 0;
    for (const to of isChunked ? turn.cuts : [bytes.length]) {
      peer.send(bytes.subarray(from, to));
      from = to;
    }
    if (turn.respondsToCall) peer.held.pop()?.reply(Buffer.from('late'));
    if (turn.streamBytes >= 0) peer.watched.at(-1)?.send(Buffer.alloc(turn.streamBytes));
    if (turn.startsShutdown) peer.connection.startShutdown(peer.nowMs);
    peer.tick(turn.elapsedMs);
    expect(peer.output.length).toBeLessThanOrEqual(OUTPUT_BYTES_MAX);
    const wasFinished = peer.connection.isFinished;
    const output = peer.readFrames().join('\n');
    expect(output).not.toContain('undefined');
    outputs.push(output);
    if (wasFinished) break;
  }
  checkEnd(peer);
  return outputs;
}

/** Checks that a closed connection holds no resources. */
function checkEnd(peer: Http2Peer): void {
  peer.connection.onTransportLost();
  peer.output.take();
  for (const held of peer.held) held.fail(14, 'late');
  for (const watched of peer.watched) watched.end(0, '');
  peer.send(PREFACE);
  peer.tick(1e6);
  expect(peer.output.length).toBe(0);
  expect(peer.connection.callCount).toBe(0);
  expect(peer.service.assembly.bytes).toBe(0);
  expect(peer.counters.streamsClosed).toBe(peer.counters.streamsOpened);
}

function fuzzSession(seed: number): void {
  const pick = createRandomInt(seed);
  const windowBytes = pick(2) === 0 ? pick(40) : 65_535;
  // During shutdown, the connection finishes after any chunk that leaves no calls, so chunking affects the result.
  const mayShutDown = pick(4) === 0;
  const turns = Array.from({ length: TURNS }, () => randomTurn(pick, mayShutDown));
  const chunked = runSession(turns, windowBytes, true);
  if (!mayShutDown) expect(runSession(turns, windowBytes, false)).toEqual(chunked);
}

describe('a connection that receives mutated frames', () => {
  it(
    `keeps its invariants in ${RUNS} sessions from seed ${SEED}`,
    () => fuzz('conversation', RUNS, fuzzSession),
    computeFuzzTimeoutMs(RUNS),
  );
});
