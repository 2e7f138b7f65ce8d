/**
 * Measures call latency. One socket read or Redis reply can complete many calls, which form a batch. A batch has one
 * end time, because reading the clock costs half as much as encoding a response.
 */
import type { RpcObserver } from './rpc-observer.ts';

/** The handler notifies this timer when a ShouldRateLimit call starts and when it finishes. */
export interface CallTimer {
  onStart(): void;
  /** `deadlineMs` is 0 if the caller set none. */
  onFinish(arrivedMs: number, deadlineMs: number): void;
}

export class BatchedCallTimer implements CallTimer {
  readonly #observer: RpcObserver;
  /** The arrival time and deadline of each call in this batch. The array is reused, and bounded by the calls in flight. */
  readonly #timesMs: number[] = [];
  #length = 0;

  constructor(observer: RpcObserver) {
    this.#observer = observer;
  }

  onStart(): void {
    this.#observer.requestStarted();
  }

  onFinish(arrivedMs: number, deadlineMs = 0): void {
    if (this.#length === 0) queueMicrotask(this.#report);
    this.#timesMs[this.#length++] = arrivedMs;
    this.#timesMs[this.#length++] = deadlineMs;
  }

  readonly #report = (): void => {
    const timesMs = this.#timesMs;
    const length = this.#length;
    this.#length = 0;
    const nowMs = performance.now();
    for (let i = 0; i < length; i += 2) {
      this.#observer.requestFinished('ShouldRateLimit', nowMs - (timesMs[i] as number));
      const deadlineMs = timesMs[i + 1] as number;
      if (deadlineMs !== 0 && nowMs >= deadlineMs) this.#observer.deadlineMissed();
    }
  };
}
