/**
 * A concurrency counter. A slot's lifetime is divided into SLICES time slices, and slots are counted per slice. An
 * unreleased slot expires at most one slice late, and never early. A charge's `slot` is its slice number, so releasing
 * an expired slot cannot free another request's slot. in-flight.lua implements the same algorithm.
 */
import { CONCURRENCY_RETRY_MS, type LimitWindow, type Meter } from '../../core/rules/window.ts';
import type { WallMs } from '../../core/time.ts';
import type { Charge } from '../../limiter/counter-store.ts';
import { addHits } from '../count.ts';
import type { MeteredCount, ReadingContext } from './metered-count.ts';
import { SLICES } from './sliding-window.ts';

export function computeSlice({ lengthMs }: LimitWindow, now: WallMs): number {
  return Math.floor(now / (lengthMs / SLICES));
}

/** Returns when the slots of the given slice expire. */
export function computeSlotExpiry({ lengthMs }: LimitWindow, slice: number): WallMs {
  return (slice + 1 + SLICES) * (lengthMs / SLICES);
}

export class RequestsInFlight implements MeteredCount {
  readonly #grantedHere = new SliceCounts();
  /** The slots that another store, such as Redis, last reported. */
  #adopted: SliceCounts | null = null;
  isGuess = false;

  get count(): number {
    return this.#grantedHere.count + (this.#adopted?.count ?? 0);
  }

  charge(charge: Charge, now: WallMs, shouldApply: boolean): void {
    const { limit, hits, isRefund, slot = 0 } = charge;
    const { window } = limit;
    const { capacity } = window.meter as Meter;
    this.#grantedHere.moveTo(computeSlice(window, now));
    this.#adopted?.moveTo(computeSlice(window, now));
    const before = this.count;
    const isOver = !isRefund && hits > 0 && before + hits > capacity;
    if (shouldApply && isRefund) {
      // guarded/degrade.ts passes -1 to release a slot that the other store granted.
      if (slot < 0) this.#adopted?.release(hits, 0);
      else this.#grantedHere.release(hits, slot);
    } else if (shouldApply && !isOver && hits > 0) {
      this.#grantedHere.add(hits);
      charge.slot = this.#grantedHere.newestSlice;
    }
    charge.before = before;
    charge.after = shouldApply && isOver ? addHits(before, hits) : this.count;
    charge.resetMs = CONCURRENCY_RETRY_MS;
  }

  adopt(count: number, { now, window, isLowerBound }: ReadingContext): void {
    this.#adopted ??= new SliceCounts();
    this.#adopted.moveTo(computeSlice(window, now));
    const difference = count - this.#adopted.count;
    if (difference > 0) this.#adopted.add(difference);
    else if (!isLowerBound) this.#adopted.release(-difference, 0);
  }
}

class SliceCounts {
  /** The slots taken in each slice, newest first. */
  readonly #slots: number[] = new Array<number>(SLICES + 1).fill(0);
  /** The number of slices since the Unix epoch. */
  newestSlice = 0;
  count = 0;

  add(hits: number): void {
    this.#slots[0] = (this.#slots[0] as number) + hits;
    this.count += hits;
  }

  /**
   * Advances to `slice` and expires old slots. If the clock went back a little, the slices keep their numbers, because
   * a release finds its slot by that number.
   */
  moveTo(slice: number): void {
    const elapsed = slice - this.newestSlice;
    if (elapsed <= 0 && elapsed >= -SLICES) return;
    this.newestSlice = slice;
    if (elapsed < 0 || this.count === 0) return;
    const expired = Math.min(elapsed, SLICES + 1);
    for (let index = SLICES + 1 - expired; index <= SLICES; index += 1) this.#take(index, Infinity);
    this.#slots.copyWithin(expired, 0);
    this.#slots.fill(0, 0, expired);
  }

  /** A `slice` of 0 means unknown. The oldest slots are then released, so that no remaining slot expires early. */
  release(hits: number, slice: number): void {
    if (slice !== 0) {
      this.#take(this.newestSlice - slice, hits);
      return;
    }
    let remaining = hits;
    for (let index = SLICES; index >= 0 && remaining > 0; index -= 1)
      remaining -= this.#take(index, remaining);
  }

  /** Removes up to `hits` from a slice, and returns how many it removed. `index` may be out of range. */
  #take(index: number, hits: number): number {
    const taken = Math.min(hits, this.#slots[index] ?? 0);
    if (taken === 0) return 0;
    this.#slots[index] = (this.#slots[index] as number) - taken;
    this.count -= taken;
    return taken;
  }
}
