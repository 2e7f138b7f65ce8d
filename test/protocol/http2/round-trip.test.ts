import { describe, expect, it } from 'vitest';
import { call, frame, PREFACE, settings } from '../../support/clients/http2-frames.ts';
import { Http2Peer } from '../../support/clients/http2-peer.ts';

const ACK = 1;
const PING = 'PING 0 weir-lag';

/**
 * Creates a peer with the given RTT. `probe` advances the clock, makes a call, and returns the queuing delay and the
 * number of PINGs sent.
 */
function createDistantPeer(rttMs: number) {
  const peer = new Http2Peer();
  const { connection } = peer;
  peer.readFrames();
  peer.nowMs += rttMs;
  peer.send(PREFACE, settings(), frame('SETTINGS', 0, ACK));
  peer.readFrames();
  let id = 99;
  const probe = (afterMs: number): { queueDelayMs: number; pings: number } => {
    peer.nowMs += afterMs;
    id += 2;
    peer.send(call(id, 'a'));
    const { queueDelayMs } = connection;
    return { queueDelayMs, pings: peer.readFrames().filter((line) => line === PING).length };
  };
  const ackPing = (afterMs: number, payload = 'weir-lag'): void => {
    peer.nowMs += afterMs;
    peer.send(frame('PING', 0, ACK, Buffer.from(payload)));
  };
  return { peer, connection, probe, ackPing };
}

describe('the queuing delay', () => {
  it('is the time that a PING takes, or has taken so far, above the base RTT', () => {
    const { connection, probe, ackPing } = createDistantPeer(11);
    expect(connection.baseRttMs).toBe(11);
    expect(probe(20)).toEqual({ queueDelayMs: 0, pings: 1 });
    expect(probe(11)).toEqual({ queueDelayMs: 0, pings: 0 });
    // Only one PING is pending at a time.
    expect(probe(15)).toEqual({ queueDelayMs: 15, pings: 0 });
    ackPing(1, 'another!');
    expect(probe(0)).toEqual({ queueDelayMs: 16, pings: 0 });
    ackPing(3);
    expect(probe(1)).toEqual({ queueDelayMs: 19, pings: 0 });
  });

  it('uses a shorter base RTT as soon as one is measured', () => {
    const { connection, probe, ackPing } = createDistantPeer(30);
    probe(20);
    ackPing(10);
    expect(connection.baseRttMs).toBe(10);
    probe(20);
    ackPing(25);
    expect(connection.queueDelayMs).toBe(15);
    expect(connection.baseRttMs).toBe(10);
  });

  it('is 0 for a peer that acknowledges no PING or no SETTINGS', () => {
    const { peer, probe } = createDistantPeer(0);
    probe(20);
    expect(probe(5000).queueDelayMs).toBe(5000);
    expect(probe(1)).toEqual({ queueDelayMs: 0, pings: 0 });
    expect(probe(1_000_000)).toEqual({ queueDelayMs: 0, pings: 0 });
    expect(peer.rejections).toEqual([]);
    const silent = new Http2Peer();
    silent.send(PREFACE, settings());
    silent.nowMs += 500;
    silent.send(call(1, 'a'));
    expect(silent.connection.queueDelayMs).toBe(0);
    expect(silent.readFrames()).not.toContain(PING);
  });

  it('ignores old measurements', () => {
    const { probe, ackPing } = createDistantPeer(0);
    probe(20);
    ackPing(500);
    expect(probe(1).queueDelayMs).toBe(500);
    ackPing(1);
    expect(probe(60_000).queueDelayMs).toBe(0);
  });
});

describe('a PING', () => {
  it('is sent every 20 ms, but only while the queuing delay is being read', () => {
    const { peer, probe, ackPing } = createDistantPeer(0);
    peer.send(call(1, 'a'));
    expect(peer.readFrames()).not.toContain(PING);
    let pings = 0;
    for (let ms = 0; ms < 1000; ms++) {
      const isSent = probe(1).pings > 0;
      if (isSent) ackPing(0);
      pings += Number(isSent);
    }
    expect(pings).toBe(50);
  });

  it('is only sent along with other output', () => {
    const { peer, connection } = createDistantPeer(0);
    peer.nowMs += 20;
    peer.send(frame('WINDOW_UPDATE', 0, 0, Buffer.of(0, 0, 0, 1)));
    expect(connection.queueDelayMs).toBe(0);
    expect(peer.readFrames()).toEqual([]);
    peer.send(call(1, 'a'));
    expect(peer.readFrames().at(-1)).toBe(PING);
  });
});
