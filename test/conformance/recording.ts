/**
 * The format of cases recorded from envoyproxy/ratelimit. Recorded and actual responses are normalized to proto3 JSON,
 * and reset times are range-checked and replaced by a placeholder.
 */
import { readFileSync } from 'node:fs';
import type { JsonObject, JsonValue } from '@bufbuild/protobuf';
import type { Outcome } from '../support/clients/rls-client.ts';
import { isValidReset, type WindowAlignment } from './window-check.ts';

export interface HttpStep {
  readonly path?: string;
  readonly method?: string;
  readonly body?: string;
}

/** Each step sets one action. */
export interface Step {
  /** Checks whether the service starts. If it does not, its output must contain these strings. */
  readonly start?: readonly string[];
  /** ShouldRateLimit over gRPC. */
  readonly request?: JsonObject;
  /** A request to the HTTP port. */
  readonly http?: HttpStep;
  /** Prometheus samples whose line starts with one of these. */
  readonly metrics?: readonly string[];
  /** The debug dump of the rules. */
  readonly rlconfig?: true;
  /** Limits files to change; null removes one. */
  readonly write?: Readonly<Record<string, string | null>>;
  /** The time for written files to take effect. */
  readonly waitMs?: number;
  /** Counters in Redis whose keys end with the start of a window of this unit. */
  readonly counters?: string;
  /** Commands for Redis. */
  readonly redis?: readonly (readonly string[])[];
  readonly redisSignal?: 'SIGSTOP' | 'SIGCONT';
  /** A request that is sent `times` times, ignoring responses, so that the service notices lost connections. */
  readonly poke?: JsonObject;
  readonly times?: number;
  readonly expect?: JsonValue;
}

export interface Case {
  readonly name: string;
  readonly files: Readonly<Record<string, string>>;
  /** `{dir}` in a value expands to RUNTIME_ROOT. */
  readonly env?: Readonly<Record<string, string>>;
  /** The windows that are not aligned to the epoch. */
  readonly windows?: WindowAlignment;
  /** Starts a dedicated Redis with these arguments. */
  readonly redisArgs?: readonly string[];
  readonly redisPassword?: string;
  readonly steps: readonly Step[];
}

const RESET_MARK = '1..unit';
const RESET_HEADER_MARK = 'seconds';

export function readCases(file: string): readonly Case[] {
  const text = readFileSync(new URL(file, import.meta.url), 'utf8');
  return (JSON.parse(text) as { cases: Case[] }).cases;
}

function isObject(value: JsonValue | undefined): value is JsonObject {
  return typeof value === 'object' && value !== null && !Array.isArray(value);
}

/** Converts a recorded request to proto3 JSON, which unwraps wrapper types. */
export function requestJson(recorded: JsonObject): JsonObject {
  const descriptors = (recorded['descriptors'] ?? []) as JsonObject[];
  return {
    ...recorded,
    descriptors: descriptors.map(({ hitsAddend, ...rest }) =>
      isObject(hitsAddend) ? { ...rest, hitsAddend: hitsAddend['value'] ?? '0' } : rest,
    ),
  };
}

/** Normalizes a recorded response. */
export function expectedOutcome(recorded: JsonValue): JsonValue {
  if (!isObject(recorded) || !isObject(recorded['response'])) return recorded;
  const { dynamicMetadata, ...response } = recorded['response'];
  if (!isObject(dynamicMetadata)) return { response };
  return { response: { ...response, dynamicMetadata: structJson(dynamicMetadata) } };
}

/** Converts a `google.protobuf.Struct` to plain JSON. */
function structJson(struct: JsonObject): JsonObject {
  const fields = (struct['fields'] ?? {}) as Record<string, JsonObject>;
  return Object.fromEntries(Object.entries(fields).map(([key, value]) => [key, valueJson(value)]));
}

function valueJson(value: JsonObject): JsonValue {
  const { structValue, listValue } = value;
  if (isObject(structValue)) return structJson(structValue);
  if (isObject(listValue)) return ((listValue['values'] ?? []) as JsonObject[]).map(valueJson);
  return value['stringValue'] ?? value['numberValue'] ?? value['boolValue'] ?? null;
}

/** The context for checking time-dependent fields. */
export interface TimeContext {
  /** Seconds since the epoch. */
  readonly sentAt: number;
  readonly cuts: WindowAlignment | undefined;
  /** Names of the headers with seconds until the reset. */
  readonly resetHeaders: Readonly<Record<'responseHeadersToAdd' | 'requestHeadersToAdd', string>>;
}

/** Normalizes an actual response, replacing time-dependent fields with placeholders. */
export function normalizeOutcome(outcome: Outcome, context: TimeContext): JsonValue {
  if ('error' in outcome) return { error: outcome.error };
  const response: JsonObject = { ...outcome.response };
  const { statuses } = response;
  if (statuses !== undefined) {
    response['statuses'] = (statuses as JsonObject[]).map((status) => markReset(status, context));
  }
  for (const [list, name] of Object.entries(context.resetHeaders)) {
    const headers = response[list] as JsonObject[] | undefined;
    if (headers === undefined) continue;
    response[list] = headers.map((header) =>
      String(header['key']).toLowerCase() === name.toLowerCase()
        ? { ...header, value: markSeconds(String(header['value'])) }
        : header,
    );
  }
  return { response };
}

function markReset(status: JsonObject, { sentAt, cuts }: TimeContext): JsonObject {
  // The recorded version does not have this field.
  const { shadowOverLimit: _unknown, ...known } = status;
  const { durationUntilReset: reset, currentLimit } = known;
  if (reset === undefined) return known;
  const unit = isObject(currentLimit) ? String(currentLimit['unit']) : '';
  const seconds = /^\d+s$/.test(String(reset)) ? Number.parseInt(String(reset), 10) : -1;
  const isRight = isValidReset(seconds, unit, { sentAt, now: Date.now() / 1000, cuts });
  return { ...known, durationUntilReset: isRight ? RESET_MARK : `wrong: ${reset}` };
}

function markSeconds(value: string): string {
  return /^\d+$/.test(value) ? RESET_HEADER_MARK : `not a number: ${value}`;
}
