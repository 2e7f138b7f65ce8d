/**
 * Finds hot keys in bounded memory with the Space-Saving sketch (Metwally, Agrawal, El Abbadi, 2005), which has m
 * counters. A new key takes over the smallest counter and inherits its count. After n hits, a count exceeds the true
 * count by 0 to n/m, and every key with more than n/m hits has a counter. `decay` halves n and all counts, so that old
 * hits fade.
 */
export interface HotKey {
  readonly key: string;
  /** Never below the true count. */
  readonly count: number;
  /** The true count is at least `count - error`. */
  readonly error: number;
}

interface Counter {
  key: string;
  count: number;
  error: number;
  /** Position in the heap. */
  index: number;
}

export class HotKeySketch {
  readonly #size: number;
  readonly #byKey = new Map<string, Counter>();
  /** A binary min-heap, ordered by count. */
  readonly #heap: Counter[] = [];
  #total = 0;

  /** `size` is m, the number of counters. */
  constructor(size: number) {
    if (!Number.isSafeInteger(size) || size < 1)
      throw new RangeError(`invalid sketch size ${size}: must be a positive integer`);
    this.#size = size;
  }

  /** Total hits, decayed like the counts. */
  get total(): number {
    return this.#total;
  }

  record(key: string, hits: number): void {
    this.#total += hits;
    const existing = this.#byKey.get(key);
    if (existing !== undefined) this.#increment(existing, hits);
    else if (this.#heap.length < this.#size) this.#add({ key, count: hits, error: 0, index: 0 });
    else this.#replaceSmallest(key, hits);
  }

  /** Returns the keys whose true count is certainly at least `min`, hottest first. */
  findHotKeys(min: number): HotKey[] {
    return this.#heap
      .filter(({ count, error }) => count - error >= min)
      .map(({ key, count, error }) => ({ key, count, error }))
      .sort((a, b) => b.count - a.count || (a.key < b.key ? -1 : 1));
  }

  /** Returns null if the key has no counter, in which case its count is at most n/m. */
  find(key: string): HotKey | null {
    const counter = this.#byKey.get(key);
    return counter ? { key, count: counter.count, error: counter.error } : null;
  }

  /** Halves all counts, which preserves the heap order. */
  decay(): void {
    this.#total /= 2;
    for (const counter of this.#heap) {
      counter.count /= 2;
      counter.error /= 2;
    }
  }

  #add(counter: Counter): void {
    counter.index = this.#heap.length;
    this.#heap.push(counter);
    this.#byKey.set(counter.key, counter);
    this.#siftUp(counter);
  }

  #replaceSmallest(key: string, hits: number): void {
    const smallest = this.#heap[0] as Counter;
    this.#byKey.delete(smallest.key);
    this.#byKey.set(key, smallest);
    smallest.key = key;
    smallest.error = smallest.count;
    this.#increment(smallest, hits);
  }

  #increment(counter: Counter, hits: number): void {
    counter.count += hits;
    for (;;) {
      const left = this.#heap[2 * counter.index + 1];
      const right = this.#heap[2 * counter.index + 2];
      const smaller = right && left && right.count < left.count ? right : left;
      if (!smaller || smaller.count >= counter.count) return;
      this.#swap(counter, smaller);
    }
  }

  #siftUp(counter: Counter): void {
    while (counter.index > 0) {
      const parent = this.#heap[(counter.index - 1) >> 1] as Counter;
      if (parent.count <= counter.count) return;
      this.#swap(counter, parent);
    }
  }

  #swap(a: Counter, b: Counter): void {
    const index = a.index;
    this.#heap[b.index] = a;
    this.#heap[index] = b;
    a.index = b.index;
    b.index = index;
  }
}
