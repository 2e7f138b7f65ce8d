/** Decides during overload whether a call is served, answered from the cache or shed. */
import type { DurationMs } from '../../core/time.ts';
import type { UnaryPlan } from '../grpc/call-plan.ts';
import { encodeMessagePrefix } from '../grpc/message-reader.ts';
import { encodeTrailersOnly, OK_BLOCKS } from '../grpc/response-blocks.ts';
import { NO_RESPONSE, type PreparedResponse } from '../http2/frame-sender.ts';
import { isFinishedWork } from '../rls/finished-work.ts';
import { GrpcStatus, type RepeatPolicy } from '../rpc-server.ts';
import type { CallBudget } from './call-budget.ts';
import { ResponseCache } from './response-cache.ts';
import type { Turn, TurnTimes } from './turn-meter.ts';

/** Calls with this timeout probably have no waiting user, so a late response is better than an error. */
const LONG_TIMEOUT_MS: DurationMs = 1000;
/** The start of each socket read (about 10 calls) is not shed for being late. */
const EXEMPT_READ_BYTES = 1024;

export const SHED_RESPONSE: PreparedResponse = {
  headers: new Uint8Array(0),
  message: new Uint8Array(0),
  trailers: encodeTrailersOnly(GrpcStatus.RESOURCE_EXHAUSTED, ''),
};

/** Counts the served calls of one connection in the latest turn. */
export class TurnCalls {
  #turn = 0;
  #calls = 0;

  get(turn: number): number {
    return turn === this.#turn ? this.#calls : 0;
  }

  add(turn: number): void {
    this.#calls = this.get(turn) + 1;
    this.#turn = turn;
  }
}

export interface Caller {
  /** These two are as in ConnectionTransport; 0 if unknown. */
  readonly queueDelayMs: DurationMs;
  readonly baseRttMs: DurationMs;
  readonly callsInTurn: TurnCalls;
}

export class Shedder {
  readonly #turn: Turn;
  readonly #budget: CallBudget;
  readonly #cache = new ResponseCache();
  #sparesCosts = false;
  #shedCount = 0;
  /** The calls of this turn, and those of them that were shed. */
  #calls = 0;
  #shed = 0;

  constructor(turn: Turn, budget: CallBudget) {
    this.#turn = turn;
    this.#budget = budget;
  }

  get shedCount(): number {
    return this.#shedCount + this.#shed;
  }

  get cacheHits(): number {
    return this.#cache.hitCount;
  }

  /** Returns the response that ends the call, or null if it must be served. The request is bytes[start, end). */
  // oxlint-disable-next-line max-params -- A view of the request would cost an allocation for each call of a flood.
  screen(
    caller: Caller,
    { attemptTimeoutMs: timeoutMs, requestId }: UnaryPlan,
    bytes: Uint8Array,
    start: number,
    end: number,
  ): PreparedResponse | null {
    const turn = this.#turn;
    this.#budget.recordTimeout(timeoutMs, turn.startMs);
    const entry = this.#cache.lookUp(bytes, start, end, turn.startMs);
    if (entry === 'priority') return null;
    // A retry must get the decision of its first attempt.
    const cached = requestId === '' ? entry : null;
    let shed: PreparedResponse | null = null;
    if (timeoutMs < LONG_TIMEOUT_MS && start > EXEMPT_READ_BYTES)
      shed = this.#shedIfLate(caller, timeoutMs);
    if (shed === null && cached === null) {
      const isAdmitted = this.#budget.admits(caller.callsInTurn.get(turn.number));
      if (isAdmitted || timeoutMs >= LONG_TIMEOUT_MS) return null;
      shed = SHED_RESPONSE;
    }
    // A cached response is a rejection, so its request needs no search.
    if (cached === null && isFinishedWork(bytes, start, end, this.#sparesCosts)) return null;
    this.#calls++;
    if (shed !== null) this.#shed++;
    return shed ?? cached;
  }

  countServed(caller: Caller): void {
    this.#calls++;
    caller.callsInTurn.add(this.#turn.number);
  }

  /** A client that is still waiting gets an error, which frees one of its HTTP/2 streams. */
  #shedIfLate(caller: Caller, timeoutMs: DurationMs): PreparedResponse | null {
    if (timeoutMs === 0) return null;
    const { baseRttMs } = caller;
    // At the start of a flood, no PING has returned yet.
    const queueDelayMs = Math.max(caller.queueDelayMs, this.#turn.ageMs);
    if (this.#budget.admitsDelay(queueDelayMs, baseRttMs, timeoutMs)) return null;
    return queueDelayMs + baseRttMs < timeoutMs ? SHED_RESPONSE : NO_RESPONSE;
  }

  /** Later identical requests either get this response from the cache, or are never shed. */
  applyRepeatPolicy(request: Uint8Array, response: Uint8Array, policy: RepeatPolicy): void {
    if (policy === 'priority') return this.#cache.prioritize(request, this.#turn.startMs);
    const message = Buffer.concat([encodeMessagePrefix(response.length), response]);
    this.#cache.remember(request, { ...OK_BLOCKS, message }, policy, this.#turn.startMs);
  }

  /** With `sparesCosts`, any call with a cost may report finished work. */
  prepareTurn(sparesCosts: boolean): void {
    this.#sparesCosts = sparesCosts;
  }

  /** Reports the cache hits to their `onReused` callbacks, adapts the budget, and returns the number of shed calls. */
  endTurn(times: TurnTimes): number {
    const shed = this.#shed;
    this.#cache.flushHits();
    this.#budget.endTurn(times, this.#calls, shed);
    this.#shedCount += shed;
    this.#calls = this.#shed = 0;
    return shed;
  }

  clearCache(): void {
    this.#cache.clear();
  }
}
