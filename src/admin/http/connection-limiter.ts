/**
 * Caps the number of connections to an HTTP port. At the maximum, a new connection evicts the least recently used one,
 * so idle connections cannot lock out a health probe. A connection whose response is being computed is never evicted.
 */
import type { IncomingMessage, ServerResponse } from 'node:http';

type Socket = IncomingMessage['socket'];

export interface ConnectionLimits {
  readonly connectionsMax: number;
  readonly addressConnectionsMax: number;
}

interface Connection {
  readonly socket: Socket;
  readonly address: string;
  /** The latest request and response, or null before the first request. */
  exchange: Exchange | null;
}

interface Exchange {
  readonly request: IncomingMessage;
  readonly response: ServerResponse;
}

export class ConnectionLimiter {
  readonly #limits: ConnectionLimits;
  /** Keyed by client address and port, least recently used first. */
  readonly #connections = new Map<string, Connection>();
  readonly #countByAddress = new Map<string, number>();
  readonly counts = {
    evicted: 0,
    /** New connections closed because none could be evicted. */
    refused: 0,
  };

  constructor(limits: ConnectionLimits) {
    this.#limits = limits;
  }

  get size(): number {
    return this.#connections.size;
  }

  add(socket: Socket): void {
    const address = socket.remoteAddress ?? '';
    if (!this.#tryEnsureCapacity(address)) {
      this.counts.refused += 1;
      socket.destroy();
      return;
    }
    const key = formatClientKey(socket);
    const connection = { socket, address, exchange: null };
    this.#connections.set(key, connection);
    this.#countByAddress.set(address, (this.#countByAddress.get(address) ?? 0) + 1);
    socket.once('close', () => this.#remove(key, connection));
  }

  markActive(request: IncomingMessage, response: ServerResponse): void {
    const key = formatClientKey(request.socket);
    const connection = this.#connections.get(key);
    if (connection === undefined) return;
    connection.exchange = { request, response };
    this.#connections.delete(key);
    this.#connections.set(key, connection);
  }

  /** Closes all connections, including those in a TLS handshake. */
  closeAll(): void {
    for (const { socket } of this.#connections.values()) socket.destroy();
  }

  #tryEnsureCapacity(address: string): boolean {
    const { connectionsMax, addressConnectionsMax } = this.#limits;
    if ((this.#countByAddress.get(address) ?? 0) >= addressConnectionsMax) {
      return this.#tryEvict((connection) => connection.address === address);
    }
    return this.#connections.size < connectionsMax || this.#tryEvict(() => true);
  }

  #tryEvict(isCandidate: (connection: Connection) => boolean): boolean {
    for (const [key, connection] of this.#connections) {
      if (!isCandidate(connection) || isAwaitingResponse(connection)) continue;
      this.#remove(key, connection);
      this.counts.evicted += 1;
      connection.socket.destroy();
      return true;
    }
    return false;
  }

  #remove(key: string, connection: Connection): void {
    if (this.#connections.get(key) !== connection) return;
    this.#connections.delete(key);
    const remaining = (this.#countByAddress.get(connection.address) ?? 1) - 1;
    if (remaining > 0) this.#countByAddress.set(connection.address, remaining);
    else this.#countByAddress.delete(connection.address);
  }
}

/** The key is the same for a TCP socket and the TLS socket that wraps it. */
function formatClientKey({ remoteAddress, remotePort }: Socket): string {
  return `${remoteAddress} ${remotePort}`;
}

/** Whether the request is complete and the response has not started. */
function isAwaitingResponse({ exchange }: Connection): boolean {
  return exchange !== null && exchange.request.complete && !exchange.response.headersSent;
}
