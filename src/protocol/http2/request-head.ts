/**
 * A request's head is its decoded header block. Each required pseudo-header must appear once, before all regular fields
 * (RFC 9113, 8.3.1). HeaderField validates individual fields.
 *
 * Only fields that control the call or that handlers read are retained. The others, such as `tracestate`, come from the
 * proxy's clients and may be numerous or long.
 */
import type { FieldSink } from './hpack/decoder.ts';
import { type HeaderField, HeaderFieldKind } from './hpack/header-field.ts';

export class RequestHead {
  method = '';
  scheme = '';
  path = '';
  authority = '';
  /** -1 if the header is absent. */
  contentLength = -1;
  /** The retained fields, in order. */
  readonly fields: HeaderField[] = [];
  /** Lets the gRPC layer cache what it derived from the fields. Identical header blocks share one RequestHead. */
  memo: unknown = null;

  /** Compares `fields` by identity. They come from the HPACK table, so they rarely change. */
  equals(other: RequestHead): boolean {
    const { fields } = this;
    if (this.path !== other.path || this.method !== other.method) return false;
    if (this.scheme !== other.scheme || this.authority !== other.authority) return false;
    if (this.contentLength !== other.contentLength) return false;
    if (fields.length !== other.fields.length) return false;
    for (let i = 0; i < fields.length; i++) if (fields[i] !== other.fields[i]) return false;
    return true;
  }
}

/** 15 digits are enough for any allowed size, and a JavaScript number represents them exactly. */
const CONTENT_LENGTH = /^[0-9]{1,15}$/;
/**
 * The maximum number of retained gRPC fields; a normal call has at most four. HPACK can repeat a field with one byte,
 * so a block could otherwise hold millions.
 */
const FIELDS_MAX = 16;

/** Builds a RequestHead from decoded fields. */
export class HeadBuilder implements FieldSink {
  #head = new RequestHead();
  /** A bit set, indexed by HeaderFieldKind. */
  #seenPseudoHeaders = 0;
  #hasRegularField = false;
  #isMalformed = false;
  readonly #exposedHeaders: ReadonlySet<string> | undefined;
  readonly #fieldsMax: number;

  /** In addition to the gRPC fields, the builder retains the first field with each name in `exposedHeaders`. */
  constructor(exposedHeaders?: ReadonlySet<string>) {
    this.#exposedHeaders = exposedHeaders;
    this.#fieldsMax = FIELDS_MAX + (exposedHeaders?.size ?? 0);
  }

  /** Whether no value of a field with this name can affect the head. `te` allows only one value. */
  ignoresValue({ kind, name }: HeaderField): boolean {
    if (kind !== HeaderFieldKind.REGULAR || name === 'te') return false;
    return this.#exposedHeaders?.has(name) !== true;
  }

  add(field: HeaderField): void {
    const { kind, value } = field;
    const head = this.#head;
    if (kind === HeaderFieldKind.REGULAR) {
      this.#hasRegularField = true;
      if (this.#exposedHeaders !== undefined && this.#exposedHeaders.has(field.name))
        addIfNameIsNew(head.fields, field);
    } else if (kind === HeaderFieldKind.GRPC) {
      this.#hasRegularField = true;
      if (head.fields.length < this.#fieldsMax) head.fields.push(field);
      else this.#isMalformed = true;
    } else if (kind === HeaderFieldKind.CONTENT_LENGTH) {
      this.#hasRegularField = true;
      if (!addContentLength(head, value)) this.#isMalformed = true;
    } else this.#addPseudo(kind, value);
  }

  /** Returns the head, or null if the request is malformed, and resets the builder. */
  finish(): RequestHead | null {
    const head = this.#head;
    const isMalformed = this.#isMalformed;
    this.#head = new RequestHead();
    this.#seenPseudoHeaders = 0;
    this.#hasRegularField = false;
    this.#isMalformed = false;
    const isComplete = head.method !== '' && head.scheme !== '' && head.path !== '';
    return isComplete && !isMalformed ? head : null;
  }

  #addPseudo(kind: HeaderFieldKind, value: string): void {
    const bit = 1 << kind;
    if (
      kind === HeaderFieldKind.MALFORMED ||
      (this.#seenPseudoHeaders & bit) !== 0 ||
      this.#hasRegularField
    ) {
      this.#isMalformed = true;
      return;
    }
    this.#seenPseudoHeaders |= bit;
    const head = this.#head;
    if (kind === HeaderFieldKind.METHOD) head.method = value;
    else if (kind === HeaderFieldKind.SCHEME) head.scheme = value;
    else if (kind === HeaderFieldKind.PATH) head.path = value;
    else head.authority = value;
  }
}

/** Checks that trailers contain no pseudo-headers or malformed fields. Their content is ignored. */
export class TrailerValidator implements FieldSink {
  isValid = true;

  add({ kind }: HeaderField): void {
    const isRegular =
      kind === HeaderFieldKind.REGULAR ||
      kind === HeaderFieldKind.GRPC ||
      kind === HeaderFieldKind.CONTENT_LENGTH;
    if (!isRegular) this.isValid = false;
  }
}

function addIfNameIsNew(fields: HeaderField[], field: HeaderField): void {
  if (!fields.some(({ name }) => name === field.name)) fields.push(field);
}

/** Returns false if the value is invalid or differs from an earlier `content-length` header. */
function addContentLength(head: RequestHead, value: string): boolean {
  if (!CONTENT_LENGTH.test(value)) return false;
  const length = Number(value);
  if (head.contentLength >= 0 && head.contentLength !== length) return false;
  head.contentLength = length;
  return true;
}
