/**
 * The results of a load run, stored in preallocated arrays. The report can be read during the run.
 *
 * Times come from `performance.now()`. By default, latency counts from a call's due time, which avoids coordinated
 * omission.
 */

import { TICK_MS } from '../metronome.ts';

/** The outcomes of a call, other than a gRPC error status. */
const ENDS = [
  /** The server had no capacity for the call. */
  'unsent',
  /** The call was sent, but no response has arrived. */
  'unanswered',
  'OK',
  'OVER_LIMIT',
  /** The response had no message or no overall code. */
  'UNKNOWN',
  /** The server reset the stream. */
  'reset',
  /** The connection closed. */
  'lost',
] as const;
type End = (typeof ENDS)[number];
export type Outcome = End | `status ${number}`;

/** A gRPC error is stored as its status plus this offset. */
const STATUS_OFFSET = 100;
/** Absorbs floating-point error. */
const ROUNDING_MS = 1e-6;
/** The maximum number of distinct x-ratelimit-degraded values. */
const REASONS_MAX = 255;

export interface CallResult {
  /** The call's position in the schedule, from 0. */
  readonly call: number;
  readonly dueMs: number;
  readonly sentMs: number;
  readonly answeredMs: number;
  readonly outcome: Outcome;
  /** The value of x-ratelimit-degraded, or null if the header is absent. */
  readonly degraded: string | null;
}

/** A period in which the generator missed its ticks. The service is not responsible for this delay. */
export interface Stall {
  readonly fromMs: number;
  readonly toMs: number;
}

export interface Percentiles {
  readonly p50: number;
  readonly p99: number;
  readonly p999: number;
  readonly p9999: number;
  readonly max: number;
}

export interface Summary {
  readonly due: number;
  /** The counts add up to `due`. */
  readonly outcomes: Readonly<Partial<Record<Outcome, number>>>;
  /** The number of degraded responses for each reason. */
  readonly degraded: Readonly<Record<string, number>>;
  /** Latencies of all calls that ended, in milliseconds. */
  readonly fromDue: Percentiles;
  readonly fromSent: Percentiles;
  readonly stalls: { readonly count: number; readonly longestMs: number; readonly totalMs: number };
}

/** The report's data, in a form that can be posted to another thread. */
export interface Columns {
  readonly everyMs: number;
  startMs: number;
  due: number;
  readonly sentMs: Float64Array<ArrayBuffer>;
  readonly answeredMs: Float64Array<ArrayBuffer>;
  readonly ends: Uint16Array<ArrayBuffer>;
  /** A 1-based index into `reasons`, or 0 if the response was not degraded. */
  readonly degraded: Uint8Array<ArrayBuffer>;
  readonly reasons: string[];
  readonly stalls: Stall[];
}

type LatencyOrigin = 'due' | 'sent';
type ExcludedMs = (fromMs: number, toMs: number) => number;

export class LoadReport {
  readonly columns: Columns;

  private constructor(columns: Columns) {
    this.columns = columns;
  }

  /**
   * Creates a report for `callsMax` calls at intervals of `everyMs`. Due times are rounded down to the generator's
   * tick, so the calls of one tick form a burst, and the wait for the tick is not counted as latency.
   */
  static empty(everyMs: number, callsMax: number): LoadReport {
    return new LoadReport({
      everyMs,
      startMs: Number.NaN,
      due: callsMax,
      sentMs: new Float64Array(callsMax).fill(Number.NaN),
      answeredMs: new Float64Array(callsMax).fill(Number.NaN),
      ends: new Uint16Array(callsMax),
      degraded: new Uint8Array(callsMax),
      reasons: [],
      stalls: [],
    });
  }

