/** The open and recently closed streams of one connection. */
import type { AnsweredCalls } from './answered-calls.ts';
import { OpenStreams } from './open-streams.ts';
import { type CloseReason, RecentStreams } from './recent-streams.ts';
import type { Http2Stream } from './stream.ts';

export class StreamTable {
  /** The highest stream ID received. */
  lastId = 0;
  /** Aborted streams whose handler is still running. */
  orphanedCount = 0;
  /** The newest stream, while it is open. Most streams close before the next one opens and never enter `#older`. */
  #latest: Http2Stream | null = null;
  readonly #older = new OpenStreams<Http2Stream>();
  readonly recent: RecentStreams;

  constructor(concurrentStreamsMax: number, answered: AnsweredCalls) {
    this.recent = new RecentStreams(concurrentStreamsMax, answered);
  }

  get openCount(): number {
    return this.#older.size + (this.#latest === null ? 0 : 1);
  }

  get callCount(): number {
    return this.openCount + this.orphanedCount;
  }

  /** True if a complete request is waiting for its response. */
  get hasActiveCall(): boolean {
    if (this.orphanedCount > 0) return true;
    for (const { isRequestComplete, outbox } of this.openStreams()) {
      if (isRequestComplete && outbox === null) return true;
    }
    return false;
  }

  *openStreams(): Generator<Http2Stream> {
    yield* this.#older.values();
    if (this.#latest !== null) yield this.#latest;
  }

  get(id: number): Http2Stream | undefined {
    const latest = this.#latest;
    return latest !== null && latest.id === id ? latest : this.#older.get(id);
  }

  add(stream: Http2Stream): void {
    const latest = this.#latest;
    if (latest !== null) this.#older.add(latest);
    this.#latest = stream;
  }

  /** Closes a stream whose response has been written. */
  complete(stream: Http2Stream, reason: CloseReason): void {
    const { onUnread } = stream;
    this.#close(stream, reason);
    if (onUnread !== null) this.recent.addUnreadListener(stream, onUnread);
  }

  /**
   * Closes a stream before its response is sent. If its handler is still running, the stream counts in `orphanedCount`
   * until `stream.release()`.
   */
  abort(stream: Http2Stream, reason: CloseReason): void {
    this.#close(stream, reason);
    stream.onUnread?.(stream.resetAfterMs);
    if (stream.owner?.onAbort() !== true) return;
    this.orphanedCount++;
    stream.holdUntilReleased(() => {
      this.orphanedCount--;
    });
  }

  #close(stream: Http2Stream, reason: CloseReason): void {
    stream.isClosed = true;
    stream.outbox = null;
    if (this.#latest === stream) this.#latest = null;
    else this.#older.delete(stream);
    this.recent.add(stream.id, reason);
  }
}
