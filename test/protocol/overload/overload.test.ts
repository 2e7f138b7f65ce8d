/** Tests load shedding on an in-memory connection, with the frames that real clients send. */
import { describe, expect, it } from 'vitest';
import {
  OverloadController,
  type OverloadOptions,
} from '../../../src/protocol/overload/overload-controller.ts';
import {
  ACK,
  bodyFrame,
  call,
  callFields,
  frame,
  headers,
  message,
  PREFACE,
  settings,
} from '../../support/clients/http2-frames.ts';
import { Http2Peer, type PeerOptions } from '../../support/clients/http2-peer.ts';

const SHED_STATUS = /grpc-status=8/;
const TURN = { elapsedMs: 1, waitMs: 1, serviceMs: 0 };
/** A request with one descriptor, which is a refund or has a cost of 5. */
const REFUND = '\u0012\u0002\u0020\u0001';
const COST = '\u0012\u0004\u001a\u0002\u0008\u0005';

/** Encodes two-frame calls on consecutive client streams. */
function calls(count: number, from = 1, text = 'a', timeout = ''): Buffer {
  const fields = buildFields(timeout);
  return Buffer.concat(Array.from({ length: count }, (_, i) => call(from + 2 * i, text, fields)));
}

/** Returns the payload length of each frame. */
function readFrameLengths(bytes: Uint8Array): number[] {
  const lengths: number[] = [];
  for (let offset = 0; offset < bytes.length; offset += 9 + (lengths.at(-1) ?? 0)) {
    lengths.push(Buffer.from(bytes).readUIntBE(offset, 3));
  }
  return lengths;
}

/** Counts the served and the shed calls. */
function countOutcomes(lines: readonly string[]): { served: number; shed: number } {
  return {
    served: lines.filter((line) => line.startsWith('DATA')).length,
    shed: lines.filter((line) => SHED_STATUS.test(line)).length,
  };
}

function buildFields(timeout: string): ReturnType<typeof callFields> {
  return callFields('/test.Service/Echo', timeout === '' ? [] : [['grpc-timeout', timeout]]);
}

/** Creates a peer of an overloaded server with the given quota per turn. */
function createOverloadedPeer(
  quota: number,
  { timeout = '', ...options }: PeerOptions & Partial<OverloadOptions> & { timeout?: string } = {},
): { peer: Http2Peer; overload: OverloadController } {
  const overload = new OverloadController({ readIdleMs: () => 0, ...options });
  const peer = Http2Peer.connected({ overload, ...options });
  // The first call puts its header block in the cache, which the fast path needs.
  peer.send(call(1, 'first', buildFields(timeout)));
  peer.readFrames();
  overload.begin(peer.nowMs, quota);
  return { peer, overload };
}

/** Caches a response to the request `again`, and returns a function that ends the turn and counts the hits. */
function cacheResponse({ shedder }: OverloadController, response = 'no'): () => number {
  let counted = 0;
  const policy = { ttlMs: 1000, onReused: (times: number) => (counted += times) };
  shedder.applyRepeatPolicy(Buffer.from('again'), Buffer.from(response), policy);
  return () => {
    shedder.endTurn(TURN);
    return counted;
  };
}

describe('without overload', () => {
  it('serves all calls', () => {
    const peer = Http2Peer.connected({ overload: new OverloadController() });
    peer.send(calls(100));
    expect(countOutcomes(peer.readFrames())).toEqual({ served: 100, shed: 0 });
  });
});

