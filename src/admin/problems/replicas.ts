/** Reports replicas that are missing or do not apply overrides, for `status` and `override set`. */

import type { ServiceProblem } from '../../core/problem-kinds.ts';
import { formatRoughDuration } from '../../core/rough-duration.ts';
import type { DurationMs } from '../../core/time.ts';
import { type RegistryListing, STALE_ENTRY_RETENTION_MS } from '../live/replica-registry.ts';
import type { ReplicaReport } from '../replica/live.ts';

/** A replica is missing if its last heartbeat is older than this, and `weir status` has no report from it. */
const MISSING_AFTER_MS: DurationMs = 2000;
/** The threshold for `weir override set`. It is higher, because that command has only heartbeats and no reports. */
const UNCONFIRMED_AFTER_MS: DurationMs = 3000;
const NAMES_SHOWN_MAX = 10;

export function buildReplicaNotices(
  listing: RegistryListing,
  reports: readonly ReplicaReport[],
): ServiceProblem[] {
  if (listing.kind === 'unavailable') {
    return [
      { text: `cannot check for missing replicas: ${listing.error}`, kind: 'redis_unavailable' },
    ];
  }
  const reporting = new Set(reports.map(({ id }) => id));
  // `mergeReportedProblems` already reports these problems, so they are not repeated here.
  const problems = reports.flatMap((report) => report.replicationProblems ?? []);
  return listing.replicas.flatMap(({ id, name, silentMs, overridesError }): ServiceProblem[] => {
    if (silentMs > MISSING_AFTER_MS && !reporting.has(id)) {
      const text = `${name} has been missing for ${formatMs(silentMs)}: it crashed or cannot reach Redis. This notice clears when it returns, or in ${formatMs(STALE_ENTRY_RETENTION_MS - silentMs)}`;
      return [{ text, kind: 'replica_missing' }];
    }
    if (overridesError === null || problems.some((text) => text.includes(overridesError)))
      return [];
    return [
      {
        text: `${name} does not receive overrides: ${overridesError}`,
        kind: 'redis_unavailable',
      },
    ];
  });
}

/** Lists each problem that replicas have found themselves once, with the names of those replicas. */
export function mergeReportedProblems(
  reports: readonly Pick<ReplicaReport, 'name' | 'problems' | 'replicationProblems'>[],
): ServiceProblem[] {
  const groups = new Map<string, { problem: ServiceProblem; affected: { name: string }[] }>();
  for (const { name, problems = [], replicationProblems = [] } of reports) {
    const replication = replicationProblems.map(
      (text): ServiceProblem => ({ kind: 'replication', text }),
    );
    for (const problem of [...replication, ...problems]) {
      const id = JSON.stringify(problem);
      groups.set(id, { problem, affected: [...(groups.get(id)?.affected ?? []), { name }] });
    }
  }
  return Array.from(groups.values(), ({ problem, affected }) => ({
    ...problem,
    text: `${formatNames(affected)}: ${problem.text}`,
  }));
}

/** Describes which replicas apply a change that was just written to Redis. */
export function describeReplicaCoverage(listing: RegistryListing): string {
  if (listing.kind === 'unavailable') {
    return `the override is stored, but the other replicas could not be checked: ${listing.error}`;
  }
  const unconfirmed = listing.replicas.filter(
    ({ silentMs, overridesError }) => silentMs > UNCONFIRMED_AFTER_MS || overridesError !== null,
  );
  return unconfirmed.length === 0
    ? 'every replica applies it within a second'
    : `the override is stored, but may not reach ${formatNames(unconfirmed)}: see weir status`;
}

export function formatNames(replicas: readonly { readonly name: string }[]): string {
  const names = replicas.slice(0, NAMES_SHOWN_MAX).map(({ name }) => name);
  const more = replicas.length - names.length;
  return `${names.join(', ')}${more > 0 ? ` and ${more} more` : ''}`;
}

function formatMs(ms: DurationMs): string {
  return formatRoughDuration(Math.ceil(ms / 1000));
}
