import { EventEmitter } from 'node:events';
import type { Socket } from 'node:net';
import { describe, expect, it } from 'vitest';
import {
  ConnectionLimiter,
  type EvictableConnection,
} from '../../../src/protocol/native/connection-limiter.ts';

const CONNECTIONS_MAX = 20;

class FakeConnection implements EvictableConnection {
  hasActiveCall = false;
  lastStreamId = 0;
  isOpen = true;
  readonly socket: Socket;

  constructor(remotePort: number) {
    const peerAddress = { remoteAddress: '192.0.2.1', remotePort };
    this.socket = Object.assign(new EventEmitter(), peerAddress) as unknown as Socket;
  }

  /** Like a real socket, does not emit 'close' synchronously. */
  evict(): void {
    this.isOpen = false;
  }
}

function setUp() {
  const limiter = new ConnectionLimiter(CONNECTIONS_MAX);
  let port = 0;
  const connect = (nowMs: number): FakeConnection => {
    const connection = new FakeConnection((port += 1));
    expect(limiter.tryAdd(connection.socket, nowMs)).toBe(true);
    limiter.attach(connection.socket, connection);
    return connection;
  };
  return { limiter, connect };
}

describe('at the connection limit', () => {
  it('evicts silent connections and keeps those that have made calls', () => {
    const { limiter, connect } = setUp();
    const proxies = Array.from({ length: 5 }, () => connect(0));
    for (const proxy of proxies) proxy.lastStreamId = 1;
    const silent = Array.from({ length: 200 }, (_, i) => connect(100 * (i + 1)));
    expect(proxies.filter(({ isOpen }) => isOpen)).toHaveLength(5);
    expect(silent.filter(({ isOpen }) => isOpen)).toEqual(silent.slice(-CONNECTIONS_MAX + 5));
    expect(limiter.evictedCount).toBe(200 - CONNECTIONS_MAX + 5);
  });

  it('admits a burst of new connections if the existing ones are idle', () => {
    const { limiter, connect } = setUp();
    const proxies = Array.from({ length: CONNECTIONS_MAX }, () => connect(0));
    for (const proxy of proxies) proxy.lastStreamId = 1;
    limiter.tick(1000);
    const others = Array.from({ length: CONNECTIONS_MAX }, () => connect(5000));
    expect(others.filter(({ isOpen }) => isOpen)).toHaveLength(CONNECTIONS_MAX);
    expect(limiter.evictedCount).toBe(CONNECTIONS_MAX);
  });
});
