/**
 * Records each edit of the active limits in the log and the history, and remembers recent edits to explain problems.
 * It runs in the process that loads the limits, so workers add no entries. The log needs no Redis.
 */
import type { Change } from '../../admin/api/history.ts';
import {
  captureVersion,
  type LimitsVersion,
  NO_VERSION,
} from '../../config/edits/limits-version.ts';
import type { EditSummary } from '../../config/edits/summarize-edit.ts';
import type { DescriptorTap } from '../../config/reload/rule-registry.ts';
import { getErrorMessage } from '../../core/error-text.ts';
import { EDIT_RETENTION_MS, type LimitsEdit } from '../../core/limits-edit.ts';
import { ANY_DOMAIN, type RuleSet } from '../../core/rules/rule-set.ts';
import type { DurationMs, WallMs } from '../../core/time.ts';
import type { Logger } from '../../telemetry/logger.ts';
import { EDITS_KEPT_MAX, EditPublisher, type Transition, toEdit } from './edit-publisher.ts';
import type { SharedEdits } from './shared-edits.ts';

/** This restores the shared state after Redis has lost it. An edit is published at once. */
const SYNC_INTERVAL_MS: DurationMs = 60_000;
const RETRY_MS: DurationMs = 2000;
/** Each conflict means that another replica has succeeded. */
const CONFLICTS_MAX = 5;
/** During a Redis outage, older transitions are dropped beyond this number. They remain in the log. */
const PENDING_MAX = 1000;

const NOT_COMPARED: EditSummary = {
  totals: 'the previous limits are not available to compare',
  lines: [],
  limits: [],
};

export interface EditRecorderOptions {
  readonly logger: Pick<Logger, 'announce' | 'warn' | 'isEnabled'>;
  /** The author in the history. */
  readonly replicaName: string;
  readonly wallNow: () => WallMs;
}

export interface EditHistory {
  append(change: Change): Promise<void>;
  /** Whether all replicas write to this history, so that only the first records an edit. */
  readonly isShared: boolean;
}

interface ActiveLimits {
  readonly set: RuleSet;
  readonly versions: ReadonlyMap<string, LimitsVersion>;
}

export class EditRecorder {
  readonly #options: EditRecorderOptions;
  /** The versions that loads have compiled since the last activation. */
  readonly #compiled = new Map<string, LimitsVersion>();
  #activated: ActiveLimits | null = null;
  /** The limits up to which `#pending` is complete. */
  #compared: ActiveLimits | null = null;
  /** The transitions that Redis lacks. Without Redis, they stay here. */
  #pending: readonly Transition[] = [];
  #published: readonly LimitsEdit[] = [];
  /** What the history lacks. `isFirst` is unset until Redis has confirmed that no other replica records it. */
  #unrecorded: { readonly transition: Transition; isFirst?: true }[] = [];
  #history: EditHistory | null = null;
  #publisher: EditPublisher | null = null;
  #comparing: Promise<void> = Promise.resolve();
  #syncing: Promise<void> | null = null;
  #isSyncDue = false;
  #isFailing = false;
  #timer: NodeJS.Timeout | undefined;

  constructor(options: EditRecorderOptions) {
    this.#options = options;
  }

