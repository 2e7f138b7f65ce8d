/**
 * Rejects invalid `/json` bodies that would be slow to parse. Within the default size limit, deep nesting, 90,000
 * distinct keys or a million-digit number each take about 200 ms to parse. 340,000 empty objects take about 60 ms.
 */
import type { JsonValue } from '@bufbuild/protobuf';
import type { RequestBounds } from '../../core/rules/request-bounds.ts';
import { PRECHECK_BYTES_MIN } from './count-guard.ts';

/** A valid request nests 5 levels deep. */
const DEPTH_MAX = 16;
/** A valid request has fewer than 20 distinct JSON keys, counting both camelCase and snake_case. */
const KEYS_MAX = 64;
/** A 64-bit number has at most 20 digits. */
const NUMBER_LENGTH_MAX = 100;
/** An entry is 3 JSON values: an object and its 2 fields. The rest of a descriptor has fewer than 12. */
const VALUES_PER_ENTRY = 3;
const VALUES_PER_DESCRIPTOR = 12;
/** With this margin, a body with slightly too many descriptors or entries is parsed and gets a more precise error. */
const SPARE_VALUES = 5000;

const [QUOTE, BACKSLASH, COLON, COMMA] = [0x22, 0x5c, 0x3a, 0x2c];
const [OPEN_BRACKET, CLOSE_BRACKET, OPEN_BRACE, CLOSE_BRACE] = [0x5b, 0x5d, 0x7b, 0x7d];

/** Thrown if a body has more JSON values than REQUEST_DESCRIPTORS_MAX and REQUEST_ENTRIES_MAX make possible. */
export class TooManyValuesError extends Error {}

/** Parses the body. Throws if it is not JSON or cannot be a rate limit request. */
export function parseRequestJson(body: string, bounds: RequestBounds): JsonValue {
  if (body.length < PRECHECK_BYTES_MIN) return JSON.parse(body) as JsonValue;
  checkStructure(body, bounds);
  const json = JSON.parse(body) as { descriptors?: unknown } | null;
  if (Array.isArray(json?.descriptors)) json.descriptors.forEach(checkHitsAddend);
  return json as JsonValue;
}

function checkStructure(body: string, { descriptorsMax, entriesMax }: RequestBounds): void {
  const valuesMax =
    SPARE_VALUES + descriptorsMax * (VALUES_PER_DESCRIPTOR + entriesMax * VALUES_PER_ENTRY);
  const keys = new Set<string>();
  let depth = 0;
  // Every value inside the body follows a comma or an opening bracket.
  let values = 0;
  let stringStart = 0;
  let stringEnd = 0;
  for (let index = 0; index < body.length; index += 1) {
    const code = body.charCodeAt(index);
    if (code === QUOTE) {
      stringStart = index + 1;
      stringEnd = findStringEnd(body, stringStart);
      index = stringEnd;
    } else if (code === COLON) {
      keys.add(body.slice(stringStart, stringEnd));
      if (keys.size > KEYS_MAX) throw new Error(`body: more than ${KEYS_MAX} distinct field names`);
    } else if (code === OPEN_BRACKET || code === OPEN_BRACE) {
      depth += 1;
      values += 1;
      if (depth > DEPTH_MAX) throw new Error(`body: nested more than ${DEPTH_MAX} levels deep`);
    } else if (code === CLOSE_BRACKET || code === CLOSE_BRACE) depth -= 1;
    else if (code === COMMA) values += 1;
    if (values > valuesMax) {
      throw new TooManyValuesError(
        `body: more than ${valuesMax} values (REQUEST_DESCRIPTORS_MAX, REQUEST_ENTRIES_MAX)`,
      );
    }
  }
}

function findStringEnd(body: string, start: number): number {
  let index = start;
  while (index < body.length && body.charCodeAt(index) !== QUOTE) {
    index += body.charCodeAt(index) === BACKSLASH ? 2 : 1;
  }
  return index;
}

function checkHitsAddend(descriptor: Readonly<Record<string, unknown>> | null): void {
  for (const value of [descriptor?.['hitsAddend'], descriptor?.['hits_addend']]) {
    if (typeof value !== 'string' || value.length <= NUMBER_LENGTH_MAX) continue;
    throw new Error('hits_addend: not a 64-bit number');
  }
}
