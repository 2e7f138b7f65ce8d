/**
 * The rows of open imports. Each import is one Redis hash, so any replica can continue it, and an eviction removes it
 * as a whole. The hash has no TTL, because under a `volatile-*` policy a full Redis evicts keys with a TTL. `sweep`
 * removes idle imports instead.
 */

import { randomUUID } from 'node:crypto';
import { createNotFoundError, OperationError } from '../../core/operation-error.ts';
import type { DurationMs, WallMs } from '../../core/time.ts';
import type { VersionVector } from '../../replication/version-vector.ts';
import { compressBucket } from './compression.ts';
import type { ImportRow, ImportTarget } from './customer-store.ts';
import { formatRecordName } from './record-bucket.ts';
import { type RecordSet, RecordSetBuilder } from './record-set.ts';
import type { RecordTable } from './record-table.ts';
import type { RedisCaller } from './redis-layout.ts';
import { DROP_LUA } from './redis-scripts.ts';

/** Each record takes about 85 bytes in every replica, and all are loaded at startup. */
export const CUSTOMER_LIMITS_MAX = 1_000_000;
export const IMPORTS_MAX = 4;
export const IMPORT_IDLE_MS: DurationMs = 120_000;

/** A row's field name is this prefix plus its descriptor. The metadata fields are `id`, `base` and `expiry`. */
const ROW_PREFIX = '=';
const METADATA_FIELD_COUNT = 3;
/** A row's value starts with MERGED_FLAG if `ImportRow.isMerged` is set, and otherwise with NEW_FLAG. */
export const MERGED_FLAG = '~';
const NEW_FLAG = '+';

/** In every script, KEYS has one key per possible import, and ARGV starts with the time and the import's ID. */
const SWEEP_SCRIPT = `${DROP_LUA}
local own, free
for _, key in ipairs(KEYS) do
  local expiry = redis.call('HGET', key, 'expiry')
  if expiry and tonumber(expiry) <= tonumber(ARGV[1]) then drop(key) expiry = false end
  if not expiry then free = key elseif redis.call('HGET', key, 'id') == ARGV[2] then own = key end
end
local expiry = string.format('%.0f', ARGV[1] + ${IMPORT_IDLE_MS})`;

const BEGIN_SCRIPT = `${SWEEP_SCRIPT}
if not free then return false end
return redis.call('HSET', free, 'id', ARGV[2], 'base', ARGV[3], 'expiry', expiry)`;

/** The rest of ARGV are the rows, as field-value pairs. Returns the indexes of duplicate rows. */
const ADD_SCRIPT = `${SWEEP_SCRIPT}
if not own then return false end
if redis.call('HLEN', own) + (#ARGV - 2) / 2 > ${CUSTOMER_LIMITS_MAX + METADATA_FIELD_COUNT} then return 'full' end
redis.call('HSET', own, 'expiry', expiry)
local duplicates, seen = {}, {}
for at = 3, #ARGV, 2 do
  if seen[ARGV[at]] or redis.call('HGET', own, ARGV[at]) then duplicates[#duplicates + 1] = (at - 3) / 2 end
  seen[ARGV[at]] = true
end
if #duplicates == 0 and #ARGV > 2 then redis.call('HSET', own, unpack(ARGV, 3)) end
return duplicates`;

const OPEN_SCRIPT = `${SWEEP_SCRIPT}
if not own then return false end
redis.call('HSET', own, 'expiry', expiry)
return { own, redis.call('HGET', own, 'base') }`;

const CLOSE_SCRIPT = `${SWEEP_SCRIPT}
if own then drop(own) end`;

export interface StagedImport {
  readonly domain: string;
  /** The writes that existed when the import began. */
  readonly base: VersionVector;
  /**
   * A row with the text '' removes its record. A row's `writeId` holds MERGED_FLAG or NEW_FLAG instead of a write ID.
   */
  readonly rows: RecordSet;
}

export class StagedImports {
  readonly #table: RecordTable;
  readonly #redis: RedisCaller;
  readonly #wallNow: () => WallMs;

  constructor(table: RecordTable, redis: RedisCaller, wallNow: () => WallMs) {
    this.#table = table;
    this.#redis = redis;
    this.#wallNow = wallNow;
  }

  async begin(domain: string, base: VersionVector): Promise<string> {
    const id = randomUUID();
    if ((await this.#run(BEGIN_SCRIPT, { id, domain }, [JSON.stringify(base)])) !== null) return id;
    throw new OperationError(
      'conflict',
      `too many open imports: the maximum is ${IMPORTS_MAX}. An interrupted import expires after ${IMPORT_IDLE_MS / 1000} s`,
    );
  }

  async add(target: ImportTarget, rows: readonly ImportRow[]): Promise<number[]> {
    const args = rows.flatMap(({ descriptor, text, isMerged }) => [
      ROW_PREFIX + descriptor,
      (isMerged === true ? MERGED_FLAG : NEW_FLAG) + text,
    ]);
    const reply = await this.#run(ADD_SCRIPT, target, args);
    if (reply === null) throw createClosedError();
    if (reply === 'full') throw createFullError();
    return reply as number[];
  }

  async read(target: ImportTarget, rowCount: number): Promise<StagedImport> {
    const [key, base] = await this.#open(target);
    const domain = target.domain.toWellFormed();
    const builder = new RecordSetBuilder();
    await this.#table.scan(key, (field, value) => {
      if (!field.startsWith(ROW_PREFIX)) return;
      const name = formatRecordName(domain, field.slice(1));
      builder.add({ name, text: value.slice(1), writeId: value.charAt(0) });
    });
    // Another import may have taken over the key during the scan, so check that this one is still open.
    await this.#open(target);
    const rows = await builder.build(compressBucket);
    if (rows.count === rowCount) return { domain, base: JSON.parse(base) as VersionVector, rows };
    throw new OperationError(
      'conflict',
      `nothing was changed: Redis has ${rows.count} of the import's ${rowCount} rows, probably after a failover. Import again`,
    );
  }

  async close(target: ImportTarget): Promise<void> {
    await this.#run(CLOSE_SCRIPT, target, []);
  }

  async sweep(): Promise<void> {
    await this.#run(SWEEP_SCRIPT, { id: '', domain: '' }, []);
  }

  async #open(target: ImportTarget): Promise<[key: string, base: string]> {
    const reply = await this.#run(OPEN_SCRIPT, target, []);
    if (reply === null) throw createClosedError();
    return reply as [string, string];
  }

  /** The stored ID includes the domain, so a caller cannot reach another domain's import. */
  #run(script: string, { id, domain }: ImportTarget, args: readonly string[]): Promise<unknown> {
    const keys = Array.from({ length: IMPORTS_MAX }, (_, slot) =>
      this.#table.keys.formatImport(slot),
    );
    const caller = [Math.floor(this.#wallNow()), formatRecordName(domain, id)];
    return this.#redis.call('EVAL', [script, keys.length, ...keys, ...caller, ...args]);
  }
}

export function createFullError(): OperationError {
  return new OperationError(
    'full',
    `too many customer limits: the maximum is ${CUSTOMER_LIMITS_MAX} in all domains`,
  );
}

function createClosedError(): OperationError {
  return createNotFoundError(
    'the import is not open: it has ended or expired, or Redis has lost its rows. Import again',
  );
}
