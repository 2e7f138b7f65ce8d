/**
 * Caps the total memory of responses that peers have not read. Each of 10,000 connections could hold a large response
 * for every open call. Above the cap, the connections with the most unsent bytes are closed.
 */
export interface ResponseHolder {
  /** Response bytes that are blocked by flow control or by the socket. */
  readonly unsentBytes: number;
  /** Closes the connection without GOAWAY, because the peer is not reading. */
  destroy(): void;
}

export class UnsentResponses {
  readonly #connections: Iterable<ResponseHolder>;
  readonly #bytesMax: number;
  #bytes = 0;

  constructor(connections: Iterable<ResponseHolder>, bytesMax: number) {
    this.#connections = connections;
    this.#bytesMax = bytesMax;
  }

  /** Records a change in one connection's unsent bytes. */
  adjust(deltaBytes: number): void {
    this.#bytes += deltaBytes;
    if (deltaBytes > 0 && this.#bytes > this.#bytesMax) this.#evictLargest();
  }

  /** Destroys connections, most unsent bytes first, until the total fits. `destroy` lowers the total via `adjust`. */
  #evictLargest(): void {
    for (const connection of [...this.#connections].sort((a, b) => b.unsentBytes - a.unsentBytes)) {
      if (this.#bytes <= this.#bytesMax) return;
      connection.destroy();
    }
  }
}
