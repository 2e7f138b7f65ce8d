/**
 * Open imports. An import stays in the memory of the replica that began it, so it costs Redis nothing until its commit.
 *
 * If a load balancer sends one of its calls to another replica, that replica creates a Redis hash for the import. The
 * first replica notices the hash in its next poll, and copies the compressed rows into it. The import is then shared:
 * every replica appends to the hash, and caches it in memory. The hash has no TTL, because under a `volatile-*` policy
 * a full Redis evicts keys with a TTL. Every script removes idle hashes instead.
 */

import { randomUUID } from 'node:crypto';
import { createNotFoundError, OperationError } from '../../core/operation-error.ts';
import type { DurationMs, WallMs } from '../../core/time.ts';
import { TaskQueue } from '../replication/task-queue.ts';
import type { VersionVector } from '../replication/version-vector.ts';
import type { ImportRow, ImportTarget } from './customer-store.ts';
import type { RecordSet } from './record-set.ts';
import type { CustomerKeys, RedisCaller } from './redis-layout.ts';
import { checkRoom } from './redis-room.ts';
import { DROP_LUA } from './redis-scripts.ts';
import { CUSTOMER_LIMITS_MAX, packBatch, StagedRows } from './staged-rows.ts';

/** Applies to each replica, and to the shared imports of all replicas. */
export const IMPORTS_MAX = 4;
export const IMPORT_IDLE_MS: DurationMs = 120_000;
/** A replica waits for the rows of another replica's import for this many pauses. That covers several polls. */
const HANDOVER_PAUSES_MAX = 50;
const HANDOVER_PAUSE_MS: DurationMs = 100;
/** About the size of 1,000 compressed rows with long descriptors. */
const BATCH_BYTES = 65_536;
/** How often a batch is retried if other replicas append to the same import first. */
const APPEND_ATTEMPTS_MAX = 100;

/**
 * A hash has the fields `id`, `expiry`, `batches` (their number), one numbered field per batch, and `base` once the
 * handover is complete. In every script, KEYS has one key per possible import, and ARGV starts with the time and the
 * import's name.
 */
const SWEEP_SCRIPT = `${DROP_LUA}
local own, free
for _, key in ipairs(KEYS) do
  local expiry = redis.call('HGET', key, 'expiry')
  if expiry and tonumber(expiry) <= tonumber(ARGV[1]) then drop(key) expiry = false end
  if not expiry then free = key elseif redis.call('HGET', key, 'id') == ARGV[2] then own = key end
end
local expiry = string.format('%.0f', ARGV[1] + ${IMPORT_IDLE_MS})`;

const REQUEST_SCRIPT = `${SWEEP_SCRIPT}
if own then return 0 end
return free and redis.call('HSET', free, 'id', ARGV[2], 'expiry', expiry, 'batches', 0)`;

const EXISTS_SCRIPT = `${SWEEP_SCRIPT}
return own`;

/** Returns the base, the number of batches, and the batch numbered ARGV[3]. */
const READ_SCRIPT = `${SWEEP_SCRIPT}
if not own then return false end
redis.call('HSET', own, 'expiry', expiry)
local function read(field) return redis.call('HGET', own, field) or '' end
return { read('base'), read('batches'), read(ARGV[3]) }`;

/** Sets the field ARGV[4] to ARGV[5] if the hash has ARGV[3] batches. Returns 0 if it has not. */
const WRITE_SCRIPT = `${SWEEP_SCRIPT}
if not own then return false end
if redis.call('HGET', own, 'batches') ~= ARGV[3] then return 0 end
redis.call('HSET', own, ARGV[4], ARGV[5], 'batches', ARGV[3] + (ARGV[4] == 'base' and 0 or 1))
return 1`;

const CLOSE_SCRIPT = `${SWEEP_SCRIPT}
if own then drop(own) end`;

export interface StagedImport {
  readonly domain: string;
  /** The writes that existed when the import began. */
  readonly base: VersionVector;
  /** A row with the text '' removes its record. A row's `writeId` holds a flag instead (see staged-rows.ts). */
  readonly rows: RecordSet;
  /** The record fields that any row sets. */
  readonly fields: readonly string[];
}

