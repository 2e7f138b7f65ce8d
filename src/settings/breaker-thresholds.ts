/**
 * Parses the circuit breaker settings. Each class of Redis call has its own breaker: `check` adds hits, `refund`
 * subtracts them, and `peek` only reads. A setting is a default followed by optional per-class values, such as
 * `0.5,refund=0.8,peek=0.3`.
 */
import type { BreakerOptions } from '../core/breaker/options.ts';
import { formatDuration, parseGoDuration } from './go-duration.ts';
import { sanitizeForMessage } from './parse-value.ts';
import type { BREAKER_ROWS } from './rows/breaker.ts';
import type { Values } from './table.ts';

export const BREAKER_CLASSES = ['check', 'refund', 'peek'] as const;
type BreakerClass = (typeof BREAKER_CLASSES)[number];
export type BreakerThresholds = Readonly<Record<BreakerClass, Partial<BreakerOptions>>>;

type BreakerVariable = (typeof BREAKER_ROWS)[number]['name'];

interface Threshold {
  readonly option: keyof BreakerOptions;
  readonly kind: 'integer' | 'ratio' | 'duration';
  /** The inclusive range. Durations are in milliseconds. */
  readonly min: number;
  readonly max: number;
}

const THRESHOLDS: Readonly<Record<BreakerVariable, Threshold>> = {
  REDIS_BREAKER_WINDOW: { option: 'windowMs', kind: 'duration', min: 100, max: 600_000 },
  REDIS_BREAKER_CALLS_MIN: { option: 'callsMin', kind: 'integer', min: 1, max: 1_000_000 },
  REDIS_BREAKER_FAILURE_RATIO: { option: 'failureRatio', kind: 'ratio', min: 0.001, max: 1 },
  REDIS_BREAKER_FAILURES_IN_ROW: {
    option: 'failuresInRow',
    kind: 'integer',
    min: 1,
    max: 1_000_000,
  },
  REDIS_BREAKER_SLOW: { option: 'slowMs', kind: 'duration', min: 0.1, max: 60_000 },
  REDIS_BREAKER_SLOW_RATIO: { option: 'slowRatio', kind: 'ratio', min: 0.001, max: 1 },
  REDIS_BREAKER_PROBES: { option: 'probeCount', kind: 'integer', min: 1, max: 1000 },
  REDIS_BREAKER_PROBE_TIMEOUT: { option: 'probeTimeoutMs', kind: 'duration', min: 1, max: 60_000 },
  REDIS_BREAKER_BACKOFF_MIN: { option: 'backoffBaseMs', kind: 'duration', min: 10, max: 600_000 },
  REDIS_BREAKER_BACKOFF_MAX: { option: 'backoffMaxMs', kind: 'duration', min: 10, max: 600_000 },
  REDIS_BREAKER_RAMP: { option: 'rampMs', kind: 'duration', min: 0, max: 600_000 },
};

/** Returns the configured options of each class, and appends errors to `problems`. */
export function parseBreakerThresholds(values: Values, problems: string[]): BreakerThresholds {
  const breakers = { check: {}, refund: {}, peek: {} };
  for (const [name, threshold] of Object.entries(THRESHOLDS)) {
    const text = values[name as BreakerVariable];
    if (text === '') continue;
    const parsed = parseByClass(text, threshold);
    if (parsed === null) problems.push(describeInvalidThreshold(name, text, threshold));
    else
      for (const breakerClass of BREAKER_CLASSES)
        Object.assign(breakers[breakerClass], { [threshold.option]: parsed[breakerClass] });
  }
  const { REDIS_BREAKER_BACKOFF_MIN: backoffMin, REDIS_BREAKER_BACKOFF_MAX: backoffMax } = values;
  for (const breakerClass of BREAKER_CLASSES) {
    const { backoffBaseMs, backoffMaxMs } = breakers[breakerClass] as Partial<BreakerOptions>;
    if (backoffBaseMs === undefined || backoffMaxMs === undefined) continue;
    if (backoffBaseMs <= backoffMaxMs) continue;
    problems.push(
      `REDIS_BREAKER_BACKOFF_MIN=${backoffMin} must not exceed REDIS_BREAKER_BACKOFF_MAX=${backoffMax}`,
    );
    break;
  }
  return breakers;
}

function parseByClass(
  text: string,
  threshold: Threshold,
): Readonly<Record<BreakerClass, number>> | null {
  const [defaultText = '', ...rest] = text.split(',');
  const defaultValue = parseThreshold(defaultText, threshold);
  if (defaultValue === null) return null;
  const byClass = { check: defaultValue, refund: defaultValue, peek: defaultValue };
  for (const part of rest) {
    const [name = '', value = ''] = part.trim().split('=');
    const breakerClass = BREAKER_CLASSES.find((known) => known === name);
    const number = parseThreshold(value, threshold);
    if (breakerClass === undefined || number === null) return null;
    byClass[breakerClass] = number;
  }
  return byClass;
}

function parseThreshold(text: string, { kind, min, max }: Threshold): number | null {
  const trimmed = text.trim();
  const syntax = kind === 'integer' ? /^\d{1,9}$/ : /^(?:\d{1,9}(?:\.\d{1,9})?|\.\d{1,9})$/;
  const number = kind === 'duration' ? parseGoDuration(trimmed) : parseNumber(trimmed, syntax);
  return number !== null && number >= min && number <= max ? number : null;
}

function parseNumber(text: string, syntax: RegExp): number | null {
  return syntax.test(text) ? Number(text) : null;
}

function describeInvalidThreshold(
  name: string,
  text: string,
  { kind, min, max }: Threshold,
): string {
  const [from, to] =
    kind === 'duration' ? [formatDuration(min), formatDuration(max)] : [String(min), String(max)];
  const noun = { integer: 'an integer', ratio: 'a number', duration: 'a duration' }[kind];
  const example = { integer: '20,peek=50', ratio: '0.5,refund=0.8', duration: '500ms,peek=1s' }[
    kind
  ];
  return (
    `${name}=${sanitizeForMessage(text)} must be ${noun} from ${from} to ${to}, optionally followed by ` +
    `values for individual command classes (${BREAKER_CLASSES.join(', ')}); for example ${name}=${example}`
  );
}
