/**
 * Bounds the memory of a server's answered calls that have an `onUnread` listener. Such a listener keeps the request's
 * counter keys alive. A cancellation that crosses a response arrives soon after it, so the oldest calls are dropped first.
 */
import type { DurationMs, MonotonicMs } from '../../core/time.ts';

/** By this time, the peer has read the response or canceled. */
const TTL_MS: DurationMs = 30_000;
/** Each queue holds about 14,000 typical calls, or 1,800 calls of 2 KB. */
const QUEUE_BYTES_MAX = 8 * 1024 * 1024;
/** Longer requests have their own queue, because a few dozen of them would displace all other calls. */
const SHORT_REQUEST_BYTES_MAX = 4096;
/** The heap that a listener's closures and objects take. */
const LISTENER_BYTES = 512;
/** A listener keeps a value both by itself and as part of a counter key. */
const REQUEST_COPIES = 2;

export interface AnsweredCall {
  readonly streamId: number;
  readonly onUnread: (waitedMs: number) => void;
  readonly openedMs: MonotonicMs;
  readonly sentMs: MonotonicMs;
  readonly requestBytes: number;
  /** `drop` must forget the call, and pass it to `AnsweredCalls.remove`. */
  readonly owner: { drop(call: AnsweredCall): void };
  /** The call's neighbors in its queue. Both are null outside the queue. */
  older: AnsweredCall | null;
  newer: AnsweredCall | null;
}

export class AnsweredCalls {
  readonly #short = new CallQueue();
  readonly #long = new CallQueue();

  /** Drops older calls to make room. */
  add(call: AnsweredCall): void {
    this.#selectQueue(call).add(call);
  }

  remove(call: AnsweredCall): void {
    this.#selectQueue(call).remove(call);
  }

  dropExpired(nowMs: MonotonicMs): void {
    this.#short.dropSentUntil(nowMs - TTL_MS);
    this.#long.dropSentUntil(nowMs - TTL_MS);
  }

  #selectQueue({ requestBytes }: AnsweredCall): CallQueue {
    return requestBytes > SHORT_REQUEST_BYTES_MAX ? this.#long : this.#short;
  }
}

/** A linked list, so that a call leaves in constant time, however many connections there are. */
class CallQueue {
  #oldest: AnsweredCall | null = null;
  #newest: AnsweredCall | null = null;
  /** At most QUEUE_BYTES_MAX, unless the queue has only one call. */
  #bytes = 0;

  add(call: AnsweredCall): void {
    this.#bytes += estimateBytes(call);
    while (this.#bytes > QUEUE_BYTES_MAX && this.#oldest !== null)
      this.#oldest.owner.drop(this.#oldest);
    call.older = this.#newest;
    if (this.#newest === null) this.#oldest = call;
    else this.#newest.newer = call;
    this.#newest = call;
  }

  remove(call: AnsweredCall): void {
    const { older, newer } = call;
    if (older === null) this.#oldest = newer;
    else older.newer = newer;
    if (newer === null) this.#newest = older;
    else newer.older = older;
    // Otherwise a dead call in the old generation would keep all later ones alive until a full collection.
    call.older = null;
    call.newer = null;
    this.#bytes -= estimateBytes(call);
  }

  dropSentUntil(untilMs: MonotonicMs): void {
    while (this.#oldest !== null && this.#oldest.sentMs <= untilMs)
      this.#oldest.owner.drop(this.#oldest);
  }
}

function estimateBytes({ requestBytes }: AnsweredCall): number {
  return LISTENER_BYTES + REQUEST_COPIES * requestBytes;
}
