import { describe, expect, it } from 'vitest';
import { encodeHeaders } from '../../../src/protocol/http2/hpack/encoder.ts';
import {
  ACK,
  bodyFrame,
  call,
  callFields,
  END_HEADERS,
  END_STREAM,
  frame,
  headers,
  message,
  PADDED,
  PREFACE,
  PRIORITY,
  settings,
  uint32,
  windowUpdate,
} from '../../support/clients/http2-frames.ts';
import { Http2Peer } from '../../support/clients/http2-peer.ts';
import { formatResponse, OK_HEAD } from '../frame-lines.ts';

describe('a connection', () => {
  it('starts with SETTINGS and WINDOW_UPDATE, and acknowledges the settings of its peer', () => {
    const peer = new Http2Peer();
    expect(peer.readFrames()).toEqual(['SETTINGS 0 3=1000 6=16777216', 'WINDOW_UPDATE 0 16711681']);
    peer.send(PREFACE, settings([4, 100_000]));
    expect(peer.readFrames()).toEqual(['SETTINGS 0 ACK']);
  });

  it('sends the settings that differ from the protocol defaults', () => {
    const limits = { hpackTableBytesMax: 0, streamWindowBytes: 131_072, connectionWindowBytes: 0 };
    const peer = new Http2Peer({ limits });
    expect(peer.readFrames()).toEqual(['SETTINGS 0 3=1000 6=16777216 1=0 4=131072']);
  });

  it('responds to a call with three frames', () => {
    const peer = Http2Peer.connected();
    peer.send(call(1, 'hello'));
    expect(peer.readFrames()).toEqual(formatResponse(1, 'hello'));
    expect(peer.connection.callCount).toBe(0);
  });

  it('responds in the order in which the handlers finish', () => {
    const peer = Http2Peer.connected();
    const fields = callFields('/test.Service/Hold');
    peer.send(call(1, 'a', fields), call(3, 'b', fields));
    expect(peer.readFrames()).toEqual([]);
    expect(peer.connection.callCount).toBe(2);
    peer.held[1]?.reply(Buffer.from('second'));
    peer.held[0]?.reply(Buffer.from('first'));
    expect(peer.readFrames()).toEqual([
      ...formatResponse(3, 'second'),
      ...formatResponse(1, 'first'),
    ]);
  });

  it('reads a repeated header block without decoding it', () => {
    const peer = Http2Peer.connected();
    for (let id = 1; id < 20; id += 2) peer.send(call(id, 'x'));
    expect(peer.counters.headerBlocksDecoded).toBe(1);
    expect(peer.counters.streamsOpened).toBe(10);
  });

  it('decodes a repeated block again after the dynamic table changes', () => {
    const peer = Http2Peer.connected();
    // `block` references a dynamic table index whose meaning the second insertion changes.
    const insert = (name: string, value: string): Buffer =>
      Buffer.from([0x40, name.length, ...Buffer.from(name), value.length, ...Buffer.from(value)]);
    const base = encodeHeaders(callFields('/test.Service/Hold'));
    const block = Buffer.concat([base, Buffer.from([0xbe])]);
    const send = (id: number, bytes: Buffer): void =>
      peer.send(frame('HEADERS', id, END_HEADERS, bytes), bodyFrame(id, message('')));
    send(1, Buffer.concat([base, insert('grpc-x', '1')]));
    send(3, block);
    send(5, Buffer.concat([base, insert('grpc-timeout', '5S')]));
    send(7, block);
    expect(peer.held.map((held) => held.deadlineMs)).toEqual([0, 0, 6000, 6000]);
  });

  it('reads a request with padding and priority that arrives byte by byte', () => {
    const peer = new Http2Peer();
    peer.readFrames();
    const block = encodeHeaders(callFields());
    const priority = [0, 0, 0, 0, 16];
    const payload = [3, ...priority, ...block, 0, 0, 0];
    const padded = frame('HEADERS', 1, END_HEADERS | PADDED | PRIORITY, payload);
    const body = frame('DATA', 1, END_STREAM | PADDED, [2, ...message('hi'), 0, 0]);
    peer.sendBytewise(PREFACE, settings(), padded, body);
    expect(peer.readFrames()).toEqual(['SETTINGS 0 ACK', ...formatResponse(1, 'hi')]);
  });

  it('assembles a header block from CONTINUATION frames', () => {
    const peer = Http2Peer.connected();
    const block = encodeHeaders(callFields());
    peer.send(
      frame('HEADERS', 1, END_STREAM, block.subarray(0, 5)),
      frame('CONTINUATION', 1, 0, block.subarray(5, 9)),
      frame('CONTINUATION', 1, END_HEADERS, block.subarray(9)),
    );
    expect(peer.readFrames()).toEqual([
      `HEADERS 1 ${OK_HEAD} grpc-status=13 grpc-message=the request contains no message END`,
    ]);
  });

  it('treats request trailers as the end of the request', () => {
    const peer = Http2Peer.connected();
    peer.send(headers(1, callFields()), bodyFrame(1, message('hi'), 0));
    peer.send(headers(1, [['x', 'y']], END_HEADERS | END_STREAM));
    expect(peer.readFrames()).toEqual(formatResponse(1, 'hi'));
  });

  it('starts the next block with a size update to 0 if the peer sets a table size', () => {
    const peer = Http2Peer.connected();
    peer.send(settings([1, 0]), call(1, 'a'), call(3, 'b'));
    const [ack, first, ...rest] = peer.readFrames();
    expect([ack, first]).toEqual(['SETTINGS 0 ACK', `HEADERS 1 size=0 ${OK_HEAD}`]);
    expect(rest.slice(2)).toEqual(formatResponse(3, 'b'));
  });

  it('acknowledges a PING, and ignores unknown frames and settings, GOAWAY and PRIORITY', () => {
    const peer = Http2Peer.connected();
    peer.send(
      frame('PING', 0, 0, Buffer.from('12345678')),
      frame('PING', 0, ACK, Buffer.from('nobodys?')),
      frame('SETTINGS', 0, ACK),
      frame(0x2a, 5, 0xff, [1, 2, 3]),
      frame('GOAWAY', 0, 0, Buffer.alloc(8)),
      frame('PRIORITY', 9, 0, [0, 0, 0, 1, 5]),
      settings([99, 5], [2, 0], [5, 16_777_215]),
    );
    expect(peer.readFrames()).toEqual(['PING 0 ACK 12345678', 'SETTINGS 0 ACK']);
  });

  it('reports a GOAWAY with an error and still finishes open calls', () => {
    const peer = Http2Peer.connected();
    peer.send(call(1, '', callFields('/test.Service/Hold')));
    const goAway = (code: number, text: string): Buffer =>
      frame('GOAWAY', 0, 0, Buffer.concat([uint32(0), uint32(code), Buffer.from(text, 'latin1')]));
    peer.send(
      goAway(0, 'bye'),
      goAway(11, ''),
      goAway(1, `\x1b[2J${'x'.repeat(200)}`),
      goAway(99, 'y'),
    );
    expect(peer.rejections).toEqual([
      'ENHANCE_YOUR_CALM',
      `PROTOCOL_ERROR: \\u001b[2J${'x'.repeat(96)}`,
      'error 99: y',
    ]);
    expect(peer.counters.connectionsAbortedByPeer).toBe(3);
    peer.held[0]?.reply(Buffer.from('a'));
    expect(peer.readFrames()).toEqual(formatResponse(1, 'a'));
  });

  it('discards input after it has finished', () => {
    const peer = Http2Peer.connected();
    peer.connection.abort();
    expect(peer.readFrames()).toEqual(['GOAWAY 0 last=0 NO_ERROR']);
    peer.send(call(1, 'x'));
    peer.connection.abort();
    peer.connection.startShutdown(peer.nowMs);
    peer.connection.onTransportLost();
    peer.tick(1_000_000);
    expect(peer.readFrames()).toEqual([]);
  });
});

