/**
 * Writes the protobuf wire format backward. An embedded message is thus written before its length prefix, so the length
 * is known without measuring or moving bytes. Callers write fields from last to first, and each value before its tag.
 *
 * A writer is reusable: `start` begins a message, and `finish` returns a view of the writer's buffer. Copy the view to
 * keep it.
 */

/** The largest buffer kept between messages. A response with 256 statuses needs about 8 KiB. */
const RETAINED_BYTES_MAX = 64 * 1024;
const INITIAL_BYTES = 4096;
const VARINT32_BYTES_MAX = 5;
/** UTF-8 takes at most three bytes per UTF-16 code unit. */
const UTF8_BYTES_PER_UNIT = 3;
/**
 * `finish` caches one Uint8Array view for each message length up to this maximum. A view takes about 100 bytes, and
 * responses have few distinct lengths.
 */
const CACHED_VIEW_BYTES_MAX = 256;

const utf8 = new TextEncoder();
const doubleBytes = new DataView(new ArrayBuffer(8));

export class WireWriter {
  #bytes = new Uint8Array(INITIAL_BYTES);
  /** The index of the most recently written byte. The message extends from there to the end of the buffer. */
  #offset = INITIAL_BYTES;
  /** Views of the end of the buffer, indexed by length. */
  #views: (Uint8Array | undefined)[] = [];

  start(): void {
    if (this.#bytes.length > RETAINED_BYTES_MAX) this.#replaceBuffer(new Uint8Array(INITIAL_BYTES));
    this.#offset = this.#bytes.length;
  }

  /** Returns the message, which is valid until the next `start`. */
  finish(): Uint8Array {
    const length = this.written;
    if (length > CACHED_VIEW_BYTES_MAX) return this.#bytes.subarray(this.#offset);
    const view = this.#views[length] ?? this.#bytes.subarray(this.#offset);
    this.#views[length] = view;
    return view;
  }

  /** The number of bytes written. Read it before writing an embedded message, and pass it to `message` afterward. */
  get written(): number {
    return this.#bytes.length - this.#offset;
  }

  /** Writes the length prefix of a value. `writtenBefore` is what `written` returned before the value was written. */
  length(writtenBefore: number): void {
    this.uint32(this.written - writtenBefore);
  }

  /** Completes an embedded message: writes its length prefix, as `length` does, and then its tag. */
  message(tag: number, writtenBefore: number): void {
    this.number(tag, this.written - writtenBefore);
  }

  /** Writes one byte: a tag whose field number is below 16, a bool, or an enum below 128. */
  byte(value: number): void {
    this.#reserve(1);
    this.#bytes[--this.#offset] = value;
  }

  /** Writes a varint from 0 to 2^32-1. */
  uint32(value: number): void {
    this.#reserve(VARINT32_BYTES_MAX);
    if (value < 0x80) {
      this.#bytes[--this.#offset] = value;
      return;
    }
    this.#offset = putVarint(this.#bytes, this.#offset, value);
  }

  /** Writes a varint field and its tag. This method is kept small, so that V8 inlines it. */
  number(tag: number, value: number): void {
    const offset = this.#offset - 2;
    if (value >= 0x80 || offset < 0) {
      this.#writeLongNumber(tag, value);
      return;
    }
    const bytes = this.#bytes;
    bytes[offset] = tag;
    bytes[offset + 1] = value;
    this.#offset = offset;
  }

  #writeLongNumber(tag: number, value: number): void {
    this.#reserve(VARINT32_BYTES_MAX + 1);
    const bytes = this.#bytes;
    const offset = putVarint(bytes, this.#offset, value) - 1;
    bytes[offset] = tag;
    this.#offset = offset;
  }

  /** Writes a little-endian 64-bit float. */
  double(value: number): void {
    this.#reserve(8);
    this.#offset -= 8;
    doubleBytes.setFloat64(0, value, true);
    for (let i = 0; i < 8; i++) this.#bytes[this.#offset + i] = doubleBytes.getUint8(i);
  }

  /** Writes a length-prefixed string. A lone surrogate becomes U+FFFD. */
  text(value: string): void {
    const units = value.length;
    this.#reserve(units * UTF8_BYTES_PER_UNIT + VARINT32_BYTES_MAX);
    const bytes = this.#bytes;
    let offset = this.#offset;
    for (let i = units - 1; i >= 0; i--) {
      const unit = value.charCodeAt(i);
      if (unit > 0x7f) {
        this.#writeNonAscii(value);
        return;
      }
      bytes[--offset] = unit;
    }
    this.#offset = offset;
    this.uint32(units);
  }

  /** TextEncoder writes forward, so the string is encoded into the free space and then moved into place. */
  #writeNonAscii(value: string): void {
    const from = this.#offset - value.length * UTF8_BYTES_PER_UNIT;
    const { written } = utf8.encodeInto(value, this.#bytes.subarray(from, this.#offset));
    this.#bytes.copyWithin(this.#offset - written, from, from + written);
    this.#offset -= written;
    this.uint32(written);
  }

  #reserve(count: number): void {
    if (count > this.#offset) this.#grow(count);
  }

  #grow(count: number): void {
    const { written } = this;
    const buffer = new Uint8Array(Math.max(this.#bytes.length * 2, written + count));
    const offset = buffer.length - written;
    buffer.set(this.#bytes.subarray(this.#offset), offset);
    this.#replaceBuffer(buffer);
    this.#offset = offset;
  }

  #replaceBuffer(buffer: Uint8Array<ArrayBuffer>): void {
    this.#bytes = buffer;
    this.#views = [];
  }
}

/** Writes a varint that ends before `end`. Returns its start. */
function putVarint(bytes: Uint8Array, end: number, value: number): number {
  // A varint holds 7 bits per byte, and 0 takes one byte too.
  const start = end - 1 - (((31 - Math.clz32(value | 1)) / 7) | 0);
  let rest = value >>> 0;
  for (let offset = start; offset < end - 1; offset++) {
    bytes[offset] = rest | 0x80;
    rest >>>= 7;
  }
  bytes[end - 1] = rest;
  return start;
}
