/**
 * Detects overload and decides which calls to shed.
 *
 * Envoy waits about 20 ms. Without shedding, a process that falls behind works through calls that have already timed
 * out. No response arrives in time, and the proxies fail open for every request.
 *
 * Overload means that the event loop is never idle. Each connection then gets a budget of calls per turn (one iteration
 * of the event loop). The budget shrinks when turns take too long or calls queue up for the counter store. Calls above
 * the budget fail immediately. Clients that send few calls stay within the budget.
 */
import { Http2Counters } from '../http2/counters.ts';
import type { PreparedResponse } from '../http2/frame-sender.ts';
import type { RepeatPolicy } from '../rpc-server.ts';
import { encodeMessagePrefix, PREFIX_BYTES } from './message-reader.ts';
import { hasEncodedCost, hasReportedEntry } from './reported-costs.ts';
import { OK_BLOCKS } from './response-blocks.ts';
import { isRefund, ResponseCache } from './response-cache.ts';

/** The target latency of a call: one turn plus the wait for the counter store. */
const TARGET_LATENCY_MS = 12;
/** The target duration of a turn. A long turn delays every client, even if the counter store has no backlog. */
const TARGET_TURN_MS = 6;
/**
 * The call budget is not enforced for this long at the start of a turn. A few busy connections can then use the time
 * that the other connections do not need.
 */
const BUDGET_EXEMPT_MS = 3;
/** Overload starts after this long without idle time. Anything shorter is a burst. */
const ENTER_AFTER_MS = 60;
/** Overload ends after every sample has shown idle time for this long. A shorter lull may be temporary. */
const EXIT_AFTER_MS = 200;
/** The event loop counts as busy if it is idle for less than this fraction of the time. */
const IDLE_FRACTION_MIN = 0.03;
/**
 * A cached response saves at least this much CPU time, which is subtracted from the measured idle time. Otherwise the
 * cache would create idle time and end the overload while the load is still high.
 */
