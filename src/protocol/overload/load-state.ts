/** Decides when overload starts and ends. docs/internals/process.md gives the reason for each condition. */
import type { DurationMs, MonotonicMs } from '../../core/time.ts';
import {
  hasManyCancellations,
  hasTimeouts,
  isBusy,
  isBusyWithCalls,
  type LoadSample,
} from './load-sample.ts';

/** A shorter time without idling is a burst, or the backlog of a brief stall. */
const ENTER_AFTER_MS: DurationMs = 60;
/**
 * Applies instead if only a few calls are canceled, after a pause, or if a long background task has run within this time.
 * The backlog of a pause or of such a task's slow step drains by itself, with fewer losses than shedding would cause.
 */
export const ENTER_IN_DOUBT_AFTER_MS: DurationMs = 500;
/** A shorter lull may be temporary. */
const EXIT_AFTER_MS: DurationMs = 200;

export type Load =
  | { readonly kind: 'normal' }
  /** The event loop has no idle time. Latency is measured, but nothing is shed. */
  | { readonly kind: 'busy'; readonly sinceMs: MonotonicMs }
  /** Calls are shed. `calmSinceMs` is null while there are more calls than the process can serve. */
  | { readonly kind: 'overloaded'; readonly calmSinceMs: MonotonicMs | null };

export const NORMAL: Load = { kind: 'normal' };
export const OVERLOADED: Load = { kind: 'overloaded', calmSinceMs: null };

/** `change` covers the time since the last step. `hasTask` is true after a long background task or a pause. */
export function stepLoad(
  load: Load,
  change: LoadSample,
  hasTask: boolean,
  nowMs: MonotonicMs,
): Load {
  if (load.kind === 'overloaded') {
    // A background task can keep the event loop busy long after a flood.
    const hasExcessCalls = change.shed + change.cacheHits > 0 || hasTimeouts(change);
    if (isBusyWithCalls(change) && hasExcessCalls) return OVERLOADED;
    const calmSinceMs = load.calmSinceMs ?? nowMs;
    return nowMs - calmSinceMs >= EXIT_AFTER_MS ? NORMAL : { ...load, calmSinceMs };
  }
  if (!isBusy(change)) return NORMAL;
  // A task can leave no idle time while every call is timely, which must not use up the wait.
  if (load.kind === 'normal' || (hasTask && !hasTimeouts(change)))
    return { kind: 'busy', sinceMs: nowMs };
  const isInDoubt = hasTask || !hasManyCancellations(change);
  const hasWaited = nowMs - load.sinceMs >= (isInDoubt ? ENTER_IN_DOUBT_AFTER_MS : ENTER_AFTER_MS);
  return hasWaited && isBusyWithCalls(change) && hasTimeouts(change) ? OVERLOADED : load;
}
