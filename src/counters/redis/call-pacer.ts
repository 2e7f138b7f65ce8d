/**
 * Delays small Redis calls on a busy replica, so that each call carries more counters. Each call has an overhead equal
 * to charging five counters. Without a delay, requests are batched only while a call is in flight, and a fast Redis
 * replies before the next request arrives.
 *
 * Such a delay is called a hold. A request is held only while all of these conditions are true:
 * - Requests arrive fast enough that others will join it. An idle replica therefore sends every request immediately.
 * - Recent holds have collected several requests each. A caller that sends one request at a time gains nothing from a
 *   hold.
 * - The call is still small, and the request's deadline is not close.
 *
 * The nodes of a cluster share one pacer, so that the process wakes up once for all of them.
 */
import { computeHoldMs, FULL_CALL_CHARGES, PACED_REQUESTS_MIN } from '../../core/call-pacing.ts';
import type { DurationMs, MonotonicMs } from '../../core/time.ts';

/** The length of one sample of the request rate. This and the next two constants are multiples of `#holdMs`. */
const SAMPLE_HOLDS = 32;
/** The replica counts as idle after this long without a request. */
const IDLE_HOLDS = 4;
/** A request is held only if its deadline is at least this far away. */
const DEADLINE_HOLDS_MIN = 3;
/** If the average hold collects fewer requests than this, pacing is suspended for SUSPEND_MS. */
const REQUESTS_PER_HOLD_MIN = 1.25;
const SUSPEND_MS: DurationMs = 2000;

export class CallPacer {
  readonly #timeoutMs: DurationMs;
  #holdMs: DurationMs;
  /** The callbacks of the stores that are holding a call, at most one per store. */
  #waiters: (() => void)[] = [];
  #isBusy = false;
  #wasIdle = true;
  #lastRequestAt: MonotonicMs = -Infinity;
  #suspendedUntil: MonotonicMs = -Infinity;
  #sampleStartedAt: MonotonicMs = -Infinity;
  /** The requests and holds of the current sample. */
  #requests = 0;
  #holds = 0;

  constructor(timeoutMs: DurationMs) {
    this.#timeoutMs = timeoutMs;
    this.#holdMs = computeHoldMs(1, timeoutMs);
  }

  setServers(servers: number): void {
    this.#holdMs = computeHoldMs(servers, this.#timeoutMs);
  }

  /** Call this once per `charge` call, before `shouldHold`. */
  recordRequest(now: MonotonicMs): void {
    const holdMs = this.#holdMs;
    this.#wasIdle = now - this.#lastRequestAt > IDLE_HOLDS * holdMs;
    this.#lastRequestAt = now;
    if (now - this.#sampleStartedAt >= SAMPLE_HOLDS * holdMs) this.#endSample(now);
    this.#requests += 1;
  }

  #endSample(now: MonotonicMs): void {
    if (this.#requests < REQUESTS_PER_HOLD_MIN * this.#holds)
      this.#suspendedUntil = now + SUSPEND_MS;
    const requestsPerHold = (this.#requests * this.#holdMs) / (now - this.#sampleStartedAt);
    this.#isBusy = requestsPerHold >= PACED_REQUESTS_MIN && now >= this.#suspendedUntil;
    this.#sampleStartedAt = now;
    this.#requests = 0;
    this.#holds = 0;
  }

  /** `charges` counts the queued charges, including the latest request's. `remainingMs` is that request's time left. */
  shouldHold(charges: number, remainingMs: DurationMs): boolean {
    if (!this.#isBusy || this.#wasIdle) return false;
    return charges < FULL_CALL_CHARGES && remainingMs >= DEADLINE_HOLDS_MIN * this.#holdMs;
  }

  /** Calls `release` within `#holdMs`. */
  hold(release: () => void): void {
    if (this.#waiters.push(release) === 1) setTimeout(this.#releaseAll, this.#holdMs);
  }

  readonly #releaseAll = (): void => {
    const waiters = this.#waiters;
    this.#waiters = [];
    this.#holds += 1;
    for (const release of waiters) release();
  };
}

/** The hold on one store's next call. */
export class CallHold {
  readonly #pacer: CallPacer;
  readonly #onRelease: () => void;
  #isReleaseScheduled = false;
  /** True while the store must not send its queue. */
  isActive = false;

  constructor(pacer: CallPacer, onRelease: () => void) {
    this.#pacer = pacer;
    this.#onRelease = onRelease;
  }

  /**
   * Call this after queueing a request. Only the first request of a call starts a hold, and a later request can end it.
   * The hold overlaps the wait for the previous call, so the two delays don't add up.
   */
  update(isFirst: boolean, charges: number, remainingMs: DurationMs): void {
    this.isActive = (isFirst || this.isActive) && this.#pacer.shouldHold(charges, remainingMs);
    if (!this.isActive || this.#isReleaseScheduled) return;
    this.#isReleaseScheduled = true;
    this.#pacer.hold(this.#release);
  }

  readonly #release = (): void => {
    this.#isReleaseScheduled = false;
    if (!this.isActive) return;
    this.isActive = false;
    this.#onRelease();
  };
}
