/**
 * Detects overload and decides which calls to shed.
 *
 * Envoy waits about 20 ms. Without shedding, a process that falls behind works through calls that have already timed
 * out. No response arrives in time, and the proxies fail open for every request.
 *
 * Overload starts when callers time out while calls keep the event loop busy. Envoy cancels a call in the same way if its
 * own client hangs up, so cancellations count as timeouts only if the measured latency has reached a caller's timeout.
 * Until then nothing is shed, however long a burst or a background task lasts.
 *
 * Each connection then gets a budget of calls per turn (one iteration of the event loop), and calls above it fail
 * immediately.
 */
import { Http2Counters } from '../http2/counters.ts';
import type { PreparedResponse } from '../http2/frame-sender.ts';
import type { RepeatPolicy } from '../rpc-server.ts';
import { CallBudget, TIMEOUT_MS_MIN } from './call-budget.ts';
import {
  EMPTY_SAMPLE,
  isBusy,
  isBusyWithCalls,
  type LoadSample,
  subtractSample,
} from './load-sample.ts';
import { encodeMessagePrefix, PREFIX_BYTES } from './message-reader.ts';
import { hasEncodedCost, hasReportedEntry } from './reported-costs.ts';
import { OK_BLOCKS } from './response-blocks.ts';
import { isRefund, ResponseCache } from './response-cache.ts';

/** Overload starts only after this long without idle time. Anything shorter is a burst, or the backlog of a pause. */
const ENTER_AFTER_MS = 60;
/**
 * Applies instead if only a few calls are canceled, or if a long background task has run within this time. The backlog of
 * such a task's slow step drains by itself, with fewer losses than shedding would cause.
 */
const ENTER_IN_DOUBT_AFTER_MS = 500;
/** A faster call is never late, so that a distant or impatient client cannot start an overload at a normal latency. */
const LATE_MS_MIN = 10;
/** A sample with fewer cancellations shows no timeouts. */
const CANCELLATIONS_MIN = 4;
/**
 * The measured latency is an estimate, and shedding costs throughput. So unless this fraction of the calls is canceled, a
 * call counts as late only if it exceeds its timeout by the factor LATE_MARGIN.
 */
const MANY_CANCELED_FRACTION = 0.15;
const LATE_MARGIN = 1.5;
/** Overload ends after every sample has been calm for this long. A shorter lull may be temporary. */
const EXIT_AFTER_MS = 200;
/** Without overload, idle time is sampled after this many calls, and at most once per interval. */
const SAMPLE_INTERVAL_CALLS = 1024;
const SAMPLE_INTERVAL_MS = 20;

/**
 * Calls with at least this timeout are never shed. They probably do not come from a proxy with a waiting user, so a
 * late response is better than an error.
 */
const LONG_TIMEOUT_MS = 1000;

/** Pass to OverloadController to disable overload detection: it reports all time as idle. */
export const alwaysIdle = (): number => performance.now();

export class OverloadController {
  /** True while calls may be shed. */
  isActive = false;
  /** True while calls arrive and the event loop is busy, and during overload. Latency is measured only then. */
  isMeasuring = false;
  readonly budget = new CallBudget();
  /** The number of the current turn. */
  turn = 0;
  /** The total number of shed calls. */
  shedCount = 0;
  /** The total time spent on socket reads, which includes the synchronous work of their calls. */
  readMs = 0;
  /** How long the socket that is being read has waited in this turn. Valid while `isMeasuring`. */
  turnAgeMs = 0;
  /** The duration of the last turn; 0 without overload. */
  lastTurnMs = 0;
  /** Called when overload starts or ends. */
  onChange: (isActive: boolean) => void = () => {};
  /** Called at the end of each turn that shed calls. */
  onShed: (calls: number) => void = () => {};
  /** Whether a limits file has `costs: reported`, so that any call with a cost may report finished work. */
  hasReportedRules: () => boolean = () => false;
  /** Whether a long background task has run since the given time. */
  hasLongTaskSince: (sinceMs: number) => boolean = () => false;
  /** `hasReportedRules` at the start of the turn. */
  #sparesCosts = false;
  readonly #cache = new ResponseCache();
  readonly #idleMs: () => number;
  #counters: Readonly<Http2Counters> = new Http2Counters();
  #nextSampleAtStreamCount = SAMPLE_INTERVAL_CALLS;
  #sample = EMPTY_SAMPLE;
  #busySinceMs = 0;
  #calmSinceMs = 0;
  /** These two describe the last sample. */
  #hasCancellations = false;
  #hasManyCancellations = false;
  /** The total number of measured calls that were late. */
  #lateCount = 0;
  #isInTurn = false;
  #turnStartMs = 0;
  /** The totals when the last turn ended. */
  #turnEnd = { atMs: 0, idleMs: 0, calls: 0, shed: 0 };
  /** The last values of the TurnReport fields. */
  #waitMs = 0;
  #serviceMs = 0;
  /** The measured responses since the last turn, and the sum of their service times. */
  #responses = 0;
  #responsesMs = 0;
  /** The total time from a callback's first measured response to its end, and when the current one began; 0 if none. */
  #respondMs = 0;
  #respondingSinceMs = 0;

