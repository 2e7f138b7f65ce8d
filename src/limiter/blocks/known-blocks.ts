/**
 * Remembers the `block_for` blocks that this process has seen, for use during a store outage or overload. A failed
 * write of a block is retried in the background, so that it reaches the other replicas after an outage.
 */
import type { DurationMs, MonotonicMs } from '../../core/time.ts';
import type { ChargeGroup, CounterStore } from '../counter-store.ts';
import { MarkerCall } from '../markers.ts';
import { createBlockCharge } from './block-marker.ts';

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
const RETRY_INTERVAL_MS: DurationMs = 500;
/** Keeps each batch of retried writes small enough not to delay requests. */
export const RETRY_BATCH_MAX = 500;

export interface KnownBlock {
  readonly endsAt: MonotonicMs;
  /** When the client may retry. This is later than `endsAt` if the counter is still exhausted then. */
  readonly retryAt: MonotonicMs;
  /** When this entry was written. */
  readonly seenAt: MonotonicMs;
}

export interface KnownBlockOptions {
  readonly store: Pick<CounterStore, 'charge'>;
  readonly monotonicNow: () => MonotonicMs;
}

export class KnownBlocks {
  readonly #options: KnownBlockOptions;
  /** By marker key, the oldest first. */
  readonly #blocks = new Map<string, KnownBlock>();
  /** The keys of the blocks that have not yet been written to the store successfully. */
  readonly #unstored = new Set<string>();
  #keyCharacters = 0;
  /** A retry is scheduled or in flight. */
  #isRetrying = false;

  constructor(options: KnownBlockOptions) {
    this.#options = options;
  }

  /** Returns null unless the block is still running. */
  find(key: string, now: MonotonicMs): KnownBlock | null {
    const block = this.#blocks.get(key);
    if (block === undefined) return null;
    if (now < block.endsAt) return block;
    this.forget(key);
    return null;
  }

  isUnstored(key: string): boolean {
    return this.#unstored.has(key);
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
    this.#unstored.delete(key);
  }

  /** Keeps trying to store a remembered block until that succeeds or the block ends. */
  storeLater(key: string): void {
    this.#unstored.add(key);
    if (!this.#isRetrying) this.#scheduleRetry(RETRY_INTERVAL_MS);
  }

  #scheduleRetry(delayMs: DurationMs): void {
    this.#isRetrying = this.#unstored.size > 0;
    if (this.#isRetrying) setTimeout(() => this.#retry(), delayMs).unref();
  }

  /** Stores only the time that is left, so a retry cannot prolong a block. */
  #retry(): void {
    const { store, monotonicNow } = this.#options;
    const now = monotonicNow();
    const calls: MarkerCall[] = [];
    for (const key of this.#unstored) {
      const block = this.find(key, now);
      if (block === null) this.#unstored.delete(key);
      else
        calls.push(
          new MarkerCall('', [createBlockCharge(key, Math.ceil(block.endsAt - now), 1)], 0),
        );
      if (calls.length === RETRY_BATCH_MAX) break;
    }
    if (calls.length === 0) this.#isRetrying = false;
    else store.charge(calls, { onComplete: (groups) => this.#completeRetry(groups) });
  }

  #completeRetry(groups: readonly ChargeGroup[]): void {
    for (const { charges, failure } of groups) {
      for (const { key } of charges) {
        // A failed key moves to the back, so that the keys of an unavailable Redis server cannot fill every batch.
        if (this.#unstored.delete(key) && failure !== null) this.#unstored.add(key);
      }
    }
    const hasFailed = groups.some(({ failure }) => failure !== null);
    this.#scheduleRetry(hasFailed ? RETRY_INTERVAL_MS : 0);
  }
}
