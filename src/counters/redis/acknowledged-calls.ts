/**
 * Detects acknowledged calls that Redis has since lost, in a failover before they were replicated or in a restart
 * before they were persisted.
 *
 * Each Redis client numbers its calls. For each bin (a set of counters on one server), charge.lua stores the latest
 * numbers in a Redis key, the sequence key. The script writes a call's number and hits atomically, so they survive or
 * are lost together. Every reply lists the stored numbers. If an acknowledged call is newer than all of them, Redis has
 * lost that call and its hits.
 *
 * The count of lost hits is exact for the last HISTORY_MAX calls. It can be wrong after two failovers, if the second
 * new primary has calls that the first lacked.
 *
 * A server that lists no calls has lost its data or evicted the sequence key. The number of lost hits is then unknown,
 * so only `historyLosses` increases. If the caller knows that the server was replaced, it calls `countAllAsLost`.
 */
import type { DurationMs, MonotonicMs, WallMs } from '../../core/time.ts';

/** Covers several seconds of calls. A Redis replica that lags by more than that is not promoted. */
const HISTORY_MAX = 65_536;
const HISTORY_INITIAL = 1024;
/** Slightly less than SEQUENCE_SECONDS in charge.lua, after which the sequence key expires. */
const SEQUENCE_TTL_MS: DurationMs = 590_000;

export interface AcknowledgedCall {
  readonly number: number;
  /** The hits that the call added. */
  readonly hits: number;
  /** The numbers of the last calls applied before this one, newest first, padded with 0. */
  readonly appliedCalls: readonly number[];
  /** The Redis time of the call, by which the sequence key expires. */
  readonly clock?: WallMs;
}

export interface LossCounts {
  /** Acknowledged hits that the server no longer has. */
  readonly lostHits: number;
  /** How many times a server had lost its whole call history. */
  readonly historyLosses: number;
}

interface LastCall {
  number: number;
  acknowledgedAt: MonotonicMs;
  clock: WallMs;
  /** The call that created the current sequence key. */
  firstNumber: number;
}

export class AcknowledgedCalls implements LossCounts {
  lostHits = 0;
  historyLosses = 0;
  readonly #lastCallByBin = new Map<number, LastCall>();
  /** A ring buffer of recent calls, which grows up to HISTORY_MAX. */
  #bins = new Uint16Array(HISTORY_INITIAL);
  #numbers = new Float64Array(HISTORY_INITIAL);
  #hits = new Float64Array(HISTORY_INITIAL);
  #appendedCallCount = 0;

  /** Records a reply. `call.hits` is 0 if the call added nothing or missed its deadline. */
  record(bin: number, call: AcknowledgedCall, now: MonotonicMs): void {
    const last = this.#lastCallByBin.get(bin);
    // If the bin moved between servers, replies can arrive out of order.
    if (last !== undefined && last.number < call.number) this.#detectLoss(bin, call, last, now);
    if (call.hits === 0) return;
    if (last === undefined)
      this.#lastCallByBin.set(bin, {
        number: call.number,
        acknowledgedAt: now,
        clock: call.clock ?? 0,
        firstNumber: call.number,
      });
    else {
      if (now - last.acknowledgedAt >= SEQUENCE_TTL_MS) last.firstNumber = call.number;
      last.number = Math.max(last.number, call.number);
      last.acknowledgedAt = now;
      last.clock = call.clock ?? 0;
    }
    this.#append(bin, call);
  }

  /** Returns true if the bin's sequence key cannot have expired yet. */
  hasRecentCall(bin: number, now: MonotonicMs): boolean {
    const last = this.#lastCallByBin.get(bin);
    return last !== undefined && now - last.acknowledgedAt < SEQUENCE_TTL_MS;
  }

  /** Counts the hits of the bin's remembered calls as lost, back to the call that created its sequence key. */
  countAllAsLost(bin: number, now: MonotonicMs): void {
    const last = this.#lastCallByBin.get(bin);
    if (last !== undefined && this.hasRecentCall(bin, now))
      this.lostHits += this.#takeHitsAfter(last.firstNumber - 1, bin);
  }

  #detectLoss(
    bin: number,
    { appliedCalls, clock = 0 }: AcknowledgedCall,
    last: LastCall,
    now: MonotonicMs,
  ): void {
    const newest = appliedCalls[0] ?? 0;
    if (newest >= last.number) return;
    if (newest > 0) this.lostHits += this.#takeHitsAfter(newest, bin);
    else if (Math.max(now - last.acknowledgedAt, clock - last.clock) < SEQUENCE_TTL_MS)
      this.historyLosses += 1;
    last.number = newest;
  }

  #append(bin: number, { number, hits }: AcknowledgedCall): void {
    if (this.#appendedCallCount === this.#bins.length && this.#appendedCallCount < HISTORY_MAX)
      this.#grow();
    const index = this.#appendedCallCount % this.#bins.length;
    this.#bins[index] = bin;
    this.#numbers[index] = number;
    this.#hits[index] = hits;
    this.#appendedCallCount += 1;
  }

  #grow(): void {
    const size = 2 * this.#bins.length;
    const [bins, numbers, hits] = [this.#bins, this.#numbers, this.#hits];
    this.#bins = new Uint16Array(size);
    this.#numbers = new Float64Array(size);
    this.#hits = new Float64Array(size);
    this.#bins.set(bins);
    this.#numbers.set(numbers);
    this.#hits.set(hits);
  }

  /** Sums and clears the hits of the bin's calls after `number`, so that each loss counts once. */
  #takeHitsAfter(number: number, bin: number): number {
    const size = this.#bins.length;
    let sum = 0;
    for (
      let call = this.#appendedCallCount - 1;
      call >= Math.max(0, this.#appendedCallCount - size);
      call -= 1
    ) {
      const index = call % size;
      if (this.#bins[index] !== bin) continue;
      if ((this.#numbers[index] as number) <= number) break;
      sum += this.#hits[index] as number;
      this.#hits[index] = 0;
    }
    return sum;
  }
}
