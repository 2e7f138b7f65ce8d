/**
 * How a lockout is stored. A marker is a counter that serves as a shared flag. A lockout's marker is a token
 * bucket with a capacity of one hit, and that hit expires when the lockout ends:
 *
 *   charge of 1 hit   starts the lockout, and changes nothing if a lockout is already running
 *   charge of 0 hits  reads the time that is left
 *   refund of 1 hit   lifts the lockout
 *
 * Because a lockout is an ordinary counter, every store supports it, updates it atomically and times it with its own
 * clock. The store saves the remaining time in milliseconds, and the key does not contain `block_for`. So if a reload
 * raises `block_for`, running lockouts keep their end time. If it lowers `block_for`, they are capped at the new
 * length.
 */
import type { Rule } from '../../core/rules/rule.ts';
import { createLockoutWindow } from '../../core/rules/window.ts';
import type { DurationMs } from '../../core/time.ts';
import type { Check } from '../../core/verdict/check.ts';
import { createMarkerCharge, createMarkerLimit } from '../markers.ts';

export const LOCKOUT_KINDS = ['block', 'shadow-block'] as const;

export interface LockoutKeyOptions {
  /** CACHE_KEY_PREFIX, if other processes share the store. */
  readonly sharedKeyPrefix?: string | undefined;
  readonly isGlobalShadowMode: boolean;
}

/** Returns the limit's `block_for`, or 0 if it has none. */
export function getLockoutMs({ rule }: Check): DurationMs {
  return rule?.options.blockMs ?? 0;
}

export function isShadowLockout(check: Check, { isGlobalShadowMode }: LockoutKeyOptions): boolean {
  return isGlobalShadowMode || (check.rule as Rule).shadowMode;
}

/**
 * Lockouts in shadow mode have their own keys, so that they never lock a client out when the limit becomes enforced.
 * The key includes the window, because limits with different windows need separate lockouts. The counter's key is not
 * enough: with KEY_FORMAT=reference, it omits the window.
 */
export function buildLockoutKey(
  check: Check,
  options: LockoutKeyOptions,
  kind: (typeof LOCKOUT_KINDS)[number] = isShadowLockout(check, options) ? 'shadow-block' : 'block',
): string {
  const { sharedKeyPrefix: prefix = '' } = options;
  return `${prefix}${kind},${check.limit.window.id},${check.key.slice(prefix.length)}`;
}

export function createLockoutCharge(key: string, lengthMs: DurationMs, hits: 0 | 1): Check {
  const limit = createMarkerLimit({ capacity: 1, window: createLockoutWindow(lengthMs) });
  return createMarkerCharge({ key, limit, hits });
}

/** Returns the lockout's remaining time from its marker's reading, or 0 if no lockout is running. */
export function readRemainingMs({ after, resetMs }: Check): DurationMs {
  return after > 0 ? resetMs : 0;
}
