/**
 * Parses one environment variable according to the type in its row of the settings table. Booleans, numbers and
 * durations follow Go's syntax, except that integers with a leading zero are rejected as ambiguous.
 */
import { escapeInvisible, truncate } from '../core/visible-text.ts';
import { formatDuration, parseGoDuration } from './go-duration.ts';
import type { Address, Row } from './row.ts';

export type Value = string | number | boolean | Address;

/** An invalid value gives `expected`, which completes "VARIABLE must be …", or `text`, a full explanation. */
export type ParseResult =
  { readonly value: Value } | { readonly expected: string } | { readonly text: string };

const BOOLS = new Map([
  ...['1', 't', 'T', 'TRUE', 'true', 'True'].map((text) => [text, true] as const),
  ...['0', 'f', 'F', 'FALSE', 'false', 'False'].map((text) => [text, false] as const),
]);
const INT = /^[+-]?(?:0|[1-9]\d{0,15})$/;
const FLOAT = /^[+-]?(?:\d{1,30}\.?\d{0,30}|\.\d{1,30})(?:[eE][+-]?\d{1,3})?$/;
/** RFC 9110, section 5.6.2: token. */
const HEADER_NAME = /^[!#$%&'*+\-.^_`|~0-9A-Za-z]{1,128}$/;
/** Text settings hold names and paths, never file contents, so longer text is a mistake. */
const TEXT_LENGTH_MAX = 4096;
const QUOTED_LENGTH_MAX = 80;
/** Control characters would break log lines and paths. */
// oxlint-disable-next-line no-control-regex
const CONTROL_CHARACTER = /[\u0000-\u001f\u007f]/;

export function parseValue(row: Row, text: string): ParseResult {
  if (row.word !== undefined && text.toLowerCase() === row.word) return { value: row.word };
  switch (row.type) {
    case 'bool':
      return parseBool(text);
    case 'int':
      return INT.test(text) ? checkRange(row, Number(text)) : { expected: describeRange(row) };
    case 'float':
      return FLOAT.test(text) ? checkRange(row, Number(text)) : { expected: describeRange(row) };
    case 'duration':
      return parseDuration(row, text);
    case 'enum':
      return parseEnum(row, text);
    case 'address':
      return parseAddress(text);
    case 'header-name':
      return HEADER_NAME.test(text)
        ? { value: text }
        : { expected: "a header name of up to 128 letters, digits and !#$%&'*+-.^_`|~" };
    default:
      return parseText(text);
  }
}

/** Describes the valid values, such as `a number from 0 to 1`. */
export function describeRange(row: Row): string {
  const { type, min, max } = row;
  const word = row.word === undefined ? '' : `, or ${row.word}`;
  if (type === 'duration') {
    const [from, to] = [formatDuration(min ?? 0), formatDuration(max ?? 0)];
    return `a duration such as 500ms, 1m30s or 24h, from ${from} to ${to}${word}`;
  }
  const noun = type === 'int' ? 'an integer without leading zeros' : 'a number';
  return `${noun} from ${min} to ${max}${word}`;
}

/** Parses `host:port`. The host may be empty or an IPv6 address in brackets. */
export function splitHostPort(text: string): Address | null {
  const match = /^(\[[0-9A-Fa-f:.%]+\]|[^\s:/?#@[\]]*):(\d{1,5})$/.exec(text);
  if (match === null) return null;
  const port = Number(match[2]);
  if (port > 65_535) return null;
  const host = match[1] as string;
  return { host: host.startsWith('[') ? host.slice(1, -1) : host, port };
}

function parseBool(text: string): ParseResult {
  const value = BOOLS.get(text);
  return value === undefined ? { expected: 'true or false' } : { value };
}

function parseDuration(row: Row, text: string): ParseResult {
  const value = parseGoDuration(text);
  return value === null ? { expected: describeRange(row) } : checkRange(row, value);
}

function checkRange(row: Row, value: number): ParseResult {
  // Adding 0 turns -0 into 0.
  if (value >= (row.min as number) && value <= (row.max as number)) return { value: value + 0 };
  return { expected: describeRange(row) };
}

function parseEnum(row: Row, text: string): ParseResult {
  const lowercaseText = text.toLowerCase();
  const values = row.values as readonly string[];
  const found = values.find((value) => value.toLowerCase() === lowercaseText);
  if (found !== undefined) return { value: found };
  for (const [unsupported, advice] of Object.entries(row.unsupportedValues ?? {})) {
    if (unsupported.toLowerCase() === lowercaseText) return { text: advice };
  }
  const allowed = values.length === 1 ? `${values[0]}` : `one of ${values.join(', ')}`;
  if (row.unknownText === undefined) return { expected: allowed };
  const message = row.unknownText.replace('{value}', () => sanitizeForMessage(text));
  return { text: `${message}; it must be ${allowed}` };
}

/** Truncates and escapes untrusted text for use in a message. */
export function sanitizeForMessage(text: string): string {
  const truncated = truncate(text, QUOTED_LENGTH_MAX);
  return escapeInvisible(JSON.stringify(truncated).slice(1, -1));
}

function parseAddress(text: string): ParseResult {
  const value = splitHostPort(text);
  return value === null
    ? { expected: 'host:port or :port with a port from 0 to 65535' }
    : { value };
}

function parseText(text: string): ParseResult {
  if (text.length > TEXT_LENGTH_MAX) return { expected: `at most ${TEXT_LENGTH_MAX} characters` };
  return CONTROL_CHARACTER.test(text)
    ? { expected: 'text without control characters' }
    : { value: text };
}
