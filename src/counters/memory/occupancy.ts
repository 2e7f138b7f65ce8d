/** Estimates the memory that a store's counters take, in all and for the copies from another store. */
import type { TableSize } from './counter-table.ts';
import type { WindowTable } from './window-table.ts';

/** The estimate for a fixed window counter with an ordinary key. A longer key adds its `measureExcessBytes`. */
export const COUNTER_BYTES = 200;

export class Occupancy {
  keyCount = 0;
  /** The number of counters, each weighted by its `getCounterSize`. */
  size = 0;
  excessBytes = 0;
  /** The parts of `size` and `excessBytes` that charges created. */
  #chargedSize = 0;
  #chargedExcessBytes = 0;
  /** How many counters charges have created, including those that are gone. */
  createdCounters = 0;

  get copiedSize(): number {
    return this.size - this.#chargedSize;
  }

  get copiedBytes(): number {
    return estimateBytes(this.copiedSize, this.excessBytes - this.#chargedExcessBytes);
  }

  add(table: WindowTable, excessBytes: number, isCopy: boolean): void {
    this.keyCount += 1;
    this.size += table.counterSize;
    this.excessBytes += excessBytes;
    if (isCopy) return;
    this.createdCounters += 1;
    this.#countCharged(table, 1, excessBytes);
  }

  /** A counter does not record its origin. Low counts are never copied, and go first, so the charged part shrinks first. */
  release(table: WindowTable, { keyCount, excessBytes }: TableSize): void {
    this.keyCount -= keyCount;
    this.size -= keyCount * table.counterSize;
    this.excessBytes -= excessBytes;
    const { charged } = table;
    const keys = Math.min(keyCount, charged.keyCount);
    this.#countCharged(table, -keys, -Math.min(excessBytes, charged.excessBytes));
  }

  #countCharged({ charged, counterSize }: WindowTable, keys: number, excessBytes: number): void {
    charged.keyCount += keys;
    charged.excessBytes += excessBytes;
    this.#chargedSize += keys * counterSize;
    this.#chargedExcessBytes += excessBytes;
  }
}

/** `size` is a number of counters, each weighted by its `getCounterSize`. */
export function estimateBytes(size: number, excessBytes: number): number {
  return size * COUNTER_BYTES + excessBytes;
}
