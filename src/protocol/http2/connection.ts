/**
 * The server side of one HTTP/2 connection, without I/O: it takes bytes and timestamps, and produces frames.
 *
 *   transport ── receive(bytes) ──▶ FrameReader ─▶ RequestFrames ─▶ RequestListener (the calls)
 *                                              └─▶ ControlFrames
 *   transport ◀── output ── FrameSender ◀── responses, at any time
 *
 * The transport (the socket's owner) writes `output` when notified, and closes the socket once `isFinished` is true and
 * the output is sent. It calls `tick` about once a second.
 *
 * Graceful shutdown has two steps (RFC 9113, 6.8). The server sends a first GOAWAY that still accepts all streams,
 * then a PING. After the PING is acknowledged, the server sends the final GOAWAY with the last accepted stream ID. It
 * then finishes the calls up to that ID.
 */
import type { DurationMs, MonotonicMs } from '../../core/time.ts';
import { ConnectionState, type ConnectionStateOptions } from './connection-state.ts';
import { ControlFrames } from './control-frames.ts';
import { Flood } from './flood-guard.ts';
import { type Frame, type FrameListener, FrameReader } from './frame-reader.ts';
import type { Http2Limits } from './limits.ts';
import {
  CLIENT_PREFACE,
  ErrorCode,
  FrameType,
  INITIAL_WINDOW_BYTES,
  INT31_MAX,
  SettingId,
  TLS_HANDSHAKE_RECORD,
} from './protocol.ts';
import { RequestFrames, type RequestListener } from './request-frames.ts';
import { RoundTripMonitor } from './round-trip.ts';

export interface ConnectionOptions extends ConnectionStateOptions {
  readonly listener: RequestListener;
  /** On the monotonic clock. */
  readonly nowMs: number;
}

/** Chunks up to this size skip the overload fast path (`readFastPath`), which would cost more than it saves. */
const SMALL_CHUNK_BYTES = 256;
/** The final GOAWAY is sent after this time, even if the peer has not acknowledged the PING. */
const FINAL_GOAWAY_DELAY_MS = 1000;
const SHUTDOWN_PING = Uint8Array.of(0x77, 0x65, 0x69, 0x72, 0x2d, 0x62, 0x79, 0x65);
const KEEPALIVE_PING = Uint8Array.of(0x77, 0x65, 0x69, 0x72, 0x2d, 0x68, 0x69, 0x3f);

export class Http2Connection implements FrameListener {
  readonly #state: ConnectionState;
  readonly #reader = new FrameReader(this);
  readonly #requests: RequestFrames;
  readonly #control: ControlFrames;
  readonly #listener: RequestListener;
  readonly #roundTrip: RoundTripMonitor;
  #prefaceBytesRead = 0;
  #hasPeerSettings = false;
  /** When the current incomplete frame started to arrive. */
  #partialFrameSinceMs: number;
  #lastReceivedMs: number;
  /** When the unacknowledged keepalive PING was sent; 0 if there is none. */
  #keepaliveSentMs = 0;
  /** When graceful shutdown started; 0 if it has not. */
  #shutdownStartMs = 0;

  constructor(options: ConnectionOptions) {
    const { limits, counters, listener, nowMs } = options;
    this.#state = new ConnectionState(options);
    this.#requests = new RequestFrames(this.#state, listener);
    this.#listener = listener;
    this.#roundTrip = new RoundTripMonitor(this.#state.sender, nowMs);
    this.#control = new ControlFrames(this.#state, (payload) => this.#onPingAck(payload));
    this.#partialFrameSinceMs = nowMs;
    this.#lastReceivedMs = nowMs;
    this.#state.sender.nowMs = nowMs;
    counters.connectionsOpened++;
    this.#sendPreface(limits);
  }

  /** True if the transport may close after it has sent the output. */
  get isFinished(): boolean {
    return this.#state.isFinished;
  }

  /** Open streams, plus canceled calls whose handlers are still running. */
  get callCount(): number {
    return this.#state.streams.callCount;
  }

