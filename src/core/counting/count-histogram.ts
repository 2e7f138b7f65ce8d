/**
 * A histogram of the counts that requests reached. A fixed window rejects a request exactly if that count is above the
 * limit, so the histogram predicts every lower limit.
 *
 * Counts up to 8 have a bucket each, and each doubling above that has four. Replicas store the buckets by index, so
 * their bounds must not change.
 */

const EXACT_MAX = 8;
const EXACT_BITS = 3;
const BUCKETS_PER_DOUBLING = 4;

/** The requests in each bucket. Missing buckets at the end are 0. */
export type CountHistogram = readonly number[];

export function addCount(histogram: number[], count: number, requests: number): void {
  const index = count <= EXACT_MAX ? count : findBucket(count - 1);
  while (histogram.length <= index) histogram.push(0);
  (histogram[index] as number) += requests;
}

/** `below` is the count minus 1, so that a power of 2 ends a bucket. */
function findBucket(below: number): number {
  const isSmall = below <= 0x7fff_ffff;
  const bits = isSmall ? 31 - Math.clz32(below) : 62 - Math.clz32(below / 2 ** 31);
  const quarter = (isSmall ? below >> (bits - 2) : below / 2 ** (bits - 2)) & 3;
  return EXACT_MAX + 1 + (bits - EXACT_BITS) * BUCKETS_PER_DOUBLING + quarter;
}

/** Returns the highest count in the bucket. */
function computeUpperBound(index: number): number {
  if (index <= EXACT_MAX) return index;
  const steps = index - EXACT_MAX;
  const base = 2 ** (EXACT_BITS + Math.floor(steps / BUCKETS_PER_DOUBLING));
  return base * (1 + (steps % BUCKETS_PER_DOUBLING) / BUCKETS_PER_DOUBLING);
}

/** Returns the requests whose count was above `limit`, or all of them for -1. It interpolates inside a bucket. */
export function countAbove(histogram: CountHistogram, limit: number): number {
  return histogram.reduce((sum, requests, index) => {
    const [low, high] = [computeUpperBound(index - 1), computeUpperBound(index)];
    return sum + (requests * Math.max(0, high - Math.max(low, limit))) / (high - low);
  }, 0);
}

export function addHistograms(a: CountHistogram, b: CountHistogram): number[] {
  const length = Math.max(a.length, b.length);
  return Array.from({ length }, (_, index) => (a[index] ?? 0) + (b[index] ?? 0));
}
