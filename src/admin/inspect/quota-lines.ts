/**
 * Serves `/leases` on the debug port: the Raft leader, the sessions (one for each replica that holds a lease) and their
 * shares. A share is the part of a limit that one replica may spend. A voter (a Raft member) shows the ledger of all
 * shares, as far as it has applied the Raft log. Any other replica shows only its own session. Counter keys contain
 * request values, so they are printed as JSON strings.
 */

import { UNIT_NAMES } from '../../core/rules/unit.ts';
import type { MonotonicMs } from '../../core/time.ts';
import { escapeInvisible } from '../../core/visible-text.ts';
import type { Account } from '../../quota/ledger/ledger.ts';
import { isMarker } from '../../quota/ledger/ownership/closures.ts';
import { isRevoking } from '../../quota/ledger/share.ts';
import type { QuotaGroup } from '../../quota/peers/group/quota-group.ts';

/** Yields line by line, so that the caller can pause while it writes a full ledger of 131,072 shares. */
export function* formatQuotaLines(group: QuotaGroup | null, now: MonotonicMs): Generator<string> {
  if (group?.status.isStarted !== true) {
    yield 'not started: no limit is leased, and QUOTA_PEERS is not set';
    return;
  }
  const { raft, failure, leader, session, leasedUntil, clock } = group.status;
  yield `leader: ${leader ?? 'unknown'}`;
  yield `this replica: ${group.lessee.instance}, session=${session}, leased for ${formatSecondsUntil(leasedUntil, now)}, clock=${clock}`;
  if (failure !== null) yield `this voter: stopped: ${failure.message}`;
  else if (raft !== null) {
    const { role, term, commit, applied } = raft;
    yield `this voter: ${role}, term=${term}, commit=${commit}, applied=${applied}`;
  }
  const { ledger } = group;
  if (ledger === null) return;
  // Only the leader knows when leases expire.
  const deadlines = group.getLeaseDeadlines();
  for (const { id, instance } of ledger.sessions.values()) {
    const until = deadlines.get(id);
    const leaseText =
      until === undefined ? '' : `, may spend for ${formatSecondsUntil(until, now)}`;
    yield `session ${id}: ${instance}, shares=${ledger.getResources(id).size}${leaseText}`;
  }
  for (const [name, account] of ledger.accounts)
    if (!isMarker(name)) yield* formatLimitLines(escapeInvisible(JSON.stringify(name)), account);
}

function* formatLimitLines(name: string, account: Account): Generator<string> {
  const { limit, unit } = account.quota;
  // `taken` is the number of hits granted in this window and not returned.
  const taken = account.kind === 'count' ? `, taken=${account.taken}` : '';
  yield `limit ${name}: ${limit} per ${UNIT_NAMES[unit]}${taken}`;
  if (account.kind === 'count') {
    for (const [session, { granted, used, returned }] of account.shares) {
      yield `share ${name}: session=${session}, granted=${granted}, used=${used}, returned=${returned}`;
    }
    return;
  }
  for (const [session, share] of account.shares) {
    const { rate, burst } = share.held;
    const lowered = isRevoking(share) ? `, to be lowered to ${share.target.rate}` : '';
    yield `share ${name}: session=${session}, rate=${rate}, burst=${burst}${lowered}`;
  }
}

function formatSecondsUntil(time: MonotonicMs, now: MonotonicMs): string {
  return `${(Math.max(0, time - now) / 1000).toFixed(1)}s`;
}