describe('flow control of responses', () => {
  it('blocks data that exceeds the stream window, and sends it as the window opens', () => {
    const peer = Http2Peer.connected();
    peer.send(settings([4, 7]), call(1, 'abcdef'));
    expect(peer.readFrames().slice(1)).toEqual([
      `HEADERS 1 ${OK_HEAD}`,
      'DATA 1 "\\u0000\\u0000\\u0000\\u0000\\u0006ab"',
    ]);
    peer.send(windowUpdate(1, 1));
    expect(peer.readFrames()).toEqual(['DATA 1 "c"']);
    peer.send(windowUpdate(1, 100));
    expect(peer.readFrames()).toEqual(['DATA 1 "def"', 'HEADERS 1 grpc-status=0 END']);
  });

  it('adjusts open streams to a new initial window size, even below zero', () => {
    const peer = Http2Peer.connected();
    peer.send(settings([4, 7]), call(1, 'abcdef'), settings([4, 0]));
    peer.readFrames();
    peer.send(windowUpdate(1, 7));
    expect(peer.readFrames()).toEqual([]);
    peer.send(settings([4, 2]));
    expect(peer.readFrames()).toEqual(['SETTINGS 0 ACK', 'DATA 1 "cd"']);
  });

  it('shares the connection window in the order in which streams were blocked', () => {
    const peer = Http2Peer.connected();
    peer.send(settings([4, 100_000]));
    const text = 'x'.repeat(40_000);
    const fields = callFields('/test.Service/Hold');
    peer.send(call(1, '', fields), call(3, '', fields), call(5, '', fields));
    for (const held of peer.held) held.reply(Buffer.from(text));
    const readIds = (): string[] => peer.readFrames().map((line) => line.split(' ', 2).join(' '));
    expect(readIds()).toEqual([
      'SETTINGS 0',
      'HEADERS 1',
      'DATA 1',
      'DATA 1',
      'DATA 1',
      'HEADERS 1',
      'HEADERS 3',
      'DATA 3',
      'DATA 3',
      'HEADERS 5',
    ]);
    peer.send(windowUpdate(0, 100_000));
    expect(readIds()).toEqual(['DATA 3', 'HEADERS 3', 'DATA 5', 'DATA 5', 'DATA 5', 'HEADERS 5']);
  });

  it('blocks even a small response once the connection window is used up', () => {
    const peer = Http2Peer.connected();
    const text = 'x'.repeat(16_000);
    for (let id = 1; id <= 9; id += 2) peer.send(call(id, text));
    const ends = (lines: string[]): string[] => lines.filter((line) => line.endsWith(' END'));
    expect(ends(peer.readFrames())).toHaveLength(4);
    peer.send(windowUpdate(0, 14_489));
    expect(ends(peer.readFrames())).toHaveLength(0);
    peer.send(windowUpdate(0, 1));
    expect(ends(peer.readFrames())).toEqual(['HEADERS 9 grpc-status=0 END']);
  });

  it('buffers the responses of as many calls as may be open', { tags: 'slow' }, () => {
    const peer = Http2Peer.connected();
    peer.send(
      settings([4, 0]),
      ...Array.from({ length: 1000 }, (_, i) => call(2 * i + 1, 'x'.repeat(9000))),
    );
    expect(peer.readFrames().filter((line) => line.startsWith('RST_STREAM'))).toEqual([]);
    expect(peer.connection.blockedBytes).toBe(1000 * 9005);
    expect(peer.connection.countBytesBlockedAtLeast(1000, peer.nowMs + 999)).toBe(0);
    expect(peer.connection.countBytesBlockedAtLeast(1000, peer.nowMs + 1000)).toBe(1000 * 9005);
    peer.send(settings([4, 10_000]), windowUpdate(0, 10_000_000));
    expect(peer.readFrames().filter((line) => line.endsWith(' END'))).toHaveLength(1000);
    expect(peer.connection.blockedBytes).toBe(0);
  });
});

