/**
 * How a `block_for` block is stored. A marker is a counter that serves as a shared flag. A block's marker is a token
 * bucket with a capacity of one hit, and that hit expires when the block ends:
 *
 *   charge of 1 hit   starts the block, and changes nothing if a block is already running
 *   charge of 0 hits  reads the time that is left
 *   refund of 1 hit   lifts the block
 *
 * Because a block is an ordinary counter, every store supports it, updates it atomically and times it with its own
 * clock. The store saves the remaining time in milliseconds, and the key does not contain `block_for`. So if a reload
 * raises `block_for`, running blocks keep their end time. If it lowers `block_for`, they are capped at the new length.
 */
import type { Rule } from '../../core/rules/rule.ts';
import { createBlockWindow } from '../../core/rules/window.ts';
import type { DurationMs } from '../../core/time.ts';
import type { Check } from '../../core/verdict/check.ts';
import { createMarkerCharge, createMarkerLimit } from '../markers.ts';

export const BLOCK_KINDS = ['block', 'shadow-block'] as const;

export interface BlockKeyOptions {
  /** CACHE_KEY_PREFIX, if other processes share the store. */
  readonly sharedKeyPrefix?: string | undefined;
  readonly isGlobalShadowMode: boolean;
}

/** Returns the limit's `block_for`, or 0 if it has none. */
export function getBlockMs({ rule }: Check): DurationMs {
  return rule?.options.blockMs ?? 0;
}

export function isShadowBlock(check: Check, { isGlobalShadowMode }: BlockKeyOptions): boolean {
  return isGlobalShadowMode || (check.rule as Rule).shadowMode;
}

/**
 * Blocks in shadow mode have their own keys, so that they never lock a client out when the limit becomes enforced. The
 * key includes the window, because limits with different windows need separate blocks. The counter's key is not enough:
 * with KEY_FORMAT=reference, it omits the window.
 */
export function buildBlockKey(
  check: Check,
  options: BlockKeyOptions,
  kind: (typeof BLOCK_KINDS)[number] = isShadowBlock(check, options) ? 'shadow-block' : 'block',
): string {
  const { sharedKeyPrefix: prefix = '' } = options;
  return `${prefix}${kind},${check.limit.window.id},${check.key.slice(prefix.length)}`;
}

export function createBlockCharge(key: string, lengthMs: DurationMs, hits: 0 | 1): Check {
  const limit = createMarkerLimit({ capacity: 1, window: createBlockWindow(lengthMs) });
  return createMarkerCharge({ key, limit, hits });
}

/** Returns the block's remaining time from its marker's reading, or 0 if no block is running. */
export function readRemainingMs({ after, resetMs }: Check): DurationMs {
  return after > 0 ? resetMs : 0;
}
