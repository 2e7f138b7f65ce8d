/**
 * Decides a spend query. A replica sends one when its share cannot cover a charge, and asks for `least` to `hits` hits.
 * The leader spends from its own share, and waits for a larger share if necessary. A charge can therefore use the
 * remaining quota even if it is larger than any one replica's share.
 */

import type { DurationMs } from '../../../core/time.ts';
import type { HeldResource } from '../../ledger/holder.ts';
import { isRateDecidedAtLeader } from '../../ledger/rate-plan.ts';
import { SpendResult } from '../../ledger/spend-result.ts';
import { type Clocks, readMoment } from '../clocks.ts';
import type { Lessee, SpendDecision, SpendQuery } from './lessee.ts';

const OVER: SpendDecision = { kind: 'decided', result: SpendResult.OVER, admitted: 0 };
const UNDECIDED: SpendDecision = { kind: 'decided', result: SpendResult.INSUFFICIENT, admitted: 0 };

export interface LeaderContext {
  /** The leader's own lessee. */
  readonly lessee: Lessee;
  readonly clocks: Clocks;
  /** The number of replicas with a session in the ledger. */
  readonly sessions: number;
}

/** Resolves within `timeoutMs`, plus one event loop turn. */
export async function spendAtLeader(
  { lessee, clocks, sessions }: LeaderContext,
  query: SpendQuery,
  timeoutMs: DurationMs,
): Promise<SpendDecision> {
  const { resource, quota, least } = query;
  const giveUpAt = clocks.monotonic() + timeoutMs;
  for (let hasLeaseResponse = false; ; hasLeaseResponse = true) {
    const { at, wall } = readMoment(clocks);
    // The caller learns from its next roster that Redis owns the resource.
    if (lessee.roster.isExcluded(resource, quota.unit, at)) return UNDECIDED;
    if (!lessee.track(resource, quota, at, true)) return decideUntracked(query, sessions);
    const held = lessee.find(resource) as HeldResource;
    const result = hasLeaseResponse
      ? lessee.retrySpendHeld(held, least, at, wall)
      : lessee.spendHeld(held, least, at, wall);
    if (result === SpendResult.SPENT) {
      return {
        kind: 'decided',
        result,
        admitted: least + spendBeyondMinimum(lessee, clocks, query),
      };
    }
    if (result === SpendResult.OVER) return OVER;
    // A lease response reports how much quota is unassigned. If that is too little, waiting cannot help.
    if (
      hasLeaseResponse &&
      result === SpendResult.INSUFFICIENT &&
      exceedsAvailable(lessee, clocks, query)
    )
      return OVER;
    if (!(await lessee.waitForResponse(giveUpAt - at))) return UNDECIDED;
  }
}

/**
 * Decides a query if the leader has no capacity to track its resource. For a rate quota, the calling replica has
 * normally exhausted its share, so the hits are rejected. But if the rate is too small to divide, that replica may
 * never get a share. The query then stays undecided, because a rejection would block all of that replica's requests.
 */
function decideUntracked({ quota }: SpendQuery, sessions: number): SpendDecision {
  return quota.kind === 'rate' && !isRateDecidedAtLeader(quota, sessions) ? OVER : UNDECIDED;
}

/** Spends as many of the hits beyond `least` as the share covers. */
function spendBeyondMinimum(
  lessee: Lessee,
  clocks: Clocks,
  { resource, hits, least }: SpendQuery,
): number {
  const share = lessee.find(resource)?.share;
  const more = Math.min(hits - least, share?.left ?? 0);
  if (more <= 0) return 0;
  const { at, wall } = readMoment(clocks);
  return lessee.spend(resource, more, at, wall) === SpendResult.SPENT ? more : 0;
}

/**
 * Whether `least` exceeds the leader's share plus the unassigned quota. Returns false until a lease response describes
 * the current window, because the grant for that window may still be waiting for its Raft commit.
 */
function exceedsAvailable(
  lessee: Lessee,
  clocks: Clocks,
  { resource, least }: SpendQuery,
): boolean {
  const share = lessee.find(resource)?.share;
  const availability = share?.kind === 'count' ? share.getAvailability(clocks.monotonic()) : null;
  return availability !== null && least > availability.own + availability.free;
}
