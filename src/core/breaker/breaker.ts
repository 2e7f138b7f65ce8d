/**
 * A circuit breaker as a pure state machine. The time and a random number are arguments, and the state changes only
 * when a method is called.
 *
 *   closed ──trip──▶ open ──backoff or health check──▶ half-open ──probes succeed──▶ ramping ──▶ closed
 *                     ▲                                   │ a probe fails or times out  │ trip
 *                     └───────────────────────────────────┴─────────────────────────────┘
 *
 * Every transition starts a new epoch. A call's result counts only in the epoch in which the call was permitted, so
 * late results from an earlier state are ignored.
 *
 * The backoff uses decorrelated jitter (Brooker, AWS Architecture Blog, 2015): each wait is random, between
 * `backoffBaseMs` and 3 × the previous wait, and at most `backoffMaxMs`.
 */
import type { DurationMs, MonotonicMs } from '../time.ts';
import { CallWindow } from './call-window.ts';
import type { BreakerOptions } from './options.ts';

export type TripReason =
  | 'failure-ratio'
  | 'failures-in-row'
  | 'slow-ratio'
  | 'probe-failed'
  | 'probe-late'
  | 'ramp-failed';

export type BreakerState =
  | { readonly kind: 'closed'; readonly since: MonotonicMs }
  /** Calls are rejected until `until`, or until a health check succeeds. */
  | { readonly kind: 'open'; readonly until: MonotonicMs; readonly reason: TripReason }
  | HalfOpen
  /** A growing fraction of calls is allowed. */
  | { readonly kind: 'ramping'; readonly since: MonotonicMs };

/** Only probes (trial calls) are allowed. `started` and `succeeded` count them. */
export interface HalfOpen {
  readonly kind: 'half-open';
  readonly started: number;
  readonly succeeded: number;
  /** The deadline of the probes in flight, or Infinity if there are none. */
  readonly deadline: MonotonicMs;
}

/** Permission for one call. Pass it to `report` with the call's outcome. */
export interface Permit {
  readonly epoch: number;
  readonly startedAt: MonotonicMs;
  readonly isProbe: boolean;
}

export interface Transition {
  readonly from: BreakerState['kind'];
  readonly to: BreakerState['kind'];
  readonly reason: TripReason | 'waited' | 'health-check' | 'probes-succeeded' | 'ramped-up';
  readonly at: MonotonicMs;
}

/** `ignored` means that the result does not show the store's health, such as a delay in Weir's own event loop. */
export type CallOutcome = 'success' | 'failure' | 'ignored';

export class Breaker {
  readonly #options: BreakerOptions;
  readonly #window: CallWindow;
  readonly #onTransition: (transition: Transition) => void;
  #state: BreakerState;
  #epoch = 0;
  #consecutiveFailures = 0;
  /** When `#consecutiveFailures` last increased. */
  #lastFailureAt: MonotonicMs = -Infinity;
  #lastWaitMs: DurationMs = 0;
  /** When the current or the last outage began. Infinity before the first. */
  #outageSince: MonotonicMs = Infinity;
  /** The duration of the current or the last ramp. */
  #rampMs: DurationMs = 0;

  constructor(
    options: BreakerOptions,
    now: MonotonicMs,
    onTransition: (transition: Transition) => void,
  ) {
    this.#options = options;
    this.#window = new CallWindow(options.windowMs, options.bucketCount);
    this.#onTransition = onTransition;
    this.#state = { kind: 'closed', since: now };
  }

  get state(): BreakerState {
    return this.#state;
  }