describe('flow control of requests', () => {
  it('replenishes a window when half of it is used', () => {
    const peer = Http2Peer.connected({ limits: { connectionWindowBytes: 65_535 } });
    const part = Buffer.alloc(16_384);
    part.set(message(Buffer.alloc(40_000)).subarray(0, 5));
    peer.send(headers(1, callFields('/test.Service/Hold')), bodyFrame(1, part, 0));
    expect(peer.readFrames()).toEqual([]);
    peer.send(bodyFrame(1, Buffer.alloc(16_384), 0));
    expect(peer.readFrames()).toEqual(['WINDOW_UPDATE 0 32768', 'WINDOW_UPDATE 1 32768']);
    peer.send(bodyFrame(1, Buffer.alloc(40_005 - 32_768), END_STREAM));
    expect(peer.held).toHaveLength(1);
  });
});

describe('frames that arrive after the server reset their stream', () => {
  it('are ignored on as many streams as may be open', () => {
    const peer = Http2Peer.connected();
    const ids = Array.from({ length: 1000 }, (_, i) => 2 * i + 1);
    peer.send(...ids.map((id) => headers(id, callFields('/no/where'))));
    peer.readFrames();
    peer.send(...ids.map((id) => headers(id, [['a', 'b']], END_HEADERS | END_STREAM)));
    expect(peer.readFrames()).toEqual([]);
  });

  it('are parsed and ignored', () => {
    const peer = Http2Peer.connected();
    peer.send(headers(1, callFields('/no/where')));
    expect(peer.readFrames().at(-1)).toBe('RST_STREAM 1 NO_ERROR');
    peer.send(bodyFrame(1, message('late'), 0), windowUpdate(1, 0));
    peer.send(headers(1, [['a', 'b']], END_HEADERS | END_STREAM));
    peer.send(frame('RST_STREAM', 1, 0, uint32(8)));
    expect(peer.readFrames()).toEqual([]);
  });
});

