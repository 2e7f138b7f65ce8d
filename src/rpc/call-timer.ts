/**
 * Measures call latency. One socket read or Redis reply can complete many calls, which form a batch. A batch has one
 * end time, because reading the clock costs half as much as encoding a response.
 */
import type { RpcObserver } from './rpc-observer.ts';

/** The handler notifies this timer when a ShouldRateLimit call starts and when it finishes. */
export interface CallTimer {
  onStart(): void;
  onFinish(arrivedMs: number): void;
}

export class BatchedCallTimer implements CallTimer {
  readonly #observer: RpcObserver;
  /** Arrival times of the calls that finished in this batch. Bounded by the calls in flight. */
  #arrivalsMs: number[] = [];

  constructor(observer: RpcObserver) {
    this.#observer = observer;
  }

  onStart(): void {
    this.#observer.requestStarted();
  }

  onFinish(arrivedMs: number): void {
    if (this.#arrivalsMs.push(arrivedMs) === 1) queueMicrotask(this.#report);
  }

  readonly #report = (): void => {
    const arrivalsMs = this.#arrivalsMs;
    this.#arrivalsMs = [];
    const nowMs = performance.now();
    for (const arrivedMs of arrivalsMs) {
      this.#observer.requestFinished('ShouldRateLimit', nowMs - arrivedMs);
    }
  };
}
