/**
 * An incremental HPACK decoder (RFC 7541).
 *
 * Any failure leaves the dynamic table out of sync with the peer's. All failures are therefore the same connection
 * error, COMPRESSION_ERROR.
 *
 * A proxy's clients can send values of any length. The decoder skips an oversized value and reports it as empty.
 * An oversized name is also reported as empty, which makes the request malformed.
 *
 * A tracing proxy sends new IDs with every call. If a table already has the field's name and nobody reads the value,
 * the decoder skips that value too, without validating it. The entry then counts as smaller than it does for the peer,
 * so this table evicts later than the peer's. Indexes count from the newest entry, so they still agree.
 */
import { HeaderField } from './header-field.ts';
import { decodeHuffman } from './huffman.ts';
import { findLiteral, rememberLiteral } from './literal-cache.ts';
import { DynamicTable, STATIC_FIELDS } from './tables.ts';

/** Receives the fields of a block in order. */
export interface FieldSink {
  add(field: HeaderField): void;
}

/** RFC 7541, 4.2: a size change may need two updates, the smallest size and the final size. */
const SIZE_UPDATES_MAX = 2;
/** Far above any valid length, index or size. */
const INTEGER_MAX = 2 ** 28;
/** Returned by `read` and `#readInteger` on failure. */
const INVALID = -1;
const NO_BYTES = new Uint8Array(0);
/** The longest encoded string that is decoded. Every field that Weir uses is much shorter. */
const STRING_BYTES_MAX = 4096;
/** The longest Huffman code has 30 bits, so one character takes at most 4 bytes. */
const HUFFMAN_BYTES_PER_CHAR_MAX = 4;

export class HpackDecoder {
  readonly #table: DynamicTable;
  /** Replaces STRING_BYTES_MAX for fields that enter the dynamic table. A longer string cannot fit in the table. */
  readonly #tableStringBytesMax: number;
  readonly #isUnread: (field: HeaderField) => boolean;
  #bytes: Uint8Array = NO_BYTES;
  #offset = 0;
  #end = 0;
  /** True if the last read reached the end of the fragment in the middle of a field. */
  #needsMoreInput = false;
  #sizeUpdates = 0;
  #hasFields = false;
  /** The remaining bytes of a string that is being skipped. */
  #bytesToSkip = 0;
  /** A name was skipped, so the value that follows must be skipped too. */
  #mustSkipValue = false;