describe('graceful shutdown', () => {
  const SHUTDOWN_PING_ACK = frame('PING', 0, ACK, Buffer.from('weir-bye'));

  it('sends GOAWAY twice, and serves calls that were sent before the first one arrived', () => {
    const peer = Http2Peer.connected();
    peer.send(call(1, 'a', callFields('/test.Service/Hold')));
    peer.connection.startShutdown(peer.nowMs);
    peer.connection.startShutdown(peer.nowMs);
    expect(peer.readFrames()).toEqual(['GOAWAY 0 last=2147483647 NO_ERROR', 'PING 0 weir-bye']);
    peer.send(call(3, 'b'), SHUTDOWN_PING_ACK);
    expect(peer.readFrames()).toEqual([...formatResponse(3, 'b'), 'GOAWAY 0 last=3 NO_ERROR']);
    // Streams above the last stream ID are parsed and ignored.
    peer.send(call(5, 'c'), windowUpdate(5, 1), frame('RST_STREAM', 5, 0, uint32(8)));
    expect(peer.readFrames()).toEqual([]);
    expect(peer.connection.isFinished).toBe(false);
    peer.held[0]?.reply(Buffer.from('a'));
    expect(peer.readFrames()).toEqual(formatResponse(1, 'a'));
    expect(peer.connection.isFinished).toBe(true);
  });

  it('finishes immediately if no call is in flight', () => {
    const peer = Http2Peer.connected();
    peer.connection.startShutdown(peer.nowMs);
    expect(peer.connection.isShuttingDown).toBe(true);
    peer.send(SHUTDOWN_PING_ACK);
    expect(peer.readFrames().at(-1)).toBe('GOAWAY 0 last=0 NO_ERROR');
    expect(peer.connection.isFinished).toBe(true);
    expect(peer.counters.connectionsFailed).toBe(0);
  });

  it('sends the final GOAWAY after 1 s if the PING is not acknowledged', () => {
    const peer = Http2Peer.connected();
    peer.connection.startShutdown(peer.nowMs);
    peer.tick(999);
    expect(peer.connection.isFinished).toBe(false);
    peer.tick(1);
    expect(peer.readFrames().at(-1)).toBe('GOAWAY 0 last=0 NO_ERROR');
    expect(peer.connection.isFinished).toBe(true);
  });
});
