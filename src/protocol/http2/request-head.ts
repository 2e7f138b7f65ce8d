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
  /** Decides what a late RST_STREAM means. */
  isFromEnvoy = false;
  /** The retained fields, in order. */
  readonly fields: HeaderField[] = [];
  /** Lets the gRPC layer cache what it derived from the fields. Requests with the same fields share one RequestHead. */
  memo: unknown = null;
}

/** 15 digits are enough for any allowed size, and a JavaScript number represents them exactly. */
const CONTENT_LENGTH = /^[0-9]{1,15}$/;
/**
 * The maximum number of fields that make up a head: four pseudo-headers, and 16 others where a normal call has at most
 * six. HPACK can repeat a field with one byte, so a block could otherwise hold millions.
 */
const FIELDS_MAX = 20;
/** A larger head is not kept for the next request, so that an idle connection holds little memory. */
const SHARED_HEAD_BYTES_MAX = 1024;

/**
 * Builds a RequestHead from decoded fields. A request that differs from the previous one only in ignored fields, such as
 * trace IDs, gets the same head and allocates nothing.
 */
export class HeadBuilder implements FieldSink {
  /** The first `#count` fields are the current request's. They overwrite those of the previous request. */
  readonly #fields: HeaderField[] = [];
  #count = 0;
  /** The head that all of `#fields` make up; null once one of them has changed. */
  #lastHead: RequestHead | null = null;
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
    if (kind !== HeaderFieldKind.REGULAR || (name.length === 2 && name === 'te')) return false;
    return this.#exposedHeaders?.has(name) !== true;
  }

  add(field: HeaderField): void {
    const { kind } = field;
    if (kind === HeaderFieldKind.REGULAR) {
      this.#hasRegularField = true;
      if (this.#exposedHeaders === undefined || !this.#isFirstExposed(field.name)) return;
    } else if (kind === HeaderFieldKind.GRPC || kind === HeaderFieldKind.CONTENT_LENGTH) {
      this.#hasRegularField = true;
    } else if (this.#hasRegularField) this.#isMalformed = true;
    if (this.#fields[this.#count] === field) this.#count++;
    else this.#addChanged(field);
  }

  /** Returns the head, or null if the request is malformed, and resets the builder. */
  finish(): RequestHead | null {
    const count = this.#count;
    const isMalformed = this.#isMalformed;
    this.#count = 0;
    this.#hasRegularField = false;
    this.#isMalformed = false;
    const isSame = this.#lastHead !== null && count === this.#fields.length;
    const head = isSame ? this.#lastHead : this.#replaceHead(count);
    return isMalformed ? null : head;
  }

  #isFirstExposed(name: string): boolean {
    if (this.#exposedHeaders?.has(name) !== true) return false;
    for (let i = 0; i < this.#count; i++) if (this.#fields[i]?.name === name) return false;
    return true;
  }

  #addChanged(field: HeaderField): void {
    this.#lastHead = null;
    if (this.#count < this.#fieldsMax) this.#fields[this.#count++] = field;
    else this.#isMalformed = true;
  }

  #replaceHead(count: number): RequestHead | null {
    const fields = this.#fields;
    if (fields.length > count) fields.length = count;
    const head = buildHead(fields);
    let bytes = 0;
    for (const { size } of fields) bytes += size;
    const isShared = bytes <= SHARED_HEAD_BYTES_MAX;
    this.#lastHead = isShared ? head : null;
    if (!isShared) fields.length = 0;
    return head;
  }
}

/** Returns null if a field is malformed, or a pseudo-header is missing or repeated. */
function buildHead(fields: readonly HeaderField[]): RequestHead | null {
  const head = new RequestHead();
  /** A bit set, indexed by HeaderFieldKind. */
  let seenKinds = 0;
  for (const field of fields) {
    const { kind, value } = field;
    if (kind === HeaderFieldKind.REGULAR || kind === HeaderFieldKind.GRPC) head.fields.push(field);
    else if (kind === HeaderFieldKind.CONTENT_LENGTH) {
      if (!addContentLength(head, value)) return null;
    } else if (kind === HeaderFieldKind.MALFORMED || (seenKinds & (1 << kind)) !== 0) return null;
    else if (kind === HeaderFieldKind.METHOD) head.method = value;
    else if (kind === HeaderFieldKind.SCHEME) head.scheme = value;
    else if (kind === HeaderFieldKind.PATH) head.path = value;
    else head.authority = value;
    if (kind === HeaderFieldKind.GRPC && field.name.startsWith('x-envoy-')) head.isFromEnvoy = true;
    seenKinds |= 1 << kind;
  }
  return head.method !== '' && head.scheme !== '' && head.path !== '' ? head : null;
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

/** Returns false if the value is invalid or differs from an earlier `content-length` header. */
function addContentLength(head: RequestHead, value: string): boolean {
  if (!CONTENT_LENGTH.test(value)) return false;
  const length = Number(value);
  if (head.contentLength >= 0 && head.contentLength !== length) return false;
  head.contentLength = length;
  return true;
}
