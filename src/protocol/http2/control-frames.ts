/** Handles SETTINGS, PING, WINDOW_UPDATE, GOAWAY and PRIORITY frames. */
import { escapeInvisible } from '../../core/visible-text.ts';
import type { ConnectionState } from './connection-state.ts';
import { Flood } from './flood-guard.ts';
import type { Frame } from './frame-reader.ts';
import {
  ErrorCode,
  Flag,
  FRAME_BYTES_MAX,
  FRAME_SIZE_SETTING_MAX,
  INT31_MAX,
  readUint31,
  readUint32,
  SettingId,
} from './protocol.ts';

const SETTING_BYTES = 6;
/** How much of the debug data of a GOAWAY is logged. */
const REASON_BYTES_MAX = 100;

export class ControlFrames {
  readonly #state: ConnectionState;
  readonly #onPingAck: (payload: Uint8Array) => void;

  constructor(state: ConnectionState, onPingAck: (payload: Uint8Array) => void) {
    this.#state = state;
    this.#onPingAck = onPingAck;
  }

  onSettings(frame: Frame): void {
    const state = this.#state;
    const length = frame.end - frame.start;
    const isAck = (frame.flags & Flag.ACK) !== 0;
    if (frame.streamId !== 0) {
      state.fail(ErrorCode.PROTOCOL_ERROR, 'SETTINGS on a stream (RFC 9113, 6.5)');
    } else if (length % SETTING_BYTES !== 0 || (isAck && length > 0)) {
      state.fail(ErrorCode.FRAME_SIZE_ERROR, 'SETTINGS with an invalid length (RFC 9113, 6.5)');
    } else {
      state.countFlood(Flood.SETTINGS);
      if (state.isFinished) return;
      if (isAck) state.areSettingsAcknowledged = true;
      else this.#applySettings(frame);
    }
  }

  onPing(frame: Frame): void {
    const state = this.#state;
    if (frame.streamId !== 0) {
      state.fail(ErrorCode.PROTOCOL_ERROR, 'PING on a stream (RFC 9113, 6.7)');
    } else if (frame.end - frame.start !== 8) {
      state.fail(ErrorCode.FRAME_SIZE_ERROR, 'PING with an invalid length (RFC 9113, 6.7)');
    } else {
      state.countFlood(Flood.PING);
      if (state.isFinished) return;
      const payload = frame.bytes.subarray(frame.start, frame.end);
      if ((frame.flags & Flag.ACK) !== 0) this.#onPingAck(payload);
      else state.sender.ping(payload, true);
    }
  }

  onWindowUpdate(frame: Frame): void {
    const state = this.#state;
    if (frame.end - frame.start !== 4) {
      state.fail(
        ErrorCode.FRAME_SIZE_ERROR,
        'WINDOW_UPDATE with an invalid length (RFC 9113, 6.9)',
      );
      return;
    }
    state.countFlood(Flood.WINDOW_UPDATE);
    if (state.isFinished) return;
    const increment = readUint31(frame.bytes, frame.start);
    if (frame.streamId === 0) this.#updateConnectionWindow(increment);
    else this.#updateStreamWindow(frame.streamId, increment);
  }

  /**
   * Handles a GOAWAY from the client. Open streams still get their responses. An error code is reported, because it may
   * reveal a bug in this server.
   */
  onGoAway(frame: Frame): void {
    const state = this.#state;
    if (frame.streamId !== 0) {
      state.fail(ErrorCode.PROTOCOL_ERROR, 'GOAWAY on a stream (RFC 9113, 6.8)');
    } else if (frame.end - frame.start < 8) {
      state.fail(ErrorCode.FRAME_SIZE_ERROR, 'GOAWAY with an invalid length (RFC 9113, 6.8)');
    } else {
      state.countFlood(Flood.NO_OP_FRAME);
      const code = readUint32(frame.bytes, frame.start + 4);
      if (state.isFinished || code === ErrorCode.NO_ERROR) return;
      state.counters.connectionsAbortedByPeer++;
      state.report(
        'goaway',
        formatGoAwayReason(code, frame.bytes.subarray(frame.start + 8, frame.end)),
      );
    }
  }

  /** Validates and ignores the frame. RFC 9113, 5.3.2 deprecates priorities. */
  onPriority(frame: Frame): void {
    const state = this.#state;
    const id = frame.streamId;
    if (id === 0) {
      state.fail(ErrorCode.PROTOCOL_ERROR, 'PRIORITY on stream 0 (RFC 9113, 6.3)');
    } else if (frame.end - frame.start !== 5) {
      this.#failPriority(id, ErrorCode.FRAME_SIZE_ERROR);
    } else if (readUint31(frame.bytes, frame.start) === id) {
      this.#failPriority(id, ErrorCode.PROTOCOL_ERROR);
    } else {
      state.countFlood(Flood.NO_OP_FRAME);
    }
  }

