/**
 * A header field. The constructor validates and classifies it (RFC 9113, 8.2 and 8.3). Requests that reuse the field
 * from an HPACK table do not repeat that work.
 */
import { REQUEST_ID_HEADER } from '../../rpc-server.ts';

export const HeaderFieldKind = {
  /** A field that does not affect the call. */
  REGULAR: 0,
  METHOD: 1,
  SCHEME: 2,
  AUTHORITY: 3,
  PATH: 4,
  /** A name or value that HTTP/2 forbids in a request. */
  MALFORMED: 5,
  CONTENT_LENGTH: 6,
  /** A field that controls how the gRPC call is served. */
  GRPC: 7,
} as const;
export type HeaderFieldKind = (typeof HeaderFieldKind)[keyof typeof HeaderFieldKind];

/** The overhead of a table entry (RFC 7541, 4.1). */
const ENTRY_OVERHEAD_BYTES = 32;

const SPECIAL_NAMES: ReadonlyMap<string, HeaderFieldKind> = new Map([
  [':method', HeaderFieldKind.METHOD],
  [':scheme', HeaderFieldKind.SCHEME],
  [':authority', HeaderFieldKind.AUTHORITY],
  [':path', HeaderFieldKind.PATH],
  ['content-length', HeaderFieldKind.CONTENT_LENGTH],
  ['content-type', HeaderFieldKind.GRPC],
  ['grpc-encoding', HeaderFieldKind.GRPC],
  ['grpc-timeout', HeaderFieldKind.GRPC],
  // Only this field shows a per-try timeout, after which Envoy no longer waits for the response.
  ['x-envoy-expected-rq-timeout-ms', HeaderFieldKind.GRPC],
  // Identifies Envoy even if its calls have no timeout.
  ['x-envoy-internal', HeaderFieldKind.GRPC],
  [REQUEST_ID_HEADER, HeaderFieldKind.GRPC],
  // RFC 9113, 8.2.2 forbids connection-specific fields.
  ['connection', HeaderFieldKind.MALFORMED],
  ['proxy-connection', HeaderFieldKind.MALFORMED],
  ['keep-alive', HeaderFieldKind.MALFORMED],
  ['transfer-encoding', HeaderFieldKind.MALFORMED],
  ['upgrade', HeaderFieldKind.MALFORMED],
]);

const REGULAR_NAME = /^[!#$%&'*+\-.^_`|~0-9a-z]+$/;
/**
 * Forbids NUL, CR and LF. HTTP/2 also forbids leading and trailing whitespace, but Weir allows it: Envoy forwards such
 * values from its clients, and failing the call would leave the request uncounted.
 */
const VALID_VALUE = /^[^\0\r\n]*$/;

export class HeaderField {
  /** Latin-1, like `value`. */
  readonly name: string;
  readonly value: string;
  readonly kind: HeaderFieldKind;
  /** The size as defined by RFC 7541, 4.1. */
  readonly size: number;

  constructor(
    name: string,
    value: string,
    size = name.length + value.length + ENTRY_OVERHEAD_BYTES,
  ) {
    this.name = name;
    this.value = value;
    this.size = size;
    this.kind = classifyField(name, value);
  }
}

function classifyField(name: string, value: string): HeaderFieldKind {
  if (!VALID_VALUE.test(value)) return HeaderFieldKind.MALFORMED;
  const special = SPECIAL_NAMES.get(name);
  if (special === HeaderFieldKind.PATH && value === '') return HeaderFieldKind.MALFORMED;
  if (special !== undefined) return special;
  if (name === 'te' && value !== 'trailers') return HeaderFieldKind.MALFORMED;
  return REGULAR_NAME.test(name) ? HeaderFieldKind.REGULAR : HeaderFieldKind.MALFORMED;
}
