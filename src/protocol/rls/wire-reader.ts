/**
 * Reads the protobuf wire format (protobuf.dev, "Encoding") from untrusted bytes. It never reads past the current
 * message, runs in linear time, and throws only MalformedMessageError.
 *
 * A reader is reusable: `open` starts a message. Between `enter` and `leave`, the reader sees only the embedded
 * message.
 */
import { decodeLossless } from './lossless-utf8.ts';
import { TextCache } from './text-cache.ts';

/** The low three bits of a tag. The other bits are the field number. */
const WireType = {
  VARINT: 0,
  FIXED64: 1,
  BYTES: 2,
  GROUP_START: 3,
  GROUP_END: 4,
  FIXED32: 5,
} as const;

/** The maximum nesting of groups, a deprecated field type that is skipped. The official parsers also stop at 100. */
export const GROUP_DEPTH_MAX = 100;
/** A varint holds 7 bits per byte, so a 64-bit value needs 10 bytes. */
const VARINT_BYTES_MAX = 10;
/** Protobuf messages are smaller than 2 GiB. */
const LENGTH_MAX = 2 ** 31 - 1;
/** Up to this length, String.fromCharCode is faster than TextDecoder. */
const SHORT_TEXT_BYTES_MAX = 20;

const NO_BYTES: Uint8Array = new Uint8Array(0);
/** `ignoreBOM` keeps a leading U+FEFF, which is an ordinary character in a protobuf string. */
const utf8 = new TextDecoder('utf-8', { ignoreBOM: true });
const strictUtf8 = new TextDecoder('utf-8', { fatal: true, ignoreBOM: true });

export class WireReader {
  #bytes: Uint8Array = NO_BYTES;
  #offset = 0;
  #end = 0;
  /** Upper 32 bits of the last varint read. */
  #high = 0;
  readonly #cache = new TextCache(decodeText);
  /** The bytes of the last string, if they were not valid UTF-8. */
  #invalidBytes: string | null = null;

  open(bytes: Uint8Array): void {
    this.#bytes = bytes;
    this.#offset = 0;
    this.#end = bytes.length;
    this.#invalidBytes = null;
  }

  /** Drops the reference to the message, so that it can be collected. */
  close(): void {
    this.#bytes = NO_BYTES;
  }

  /** True at the end of the current message, which may be an embedded one. */
  get isAtEnd(): boolean {
    return this.#offset >= this.#end;
  }

  /** Enters an embedded message and returns the outer message's end. Pass that value to `leave` afterward. */
  enter(): number {
    const length = this.#readLength();
    const outerEnd = this.#end;
    this.#end = this.#offset + length;
    return outerEnd;
  }

  leave(outerEnd: number): void {
    this.#end = outerEnd;
  }

  /** Reads a tag. The fast path covers field numbers below 16, which take one byte. */
  tag(): number {
    const position = this.#offset;
    if (position < this.#end) {
      const byte = this.#bytes[position] as number;
      if (byte < 0x80 && byte > 7) {
        this.#offset = position + 1;
        return byte;
      }
    }
    return this.#readLongTag();
  }

  #readLongTag(): number {
    const start = this.#offset;
    const tag = this.uint32();
    const bytes = this.#offset - start;
    if (bytes > 5 || this.#high !== 0)
      throw new MalformedMessageError('tag exceeds 32 bits', start);
    if (tag >>> 3 === 0) throw new MalformedMessageError('invalid field number 0', start);
    return tag;
  }

  /** Reads a varint, truncated to 32 bits as protobuf specifies. */
  uint32(): number {
    if (this.#offset < this.#end) {
      const byte = this.#bytes[this.#offset] as number;
      if (byte < 0x80) {
        this.#offset++;
        this.#high = 0;
        return byte;
      }
    }
    return this.#readLongVarint();
  }

  /** Reads a signed 32-bit varint, such as an enum. */
  int32(): number {
    return this.uint32() | 0;
  }

  bool(): boolean {
    return this.uint32() !== 0 || this.#high !== 0;
  }

  /** Reads a 64-bit varint, capped at MAX_SAFE_INTEGER. */
  uint53(): number {
    const low = this.uint32();
    return this.#high > 0x1f_ffff ? Number.MAX_SAFE_INTEGER : this.#high * 2 ** 32 + low;
  }