  /**
   * Resets the stream. RST_STREAM is forbidden on a stream that was never opened, so in that case the connection fails
   * instead.
   */
  #failPriority(id: number, code: ErrorCode): void {
    const state = this.#state;
    if (id > state.streams.lastId) state.fail(code, 'invalid PRIORITY frame (RFC 9113, 6.3)');
    else state.failStream(id, code, 'invalid PRIORITY frame (RFC 9113, 6.3)');
  }

  /** Sends the ACK first. A larger window can unblock DATA frames, and peers expect the ACK before those frames. */
  #applySettings(frame: Frame): void {
    const state = this.#state;
    let window = state.sender.initialWindow;
    for (
      let offset = frame.start;
      offset < frame.end && !state.isFinished;
      offset += SETTING_BYTES
    ) {
      const id = ((frame.bytes[offset] as number) << 8) | (frame.bytes[offset + 1] as number);
      const value = readUint32(frame.bytes, offset + 2);
      if (id === SettingId.INITIAL_WINDOW_SIZE) window = value;
      this.#applySetting(id, value);
    }
    if (state.isFinished) return;
    state.sender.acknowledgeSettings();
    this.#resizeWindows(window);
  }

  #applySetting(id: number, value: number): void {
    const state = this.#state;
    if (id === SettingId.HEADER_TABLE_SIZE) {
      state.sender.onPeerTableSize();
    } else if (id === SettingId.ENABLE_PUSH) {
      if (value > 1) state.fail(ErrorCode.PROTOCOL_ERROR, 'ENABLE_PUSH above 1 (RFC 9113, 6.5.2)');
    } else if (id === SettingId.MAX_FRAME_SIZE) {
      // The value is only validated. The server never sends frames above the default size.
      if (value < FRAME_BYTES_MAX || value > FRAME_SIZE_SETTING_MAX) {
        state.fail(ErrorCode.PROTOCOL_ERROR, 'MAX_FRAME_SIZE out of range (RFC 9113, 6.5.2)');
      }
    } else if (id === SettingId.INITIAL_WINDOW_SIZE && value > INT31_MAX) {
      state.fail(
        ErrorCode.FLOW_CONTROL_ERROR,
        'INITIAL_WINDOW_SIZE out of range (RFC 9113, 6.5.2)',
      );
    }
  }

  /** Applies a new INITIAL_WINDOW_SIZE to the open streams. Their windows may become negative (RFC 9113, 6.9.2). */
  #resizeWindows(value: number): void {
    const { sender, streams } = this.#state;
    const change = value - sender.initialWindow;
    if (change === 0) return;
    sender.initialWindow = value;
    for (const stream of streams.openStreams()) {
      if (sender.increaseStreamWindow(stream, change)) continue;
      this.#state.fail(
        ErrorCode.FLOW_CONTROL_ERROR,
        'flow-control window overflow (RFC 9113, 6.9.1)',
      );
      return;
    }
  }

  #updateConnectionWindow(increment: number): void {
    const state = this.#state;
    if (increment === 0)
      state.fail(ErrorCode.PROTOCOL_ERROR, 'WINDOW_UPDATE with an increment of 0 (RFC 9113, 6.9)');
    else if (!state.sender.increaseConnectionWindow(increment)) {
      state.fail(ErrorCode.FLOW_CONTROL_ERROR, 'flow-control window overflow (RFC 9113, 6.9.1)');
    }
  }

  #updateStreamWindow(id: number, increment: number): void {
    const state = this.#state;
    const { streams } = state;
    if (id > streams.lastId) {
      if (id <= state.lastIdAccepted) {
        state.fail(ErrorCode.PROTOCOL_ERROR, 'WINDOW_UPDATE on an idle stream (RFC 9113, 5.1)');
      }
      return;
    }
    const stream = streams.get(id);
    if (stream === undefined) return;
    if (increment === 0)
      state.failStream(
        id,
        ErrorCode.PROTOCOL_ERROR,
        'WINDOW_UPDATE with an increment of 0 (RFC 9113, 6.9)',
      );
    else if (!state.sender.increaseStreamWindow(stream, increment)) {
      state.failStream(
        id,
        ErrorCode.FLOW_CONTROL_ERROR,
        'flow-control window overflow (RFC 9113, 6.9.1)',
      );
    }
  }
}

function formatGoAwayReason(code: number, debugData: Uint8Array): string {
  const [name] = Object.entries(ErrorCode).find(([, value]) => value === code) ?? [`error ${code}`];
  const debugText = Buffer.from(debugData.subarray(0, REASON_BYTES_MAX)).toString('latin1');
  return debugText === '' ? name : `${name}: ${escapeInvisible(debugText)}`;
}
