/**
 * Enforces GRPC_CONNECTIONS_MAX. At the maximum, an idle connection is evicted to admit a new one, because rejecting
 * the new connection could lock out a proxy or fail a health probe.
 *
 * Silent connections (those that never made a call) are evicted first, oldest first, so they cannot displace real
 * clients. If there are none, the connection that has been idle longest is evicted.
 */
import type { Socket } from 'node:net';
import type { MonotonicMs } from '../../core/time.ts';

/** A connection that has completed its handshake. */
export interface EvictableConnection {
  /**
   * True if a complete request is waiting for its response. Incomplete requests and unread responses do not count,
   * because the peer controls how long they last.
   */
  readonly hasActiveCall: boolean;
  /** Increases with each call. */
  readonly lastStreamId: number;
  /** Sends GOAWAY and closes immediately. */
  evict(): void;
}

interface Entry {
  /** See `getPeerKey`. */
  readonly key: string | Socket;
  readonly socket: Socket;
  /** Null during the TLS handshake. */
  connection: EvictableConnection | null;
  lastStreamId: number;
  /** When a call was last observed, or when the connection opened. */
  lastCallMs: MonotonicMs;
}

/**
 * A scan for idle connections takes 1 to 2 ms, so scans are this far apart. If a scan finds at least half of the
 * connections idle, the next scan need not wait.
 */
const SCAN_INTERVAL_MS = 1000;
/** A new connection has this long to make its first call before it can be evicted as silent. */
const FIRST_CALL_GRACE_MS = 1000;

export class ConnectionLimiter {
  readonly #connectionsMax: number;
  /**
   * The key is the peer address, not the socket. With TLS, `tryAdd` and `attach` receive different socket objects for
   * one connection.
   */
  readonly #entries = new Map<string | Socket, Entry>();
  /** Connections without an observed call, oldest first. */
  readonly #silent = new Set<Entry>();
  /** The idle connections that the last scan found. The last one is evicted first. */
  #idle: Entry[] = [];
  #nextScanMs: MonotonicMs = 0;
  /** The number of evicted connections. */
  evictedCount = 0;

  constructor(connectionsMax: number) {
    this.#connectionsMax = connectionsMax;
  }

  /** Returns false if the limit is reached and no connection can be evicted. */
  tryAdd(socket: Socket, nowMs: MonotonicMs): boolean {
    if (this.#entries.size >= this.#connectionsMax && !this.#tryEvictOne(nowMs)) return false;
    const key = getPeerKey(socket);
    const entry: Entry = { key, socket, connection: null, lastStreamId: 0, lastCallMs: nowMs };
    this.#entries.set(key, entry);
    this.#silent.add(entry);
    socket.once('close', () => this.#remove(entry));
    return true;
  }

  /** Call when the socket has completed its handshake. */
  attach(socket: Socket, connection: EvictableConnection): void {
    const entry = this.#entries.get(getPeerKey(socket));
    if (entry !== undefined) entry.connection = connection;
  }

  /** Records which connections have made calls since the last tick. */
  tick(nowMs: MonotonicMs): void {
    for (const entry of this.#entries.values()) {
      const { lastStreamId = 0 } = entry.connection ?? {};
      if (lastStreamId === entry.lastStreamId) continue;
      entry.lastStreamId = lastStreamId;
      entry.lastCallMs = nowMs;
      this.#silent.delete(entry);
    }
  }

  #tryEvictOne(nowMs: MonotonicMs): boolean {
    for (const entry of this.#silent) {
      if (nowMs - entry.lastCallMs < FIRST_CALL_GRACE_MS) break;
      if (isIdle(entry)) return this.#evict(entry);
      this.#silent.delete(entry);
    }
    if (this.#idle.length === 0 && nowMs >= this.#nextScanMs) this.#scan(nowMs);
    for (let entry = this.#idle.pop(); entry !== undefined; entry = this.#idle.pop()) {
      if (this.#has(entry) && isIdle(entry)) return this.#evict(entry);
    }
    return false;
  }

  #evict(entry: Entry): true {
    this.evictedCount += 1;
    this.#remove(entry);
    if (entry.connection === null) entry.socket.destroy();
    else entry.connection.evict();
    return true;
  }

  #remove(entry: Entry): void {
    this.#silent.delete(entry);
    if (this.#has(entry)) this.#entries.delete(entry.key);
  }

  /** Returns true if the entry is still registered. A newer connection may have reused its peer address. */
  #has(entry: Entry): boolean {
    return this.#entries.get(entry.key) === entry;
  }

  #scan(nowMs: MonotonicMs): void {
    this.tick(nowMs);
    const entries = [...this.#entries.values()];
    // The sort is stable, so among equally idle connections the oldest is evicted first.
    this.#idle = entries
      .filter(isIdle)
      .sort((a, b) => a.lastCallMs - b.lastCallMs)
      .reverse();
    const areManyIdle = 2 * this.#idle.length >= entries.length;
    this.#nextScanMs = areManyIdle ? nowMs : nowMs + SCAN_INTERVAL_MS;
  }
}

/** Returns true if the connection has no active call and has made none since the last tick. */
function isIdle({ key, connection, lastStreamId }: Entry): boolean {
  // On TCP, a null `connection` means that the TLS handshake is still running. On a Unix socket with TLS, `attach`
  // cannot find the entry, so `connection` stays null even while there are calls.
  if (connection === null) return typeof key === 'string';
  return !connection.hasActiveCall && connection.lastStreamId === lastStreamId;
}

/** A Unix socket has no peer address, so the socket itself is the key. */
function getPeerKey(socket: Socket): string | Socket {
  const { remoteAddress, remotePort } = socket;
  return remotePort === undefined ? socket : `${remoteAddress} ${remotePort}`;
}
