/**
 * Formats a log entry as one line of text or JSON. Values may come from hostile callers, so line breaks, terminal
 * controls and bidirectional marks are escaped, and long values are truncated.
 */
import { truncate } from '../core/visible-text.ts';

export type LogLevelName = 'TRACE' | 'DEBUG' | 'INFO' | 'WARN' | 'ERROR' | 'FATAL' | 'PANIC';
export type LogFields = Readonly<Record<string, string | number | boolean | null | undefined>>;

export interface LogEntry {
  readonly time: string;
  readonly level: LogLevelName;
  readonly message: string;
  readonly fields: LogFields;
}

/** In UTF-16 code units. Long enough for a stack trace. */
const VALUE_LENGTH_MAX = 2048;
const FIELDS_MAX = 32;

/** The level names of envoyproxy/ratelimit, which existing log queries use. */
const LEVEL_TEXT: Readonly<Record<LogLevelName, string>> = {
  TRACE: 'trace',
  DEBUG: 'debug',
  INFO: 'info',
  WARN: 'warning',
  ERROR: 'error',
  FATAL: 'fatal',
  PANIC: 'panic',
};

/** Every line has these fields already. A custom field with one of these names gets the prefix `fields.`. */
const RESERVED_FIELD_NAMES = new Set(['@timestamp', '@message', 'time', 'msg', 'level']);
/** Matches a value that needs no quotes in a text line. */
const PLAIN = /^[\w.:/@+*-]+$/;
/** Valid in JSON but unsafe to display: C1 controls, line separators and bidirectional marks. */
const INVISIBLE = /[\u007f-\u009f\u200b-\u200f\u2028-\u202e\u2066-\u2069\ufeff]/g;

/** `time="…" level=info msg="…" key=value` */
export function formatTextLine({ time, level, message, fields }: LogEntry): string {
  let line = `time="${time}" level=${LEVEL_TEXT[level]} msg=${quote(message)}`;
  for (const [name, value] of sanitizeFields(fields)) {
    const text = String(value);
    line += ` ${name}=${PLAIN.test(text) ? text : quote(text)}`;
  }
  return line;
}

/** `{"@timestamp":"…","@message":"…","level":"info","key":"value"}` */
export function formatJsonLine({ time, level, message, fields }: LogEntry): string {
  let line = `{"@timestamp":"${time}","@message":${quote(message)},"level":"${LEVEL_TEXT[level]}"`;
  for (const [name, value] of sanitizeFields(fields)) {
    line += `,"${name}":${typeof value === 'string' ? quote(value) : JSON.stringify(value)}`;
  }
  return `${line}}`;
}

function sanitizeFields(fields: LogFields): [string, string | number | boolean | null][] {
  return Object.entries(fields)
    .filter((field): field is [string, string | number | boolean | null] => field[1] !== undefined)
    .slice(0, FIELDS_MAX)
    .map(([name, value]) => [
      sanitizeFieldName(name),
      typeof value === 'string' ? truncate(value, VALUE_LENGTH_MAX) : value,
    ]);
}

function sanitizeFieldName(name: string): string {
  const safe = name.replaceAll(/[^\w.@-]/g, '_');
  return RESERVED_FIELD_NAMES.has(safe) ? `fields.${safe}` : safe;
}

function quote(text: string): string {
  return JSON.stringify(truncate(text, VALUE_LENGTH_MAX)).replaceAll(
    INVISIBLE,
    (char) => `\\u${char.charCodeAt(0).toString(16).padStart(4, '0')}`,
  );
}
