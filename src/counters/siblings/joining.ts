/**
 * Decides whether a new replica must leave its traffic to the others. Until Redis has listed it, the replica has no counts
 * and no siblings, so it would allow every client's whole limit again.
 */
import type { Membership } from '../../core/siblings-route.ts';

/** `unsupported` means that Redis works, but will never run the heartbeat. */
export type HeartbeatResult = 'succeeded' | 'failed' | 'unsupported';

export function advanceMembership(membership: Membership, result: HeartbeatResult): Membership {
  if (membership === 'joined' || result === 'unsupported') return 'joined';
  if (result === 'failed') return 'unlisted';
  return membership === 'listed' ? 'joined' : 'listed';
}

/**
 * Without another ready replica, Envoy would allow everything, which is worse than a second limit. Once the result is
 * false, the caller must not ask again, because a ready replica stays ready.
 */
export function mustAwaitFleet(membership: Membership, isAnotherReady: boolean): boolean {
  return membership !== 'joined' && isAnotherReady;
}