  /**
   * Returns a permit, or null if the call must not be made. `random` is uniform in [0, 1). While ramping, every
   * critical call, such as a refund, is allowed.
   */
  tryAcquire(now: MonotonicMs, random: number, isCritical = false): Permit | null {
    this.advance(now, random);
    const isProbe = this.#state.kind === 'half-open';
    if (!this.#allows(now, random, isCritical)) return null;
    if (this.#state.kind === 'half-open') this.#startProbe(this.#state, now);
    return { epoch: this.#epoch, startedAt: now, isProbe };
  }

  /** Whether failures have opened the breaker so recently that the store may merely have stalled. */
  isOpenForStall(now: MonotonicMs): boolean {
    const state = this.#state;
    if (state.kind !== 'open' || this.#measureOutage(now) >= this.#options.stallMs) return false;
    return state.reason === 'failures-in-row' || state.reason === 'failure-ratio';
  }

  isSlow({ startedAt }: Permit, now: MonotonicMs): boolean {
    return now - startedAt > this.#options.slowMs;
  }

  /** Records a call's outcome. A permit from an earlier epoch is ignored. */
  report(permit: Permit, outcome: CallOutcome, now: MonotonicMs, random: number): void {
    if (permit.epoch !== this.#epoch) return;
    const state = this.#state;
    if (state.kind === 'half-open') {
      this.#reportProbe(state, outcome, now, random);
      return;
    }
    const tripReason =
      outcome === 'ignored' ? null : this.#recordCall(permit, outcome === 'failure', now);
    if (tripReason === null) return;
    // While ramping, the breaker reopens at the normal thresholds, not at the first failure. Otherwise, a store with
    // occasional errors would never recover.
    this.#open(state.kind === 'ramping' ? 'ramp-failed' : tripReason, now, random);
  }

  /** Skips the rest of the backoff after a successful health check. */
  reportHealthy(now: MonotonicMs): void {
    if (this.#state.kind === 'open') this.#halfOpen('health-check', now);
  }

  /** Applies the transitions that depend only on time. `tryAcquire` calls this too. */
  advance(now: MonotonicMs, random: number): void {
    const state = this.#state;
    if (state.kind === 'open' && now >= state.until) this.#halfOpen('waited', now);
    else if (state.kind === 'half-open' && now >= state.deadline) {
      this.#open('probe-late', now, random);
    } else if (state.kind === 'ramping' && now - state.since >= this.#rampMs) {
      this.#close(now);
    }
  }

  #allows(now: MonotonicMs, random: number, isCritical: boolean): boolean {
    const state = this.#state;
    switch (state.kind) {
      case 'closed':
        return true;
      case 'open':
        return false;
      case 'half-open':
        return state.started < this.#options.probeCount;
      case 'ramping':
        return isCritical || random < this.#computeRampFraction(now - state.since);
    }
  }

  #computeRampFraction(elapsed: DurationMs): number {
    const { rampFloor, rampAggression } = this.#options;
    return Math.max(rampFloor, (elapsed / this.#rampMs) ** (1 / rampAggression));
  }

  #measureOutage(now: MonotonicMs): DurationMs {
    return Math.max(0, now - this.#outageSince);
  }

  /** Records the call, and returns the reason to open the breaker or null. */
  #recordCall(permit: Permit, isFailure: boolean, now: MonotonicMs): TripReason | null {
    const options = this.#options;
    if (!isFailure) this.#consecutiveFailures = 0;
    else if (permit.startedAt >= this.#lastFailureAt) {
      // One outage fails all calls in flight, so a failure counts only if its call started after the last counted one.
      this.#consecutiveFailures += 1;
      this.#lastFailureAt = now;
    }
    const isSlow = this.isSlow(permit, now);
    this.#window.record(now, isFailure, isSlow);
    const { calls, failures, slow } = this.#window;
    if (this.#consecutiveFailures >= options.failuresInRow) return 'failures-in-row';
    if (calls < options.callsMin) return null;
    // The window outlasts a short outage. A good call must not trip the breaker of a store that has just recovered.
    if (isFailure && failures >= calls * options.failureRatio) return 'failure-ratio';
    return isSlow && slow >= calls * options.slowRatio ? 'slow-ratio' : null;
  }

  /** Only probes in flight have a deadline, so an idle service can stay half-open. */
  #startProbe(state: HalfOpen, now: MonotonicMs): void {
    const deadline = Math.min(state.deadline, now + this.#options.probeTimeoutMs);
    this.#state = { ...state, started: state.started + 1, deadline };
  }

  #reportProbe(state: HalfOpen, outcome: CallOutcome, now: MonotonicMs, random: number): void {
    if (outcome === 'failure') {
      this.#open('probe-failed', now, random);
      return;
    }
    if (outcome === 'ignored') {
      const started = state.started - 1;
      const deadline = started > state.succeeded ? state.deadline : Infinity;
      this.#state = { ...state, started, deadline };
      return;
    }
    const succeeded = state.succeeded + 1;
    if (succeeded < this.#options.probeCount) {
      const isAnyInFlight = state.started > succeeded;
      const deadline = isAnyInFlight ? now + this.#options.probeTimeoutMs : Infinity;
      this.#state = { ...state, succeeded, deadline };
    } else this.#startRamp(now);
  }

  #startRamp(now: MonotonicMs): void {
    const { rampMs, stallMs } = this.#options;
    const outageMs = this.#measureOutage(now);
    this.#rampMs = outageMs < stallMs ? Math.min(rampMs, outageMs) : rampMs;
    if (this.#rampMs > 0) this.#enter({ kind: 'ramping', since: now }, 'probes-succeeded', now);
    else this.#close(now);
  }

  #open(reason: TripReason, now: MonotonicMs, random: number): void {
    const { backoffBaseMs, backoffMaxMs, stableMs, stallMs } = this.#options;
    const state = this.#state;
    if (state.kind === 'closed' && now - state.since >= stableMs) this.#lastWaitMs = 0;
    const isNewOutage = state.kind === 'closed' && now - state.since >= stallMs;
    this.#outageSince = isNewOutage ? now : Math.min(this.#outageSince, now);
    const ceiling = Math.max(backoffBaseMs, 3 * this.#lastWaitMs);
    const wait = Math.min(backoffMaxMs, backoffBaseMs + random * (ceiling - backoffBaseMs));
    this.#lastWaitMs = wait;
    this.#enter({ kind: 'open', until: now + wait, reason }, reason, now);
  }

  #halfOpen(reason: 'waited' | 'health-check', now: MonotonicMs): void {
    this.#enter({ kind: 'half-open', started: 0, succeeded: 0, deadline: Infinity }, reason, now);
  }

  #close(now: MonotonicMs): void {
    this.#enter({ kind: 'closed', since: now }, 'ramped-up', now);
  }

  #enter(state: BreakerState, reason: Transition['reason'], at: MonotonicMs): void {
    const from = this.#state.kind;
    this.#state = state;
    this.#epoch++;
    this.#consecutiveFailures = 0;
    this.#lastFailureAt = -Infinity;
    this.#window.clear();
    this.#onTransition({ from, to: state.kind, reason, at });
  }
}
