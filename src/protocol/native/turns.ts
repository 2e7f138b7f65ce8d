/**
 * Shares the event loop fairly between connections. In one turn (an iteration of the loop), Node reads every readable
 * socket, and a socket may hold megabytes. To keep turns short, a connection that has read `turnBytesMax` bytes waits
 * for a later turn. Short turns keep latency low for clients that send little.
 */
import type { MonotonicMs } from '../../core/time.ts';

/**
 * How many waiting connections resume per turn. Together they read up to 0.5 MiB. With small calls, that takes 2 ms, or
 * 10 ms if each call needs a rate limit decision.
 */
const RESUMES_PER_TURN_MAX = 8;

export interface Reader {
  resume(): void;
}

/**
 * A connection whose output is written at the end of the current event loop callback. All responses to one socket read
 * or one counter store batch then share one write.
 */
export interface Flushable {
  flush(nowMs: MonotonicMs): void;
}

export class TurnScheduler {
  #turn = 0;
  #isInTurn = false;
  /** Bounded by connectionsMax. */
  #waiting: Reader[] = [];

  /** Returns the number of the current turn, starting one if necessary. */
  current(): number {
    if (!this.#isInTurn) {
      this.#isInTurn = true;
      setImmediate(this.#endTurn);
    }
    return this.#turn;
  }

  /** Resumes the reader in a later turn, in FIFO order. */
  wait(reader: Reader): void {
    this.#waiting.push(reader);
  }

  readonly #endTurn = (): void => {
    this.#isInTurn = false;
    this.#turn++;
    const next = this.#waiting.splice(0, RESUMES_PER_TURN_MAX);
    if (this.#waiting.length > 0) this.current();
    for (const reader of next) reader.resume();
  };
}

export class Flusher {
  /** Lists each connection at most once, so it is bounded by `connectionsMax`. */
  #pending: Flushable[] = [];
  /** The cached result of `now`, or 0 after a flush. */
  #nowMs: MonotonicMs = 0;

  /** Returns the time. While a flush is pending, it reuses the last value, which saves a clock read per response. */
  readonly now = (): MonotonicMs => {
    if (this.#nowMs === 0 || this.#pending.length === 0) this.#nowMs = performance.now();
    return this.#nowMs;
  };

  add(connection: Flushable): void {
    if (this.#pending.push(connection) === 1) queueMicrotask(this.#flush);
  }

  readonly #flush = (): void => {
    const pending = this.#pending;
    const nowMs = this.now();
    this.#pending = [];
    this.#nowMs = 0;
    for (const connection of pending) connection.flush(nowMs);
  };
}