interface OpenImport {
  readonly name: string;
  readonly base: VersionVector;
  readonly rows: StagedRows;
  readonly queue: TaskQueue;
  /** Null once the import is shared. The hash then holds the expiry. */
  expiryMs: WallMs | null;
}

export interface StagedImportsOptions {
  readonly keys: CustomerKeys;
  readonly redis: RedisCaller;
  readonly wallNow: () => WallMs;
  readonly pause: (ms: DurationMs) => Promise<void>;
}

export class StagedImports {
  readonly #options: StagedImportsOptions;
  /** Starts the ID of every import that this process begins. */
  readonly #idPrefix = randomUUID();
  /** By name. Holds up to IMPORTS_MAX imports of this process, and those that were shared at the last `poll`. */
  readonly #imports = new Map<string, OpenImport>();

  constructor(options: StagedImportsOptions) {
    this.#options = options;
  }

  begin(domain: string, base: VersionVector): string {
    const now = this.#options.wallNow();
    const own = [...this.#imports.values()].filter(({ expiryMs }) => (expiryMs ?? 0) > now);
    if (own.length >= IMPORTS_MAX) throw createTooManyError();
    const id = `${this.#idPrefix}.${randomUUID()}`;
    this.#remember(formatName({ id, domain }), base, now + IMPORT_IDLE_MS);
    return id;
  }

  add(target: ImportTarget, rows: readonly ImportRow[]): Promise<number[]> {
    return this.#use(target, async (open) => {
      const batch = packBatch(rows);
      for (let attempt = 0; attempt < APPEND_ATTEMPTS_MAX; attempt += 1) {
        const duplicates = await open.rows.findDuplicates(rows);
        if (duplicates === null) throw createFullError();
        if (duplicates.length > 0 || rows.length === 0) return duplicates;
        const { packed } = open.rows;
        if (open.expiryMs !== null || (await this.#append(open, packed.length, batch))) {
          packed.push(batch);
          return [];
        }
        await this.#catchUp(open);
      }
      throw new OperationError('conflict', 'other calls are adding rows to the import. Try again');
    });
  }