  /** `idleMs` returns the total idle time of the event loop since the process started. */
  constructor(idleMs = () => performance.eventLoopUtilization().idle) {
    this.#idleMs = idleMs;
  }

  /** Sets the HTTP/2 counters from which the load is measured. */
  setCounters(counters: Readonly<Http2Counters>): void {
    this.#counters = counters;
  }

  /**
   * Returns the cached response to an identical request. Returns null if the request has priority and must not be shed.
   * Returns undefined on a cache miss.
   */
  lookUp(bytes: Uint8Array, start: number, end: number): PreparedResponse | null | undefined {
    return this.#cache.lookUp(bytes, start, end, this.#turnStartMs);
  }

  /** Call this for each call during overload. `timeoutMs` is 0 if the call has no timeout. */
  recordTimeout(timeoutMs: number): void {
    this.budget.recordTimeout(timeoutMs, this.#turnStartMs);
  }

  /** While `isMeasuring`, call this for a sample of the calls that are read. It notes whether the call will be late. */
  measureCall(
    timeoutMs: number,
    connection: Readonly<Record<'queueDelayMs' | 'baseRttMs', number>>,
  ): void {
    // Only a PING shows a backlog that outlasts a turn. It costs system calls, so it waits for a sign of trouble.
    const backlogMs = this.#hasCancellations ? connection.queueDelayMs : 0;
    const latencyMs = Math.max(this.#waitMs, this.turnAgeMs, backlogMs) + this.#serviceMs;
    const availableMs = (timeoutMs || TIMEOUT_MS_MIN) - connection.baseRttMs;
    const margin = this.#hasManyCancellations ? 1 : LATE_MARGIN;
    if (latencyMs >= margin * Math.max(availableMs, LATE_MS_MIN)) this.#lateCount++;
  }

  /** While `isMeasuring`, call this for a sample of the responses, with the time since the call was read. */
  measureResponse(serviceMs: number): void {
    this.#responses++;
    this.#responsesMs += serviceMs;
    if (this.#respondingSinceMs > 0) return;
    this.#respondingSinceMs = performance.now();
    queueMicrotask(this.#endResponding);
  }

  readonly #endResponding = (): void => {
    this.#respondMs += performance.now() - this.#respondingSinceMs;
    this.#respondingSinceMs = 0;
  };

  /** Returns true for refunds, reported costs and calls with a long timeout. The request is bytes[start, end). */
  isNeverShed(timeoutMs: number, bytes: Uint8Array, start: number, end: number): boolean {
    if (timeoutMs >= LONG_TIMEOUT_MS || isRefund(bytes, end)) return true;
    return (
      hasReportedEntry(bytes, start, end) ||
      (this.#sparesCosts && hasEncodedCost(bytes, start, end))
    );
  }

  /**
   * Records how to treat later identical requests: either they get this response from the cache, or they are never
   * shed.
   */
  applyRepeatPolicy(request: Uint8Array, response: Uint8Array, policy: RepeatPolicy): void {
    if (policy === 'priority') {
      this.#cache.prioritize(request, this.#turnStartMs);
      return;
    }
    const message = new Uint8Array(PREFIX_BYTES + response.length);
    message.set(encodeMessagePrefix(response.length));
    message.set(response, PREFIX_BYTES);
    this.#cache.remember(request, { ...OK_BLOCKS, message }, policy, this.#turnStartMs);
  }

  /** The total number of responses served from the cache. */
  get cacheHits(): number {
    return this.#cache.hitCount;
  }

  /** Passes the cache hits since the last flush to each cached response's `onReused` callback. */
  flushCacheHits(): void {
    this.#cache.flushHits();
  }

  /** Updates the overload state. Call it periodically and for every socket read. */
  poll(nowMs: number): void {
    const { streamsOpened } = this.#counters;
    if (!this.isActive && streamsOpened >= this.#nextSampleAtStreamCount) {
      this.#nextSampleAtStreamCount = streamsOpened + SAMPLE_INTERVAL_CALLS;
      if (nowMs - this.#sample.atMs >= SAMPLE_INTERVAL_MS) this.#detectOverload(nowMs);
    }
    if (this.isMeasuring) this.#beginTurn(nowMs);
  }

  #detectOverload(nowMs: number): void {
    const change = this.#takeSample(nowMs);
    const hasTask = this.hasLongTaskSince(nowMs - ENTER_IN_DOUBT_AFTER_MS);
    const isInDoubt = hasTask || !this.#hasManyCancellations;
    // A task can leave no idle time while every call is timely, which must not use up the wait.
    if (hasTask && !hasTimeouts(change)) this.#busySinceMs = nowMs;
    const enterAfterMs = isInDoubt ? ENTER_IN_DOUBT_AFTER_MS : ENTER_AFTER_MS;
    if (!isBusy(change)) this.isMeasuring = false;
    else if (!this.isMeasuring) this.#startMeasuring(nowMs);
    else if (
      nowMs - this.#busySinceMs >= enterAfterMs &&
      isBusyWithCalls(change) &&
      hasTimeouts(change)
    )
      this.begin(nowMs);
  }

  #startMeasuring(nowMs: number): void {
    this.isMeasuring = true;
    this.#busySinceMs = nowMs;
    this.#waitMs = 0;
    this.#serviceMs = 0;
    this.#markTurnEnd(nowMs);
  }

  /** Returns the change since the last sample. */
  #takeSample(nowMs: number): LoadSample {
    const last = this.#sample;
    this.#sample = {
      atMs: nowMs,
      idleMs: this.#idleMs(),
      readMs: this.readMs,
      respondMs: this.#respondMs,
      calls: this.#counters.streamsOpened,
      canceled: this.#counters.streamsAbandoned,
      late: this.#lateCount,
      shed: this.shedCount,
      cacheHits: this.cacheHits,
    };
    const change = subtractSample(this.#sample, last);
    this.#hasCancellations = change.canceled >= CANCELLATIONS_MIN;
    this.#hasManyCancellations = change.canceled > MANY_CANCELED_FRACTION * change.calls;
    return change;
  }

  /** Enters overload immediately. Overload ends on its own. */
  begin(nowMs = performance.now()): void {
    if (!this.isActive) this.onChange(true);
    this.isActive = true;
    this.budget.reset();
    this.#calmSinceMs = 0;
    if (!this.isMeasuring) this.#startMeasuring(nowMs);
    this.#beginTurn(nowMs);
  }

  /**
   * Starts measuring a turn. `#endTurn` must not call this: a chain of `setImmediate` callbacks never lets the event
   * loop idle.
   */
  #beginTurn(nowMs: number): void {
    this.turnAgeMs = this.#isInTurn ? nowMs - this.#turnStartMs : 0;
    if (this.#isInTurn) return;
    this.#isInTurn = true;
    this.#sparesCosts = this.hasReportedRules();
    this.#turnStartMs = nowMs;
    setImmediate(this.#endTurn);
  }

  readonly #endTurn = (): void => {
    const nowMs = performance.now();
    const last = this.#turnEnd;
    this.#markTurnEnd(nowMs);
    this.#isInTurn = false;
    this.turn++;
    const elapsedMs = nowMs - last.atMs;
    // A call that just missed its socket's read waits for everything else that the event loop does.
    const waitMs = Math.max(elapsedMs - (this.#turnEnd.idleMs - last.idleMs), 0);
    const serviceMs = this.#responses > 0 ? this.#responsesMs / this.#responses : this.#serviceMs;
    this.#waitMs = waitMs;
    this.#serviceMs = serviceMs;
    this.#responses = 0;
    this.#responsesMs = 0;
    if (!this.isActive) return;
    const calls = this.#turnEnd.calls - last.calls;
    const shed = this.shedCount - last.shed;
    if (shed > 0) this.onShed(shed);
    this.lastTurnMs = nowMs - this.#turnStartMs;
    this.flushCacheHits();
    this.budget.endTurn({ elapsedMs, waitMs, serviceMs, calls, shed });
    if (nowMs - this.#sample.atMs >= SAMPLE_INTERVAL_MS) this.#detectRecovery(nowMs);
  };

  #markTurnEnd(atMs: number): void {
    const calls = this.#counters.streamsOpened;
    this.#turnEnd = { atMs, idleMs: this.#idleMs(), calls, shed: this.shedCount };
  }

  #detectRecovery(nowMs: number): void {
    const change = this.#takeSample(nowMs);
    if (this.#hasManyCancellations && hasTimeouts(change)) this.budget.endProbe();
    else if (!isBusyWithCalls(change)) this.budget.startProbe();
    // A background task can keep the event loop busy long after a flood.
    const hasExcessCalls = change.shed + change.cacheHits > 0 || hasTimeouts(change);
    if (isBusyWithCalls(change) && hasExcessCalls) this.#calmSinceMs = 0;
    else if (this.#calmSinceMs === 0) this.#calmSinceMs = nowMs;
    else if (nowMs - this.#calmSinceMs >= EXIT_AFTER_MS) this.#end();
  }

  #end(): void {
    this.isActive = false;
    this.lastTurnMs = 0;
    this.onChange(false);
    this.#cache.clear();
    this.isMeasuring = false;
  }
}

function hasTimeouts({ canceled, late }: LoadSample): boolean {
  return canceled >= CANCELLATIONS_MIN && late > 0;
}
