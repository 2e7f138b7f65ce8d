/**
 * Detects overload and decides which calls to shed.
 *
 * Envoy waits about 20 ms. Without shedding, a process that falls behind works through calls that have already timed
 * out. No response arrives in time, and the proxies fail open for every request.
 *
 * Overload starts when callers time out while calls keep the event loop busy. Until a deadline is missed, nothing is
 * shed, however long a burst or a background task lasts.
 *
 * Each connection then gets a budget of calls per turn (one iteration of the event loop). The budget shrinks when the
 * queue delay, which is a turn plus the wait for the counter store, takes too much of the callers' timeout. Calls above
 * the budget fail immediately. Clients that send few calls stay within the budget.
 */
import { Http2Counters } from '../http2/counters.ts';
import type { PreparedResponse } from '../http2/frame-sender.ts';
import type { RepeatPolicy } from '../rpc-server.ts';
import { encodeMessagePrefix, PREFIX_BYTES } from './message-reader.ts';
import { hasEncodedCost, hasReportedEntry } from './reported-costs.ts';
import { OK_BLOCKS } from './response-blocks.ts';
import { isRefund, ResponseCache } from './response-cache.ts';

/** The target latency of a call, which is one turn plus the wait for the counter store, as a fraction of the timeout. */
const TARGET_LATENCY_RATIO = 0.6;
/** The target duration of a turn. A long turn delays every client, even if the counter store has no backlog. */
const TARGET_TURN_RATIO = 0.3;
/**
 * The ratios apply to the shortest timeout of recent calls, because all calls wait for the same turns. A shorter or
 * missing timeout counts as Envoy's default, so that one client cannot make the process shed everything.
 */
const TIMEOUT_MS_MIN = 20;
/** Longer turns would gain no throughput. */
const TIMEOUT_MS_MAX = 250;
/** How long the shortest timeout applies after its last call. */
const TIMEOUT_TTL_MS = 1000;
/** Overload starts only after this long without idle time. Anything shorter is a burst, or the backlog of a pause. */
const ENTER_AFTER_MS = 60;
/** Overload starts with this many timeouts in one sample. Envoy also cancels a call if its own client disconnects. */
const ENTER_TIMEOUTS_MIN = 4;
/**
 * Overload starts and lasts only if reading calls takes this fraction of the time. Otherwise other work keeps the event loop
 * busy, such as an import, and shedding would not shorten the delay.
 */
const READ_FRACTION_MIN = 0.2;
/** Overload ends after every sample has been calm for this long. A shorter lull may be temporary. */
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
/** The budget of calls per connection and turn. The initial one is for TIMEOUT_MS_MIN, and grows with the timeout. */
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

/** Running totals at one moment. The difference between two samples describes the time between them. */
interface Sample {
  readonly atMs: number;
  readonly idleMs: number;
  readonly readMs: number;
  readonly timeouts: number;
  readonly shed: number;
  readonly cacheHits: number;
}

