/**
 * Keeps this replica's overrides in sync with those of the other replicas.
 *
 * The whole set is one JSON string under one Redis key, which every replica polls. Writes are
 * optimistic: read the latest set, apply the change, compare-and-set, retry on conflict.
 *
 * - While Redis is unavailable, the last known set stays active.
 * - If Redis loses the key, or fails over to an older version, a replica with the newer set writes
 *   it back. If both have writes that the other lacks, the sets are merged.
 * - A large set is processed over several event loop turns, so that requests are not delayed.
 */
import { randomUUID } from 'node:crypto';
import { getErrorMessage } from '../../core/error-text.ts';
import { OperationError } from '../../core/operation-error.ts';
import type { DurationMs, MonotonicMs, WallMs } from '../../core/time.ts';
import { monotonicNow, wallNow } from '../../runtime/clocks.ts';
import { pace, yieldToEventLoop } from '../../runtime/pacer.ts';
import { awaitWithin, pause } from '../../runtime/waits.ts';
import type { Logger } from '../../telemetry/logger.ts';
import { hasReplyError, type ReplicationHealth } from '../replication/replication-health.ts';
import type { Snapshot, SnapshotKeeper } from '../replication/snapshot-keeper.ts';
import { TaskQueue } from '../replication/task-queue.ts';
import {
  addWrite,
  includesAll,
  joinVectors,
  type VersionVector,
  Writer,
} from '../replication/version-vector.ts';
import { OverrideClock } from './override-clock.ts';
import type { OverrideController, OverrideWriter } from './override-controller.ts';
import { mergeOverrides } from './override-merge.ts';
import {
  type CreditedCounter,
  formatOverrideJson,
  formatOverrideTarget,
  type Override,
  type OverrideChange,
  type OverrideSet,
  trimCredits,
} from './override-set.ts';
import {
  formatOverrides,
  OverrideStore,
  parseOverrides,
  parseStoredVersion,
  type StoredOverrides,
  type StoredText,
  splitOverrides,
} from './override-store.ts';

/** A change must reach every replica within a second. */
const POLL_INTERVAL_MS: DurationMs = 500;
/** After this many conflicts with other replicas, the caller has to retry. */
const WRITE_ATTEMPTS_MAX = 10;
/** The random pause after a conflict grows by up to this much with each attempt. */
const BACKOFF_STEP_MS: DurationMs = 20;
/** A change that waits longer is dropped, so that it cannot apply after its caller has given up. */
const QUEUE_WAIT_MS_MAX: DurationMs = 3000;
const OVERRIDES_PER_TURN = 200;
/** How long startup waits for the first poll, and shutdown for the last. */
const POLL_WAIT_MS_MAX: DurationMs = 1000;

export interface OverrideSyncOptions {
  /** This replica's own copy of the overrides. */
  readonly local: Pick<OverrideController, 'set' | 'preview' | 'commit' | 'follow'>;
  readonly key: string;
  /** The error messages of this client are shown to operators. */
  readonly redis: {
    call(command: string, args: readonly (string | number)[]): Promise<unknown>;
  };
  readonly logger: Pick<Logger, 'warn' | 'info' | 'announce'>;
  readonly health?: ReplicationHealth;
  readonly snapshot?: SnapshotKeeper<OverrideSnapshotHeader> | null;
  /** The default is this replica's clock. */
  readonly readRedisTime?: () => Promise<WallMs>;
  /** Called when this replica has written back changes that Redis had lost. */
  readonly onRestored?: () => void;
}

interface OverrideSnapshotHeader {
  readonly version: number;
}

class InvalidTextError extends Error {}

export class OverrideSync implements OverrideWriter {
  readonly #options: OverrideSyncOptions;
  readonly #store: OverrideStore;
  readonly #clock: OverrideClock;
  /** The local set as stored in Redis. The next write expects to replace this text. */
  #syncedText: StoredText = [];
  /**
   * The text that the key held before it disappeared from Redis. The snapshot is still updated from this text, because
   * the file could otherwise keep overrides that were cleared.
   */
  #textBeforeKeyLoss: StoredText = [];
  #pollTimer: NodeJS.Timeout | undefined;
  /** Why the last poll failed. Null if it succeeded. */
  #pollError: string | null = null;
  /** Polls and changes run one at a time, because each reads and updates `#syncedText`. */
  readonly #queue = new TaskQueue();
  readonly #writer = new Writer();
  /** The writes that the local set includes. */
  #vector: VersionVector = {};
  /** Credits that are not yet announced in Redis. Each poll tries to write them. */
  #pendingCredits: readonly CreditedCounter[] = [];
  #lastCreditAt: MonotonicMs = Number.NEGATIVE_INFINITY;
  #isStopped = false;

