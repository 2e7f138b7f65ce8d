/** Tests each limit that stops a hostile peer. */
import { describe, expect, it } from 'vitest';
import { encodeHeaders } from '../../../src/protocol/http2/hpack/encoder.ts';
import {
  bodyFrame,
  call,
  callFields,
  END_HEADERS,
  frame,
  headers,
  message,
  PADDED,
  PREFACE,
  settings,
  uint32,
  windowUpdate,
} from '../../support/clients/http2-frames.ts';
import { Http2Peer } from '../../support/clients/http2-peer.ts';
import { expectTiming } from '../../support/timing.ts';

const CANCEL = uint32(8);
const PING = frame('PING', 0, 0, Buffer.alloc(8));
const HOLD = callFields('/test.Service/Hold');

function times(count: number, make: (i: number) => Uint8Array): Uint8Array[] {
  return Array.from({ length: count }, (_, i) => make(i));
}

/** The counter of the connections that each limit has closed. */
const FLOOD_COUNTERS = {
  resetsPerSecondMax: 'resetFloods',
  pingsPerSecondMax: 'pingFloods',
  settingsPerSecondMax: 'settingsFloods',
  emptyDataPerSecondMax: 'emptyDataFloods',
  windowUpdatesPerSecondMax: 'windowUpdateFloods',
  noOpFramesPerSecondMax: 'noOpFrameFloods',
} as const;
const OPEN = headers(1, HOLD);
const EMPTY_DATA = bodyFrame(1, Buffer.alloc(0), 0);

type Limit = keyof typeof FLOOD_COUNTERS;

describe.each<[name: string, limit: Limit, flood: (i: number) => Buffer, opening?: Buffer[]]>([
  [
    'calls opened and reset (rapid reset)',
    'resetsPerSecondMax',
    (i) => Buffer.concat([headers(2 * i + 1, HOLD), frame('RST_STREAM', 2 * i + 1, 0, CANCEL)]),
  ],
  [
    'provoked server resets',
    'resetsPerSecondMax',
    (i) => Buffer.concat([headers(2 * i + 1, HOLD), windowUpdate(2 * i + 1, 0)]),
  ],
  ['malformed requests', 'resetsPerSecondMax', (i) => headers(2 * i + 1, [['Bad', '']])],
  ['PING', 'pingsPerSecondMax', () => PING],
  ['SETTINGS', 'settingsPerSecondMax', () => settings([4, 70_000])],
  ['empty DATA', 'emptyDataPerSecondMax', () => EMPTY_DATA, [OPEN]],
  [
    'empty DATA, on a stream that the server has reset',
    'emptyDataPerSecondMax',
    () => EMPTY_DATA,
    [headers(1, callFields('/no/where'))],
  ],
  [
    'DATA with only padding',
    'emptyDataPerSecondMax',
    () => frame('DATA', 1, PADDED, [2, 0, 0]),
    [OPEN],
  ],
  ['WINDOW_UPDATE of one byte', 'windowUpdatesPerSecondMax', () => windowUpdate(0, 1)],
  ['PRIORITY', 'noOpFramesPerSecondMax', () => frame('PRIORITY', 1, 0, [0, 0, 0, 3, 0])],
  ['frames of an unknown type', 'noOpFramesPerSecondMax', () => frame(0x77, 0)],
])('a flood of %s', (_name, limit, flood, opening = []) => {
  it('closes the connection above the limit per second', () => {
    // With so few calls, the allowance per call does not affect the result.
    const peer = Http2Peer.connected({ limits: { [limit]: 10 } });
    peer.nowMs += 1000;
    peer.send(...opening, ...times(10, (i) => flood(i)));
    expect(peer.connection.isFinished).toBe(false);
    peer.send(...times(8, (i) => flood(10 + i)));
    expect(peer.readFrames().at(-1)).toMatch(/^GOAWAY 0 last=[0-9]+ ENHANCE_YOUR_CALM/);
    expect(peer.connection.isFinished).toBe(true);
    expect(peer.counters[FLOOD_COUNTERS[limit]]).toBe(1);
  });

  it('is tolerated at the limit per second', () => {
    const peer = Http2Peer.connected({ limits: { [limit]: 10 } });
    peer.send(...opening);
    for (let second = 0; second < 5; second++) {
      peer.nowMs += 1000;
      peer.send(...times(10, (i) => flood(10 * second + i)));
    }
    expect(peer.connection.isFinished).toBe(false);
  });
});

it('allows PING and WINDOW_UPDATE frames in proportion to calls', () => {
  const peer = Http2Peer.connected({
    limits: { pingsPerSecondMax: 0, windowUpdatesPerSecondMax: 0 },
  });
  peer.send(...times(100, (i) => Buffer.concat([call(2 * i + 1, ''), PING, windowUpdate(0, 1)])));
  expect(peer.connection.isFinished).toBe(false);
});

