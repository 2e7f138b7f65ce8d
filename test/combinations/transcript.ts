/**
 * Responses as lines of text, which are easy to compare and to print. In an expected line, `«3..5»` stands for any integer
 * in that range.
 */
import type { RateLimitResponse } from '../../src/gen/envoy/service/ratelimit/v3/rls_pb.ts';
import { CALL_MODES } from './inputs.ts';
import type { CounterJson, ExplainedJson } from './replica.ts';
import { PROTO_UNITS } from './replica.ts';

/** The order of the names in this header is unspecified. */
export const NEAR_HEADER = 'x-ratelimit-near';
const CODES = ['UNKNOWN', 'OK', 'OVER_LIMIT'];

/** In an expected line, this stands for the content of a JSON string. */
export const ANY_TEXT = '«text»';

/** A number of seconds. Both bounds are inclusive. */
export interface Range {
  readonly min: number;
  readonly max: number;
}

export function formatRange({ min, max }: Range): string {
  return min === max ? String(min) : `«${min}..${max}»`;
}

export function matchesLines(expected: readonly string[], actual: readonly string[]): boolean {
  return (
    expected.length === actual.length &&
    expected.every((line, index) => matchesLine(line, actual[index] ?? ''))
  );
}

function matchesLine(expected: string, actual: string): boolean {
  if (expected === actual) return true;
  let rest = actual;
  // The split keeps the wildcards at the odd positions.
  for (const [index, part] of expected.split(/(«.*?»)/).entries()) {
    const length = index % 2 === 1 ? matchWildcard(part, rest) : matchLiteral(part, rest);
    if (length === null) return false;
    rest = rest.slice(length);
  }
  return rest === '';
}

/** Like `matchWildcard`, returns the length of the match at the start of `text`, or null. */
function matchLiteral(literal: string, text: string): number | null {
  return text.startsWith(literal) ? literal.length : null;
}

function matchWildcard(wildcard: string, text: string): number | null {
  if (wildcard === ANY_TEXT) return /^[^"]+/.exec(text)?.[0].length ?? null;
  const [min = 0, max = 0] = wildcard.slice(1, -1).split('..').map(Number);
  const digits = /^\d+/.exec(text)?.[0];
  return digits !== undefined && Number(digits) >= min && Number(digits) <= max
    ? digits.length
    : null;
}

export interface StatusFields {
  readonly code: string;
  /** Absent if the status has no `current_limit`. */
  readonly limit?: {
    readonly requests: number;
    readonly unit: string | null;
    readonly multiplier: number;
    readonly name: string;
    readonly reset: string;
  };
  readonly remaining: number;
  readonly isShadowOver: boolean;
}

export interface ResponseFields {
  readonly code: string;
  readonly mode: string;
  readonly statuses: readonly StatusFields[];
  readonly headers: readonly (readonly [name: string, value: string])[];
  readonly requestHeaders: readonly (readonly [name: string, value: string])[];
  readonly body: string;
  readonly slots: number;
}

export function formatResponse(fields: ResponseFields): string[] {
  const { code, mode, statuses, headers, requestHeaders, body, slots } = fields;
  return [
    `${code} to ${mode}`,
    ...statuses.map(formatStatus),
    ...headers.map(([name, value]) => `header ${name}: ${value}`).sort(),
    ...requestHeaders.map(([name, value]) => `request header ${name}: ${value}`).sort(),
    ...(body === '' ? [] : [`body ${body}`]),
    ...(slots === 0 ? [] : [`slots ${slots}`]),
  ];
}

function formatStatus({ code, limit, remaining, isShadowOver }: StatusFields): string {
  const described = limit
    ? `'${limit.name}' ${limit.requests}/${limit.multiplier} ${limit.unit} reset=${limit.reset}`
    : 'no limit';
  return `status ${code} ${described} remaining=${remaining}${isShadowOver ? ' shadow' : ''}`;
}

/** Returns the `weir_place` that the response asks the client to send back, if any. */
export function readSlotToken({ dynamicMetadata }: RateLimitResponse): string | undefined {
  return dynamicMetadata?.['weir_place'] as string | undefined;
}

export function readResponse(response: RateLimitResponse): ResponseFields {
  return {
    code: CODES[response.overallCode] ?? '',
    mode: CALL_MODES[response.quotaMode] ?? '',
    statuses: response.statuses.map((status) => ({
      code: CODES[status.code] ?? '',
      ...(status.currentLimit && {
        limit: {
          requests: status.currentLimit.requestsPerUnit,
          unit: PROTO_UNITS[status.currentLimit.unit - 1] ?? null,
          multiplier: status.currentLimit.unitMultiplier ?? 1,
          name: status.currentLimit.name,
          reset: String(status.durationUntilReset?.seconds),
        },
      }),
      remaining: status.limitRemaining,
      isShadowOver: status.shadowOverLimit,
    })),
    headers: response.responseHeadersToAdd.map(({ key, value }) => [
      key,
      key === NEAR_HEADER ? value.split(', ').sort().join(', ') : value,
    ]),
    requestHeaders: response.requestHeadersToAdd.map(({ key, value }) => [key, value]),
    body: Buffer.from(response.rawBody).toString(),
    slots: readSlotToken(response)?.split(',').length ?? 0,
  };
}

export function formatCounter(counter: CounterJson): string {
  const { allows, capacity = 0, used = 0, isOver, isTrial, fromRequest, unknown } = counter;
  const notes = [isOver && 'over', isTrial && 'shadow', fromRequest && 'from request', unknown];
  if (counter.blockedUntil) notes.push(`locked out until ${Date.parse(counter.blockedUntil)}`);
  return [`counter ${allows}: ${used} of ${capacity}`, ...notes.filter(Boolean)].join(', ');
}

export function formatExplained(explained: ExplainedJson): string {
  const { count, countFailure, remaining, fromRequest } = explained;
  return `explain count=${count ?? countFailure} remaining=${remaining}${fromRequest ? ', from request' : ''}`;
}
