/** Reads the fields of a ShouldRateLimit response that load generators need, without allocating per response. */
import { WireReader } from '../../../src/protocol/rls/wire-reader.ts';

const Tag = { CODE: 8, HEADER: 26, KEY: 10, VALUE: 18 } as const;
const DEGRADED_HEADER = 'x-ratelimit-degraded';

export class ResponseReader {
  readonly #reader = new WireReader();
  #code = 0;
  #degraded: string | null = null;

  /** The overall code of the last response. */
  get code(): number {
    return this.#code;
  }

  /** The value of x-ratelimit-degraded, or null if the header is absent. */
  get degraded(): string | null {
    return this.#degraded;
  }

  read(message: Uint8Array): void {
    const reader = this.#reader;
    this.#code = 0;
    this.#degraded = null;
    reader.open(message);
    while (!reader.isAtEnd) {
      const tag = reader.tag();
      if (tag === Tag.CODE) this.#code = reader.int32();
      else if (tag === Tag.HEADER) this.#degraded = this.#readDegradedHeader() ?? this.#degraded;
      else reader.skip(tag);
    }
  }

  /** Reads one response header. Returns its value if it is x-ratelimit-degraded, and null otherwise. */
  #readDegradedHeader(): string | null {
    const reader = this.#reader;
    const outer = reader.enter();
    let key = '';
    let value = '';
    while (!reader.isAtEnd) {
      const tag = reader.tag();
      if (tag === Tag.KEY) key = reader.cachedText('header key');
      else if (tag === Tag.VALUE && key === DEGRADED_HEADER)
        value = reader.cachedText('header value');
      else reader.skip(tag);
    }
    reader.leave(outer);
    return key === DEGRADED_HEADER ? value : null;
  }
}