  read(target: ImportTarget, rowCount: number): Promise<StagedImport> {
    return this.#use(target, async ({ base, rows: staged }) => {
      const { rows, fields } = await staged.build(target.domain.toWellFormed());
      if (rows.count === rowCount) return { domain: target.domain, base, rows, fields };
      throw new OperationError(
        'conflict',
        `nothing was changed: Weir has ${rows.count} of the import's ${rowCount} rows, probably after a Redis failover. Import again`,
      );
    });
  }

  /** Does nothing if the import is no longer open. */
  async close(target: ImportTarget): Promise<void> {
    await this.#use(target, async ({ name, expiryMs }) => {
      this.#imports.delete(name);
      if (expiryMs === null) await this.#run(CLOSE_SCRIPT, name);
    }).catch((error: unknown) => {
      if (!(error instanceof OperationError && error.code === 'not-found')) throw error;
    });
  }

  /** Shares the imports that other replicas wait for, and forgets the ones that have ended. */
  async poll(): Promise<void> {
    for (const open of this.#imports.values()) {
      if (this.#forgetIfIdle(open)) continue;
      const isShared = open.expiryMs === null;
      const hasHash = (await this.#run(EXISTS_SCRIPT, open.name)) !== null;
      if (isShared && !hasHash) this.#imports.delete(open.name);
      if (isShared || !hasHash) continue;
      // The replica that waits for the rows reports a failure to its caller.
      await open.queue.run(() => this.#share(open)).catch(() => {});
    }
  }

  /** Removes the hashes of idle imports. */
  async sweep(): Promise<void> {
    await this.#run(SWEEP_SCRIPT, '');
  }

  /** Runs `task` while this process has all rows of the import. */
  async #use<T>(target: ImportTarget, task: (open: OpenImport) => Promise<T>): Promise<T> {
    const open = this.#imports.get(formatName(target)) ?? (await this.#join(target));
    return open.queue.run(async () => {
      if (!this.#imports.has(open.name) || this.#forgetIfIdle(open)) throw createClosedError();
      if (open.expiryMs === null) await this.#catchUp(open);
      else open.expiryMs = this.#options.wallNow() + IMPORT_IDLE_MS;
      return task(open);
    });
  }

  async #join(target: ImportTarget): Promise<OpenImport> {
    if (target.id.startsWith(this.#idPrefix)) throw createClosedError();
    const name = formatName(target);
    if ((await this.#run(REQUEST_SCRIPT, name)) === null) throw createTooManyError();
    for (let pauses = 0; pauses < HANDOVER_PAUSES_MAX; pauses += 1) {
      const [base] = await this.#readBatch(name, -1);
      if (base !== '') return this.#remember(name, JSON.parse(base) as VersionVector, null);
      await this.#options.pause(HANDOVER_PAUSE_MS);
    }
    // The other replica has stopped, or has found no room for the rows.
    try {
      await checkRoom(this.#options.redis, () => BATCH_BYTES);
    } finally {
      await this.#run(CLOSE_SCRIPT, name);
    }
    throw createClosedError();
  }

  async #share(open: OpenImport): Promise<void> {
    if (open.expiryMs === null || !this.#imports.has(open.name)) return;
    const { packed } = open.rows;
    for (const [number, batch] of packed.entries()) await this.#append(open, number, batch);
    const args = [packed.length, 'base', JSON.stringify(open.base)];
    if ((await this.#run(WRITE_SCRIPT, open.name, args)) === 1) open.expiryMs = null;
  }

  /** Returns false if Redis already has a batch with that number. */
  async #append({ name }: OpenImport, number: number, batch: string): Promise<boolean> {
    const text = Buffer.from(batch, 'latin1').toString('base64');
    await checkRoom(this.#options.redis, () => text.length);
    const reply = await this.#run(WRITE_SCRIPT, name, [number, number, text]);
    if (reply === null) throw createClosedError();
    return reply === 1;
  }

  async #catchUp({ name, rows: { packed } }: OpenImport): Promise<void> {
    for (;;) {
      const [, count, text] = await this.#readBatch(name, packed.length);
      if (Number(count) < packed.length) throw createClosedError();
      if (text === '') return;
      packed.push(Buffer.from(text, 'base64').toString('latin1'));
    }
  }

  async #readBatch(name: string, number: number): Promise<[string, string, string]> {
    const reply = await this.#run(READ_SCRIPT, name, [number]);
    if (reply === null) throw createClosedError();
    return reply as [base: string, count: string, batch: string];
  }

  #remember(name: string, base: VersionVector, expiryMs: WallMs | null): OpenImport {
    const created = { name, base, expiryMs, rows: new StagedRows(), queue: new TaskQueue() };
    return this.#imports.getOrInsert(name, created);
  }

  #forgetIfIdle({ name, expiryMs }: OpenImport): boolean {
    return expiryMs !== null && expiryMs <= this.#options.wallNow() && this.#imports.delete(name);
  }

  #run(script: string, name: string, args: readonly (string | number)[] = []): Promise<unknown> {
    const { keys, redis, wallNow } = this.#options;
    const slots = Array.from({ length: IMPORTS_MAX }, (_, slot) => keys.formatImport(slot));
    const caller = [Math.floor(wallNow()), name];
    return redis.call('EVAL', [script, slots.length, ...slots, ...caller, ...args]);
  }
}

/**
 * The name includes the domain, so a caller cannot reach another domain's import.
 */
function formatName({ id, domain }: ImportTarget): string {
  return JSON.stringify([domain, id]);
}

export function createFullError(): OperationError {
  return new OperationError(
    'full',
    `too many customer limits: the maximum is ${CUSTOMER_LIMITS_MAX} in all domains`,
  );
}

function createTooManyError(): OperationError {
  return new OperationError(
    'conflict',
    `too many open imports: the maximum is ${IMPORTS_MAX}. An interrupted import expires after ${IMPORT_IDLE_MS / 1000} s`,
  );
}

function createClosedError(): OperationError {
  return createNotFoundError(
    'the import is not open: it has ended or expired, or its rows were lost in a restart of Weir or Redis. Import again',
  );
}
