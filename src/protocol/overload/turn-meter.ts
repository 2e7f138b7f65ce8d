/** Times turns (iterations of the event loop) and the calls in them. */
import type { DurationMs, MonotonicMs } from '../../core/time.ts';

export interface TurnTimes {
  /** The time since the previous turn ended. */
  readonly elapsedMs: DurationMs;
  /** How long a call can have waited to be read. */
  readonly waitMs: DurationMs;
  /** The mean time from reading a call to its response, most of which is the wait for the counter store. */
  readonly serviceMs: DurationMs;
}

const NO_TIMES: TurnTimes = { elapsedMs: 0, waitMs: 0, serviceMs: 0 };

/** The fields of Turn are valid only while turns are being measured. */
export interface Turn {
  readonly number: number;
  readonly startMs: MonotonicMs;
  /** How long the socket that is being read has waited in this turn. */
  readonly ageMs: DurationMs;
}

export class TurnMeter {
  readonly #readIdleMs: () => DurationMs;
  readonly #onTurnEnd: (times: TurnTimes, nowMs: MonotonicMs) => void;
  readonly #turn = { number: 0, startMs: 0, ageMs: 0, isOpen: false };
  /** Total times. A read includes the synchronous work of its calls. */
  readonly #spent = { readMs: 0, respondMs: 0 };
  /** When the last turn ended, the total idle time by then, and the measured responses since. */
  #last = { atMs: 0, idleMs: 0, times: NO_TIMES, responses: 0, responsesMs: 0 };
  /** When the current callback sent its first measured response. */
  #respondingSinceMs: MonotonicMs | null = null;

  constructor(readIdleMs: () => DurationMs, onTurnEnd: (times: TurnTimes, nowMs: number) => void) {
    this.#readIdleMs = readIdleMs;
    this.#onTurnEnd = onTurnEnd;
  }

  get turn(): Turn {
    return this.#turn;
  }

  get spent(): Readonly<Record<'readMs' | 'respondMs', DurationMs>> {
    return this.#spent;
  }

  /** Estimates the latency of a call that is read now, after at least `backlogMs` in socket buffers. */
  estimateLatency(backlogMs: DurationMs): DurationMs {
    const { waitMs, serviceMs } = this.#last.times;
    return Math.max(waitMs, this.#turn.ageMs, backlogMs) + serviceMs;
  }

  /** Call this before the first turn after a time in which none was measured. */
  restart(atMs: MonotonicMs, times = NO_TIMES): void {
    this.#last = { atMs, idleMs: this.#readIdleMs(), times, responses: 0, responsesMs: 0 };
  }

  /** Call this before each socket read. A turn's end must not, because chained immediates never let the event loop idle. */
  enterTurn(nowMs: MonotonicMs): void {
    const turn = this.#turn;
    if (!turn.isOpen) {
      turn.isOpen = true;
      turn.startMs = nowMs;
      setImmediate(this.#endTurn);
    }
    turn.ageMs = nowMs - turn.startMs;
  }

  measureRead(readMs: DurationMs): void {
    this.#spent.readMs += readMs;
  }

  /** `serviceMs` is the time since the call was read. */
  measureResponse(serviceMs: DurationMs): void {
    this.#last.responses++;
    this.#last.responsesMs += serviceMs;
    if (this.#respondingSinceMs !== null) return;
    this.#respondingSinceMs = performance.now();
    queueMicrotask(this.#endResponding);
  }

  readonly #endResponding = (): void => {
    this.#spent.respondMs += performance.now() - (this.#respondingSinceMs as MonotonicMs);
    this.#respondingSinceMs = null;
  };

  readonly #endTurn = (): void => {
    const nowMs = performance.now();
    const { atMs, idleMs, times, responses, responsesMs } = this.#last;
    this.restart(nowMs, {
      elapsedMs: nowMs - atMs,
      // A call that just missed its socket's read waits for everything else that the event loop does.
      waitMs: Math.max(nowMs - atMs - (this.#readIdleMs() - idleMs), 0),
      serviceMs: responses > 0 ? responsesMs / responses : times.serviceMs,
    });
    this.#turn.isOpen = false;
    this.#turn.number++;
    this.#onTurnEnd(this.#last.times, nowMs);
  };
}