export class OverloadController {
  /** True while calls may be shed. */
  isActive = false;
  /** How many calls of each connection are served per turn. */
  callsPerTurn = CALLS_PER_TURN_INITIAL;
  /** The number of the current turn. */
  turn = 0;
  /** The total number of shed calls. */
  shedCount = 0;
  /** The total time spent on socket reads, which includes the synchronous work of their calls. */
  readMs = 0;
  /** The longest timeout that the targets follow. */
  timeoutMsMax = TIMEOUT_MS_MAX;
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
  #sample: Sample = { atMs: 0, idleMs: 0, readMs: 0, timeouts: 0, shed: 0, cacheHits: 0 };
  #busySinceMs = 0;
  #calmSinceMs = 0;
  /** The shortest timeout of recent calls. */
  #timeoutMs = TIMEOUT_MS_MIN;
  #timeoutSeenMs = Number.NEGATIVE_INFINITY;
  #isInTurn = false;
  #turnStartMs = 0;
  #shedCountAtTurnStart = 0;
  #turnEndMs = 0;
  #streamsClosedAtTurnEnd = 0;
  /** Completed calls per millisecond, as a moving average. */
  #callsPerMs = 1;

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
    const clampedMs = Math.max(TIMEOUT_MS_MIN, Math.min(timeoutMs, this.timeoutMsMax));
    const isRecent = this.#turnStartMs - this.#timeoutSeenMs < TIMEOUT_TTL_MS;
    if (clampedMs > this.#timeoutMs && isRecent) return;
    // Adapting over several turns would shed calls that have time to spare.
    if (clampedMs !== this.#timeoutMs) this.#scaleBudget(clampedMs / this.#timeoutMs);
    this.#timeoutMs = clampedMs;
    this.#timeoutSeenMs = this.#turnStartMs;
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
      return;
    }
    if (streamsOpened < this.#nextSampleAtStreamCount) return;
    this.#nextSampleAtStreamCount = streamsOpened + SAMPLE_INTERVAL_CALLS;
    if (nowMs - this.#sample.atMs < SAMPLE_INTERVAL_MS) return;
    const change = this.#takeSample(nowMs);
    if (!isBusyWithCalls(change)) this.#busySinceMs = 0;
    else if (this.#busySinceMs === 0) this.#busySinceMs = nowMs;
    else if (nowMs - this.#busySinceMs >= ENTER_AFTER_MS && change.timeouts >= ENTER_TIMEOUTS_MIN)
      this.begin(nowMs);
  }

  /** Returns the change since the last sample. */
  #takeSample(nowMs: number): Sample {
    const last = this.#sample;
    const { readMs, shedCount: shed, cacheHits } = this;
    const timeouts = this.#counters.streamsAbandoned;
    const idleMs = this.#idleMs();
    this.#sample = { atMs: nowMs, idleMs, readMs, timeouts, shed, cacheHits };
    return {
      atMs: nowMs - last.atMs,
      idleMs: idleMs - last.idleMs,
      readMs: readMs - last.readMs,
      timeouts: timeouts - last.timeouts,
      shed: shed - last.shed,
      cacheHits: cacheHits - last.cacheHits,
    };
  }

  /** Enters overload immediately. Overload ends on its own. */
  begin(nowMs = performance.now()): void {
    if (!this.isActive) this.onChange(true);
    this.isActive = true;
    this.callsPerTurn = CALLS_PER_TURN_INITIAL;
    this.#scaleBudget(this.#timeoutMs / TIMEOUT_MS_MIN);
    this.#calmSinceMs = 0;
    this.#turnEndMs = nowMs;
    this.#streamsClosedAtTurnEnd = this.#counters.streamsClosed;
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
    setImmediate(this.#endTurn);
  }

  readonly #endTurn = (): void => {
    const nowMs = performance.now();
    const turnMs = Math.max(nowMs - this.#turnStartMs, 0.01);
    const { streamsClosed, streamsOpened } = this.#counters;
    const shed = this.shedCount - this.#shedCountAtTurnStart;
    if (shed > 0) this.onShed(shed);
    // The store's replies also complete calls between turns.
    const completed = streamsClosed - this.#streamsClosedAtTurnEnd - shed;
    const elapsedMs = Math.max(nowMs - this.#turnEndMs, turnMs);
    this.#callsPerMs += (completed / elapsedMs - this.#callsPerMs) / 8;
    this.#streamsClosedAtTurnEnd = streamsClosed;
    this.#turnEndMs = nowMs;
    // The estimated time that the store needs for the calls in flight.
    const backlogMs = (streamsOpened - streamsClosed) / Math.max(this.#callsPerMs, 1);
    this.#isInTurn = false;
    this.lastTurnMs = turnMs;
    this.turn++;
    this.flushCacheHits();
    const factor =
      this.#timeoutMs *
      Math.min(TARGET_TURN_RATIO / turnMs, TARGET_LATENCY_RATIO / (turnMs + backlogMs));
    if (factor < 1) this.#scaleBudget(Math.max(factor, SHRINK_FACTOR_MIN));
    else if (shed > 0) this.#scaleBudget(Math.min(factor, GROWTH_FACTOR_MAX));
    if (nowMs - this.#sample.atMs < SAMPLE_INTERVAL_MS) return;
    const change = this.#takeSample(nowMs);
    // A background task can keep the event loop busy long after a flood.
    const hasExcessCalls =
      change.shed + change.cacheHits > 0 || change.timeouts >= ENTER_TIMEOUTS_MIN;
    if (isBusyWithCalls(change) && hasExcessCalls) this.#calmSinceMs = 0;
    else if (this.#calmSinceMs === 0) this.#calmSinceMs = nowMs;
    else if (nowMs - this.#calmSinceMs >= EXIT_AFTER_MS) this.#end();
  };

  #scaleBudget(factor: number): void {
    const calls = this.callsPerTurn * factor;
    this.callsPerTurn = Math.max(CALLS_PER_TURN_MIN, Math.min(calls, CALLS_PER_TURN_MAX));
  }

  #end(): void {
    this.isActive = false;
    this.lastTurnMs = 0;
    this.onChange(false);
    this.#cache.clear();
    this.#busySinceMs = 0;
  }
}

/** Returns true if the event loop had no idle time between two samples, and calls were a cause. */
function isBusyWithCalls({ atMs, idleMs, readMs, cacheHits }: Sample): boolean {
  if (readMs < READ_FRACTION_MIN * atMs) return false;
  return idleMs < IDLE_FRACTION_MIN * atMs + cacheHits * SAVED_PER_CACHE_HIT_MS;
}
