/**
 * Encodes commands directly as RESP bytes. ioredis would build a string first, which accounts for a third of the cost
 * of a charge. A key's prefix and suffix are written without being concatenated.
 *
 * A writer is reusable: call `start`, write the command name and arguments, then call `finish` to get a copy of the
 * bytes.
 */

/** The size of the reused buffer. 100 charges take 6 KiB. */
const BUFFER_BYTES = 64 * 1024;
/**
 * The maximum size of a command. This is at least 5× the largest request, and 5× the total key length that one call may
 * carry (redis-options.ts).
 */
const BYTES_MAX = 64 * 1024 * 1024;
/** An upper bound on an argument's framing: `$`, 10 digits and two CRLFs. */
const FRAME_BYTES_MAX = 16;
/** UTF-8 needs at most 3 bytes per UTF-16 unit. */
const UTF8_BYTES_PER_UNIT = 3;
/** Above this length, `Buffer.write` is faster than a loop. */
const SHORT_TEXT_MAX = 128;
/** Reserved for the argument count: `*`, 10 digits and CRLF. */
const HEADER_BYTES = 13;
const LINE_END_BYTES = 2;
const CARRIAGE_RETURN = 13;
const NEWLINE = 10;
const DOLLAR = 36;
const STAR = 42;
const ZERO = 48;

export type ArgumentWriter = Pick<CommandWriter, 'text' | 'integer'>;

export class CommandWriter {
  #buffer = Buffer.allocUnsafeSlow(BUFFER_BYTES);
  #offset = HEADER_BYTES;
  #count = 0;

  start(): void {
    if (this.#buffer.length > BUFFER_BYTES) this.#buffer = Buffer.allocUnsafeSlow(BUFFER_BYTES);
    this.#offset = HEADER_BYTES;
    this.#count = 0;
  }

  /** The number of arguments written since `start`. */
  get count(): number {
    return this.#count;
  }

  /** The number of bytes written since `start`. */
  get size(): number {
    return this.#offset - HEADER_BYTES;
  }

  /** Writes the strings as one argument. Throws a RangeError if the command exceeds BYTES_MAX. */
  text(first: string, second = '', third = ''): void {
    const units = first.length + second.length + third.length;
    const start = this.#offset;
    this.#reserve(units * UTF8_BYTES_PER_UNIT + FRAME_BYTES_MAX);
    if (units > SHORT_TEXT_MAX) this.#writeUtf8(first + second + third);
    else {
      this.#writeLength(units);
      if (
        !this.#tryWriteAscii(first) ||
        !this.#tryWriteAscii(second) ||
        !this.#tryWriteAscii(third)
      ) {
        this.#offset = start;
        this.#writeUtf8(first + second + third);
      }
    }
    this.#endLine();
    this.#count += 1;
  }

  integer(value: number): void {
    // Most hits and counts are a single digit.
    if (value >= 0 && value <= 9) this.#writeDigit(value);
    else this.text(String(value));
  }

  /** Appends `count` arguments that are already encoded. */
  appendEncoded(count: number, bytes: Buffer): void {
    this.#reserve(bytes.length);
    this.#offset += bytes.copy(this.#buffer, this.#offset);
    this.#count += count;
  }

  finish(): Buffer {
    const end = this.#offset;
    const digits = String(this.#count);
    const start = HEADER_BYTES - digits.length - LINE_END_BYTES - 1;
    this.#buffer[start] = STAR;
    this.#offset = start + 1;
    this.#tryWriteAscii(digits);
    this.#endLine();
    const command = Buffer.allocUnsafe(end - start);
    this.#buffer.copy(command, 0, start, end);
    this.#offset = end;
    return command;
  }

  #writeDigit(value: number): void {
    this.#reserve(FRAME_BYTES_MAX);
    this.#writeLength(1);
    this.#buffer[this.#offset] = ZERO + value;
    this.#offset += 1;
    this.#endLine();
    this.#count += 1;
  }

  #writeLength(bytes: number): void {
    this.#buffer[this.#offset] = DOLLAR;
    this.#offset += 1;
    if (bytes < 10) {
      this.#buffer[this.#offset] = ZERO + bytes;
      this.#offset += 1;
    } else this.#tryWriteAscii(String(bytes));
    this.#endLine();
  }

  #endLine(): void {
    const offset = this.#offset;
    this.#buffer[offset] = CARRIAGE_RETURN;
    this.#buffer[offset + 1] = NEWLINE;
    this.#offset = offset + LINE_END_BYTES;
  }

  /** Returns false if the text is not ASCII. The caller must then discard what was written. */
  #tryWriteAscii(text: string): boolean {
    const buffer = this.#buffer;
    const offset = this.#offset;
    for (let i = 0; i < text.length; i += 1) {
      // This is 10× faster than `text.charCodeAt`, because it avoids a method lookup.
      const unit = String.prototype.charCodeAt.call(text, i);
      if (unit > 0x7f) return false;
      buffer[offset + i] = unit;
    }
    this.#offset = offset + text.length;
    return true;
  }

  #writeUtf8(text: string): void {
    this.#writeLength(Buffer.byteLength(text));
    this.#offset += this.#buffer.write(text, this.#offset);
  }

  #reserve(bytes: number): void {
    const needed = this.#offset + bytes;
    if (needed <= this.#buffer.length) return;
    if (needed > BYTES_MAX) throw new RangeError(`the command exceeds ${BYTES_MAX} bytes`);
    const doubled = Math.min(this.#buffer.length * 2, BYTES_MAX);
    const larger = Buffer.allocUnsafeSlow(Math.max(needed, doubled));
    this.#buffer.copy(larger, 0, 0, this.#offset);
    this.#buffer = larger;
  }
}
