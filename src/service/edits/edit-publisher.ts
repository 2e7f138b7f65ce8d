/** Publishes one domain's edits in Redis, and learns which of them another replica has recorded first. */
import type { LimitsVersion } from '../../config/edits/limits-version.ts';
import type { WallMs } from '../../core/time.ts';
import {
  type DomainRecord,
  selectEditsUpTo,
  selectUnrecorded,
  type Transition,
  toEdit,
  trimEdits,
} from './domain-record.ts';
import type { SharedEdits } from './shared-edits.ts';

/** Each conflict means that another replica has succeeded. */
const CONFLICTS_MAX = 5;

/** What one replica knows about a domain. */
export interface LocalDomain {
  readonly version: LimitsVersion;
  /** This replica's limits before `pending`, and the edits that led to them. It replaces a record that Redis has lost. */
  readonly base: DomainRecord;
  /** The transitions that Redis lacks, oldest first. */
  readonly pending: readonly Transition[];
  /** The IDs of the recorded edits that this replica has gone through. Null before the first publication. */
  readonly seen: ReadonlySet<string> | null;
}

export interface Publication extends Pick<LocalDomain, 'base' | 'seen'> {
  /** The transitions that this replica has published before any other. */
  readonly recorded: readonly Transition[];
  /** Redis had lost the record, or its latest edits. */
  readonly wasLost: boolean;
  /** The fleet's latest limits are this replica's. */
  readonly isLatest: boolean;
}

export interface EditPublisherOptions {
  readonly shared: SharedEdits;
  /** False if values must not be stored in plain text. */
  readonly storesVersions: boolean;
  /** `before` is null if that version is not stored. */
  readonly compare: (
    domain: string,
    before: LimitsVersion | null,
    after: LimitsVersion,
  ) => Promise<Transition>;
  readonly wallNow: () => WallMs;
}

export class EditPublisher {
  readonly #options: EditPublisherOptions;
  readonly #startMs: WallMs;
  #legacyRecords: Map<string, DomainRecord> | undefined;

  constructor(options: EditPublisherOptions) {
    this.#options = options;
    this.#startMs = options.wallNow();
  }

  /** Rejects if Redis fails. */
  async publish(domain: string, local: LocalDomain): Promise<Publication> {
    for (let conflicts = 0; conflicts < CONFLICTS_MAX; conflicts += 1) {
      const publication = await this.#tryPublish(domain, local);
      if (publication !== null) return publication;
    }
    throw new Error('other replicas keep writing');
  }

  /** Stores the copy that the next rollout is compared with. Rejects if Redis fails. */
  keepCopy(domain: string, version: LimitsVersion): Promise<void> {
    const { shared, storesVersions } = this.#options;
    return shared.keepVersion(domain, storesVersions ? version : { ...version, slices: [] });
  }

  /** Resolves with null if another replica wrote at the same time. */
  async #tryPublish(domain: string, local: LocalDomain): Promise<Publication | null> {
    const { shared, wallNow } = this.#options;
    const { version, pending } = local;
    const reading = await shared.readRecord(domain);
    const stored = reading.record ?? (local.seen === null ? await this.#readLegacy(domain) : null);
    const isStart = local.seen === null && pending.length === 0;
    // A pod that starts with a domain that the fleet lacks has nothing to compare it with.
    const isUnknown = stored === null || (isStart && stored.fingerprint === '');
    const before = isUnknown || isBehind(stored, local) ? local.base : stored;
    // If Redis was unavailable at the start, other replicas may since have recorded the edits that are pending here.
    const earlier = before.edits.filter(({ atMs }) => isStart || atMs <= this.#startMs);
    const seen = local.seen ?? new Set(earlier.map(({ id }) => id));
    const transitions = isStart ? await this.#findRollout(domain, before, version) : pending;
    const { unrecorded, twins } = selectUnrecorded(before, transitions, seen);
    const recorded = unrecorded.filter(({ summary }) => summary !== null);
    const record = {
      fingerprint: (unrecorded.at(-1) ?? before).fingerprint,
      edits: trimEdits([...before.edits, ...recorded.map(toEdit)], wallNow()),
    };
    const isChanged = unrecorded.length > 0 || before !== reading.record;
    if (isChanged && !(await reading.replace(record))) return null;
    const own = new Set([...seen, ...twins, ...recorded.map(({ id }) => id)]);
    const { fingerprint } = version;
    return {
      base: { fingerprint, edits: selectEditsUpTo(record, fingerprint) },
      seen: new Set(record.edits.map(({ id }) => id).filter((id) => own.has(id))),
      // A transition is its own twin if Redis stored it, but the reply was lost.
      recorded: [...pending.filter(({ id }) => twins.includes(id)), ...recorded],
      wasLost: local.seen !== null && before === local.base,
      isLatest: record.fingerprint === fingerprint,
    };
  }

  async #readLegacy(domain: string): Promise<DomainRecord | null> {
    this.#legacyRecords ??= await this.#options.shared.readLegacyRecords();
    return this.#legacyRecords.get(domain) ?? null;
  }

  /** Compares the limits that this replica started with to those of the pods before it. */
  async #findRollout(
    domain: string,
    { fingerprint }: DomainRecord,
    version: LimitsVersion,
  ): Promise<Transition[]> {
    if (fingerprint === version.fingerprint) return [];
    const { shared, compare } = this.#options;
    const before = await shared.readVersion(domain, fingerprint);
    return [{ ...(await compare(domain, before, version)), isStart: true }];
  }
}

/** Whether Redis has lost an edit that it once had, as in a failover or a restart from a snapshot. */
function isBehind({ edits }: DomainRecord, { base, seen }: LocalDomain): boolean {
  const last = base.edits.at(-1);
  // Another deployment may still have a domain that this replica has removed.
  if (last === undefined || seen?.has(last.id) !== true || base.fingerprint === '') return false;
  return edits.every(({ id, atMs }) => id !== last.id && atMs <= last.atMs);
}
