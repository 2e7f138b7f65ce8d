/** How Weir decides a request when a rule's counter is unavailable or bypassed. */

/**
 * - `local`: enforce this process's fraction of the limit in memory, and add the allowed hits to Redis when it
 *   recovers.
 * - `open`: OK.
 * - `closed`: OVER_LIMIT.
 * - `error`: the call fails, and Envoy's `failure_mode_deny` decides.
 */
export const FAILURE_MODES = ['local', 'open', 'closed', 'error'] as const;
export type FailureMode = (typeof FAILURE_MODES)[number];

/** Why a decision did not come from the store. */
export const DEGRADED_REASONS = [
  'breaker',
  'unavailable',
  'timeout',
  'overloaded',
  'refused',
  'lease', // Leased limits: neither this replica's share nor the Raft leader decided in time.
  'override', // An operator forced the decision.
  'limits', // The domain's limits files are invalid.
] as const;
export type DegradedReason = (typeof DEGRADED_REASONS)[number];

/** The failure modes that decide without a counter. */
export type ForcedOutcome = Extract<FailureMode, 'open' | 'closed'>;