  /** If `isUnread` returns true for a field, the decoder may skip later values of that name. */
  constructor(tableBytesMax: number, isUnread: (field: HeaderField) => boolean = () => false) {
    this.#isUnread = isUnread;
    this.#table = new DynamicTable(tableBytesMax);
    this.#tableStringBytesMax = Math.max(
      STRING_BYTES_MAX,
      tableBytesMax * HUFFMAN_BYTES_PER_CHAR_MAX,
    );
  }

  /** Increases whenever the dynamic table changes. */
  get generation(): number {
    return this.#table.generation;
  }

  /** The current size of the dynamic table. */
  get tableBytes(): number {
    return this.#table.bytes;
  }

  /** Decodes the complete block in bytes[start, end). Returns false if it is invalid. */
  decode(bytes: Uint8Array, start: number, end: number, sink: FieldSink): boolean {
    this.begin();
    return this.read(bytes, start, end, sink) === end && this.isAtEnd;
  }

  /** Starts a new block. */
  begin(): void {
    this.#sizeUpdates = 0;
    this.#hasFields = false;
    this.#bytesToSkip = 0;
    this.#mustSkipValue = false;
  }

  /** False while a field is being skipped. */
  get isAtEnd(): boolean {
    return this.#bytesToSkip === 0 && !this.#mustSkipValue;
  }

  /**
   * Decodes the complete fields in a block fragment. Returns the offset to resume from, which is `end` or the start of
   * an incomplete field, or -1 if the block is invalid.
   */
  read(bytes: Uint8Array, start: number, end: number, sink: FieldSink): number {
    this.#bytes = bytes;
    this.#offset = start;
    this.#end = end;
    const resumeOffset = this.#readAll(sink);
    // Drops the reference, so that the transport's chunk can be collected.
    this.#bytes = NO_BYTES;
    return resumeOffset;
  }

  #readAll(sink: FieldSink): number {
    if (this.#bytesToSkip > 0) this.#skip(this.#bytesToSkip);
    while (this.#offset < this.#end) {
      if (!this.#mustSkipValue) this.#readKnownFields(sink);
      const start = this.#offset;
      this.#needsMoreInput = false;
      if (start < this.#end && !this.#readNext(sink)) return this.#needsMoreInput ? start : INVALID;
    }
    return this.#end;
  }

  /**
   * Reads fields for as long as they need no decoding: short indexes, unread values and cached literals. That covers a
   * whole traced call, which must be cheap enough to shed. Everything else, including any error, is left to `#readNext`.
   */
  #readKnownFields(sink: FieldSink): void {
    const bytes = this.#bytes;
    const end = this.#end;
    let offset = this.#offset;
    while (offset < end) {
      const first = bytes[offset] as number;
      if (first === 0xff || (first & 0xe0) === 0x20) break;
      const mask = first >= 0x80 ? 0x7f : first >= 0x40 ? 0x3f : 0x0f;
      let index = first & mask;
      let next = offset + 1;
      if (index === mask) {
        if (next === end || (bytes[next] as number) >= 0x80) break;
        index += bytes[next++] as number;
      }
      let field = this.#lookUpField(index);
      if (first < 0x80) {
        if (index === 0) next = skipShortString(bytes, next, end);
        next = skipShortString(bytes, next, end);
        if (next > end) break;
        if (field === null || field.value.length > 0 || !this.#isUnread(field))
          field = findLiteral(bytes, offset, next);
        if (field !== null && first >= 0x40) this.#table.add(field);
      }
      if (field === null) break;
      sink.add(field);
      offset = next;
    }
    if (offset > this.#offset) this.#hasFields = true;
    this.#offset = offset;
  }

  /** Reads one field or size update. Returns false if it is incomplete or invalid. */
  #readNext(sink: FieldSink): boolean {
    if (this.#mustSkipValue) return this.#skipValue();
    const first = this.#bytes[this.#offset] as number;
    if ((first & 0xe0) === 0x20) return this.#readSizeUpdate();
    const field = this.#readField(first);
    if (field === null) return false;
    this.#hasFields = true;
    sink.add(field);
    return true;
  }

  /** Size updates must precede all fields in a block. */
  #readSizeUpdate(): boolean {
    const size = this.#readInteger(0x1f);
    if (size === INVALID || this.#hasFields) return false;
    return ++this.#sizeUpdates <= SIZE_UPDATES_MAX && this.#table.resize(size);
  }

  #readField(first: number): HeaderField | null {
    if (first >= 0x80) return this.#lookUpField(this.#readInteger(0x7f));
    if (first >= 0x40) {
      const field = this.#readLiteral(0x3f, this.#tableStringBytesMax);
      if (field !== null) this.#table.add(field);
      return field;
    }
    // "Never indexed" (0001) only matters to intermediaries, so it is read like "without indexing" (0000).
    return this.#readLiteral(0x0f, STRING_BYTES_MAX);
  }

  #lookUpField(index: number): HeaderField | null {
    if (index <= 0) return null;
    if (index <= STATIC_FIELDS.length) return STATIC_FIELDS[index - 1] as HeaderField;
    return this.#table.get(index - STATIC_FIELDS.length - 1) ?? null;
  }

  #readLiteral(indexMask: number, bytesMax: number): HeaderField | null {
    const start = this.#offset;
    const nameIndex = this.#readInteger(indexMask);
    const named = this.#lookUpField(nameIndex);
    const name = nameIndex === 0 ? this.#readName(bytesMax) : named?.name;
    if (this.#mustSkipValue) return new HeaderField('', '', Number.MAX_SAFE_INTEGER);
    if (name === undefined || name === null) return null;
    const isHuffman = this.#isHuffmanNext();
    const length = this.#readInteger(0x7f);
    if (length === INVALID) return null;
    if (length > bytesMax) {
      this.#skip(length);
      return new HeaderField(name, '', Number.MAX_SAFE_INTEGER);
    }
    if (named !== null && this.#isUnread(named)) {
      this.#skip(length);
      return named.value === '' ? named : new HeaderField(name, '');
    }
    const value = this.#readString(length, isHuffman);
    if (value === null) return null;
    const field = new HeaderField(name, value);
    if (nameIndex <= STATIC_FIELDS.length) rememberLiteral(this.#bytes, start, this.#offset, field);
    return field;
  }

  /** Returns null if the name is incomplete, invalid or skipped. */
  #readName(bytesMax: number): string | null {
    const isHuffman = this.#isHuffmanNext();
    const length = this.#readInteger(0x7f);
    if (length === INVALID) return null;
    if (length <= bytesMax) return this.#readString(length, isHuffman);
    this.#skip(length);
    this.#mustSkipValue = true;
    return null;
  }

  #skipValue(): boolean {
    const length = this.#readInteger(0x7f);
    if (length === INVALID) return false;
    this.#mustSkipValue = false;
    this.#skip(length);
    return true;
  }

  #isHuffmanNext(): boolean {
    return (this.#bytes[this.#offset] as number) >= 0x80;
  }

  #readString(length: number, isHuffman: boolean): string | null {
    const start = this.#offset;
    if (length > this.#end - start) {
      this.#needsMoreInput = true;
      return null;
    }
    this.#offset = start + length;
    if (isHuffman) return decodeHuffman(this.#bytes, start, this.#offset);
    const { buffer, byteOffset } = this.#bytes;
    return Buffer.from(buffer, byteOffset + start, length).toString('latin1');
  }

  /** Skips bytes, continuing in later fragments if necessary. */
  #skip(length: number): void {
    const skipped = Math.min(length, this.#end - this.#offset);
    this.#offset += skipped;
    this.#bytesToSkip = length - skipped;
  }

  /** RFC 7541, 5.1: the `mask` bits of the first byte, then 7 bits per byte. */
  #readInteger(mask: number): number {
    let value = (this.#bytes[this.#offset++] as number) & mask;
    if (value < mask && this.#offset <= this.#end) return value;
    for (let scale = 1; this.#offset < this.#end; scale *= 128) {
      const byte = this.#bytes[this.#offset++] as number;
      value += (byte & 0x7f) * scale;
      // Continuation bytes of 0x80 add nothing to `value`, so the limit on `scale` stops an endless run of them.
      if (value > INTEGER_MAX || scale > INTEGER_MAX) return INVALID;
      if (byte < 0x80) return value;
    }
    this.#needsMoreInput = true;
    return INVALID;
  }
}

/** Returns the offset after a string whose length fits in one byte. For any other string, the result exceeds `end`. */
function skipShortString(bytes: Uint8Array, offset: number, end: number): number {
  const length = offset < end ? (bytes[offset] as number) & 0x7f : 0x7f;
  return length === 0x7f ? end + 1 : offset + 1 + length;
}
