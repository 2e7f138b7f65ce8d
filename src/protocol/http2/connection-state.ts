/** Holds the state that the parts of one connection share. Also handles stream errors and connection errors. */
import type { AnsweredCalls } from './answered-calls.ts';
import type { Http2Counters } from './counters.ts';
import { Flood, FloodGuard } from './flood-guard.ts';
import { FrameSender, type SenderListener, type SenderOptions } from './frame-sender.ts';
import type { Http2Limits } from './limits.ts';
import { ErrorCode, INT31_MAX } from './protocol.ts';
import { CloseReason, measureWait } from './recent-streams.ts';
import type { Http2Stream } from './stream.ts';
import { StreamTable } from './stream-table.ts';

export interface ConnectionStateOptions extends SenderOptions {
  readonly limits: Http2Limits;
  readonly counters: Http2Counters;
  readonly report: ReportRejection;
  /** Shared by all connections of the server. */
  readonly answered: AnsweredCalls;
  /** The request headers that gRPC handlers can read, in lowercase. */
  readonly exposedHeaders?: ReadonlySet<string> | undefined;
}

/** Reports why a connection or a call failed. See WireRejection for the causes. */
export type ReportRejection = (
  cause: 'connection' | 'call' | 'goaway' | 'idle',
  reason: string,
) => void;

/**
 * The peer does not know `concurrentStreamsMax` until it receives the server's SETTINGS. By then, Envoy may have opened
 * 1,024 streams. The maximum is therefore multiplied by this factor until the peer acknowledges the SETTINGS.
 */
const BEFORE_SETTINGS_FACTOR = 4;
/**
 * An orphaned call is a canceled call whose handler is still running. The maximum number per connection is
 * `concurrentStreamsMax` multiplied by this factor.
 */
const ORPHANED_FACTOR = 4;

export class ConnectionState implements SenderListener {
  readonly limits: Http2Limits;
  readonly counters: Http2Counters;
  readonly guard: FloodGuard;
  readonly streams: StreamTable;
  readonly sender: FrameSender;
  readonly report: ReportRejection;
  readonly exposedHeaders: ReadonlySet<string> | undefined;
  areSettingsAcknowledged = false;
  /** Once this is true, input is ignored. The socket may be closed after the buffered output is sent. */
  isFinished = false;
  /** Streams with a higher ID are ignored. The value is INT31_MAX until a graceful shutdown sends its final GOAWAY. */
  lastIdAccepted = INT31_MAX;

  constructor(options: ConnectionStateOptions) {
    const { limits, counters, report, exposedHeaders } = options;
    this.limits = limits;
    this.counters = counters;
    this.guard = new FloodGuard(limits, counters);
    this.streams = new StreamTable(limits.concurrentStreamsMax, options.answered);
    this.sender = new FrameSender(options, this);
    this.report = report;
    this.exposedHeaders = exposedHeaders;
  }

  get nowMs(): number {
    return this.sender.nowMs;
  }

  /** True if a new stream must be refused. */
  get isFull(): boolean {
    const { concurrentStreamsMax } = this.limits;
    const { openCount, orphanedCount } = this.streams;
    const openMax = this.areSettingsAcknowledged
      ? concurrentStreamsMax
      : concurrentStreamsMax * BEFORE_SETTINGS_FACTOR;
    return openCount >= openMax || orphanedCount >= concurrentStreamsMax * ORPHANED_FACTOR;
  }

  /** Handles a connection error (RFC 9113, 5.4.1). `text` becomes the debug data of GOAWAY. */
  fail(code: ErrorCode, text: string): void {
    if (this.isFinished) return;
    this.counters.connectionsFailed++;
    this.report('connection', text);
    this.sender.goAway(this.streams.lastId, code, text);
    this.finish();
  }

  /** After the final GOAWAY, finishes the connection once its last stream has closed. */
  finishIfDrained(): void {
    if (this.isFinished || this.lastIdAccepted === INT31_MAX) return;
    if (this.streams.openCount === 0) this.finish();
  }

  /** Aborts all streams. Buffered output may still be sent. */
  finish(): void {
    this.isFinished = true;
    for (const stream of this.streams.openStreams()) this.#abort(stream, CloseReason.RESET_BY_US);
  }

  /** Handles a stream error (RFC 9113, 5.4.2). The stream need not be open. */
  failStream(id: number, code: ErrorCode, text: string): void {
    this.counters.streamsFailed++;
    this.report('call', text);
    this.resetStream(id, code);
    this.countFlood(Flood.RESET);
  }

  /** Sends RST_STREAM without counting an error. */
  resetStream(id: number, code: ErrorCode): void {
    this.sender.reset(id, code);
    const stream = this.streams.get(id);
    if (stream === undefined) this.streams.recent.add(id, CloseReason.RESET_BY_US);
    else this.#abort(stream, CloseReason.RESET_BY_US);
  }

  onPeerReset(stream: Http2Stream): void {
    this.counters.streamsReset++;
    stream.resetAfterMs = measureWait(stream.openedMs, this.sender);
    this.#abort(stream, CloseReason.RESET_BY_PEER);
  }

  /** Counts a frame toward the flood limit for its kind. Exceeding the limit closes the connection. */
  countFlood(kind: Flood): void {
    if (this.guard.countAndCheck(kind))
      this.fail(ErrorCode.ENHANCE_YOUR_CALM, 'too many frames per second');
  }

  onResponseSent(stream: Http2Stream): void {
    this.counters.streamsClosed++;
    if (stream.isRequestComplete) {
      this.streams.complete(stream, CloseReason.COMPLETE);
    } else {
      // RFC 9113, 8.1: asks the peer to stop sending the request.
      this.sender.reset(stream.id, ErrorCode.NO_ERROR);
      this.streams.complete(stream, CloseReason.RESET_BY_US);
    }
    this.finishIfDrained();
  }

  onCanceled(stream: Http2Stream): void {
    this.counters.streamsAbandoned++;
    this.resetStream(stream.id, ErrorCode.CANCEL);
    this.finishIfDrained();
  }

  #abort(stream: Http2Stream, reason: CloseReason): void {
    this.counters.streamsClosed++;
    this.sender.drop(stream);
    this.streams.abort(stream, reason);
  }
}
