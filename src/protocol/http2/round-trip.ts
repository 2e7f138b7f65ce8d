/**
 * Estimates how long data is queued in the sockets on both sides, which the operating system does not report.
 *
 * The server occasionally sends a PING with a response, so both wait in the same queues. The shortest round-trip time
 * (RTT) is the base RTT. Any time above the base RTT is queuing delay.
 */
import type { MonotonicMs } from '../../core/time.ts';
import type { FrameSender } from './frame-sender.ts';

const PING_PAYLOAD = Uint8Array.of(0x77, 0x65, 0x69, 0x72, 0x2d, 0x6c, 0x61, 0x67);
/**
 * A peer that takes longer than this to acknowledge a PING is assumed to ignore PINGs, because no socket queue causes
 * this much delay. The delay is then unknown.
 */
const ACK_WAIT_MS_MAX = 5000;
/** Older measurements are ignored. */
const MEASUREMENT_TTL_MS = 1000;
/** The pause between an ACK and the next PING. Queues change on about this time scale. */
const PING_INTERVAL_MS = 20;

export class RoundTripMonitor {
  /** The round-trip time without queuing; 0 before the first measurement. */
  baseRttMs = 0;
  /** True if the next write should include a PING. */
  isDue = false;
  readonly #sender: FrameSender;
  /** When the unacknowledged SETTINGS or PING was sent; 0 if there is none. */
  #sentMs: MonotonicMs;
  #lastRttMs = 0;
  /** When `#lastRttMs` was measured; 0 before the first measurement. */
  #measuredMs: MonotonicMs = 0;

  /** The peer's SETTINGS ACK gives the first base RTT, because a new connection has no queue yet. */
  constructor(sender: FrameSender, settingsSentMs: MonotonicMs) {
    this.#sender = sender;
    this.#sentMs = settingsSentMs;
  }

  /**
   * Returns the last measured queuing delay or the pending PING's delay so far, whichever is longer. Returns 0 if the
   * delay is unknown. Also sets `isDue` when it is time for the next PING.
   */
  estimateQueueDelayMs(nowMs: MonotonicMs): number {
    if (this.#measuredMs === 0) return 0;
    const waitedMs = this.#sentMs === 0 ? 0 : nowMs - this.#sentMs;
    if (waitedMs > ACK_WAIT_MS_MAX) return 0;
    const ageMs = nowMs - this.#measuredMs;
    if (this.#sentMs === 0 && ageMs >= PING_INTERVAL_MS) this.isDue = true;
    const lastRttMs = ageMs > MEASUREMENT_TTL_MS ? 0 : this.#lastRttMs;
    return Math.max(0, Math.max(lastRttMs, waitedMs) - this.baseRttMs);
  }

  ping(nowMs: MonotonicMs): void {
    this.isDue = false;
    this.#sentMs = nowMs;
    this.#sender.ping(PING_PAYLOAD, false);
  }

  onSettingsAck(nowMs: MonotonicMs): void {
    if (this.#measuredMs === 0) this.#recordAck(nowMs);
  }

  onPingAck(payload: Uint8Array, nowMs: MonotonicMs): void {
    const isPingPending = this.#measuredMs > 0 && this.#sentMs > 0;
    if (isPingPending && payload.every((byte, i) => byte === PING_PAYLOAD[i]))
      this.#recordAck(nowMs);
  }

  #recordAck(nowMs: MonotonicMs): void {
    this.#lastRttMs = nowMs - this.#sentMs;
    this.baseRttMs =
      this.#measuredMs === 0 ? this.#lastRttMs : Math.min(this.baseRttMs, this.#lastRttMs);
    this.#measuredMs = nowMs;
    this.#sentMs = 0;
  }
}
