/**
 * The simulation's true time and its pending events, ordered by time and then by scheduling order. Time jumps from
 * event to event.
 */

/** A returned promise is awaited before the next event runs. */
export type Action = () => void | Promise<void>;

interface Event {
  readonly at: number;
  readonly order: number;
  readonly action: Action;
}

export class EventQueue {
  /** True time in milliseconds; every run begins at 0. */
  now = 0;
  /** The number of events run so far. */
  count = 0;
  #sequence = 0;
  /** A binary heap. */
  readonly #heap: Event[] = [];

  at(time: number, action: Action): void {
    const event = { at: Math.max(time, this.now), order: ++this.#sequence, action };
    const heap = this.#heap;
    let index = heap.length;
    while (index > 0) {
      const parent = (index - 1) >> 1;
      if (isBefore(heap[parent]!, event)) break;
      heap[index] = heap[parent]!;
      index = parent;
    }
    heap[index] = event;
  }

  after(ms: number, action: Action): void {
    this.at(this.now + ms, action);
  }

  /** Advances to the next event. Returns null if there is none before `end`. */
  next(end: number): Action | null {
    const first = this.#heap[0];
    if (first === undefined || first.at >= end) return null;
    const last = this.#heap.pop()!;
    if (this.#heap.length > 0) this.#sink(last);
    this.now = first.at;
    this.count += 1;
    return first.action;
  }

  #sink(event: Event): void {
    const heap = this.#heap;
    let index = 0;
    for (;;) {
      let child = 2 * index + 1;
      if (child >= heap.length) break;
      if (child + 1 < heap.length && isBefore(heap[child + 1]!, heap[child]!)) child += 1;
      if (!isBefore(heap[child]!, event)) break;
      heap[index] = heap[child]!;
      index = child;
    }
    heap[index] = event;
  }
}

function isBefore(a: Event, b: Event): boolean {
  return a.at < b.at || (a.at === b.at && a.order < b.order);
}

/** A deadline that is postponed often. It is rechecked when its event fires, so postponing schedules nothing. */
export class Timer {
  readonly #queue: EventQueue;
  readonly #action: Action;
  #at = Infinity;
  /** The time of the event that will recheck the deadline. */
  #queued = Infinity;

  constructor(queue: EventQueue, action: Action) {
    this.#queue = queue;
    this.#action = action;
  }

  /** Replaces the deadline. Infinity cancels it. */
  set(at: number): void {
    this.#at = at;
    if (at >= this.#queued) return;
    this.#queued = at;
    this.#queue.at(at, () => this.#fire(at));
  }

  #fire(queued: number): void | Promise<void> {
    if (queued !== this.#queued) return;
    this.#queued = Infinity;
    if (this.#at > this.#queue.now) {
      if (this.#at < Infinity) this.set(this.#at);
      return;
    }
    this.#at = Infinity;
    return this.#action();
  }
}
