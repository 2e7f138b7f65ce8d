/**
 * Remembers the `block_for` blocks that this process has seen, for use during a store outage or overload. They are
 * never written to the store later: by then an operator may have lifted them.
 */
import type { DurationMs, MonotonicMs } from '../../core/time.ts';
import type { Check } from '../../core/verdict/check.ts';
import type { RememberedCount, RememberedCounts } from '../counter-store.ts';
import { createBlockCharge } from './block-marker.ts';

/**
 * Beyond either maximum, the oldest blocks are forgotten. The store still has them. At the maximums, the blocks take
 * about 20 MB.
 */
export const KNOWN_BLOCKS_MAX = 50_000;
const KEY_CHARACTERS_MAX = 4_000_000;
/**
 * Eviction frees a batch, down to this fraction of the maximums. Evicting one block at a time is slow, because every
 * search for the oldest Map entry must skip the entries deleted before it.
 */
const RETAINED_RATIO = 0.998;
/** One successful read does not end an outage, because it may come from another server of a cluster. */
const OUTAGE_QUIET_MS: DurationMs = 60_000;

export interface KnownBlock {
  readonly endsAt: MonotonicMs;
  /** When the client may retry. This is later than `endsAt` if the counter is still exhausted then. */
  readonly retryAt: MonotonicMs;
  /** When this entry was written. */
  readonly seenAt: MonotonicMs;
  /** The block could not be stored. It must not return when the store fails again. */
  readonly endsWithOutage?: boolean;
  /** The rejection that started the block was a guess (`Charge.isGuess`). */
  readonly isGuess?: boolean;
  /** The locked-out counter. Absent if an override's mode `local` keeps the block out of the store. */
  readonly counter?: Pick<Check, 'key' | 'limit'> | undefined;
}

export class KnownBlocks implements RememberedCounts {
  /** By marker key, the oldest first. */
  readonly #blocks = new Map<string, KnownBlock>();
  #keyCharacters = 0;
  #lastFailureAt: MonotonicMs = -Infinity;
  /** Every outage that began before this time is over. */
  #lastHealthyAt: MonotonicMs = -Infinity;

  /** Records whether the store answered a read of blocks. */
  recordRead(isFailure: boolean, now: MonotonicMs): void {
    if (isFailure) this.#lastFailureAt = now;
    else if (now - this.#lastFailureAt >= OUTAGE_QUIET_MS) this.#lastHealthyAt = now;
  }

  /** Returns null unless the block is still running. */
  find(key: string, now: MonotonicMs): KnownBlock | null {
    const block = this.#blocks.get(key);
    if (block === undefined) return null;
    const isOutdated = block.endsWithOutage === true && block.seenAt < this.#lastHealthyAt;
    if (now < block.endsAt && !isOutdated) return block;
    this.forget(key);
    return null;
  }

  /** The newest come first, because expired blocks collect at the other end. */
  listKeys(): string[] {
    return [...this.#blocks.keys()].reverse();
  }

  recall(key: string): RememberedCount[] {
    const block = this.#blocks.get(key);
    if (block?.counter === undefined) return [];
    const { counter } = block;
    const onReread: RememberedCount['onReread'] = (count, reread) => {
      // A request may have started a new block during the read.
      if (count > 0 || this.#blocks.get(key) !== block) return;
      this.forget(key);
      // With an outdated count, the local fallback would start a new block.
      reread(counter.key);
    };
    return [{ key, limit: createBlockCharge(key, counter.limit.blockMs, 0).limit, onReread }];
  }

  remember(key: string, block: KnownBlock): void {
    if (!this.#blocks.has(key)) this.#keyCharacters += key.length;
    this.#blocks.set(key, block);
    if (!this.#exceedsRatioOfMax(1)) return;
    for (const oldest of this.#blocks.keys()) {
      if (!this.#exceedsRatioOfMax(RETAINED_RATIO)) break;
      this.forget(oldest);
    }
  }

  #exceedsRatioOfMax(ratio: number): boolean {
    return (
      this.#blocks.size > KNOWN_BLOCKS_MAX * ratio ||
      this.#keyCharacters > KEY_CHARACTERS_MAX * ratio
    );
  }

  forget(key: string): void {
    if (this.#blocks.delete(key)) this.#keyCharacters -= key.length;
  }
}