  /** Reads a string without caching, such as an entry value. It may be invalid UTF-8 (see `takeInvalidBytes`). */
  text(): string {
    const length = this.#readLength();
    const start = this.#offset;
    this.#offset = start + length;
    this.#invalidBytes = null;
    return decodeText(this.#bytes, start, this.#offset) ?? this.#decodeInvalidText(start);
  }

  /**
   * If the last string read by `text()` was invalid UTF-8, returns its bytes as a Latin-1 string and forgets them.
   * Otherwise returns null.
   */
  takeInvalidBytes(): string | null {
    const bytes = this.#invalidBytes;
    if (bytes !== null) this.#invalidBytes = null;
    return bytes;
  }

  /** Reads a string that is likely to repeat, such as a domain. It must be valid UTF-8. */
  cachedText(fieldName: string): string {
    const length = this.#readLength();
    const start = this.#offset;
    this.#offset = start + length;
    const cached = this.#cache.read(this.#bytes, start, this.#offset);
    if (cached !== null) return cached;
    const text = decodeLossless(this.#bytes, start, this.#offset);
    if (!text.isWellFormed())
      throw new MalformedMessageError(`${fieldName} is not valid UTF-8`, start);
    return text;
  }

  #decodeInvalidText(start: number): string {
    const text = decodeLossless(this.#bytes, start, this.#offset);
    if (!text.isWellFormed()) {
      const { buffer, byteOffset } = this.#bytes;
      const bytes = Buffer.from(buffer, byteOffset + start, this.#offset - start);
      this.#invalidBytes = bytes.toString('latin1');
    }
    return text;
  }

  /** Skips the value of the field that `tag` introduced. */
  skip(tag: number): void {
    this.#skip(tag, 1);
  }

  #skip(tag: number, depth: number): void {
    const start = this.#offset;
    switch (tag & 7) {
      case WireType.VARINT:
        this.uint32();
        return;
      case WireType.FIXED64:
        this.#advance(8);
        return;
      case WireType.BYTES:
        this.#advance(this.#readLength());
        return;
      case WireType.FIXED32:
        this.#advance(4);
        return;
      case WireType.GROUP_START:
        this.#skipGroup(tag, depth);
        return;
      case WireType.GROUP_END:
        throw new MalformedMessageError('end-group tag without a start', start);
      default:
        throw new MalformedMessageError(`invalid wire type ${tag & 7}`, start);
    }
  }

  #skipGroup(startTag: number, depth: number): void {
    if (depth > GROUP_DEPTH_MAX) {
      throw new MalformedMessageError(`groups nested deeper than ${GROUP_DEPTH_MAX}`, this.#offset);
    }
    for (;;) {
      const tag = this.tag();
      if ((tag & 7) !== WireType.GROUP_END) this.#skip(tag, depth + 1);
      else if (tag >>> 3 === startTag >>> 3) return;
      else throw new MalformedMessageError('mismatched end-group tag', this.#offset);
    }
  }

  #advance(count: number): void {
    if (count > this.#end - this.#offset)
      throw new MalformedMessageError('truncated message', this.#offset);
    this.#offset += count;
  }

  /** Reads a length and checks it against the remaining bytes. The fast path covers one byte. */
  #readLength(): number {
    const position = this.#offset;
    if (position < this.#end) {
      const byte = this.#bytes[position] as number;
      if (byte < 0x80 && byte < this.#end - position) {
        this.#offset = position + 1;
        return byte;
      }
    }
    return this.#readLongLength();
  }

  #readLongLength(): number {
    const start = this.#offset;
    const length = this.uint32();
    if (length > LENGTH_MAX || this.#high !== 0) {
      throw new MalformedMessageError('length exceeds 2^31-1', start);
    }
    if (length > this.#end - this.#offset) {
      throw new MalformedMessageError(`length ${length} exceeds the remaining input`, start);
    }
    return length;
  }

  /** Reads a varint of any length. Returns the low 32 bits and stores the high bits in `#high`. */
  #readLongVarint(): number {
    const start = this.#offset;
    const bytes = this.#bytes;
    let low = 0;
    let high = 0;
    for (let i = 0; i < VARINT_BYTES_MAX; i++) {
      const position = start + i;
      if (position >= this.#end) throw new MalformedMessageError('truncated message', position);
      const byte = bytes[position] as number;
      const bits = byte & 0x7f;
      if (i < 4) low |= bits << (7 * i);
      else if (i === 4) {
        low |= bits << 28;
        high = bits >>> 4;
      } else high |= bits << (7 * i - 32);
      if (byte < 0x80) {
        this.#offset = position + 1;
        this.#high = high >>> 0;
        return low >>> 0;
      }
    }
    throw new MalformedMessageError(`varint longer than ${VARINT_BYTES_MAX} bytes`, start);
  }
}

/** Reusable arguments for String.fromCharCode: the array at index N has N elements. */
const CHAR_CODE_ARRAYS = Array.from({ length: SHORT_TEXT_BYTES_MAX + 1 }, (_, length) =>
  new Array<number>(length).fill(0),
);

/** Returns null if the bytes may be invalid UTF-8. `decodeLossless` then handles them. */
function decodeText(bytes: Uint8Array, start: number, end: number): string | null {
  const length = end - start;
  if (length > SHORT_TEXT_BYTES_MAX) return decodeUtf8(bytes.subarray(start, end));
  const codes = CHAR_CODE_ARRAYS[length] as number[];
  for (let i = 0; i < length; i++) {
    const byte = bytes[start + i] as number;
    if (byte > 0x7f) return decodeUtf8(bytes.subarray(start, end));
    codes[i] = byte;
  }
  return String.fromCharCode.apply(null, codes);
}

/**
 * The strict decoder is about 15 ns faster, but it throws on invalid UTF-8. An exception takes as long as five
 * requests, and any client can trigger one. The strict decoder is therefore used only until it first throws.
 */
let usesStrictDecoder = true;

function decodeUtf8(bytes: Uint8Array): string | null {
  if (usesStrictDecoder) {
    try {
      return strictUtf8.decode(bytes);
    } catch {
      usesStrictDecoder = false;
    }
  }
  const text = utf8.decode(bytes);
  // A U+FFFD either replaces invalid bytes or was in the input. Only `decodeLossless` can tell which.
  return text.includes('\ufffd') ? null : text;
}

/** Thrown if bytes are not a valid protobuf message. */
export class MalformedMessageError extends Error {
  override readonly name = 'MalformedMessageError';
  /** The position of the error, from 0 to the length of the message. */
  readonly offset: number;

  constructor(reason: string, offset: number) {
    super(`${reason} at byte ${offset}`);
    this.offset = offset;
  }
}
