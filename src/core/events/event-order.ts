/**
 * Sorts the events of many replicas from arrival order into the order in which they happened. A Redis stream is almost
 * sorted, because a replica writes an event right after timestamping it unless the write fails. Each event is therefore
 * buffered until the stream's clock (the latest arrival time) has advanced by `windowMs`. An event that arrives later
 * than that is marked as late.
 */
import { compareTimes, type HybridTime, NO_TIME } from '../hlc/hybrid-time.ts';
import type { DurationMs, WallMs } from '../time.ts';
import { compareEvents, type RecordedEvent } from './event.ts';

/** The size of the buffer. When it is full, the earliest events are released. */
export const BUFFERED_EVENTS_MAX = 4096;
/**
 * If an event's timestamp is later than its arrival by more than this, the writer's clock is assumed to be wrong. Such
 * an event does not cause the following ones to be marked as late.
 */
const AHEAD_MS_MAX = 1000;

export interface OrderedEvent<T> {
  readonly event: RecordedEvent;
  readonly context: T;
  /** A later event has already been released. */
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
   * Releases each event that has been buffered for `windowMs`, and all events that precede it. If the buffer is over
   * its size, also releases the earliest events. With several streams, `until` is the time up to which all have been
   * read, because one may be far ahead of another.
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
