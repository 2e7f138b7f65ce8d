/**
 * Compares allowed calls with a rate limit, using only the callers' clock. An interval counts the calls that were both
 * sent and answered within it, so a slow client or network cannot cause an overcount.
 */
export interface CallSpan {
  readonly sentMs: number;
  readonly answeredMs: number;
}

/**
 * Returns the largest excess of decisions over `perMs` × length in any interval, which is the burst used. O(n log n).
 */
export function computeMaxExcess(decisions: readonly CallSpan[], perMs: number): number {
  const starts = Float64Array.from(decisions, ({ sentMs }) => sentMs).sort();
  // For each start: the decisions since then, plus the rate's allowance from 0 to that start.
  const spans = new MaxTree(starts, (startMs) => perMs * startMs);
  let greatest = 0;
  const byEnd = decisions.toSorted((a, b) => a.answeredMs - b.answeredMs);
  for (const { sentMs, answeredMs } of byEnd) {
    // The call lies in every interval that starts at or before its send time and ends now.
    spans.addUpTo(findLastAtMost(starts, sentMs), 1);
    const begun = spans.maxUpTo(findLastAtMost(starts, answeredMs));
    greatest = Math.max(greatest, begun - perMs * answeredMs);
  }
  return greatest;
}

/** Counts decisions by response time in each full second from `fromMs` to `toMs`. */
export function countPerSecond(
  decisions: Iterable<CallSpan>,
  fromMs: number,
  toMs: number,
): number[] {
  const counts = new Array<number>(Math.max(0, Math.floor((toMs - fromMs) / 1000))).fill(0);
  for (const { answeredMs } of decisions) {
    const second = Math.floor((answeredMs - fromMs) / 1000);
    if (second >= 0 && second < counts.length) counts[second] = (counts[second] as number) + 1;
  }
  return counts;
}

/** Returns the index of the last value that is at most `bound`. The values are ascending. */
function findLastAtMost(values: Float64Array, bound: number): number {
  let [low, high] = [0, values.length];
  while (low < high) {
    const middle = (low + high) >> 1;
    if ((values[middle] as number) <= bound) low = middle + 1;
    else high = middle;
  }
  return low - 1;
}

/** A segment tree with prefix addition and prefix maximum. */
class MaxTree {
  /** Node n has the children 2n and 2n + 1; the values are the leaves from `#leaves` on. */
  readonly #leaves: number;
  /** The maximum of each subtree, including the amount added to its root. */
  readonly #maxima: Float64Array;
  readonly #added: Float64Array;

  constructor(values: Float64Array, first: (value: number) => number) {
    this.#leaves = 2 ** Math.ceil(Math.log2(Math.max(1, values.length)));
    this.#maxima = new Float64Array(2 * this.#leaves).fill(Number.NEGATIVE_INFINITY);
    this.#added = new Float64Array(2 * this.#leaves);
    for (const [index, value] of values.entries())
      this.#maxima[this.#leaves + index] = first(value);
    for (let node = this.#leaves - 1; node > 0; node -= 1) this.#recompute(node);
  }

  addUpTo(last: number, amount: number): void {
    this.#add(1, this.#leaves, last, amount);
  }

  maxUpTo(last: number): number {
    return this.#max(1, this.#leaves, last);
  }

  /** `width` is the node's leaf count. `last` is relative to its first leaf. */
  #add(node: number, width: number, last: number, amount: number): void {
    if (last < 0) return;
    if (last >= width - 1) {
      this.#maxima[node] = (this.#maxima[node] as number) + amount;
      this.#added[node] = (this.#added[node] as number) + amount;
      return;
    }
    const half = width / 2;
    this.#add(2 * node, half, last, amount);
    this.#add(2 * node + 1, half, last - half, amount);
    this.#recompute(node);
  }

  #max(node: number, width: number, last: number): number {
    if (last < 0) return Number.NEGATIVE_INFINITY;
    if (last >= width - 1) return this.#maxima[node] as number;
    const half = width / 2;
    const left = this.#max(2 * node, half, last);
    const right = this.#max(2 * node + 1, half, last - half);
    return Math.max(left, right) + (this.#added[node] as number);
  }

  #recompute(node: number): void {
    const [left, right] = [this.#maxima[2 * node] as number, this.#maxima[2 * node + 1] as number];
    this.#maxima[node] = Math.max(left, right) + (this.#added[node] as number);
  }
}
