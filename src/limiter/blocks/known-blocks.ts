/**
 * Remembers the `block_for` blocks that this process has seen, for use during a store outage or overload. They are
 * never written to the store later: by then an operator may have lifted them.
 */
import type { MonotonicMs } from '../../core/time.ts';

/**
 * Beyond either maximum, the oldest blocks are forgotten. The store still has them. At the maximums, the blocks take
 * about 10 MB.
 */
export const KNOWN_BLOCKS_MAX = 50_000;
const KEY_CHARACTERS_MAX = 4_000_000;
/**
 * Eviction frees a batch, down to this fraction of the maximums. Evicting one block at a time is slow, because every
 * search for the oldest Map entry must skip the entries deleted before it.
 */
const RETAINED_RATIO = 0.998;

export interface KnownBlock {
  readonly endsAt: MonotonicMs;
  /** When the client may retry. This is later than `endsAt` if the counter is still exhausted then. */
  readonly retryAt: MonotonicMs;
  /** When this entry was written. */
  readonly seenAt: MonotonicMs;
}

export class KnownBlocks {
  /** By marker key, the oldest first. */
  readonly #blocks = new Map<string, KnownBlock>();
  #keyCharacters = 0;

  /** Returns null unless the block is still running. */
  find(key: string, now: MonotonicMs): KnownBlock | null {
    const block = this.#blocks.get(key);
    if (block === undefined) return null;
    if (now < block.endsAt) return block;
    this.forget(key);
    return null;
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