describe('rapid reset', () => {
  it('cannot run more handlers than 4× the stream limit', () => {
    const peer = Http2Peer.connected({ limits: { concurrentStreamsMax: 3 } });
    for (let id = 1; id <= 27; id += 2) {
      peer.send(call(id, '', HOLD), frame('RST_STREAM', id, 0, CANCEL));
    }
    expect(peer.held).toHaveLength(12);
    expect(peer.readFrames()).toEqual([
      'RST_STREAM 25 REFUSED_STREAM',
      'RST_STREAM 27 REFUSED_STREAM',
    ]);
    expect(peer.counters.streamsRefused).toBe(2);
    expect(peer.connection.callCount).toBe(12);
    // A late response is dropped and frees the slot.
    peer.held[0]?.reply(Buffer.from('late'));
    peer.held[0]?.fail(13, 'later');
    peer.held[1]?.fail(13, 'late');
    expect(peer.connection.callCount).toBe(10);
    peer.send(call(29, 'x'));
    expect(peer.readFrames()).toHaveLength(3);
  });

  it('of complete requests is not a flood, because proxies cancel every late call', () => {
    const peer = Http2Peer.connected({ limits: { resetsPerSecondMax: 0 } });
    const late = [HOLD, callFields()].flatMap((fields, offset) =>
      times(200, (i) => {
        const id = 2 * (200 * offset + i) + 1;
        return Buffer.concat([call(id, '', fields), frame('RST_STREAM', id, 0, CANCEL)]);
      }),
    );
    peer.send(...late);
    expect(peer.connection.isFinished).toBe(false);
    expect(peer.counters.streamsReset).toBe(200);
  });
});

describe('excessive header fields', () => {
  it('in many CONTINUATION frames close the connection', () => {
    const peer = Http2Peer.connected();
    peer.send(frame('HEADERS', 1), ...times(8, () => frame('CONTINUATION', 1)));
    expect(peer.connection.isFinished).toBe(false);
    peer.send(frame('CONTINUATION', 1));
    expect(peer.readFrames()).toEqual(['GOAWAY 0 last=0 ENHANCE_YOUR_CALM header block too large']);
    expect(peer.counters.headersTooLarge).toBe(1);
  });

  it('in large CONTINUATION frames close the connection', () => {
    const peer = Http2Peer.connected({ limits: { headerBlockBytesMax: 32_768 } });
    const part = Buffer.alloc(16_384);
    peer.send(frame('HEADERS', 1, 0, part), frame('CONTINUATION', 1, 0, part));
    expect(peer.connection.isFinished).toBe(false);
    peer.send(frame('CONTINUATION', 1, 0, [0]));
    expect(peer.readFrames().at(-1)).toMatch(/ENHANCE_YOUR_CALM/);
  });

  it('by reference (HPACK bomb) are harmless and keep the tables in sync', () => {
    const peer = Http2Peer.connected();
    const large = Buffer.concat([
      Buffer.from([0x40, 1, 0x61, 0x7f, 0xa1, 0x1e]),
      Buffer.alloc(4000, 0x62),
    ]);
    const bomb = Buffer.concat([encodeHeaders(callFields()), large, Buffer.alloc(12_000, 0xbe)]);
    peer.send(frame('HEADERS', 1, END_HEADERS, bomb), bodyFrame(1, message('x')));
    expect(peer.readFrames()).toHaveLength(3);
    peer.send(call(3, 'x'));
    expect(peer.readFrames()).toHaveLength(3);
  });

  it('that control the gRPC call make the request malformed', () => {
    const peer = Http2Peer.connected();
    const fields = times(17, () => encodeHeaders([['grpc-timeout', '1S']]));
    const block = Buffer.concat([encodeHeaders(callFields()), ...fields]);
    peer.send(frame('HEADERS', 1, END_HEADERS, block));
    expect(peer.readFrames()).toEqual(['RST_STREAM 1 PROTOCOL_ERROR']);
    expect(peer.rejections).toEqual(['malformed header fields (RFC 9113, 8.1.1)']);
  });

  it('that replace the table on every call only disable the cache', () => {
    const peer = Http2Peer.connected();
    const base = encodeHeaders(callFields());
    for (let i = 0; i < 200; i++) {
      const block = Buffer.concat([
        Buffer.from([0x20, 0x3f, 0xe1, 0x1f]),
        base,
        Buffer.from([0x40, 1, 0x61, 1, (i & 0x3f) | 0x40]),
      ]);
      peer.send(frame('HEADERS', 2 * i + 1, END_HEADERS, block), bodyFrame(2 * i + 1, message('')));
    }
    expect(peer.counters.headerBlocksDecoded).toBe(200);
    expect(peer.readFrames()).toHaveLength(600);
  });
});

