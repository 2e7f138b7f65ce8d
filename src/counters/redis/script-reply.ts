/**
 * Reads and validates a reply from charge.lua or add.lua. A proxy or a server that is not Redis can return anything,
 * and numbers guessed from such a reply could allow every request. So the reply is used only if `isValid` is true after
 * the last read.
 *
 * The integers arrive as one MessagePack array, because ioredis takes 0.2 µs to parse each RESP integer.
 */
import type { StoreFailure } from '../../limiter/counter-store.ts';
import { keepLayout } from '../../runtime/layouts.ts';

export const UNEXPECTED_REPLY: StoreFailure = {
  code: 'refused',
  text: 'redis: unexpected reply',
};

const NO_BYTES = new Uint8Array(0);

/** The MessagePack markers fixarray, array 16 and array 32. */
const FIXARRAY = 0x90;
const ARRAY_16 = 0xdc;
const ARRAY_32 = 0xdd;
/** The markers fixstr and str 8. */
const FIXSTR = 0xa0;
const STR_8 = 0xd9;
/**
 * The markers uint 8 and int 8. Adding 1, 2 or 3 gives the 16-, 32- or 64-bit marker. The script never sends int 64.
 */
const UINT_8 = 0xcc;
const INT_8 = 0xd0;
/** Bytes from this value up encode -32 to -1 (negative fixint). */
const NEGATIVE_FIXINT = 0xe0;

/** The length of a call number. The sequence key stores the numbers of applied calls, separated by spaces. */
export const CALL_DIGITS = 15;
const ASCII_ZERO = 48;

export class ScriptReply {
  /** add.lua only: the numbers of the calls that Redis last applied, newest first. */
  readonly storedCalls: number[] = [];
  readonly #bytes: Uint8Array;
  /** The error texts of individual counters. */
  readonly errors: readonly string[];
  #isValid = true;
  #offset = 0;
  /** The number of unread integers. */
  #remaining: number;
  #errorsReferenced = 0;

  constructor(reply: unknown, isFromAddScript = false) {
    const wrapped = isFromAddScript ? [reply] : [];
    const [list, ...texts]: readonly unknown[] = Array.isArray(reply) ? reply : wrapped;
    this.#bytes = list instanceof Uint8Array ? list : NO_BYTES;
    if (isFromAddScript) this.#readStoredCalls();
    this.#remaining = this.#readArrayLength();
    const areTexts = texts.every((text) => text instanceof Uint8Array);
    if (!areTexts) this.#isValid = false;
    this.errors = areTexts ? texts.map(String) : [];
    keepLayout(this);
  }

  /** True if the reply had exactly the expected integers and error texts. Check it after the last read. */
  get isValid(): boolean {
    const isReadToEnd = this.#remaining === 0 && this.#offset === this.#bytes.length;
    return this.#isValid && isReadToEnd && this.#errorsReferenced === this.errors.length;
  }

  /** Reads a non-negative safe integer. */
  readCount(): number {
    const value = this.#readInteger();
    if (value < 0) this.#isValid = false;
    return value;
  }

  /** Reads a count, or -n for the nth entry of `errors`. */
  readCountOrError(): number {
    const value = this.#readInteger();
    if (value < 0) {
      if (-value > this.errors.length) this.#isValid = false;
      else if (-value > this.#errorsReferenced) this.#errorsReferenced = -value;
    }
    return value;
  }

  skip(): void {
    this.#readInteger();
  }

  #readStoredCalls(): void {
    const marker = this.#readByte();
    const isShort = marker >= FIXSTR && marker < FIXSTR + 32;
    if (!isShort && marker !== STR_8) this.#isValid = false;
    const length = isShort ? marker - FIXSTR : this.#readByte();
    if (length > 0 && length % (CALL_DIGITS + 1) !== CALL_DIGITS) this.#isValid = false;
    const end = this.#offset + length;
    for (; this.#offset < end; this.#offset += 1) {
      let number = 0;
      for (let position = 0; position < CALL_DIGITS; position += 1) {
        const digit = this.#readByte() - ASCII_ZERO;
        if (digit < 0 || digit > 9) this.#isValid = false;
        number = number * 10 + digit;
      }
      this.storedCalls.push(number);
    }
    this.#offset = end;
  }

  #readArrayLength(): number {
    const marker = this.#readByte();
    if (marker >= FIXARRAY && marker < FIXARRAY + 16) return marker - FIXARRAY;
    if (marker === ARRAY_16) return this.#readUnsigned(2);
    if (marker === ARRAY_32) return this.#readUnsigned(4);
    this.#isValid = false;
    return 0;
  }

  /** Returns 0 and marks the reply invalid if the next value is not an integer. */
  #readInteger(): number {
    this.#remaining -= 1;
    const marker = this.#readByte();
    if (marker < 0x80) return marker;
    if (marker >= NEGATIVE_FIXINT) return marker - 0x100;
    if (marker >= UINT_8 && marker < INT_8)
      return this.#checkSafeInteger(this.#readUnsigned(1 << (marker & 3)));
    if (marker >= INT_8 && marker < INT_8 + 3) return this.#readSigned(1 << (marker & 3));
    this.#isValid = false;
    return 0;
  }

  #checkSafeInteger(value: number): number {
    if (Number.isSafeInteger(value)) return value;
    this.#isValid = false;
    return 0;
  }

  #readSigned(bytes: number): number {
    const value = this.#readUnsigned(bytes);
    const range = 2 ** (8 * bytes);
    return value < range / 2 ? value : value - range;
  }

  /** Reads a big-endian integer. */
  #readUnsigned(bytes: number): number {
    let value = 0;
    for (let i = 0; i < bytes; i += 1) value = value * 0x100 + this.#readByte();
    return value;
  }

  #readByte(): number {
    const byte = this.#bytes[this.#offset];
    this.#offset += 1;
    return byte ?? 0;
  }
}
