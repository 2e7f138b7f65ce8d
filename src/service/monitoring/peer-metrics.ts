/**
 * Metrics of the quota group, the replicas that share leased limits through Raft. All labels have a bounded set of
 * values.
 */

import type { Ledger } from '../../quota/ledger/ledger.ts';
import { countCounters } from '../../quota/ledger/ownership/closures.ts';
import { type MessageKind, PeerCounts } from '../../quota/peers/group/peer-counts.ts';
import type { QuotaGroup } from '../../quota/peers/group/quota-group.ts';
import { monotonicNow } from '../../runtime/clocks.ts';
import { byLabel } from '../../telemetry/metric-registry.ts';
import type { Telemetry } from '../../telemetry/telemetry.ts';

/** A record instead of a list, so that the compiler reports a missing kind of Raft message. */
const MESSAGE_KIND_SET: Readonly<Record<MessageKind, true>> = {
  'pre-vote': true,
  'pre-vote-reply': true,
  vote: true,
  'vote-reply': true,
  append: true,
  'append-reply': true,
  'snapshot-chunk': true,
  'snapshot-reply': true,
  'timeout-now': true,
  rejoin: true,
  unknown: true,
};
const MESSAGE_KINDS = Object.keys(MESSAGE_KIND_SET) as MessageKind[];
const MESSAGE_EVENTS = ['sent', 'received', 'not_sent', 'dropped'] as const;
const CLOCK_STATES = ['good', 'off', 'passive', 'fenced'] as const;

type MeasuredGroup = Pick<QuotaGroup, 'status' | 'ledger' | 'counts'>;

/** The values that are reported until the quota group is loaded. */
const NO_GROUP: MeasuredGroup = {
  status: {
    isStarted: false,
    isVoter: true,
    voters: 0,
    raft: null,
    failure: null,
    connectedPeers: 0,
    leader: null,
    health: 1,
    clock: 'good',
    skews: [],
    session: 0,
    leasedUntil: 0,
  },
  ledger: null,
  counts: new PeerCounts(),
};

export function registerQuotaGroupMetrics(
  telemetry: Telemetry,
  group: () => QuotaGroup | null,
): void {
  const getGroup = () => group() ?? NO_GROUP;
  registerVoterMetrics(telemetry, getGroup);
  registerLedgerMetrics(telemetry, getGroup);
  telemetry.register('weir_quota_health', () => getGroup().status.health);
  telemetry.register('weir_quota_leased', () =>
    getGroup().status.leasedUntil > monotonicNow() ? 1 : 0,
  );
  telemetry.register('weir_quota_lease_requests_total', () =>
    byLabel('outcome', getGroup().counts.leases),
  );
  telemetry.register('weir_quota_refused_peers_total', () =>
    byLabel('cause', getGroup().counts.rejections),
  );
  telemetry.register('weir_quota_proposals_total', () =>
    byLabel('outcome', getGroup().counts.proposals),
  );
  telemetry.register('weir_quota_snapshots_total', () => getGroup().counts.snapshots);
  telemetry.register('weir_quota_divergences_total', () => getGroup().counts.divergences);
  telemetry.register(
    'weir_quota_hybrid_times_refused_total',
    () => getGroup().counts.rejectedTimestamps,
  );
  telemetry.register('weir_quota_excess_hits_total', () => getGroup().counts.excessHits);
  telemetry.register('weir_quota_messages_total', () => {
    if (getGroup().status.voters === 0) return [];
    return MESSAGE_KINDS.flatMap((kind) =>
      MESSAGE_EVENTS.map((event) => ({
        labels: { kind, event },
        value: getGroup().counts.getMessageCount(kind, event),
      })),
    );
  });
}

function registerVoterMetrics(telemetry: Telemetry, group: () => MeasuredGroup): void {
  telemetry.register('weir_quota_started', () => (group().status.isStarted ? 1 : 0));
  telemetry.register('weir_quota_leader', () => {
    const { isStarted, raft } = group().status;
    // Omit the metric, because 0 would suggest that the group has no leader.
    if (!isStarted) return null;
    return raft?.leading?.isReady ? 1 : 0;
  });
  telemetry.register('weir_quota_voter_failed', () => (group().status.failure === null ? 0 : 1));
  telemetry.register('weir_quota_term', () => group().status.raft?.term ?? 0);
  telemetry.register('weir_quota_commit_index', () => group().status.raft?.commit ?? 0);
  telemetry.register('weir_quota_applied_index', () => group().status.raft?.applied ?? 0);
  telemetry.register('weir_quota_log_bytes', () => group().status.raft?.logBytes ?? 0);
  telemetry.register('weir_quota_peers', () => group().status.connectedPeers);
  telemetry.register('weir_quota_voters', () => {
    const { isVoter, voters } = group().status;
    return isVoter ? voters : 0;
  });
  telemetry.register('weir_quota_peer_skew_seconds', () =>
    group().status.skews.map(({ id, skewMs }) => ({ labels: { peer: id }, value: skewMs / 1000 })),
  );
  telemetry.register('weir_quota_clock', () =>
    CLOCK_STATES.map((state) => ({
      labels: { state },
      value: group().status.clock === state ? 1 : 0,
    })),
  );
}

function registerLedgerMetrics(telemetry: Telemetry, group: () => MeasuredGroup): void {
  telemetry.register('weir_quota_sessions', () => group().ledger?.sessions.size ?? 0);
  telemetry.register('weir_quota_resources', () => countCounters(group().ledger));
  telemetry.register('weir_quota_window_hits', () =>
    byLabel('state', sumWindowHits(group().ledger)),
  );
}

/**
 * Sums the hits in the current windows of the ledger, the replicated record of all shares. Skips per-second limits,
 * which are leased as a rate. Stranded hits were granted to a replica that never reported whether it used them.
 */
function sumWindowHits(ledger: Ledger | null) {
  const sums = { granted: 0, used: 0, returned: 0, stranded: 0 };
  for (const account of ledger?.accounts.values() ?? []) {
    if (account.kind !== 'count') continue;
    sums.granted += account.totals.granted;
    sums.used += account.totals.used;
    sums.returned += account.totals.returned;
    sums.stranded += account.totals.stranded;
  }
  return sums;
}
