/** Publishes this replica's limits and edits in Redis, and learns which of them another replica has recorded first. */
import { randomUUID } from 'node:crypto';
import { type LimitsVersion, NO_VERSION } from '../../config/edits/limits-version.ts';
import type { EditSummary } from '../../config/edits/summarize-edit.ts';
import { EDIT_RETENTION_MS, type LimitsEdit } from '../../core/limits-edit.ts';
import type { DurationMs, WallMs } from '../../core/time.ts';
import {
  RETENTION_SECONDS,
  type SharedDomain,
  type SharedEdit,
  type SharedEdits,
  type SharedState,
} from './shared-edits.ts';

export const EDITS_KEPT_MAX = 30;
/** A replica that loads the same limits this much later than another has seen the same edit. */
const PROPAGATION_MS_MAX: DurationMs = 900_000;
const RENEWAL_INTERVAL_MS: DurationMs = 86_400_000;

/** A new version of a domain's limits. */
export interface Transition {
  readonly domain: string;
  readonly version: LimitsVersion;
  readonly atMs: WallMs;
  /** Null if the limits have the same effect as before. */
  readonly summary: EditSummary | null;
  /** The replica started with this version. */
  readonly isStart?: true;
}

export interface LocalLimits {
  readonly versions: ReadonlyMap<string, LimitsVersion>;
  /** Whether the replica would have this domain if its files were valid. */
  readonly mayBeBroken: (domain: string) => boolean;
  /** The transitions since the last publication, oldest first. */
  readonly pending: readonly Transition[];
}

export interface Publication {
  /** The recent edits that led to this replica's limits, oldest first. */
  readonly edits: readonly LimitsEdit[];
  /** The transitions that this replica has published before any other. */
  readonly recorded: readonly Transition[];
}

export interface EditPublisherOptions {
  readonly shared: SharedEdits;
  /** False if values must not be stored in plain text. */
  readonly storesVersions: boolean;
  /** `before` is null if that version is not stored. */
  readonly summarize: (
    domain: string,
    before: LimitsVersion | null,
    after: LimitsVersion,
  ) => Promise<EditSummary | null>;
  readonly wallNow: () => WallMs;
}

export function toEdit({ domain, atMs, version, summary }: Transition): LimitsEdit {
  return { domain, atMs, fingerprint: version.fingerprint, limits: summary?.limits ?? [] };
}

export class EditPublisher {
  readonly #options: EditPublisherOptions;
  /** The IDs of the shared edits that cannot stand for a later edit at this replica. Null before the first publication. */
  #accountedFor: ReadonlySet<string> | null = null;
  readonly #startMs: WallMs;

  constructor(options: EditPublisherOptions) {
    this.#options = options;
    this.#startMs = options.wallNow();
  }

  /** Resolves with null if another replica wrote at the same time. Rejects if Redis fails. */
  async publish(local: LocalLimits): Promise<Publication | null> {
    const { shared, storesVersions, wallNow } = this.#options;
    const state = await shared.read();
    const now = wallNow();
    const domains = new Map(state.domains.map((entry) => [entry.domain, entry]));
    const deployment = state.domains.find(({ domain }) => local.versions.has(domain))?.deployment;
    const isFirst = this.#accountedFor === null;
    // If Redis was unavailable at the start, other replicas may since have recorded the edits that are pending here.
    const earlier = state.edits.filter(
      ({ atMs }) => local.pending.length === 0 || atMs <= this.#startMs,
    );
    const accountedFor = new Set(this.#accountedFor ?? earlier.map(({ id }) => id));
    const starts = isFirst ? await this.#findRollout(local, state, deployment) : [];
    const edits = state.edits.filter(({ atMs }) => now - atMs < EDIT_RETENTION_MS);
    const recorded: Transition[] = [];
    const written = new Map<string, LimitsVersion>();
    const stamp = { deployment: deployment ?? randomUUID(), renewedMs: now };
    const write = (domain: string, version: LimitsVersion): void => {
      written.set(domain, version);
      domains.set(domain, { domain, fingerprint: version.fingerprint, ...stamp });
    };
    for (const transition of [...starts, ...local.pending]) {
      const { domain, version, summary } = transition;
      const twin = edits.find((edit) => !accountedFor.has(edit.id) && isSame(edit, transition));
      if (twin !== undefined) accountedFor.add(twin.id);
      if (twin !== undefined || domains.get(domain)?.fingerprint === version.fingerprint) continue;
      write(domain, version);
      if (summary === null) continue;
      const id = randomUUID();
      accountedFor.add(id);
      edits.push({ id, ...toEdit(transition) });
      recorded.push(transition);
    }
    for (const [domain, version] of local.versions)
      if (needsRenewal(domains.get(domain), version, now)) write(domain, version);
    const kept = edits.slice(-EDITS_KEPT_MAX);
    if (written.size > 0) {
      if (storesVersions)
        for (const version of written.values()) await shared.writeVersion(version);
      const live = [...domains.values()].filter(
        ({ renewedMs }) => now - renewedMs < RETENTION_SECONDS * 1000,
      );
      if (!(await state.replace({ domains: live, edits: kept }))) return null;
    }
    this.#accountedFor = new Set(kept.map(({ id }) => id).filter((id) => accountedFor.has(id)));
    const own = kept.filter((edit, index) => {
      const { domain } = edit;
      const fingerprint = local.versions.get(domain)?.fingerprint ?? '';
      const entry = domains.get(domain);
      if (fingerprint === '' && entry?.deployment !== stamp.deployment) return false;
      // An old pod in a rollout has neither the shared version nor that of a later edit.
      return [entry, ...kept.slice(index)].some(
        (later) => later?.domain === domain && later.fingerprint === fingerprint,
      );
    });
    return { edits: own, recorded };
  }

  /** Compares the limits that this replica started with to those of its deployment. A new deployment has no edit. */
  async #findRollout(
    { versions, mayBeBroken, pending }: LocalLimits,
    state: SharedState,
    deployment: string | undefined,
  ): Promise<Transition[]> {
    if (deployment === undefined) return [];
    const { shared, summarize, wallNow } = this.#options;
    const known = state.domains.filter(
      (entry) => entry.deployment === deployment || versions.has(entry.domain),
    );
    const fingerprints = new Map(known.map(({ domain, fingerprint }) => [domain, fingerprint]));
    const reloaded = new Set(pending.map(({ domain }) => domain));
    const transitions: Transition[] = [];
    for (const domain of new Set([...versions.keys(), ...fingerprints.keys()])) {
      const version = versions.get(domain) ?? NO_VERSION;
      const fingerprint = fingerprints.get(domain) ?? '';
      if (fingerprint === version.fingerprint || reloaded.has(domain)) continue;
      if (version === NO_VERSION && mayBeBroken(domain)) continue;
      const summary = await summarize(domain, await shared.readVersion(fingerprint), version);
      transitions.push({ domain, version, atMs: wallNow(), summary, isStart: true });
    }
    return transitions;
  }
}

function isSame(edit: SharedEdit, { domain, version, atMs }: Transition): boolean {
  return (
    edit.domain === domain &&
    edit.fingerprint === version.fingerprint &&
    Math.abs(edit.atMs - atMs) < PROPAGATION_MS_MAX
  );
}

/** Only a replica with the shared version renews it, so an old pod does not undo a rollout. */
function needsRenewal(entry: SharedDomain | undefined, own: LimitsVersion, now: WallMs): boolean {
  if (entry === undefined) return true;
  return entry.fingerprint === own.fingerprint && now - entry.renewedMs > RENEWAL_INTERVAL_MS;
}