const SAVED_PER_CACHE_HIT_MS = 0.001;
/** Without overload, idle time is sampled after this many calls, and at most once per interval. */
const SAMPLE_INTERVAL_CALLS = 1024;
const SAMPLE_INTERVAL_MS = 20;
/** The initial, minimum and maximum budget of calls per connection and turn. */
const CALLS_PER_TURN_INITIAL = 64;
const CALLS_PER_TURN_MIN = 4;
const CALLS_PER_TURN_MAX = 1000;
/** After each turn, the budget is multiplied by a factor between these two values. */
const GROWTH_FACTOR_MAX = 1.2;
const SHRINK_FACTOR_MIN = 0.5;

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
  /** How many calls of each connection are served per turn. */
  callsPerTurn = CALLS_PER_TURN_INITIAL;
  /** True early in a turn, when `callsPerTurn` does not apply. */
  isEarlyInTurn = false;
  /** The number of the current turn. */
  turn = 0;
  /** The total number of shed calls. */
  shedCount = 0;
  /** The duration of the last turn; 0 without overload. */
  lastTurnMs = 0;
  /** Called when overload starts or ends. */
  onChange: (isActive: boolean) => void = () => {};
  /** Called at the end of each turn that shed calls. */
  onShed: (calls: number) => void = () => {};
  /** Whether a limits file has `costs: reported`, so that any call with a cost may report finished work. */
  hasReportedRules: () => boolean = () => false;
  /** `hasReportedRules` at the start of the turn. */
  #sparesCosts = false;
  readonly #cache = new ResponseCache();
  readonly #idleMs: () => number;
  #counters: Readonly<Http2Counters> = new Http2Counters();
  #nextSampleAtStreamCount = SAMPLE_INTERVAL_CALLS;
  #sampledMs = 0;
  #sampledIdleMs = 0;
  #sampledCacheHits = 0;
  #busySinceMs = 0;
  #idleSinceMs = 0;
  #isInTurn = false;
  #turnStartMs = 0;
  #shedCountAtTurnStart = 0;
  #streamsClosedAtTurnStart = 0;
  /** Completed calls per millisecond, as a moving average. */
  #callsPerMs = 1;
  /** The estimated time that the store needs for the calls in flight. */
  #backlogMs = 0;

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
    if (this.isActive) {
      this.#beginTurn(nowMs);
      this.isEarlyInTurn = nowMs - this.#turnStartMs + this.#backlogMs < BUDGET_EXEMPT_MS;
      return;
    }
    if (streamsOpened < this.#nextSampleAtStreamCount) return;
    this.#nextSampleAtStreamCount = streamsOpened + SAMPLE_INTERVAL_CALLS;
    if (nowMs - this.#sampledMs < SAMPLE_INTERVAL_MS) return;
    if (!this.#isBusy(nowMs)) this.#busySinceMs = 0;
    else if (this.#busySinceMs === 0) this.#busySinceMs = nowMs;
    else if (nowMs - this.#busySinceMs >= ENTER_AFTER_MS) this.begin(nowMs);
  }

  /** Returns true if the event loop had no idle time since the last sample. */
  #isBusy(nowMs: number): boolean {
    const idleMs = this.#idleMs();
    const { cacheHits } = this;
    const savedMs = (cacheHits - this.#sampledCacheHits) * SAVED_PER_CACHE_HIT_MS;
    const isBusy =
      idleMs - this.#sampledIdleMs < IDLE_FRACTION_MIN * (nowMs - this.#sampledMs) + savedMs;
    this.#sampledCacheHits = cacheHits;
    this.#sampledMs = nowMs;
    this.#sampledIdleMs = idleMs;
    return isBusy;
  }

  /** Enters overload immediately. Overload ends on its own once there is idle time. */
  begin(nowMs = performance.now()): void {
    if (!this.isActive) this.onChange(true);
    this.isActive = true;
    this.callsPerTurn = CALLS_PER_TURN_INITIAL;
    this.#idleSinceMs = 0;
    this.#beginTurn(nowMs);
  }

  /**
   * Starts measuring a turn. `#endTurn` must not call this: a chain of `setImmediate` callbacks never lets the event
   * loop idle.
   */
  #beginTurn(nowMs: number): void {
    if (this.#isInTurn) return;
    this.#isInTurn = true;
    this.#sparesCosts = this.hasReportedRules();
    this.#turnStartMs = nowMs;
    this.#shedCountAtTurnStart = this.shedCount;
    this.#streamsClosedAtTurnStart = this.#counters.streamsClosed;
    setImmediate(this.#endTurn);
  }

  readonly #endTurn = (): void => {
    const nowMs = performance.now();
    const turnMs = Math.max(nowMs - this.#turnStartMs, 0.01);
    const { streamsClosed, streamsOpened } = this.#counters;
    const hasShed = this.shedCount > this.#shedCountAtTurnStart;
    if (hasShed) this.onShed(this.shedCount - this.#shedCountAtTurnStart);
    const completed =
      streamsClosed -
      this.#streamsClosedAtTurnStart -
      (this.shedCount - this.#shedCountAtTurnStart);
    this.#callsPerMs += (completed / turnMs - this.#callsPerMs) / 8;
    this.#backlogMs = (streamsOpened - streamsClosed) / Math.max(this.#callsPerMs, 1);
    this.#isInTurn = false;
    this.lastTurnMs = turnMs;
    this.turn++;
    this.flushCacheHits();
    const factor = Math.min(
      TARGET_TURN_MS / turnMs,
      TARGET_LATENCY_MS / (turnMs + this.#backlogMs),
    );
    if (factor < 1)
      this.callsPerTurn = Math.max(
        CALLS_PER_TURN_MIN,
        this.callsPerTurn * Math.max(factor, SHRINK_FACTOR_MIN),
      );
    else if (hasShed)
      this.callsPerTurn = Math.min(
        CALLS_PER_TURN_MAX,
        this.callsPerTurn * Math.min(factor, GROWTH_FACTOR_MAX),
      );
    if (nowMs - this.#sampledMs < SAMPLE_INTERVAL_MS) return;
    if (this.#isBusy(nowMs)) this.#idleSinceMs = 0;
    else if (this.#idleSinceMs === 0) this.#idleSinceMs = nowMs;
    else if (nowMs - this.#idleSinceMs >= EXIT_AFTER_MS) this.#end();
  };

  #end(): void {
    this.isActive = false;
    this.lastTurnMs = 0;
    this.onChange(false);
    this.#cache.clear();
    this.#busySinceMs = 0;
  }
}