  constructor(options: OverrideSyncOptions) {
    this.#options = options;
    this.#store = new OverrideStore(options.key, options.redis);
    this.#clock = new OverrideClock(options.readRedisTime ?? (async () => wallNow()));
  }

  /** Starts polling. Resolves after the first poll or POLL_WAIT_MS_MAX, and never rejects. */
  async start(): Promise<void> {
    await this.#loadSnapshot();
    await awaitWithin(this.#poll(), POLL_WAIT_MS_MAX);
  }

  get pollError(): string | null {
    return this.#pollError;
  }

  /** Stops polling. The overrides stay active until they expire. */
  stop(): void {
    this.#isStopped = true;
    clearTimeout(this.#pollTimer);
  }

  /** Announces the pending credits, and brings the snapshot up to date. Never rejects. */
  async flush(): Promise<void> {
    if (this.#pendingCredits.length > 0) await awaitWithin(this.#poll(), POLL_WAIT_MS_MAX);
    const captured = this.#buildSnapshot();
    if (captured !== null) await this.#options.snapshot?.flush(captured);
  }

  /**
   * Writes a change to Redis, and then applies it locally. If Redis fails, the error says whether the change may have
   * been written.
   */
  change(change: OverrideChange): Promise<readonly Override[]> {
    if (change.kind === 'credit') {
      this.#pendingCredits = trimCredits([...this.#pendingCredits, ...change.counters]);
      // A burst shares one write per poll. A write per credit would slow a billing job and starve other writers.
      const isBurst = monotonicNow() - this.#lastCreditAt < POLL_INTERVAL_MS;
      this.#lastCreditAt = monotonicNow();
      if (isBurst && change.canWait === true) return Promise.resolve([]);
    }
    const createError = (): Error => {
      const cause = this.#pollError ?? 'Redis is slow, or too many changes are waiting. Try again';
      return new OperationError('unavailable', `nothing was changed: ${cause}`);
    };
    return this.#queue.runSoon(
      () => (change.kind === 'credit' ? this.#announceCredits() : this.#changeWithRetries(change)),
      QUEUE_WAIT_MS_MAX,
      createError,
    );
  }

  async #announceCredits(): Promise<[]> {
    const counters = this.#pendingCredits;
    if (counters.length > 0) await this.#changeWithRetries({ kind: 'credit', counters });
    this.#pendingCredits = this.#pendingCredits.filter((counter) => !counters.includes(counter));
    return [];
  }

  async #changeWithRetries(requested: OverrideChange): Promise<readonly Override[]> {
    const { local } = this.#options;
    for (let attempt = 0; attempt < WRITE_ATTEMPTS_MAX; attempt += 1) {
      if (attempt > 0) await pause(Math.random() * attempt * BACKOFF_STEP_MS, undefined);
      await this.#sync().catch((error: Error) => {
        throw new OperationError('unavailable', `nothing was changed: ${error.message}`);
      });
      await yieldToEventLoop();
      const writeId = this.#writer.createId(this.#vector, (wallNow() - this.#clock.aheadMs) * 1000);
      const stamp = (override: Override): Override => ({ ...override, writeId });
      const change =
        requested.kind === 'set'
          ? {
              ...requested,
              override: stamp(requested.override),
              further: requested.further?.map(stamp) ?? [],
            }
          : requested;
      const next = local.preview(change);
      const vector = addWrite(this.#vector, writeId);
      const text = await formatText(this.#clock.toStored(next), vector);
      if (!(await this.#write(text, change))) continue;
      this.#syncedText = text;
      this.#vector = vector;
      const cleared = local.commit(change, next);
      await yieldToEventLoop();
      return cleared;
    }
    throw new OperationError(
      'conflict',
      'write conflict: other replicas are changing overrides; retry',
    );
  }

  /** Returns false if another replica has written since the last sync. */
  async #write(next: StoredText, change: OverrideChange): Promise<boolean> {
    try {
      return await this.#store.compareAndSet(this.#syncedText, next);
    } catch (error) {
      this.#writer.rename();
      // The write may have succeeded with only its reply lost. Read the key to find out.
      const text = await this.#store.read(this.#syncedText).catch(() => null);
      // Another replica may have replaced the text since this write. For a `set` change, it is enough to find the
      // override's write ID in the current text.
      const evidence = change.kind === 'set' ? `"${change.override.writeId}"` : next.join('');
      if (text?.join('').includes(evidence)) return true;
      const isUnchanged = text === this.#syncedText;
      const outcome = isUnchanged
        ? 'nothing was changed'
        : 'the change may or may not have been applied';
      throw new OperationError(
        'unavailable',
        `${outcome} (see weir override list): ${(error as Error).message}`,
        {
          cause: error,
        },
      );
    }
  }

  /** Syncs once, and schedules the next poll. Never rejects. */
  async #poll(): Promise<void> {
    const { logger, health, snapshot } = this.#options;
    try {
      await this.#queue.run(() => this.#sync().then(() => this.#announceCredits()));
      health?.report('overrides_out_of_sync', null);
      if (this.#pollError !== null) logger.info('override sync with Redis has recovered');
      this.#pollError = null;
    } catch (error) {
      if (this.#pollError === null && !this.#isStopped) {
        const meanwhile = 'the last known overrides stay active';
        const details = { error: getErrorMessage(error), meanwhile };
        logger.warn('cannot sync overrides with Redis', details);
      }
      this.#pollError = getErrorMessage(error);
      if (hasReplyError(error) || error instanceof InvalidTextError)
        health?.report('overrides_out_of_sync', `overrides are out of sync: ${this.#pollError}`);
    }
    if (this.#isStopped) return;
    const captured = this.#buildSnapshot();
    if (captured !== null) snapshot?.offer(captured);
    this.#pollTimer = setTimeout(() => void this.#poll(), POLL_INTERVAL_MS).unref();
  }

  /** Adopts the set in Redis, or repairs Redis if the local set is newer. */
  async #sync(): Promise<void> {
    const { local } = this.#options;
    const text = await this.#store.read(this.#syncedText);
    if (await this.#clock.measure()) {
      // The local set was converted with a wrong offset, and may lack overrides that seemed to have expired.
      const synced = splitOverrides(this.#syncedText.join(''));
      if (synced !== null) await this.#adopt(synced);
    }
    if (text === this.#syncedText) return;
    if (text.length === 0) {
      // The key expired, or Redis lost it. Restore it only if there are overrides.
      if (local.set.overrides.length > 0) await this.#restore([]);
      else [this.#textBeforeKeyLoss, this.#syncedText] = [this.#syncedText, []];
      return;
    }
    await yieldToEventLoop();
    const set = splitOverrides(text.join(''));
    if (set === null) throw this.#createInvalidTextError();
    const { vector, version } = set;
    const isRedisCurrent = includesAll(vector ?? this.#vector, this.#vector);
    if (isRedisCurrent && version >= local.set.version) {
      await this.#adopt(set);
      this.#syncedText = text;
      return;
    }
    // Redis has lost writes that this replica has. If Redis also holds writes that this replica lacks, the two sets
    // must be merged. Otherwise, the local set replaces the stored one.
    const isLocalCurrent = version < local.set.version && includesAll(this.#vector, vector ?? {});
    if (!isLocalCurrent) await this.#merge(set);
    if (!isLocalCurrent || this.#syncedText.length === 0)
      this.#syncedText = await formatText(this.#clock.toStored(local.set), this.#vector);
    await this.#restore(text);
  }

  async #restore(expected: StoredText): Promise<void> {
    if (await this.#store.compareAndSet(expected, this.#syncedText)) this.#options.onRestored?.();
  }

  async #merge({ pieces, vector: storedVector, ...rest }: StoredOverrides): Promise<void> {
    const stored: Override[] = [];
    for (const piece of pieces) {
      const overrides = parseOverrides(piece);
      if (overrides === null) throw this.#createInvalidTextError();
      stored.push(...overrides);
      await pace();
    }
    const vector = storedVector ?? {};
    const { overrides, ...merged } = await mergeOverrides(
      { ...this.#clock.toStored(this.#options.local.set), vector: this.#vector },
      { ...rest, overrides: stored, vector },
    );
    await this.#adopt({ ...merged, pieces: overrides.map(formatOverrideJson), vector });
  }

  async #loadSnapshot(): Promise<void> {
    const text: string[] = [];
    await this.#options.snapshot?.load(
      (chunk) => text.push(chunk),
      async () => {
        const set = splitOverrides(text.join(''));
        if (set === null) throw new Error('the file does not contain overrides');
        await this.#adopt(set);
        this.#syncedText = text;
      },
    );
  }

  #buildSnapshot(): Snapshot<OverrideSnapshotHeader> | null {
    const text = this.#syncedText.length > 0 ? this.#syncedText : this.#textBeforeKeyLoss;
    if (text.length === 0) return null;
    const version = parseStoredVersion(text);
    return {
      state: text,
      header: { version },
      texts: text,
      isIncludedIn: (stored) => stored.version >= version,
    };
  }

  /** Activates new overrides over several event loop turns. Then removes the overrides that the stored set lacks. */
  async #adopt({ pieces, vector, ...rest }: StoredOverrides): Promise<void> {
    const { local, logger } = this.#options;
    await yieldToEventLoop();
    const before = local.set.overrides;
    const known = new Map<string, Override>();
    for (const override of before) known.set(formatOverrideJson(override), override);
    const stored = new Set<Override>();
    let added: readonly Override[] = [];
    let addedCount = 0;
    for (let start = 0; start < pieces.length; start += OVERRIDES_PER_TURN) {
      if (added.length > 0)
        local.follow({ ...local.set, overrides: local.set.overrides.concat(added) });
      await yieldToEventLoop();
      const slice = resolvePieces(
        pieces.slice(start, start + OVERRIDES_PER_TURN),
        known,
        this.#clock,
      );
      if (slice === null) throw this.#createInvalidTextError();
      for (const override of slice.all) stored.add(override);
      added = slice.added;
      addedCount += added.length;
    }
    await yieldToEventLoop();
    const remaining = local.set.overrides.filter((override) => stored.has(override));
    const credits = this.#clock.toLocal(rest.credits);
    local.follow({ ...rest, credits, overrides: remaining.concat(added) });
    this.#vector = joinVectors(this.#vector, vector ?? {});
    if (addedCount === 0 && stored.size === before.length) return;
    // Logged regardless of LOG_LEVEL, because an override may be why every request is rejected.
    const details = { overrides: stored.size, advice: 'weir override list' };
    logger.announce('emergency overrides were changed by another replica', details);
  }

  #createInvalidTextError(): Error {
    return new InvalidTextError(
      `${this.#options.key} does not contain valid overrides: delete this Redis key`,
    );
  }
}

async function formatText(set: OverrideSet, vector: VersionVector): Promise<StoredText> {
  const text: string[] = [];
  for (const chunk of formatOverrides(set, randomUUID(), vector)) {
    text.push(chunk);
    await yieldToEventLoop();
  }
  return text;
}

/**
 * Parses the JSON pieces, and reuses the objects in `known`. `all` lists the unexpired overrides, and `added` lists
 * those that were not in `known`. Returns null if a piece is invalid.
 */
function resolvePieces(
  pieces: readonly string[],
  known: ReadonlyMap<string, Override>,
  clock: OverrideClock,
): { readonly all: readonly Override[]; readonly added: readonly Override[] } | null {
  const now = wallNow();
  const all: Override[] = [];
  const added: Override[] = [];
  for (const piece of pieces) {
    const unchanged = clock.aheadMs === 0 ? known.get(piece) : undefined;
    const overrides = unchanged === undefined ? parseOverrides(piece) : [unchanged];
    if (overrides === null) return null;
    for (const override of clock.toLocal(overrides)) {
      if (override.untilMs <= now) continue;
      const existing = unchanged ?? known.get(formatOverrideJson(override));
      all.push(existing ?? override);
      if (existing !== undefined) continue;
      added.push(override);
      // `formatOverrideTarget` caches its result. Fill the cache now, or the next change would format all targets in
      // one event loop turn.
      formatOverrideTarget(override);
    }
  }
  return { all, added };
}
