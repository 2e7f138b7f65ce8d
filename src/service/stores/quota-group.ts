/**
 * Builds the quota group: the replicas that agree through Raft on their shares of leased limits. A replica without
 * peers runs the same code as a group of one, which elects itself immediately.
 */
import { findMissingVoters } from '../../admin/problems/problem-sources.ts';
import type { Audit } from '../../core/events/event.ts';
import type { HybridClock } from '../../core/hlc/hybrid-clock.ts';
import { PLACES_MAX } from '../../core/rules/leased/bounds.ts';
import type { CounterStore } from '../../limiter/counter-store.ts';
import { QUOTA_DEFAULTS } from '../../quota/ledger/options.ts';
import type { NamedQuotas } from '../../quota/ledger/ownership/ownership.ts';
import { SystemResolver } from '../../quota/peers/discovery/resolver.ts';
import { QuotaGroup } from '../../quota/peers/group/quota-group.ts';
import { monotonicNow, wallNow } from '../../runtime/clocks.ts';
import type { Settings } from '../../settings/settings.ts';
import type { Logger } from '../../telemetry/logger.ts';
import type { Telemetry } from '../../telemetry/telemetry.ts';
import { GroupReporter } from '../monitoring/group-report.ts';
import { RecentErrors } from '../monitoring/recent-errors.ts';
import { readPeerTls, watchPeerTls } from '../tls/quota-tls.ts';

/**
 * With this Raft election timeout, an election takes 1 to 2 s. A replica's lease on its shares outlasts three
 * elections, so a leader change does not interrupt it.
 */
const ELECTION_TIMEOUT_MS = 1000;
/** A group of one has no follower that needs heartbeats, so its timers can run rarely. */
const SINGLE_NODE_ELECTION_TIMEOUT_MS = 60_000;

export interface QuotaGroupDependencies {
  readonly store: CounterStore;
  readonly telemetry: Telemetry;
  readonly logger: Logger;
  readonly audit: Audit;
  readonly hybridClock: HybridClock;
}

/** Throws if a PEM file cannot be read. The group opens no connections before `start`. */
export function createQuotaGroup(
  { quota, redis }: Settings,
  { store, telemetry, logger, audit, hybridClock }: QuotaGroupDependencies,
  getNamedQuotas: () => NamedQuotas,
): QuotaGroup {
  const { peers: voters, tls: tlsFiles, peerNames, directory, listen, nodeId, clusterId } = quota;
  const storeErrors = new RecentErrors(() => telemetry.requestTotals, monotonicNow);
  const isSingleNode = voters.length === 0;
  const isVoter = voters.some(({ id }) => id === nodeId);
  const reporter = new GroupReporter({
    logger,
    audit: (event) => audit({ ...event, groupId: group.groupId }),
    nodeId,
    voters: voters.length,
    isVoter,
  });
  const tls = tlsFiles === null ? null : readPeerTls(tlsFiles);
  const group: QuotaGroup = new QuotaGroup({
    clusterId,
    nodeId,
    voters,
    listen,
    tls,
    watchTls: tlsFiles === null || tls === null ? null : watchPeerTls(tlsFiles, tls, logger),
    peerNames,
    directory,
    electionTimeoutMs: isSingleNode ? SINGLE_NODE_ELECTION_TIMEOUT_MS : ELECTION_TIMEOUT_MS,
    quota: redis === null ? QUOTA_DEFAULTS : { ...QUOTA_DEFAULTS, placesMax: PLACES_MAX },
    getNamedQuotas,
    clocks: { monotonic: monotonicNow, wall: wallNow, random: Math.random },
    hybridClock,
    resolver: new SystemResolver(),
    readHealth: () => ({ errorRatio: storeErrors.ratio, isStoreHealthy: store.isHealthy }),
    onEvent: reporter.report,
  });
  group.lessee.onResponse(() => reporter.reportSession(group.lessee.session));
  // With Redis, `weir status` finds missing voters in the reports of all replicas.
  if (isVoter && redis === null) telemetry.addProblemSource(() => findMissingVoters(group.status));
  return group;
}
