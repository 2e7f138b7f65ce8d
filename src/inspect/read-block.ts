/**
 * Reads and lifts the `block_for` block of a counter, for `weir explain` and `weir counter`. A block is stored as a
 * marker: an extra counter that is nonzero while the block lasts.
 */
import type { DurationMs } from '../core/time.ts';
import type { Check } from '../core/verdict/check.ts';
import {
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
  if (error !== null) return { remainingMs: 0, error: `cannot read the block: ${error}` };
  return { remainingMs: readRemainingMs(marker), error };
}

/** Resolves to an error message, or to null on success. */
export function liftBlock(check: Check, sources: BlockSources): Promise<string | null> {
  const marker = createBlockCharge(buildBlockKey(check, sources), getBlockMs(check), 1);
  marker.isRefund = true;
  return chargeCheck(marker, sources.store);
}