  /** Receives each domain's descriptors on their way to the compiler. */
  readonly tap: DescriptorTap = (domain, slices) =>
    captureVersion(slices, (version) => this.#compiled.set(domain, version));

  /** Resolves when the edit is logged. Never rejects. */
  activate(set: RuleSet): Promise<void> {
    const previous = this.#activated;
    const findVersion = (domain: string): LimitsVersion | undefined =>
      previous?.set.domains.get(domain) === set.domains.get(domain)
        ? previous?.versions.get(domain)
        : this.#compiled.get(domain);
    const versions = new Map(
      Array.from(set.domains.keys(), (domain) => [domain, findVersion(domain) ?? NO_VERSION]),
    );
    this.#compiled.clear();
    this.#activated = { set, versions };
    const atMs = this.#options.wallNow();
    this.#comparing = this.#comparing.then(async () => {
      const before = this.#compared?.versions;
      const transitions = before === undefined ? [] : await this.#compare(before, versions, atMs);
      this.#compared = { set, versions };
      this.#pending = [...this.#pending, ...transitions].slice(-PENDING_MAX);
      for (const transition of transitions) this.#report(transition);
      void this.sync();
    });
    return this.#comparing;
  }

  /** The recent edits that led to this replica's limits, oldest first. */
  list(): LimitsEdit[] {
    const since = this.#options.wallNow() - EDIT_RETENTION_MS;
    const own = this.#pending.filter(({ summary }) => summary !== null).map(toEdit);
    return [...this.#published, ...own].filter(({ atMs }) => atMs > since).slice(-EDITS_KEPT_MAX);
  }

  share(shared: SharedEdits, storesVersions: boolean): void {
    const { wallNow } = this.#options;
    const summarize = this.#summarize.bind(this);
    this.#publisher = new EditPublisher({ shared, storesVersions, summarize, wallNow });
    void this.sync();
  }

  /** Also records the edits that happened before the history was available. */
  recordIn(history: EditHistory): void {
    this.#history = history;
    void this.sync();
  }

  stop(): void {
    clearTimeout(this.#timer);
    this.#publisher = null;
    this.#history = null;
  }

  /** Resolves when Redis and the history are up to date, or have failed. Never rejects. */
  sync(): Promise<void> {
    this.#isSyncDue = true;
    this.#syncing ??= this.#syncWhileDue();
    return this.#syncing;
  }

  async #syncWhileDue(): Promise<void> {
    while (this.#isSyncDue) {
      this.#isSyncDue = false;
      const failure = await this.#syncOnce();
      // The counter store already logs outages, so this speaks only if an edit is waiting.
      const isWaiting = failure !== null && this.#pending.length + this.#unrecorded.length > 0;
      if (isWaiting && !this.#isFailing && this.#publisher !== null)
        this.#options.logger.warn('cannot record the edit in Redis yet', { error: failure });
      this.#isFailing = isWaiting;
      clearTimeout(this.#timer);
      if (this.#publisher === null) continue;
      const delayMs = failure === null ? SYNC_INTERVAL_MS : RETRY_MS;
      this.#timer = setTimeout(() => void this.sync(), delayMs).unref();
    }
    this.#syncing = null;
  }

  /** Returns why it failed, or null. */
  async #syncOnce(): Promise<string | null> {
    const failure = await attempt(this.#publish());
    return (await attempt(this.#appendToHistory())) ?? failure;
  }

  async #publish(): Promise<void> {
    for (let conflicts = 0; conflicts < CONFLICTS_MAX; conflicts += 1) {
      if (this.#publisher === null || this.#compared === null) return;
      const [{ set, versions }, pending] = [this.#compared, this.#pending];
      const mayBeBroken = (domain: string): boolean =>
        set.brokenDomains.has(domain) || set.brokenDomains.has(ANY_DOMAIN);
      const publication = await this.#publisher.publish({ versions, mayBeBroken, pending });
      if (publication === null) continue;
      const done = new Set(pending);
      this.#pending = this.#pending.filter((transition) => !done.has(transition));
      this.#published = publication.edits;
      for (const transition of publication.recorded)
        if (transition.isStart) this.#report(transition);
      for (const entry of this.#unrecorded)
        if (publication.recorded.includes(entry.transition)) entry.isFirst = true;
      return;
    }
    throw new Error('other replicas keep writing');
  }

  async #appendToHistory(): Promise<void> {
    const history = this.#history;
    if (history === null) return;
    for (const entry of this.#unrecorded) {
      const { transition, isFirst } = entry;
      if (isFirst || !history.isShared) await history.append(this.#toChange(transition));
      else if (this.#pending.includes(transition)) continue;
      this.#unrecorded = this.#unrecorded.filter((other) => other !== entry);
    }
  }

  async #compare(
    before: ReadonlyMap<string, LimitsVersion>,
    after: ReadonlyMap<string, LimitsVersion>,
    atMs: WallMs,
  ): Promise<Transition[]> {
    const transitions: Transition[] = [];
    for (const domain of new Set([...after.keys(), ...before.keys()])) {
      const [old = NO_VERSION, version = NO_VERSION] = [before.get(domain), after.get(domain)];
      if (old.fingerprint === version.fingerprint) continue;
      const summary = await this.#summarize(domain, old, version);
      transitions.push({ domain, version, atMs, summary });
    }
    return transitions;
  }

  async #summarize(
    domain: string,
    before: LimitsVersion | null,
    after: LimitsVersion,
  ): Promise<EditSummary | null> {
    if (before === null) return NOT_COMPARED;
    try {
      const { summarizeEdit } = await import('../../config/edits/summarize-edit.ts');
      return await summarizeEdit(domain, before, after);
    } catch (error) {
      const fields = { domain, error: getErrorMessage(error) };
      this.#options.logger.warn('cannot compare the limits with the previous ones', fields);
      return NOT_COMPARED;
    }
  }

  #report(transition: Transition): void {
    const { domain, summary } = transition;
    if (summary === null) return;
    const fields = { domain, changes: summary.totals, diff: summary.lines.join('\n') };
    // An edit is the first suspect in an incident, so it is logged at the default level too.
    if (this.#options.logger.isEnabled('WARN'))
      this.#options.logger.announce('limits changed', fields);
    this.#unrecorded = [...this.#unrecorded, { transition }].slice(-PENDING_MAX);
  }

  #toChange({ domain, atMs, summary, isStart }: Transition): Change {
    return {
      action: 'limits-changed',
      domain,
      by: this.#options.replicaName,
      reason: isStart ? 'a replica started with other limits' : 'the limits were reloaded',
      after: summary?.totals ?? '',
      diff: summary?.lines ?? [],
      changedAtMs: atMs,
    };
  }
}

/** Resolves with the step's error message, or with null. */
function attempt(step: Promise<void>): Promise<string | null> {
  return step.then(() => null, getErrorMessage);
}
