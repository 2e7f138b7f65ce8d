/**
 * Encodes events as Redis stream entries. The fields are flat strings, so `XRANGE` output is readable. Any client can
 * write to a stream, so decoding validates every field.
 */

import type { Invalid } from '../error-text.ts';
import { formatHybridTime, parseHybridTime } from '../hlc/hybrid-time.ts';
import {
  type Detail,
  type Details,
  EVENT_KINDS,
  type EventSource,
  type RecordedEvent,
} from './event.ts';

/** The format version. Readers reject all other versions. */
const VERSION = '1';
/** The maximum length of a string in an event's details, in UTF-16 code units. */
export const TEXT_LENGTH_MAX = 512;
/** Instances are named after their host, and a host name has at most this many characters. */
export const INSTANCE_LENGTH_MAX = 255;
/** The maximum number of fields in `details`. The largest event has 10. */
export const DETAILS_MAX = 24;
/** The maximum length of the details as JSON, including escapes. */
const DETAILS_LENGTH_MAX = 96 * 1024;
const EVENT_NAME = /^[a-z][a-z0-9-]{0,63}$/;
const INTEGER = /^\d{1,16}$/;

export type DecodedEvent = { readonly event: RecordedEvent } | Invalid;

/** Returns alternating field names and values. Long strings are truncated. */
export function encodeEvent(event: RecordedEvent): string[] {
  const { kind, name, at, instance, incarnation, sequence, term, details } = event;
  const fields = ['v', VERSION, 'kind', kind, 'name', name, 'at', formatHybridTime(at)];
  fields.push('from', instance, 'run', String(incarnation), 'seq', String(sequence));
  if (term !== null) fields.push('term', String(term));
  fields.push('details', JSON.stringify(truncateDetails(details)));
  return fields;
}

/** Never throws. */
export function decodeEvent(fields: readonly string[]): DecodedEvent {
  const fieldsByName = new Map<string, string>();
  for (let index = 0; index + 1 < fields.length; index += 2) {
    fieldsByName.set(fields[index] as string, fields[index + 1] as string);
  }
  const version = fieldsByName.get('v');
  if (version === undefined)
    return { problem: 'missing field v: the entry was not written by Weir' };
  if (version !== VERSION) return { problem: `unsupported version ${quoteValue(version)}` };
  const source = parseSource(fieldsByName);
  if ('problem' in source) return source;
  const kind = EVENT_KINDS.find((known) => known === fieldsByName.get('kind'));
  const at = parseHybridTime(fieldsByName.get('at') ?? '');
  const sequence = parseInteger(fieldsByName.get('seq'));
  const name = fieldsByName.get('name') ?? '';
  if (kind === undefined) return describeInvalidField('kind', fieldsByName);
  if (at === null) return describeInvalidField('at', fieldsByName);
  if (sequence === null || sequence === 0) return describeInvalidField('seq', fieldsByName);
  if (!EVENT_NAME.test(name)) return describeInvalidField('name', fieldsByName);
  return decodeTermAndDetails(fieldsByName, { ...source, kind, at, sequence, name });
}

/** Truncates to `lengthMax` code units, including the ellipsis, without splitting a surrogate pair. */
export function truncateWellFormed(text: string, lengthMax: number = TEXT_LENGTH_MAX): string {
  if (text.length <= lengthMax) return text.toWellFormed();
  const end = lengthMax - 1;
  const code = text.charCodeAt(end - 1);
  const splitsSurrogatePair = code >= 0xd800 && code <= 0xdbff;
  return `${text.slice(0, splitsSurrogatePair ? end - 1 : end).toWellFormed()}…`;
}

function truncateDetails(details: Details): Details {
  const truncated = Object.entries(details)
    .slice(0, DETAILS_MAX)
    .map(
      ([name, value]) =>
        [name, typeof value === 'string' ? truncateWellFormed(value) : value] as const,
    );
  // `Object.fromEntries` keeps a detail named `__proto__`, which an assignment would lose.
  return Object.fromEntries(truncated);
}

function parseSource(fields: ReadonlyMap<string, string>): EventSource | Invalid {
  const instance = fields.get('from') ?? '';
  const incarnation = parseInteger(fields.get('run'));
  if (instance === '' || instance.length > INSTANCE_LENGTH_MAX)
    return describeInvalidField('from', fields);
  return incarnation === null ? describeInvalidField('run', fields) : { instance, incarnation };
}

function decodeTermAndDetails(
  fields: ReadonlyMap<string, string>,
  event: Omit<RecordedEvent, 'term' | 'details'>,
): DecodedEvent {
  const term = fields.has('term') ? parseInteger(fields.get('term')) : null;
  if (fields.has('term') && term === null) return describeInvalidField('term', fields);
  const details = parseDetails(fields.get('details') ?? '');
  return details === null
    ? describeInvalidField('details', fields)
    : { event: { ...event, term, details } };
}

function parseDetails(json: string): Details | null {
  if (json.length > DETAILS_LENGTH_MAX) return null;
  let parsed: unknown;
  try {
    parsed = JSON.parse(json);
  } catch {
    return null;
  }
  if (typeof parsed !== 'object' || parsed === null || Array.isArray(parsed)) return null;
  const entries = Object.entries(parsed);
  if (entries.length > DETAILS_MAX || !entries.every(([, value]) => isDetail(value))) return null;
  return Object.fromEntries(entries) as Details;
}

function isDetail(value: unknown): value is Detail {
  return value === null || ['string', 'number', 'boolean'].includes(typeof value);
}

function parseInteger(value: string | undefined): number | null {
  const number = value !== undefined && INTEGER.test(value) ? Number(value) : Number.NaN;
  return Number.isSafeInteger(number) ? number : null;
}

function describeInvalidField(name: string, fields: ReadonlyMap<string, string>): Invalid {
  const value = fields.get(name);
  if (value === undefined) return { problem: `missing field ${name}` };
  return { problem: `invalid field ${name}: ${quoteValue(value)}` };
}

const QUOTED_LENGTH_MAX = 40;

function quoteValue(value: string): string {
  return JSON.stringify(truncateWellFormed(value, QUOTED_LENGTH_MAX));
}
