/**
 * The binary encoding of quota ledger commands, snapshots and Raft log records. Integers are little-endian base-128
 * varints, and strings have a length prefix. Each value has exactly one encoding.
 */

const INITIAL_CAPACITY = 256;
/** Enough for any number below 2^53. */
const NUMBER_BYTES_MAX = 8;

const encoder = new TextEncoder();
const decoder = new TextDecoder('utf-8', { fatal: true, ignoreBOM: true });

export class ByteWriter {
  #bytes = new Uint8Array(INITIAL_CAPACITY);
  #length: number;

  /** Leaves the first `reserved` bytes (at most INITIAL_CAPACITY) for the caller to fill. */
  constructor(reserved = 0) {
    this.#length = reserved;
  }

  /** Writes a non-negative safe integer. */
  number(value: number): this {
    this.#ensureCapacity(NUMBER_BYTES_MAX);
    let rest = value;
    while (rest >= 0x80) {
      const digit = rest % 0x80;
      this.#bytes[this.#length++] = digit | 0x80;
      rest = (rest - digit) / 0x80;
    }
    this.#bytes[this.#length++] = rest;
    return this;
  }

  /** The string must be well-formed, because UTF-8 cannot encode a lone surrogate. */
  text(value: string): this {
    const bytes = encoder.encode(value);
    return this.number(bytes.length).raw(bytes);
  }

  raw(bytes: Uint8Array): this {
    this.#ensureCapacity(bytes.length);
    this.#bytes.set(bytes, this.#length);
    this.#length += bytes.length;
    return this;
  }

  finish(): Uint8Array {
    return this.#bytes.slice(0, this.#length);
  }

  #ensureCapacity(count: number): void {
    const needed = this.#length + count;
    if (needed <= this.#bytes.length) return;
    const grown = new Uint8Array(Math.max(needed, 2 * this.#bytes.length));
    grown.set(this.#bytes);
    this.#bytes = grown;
  }
}

/** The bytes are not a valid command, ledger snapshot or log record. */
export class MalformedBytes extends Error {
  override readonly name = 'MalformedBytes';
}

/** Reads ByteWriter's output. Throws MalformedBytes for anything else. */
export class ByteReader {
  readonly #bytes: Uint8Array;
  #offset = 0;

  constructor(bytes: Uint8Array) {
    this.#bytes = bytes;
  }

  /** Reads an integer from 0 to `max`. */
  number(max: number = Number.MAX_SAFE_INTEGER): number {
    let value = 0;
    for (let scale = 1; ; scale *= 0x80) {
      const byte = this.#readByte();
      value += (byte & 0x7f) * scale;
      if (value > max) throw new MalformedBytes(`invalid number: the maximum is ${max}`);
      if (byte >= 0x80) continue;
      if (byte === 0 && scale > 1) throw new MalformedBytes('invalid number: overlong encoding');
      return value;
    }
  }

  text(bytesMax?: number): string {
    const bytes = this.raw(this.number(bytesMax));
    try {
      return decoder.decode(bytes);
    } catch {
      throw new MalformedBytes('invalid string: not UTF-8');
    }
  }

  /** Returns a view, not a copy. */
  raw(length: number): Uint8Array {
    const end = this.#offset + length;
    if (end > this.#bytes.length) throw new MalformedBytes('unexpected end of data');
    const bytes = this.#bytes.subarray(this.#offset, end);
    this.#offset = end;
    return bytes;
  }

  /** Reads a count of at most `max`, then that many items. */
  list<T>(max: number, readItem: () => T): T[] {
    const count = this.number(max);
    const items: T[] = [];
    while (items.length < count) items.push(readItem());
    return items;
  }

  /** Throws if any bytes are unread. */
  end(): void {
    if (this.#offset < this.#bytes.length) throw new MalformedBytes('unexpected trailing bytes');
  }

  #readByte(): number {
    const byte = this.#bytes[this.#offset++];
    if (byte === undefined) throw new MalformedBytes('unexpected end of data');
    return byte;
  }
}
