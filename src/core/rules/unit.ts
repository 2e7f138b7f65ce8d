/**
 * The units of a limit, numbered as in `RateLimitResponse.RateLimit.Unit` (rls.proto). window.ts defines when their
 * windows start and end.
 */
import type { DurationMs } from '../time.ts';

export const Unit = {
  UNKNOWN: 0,
  SECOND: 1,
  MINUTE: 2,
  HOUR: 3,
  DAY: 4,
  MONTH: 5,
  YEAR: 6,
  WEEK: 7,
} as const;

export type Unit = (typeof Unit)[keyof typeof Unit];

/** Indexed by unit. */
export const UNIT_SECONDS: readonly number[] = [
  0, 1, 60, 3600, 86_400, 2_592_000, 31_536_000, 604_800,
];

/** Indexed by unit. */
export const UNIT_NAMES: readonly string[] = [
  'UNKNOWN',
  'SECOND',
  'MINUTE',
  'HOUR',
  'DAY',
  'MONTH',
  'YEAR',
  'WEEK',
];

/** Formats as `minute` or `5 minutes`. */
export function formatUnit(unit: Unit, multiplier = 1): string {
  const name = (UNIT_NAMES[unit] as string).toLowerCase();
  return multiplier === 1 ? name : `${multiplier} ${name}s`;
}

/** Formats as `100/minute`. */
export function formatRate(limit: {
  readonly requestsPerUnit: number;
  readonly unit: Unit;
  readonly unitMultiplier?: number;
}): string {
  return `${limit.requestsPerUnit}/${formatUnit(limit.unit, limit.unitMultiplier)}`;
}

/** The letter of each unit in counter keys. `m` is minute and `o` is month. */
export const UNIT_LETTERS: readonly string[] = ['', 's', 'm', 'h', 'd', 'o', 'y', 'w'];

/** Names are case-insensitive. Returns UNKNOWN for any other text. */
export function parseUnit(name: string): Unit {
  const index = UNIT_NAMES.indexOf(name.toUpperCase());
  return (index > 0 ? index : Unit.UNKNOWN) as Unit;
}

/** False for UNKNOWN and for numbers outside the enum. */
export function isUnit(value: number): value is Unit {
  return value > 0 && value < UNIT_SECONDS.length;
}

export function getUnitMs(unit: Unit): DurationMs {
  return (UNIT_SECONDS[unit] as number) * 1000;
}
