/**
 * A slow, simple request decoder that shares no code with the real one (protobuf.dev, "Encoding"). It is the oracle for
 * mutated bytes. The generated code cannot be, because it ignores the wire type of known fields and reads past the end
 * of embedded messages.
 */
import type {
  Descriptor,
  LimitOverride,
  RateLimitRequest,
} from '../../../src/core/rules/request.ts';

interface Field {
  readonly number: number;
  /** Set for wire type 0. */
  readonly varint: bigint | null;
  /** Set for wire type 2. */
  readonly bytes: Uint8Array | null;
}

const GROUP_DEPTH_MAX = 100;

class MalformedError extends Error {}

class FieldReader {
  readonly #bytes: Uint8Array;
  #offset = 0;

  constructor(bytes: Uint8Array) {
    this.#bytes = bytes;
  }

  all(): Field[] {
    const fields: Field[] = [];
    while (this.#offset < this.#bytes.length) fields.push(this.#field(...this.#tag(), 1));
    return fields;
  }

  #varint(): bigint {
    let value = 0n;
    for (let i = 0n; i < 10n; i++) {
      const byte = this.#bytes[this.#offset++];
      if (byte === undefined) throw new MalformedError();
      value |= BigInt(byte & 0x7f) << (7n * i);
      if (byte < 0x80) return BigInt.asUintN(64, value);
    }
    throw new MalformedError();
  }

  #tag(): [number: number, type: number] {
    const from = this.#offset;
    const tag = this.#varint();
    const isLong = this.#offset - from > 5 || tag >= 2n ** 32n;
    if (isLong || tag < 8n) throw new MalformedError();
    return [Number(tag >> 3n), Number(tag & 7n)];
  }

  #take(length: bigint): Uint8Array {
    const to = this.#offset + Number(length);
    if (length >= 2n ** 31n || to > this.#bytes.length) throw new MalformedError();
    const taken = this.#bytes.subarray(this.#offset, to);
    this.#offset = to;
    return taken;
  }

  #field(number: number, type: number, depth: number): Field {
    if (type === 0) return { number, varint: this.#varint(), bytes: null };
    if (type === 2) return { number, varint: null, bytes: this.#take(this.#varint()) };
    if (type === 1) this.#take(8n);
    else if (type === 5) this.#take(4n);
    else if (type === 3 && depth <= GROUP_DEPTH_MAX) this.#group(number, depth);
    else throw new MalformedError();
    return { number, varint: null, bytes: null };
  }

  #group(opened: number, depth: number): void {
    for (;;) {
      const [number, type] = this.#tag();
      if (type !== 4) this.#field(number, type, depth + 1);
      else if (number === opened) return;
      else throw new MalformedError();
    }
  }
}

/** Returns null if the bytes are malformed. */
export function decodeNaively(bytes: Uint8Array): RateLimitRequest | null {
  try {
    const fields = new FieldReader(bytes).all();
    return {
      domain: readUtf8String(fields, 1),
      descriptors: readMessages(fields, 2).map(toDescriptor),
      hitsAddend: Number(BigInt.asUintN(32, readLastVarint(fields, 3) ?? 0n)),
      mode: Number(BigInt.asIntN(32, readLastVarint(fields, 4) ?? 0n)),
    };
  } catch (error) {
    if (error instanceof MalformedError) return null;
    throw error;
  }
}

function toDescriptor(fields: readonly Field[]): Descriptor {
  const entries = readMessages(fields, 1).map((entry) => {
    const read = { key: readUtf8String(entry, 1), value: readLastString(entry, 2) };
    if (read.value.isWellFormed()) return read;
    return { ...read, bytes: Buffer.from(readBytes(entry, 2).at(-1) ?? []).toString('latin1') };
  });
  // Occurrences of an embedded message are merged.
  const [limits, hits] = [readMessages(fields, 2), readMessages(fields, 3)];
  const [limit, hit] = [limits.flat(), hits.flat()];
  return {
    entries,
    limit: limits.length === 0 ? null : toLimitOverride(limit),
    hitsAddend:
      hits.length === 0
        ? -1
        : Math.min(Number(readLastVarint(hit, 1) ?? 0n), Number.MAX_SAFE_INTEGER),
    isNegativeHits: (readLastVarint(fields, 4) ?? 0n) !== 0n,
  };
}

function toLimitOverride(fields: readonly Field[]): LimitOverride {
  const multipliers = readMessages(fields, 3);
  const unitMultiplier = Number(BigInt.asUintN(32, readLastVarint(multipliers.flat(), 1) ?? 0n));
  return {
    requestsPerUnit: Number(BigInt.asUintN(32, readLastVarint(fields, 1) ?? 0n)),
    unit: Number(BigInt.asIntN(32, readLastVarint(fields, 2) ?? 0n)),
    ...(multipliers.length > 0 && { unitMultiplier }),
  };
}

function readLastVarint(fields: readonly Field[], number: number): bigint | null {
  return (
    fields.findLast((field) => field.number === number && field.varint !== null)?.varint ?? null
  );
}

function readBytes(fields: readonly Field[], number: number): Uint8Array[] {
  return fields.flatMap((field) =>
    field.number === number && field.bytes !== null ? [field.bytes] : [],
  );
}

function readMessages(fields: readonly Field[], number: number): Field[][] {
  return readBytes(fields, number).map((bytes) => new FieldReader(bytes).all());
}

/** Like `readLastString`, but every occurrence must be valid UTF-8. */
function readUtf8String(fields: readonly Field[], number: number): string {
  if (!readStrings(fields, number).every((text) => text.isWellFormed())) throw new MalformedError();
  return readLastString(fields, number);
}

function readLastString(fields: readonly Field[], number: number): string {
  return readStrings(fields, number).at(-1) ?? '';
}

function readStrings(fields: readonly Field[], number: number): string[] {
  return readBytes(fields, number).map(decodeStringNaively);
}

/** Decodes valid UTF-8 sequences, and turns every other byte into a lone surrogate. */
export function decodeStringNaively(bytes: Uint8Array): string {
  let text = '';
  for (let offset = 0; offset < bytes.length;) {
    const next = [1, 2, 3, 4]
      .map((length) => Buffer.from(bytes.subarray(offset, offset + length)))
      .find(
        (part) =>
          Array.from(part.toString()).length === 1 && Buffer.from(part.toString()).equals(part),
      );
    text += next?.toString() ?? String.fromCharCode(0xdc00 + (bytes[offset] as number));
    offset += next?.length ?? 1;
  }
  return text;
}
