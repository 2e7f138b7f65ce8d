/**
 * A bounded, ordered queue of events of one kind that are waiting to be written to Redis. One batch is in flight at a
 * time, and a failed batch is retried until it is written. Callers never wait for a write.
 */
import type { EventKind } from '../../core/events/event.ts';
import type { DurationMs, MonotonicMs } from '../../core/time.ts';

/** A full queue holds several minutes of events at a normal rate, and takes a few megabytes at worst. */
export const EVENT_QUEUE_MAX = 1024;
/** A batch of this size blocks Redis for a fraction of a millisecond. */
export const BATCH_MAX = 32;
/** The pause between batches. It groups bursts into one call and caps writes at 320 entries/s. */
export const PAUSE_MS: DurationMs = 100;
const RETRY_MS_MIN = 200;
const RETRY_MS_MAX = 5000;

/**
 * `queue`: the queue was full. `fenced`: the event came from a Raft leader whose successor has already written events.
 * `stopped`: still queued at shutdown.
 */
export type EventDropReason = 'queue' | 'fenced' | 'stopped';

interface QueuedEvent extends EncodedEvent {
  readonly queuedAt: MonotonicMs;
}

/** An event as stream entry fields. A retry writes identical fields, so readers can detect the duplicate. */
export interface EncodedEvent {
  readonly fields: readonly string[];
  /** The Raft term if this replica recorded the event as the leader of its quota group, otherwise null. */
  readonly term: number | null;
  /** The ID of that group, if it has one. */
  readonly groupId: string | null;
}

export type WriteOutcome =
  /** `fenced` counts the events that were dropped because a leader of a later term has written. */
  | { readonly kind: 'written'; readonly fenced: number }
  /** Some or all events may have been written. The batch must be retried. */
  | { readonly kind: 'failed' };

export interface EventSink {
  /** Calls `done` exactly once, asynchronously and within a bounded time. */
  write(
    kind: EventKind,
    batch: readonly EncodedEvent[],
    done: (outcome: WriteOutcome) => void,
  ): void;
}

export class EventQueue {
  readonly kind: EventKind;
  readonly dropped: Record<EventDropReason, number> = { queue: 0, fenced: 0, stopped: 0 };
  written = 0;
  readonly #sink: EventSink;
  readonly #now: () => MonotonicMs;
  #queue: QueuedEvent[] = [];
  /** How many events at the head of the queue are being written. */
  #inFlight = 0;
  #timer: NodeJS.Timeout | undefined;
  #retryMs = RETRY_MS_MIN;
  #isClosed = false;
  #onEmpty: (() => void) | null = null;

  constructor(kind: EventKind, sink: EventSink, now: () => MonotonicMs) {
    this.kind = kind;
    this.#sink = sink;
    this.#now = now;
  }

  get queued(): number {
    return this.#queue.length;
  }

  /** The age of the oldest unwritten event, or 0 if there is none. */
  get lagMs(): DurationMs {
    const oldest = this.#queue[0];
    return oldest === undefined ? 0 : this.#now() - oldest.queuedAt;
  }

  /** Queues the event, or counts it as dropped if the queue is full or closed. */
  push(event: EncodedEvent): void {
    if (this.#isClosed || this.#queue.length >= EVENT_QUEUE_MAX) {
      this.dropped[this.#isClosed ? 'stopped' : 'queue'] += 1;
      return;
    }
    this.#queue.push({ ...event, queuedAt: this.#now() });
    this.#schedule(PAUSE_MS);
  }

  /** Skips the current pause or backoff and writes immediately. */
  flushNow(): void {
    if (this.#queue.length === 0 || this.#inFlight > 0) return;
    this.#cancelTimer();
    this.#retryMs = RETRY_MS_MIN;
    this.#schedule(0);
  }

  /** Flushes the queue for at most `timeoutMs` and drops the rest. Never rejects. */
  async close(timeoutMs: DurationMs): Promise<void> {
    if (this.#queue.length > 0) {
      await new Promise<void>((resolve) => {
        const timer = setTimeout(resolve, timeoutMs);
        this.#onEmpty = () => {
          clearTimeout(timer);
          resolve();
        };
        this.flushNow();
      });
    }
    this.#isClosed = true;
    this.#cancelTimer();
    this.dropped.stopped += this.#queue.length;
    this.#queue = [];
  }

  /** Does nothing if a write is already scheduled or in flight. */
  #schedule(ms: DurationMs): void {
    if (this.#timer !== undefined || this.#inFlight > 0 || this.#isClosed) return;
    this.#timer = setTimeout(() => this.#write(), ms).unref();
  }

  #cancelTimer(): void {
    clearTimeout(this.#timer);
    this.#timer = undefined;
  }

  #write(): void {
    this.#timer = undefined;
    const batch = this.#queue.slice(0, BATCH_MAX);
    if (batch.length === 0) return;
    this.#inFlight = batch.length;
    this.#sink.write(this.kind, batch, (outcome) => this.#onWriteDone(outcome));
  }

  #onWriteDone(outcome: WriteOutcome): void {
    const count = this.#inFlight;
    this.#inFlight = 0;
    if (this.#isClosed) return;
    if (outcome.kind === 'failed') {
      this.#schedule(this.#retryMs);
      this.#retryMs = Math.min(RETRY_MS_MAX, this.#retryMs * 2);
      return;
    }
    this.#retryMs = RETRY_MS_MIN;
    this.#queue.splice(0, count);
    this.written += count - outcome.fenced;
    this.dropped.fenced += outcome.fenced;
    if (this.#queue.length > 0) this.#schedule(this.#onEmpty === null ? PAUSE_MS : 0);
    else this.#onEmpty?.();
  }
}