  /** Imports another thread's report. `offsetMs` converts that thread's `performance.now()` to this thread's. */
  static fromColumns(columns: Columns, offsetMs: number): LoadReport {
    const shift = (ms: number): number => ms + offsetMs;
    return new LoadReport({
      ...columns,
      startMs: shift(columns.startMs),
      sentMs: columns.sentMs.map(shift),
      answeredMs: columns.answeredMs.map(shift),
      stalls: columns.stalls.map(({ fromMs, toMs }) => ({
        fromMs: shift(fromMs),
        toMs: shift(toMs),
      })),
    });
  }

  get stalls(): Stall[] {
    return this.columns.stalls;
  }

  begin(atMs: number): void {
    this.columns.startMs = atMs;
  }

  /** When the first call was due. */
  get startMs(): number {
    return this.columns.startMs;
  }

  /** The total number of scheduled calls. */
  get due(): number {
    return this.columns.due;
  }

  dueMs(call: number): number {
    // Without the rounding term, 5 × 0.2 ms could fall just below 1 ms.
    return this.columns.startMs + Math.floor(call * this.columns.everyMs + ROUNDING_MS) * TICK_MS;
  }

  /** Ends the run early by removing the calls from `due` onward from the schedule. */
  truncate(due: number): void {
    this.columns.due = due;
  }

  recordSent(call: number, atMs: number): void {
    this.columns.sentMs[call] = atMs;
    this.columns.ends[call] = ENDS.indexOf('unanswered');
  }

  /** Records the response message. The call stays open until `recordEnd`. */
  recordResponse(call: number, code: number, degraded: string | null): void {
    const end = code === 1 ? 'OK' : code === 2 ? 'OVER_LIMIT' : 'UNKNOWN';
    this.columns.ends[call] = ENDS.indexOf(end);
    if (degraded !== null) this.columns.degraded[call] = this.#internReason(degraded);
  }

  /** `end` is a gRPC status or a transport failure. With status OK, the response message decides the outcome. */
  recordEnd(call: number, atMs: number, end: 'reset' | 'lost' | number): void {
    this.columns.answeredMs[call] = atMs;
    if (typeof end === 'string') this.columns.ends[call] = ENDS.indexOf(end);
    else if (end !== 0) this.columns.ends[call] = STATUS_OFFSET + end;
    else if (this.columns.ends[call] === ENDS.indexOf('unanswered'))
      this.recordResponse(call, 0, null);
  }

  hasEnded(call: number): boolean {
    return !Number.isNaN(this.columns.answeredMs[call]);
  }

  getResult(call: number): CallResult {
    const reason = this.columns.degraded[call] as number;
    return {
      call,
      dueMs: this.dueMs(call),
      sentMs: this.columns.sentMs[call] as number,
      answeredMs: this.columns.answeredMs[call] as number,
      outcome: decodeOutcome(this.columns.ends[call] as number),
      degraded: reason === 0 ? null : (this.columns.reasons[reason - 1] as string),
    };
  }

  /** Returns the earliest matching call that ended at or after `sinceMs`. */
  findFirst(sinceMs: number, matches: (result: CallResult) => boolean): CallResult | null {
    let found: CallResult | null = null;
    for (let call = 0; call < this.columns.due; call += 1) {
      const atMs = this.columns.answeredMs[call] as number;
      const isEarlier = atMs >= sinceMs && (found === null || atMs < found.answeredMs);
      if (!isEarlier) continue;
      const result = this.getResult(call);
      if (matches(result)) found = result;
    }
    return found;
  }

  /** Counts the calls that took longer than `boundMs` or never ended. */
  countLate(boundMs: number, from: LatencyOrigin = 'due'): number {
    return this.#countLate(boundMs, from, () => 0);
  }

  /** Like `countLate`, but subtracts the generator's own stalls from each latency. */
  countLateExcludingStalls(boundMs: number, from: LatencyOrigin = 'due'): number {
    return this.#countLate(boundMs, from, (startMs, endMs) => this.#stalledMs(startMs, endMs));
  }

