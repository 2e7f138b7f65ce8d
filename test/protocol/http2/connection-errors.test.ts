/** A test for each error that RFC 9113 names, by error code and section. */
import { describe, expect, it } from 'vitest';
import {
  ACK,
  bodyFrame,
  call,
  callFields,
  END_HEADERS,
  END_STREAM,
  type Fields,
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
import { formatResponse } from '../frame-lines.ts';

const GET: Fields = [
  [':method', 'GET'],
  [':scheme', 'http'],
  [':path', '/'],
];
const BROKEN_BLOCK = frame('HEADERS', 1, END_HEADERS | END_STREAM, [0x80]);
const OPEN = headers(1, callFields());
/** A call whose handler has not responded. */
const HELD = call(1, '', callFields('/test.Service/Hold'));

type FramesByCode = Record<string, [name: string, frames: Buffer[]][]>;

const listCases = (errors: FramesByCode) =>
  Object.entries(errors).flatMap(([code, rows]) => rows.map((row) => [...row, code] as const));

const CONNECTION_ERRORS: FramesByCode = {
  FRAME_SIZE_ERROR: [
    ['4.2 a frame too large', [frame('DATA', 1, 0, Buffer.alloc(16_385))]],
    ['6.2 HEADERS shorter than its priority', [frame('HEADERS', 1, PRIORITY, [0, 0])]],
    ['6.3 PRIORITY with an invalid length on an idle stream', [frame('PRIORITY', 1, 0, [0])]],
    ['6.4 RST_STREAM with an invalid length', [OPEN, frame('RST_STREAM', 1, 0, [0])]],
    ['6.5 SETTINGS with an invalid length', [frame('SETTINGS', 0, 0, [1])]],
    ['6.5 an acknowledgement with settings', [frame('SETTINGS', 0, ACK, Buffer.alloc(6))]],
    ['6.7 PING with an invalid length', [frame('PING', 0, 0, [0])]],
    ['6.8 GOAWAY with an invalid length', [frame('GOAWAY', 0)]],
    ['6.9 WINDOW_UPDATE with an invalid length', [frame('WINDOW_UPDATE', 0)]],
  ],
  COMPRESSION_ERROR: [
    ['4.3 a block that cannot be decoded', [BROKEN_BLOCK]],
    ['4.3 trailers that cannot be decoded', [OPEN, BROKEN_BLOCK]],
  ],
  PROTOCOL_ERROR: [
    ['5.1 DATA on an idle stream', [bodyFrame(1, Buffer.alloc(1))]],
    ['6.4 RST_STREAM on an idle stream', [frame('RST_STREAM', 1, 0, uint32(0))]],
    ['5.1 WINDOW_UPDATE on an idle stream', [windowUpdate(1, 1)]],
    ['5.1.1 HEADERS on an even stream', [headers(2, GET)]],
    ['5.1.1 HEADERS on stream 0', [headers(0, GET)]],
    ['5.1 HEADERS on a stream below the last', [call(5, ''), headers(3, GET)]],
    ['6.1 DATA on stream 0', [bodyFrame(0, Buffer.alloc(1))]],
    ['6.1 padding longer than DATA', [OPEN, frame('DATA', 1, PADDED, [2, 0])]],
    ['6.1 padding without its length', [OPEN, frame('DATA', 1, PADDED)]],
    ['6.1 padding longer than HEADERS', [frame('HEADERS', 1, PADDED, [9, 0x82])]],
    [
      '5.3.1 HEADERS that depends on itself',
      [frame('HEADERS', 1, PRIORITY | END_HEADERS, [0, 0, 0, 1, 0])],
    ],
    [
      '6.10 a block interrupted by another frame',
      [frame('HEADERS', 1, 0), frame('PING', 0, 0, Buffer.alloc(8))],
    ],
    [
      '6.10 a block continued on another stream',
      [frame('HEADERS', 1, 0), frame('CONTINUATION', 3)],
    ],
    ['6.10 CONTINUATION without a block', [frame('CONTINUATION', 1)]],
    ['6.3 PRIORITY on stream 0', [frame('PRIORITY', 0, 0, Buffer.alloc(5))]],
    ['6.4 RST_STREAM on stream 0', [frame('RST_STREAM', 0, 0, uint32(0))]],
    ['6.5 SETTINGS on a stream', [frame('SETTINGS', 1)]],
    ['6.5.2 ENABLE_PUSH above 1', [settings([2, 2], [4, 5])]],
    ['6.5.2 MAX_FRAME_SIZE too small', [settings([5, 16_383])]],
    ['6.5.2 MAX_FRAME_SIZE too large', [settings([5, 16_777_216])]],
    ['8.4 PUSH_PROMISE', [frame('PUSH_PROMISE', 1)]],
    ['6.7 PING on a stream', [frame('PING', 1, 0, Buffer.alloc(8))]],
    ['6.8 GOAWAY on a stream', [frame('GOAWAY', 1, 0, Buffer.alloc(8))]],
    ['6.9 WINDOW_UPDATE with an increment of 0', [windowUpdate(0, 0)]],
  ],
  STREAM_CLOSED: [
    ['5.1 HEADERS on a complete stream', [call(1, ''), OPEN]],
    [
      '5.1 HEADERS on a stream that the peer reset',
      [OPEN, frame('RST_STREAM', 1, 0, uint32(8)), OPEN],
    ],
  ],
  FLOW_CONTROL_ERROR: [
    ['6.5.2 INITIAL_WINDOW_SIZE too large', [settings([4, 0x8000_0000])]],
    ['6.9.1 a connection window above 2^31 - 1', [windowUpdate(0, 0x7fff_ffff)]],
    [
      '6.9.1 a setting that lifts a stream window above 2^31 - 1',
      [OPEN, windowUpdate(1, 1000), settings([4, 0x7fff_ffff])],
    ],
  ],
};

describe('a connection error', () => {
  it.each(listCases(CONNECTION_ERRORS))('%s', (name, frames, code) => {
    const peer = Http2Peer.connected();
    peer.send(...frames);
    const last = peer.readFrames().at(-1);
    expect(last).toMatch(new RegExp(`^GOAWAY 0 last=[0-9]+ ${code} .`));
    expect(last).toContain(`, ${name.split(' ', 1)[0]})`);
    expect(peer.connection.isFinished).toBe(true);
    expect(peer.connection.callCount).toBe(peer.held.length);
    expect(peer.counters.connectionsFailed).toBe(1);
  });

  it.each([
    ['a preface of another protocol', [Buffer.from('GET / HTTP/1.1\r\n\r\n')]],
    ['a first frame that is not SETTINGS', [PREFACE, frame('PING', 0, 0, Buffer.alloc(8))]],
  ])('3.4 %s', (_name, bytes) => {
    const peer = new Http2Peer();
    peer.send(...bytes);
    expect(peer.readFrames().at(-1)).toMatch(/^GOAWAY 0 last=0 PROTOCOL_ERROR/);
  });
});

const STREAM_ERRORS: FramesByCode = {
  STREAM_CLOSED: [
    ['5.1 DATA after the end of the request', [HELD, bodyFrame(1, Buffer.alloc(1))]],
    ['5.1 HEADERS after the end of the request', [HELD, OPEN]],
    ['5.1 DATA on a complete stream', [call(1, ''), bodyFrame(1, Buffer.alloc(1))]],
  ],
  FRAME_SIZE_ERROR: [['6.3 PRIORITY with an invalid length', [OPEN, frame('PRIORITY', 1, 0, [0])]]],
  PROTOCOL_ERROR: [
    ['6.3 PRIORITY on itself', [OPEN, frame('PRIORITY', 1, 0, [0, 0, 0, 1, 0])]],
    ['6.9 WINDOW_UPDATE with an increment of 0', [OPEN, windowUpdate(1, 0)]],
    ['8.1 trailers that do not end the request', [OPEN, headers(1, [['a', 'b']])]],
    ['8.1 trailers with a pseudo-header', [OPEN, headers(1, GET, END_HEADERS | END_STREAM)]],
    [
      '8.1.1 a body longer than content-length',
      [headers(1, [...callFields(), ['content-length', '1']]), bodyFrame(1, message(''))],
    ],
    [
      '8.1.1 a body shorter than content-length',
      [headers(1, [...callFields(), ['content-length', '9']]), bodyFrame(1, message(''))],
    ],
    [
      '8.1.1 trailers before content-length',
      [
        headers(1, [...callFields(), ['content-length', '9']]),
        headers(1, [['a', 'b']], END_HEADERS | END_STREAM),
      ],
    ],
    [
      '8.1.1 no body for content-length',
      [headers(1, [...callFields(), ['content-length', '9']], END_HEADERS | END_STREAM)],
    ],
    ['8.1.1 an invalid content-length', [headers(1, [...callFields(), ['content-length', '+1']])]],
    [
      '8.1.1 conflicting content-length values',
      [headers(1, [...callFields(), ['content-length', '1'], ['content-length', '2']])],
    ],
    ['8.1.1 a malformed field', [headers(1, [...callFields(), ['Upper', 'x']])]],
    ['8.1.1 a pseudo-header twice', [headers(1, [[':path', '/'], ...GET])]],
    ['8.1.1 a pseudo-header after a field', [headers(1, [['a', 'b'], ...GET])]],
    ['8.1.1 a pseudo-header missing', [headers(1, GET.slice(1))]],
  ],
  FLOW_CONTROL_ERROR: [
    ['6.9.1 a stream window above 2^31 - 1', [OPEN, windowUpdate(1, 0x7fff_ffff)]],
  ],
};

describe('a stream error', () => {
  it.each(listCases(STREAM_ERRORS))('%s', (name, frames, code) => {
    const peer = Http2Peer.connected();
    peer.send(...frames);
    expect(peer.readFrames()).toContain(`RST_STREAM 1 ${code}`);
    expect(peer.rejections[0]).toContain(`, ${name.split(' ', 1)[0]})`);
    // The connection and its other streams are unaffected.
    peer.send(call(9, 'still'));
    expect(peer.readFrames()).toEqual(formatResponse(9, 'still'));
  });

  it("6.9 more DATA than the stream's window", () => {
    const peer = Http2Peer.connected({ limits: { streamWindowBytes: 10 } });
    peer.send(headers(1, callFields()), bodyFrame(1, Buffer.alloc(11), 0));
    expect(peer.readFrames()).toEqual(['RST_STREAM 1 FLOW_CONTROL_ERROR']);
  });
});