describe('slow peers', () => {
  it.each([
    ['sends no preface', []],
    ['sends half a preface', [PREFACE.subarray(0, 10)]],
    ['sends no settings', [PREFACE]],
  ])('a peer that %s is disconnected', (_name, bytes) => {
    const peer = new Http2Peer();
    peer.readFrames();
    peer.send(...bytes);
    peer.tick(9999);
    expect(peer.connection.isFinished).toBe(false);
    peer.tick(1);
    expect(peer.readFrames()).toEqual([
      'GOAWAY 0 last=0 ENHANCE_YOUR_CALM timed out waiting for a complete frame',
    ]);
    expect(peer.counters.stalls).toBe(1);
  });

  it.each([
    ['a frame header', frame('PING', 0, 0, Buffer.alloc(8)).subarray(0, 4)],
    ['a frame', frame('PING', 0, 0, Buffer.alloc(8)).subarray(0, 12)],
    ['a header block', frame('HEADERS', 1, 0, [0x82])],
  ])('half %s times out and closes the connection', (_name, bytes) => {
    const peer = Http2Peer.connected();
    peer.send(bytes);
    peer.tick(5000);
    expect(peer.connection.isFinished).toBe(false);
    peer.tick(5000);
    expect(peer.readFrames().at(-1)).toMatch(/ENHANCE_YOUR_CALM/);
  });

  it('many frames that span chunks do not count as one slow frame', () => {
    const peer = Http2Peer.connected();
    const bytes = Buffer.concat(times(10, () => PING));
    for (let offset = 0; offset < bytes.length; offset += 17) {
      peer.send(bytes.subarray(Math.max(offset - 3, 0), offset + 14));
      peer.tick(5000);
    }
    expect(peer.connection.isFinished).toBe(false);
  });

  it('an incomplete request is reset without affecting others', () => {
    const peer = Http2Peer.connected();
    peer.send(headers(1, HOLD), bodyFrame(1, message('abc').subarray(0, 6), 0));
    peer.tick(5000);
    peer.send(headers(3, HOLD));
    peer.tick(5000);
    expect(peer.readFrames()).toEqual(['RST_STREAM 1 ENHANCE_YOUR_CALM']);
    expect(peer.connection.callCount).toBe(1);
  });

  it('a blocked response is reset if the peer never opens the window', () => {
    const peer = Http2Peer.connected();
    peer.send(settings([4, 6]), call(1, 'abc'));
    peer.readFrames();
    peer.tick(19_000);
    peer.send(windowUpdate(1, 1));
    peer.tick(19_000);
    expect(peer.readFrames()).toEqual(['DATA 1 "b"']);
    peer.tick(1000);
    expect(peer.readFrames()).toEqual(['RST_STREAM 1 ENHANCE_YOUR_CALM']);
    expect(peer.counters.stalls).toBe(1);
  });

  it('1-byte window updates cost the same however many streams are blocked by their own window', {
    tags: 'slow',
  }, () => {
    const updates = times(3000, () => windowUpdate(0, 1));
    const limits = { windowUpdatesPerSecondMax: updates.length };
    /** Takes the fastest of several runs, because other load can only add time. */
    const measureCostMs = (waiting: number): number => {
      const durationsMs = times(5, () => Uint8Array.of()).map(() => {
        const peer = Http2Peer.connected({ limits });
        peer.send(settings([4, 0]), ...times(waiting, (i) => call(2 * i + 1, 'x')));
        const startMs = performance.now();
        peer.send(...updates);
        const tookMs = performance.now() - startMs;
        expect(peer.connection.callCount).toBe(waiting);
        return tookMs;
      });
      return Math.min(...durationsMs);
    };
    // Scanning all blocked responses would cost 170× as much.
    expectTiming(() => expect(measureCostMs(900)).toBeLessThan(30 * measureCostMs(1)));
  });
});

describe('half-open connections', () => {
  const limits = { keepaliveMs: 1000, keepaliveTimeoutMs: 500 };

  it('are detected by an unacknowledged PING', () => {
    const peer = Http2Peer.connected({ limits });
    peer.tick(999);
    expect(peer.readFrames()).toEqual([]);
    peer.tick(1);
    expect(peer.readFrames()).toEqual(['PING 0 weir-hi?']);
    peer.tick(499);
    expect(peer.connection.isFinished).toBe(false);
    peer.tick(1);
    expect(peer.readFrames()).toEqual([
      'GOAWAY 0 last=0 ENHANCE_YOUR_CALM keepalive PING timed out',
    ]);
  });

  it('count as alive if any frame arrives', () => {
    const peer = Http2Peer.connected({ limits });
    peer.tick(1000);
    peer.send(windowUpdate(0, 1));
    peer.tick(500);
    expect(peer.connection.isFinished).toBe(false);
    peer.readFrames();
    peer.tick(500);
    expect(peer.readFrames()).toEqual(['PING 0 weir-hi?']);
  });

  it('are not probed if keepalive is disabled', () => {
    const peer = Http2Peer.connected({ limits: { keepaliveMs: 0 } });
    peer.tick(1e9);
    expect(peer.readFrames()).toEqual([]);
  });

  it('abort their calls when the transport is lost', () => {
    const peer = Http2Peer.connected();
    peer.send(call(1, '', HOLD), call(3, '', callFields('/test.Service/Watch')));
    let closed = 0;
    peer.watched[0]?.onClose(() => closed++);
    peer.connection.onTransportLost();
    expect(closed).toBe(1);
    peer.held[0]?.reply(Buffer.from('x'));
    peer.watched[0]?.send(Buffer.from('x'));
    expect(peer.readFrames()).toEqual([]);
    expect(peer.connection.callCount).toBe(0);
  });
});
