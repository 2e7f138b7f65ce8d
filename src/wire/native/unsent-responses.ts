/**
 * Caps the total memory of responses that peers have not read. Each of 10,000 connections could hold a large response
 * for every open call. Above the cap, the connections (holders) with the most unsent bytes are closed.
 */
export interface ResponseHolder {
  /** Response bytes that are blocked by flow control or by the socket. */
  readonly unsentBytes: number;
  /** Closes the connection without GOAWAY, because the peer is not reading. */
  destroy(): void;
}

export class UnsentResponses {
  readonly #holders: Iterable<ResponseHolder>;
  readonly #bytesMax: number;
  #bytes = 0;

  constructor(holders: Iterable<ResponseHolder>, bytesMax: number) {
    this.#holders = holders;
    this.#bytesMax = bytesMax;
  }

  /** Records a change in one holder's unsent bytes. */
  adjust(deltaBytes: number): void {
    this.#bytes += deltaBytes;
    if (deltaBytes > 0 && this.#bytes > this.#bytesMax) this.#evictLargest();
  }

  /** Destroys the largest holders until the total fits. Each reports its freed bytes through `adjust`. */
  #evictLargest(): void {
    for (const holder of [...this.#holders].sort((a, b) => b.unsentBytes - a.unsentBytes)) {
      if (this.#bytes <= this.#bytesMax) return;
      holder.destroy();
    }
  }
}
