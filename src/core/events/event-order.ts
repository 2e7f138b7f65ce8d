/**
 * Sorts the events of many replicas into the order in which they happened. A Redis stream is almost sorted already,
 * because a replica normally writes an event right after timestamping it. Each event is therefore buffered only until
 * another event arrives at least `windowMs` after it. An event is marked as late if a newer one was already released.
 */
import { compareTimes, type HybridTime, NO_TIME } from '../hlc/hybrid-time.ts';
import type { DurationMs, WallMs } from '../time.ts';
import { compareEvents, type RecordedEvent } from './event.ts';

/** The size of the buffer. When it is full, the earliest events are released. */
export const BUFFERED_EVENTS_MAX = 4096;
/**
 * An event cannot arrive before it happens. If its timestamp is more than this far ahead of its arrival, the writer's
 * clock is wrong. That timestamp is then not used to mark other events as late.
 */
const AHEAD_MS_MAX = 1000;

export interface OrderedEvent<T> {
  readonly event: RecordedEvent;
  readonly context: T;
  /** True if a later event has already been released. */
  readonly isLate: boolean;
}

interface BufferedEvent<T> {
  readonly event: RecordedEvent;
  /** When the event reached the stream. */
  readonly arrivedMs: WallMs;
  readonly context: T;
}

export class EventOrder<T> {
  readonly #windowMs: DurationMs;
  /** Sorted, earliest first. */
  #buffer: BufferedEvent<T>[] = [];
  #latestArrivalMs: WallMs = 0;
  #lastReleasedTime: HybridTime = NO_TIME;

  constructor(windowMs: DurationMs) {
    this.#windowMs = windowMs;
  }

  get bufferedCount(): number {
    return this.#buffer.length;
  }

  /** `context` is returned with the event. */
  add(event: RecordedEvent, arrivedMs: WallMs, context: T): void {
    this.#latestArrivalMs = Math.max(this.#latestArrivalMs, arrivedMs);
    // Most events belong near the end.
    let index = this.#buffer.length;
    while (
      index > 0 &&
      compareEvents((this.#buffer[index - 1] as BufferedEvent<T>).event, event) > 0
    )
      index -= 1;
    this.#buffer.splice(index, 0, { event, arrivedMs, context });
  }

  /**
   * Releases each event that has been buffered for `windowMs`, and all events that precede it. Also releases the
   * earliest events if the buffer overflows. A caller that reads several streams passes the time that its slowest
   * stream has reached as `until`.
   */
  take(until: WallMs = Infinity): OrderedEvent<T>[] {
    const due = Math.min(this.#latestArrivalMs, until) - this.#windowMs;
    const count = this.#buffer.findLastIndex(({ arrivedMs }) => arrivedMs <= due) + 1;
    return this.#release(Math.max(count, this.#buffer.length - BUFFERED_EVENTS_MAX));
  }

  /** Releases all events. Use it when the stream has ended or has been idle for `windowMs`. */
  takeAll(): OrderedEvent<T>[] {
    return this.#release(this.#buffer.length);
  }

  #release(count: number): OrderedEvent<T>[] {
    return this.#buffer.splice(0, count).map(({ event, arrivedMs, context }) => {
      const isLate = compareTimes(event.at, this.#lastReleasedTime) < 0;
      const isAhead = event.at.wallMs > arrivedMs + AHEAD_MS_MAX;
      if (!isLate && !isAhead) this.#lastReleasedTime = event.at;
      return { event, context, isLate };
    });
  }
}