  /** True if a complete request is waiting for its response. */
  get hasActiveCall(): boolean {
    return this.#state.streams.hasActiveCall;
  }

  get lastStreamId(): number {
    return this.#state.streams.lastId;
  }

  /** Response bytes that are blocked by flow control. */
  get blockedBytes(): number {
    return this.#state.sender.blockedBytes;
  }

  /** Returns the bytes that flow control has blocked for at least `ms`. */
  countBytesBlockedAtLeast(ms: DurationMs, nowMs: MonotonicMs): number {
    let bytes = 0;
    if (this.blockedBytes === 0) return bytes;
    for (const { outbox } of this.#state.streams.openStreams()) {
      if (outbox !== null && nowMs - outbox.blockedSinceMs >= ms) bytes += outbox.bytes;
    }
    return bytes;
  }

  get isShuttingDown(): boolean {
    return this.#shutdownStartMs > 0;
  }

  /**
   * Processes a chunk, which the caller may then reuse. Returns the number of bytes consumed. After a `pause`, the
   * caller must pass the remaining bytes again before any new input.
   */
  receive(chunk: Uint8Array, nowMs: number): number {
    const state = this.#state;
    if (state.isFinished) return chunk.length;
    state.sender.nowMs = nowMs;
    state.sender.previousReadMs = this.#lastReceivedMs;
    state.guard.advance(nowMs);
    this.#lastReceivedMs = nowMs;
    this.#keepaliveSentMs = 0;
    const { splitFrameCount } = this.#reader;
    const usesFastPath =
      chunk.length > SMALL_CHUNK_BYTES &&
      this.#hasPeerSettings &&
      this.#listener.isOverloaded === true;
    this.#reader.fastPath = usesFastPath ? this.#requests.readFastPath : null;
    const offset = this.#prefaceBytesRead < CLIENT_PREFACE.length ? this.#readPreface(chunk) : 0;
    const end = offset < 0 ? chunk.length : this.#reader.read(chunk, offset);
    state.counters.bytesReceived += end;
    if (splitFrameCount !== this.#reader.splitFrameCount) this.#partialFrameSinceMs = nowMs;
    state.finishIfDrained();
    return end;
  }

  /** The estimated time that a call and its response wait in socket buffers; 0 if unknown. */
  get queueDelayMs(): number {
    return this.#roundTrip.estimateQueueDelayMs(this.#state.nowMs);
  }

  /** The round-trip time without queuing. */
  get baseRttMs(): number {
    return this.#roundTrip.baseRttMs;
  }

  /** True if the transport should call `ping` with its next write, to measure `queueDelayMs`. */
  get isPingDue(): boolean {
    return this.#roundTrip.isDue && !this.#state.isFinished;
  }

  ping(nowMs: number): void {
    this.#roundTrip.ping(nowMs);
  }

  /** Stops reading after the current frame, so that other connections get their turn. */
  pause(): void {
    this.#reader.pause();
  }

  /** Enforces timeouts and sends keepalives. */
  tick(nowMs: number): void {
    const state = this.#state;
    if (state.isFinished) return;
    state.sender.nowMs = nowMs;
    this.#checkFrameTimeout(nowMs);
    if (!state.isFinished) this.#checkStreams(nowMs);
    state.streams.recent.tick(nowMs);
    if (!state.isFinished) this.#checkKeepalive(nowMs);
    const isFinalGoAwayDue =
      this.#shutdownStartMs > 0 && nowMs - this.#shutdownStartMs >= FINAL_GOAWAY_DELAY_MS;
    if (isFinalGoAwayDue) this.#sendFinalGoAway();
    state.finishIfDrained();
  }

  /** Starts graceful shutdown. Calls in flight still get their responses. */
  startShutdown(nowMs: number): void {
    if (this.#state.isFinished || this.#shutdownStartMs > 0) return;
    this.#shutdownStartMs = Math.max(nowMs, 1);
    this.#state.sender.goAway(INT31_MAX, ErrorCode.NO_ERROR, '');
    this.#state.sender.ping(SHUTDOWN_PING, false);
  }

  /** Sends GOAWAY and aborts the calls in flight. */
  abort(): void {
    if (this.#state.isFinished) return;
    this.#state.sender.goAway(this.#state.streams.lastId, ErrorCode.NO_ERROR, '');
    this.#state.finish();
  }

  /**
   * Whether a response sent at or after `sinceMs` has an `onUnread` listener. The listener lets the handler undo its
   * work if the peer never reads the response.
   */
  hasUnreadListenerSince(sinceMs: MonotonicMs): boolean {
    return this.#state.streams.recent.hasUnreadListenerSince(sinceMs);
  }

  /** Sends a PING to find out whether the peer is still connected. */
  probe(): void {
    this.#state.sender.ping(KEEPALIVE_PING, false);
  }

  /** Call when the transport has closed or stalled. The peer has not read any response sent since `unreadSinceMs`. */
  onTransportLost(unreadSinceMs: MonotonicMs = Number.POSITIVE_INFINITY): void {
    if (!this.#state.isFinished) this.#state.finish();
    this.#state.streams.recent.markUnreadSince(unreadSinceMs);
  }

  /** Call after the last `onTransportLost`, when no further response can turn out to be unread. */
  dropUnreadListeners(): void {
    this.#state.streams.recent.dropAll();
  }

  onFrame(frame: Frame): boolean {
    const state = this.#state;
    const continuationStreamId = this.#requests.blocks.streamId;
    if (!this.#hasPeerSettings && frame.type !== FrameType.SETTINGS) {
      state.fail(ErrorCode.PROTOCOL_ERROR, 'the first frame is not SETTINGS (RFC 9113, 3.4)');
    } else if ((frame.type === FrameType.CONTINUATION) !== continuationStreamId > 0) {
      state.fail(ErrorCode.PROTOCOL_ERROR, 'missing or unexpected CONTINUATION (RFC 9113, 6.10)');
    } else if (continuationStreamId > 0 && frame.streamId !== continuationStreamId) {
      state.fail(ErrorCode.PROTOCOL_ERROR, 'CONTINUATION on the wrong stream (RFC 9113, 6.10)');
    } else {
      this.#dispatch(frame);
    }
    return !state.isFinished;
  }

  onOversize(): void {
    this.#state.fail(ErrorCode.FRAME_SIZE_ERROR, 'frame too large (RFC 9113, 4.2)');
  }

  #dispatch(frame: Frame): void {
    switch (frame.type) {
      case FrameType.HEADERS:
        return this.#requests.onHeaders(frame);
      case FrameType.DATA:
        return this.#requests.onData(frame);
      case FrameType.CONTINUATION:
        return this.#requests.onContinuation(frame);
      case FrameType.RST_STREAM:
        return this.#requests.onReset(frame);
      case FrameType.WINDOW_UPDATE:
        return this.#control.onWindowUpdate(frame);
      case FrameType.PING:
        return this.#control.onPing(frame);
      case FrameType.SETTINGS:
        this.#hasPeerSettings = true;
        this.#control.onSettings(frame);
        if (this.#state.areSettingsAcknowledged) this.#roundTrip.onSettingsAck(this.#state.nowMs);
        return;
      case FrameType.PRIORITY:
        return this.#control.onPriority(frame);
      case FrameType.GOAWAY:
        return this.#control.onGoAway(frame);
      case FrameType.PUSH_PROMISE:
        return this.#state.fail(
          ErrorCode.PROTOCOL_ERROR,
          'PUSH_PROMISE from a client (RFC 9113, 8.4)',
        );
      default:
        return this.#state.countFlood(Flood.NO_OP_FRAME);
    }
  }

  #sendPreface(limits: Http2Limits): void {
    const pairs: [number, number][] = [
      [SettingId.MAX_CONCURRENT_STREAMS, limits.concurrentStreamsMax],
      [SettingId.MAX_HEADER_LIST_SIZE, limits.headerBlockBytesMax],
    ];
    if (limits.hpackTableBytesMax !== 4096) {
      pairs.push([SettingId.HEADER_TABLE_SIZE, limits.hpackTableBytesMax]);
    }
    if (limits.streamWindowBytes !== INITIAL_WINDOW_BYTES) {
      pairs.push([SettingId.INITIAL_WINDOW_SIZE, limits.streamWindowBytes]);
    }
    this.#state.sender.settings(pairs);
    this.#requests.openWindow();
  }

  /** Returns the offset of the first frame in the chunk, or -1 if the preface is incomplete or invalid. */
  #readPreface(chunk: Uint8Array): number {
    const missingBytes = CLIENT_PREFACE.length - this.#prefaceBytesRead;
    const length = Math.min(missingBytes, chunk.length);
    for (let i = 0; i < length; i++) {
      if (chunk[i] === CLIENT_PREFACE[this.#prefaceBytesRead + i]) continue;
      if (chunk[0] === TLS_HANDSHAKE_RECORD) this.#state.counters.tlsConnections++;
      else this.#state.counters.nonHttp2Connections++;
      this.#state.fail(ErrorCode.PROTOCOL_ERROR, 'not HTTP/2 (RFC 9113, 3.4)');
      return -1;
    }
    this.#prefaceBytesRead += length;
    return length < missingBytes ? -1 : length;
  }

  #onPingAck(payload: Uint8Array): void {
    this.#roundTrip.onPingAck(payload, this.#state.sender.nowMs);
    if (this.#shutdownStartMs > 0 && payload.every((byte, i) => byte === SHUTDOWN_PING[i])) {
      this.#sendFinalGoAway();
    }
  }

  #sendFinalGoAway(): void {
    const state = this.#state;
    if (state.isFinished || state.lastIdAccepted !== INT31_MAX) return;
    state.lastIdAccepted = state.streams.lastId;
    state.sender.goAway(state.lastIdAccepted, ErrorCode.NO_ERROR, '');
  }

  /** Closes the connection if the preface, SETTINGS, a frame or a header block arrives too slowly. */
  #checkFrameTimeout(nowMs: number): void {
    const { limits } = this.#state;
    const { blocks } = this.#requests;
    const isIncomplete = !this.#hasPeerSettings || this.#reader.isInsideFrame;
    const isLate =
      (isIncomplete && nowMs - this.#partialFrameSinceMs >= limits.requestMsMax) ||
      (blocks.streamId > 0 && nowMs - blocks.startMs >= limits.requestMsMax);
    if (isLate) this.#failStalled('timed out waiting for a complete frame');
  }

  /** Resets streams whose request arrives too slowly or whose response is not being read. */
  #checkStreams(nowMs: number): void {
    const state = this.#state;
    const { requestMsMax, stallMsMax } = state.limits;
    for (const stream of state.streams.openStreams()) {
      const isLate = !stream.isRequestComplete && nowMs - stream.incompleteSinceMs >= requestMsMax;
      const isStuck = stream.outbox !== null && nowMs - stream.outbox.lastProgressMs >= stallMsMax;
      if (!isLate && !isStuck) continue;
      state.counters.stalls++;
      const text = isLate
        ? 'timed out waiting for a complete request'
        : 'timed out waiting for the client to read a response';
      state.failStream(stream.id, ErrorCode.ENHANCE_YOUR_CALM, text);
    }
  }

  #checkKeepalive(nowMs: number): void {
    const { keepaliveMs, keepaliveTimeoutMs } = this.#state.limits;
    if (keepaliveMs === 0) return;
    if (this.#keepaliveSentMs > 0) {
      if (nowMs - this.#keepaliveSentMs >= keepaliveTimeoutMs)
        this.#failStalled('keepalive PING timed out');
    } else if (nowMs - this.#lastReceivedMs >= keepaliveMs) {
      this.#keepaliveSentMs = Math.max(nowMs, 1);
      this.#state.sender.ping(KEEPALIVE_PING, false);
    }
  }

  #failStalled(text: string): void {
    this.#state.counters.stalls++;
    this.#state.fail(ErrorCode.ENHANCE_YOUR_CALM, text);
  }
}
