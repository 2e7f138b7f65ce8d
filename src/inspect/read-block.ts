/**
 * Reads and lifts the `block_for` block of a counter, for `weir explain`, `weir counter` and `weir lockout`. A block is stored as a
 * marker: an extra counter that is nonzero while the block lasts.
 */
import type { DurationMs } from '../core/time.ts';
import type { Check } from '../core/verdict/check.ts';
import {
  BLOCK_KINDS,
  type BlockKeyOptions,
  buildBlockKey,
  createBlockCharge,
  getBlockMs,
  readRemainingMs,
} from '../limiter/blocks/block-marker.ts';
import type { CounterStore } from '../limiter/counter-store.ts';
import { chargeCheck } from './descriptor-checks.ts';

export interface BlockSources extends BlockKeyOptions {
  readonly store: Pick<CounterStore, 'charge'>;
}

export interface BlockReading {
  /** 0 if the counter is not blocked, or if `error` is set. */
  readonly remainingMs: DurationMs;
  readonly error: string | null;
}

export async function readBlock(check: Check, sources: BlockSources): Promise<BlockReading> {
  if (getBlockMs(check) === 0) return { remainingMs: 0, error: null };
  const marker = createBlockCharge(buildBlockKey(check, sources), getBlockMs(check), 0);
  const error = await chargeCheck(marker, sources.store);
  if (error !== null) return { remainingMs: 0, error: `cannot read the lockout: ${error}` };
  return { remainingMs: readRemainingMs(marker), error };
}

/**
 * Lifts the counter's blocks, including those that the current limit ignores. Otherwise they would return when a reload
 * restores `block_for` or ends shadow mode. Resolves to an error message, or to null on success.
 */
export async function liftBlock(check: Check, sources: BlockSources): Promise<string | null> {
  const lift = (kind: (typeof BLOCK_KINDS)[number]): Promise<string | null> => {
    // A stored block is capped at the charge's length, so a refund of any length ends it.
    const marker = createBlockCharge(
      buildBlockKey(check, sources, kind),
      getBlockMs(check) || 1000,
      1,
    );
    marker.isRefund = true;
    return chargeCheck(marker, sources.store);
  };
  const errors = await Promise.all(BLOCK_KINDS.map(lift));
  // A server without scripts refuses the refund, which must not fail the reset of an ordinary limit.
  return getBlockMs(check) === 0 ? null : (errors.find((error) => error !== null) ?? null);
}
