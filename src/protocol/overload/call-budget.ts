/**
 * Decides how many calls each connection may make per turn (one iteration of the event loop) during overload.
 *
 * The budget follows the measured latency: it shrinks while calls take too much of their timeout, and otherwise grows
 * until nothing is shed. Clients that send few calls stay within the budget.
 *
 * The target latency has a margin for those clients. Short turns are less efficient, so the margin can itself keep the
 * process shedding after a flood has ended. The budget therefore probes now and then: it drops the margin until a turn
 * is too slow even so. If no turn is, the load can be served, and the overload ends.
 */
import { clamp } from '../../core/clamp.ts';
import type { DurationMs, MonotonicMs } from '../../core/time.ts';
import type { TurnTimes } from './turn-meter.ts';

/** A shorter or missing timeout counts as Envoy's default, so that one client cannot make the process shed everything. */
export const TIMEOUT_MS_MIN: DurationMs = 20;
/** Longer turns would gain no throughput. */
const TIMEOUT_MS_MAX: DurationMs = 250;
/** How long the shortest timeout applies after its last call. */
const TIMEOUT_TTL_MS: DurationMs = 1000;
/** The target latency of a call, which is one turn plus the service time, as a fraction of the timeout. */
const TARGET_LATENCY_RATIO = 0.6;
/**
 * The target duration of a turn. A quiet connection waits for two turns if it misses one poll and is last in the next,
 * and `admitsDelay` must still admit its calls.
 */
const TARGET_TURN_RATIO = 0.25;
/** A probe fails at this latency. */
const PROBE_LATENCY_RATIO = 0.9;
/** The time from a failed probe to the next, as a multiple of the timeout. */
const PROBE_INTERVAL_TIMEOUTS = 25;
/** If a larger fraction of the calls is shed, longer turns cannot make up for it. */
const PROBE_SHED_FRACTION_MAX = 0.5;
/** A smaller budget spends most of a turn on system calls, so only calls that are about to be late justify it. */
const CALLS_EFFICIENT_MIN = 4;
/** The only target of a smaller budget. With the normal targets, a flood on 32 connections got half as many decisions. */
const SMALL_BUDGET_LATENCY_RATIO = 0.8;
const CALLS_MIN = 1;
const CALLS_MAX = 1000;
/** After each turn, the budget is multiplied by a factor between these two values. */
const GROWTH_FACTOR_MAX = 1.2;
const SHRINK_FACTOR_MIN = 0.5;

export class CallBudget {
  readonly #timeoutMsMax: DurationMs;
  #callsPerTurn = CALLS_MAX;
  /** The shortest timeout of recent calls. It sets the target, because all calls wait for the same turns. */
  #timeoutMs = TIMEOUT_MS_MIN;
  #timeoutSeenMs: MonotonicMs = Number.NEGATIVE_INFINITY;
  /** The time until the next probe may start. */
  #probeInMs: DurationMs = 0;
  #isProbing = true;
  /** The queue delay that the probe can afford; 0 without a probe. */
  #probeWaitMs: DurationMs = 0;
  /** The most calls that one connection has asked for in this turn. */
  #demand = 0;

  /** The target follows no timeout above `timeoutMsMax`. */
  constructor(timeoutMsMax: DurationMs = Infinity) {
    this.#timeoutMsMax = clamp(timeoutMsMax, TIMEOUT_MS_MIN, TIMEOUT_MS_MAX);
  }

  /** Call this when overload starts. By default, the budget sheds nothing until a turn has missed the target. */
  reset(callsPerTurn = CALLS_MAX): void {
    this.#callsPerTurn = callsPerTurn;
    this.#isProbing = true;
    this.#probeWaitMs = 0;
  }

  /** Returns true if a connection that has made `calls` calls in this turn may make another. */
  admits(calls: number): boolean {
    if (calls >= this.#demand) this.#demand = calls + 1;
    return calls + 1 <= this.#callsPerTurn;
  }

  /**
   * Returns false if a call has queued for over half of the time that the network leaves it. Without that margin, the
   * queue would grow until every call missed its deadline. A probe allows more.
   */
  admitsDelay(queueDelayMs: DurationMs, baseRttMs: DurationMs, timeoutMs: DurationMs): boolean {
    if (2 * queueDelayMs <= Math.max(timeoutMs - baseRttMs, 0)) return true;
    if (queueDelayMs + baseRttMs <= Math.min(this.#probeWaitMs, timeoutMs)) return true;
    this.endProbe();
    return false;
  }

  /** `timeoutMs` is 0 if the call has no timeout. */
  recordTimeout(timeoutMs: DurationMs, nowMs: MonotonicMs): void {
    const clampedMs = clamp(timeoutMs, TIMEOUT_MS_MIN, this.#timeoutMsMax);
    if (clampedMs > this.#timeoutMs && nowMs - this.#timeoutSeenMs < TIMEOUT_TTL_MS) return;
    this.#timeoutMs = clampedMs;
    this.#timeoutSeenMs = nowMs;
  }

  endTurn({ elapsedMs, waitMs, serviceMs }: TurnTimes, calls: number, shed: number): void {
    if (calls === 0) return;
    const timeoutMs = this.#timeoutMs;
    const latencyMs = waitMs + serviceMs;
    const probeLatencyMs = PROBE_LATENCY_RATIO * timeoutMs;
    this.#probeInMs -= elapsedMs;
    if (latencyMs > probeLatencyMs) this.endProbe();
    if (this.#probeInMs <= 0 && shed <= PROBE_SHED_FRACTION_MAX * calls) this.#isProbing = true;
    this.#probeWaitMs = this.#isProbing ? probeLatencyMs - serviceMs : 0;
    const isSmall = this.#callsPerTurn <= CALLS_EFFICIENT_MIN;
    const headroom = isSmall
      ? (SMALL_BUDGET_LATENCY_RATIO * timeoutMs) / latencyMs
      : timeoutMs * Math.min(TARGET_TURN_RATIO / waitMs, TARGET_LATENCY_RATIO / latencyMs);
    // A change takes `serviceMs` to show in the latency, so a shorter turn applies only part of the correction.
    const weight = elapsedMs < serviceMs ? elapsedMs / serviceMs : 1;
    const factor = (this.#isProbing ? GROWTH_FACTOR_MAX : headroom) ** weight;
    // The latency says nothing about the part of the budget that no connection used.
    const used = Math.min(this.#demand, this.#callsPerTurn);
    const next = used * clamp(factor, SHRINK_FACTOR_MIN, GROWTH_FACTOR_MAX);
    const callsMin = isSmall ? CALLS_MIN : CALLS_EFFICIENT_MIN;
    this.#callsPerTurn = clamp(next, factor < 1 ? callsMin : this.#callsPerTurn, CALLS_MAX);
    this.#demand = 0;
  }

  /** Call this when the process has time to spare, so that shedding does not wait for the next regular probe to end. */
  startProbe(): void {
    this.#isProbing = true;
  }

  /** Call this when calls time out. A distant or impatient caller can do so below the probe's own target. */
  endProbe(): void {
    if (!this.#isProbing) return;
    this.#isProbing = false;
    this.#probeWaitMs = 0;
    this.#probeInMs = PROBE_INTERVAL_TIMEOUTS * this.#timeoutMs;
  }
}
