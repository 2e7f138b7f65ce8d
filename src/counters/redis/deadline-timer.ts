/**
 * One timer for the earliest of many deadlines. Node runs timers before I/O, so after an event loop stall a reply that
 * arrived in time may still be unread. Expiry therefore waits until the sockets have been read.
 */
import type { DurationMs, MonotonicMs } from '../../core/time.ts';

/** Deadlines expire this much early, because Node's timers fire 0 to 1 ms late. */
const EARLY_EXPIRY_MS: DurationMs = 0.5;
/** Deadlines expire early by at most this fraction of the timeout. */
const EARLY_EXPIRY_RATIO_MAX = 0.1;

export class DeadlineTimer {
  readonly #monotonic: () => MonotonicMs;
  readonly #onExpire: (now: MonotonicMs) => void;
  /** A deadline this close counts as expired, because a new timer for it would fire 1 to 2 ms late. */
  readonly #earlyExpiryMs: DurationMs;
  #timer: NodeJS.Timeout | null = null;
  /** Infinity while the timer is not armed. */
  #deadline: MonotonicMs = Infinity;

  /**
   * `onExpire` is called when the timer fires, with the time up to which deadlines have expired. The callback must
   * rearm the timer for the next deadline.
   */
  constructor(
    monotonic: () => MonotonicMs,
    timeoutMs: DurationMs,
    onExpire: (now: MonotonicMs) => void,
  ) {
    this.#monotonic = monotonic;
    this.#onExpire = onExpire;
    this.#earlyExpiryMs = Math.min(EARLY_EXPIRY_MS, timeoutMs * EARLY_EXPIRY_RATIO_MAX);
  }

  /** Does nothing if the timer is already armed for `deadline` or earlier, or if `deadline` is Infinity. */
  arm(deadline: MonotonicMs): void {
    if (deadline >= this.#deadline) return;
    this.clear();
    this.#deadline = deadline;
    this.#timer = setTimeout(
      this.#onTimeout,
      Math.max(1, Math.ceil(deadline - this.#monotonic() - this.#earlyExpiryMs)),
    );
  }

  clear(): void {
    if (this.#timer !== null) clearTimeout(this.#timer);
    this.#timer = null;
    this.#deadline = Infinity;
  }

  readonly #onTimeout = (): void => {
    this.#timer = null;
    setImmediate(this.#expire);
  };

  readonly #expire = (): void => {
    this.#deadline = Infinity;
    this.#onExpire(this.#monotonic() + this.#earlyExpiryMs);
  };
}
