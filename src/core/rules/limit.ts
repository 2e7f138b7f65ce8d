/**
 * The counting parameters of a rule. Every charge of the rule refers to one frozen `Limit`. A new field therefore
 * reaches every store, even if a decorator copies the charge. Every limit comes from `createLimit`.
 */
import type { DurationMs } from '../time.ts';
import type { FailureMode } from '../verdict/failure-mode.ts';
import { type LimitWindow, NO_WINDOW } from './window.ts';

/**
 * The maximum `requests_per_unit` of a fixed window. A budget of LLM tokens or bytes can exceed the 32 bits of a
 * response field.
 */
export const REQUESTS_MAX = 1_000_000_000_000_000;
/**
 * The value of a plan or a customer's own limit that is `unlimited`. Records store this number, which earlier releases
 * read as an ordinary limit, so it must not change.
 */
export const UNLIMITED = 1_000_000_000_000_000;
/**
 * The maximum for sliding windows, token buckets, concurrency limits and leased limits. It also caps their counts, even
 * for costs charged after the response. Redis stores these numbers in 32 bits.
 */
export const COUNT_MAX = 4_294_967_295;

export function getCapacityMax({ window, isLeased }: Pick<Limit, 'window' | 'isLeased'>): number {
  return !window.isMetered && !isLeased ? REQUESTS_MAX : COUNT_MAX;
}

export interface Limit {
  /** `requests_per_unit`, or the burst of a token bucket. At most `getCapacityMax(limit)`. */
  readonly capacity: number;
  /** NO_WINDOW only if nothing is counted. Stores reject NO_WINDOW. */
  readonly window: LimitWindow;
  /** Decides requests while the store is unavailable. */
  readonly failureMode: FailureMode;
  /** After an outage, the circuit breaker restores traffic gradually. Critical limits skip this ramp-up. */
  readonly isCritical: boolean;
  /** `quota: leased`: replicas count against leased shares instead of the store. */
  readonly isLeased: boolean;
  /** `block_for`, or 0. Hits that the client has not used could lock it out, so stores must not charge them early. */
  readonly lockoutMs: DurationMs;
}

/** Returns why the limit cannot allow `requests`, or null if it can. */
export function findCapacityProblem(limit: Limit, requests: number): string | null {
  const capacityMax = getCapacityMax(limit);
  if (requests <= capacityMax) return null;
  return `${requests} exceeds this limit's maximum of ${capacityMax}: only fixed-window limits that are not leased can be larger`;
}

/**
 * Gives every limit one layout. When the first charge gets a limit with another, V8 discards all compiled code that
 * reads charges.
 */
export function createLimit(fields: Limit): Limit {
  const { capacity, window, failureMode, isCritical, isLeased, lockoutMs } = fields;
  return Object.freeze({ capacity, window, failureMode, isCritical, isLeased, lockoutMs });
}

/** The limit of a check that is not counted. */
export const NO_LIMIT: Limit = createLimit({
  capacity: 0,
  window: NO_WINDOW,
  failureMode: 'error',
  isCritical: false,
  isLeased: false,
  lockoutMs: 0,
});