describe('during overload', () => {
  it('serves a quota of calls per connection and turn, and sheds the rest immediately', async () => {
    const { peer, overload } = createOverloadedPeer(10);
    peer.send(calls(100, 3));
    expect(countOutcomes(peer.readFrames())).toEqual({ served: 10, shed: 90 });
    expect(overload.shedder.shedCount).toBe(90);
    await new Promise(setImmediate);
    expect(peer.connection.callCount).toBe(0);
    peer.send(calls(5, 203));
    expect(countOutcomes(peer.readFrames())).toEqual({ served: 5, shed: 0 });
  });

  it('applies the same quota however the input is fragmented', () => {
    const { peer } = createOverloadedPeer(3);
    peer.sendBytewise(calls(10, 3));
    expect(countOutcomes(peer.readFrames())).toEqual({ served: 3, shed: 7 });
  });

  it('handles fragmented and invalid calls on the normal path', () => {
    const { peer } = createOverloadedPeer(0);
    peer.send(headers(3, callFields()), bodyFrame(3, message('ab').subarray(0, 3), 0));
    peer.send(bodyFrame(3, message('ab').subarray(3)));
    peer.send(call(5, 'x', callFields('/test.Service/Nothing')));
    peer.send(calls(1, 7));
    const lines = peer.readFrames();
    expect(lines.filter((line) => line.startsWith('HEADERS 3')).join()).not.toMatch(/status=12/);
    expect(lines.find((line) => line.startsWith('HEADERS 5'))).toMatch(/grpc-status=12/);
    expect(lines.find((line) => line.startsWith('HEADERS 7'))).toMatch(SHED_STATUS);
  });

  it('serves a quiet connection whatever the others send', () => {
    const { peer, overload } = createOverloadedPeer(4);
    const quiet = Http2Peer.connected({ overload });
    quiet.send(call(1, 'first'));
    quiet.readFrames();
    peer.send(calls(100, 3));
    quiet.send(calls(2, 3));
    expect(countOutcomes(quiet.readFrames())).toEqual({ served: 2, shed: 0 });
  });

  it.each([
    ['a refund', REFUND, false, 3],
    ['the mode CONSUME', '\u0012\u0000\u0020\u0003', false, 3],
    ['the mode CHECK', '\u0012\u0000\u0020\u0002', false, 0],
    ['a cost, with costs: reported', COST, true, 3],
    ['a cost, without costs: reported', COST, false, 0],
  ])('beyond the quota, serves this many of 3 calls with %s', (_, text, isReported, served) => {
    const { peer } = createOverloadedPeer(0, { hasReportedRules: () => isReported });
    peer.send(calls(3, 3, text), calls(20, 9, 'x'));
    expect(countOutcomes(peer.readFrames())).toEqual({ served, shed: 23 - served });
  });

  it('serves a repeated request from the cache and counts it', () => {
    const { peer, overload } = createOverloadedPeer(1);
    const countHits = cacheResponse(overload);
    peer.send(calls(50, 3, 'again'), calls(3, 103, 'other'));
    const lines = peer.readFrames();
    expect(lines.filter((line) => line.includes('no"'))).toHaveLength(50);
    expect(lines.filter((line) => line.includes('other"'))).toHaveLength(1);
    expect(countOutcomes(lines)).toEqual({ served: 51, shed: 2 });
    expect(countHits()).toBe(50);
  });

  it.each([
    ['a CHECK', 'a\u0020\u0002', 5],
    ['another request', 'a', 0],
  ])(
    'caches the rejection of %s that waited for the store for this many of 5 repeats',
    (_, text, served) => {
      const { peer } = createOverloadedPeer(1);
      const fields = callFields('/test.Service/Hold');
      peer.send(call(3, text, fields));
      peer.held[0]?.replyWithPolicy?.(Buffer.from('no'), { ttlMs: 1000, onReused: () => {} });
      expect(countOutcomes(peer.readFrames())).toEqual({ served: 1, shed: 0 });
      peer.send(...[5, 7, 9, 11, 13].map((id) => call(id, text, fields)));
      expect(countOutcomes(peer.readFrames())).toEqual({ served, shed: 5 - served });
    },
  );

  it('caches CHECK calls that differ only in the value before their cost', () => {
    const { peer, overload } = createOverloadedPeer(0);
    const texts = ['1000', '2000'].map((value) => `${value}\u001a\u0002\u0008\u0004\u0020\u0002`);
    for (const text of texts)
      overload.shedder.applyRepeatPolicy(Buffer.from(text), Buffer.from('no'), {
        ttlMs: 1000,
        onReused: () => {},
      });
    peer.send(...texts.map((text, index) => call(3 + 2 * index, text, buildFields(''))));
    expect(countOutcomes(peer.readFrames())).toEqual({ served: 2, shed: 0 });
  });

  it('serves fragmented requests from the cache, even without quota', () => {
    const { peer, overload } = createOverloadedPeer(0);
    const countHits = cacheResponse(overload);
    peer.sendBytewise(calls(5, 3, 'again'));
    expect(countOutcomes(peer.readFrames())).toEqual({ served: 5, shed: 0 });
    expect(countHits()).toBe(5);
  });

  describe('if the queuing delay exceeds half of the timeout', () => {
    /** About ten calls of 100 bytes are exempt from shedding. */
    const texts = [
      ...Array.from({ length: 12 }, () => 'x'.repeat(100)),
      'again',
      'vital',
      REFUND,
      'new',
    ];

    /** Returns the streams that were served and those that received RESOURCE_EXHAUSTED. */
    function sendDelayedCalls(timeout: string, lagMs: number) {
      const { peer, overload } = createOverloadedPeer(100, { timeout, lagMs });
      const countHits = cacheResponse(overload);
      overload.shedder.applyRepeatPolicy(Buffer.from('vital'), Buffer.from('yes'), 'priority');
      peer.send(...texts.map((text, i) => call(3 + 2 * i, text, buildFields(timeout))));
      const counted = countHits();
      const lines = peer.readFrames();
      expect(peer.connection.callCount).toBe(0);
      const findStreamIds = (matches: (line: string) => boolean): string[] =>
        lines.filter(matches).map((line) => line.split(' ')[1] ?? '');
      const served = findStreamIds((line) => line.startsWith('DATA'));
      return {
        served,
        reported: findStreamIds((line) => SHED_STATUS.test(line)),
        shed: overload.shedder.shedCount,
        counted,
      };
    }

    it.each([
      ['fails if its client is still waiting', 11, true],
      ['gets no response if its client has timed out', 20, false],
    ])('a call beyond the first few of a read %s', (_, lagMs, isReported) => {
      const { served, reported, shed, counted } = sendDelayedCalls('20m', lagMs);
      expect(served.slice(-2)).toEqual(['29', '31']);
      expect(served.length).toBeGreaterThan(4);
      expect(served.length + shed).toBe(texts.length);
      expect(shed).toBeGreaterThan(2);
      expect(reported).toHaveLength(isReported ? shed : 0);
      expect(counted).toBe(0);
    });

    it.each(['', '25m', '2S'])('serves all calls that have a longer timeout (%j)', (timeout) => {
      const all = texts.map((_, i) => String(3 + 2 * i));
      expect(sendDelayedCalls(timeout, 11)).toEqual({
        served: all,
        reported: [],
        shed: 0,
        counted: 1,
      });
    });
  });

  it('does not mistake distance for queuing: serves a client 11 ms away with a 20 ms timeout', () => {
    const overload = new OverloadController({ readIdleMs: () => 0 });
    const peer = new Http2Peer({ overload });
    const sendDelayed = (...frames: readonly Buffer[]): string[] => {
      peer.nowMs += 11;
      peer.send(...frames);
      return peer.readFrames();
    };
    peer.readFrames();
    sendDelayed(
      PREFACE,
      settings(),
      frame('SETTINGS', 0, ACK),
      call(1, 'first', buildFields('20m')),
    );
    overload.begin(peer.nowMs);
    let pings = 0;
    for (let from = 3; from < 2000; from += 200) {
      const lines = sendDelayed(calls(100, from, 'x', '20m'));
      expect(countOutcomes(lines)).toEqual({ served: 100, shed: 0 });
      if (!lines.includes('PING 0 weir-lag')) continue;
      pings++;
      sendDelayed(frame('PING', 0, ACK, Buffer.from('weir-lag')));
    }
    expect(pings).toBeGreaterThan(2);
  });

  it('sends no PINGs to a client that makes one call at a time', () => {
    const { peer } = createOverloadedPeer(1000, { timeout: '20m' });
    for (let id = 3; id < 1000; id += 2) {
      peer.nowMs += 5;
      peer.send(call(id, 'x', buildFields('20m')));
    }
    const lines = peer.readFrames();
    expect(countOutcomes(lines)).toEqual({ served: 499, shed: 0 });
    expect(lines.filter((line) => line.startsWith('PING'))).toEqual([]);
  });

  it.each([
    ['together', (peer: Http2Peer, frames: Buffer) => peer.send(frames)],
    ['byte by byte', (peer: Http2Peer, frames: Buffer) => peer.sendBytewise(frames)],
  ])('splits a cached response into frames for calls that arrive %s', (_, send) => {
    const { peer, overload } = createOverloadedPeer(100);
    const text = 'no'.repeat(10_000);
    cacheResponse(overload, text);
    send(peer, calls(2, 3, 'again'));
    const { length } = peer.output;
    const frames = readFrameLengths(peer.output.bytes.subarray(0, length));
    expect(Math.max(...frames)).toBe(16_384);
    const bodies = peer.readFrames().filter((line) => line.startsWith('DATA'));
    const texts = bodies.map((line) => JSON.parse(line.slice(line.indexOf('"'))) as string);
    expect(texts.join('').replaceAll(/[^no]/g, '')).toBe(text.repeat(2));
  });

  it('still closes the connection for an oversized frame', () => {
    const { peer } = createOverloadedPeer(0);
    peer.send(call(3, 'x'.repeat(16_384)));
    expect(peer.readFrames()).toEqual([
      'GOAWAY 0 last=3 FRAME_SIZE_ERROR frame too large (RFC 9113, 4.2)',
    ]);
  });

  it('applies flow control to cached responses', () => {
    const { peer, overload } = createOverloadedPeer(100);
    const countHits = cacheResponse(overload, 'x'.repeat(60_000));
    peer.send(calls(3, 3, 'again'));
    expect(peer.readFrames().filter((line) => line.startsWith('HEADERS'))).not.toHaveLength(0);
    expect(peer.connection.callCount).toBeLessThanOrEqual(3);
    expect(countHits()).toBe(3);
  });
});