  /** Returns the fraction of the matching calls that were late, excluding the generator's stalls. */
  computeLateFraction(boundMs: number, matches: (call: number) => boolean): number {
    let [late, total] = [0, 0];
    for (let call = 0; call < this.columns.due; call += 1) {
      if (!matches(call)) continue;
      total += 1;
      if (this.#isLate(call, boundMs, 'due', (startMs, endMs) => this.#stalledMs(startMs, endMs))) {
        late += 1;
      }
    }
    return total === 0 ? 0 : late / total;
  }

  summary(): Summary {
    const outcomes: Partial<Record<Outcome, number>> = {};
    const degraded: Record<string, number> = {};
    for (let call = 0; call < this.columns.due; call += 1) {
      const outcome = decodeOutcome(this.columns.ends[call] as number);
      outcomes[outcome] = (outcomes[outcome] ?? 0) + 1;
      const reasonIndex = this.columns.degraded[call] as number;
      if (reasonIndex === 0) continue;
      const reason = this.columns.reasons[reasonIndex - 1] as string;
      degraded[reason] = (degraded[reason] ?? 0) + 1;
    }
    const spans = this.stalls.map(({ fromMs, toMs }) => toMs - fromMs);
    const totalMs = spans.reduce((sum, durationMs) => sum + durationMs, 0);
    return {
      due: this.columns.due,
      outcomes,
      degraded,
      fromDue: this.#percentiles('due'),
      fromSent: this.#percentiles('sent'),
      stalls: { count: spans.length, longestMs: Math.max(0, ...spans), totalMs },
    };
  }

  #internReason(reason: string): number {
    const index = this.columns.reasons.indexOf(reason);
    if (index >= 0) return index + 1;
    if (this.columns.reasons.length === REASONS_MAX)
      throw new Error('too many distinct degraded reasons');
    return this.columns.reasons.push(reason);
  }

  #getStartMs(call: number, from: LatencyOrigin): number {
    return from === 'due' ? this.dueMs(call) : (this.columns.sentMs[call] as number);
  }

  #countLate(boundMs: number, from: LatencyOrigin, excludedMs: ExcludedMs): number {
    let late = 0;
    for (let call = 0; call < this.columns.due; call += 1) {
      if (this.#isLate(call, boundMs, from, excludedMs)) late += 1;
    }
    return late;
  }

  /** `excludedMs` returns the time to subtract from a call's latency. */
  #isLate(call: number, boundMs: number, from: LatencyOrigin, excludedMs: ExcludedMs): boolean {
    const endMs = this.columns.answeredMs[call] as number;
    const beginMs = this.#getStartMs(call, from);
    // A call that never ended has a NaN latency, which fails both comparisons and counts as late.
    if (endMs - beginMs <= boundMs) return false;
    return !(endMs - beginMs - excludedMs(beginMs, endMs) <= boundMs);
  }

  #stalledMs(startMs: number, endMs: number): number {
    let sum = 0;
    for (const { fromMs, toMs } of this.stalls) {
      sum += Math.max(0, Math.min(toMs, endMs) - Math.max(fromMs, startMs));
    }
    return sum;
  }

  #percentiles(from: LatencyOrigin): Percentiles {
    const latencies = new Float64Array(this.columns.due);
    let count = 0;
    for (let call = 0; call < this.columns.due; call += 1) {
      const latencyMs = (this.columns.answeredMs[call] as number) - this.#getStartMs(call, from);
      if (!Number.isNaN(latencyMs)) latencies[count++] = latencyMs;
    }
    const sorted = latencies.subarray(0, count).sort();
    // Uses the nearest-rank method.
    const percentile = (fraction: number): number =>
      sorted[Math.ceil(count * fraction) - 1] ?? Number.NaN;
    return {
      p50: percentile(0.5),
      p99: percentile(0.99),
      p999: percentile(0.999),
      p9999: percentile(0.9999),
      max: percentile(1),
    };
  }
}

function decodeOutcome(end: number): Outcome {
  return end >= STATUS_OFFSET ? `status ${end - STATUS_OFFSET}` : (ENDS[end] as End);
}
