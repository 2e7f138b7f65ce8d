/**
 * Decides whether a process is *cut off*: it has lost Redis, and enough other replicas have not. Such a process would allow
 * the remaining quota a second time, so it fails gRPC health. In an outage of Redis or of one shard, no replica is a
 * *witness*, and all stay healthy.
 *
 * A process judges its own loss by its heartbeat. Its circuit breaker also opens under overload, which would then spread
 * from one replica to the next.
 */
import type { DurationMs, MonotonicMs } from '../../core/time.ts';

/** A process whose heartbeat is overdue asks the other replicas this often. */
export const ROUND_INTERVAL_MS: DurationMs = 1000;
/** A heartbeat is overdue this long after its interval has passed without a success. */
export const HEARTBEAT_GRACE_MS: DurationMs = 1000;
/** After an outage, the replicas reconnect at different times. */
const WITNESSED_MS_MIN: DurationMs = 3000;
const WRITE_AGE_MS_MAX: DurationMs = 2000;

export type CutOffState =
  | { readonly kind: 'unwitnessed' }
  /** Every round from `since` on has had enough witnesses. */
  | { readonly kind: 'witnessed'; readonly since: MonotonicMs }
  | { readonly kind: 'cut-off' };

/** The first state, and the state after every successful heartbeat. */
export const UNWITNESSED: CutOffState = { kind: 'unwitnessed' };

export interface Round {
  readonly startedAt: MonotonicMs;
  /** The size of the fleet, including the replica that asks. */
  readonly replicas: number;
  /** The other replicas that have answered as witnesses. */
  readonly witnesses: number;
}

export function advanceCutOff(
  state: CutOffState,
  { startedAt, replicas, witnesses }: Round,
): CutOffState {
  if (2 * witnesses < replicas) return UNWITNESSED;
  if (state.kind === 'unwitnessed') return { kind: 'witnessed', since: startedAt };
  if (state.kind === 'cut-off') return state;
  // A timer can fire slightly early, which must not cost another round.
  const isLongEnough = startedAt - state.since > WITNESSED_MS_MIN - ROUND_INTERVAL_MS / 2;
  return isLongEnough ? { kind: 'cut-off' } : state;
}

export interface RedisEvidence {
  readonly isHeartbeatOverdue: boolean;
  /** When the latest test write began, if every Redis server has accepted it. */
  readonly writtenAt: MonotonicMs | null;
}

/** Whether a replica that passes its own health checks is a witness. An idle replica's closed breaker proves nothing. */
export function isWitness(
  { isHeartbeatOverdue, writtenAt }: RedisEvidence,
  now: MonotonicMs,
): boolean {
  return !isHeartbeatOverdue && writtenAt !== null && now - writtenAt <= WRITE_AGE_MS_MAX;
}
