/**
 * Overrides are stored with expiry times by the Redis clock, so that a replica with a wrong clock neither ignores the
 * overrides of others nor erases them. In memory, they use the replica's clock.
 */
import type { DurationMs, WallMs } from '../../core/time.ts';
import { monotonicNow, wallNow } from '../../runtime/clocks.ts';
import type { OverrideSet } from './override-set.ts';

/** A smaller difference is ignored, so that healthy replicas never convert a time. */
const TOLERANCE_MS: DurationMs = 30_000;
const MEASURE_INTERVAL_MS: DurationMs = 5000;
/** A clock that jumps by this much is measured at once. */
const JUMP_MS: DurationMs = 1000;

export class OverrideClock {
  /** How far this replica's clock is ahead of the Redis clock. */
  aheadMs: DurationMs = 0;
  readonly #readRedisTime: () => Promise<WallMs>;
  #measured = { wallMs: 0, monotonicMs: Number.NEGATIVE_INFINITY };

  constructor(readRedisTime: () => Promise<WallMs>) {
    this.#readRedisTime = readRedisTime;
  }

  /** Returns true if `aheadMs` has changed. Never rejects. */
  async measure(): Promise<boolean> {
    const now = { wallMs: wallNow(), monotonicMs: monotonicNow() };
    const elapsedMs = now.monotonicMs - this.#measured.monotonicMs;
    const jumpMs = Math.abs(now.wallMs - this.#measured.wallMs - elapsedMs);
    if (elapsedMs < MEASURE_INTERVAL_MS && jumpMs < JUMP_MS) return false;
    const redisMs = await this.#readRedisTime().catch(() => null);
    // A reply that was delayed, as by a paused process, says nothing about the clocks.
    if (redisMs === null || monotonicNow() - now.monotonicMs > TOLERANCE_MS / 2) return false;
    this.#measured = now;
    const aheadMs = Math.round(now.wallMs - redisMs);
    if (Math.abs(aheadMs - this.aheadMs) <= TOLERANCE_MS) return false;
    this.aheadMs = Math.abs(aheadMs) <= TOLERANCE_MS ? 0 : aheadMs;
    return true;
  }

  toLocal<T extends { readonly untilMs: WallMs }>(items: readonly T[]): readonly T[] {
    return shift(items, this.aheadMs);
  }

  toStored(set: OverrideSet): OverrideSet {
    const byMs = 0 - this.aheadMs;
    return { ...set, overrides: shift(set.overrides, byMs), credits: shift(set.credits, byMs) };
  }
}

function shift<T extends { readonly untilMs: WallMs }>(
  items: readonly T[],
  byMs: DurationMs,
): readonly T[] {
  return byMs === 0 ? items : items.map((item) => ({ ...item, untilMs: item.untilMs + byMs }));
}
