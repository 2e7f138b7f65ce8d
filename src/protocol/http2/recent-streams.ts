/**
 * Remembers how a connection's recent streams closed. Also stores `onUnread` listeners, which let a handler undo its
 * work if the peer did not read the response.
 *
 * The peer learns only after a delay that a stream has closed, so late frames are not always errors. A late RST_STREAM
 * can mean that the peer canceled the call before it received the response. The history has one slot for each stream
 * that the peer may have open.
 */

import type { MonotonicMs } from '../../core/time.ts';
import type { AnsweredCall, AnsweredCalls } from './answered-calls.ts';
import type { Http2Stream } from './stream.ts';

export const CloseReason = {
  /** Never opened, or closed too long ago. */
  UNKNOWN: 0,
  /** Both the request and the response are complete. */
  COMPLETE: 1,
  RESET_BY_PEER: 2,
  /** The peer may still have frames in flight, which are not errors. */
  RESET_BY_US: 3,
} as const;
export type CloseReason = (typeof CloseReason)[keyof typeof CloseReason];

/** Slot counts are powers of two. */
const SLOTS_MIN = 64;
/** Before it receives the server's SETTINGS, a peer such as Envoy opens up to 1,024 streams. */
const STREAMS_BEFORE_SETTINGS = 1024;
/**
 * Caps the history at 32 KiB even if `concurrentStreamsMax` is high. Every long-lived connection uses all its slots.
 */
const SLOTS_MAX = 8192;

/** Shared by connections without closed streams. */
const NO_ENTRIES = new Uint32Array(0);

/** When the connection read the current chunk and the one before it. */
type ReadClock = Readonly<Record<'nowMs' | 'previousReadMs', MonotonicMs>>;

/**
 * Returns the longest that the peer can have waited before the reset that is being read. If the request came in the same
 * chunk, both may have been held up on the way since the previous chunk.
 */
export function measureWait(openedMs: MonotonicMs, { nowMs, previousReadMs }: ReadClock): number {
  return nowMs - (openedMs === nowMs ? previousReadMs : openedMs);
}

export class RecentStreams {
  readonly #slotsMax: number;
  /** Indexed by the low bits of the stream ID. Each entry is `(id >>> 1) * 4 + reason`. */
  #entries = NO_ENTRIES;
  /** Parallel to `#entries`. `tick` empties it if there are no listeners. Each listener is also in `#answered`. */
  #listeners: (AnsweredCall | null)[] = [];
  #listenerCount = 0;
  readonly #answered: AnsweredCalls;

  constructor(concurrentStreamsMax: number, answered: AnsweredCalls) {
    this.#answered = answered;
    let slotCount = SLOTS_MIN;
    while (slotCount < Math.min(Math.max(concurrentStreamsMax, STREAMS_BEFORE_SETTINGS), SLOTS_MAX))
      slotCount *= 2;
    this.#slotsMax = slotCount;
  }

  add(id: number, reason: CloseReason): void {
    let index = this.#computeSlot(id);
    while ((this.#entries[index] ?? 1) > 0 && this.#entries.length < this.#slotsMax) {
      this.#grow();
      index = this.#computeSlot(id);
    }
    this.#entries[index] = (id >>> 1) * 4 + reason;
    if (this.#listenerCount > 0) this.#take(index);
  }

  getCloseReason(id: number): CloseReason {
    const entry = this.#entries[this.#computeSlot(id)] ?? 0;
    return Math.floor(entry / 4) === id >>> 1 ? ((entry % 4) as CloseReason) : CloseReason.UNKNOWN;
  }

  /** Calls `onUnread` if the peer turns out not to have read the response. Call `add` for the stream first. */
  addUnreadListener(stream: Http2Stream, onUnread: AnsweredCall['onUnread']): void {
    if (this.#listeners.length === 0) this.#listeners = createEmptySlots(this.#entries.length);
    const call: AnsweredCall = {
      streamId: stream.id,
      onUnread,
      openedMs: stream.openedMs,
      sentMs: stream.sender.now(),
      requestBytes: stream.requestBytes,
      owner: this,
      older: null,
      newer: null,
    };
    this.#listeners[this.#computeSlot(stream.id)] = call;
    this.#listenerCount += 1;
    this.#answered.add(call);
  }

  /** Forgets the call's listener without calling it. */
  drop({ streamId }: AnsweredCall): void {
    this.#take(this.#computeSlot(streamId));
  }

  dropAll(): void {
    for (let index = 0; index < this.#listeners.length; index++) this.#take(index);
  }

  /** Call when the peer resets a stream that is already closed. */
  markUnread(id: number, clock: ReadClock): void {
    if (this.#listeners.length > 0 && this.getCloseReason(id) !== CloseReason.UNKNOWN) {
      this.#notify(this.#computeSlot(id), clock);
    }
  }

  /** Whether a response sent at or after `sinceMs` has an `onUnread` listener. */
  hasUnreadListenerSince(sinceMs: MonotonicMs): boolean {
    return this.#listeners.some((listener) => listener !== null && listener.sentMs >= sinceMs);
  }

  /** Call when the peer has disconnected without reading the responses sent at or after `sinceMs`. */
  markUnreadSince(sinceMs: MonotonicMs): void {
    for (let index = 0; index < this.#listeners.length; index++) {
      if ((this.#listeners[index]?.sentMs ?? -1) >= sinceMs) this.#notify(index);
    }
  }

  /** Drops expired listeners. Call it periodically. */
  tick(nowMs: MonotonicMs): void {
    this.#answered.dropExpired(nowMs);
    if (this.#listenerCount === 0) this.#listeners = [];
  }

  /** Removes and returns the slot's listener. */
  #take(index: number): AnsweredCall | null {
    const listener = this.#listeners[index] ?? null;
    if (listener === null) return null;
    this.#listeners[index] = null;
    this.#listenerCount -= 1;
    this.#answered.remove(listener);
    return listener;
  }

  #notify(index: number, clock?: ReadClock): void {
    const listener = this.#take(index);
    listener?.onUnread(clock ? measureWait(listener.openedMs, clock) : Number.POSITIVE_INFINITY);
  }

  #computeSlot(id: number): number {
    return (id >>> 1) & (this.#entries.length - 1);
  }

  /** Doubles the arrays. Streams in distinct slots cannot collide afterward. */
  #grow(): void {
    const entries = this.#entries;
    const listeners = this.#listeners;
    this.#entries = new Uint32Array(Math.max(entries.length * 2, SLOTS_MIN));
    if (listeners.length > 0) this.#listeners = createEmptySlots(this.#entries.length);
    for (let oldIndex = 0; oldIndex < entries.length; oldIndex++) {
      const entry = entries[oldIndex] as number;
      const index = Math.floor(entry / 4) & (this.#entries.length - 1);
      if (entry === 0) continue;
      this.#entries[index] = entry;
      if (listeners.length > 0) this.#listeners[index] = listeners[oldIndex] ?? null;
    }
  }
}

function createEmptySlots(slotCount: number): null[] {
  return new Array<null>(slotCount).fill(null);
}
