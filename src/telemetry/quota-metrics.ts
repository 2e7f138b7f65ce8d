/**
 * The rows of metric-table.ts for global quotas. The replicas divide each `quota: leased` limit into shares. Voters are
 * the Raft members among them, and the ledger is the voters' replicated record of all shares.
 */
import { counter, gauge } from './metric-row.ts';

export const QUOTA_METRICS = [
  gauge('weir_quota_started', [], {
    help: '1 while this replica participates in global quotas.',
  }),
  gauge('weir_quota_leader', [], {
    help: '1 while this replica is the leader and can grant shares. Absent while weir_quota_started is 0.',
  }),
  gauge('weir_quota_voter_failed', [], {
    help: '1 while this voter is out of service because its disk failed or was lost.',
  }),
  gauge('weir_quota_term', [], { help: 'Raft term of this voter. Increases with each election.' }),
  gauge('weir_quota_commit_index', [], {
    help: 'Highest index in the quota log that this voter knows to be committed.',
  }),
  gauge('weir_quota_applied_index', [], {
    help: 'Highest index in the quota log that this voter has applied to its ledger.',
  }),
  gauge('weir_quota_log_bytes', [], { help: 'Size of the quota log in memory.' }),
  gauge('weir_quota_peers', [], { help: 'Other voters that this voter can reach.' }),
  gauge('weir_quota_voters', [], {
    workerAggregation: 'max',
    help: 'Voters listed in QUOTA_PEERS, as reported by a voter. Exceeds weir_quota_peers + 1 while a voter is missing.',
  }),
  gauge('weir_quota_peer_skew_seconds', ['peer'], {
    help: "How far a voter's wall clock is ahead of this host's clock.",
  }),
  gauge('weir_quota_clock', ['state'], {
    help: "1 for the current state of this host's clock relative to its peers: good, or off (skewed by 50 ms or more). The states passive and fenced are always 0.",
  }),
  gauge('weir_quota_health', [], {
    help: 'Health of this replica, from 0 to 1. The leader uses it as a weight when it divides a rate among replicas.',
  }),
  gauge('weir_quota_leased', [], {
    help: '1 while this replica holds a lease and decides leased limits locally.',
  }),
  gauge('weir_quota_sessions', [], {
    help: "Sessions in this voter's ledger. A replica needs a session to hold a lease.",
  }),
  gauge('weir_quota_resources', [], { help: "Quotas in this voter's ledger." }),
  gauge('weir_quota_window_hits', ['state'], {
    help: "Hits in the current windows of this voter's ledger, by state: granted, used, returned, stranded (written off because their usage is unknown). granted includes the other states.",
  }),
  counter('weir_quota_hybrid_times_refused_total', [], {
    help: 'Peer timestamps ignored because they were more than 500 ms ahead of the local clock.',
  }),
  counter('weir_quota_excess_hits_total', [], {
    help: 'Hits that replicas reported in excess of their grants. A value above 0 indicates a faulty replica.',
  }),
  counter('weir_quota_decisions_total', ['result'], {
    help: 'Charges to leased limits, by how they were decided: share (allowed locally), leader (allowed by the leader), over (over the limit), withheld (rejected based on an earlier response, because the leader was late), lapsed (decided by the failure mode), untracked (counted in the store).',
  }),
  gauge('weir_quota_untracked_counters', [], {
    help: 'Leased counters that this replica counted in the store during the last minute. Causes: the ledger or the replica already tracks too many counters, or the key is too long.',
  }),
  gauge('weir_quota_waiting_charges', [], {
    help: 'Charges waiting for a response from the leader.',
  }),
  counter('weir_quota_questions_total', [], {
    help: "Calls to the leader because this replica's share was insufficient.",
  }),
  counter('weir_quota_wasted_hits_total', [], {
    help: 'Hits that the leader allowed but this replica could not use.',
  }),
  counter('weir_quota_local_hits_total', ['outcome'], {
    help: 'Hits on leased limits allowed by a failure mode: paid (reported to the leader), lost (the window ended first).',
  }),
  gauge('weir_quota_promoted_keys', [], {
    help: 'Hot counters for which this process currently charges Redis in advance; see QUOTA_PROMOTE_RATE.',
  }),
  counter('weir_quota_prepaid_hits_total', ['outcome'], {
    help: 'Hits charged to Redis in advance, by outcome: charged, spent, given_back (refunded), lost (the window ended or the call timed out). charged includes the other outcomes.',
  }),
  counter('weir_quota_lease_requests_total', ['outcome'], {
    help: 'Lease requests from this replica: granted, refused, no_leader, failed.',
  }),
  counter('weir_quota_refused_peers_total', ['cause'], {
    help: 'Peers that this voter denied: handshake (TLS failed), certificate (missing or untrusted), name (not in QUOTA_PEER_NAMES), identity (claims to be another replica), cluster (different QUOTA_CLUSTER_ID), voters (different QUOTA_PEERS), message (invalid message).',
  }),
  counter('weir_quota_proposals_total', ['outcome'], {
    help: "This voter's proposals to the quota log: applied, lost (overwritten by another leader), refused (a Raft limit was reached, or leadership was lost), late (timed out).",
  }),
  counter('weir_quota_messages_total', ['kind', 'event'], {
    help: 'Messages between voters: sent, not_sent, received, dropped.',
  }),
  counter('weir_quota_snapshots_total', [], {
    help: 'Ledger snapshots taken by this voter.',
  }),
  counter('weir_quota_divergences_total', [], {
    help: "Times that another voter's ledger differed from this voter's. A value above 0 indicates a corrupt ledger.",
  }),
];
