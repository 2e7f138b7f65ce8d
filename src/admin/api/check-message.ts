/**
 * Checks the bytes of an admin API request before Connect decodes them. The number of values is limited, because
 * decoding 4 MiB of empty list items would block the event loop for seconds. Unknown binary fields and invalid UTF-8
 * in JSON are rejected. The decoder would silently skip or replace them, which could change what the request does.
 */
import { type DescField, type DescMessage, type DescOneof, ScalarType } from '@bufbuild/protobuf';
import { BinaryReader, WireType } from '@bufbuild/protobuf/wire';
import { Code, ConnectError } from '@connectrpc/connect';
import { createMalformedRequestError } from './errors.ts';

/** Fields and list items in one request. A bulk import of 1,000 limits has about 3,000. */
const VALUES_MAX = 5000;
/** A gRPC-web envelope starts with one byte of flags and four bytes of length. */
const ENVELOPE_HEADER_BYTES = 5;

const UTF8 = new TextDecoder('utf-8', { fatal: true });

/** Throws a ConnectError if the body is invalid. Connect has already accepted the content type. */
export function checkMessage(schema: DescMessage, contentType: string, body: Uint8Array): void {
  const message = /grpc-web/i.test(contentType) ? unwrapEnvelope(body) : body;
  try {
    if (/json/i.test(contentType)) checkJson(UTF8.decode(message));
    else checkBinary(schema, message, { values: 0 });
  } catch (error) {
    if (error instanceof ConnectError) throw error;
    throw createMalformedRequestError(
      `cannot decode ${schema.typeName}: ${(error as Error).message}`,
    );
  }
}

function unwrapEnvelope(body: Uint8Array): Uint8Array {
  const length = body.length - ENVELOPE_HEADER_BYTES;
  const header = new DataView(body.buffer, body.byteOffset, body.length);
  if (length < 0 || header.getUint8(0) !== 0 || header.getUint32(1) !== length) {
    throw createMalformedRequestError(
      'invalid gRPC-web body: expected one uncompressed message in an envelope; send plain JSON as application/json',
    );
  }
  return body.subarray(ENVELOPE_HEADER_BYTES);
}

const [QUOTE, BACKSLASH, COMMA, OPEN_BRACKET, OPEN_BRACE] = [0x22, 0x5c, 0x2c, 0x5b, 0x7b];

/** Counts values without parsing them. The JSON decoder reports syntax errors and unknown or duplicate fields. */
function checkJson(text: string): void {
  let values = 0;
  let isInString = false;
  for (let index = 0; index < text.length; index += 1) {
    const code = text.charCodeAt(index);
    if (code === QUOTE) isInString = !isInString;
    else if (isInString) index += code === BACKSLASH ? 1 : 0;
    else if (code === COMMA || code === OPEN_BRACKET || code === OPEN_BRACE) {
      values += 1;
      if (values > VALUES_MAX) throw createTooManyValuesError();
    }
  }
}

/** Supports only the field types now in use. A test fails if a request adds a new type, such as an enum. */
function checkBinary(schema: DescMessage, bytes: Uint8Array, count: { values: number }): void {
  const reader = new BinaryReader(bytes);
  const fieldByOneof = new Map<DescOneof, DescField>();
  while (reader.pos < reader.len) {
    count.values += 1;
    if (count.values > VALUES_MAX) throw createTooManyValuesError();
    const [number, wireType] = reader.tag();
    const field = schema.fields.find((candidate) => candidate.number === number);
    if (field === undefined) throw new Error(`field ${number} of ${schema.name} is unknown`);
    if (wireType !== getWireType(field)) {
      throw new Error(`${schema.name}.${field.name} has the wrong wire type`);
    }
    if (field.oneof !== undefined) {
      const other = fieldByOneof.get(field.oneof) ?? field;
      if (other !== field) throw new Error(`${other.name} and ${field.name} are both set`);
      fieldByOneof.set(field.oneof, field);
    }
    if (field.message !== undefined) checkBinary(field.message, reader.bytes(), count);
    else if (field.scalar === ScalarType.STRING) UTF8.decode(reader.bytes());
    else if (field.scalar === ScalarType.DOUBLE) reader.skip(wireType);
    else reader.uint64();
  }
}

function getWireType({ message, scalar }: DescField): WireType {
  if (message !== undefined || scalar === ScalarType.STRING) return WireType.LengthDelimited;
  return scalar === ScalarType.DOUBLE ? WireType.Bit64 : WireType.Varint;
}

function createTooManyValuesError(): ConnectError {
  return new ConnectError(
    `request is too large: it has more than ${VALUES_MAX} fields and list items; send fewer per request`,
    Code.ResourceExhausted,
  );
}
