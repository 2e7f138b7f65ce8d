/** Reports replicas that are missing or do not apply overrides, for `status` and `override set`. */

import { formatRoughDuration } from '../../core/rough-duration.ts';
import type { DurationMs } from '../../core/time.ts';
import type { ReplicaReport } from '../../replica/live.ts';
import { type RegistryListing, STALE_ENTRY_RETENTION_MS } from './replica-registry.ts';

export interface Notice {
  readonly text: string;
  /** An anchor in the runbooks, or '' if there is none. */
  readonly runbook: string;
}

/** A replica is missing if its last heartbeat is older than this, and `weir status` has no report from it. */
const MISSING_AFTER_MS: DurationMs = 2000;
/** The threshold for `weir override set`. It is higher, because that command has only heartbeats and no reports. */
const UNCONFIRMED_AFTER_MS: DurationMs = 3000;
/** Release 0.3.0 processes all overrides in one event loop turn. Above this count, that turn delays requests. */
const OVERRIDES_MAX_FOR_0_3 = 500;
const NAMES_SHOWN_MAX = 10;

export function buildReplicaNotices(
  listing: RegistryListing,
  reports: readonly ReplicaReport[],
  overrideCount: number,
): Notice[] {
  if (listing.kind === 'unavailable') {
    return [{ text: `cannot check for missing replicas: ${listing.error}`, runbook: 'redis' }];
  }
  const reporting = new Set(reports.map(({ id }) => id));
  // `buildReplicationNotices` already reports these problems, so they are not repeated here.
  const problems = reports.flatMap((report) => report.replicationProblems ?? []);
  const notices = listing.replicas.flatMap(({ id, name, silentMs, overridesError }) => {
    if (silentMs > MISSING_AFTER_MS && !reporting.has(id)) {
      const text = `${name} has been missing for ${formatMs(silentMs)}: it crashed or cannot reach Redis. This notice clears when it returns, or in ${formatMs(STALE_ENTRY_RETENTION_MS - silentMs)}`;
      return [{ text, runbook: 'gone' }];
    }
    if (overridesError === null || problems.some((text) => text.endsWith(overridesError)))
      return [];
    return [{ text: `${name} does not receive overrides: ${overridesError}`, runbook: 'redis' }];
  });
  const oldReplicas = reports.filter(({ version }) => version.startsWith('0.3.'));
  if (oldReplicas.length > 0 && overrideCount > OVERRIDES_MAX_FOR_0_3) {
    const text = `with ${overrideCount} overrides, each override change delays requests on replicas that run release 0.3. Upgrade ${formatNames(oldReplicas)}`;
    notices.push({ text, runbook: '' });
  }
  return notices;
}

export function buildReplicationNotices(reports: readonly ReplicaReport[]): Notice[] {
  const problems = new Set(reports.flatMap((report) => report.replicationProblems ?? []));
  return [...problems].map((problem) => {
    const affected = reports.filter((report) => report.replicationProblems?.includes(problem));
    return { text: `${formatNames(affected)}: ${problem}`, runbook: 'replication' };
  });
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
