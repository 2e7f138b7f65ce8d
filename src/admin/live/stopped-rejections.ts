/**
 * Lets rejections outlast a rollout. A stopping replica adds its most important rows to a Redis stream, and a search treats
 * each entry as that replica's answer. No replica copies an entry into its own table, so none is ever stored twice.
 *
 * Each call is a script on one key, so it also works behind a proxy.
 */
import { getErrorMessage } from '../../core/error-text.ts';
import { formatHashTag } from '../../core/hash-tag.ts';
import type { DurationMs, WallMs } from '../../core/time.ts';
import type { RedisCaller } from '../../customers/store/redis-layout.ts';
import { awaitWithin } from '../../runtime/waits.ts';
import {
  KEPT_ROWS_MAX,
  type KeptRejections,
  type KeptRow,
  keepFirstRows,
  selectKeptRow,
} from '../replica/kept-rejections.ts';
import {
  type RejectionQuery,
  type RejectionRow,
  type StoredEntry,
  selectsDomain,
} from '../replica/rejections.ts';
import type { Fleet } from './fleet.ts';

const RETENTION_MS: DurationMs = 86_400_000;
const ENTRIES_MAX = 32;
const ENTRY_BYTES_MAX = 65_536;
/** Redis evicts counters before this key, so the stream takes about 2% of a small maxmemory at most. */
const MAXMEMORY_BYTES_PER_ENTRY = 50 * ENTRY_BYTES_MAX;
/** Parsing this many entries takes about 2 ms. */
const PAGE_SIZE = 4;
const SAVE_WAIT_MS: DurationMs = 200;
const READ_WAIT_MS: DurationMs = 1000;

/** ARGV: the entry. Returns 0, and writes nothing, if the entry could make Redis evict a counter. */
const SAVE_SCRIPT = `local info = redis.pcall('INFO', 'memory')
if type(info) ~= 'string' then info = '' end
local maxmemory = tonumber(string.match(info, 'maxmemory:([1-9]%d*)')) or math.huge
local used = tonumber(string.match(info, 'used_memory:(%d+)')) or 0
if used + 2 * #ARGV[1] > maxmemory then return 0 end
local others = math.min(${ENTRIES_MAX}, math.ceil(maxmemory / ${MAXMEMORY_BYTES_PER_ENTRY})) - 1
local trimmed = redis.call('XTRIM', KEYS[1], 'MAXLEN', others)
local id = redis.call('XADD', KEYS[1], '*', 'rejections', ARGV[1], 'trimmed', trimmed)
redis.call('EXPIRE', KEYS[1], ${RETENTION_MS / 1000})
redis.call('XTRIM', KEYS[1], 'MINID', string.format('%.0f', string.match(id, '%d+') - ${RETENTION_MS}))
return 1`;
/** ARGV: where the page starts. Returns the oldest ID, and then the ID and the two values of each entry. */
const READ_SCRIPT = `local oldest = redis.call('XRANGE', KEYS[1], '-', '+', 'COUNT', 1)[1]
local reply = { oldest and oldest[1] or '' }
for _, entry in ipairs(redis.call('XRANGE', KEYS[1], ARGV[1], '+', 'COUNT', ${PAGE_SIZE})) do
  local text = entry[2][2]
  table.insert(reply, entry[1])
  table.insert(reply, #text <= ${2 * ENTRY_BYTES_MAX} and text or '')
  table.insert(reply, entry[2][4] or '')
end
return reply`;

/** Later releases read this JSON, so never rename or remove a field. */
interface StoppedReplica extends KeptRejections {
  readonly id: string;
  /** See fleet.ts. */
  readonly signature: string;
  /** The values are hashed with VALUE_HASH_KEY_FILE. */
  readonly isHashed: boolean;
}

interface Entry {
  readonly id: string;
  readonly atMs: WallMs;
  /** Older entries were removed to make room for this one. */
  readonly hasTrimmed: boolean;
  /** Null if the entry is damaged. */
  readonly replica: StoppedReplica | null;
}

export interface StoppedAnswers {
  /** By replica ID, the selected rows of each stopped replica that had rejections in the query's domains. */
  readonly rows: ReadonlyMap<string, readonly RejectionRow[]>;
  /** The time of the latest rejection that may not have been kept, or 0. */
  readonly droppedMs: WallMs;
  /** The time of the latest rejection whose request may have had the client in another descriptor, or 0. */
  readonly sharedMs: WallMs;
}

export interface StoppedRejectionsOptions {
  /** The Redis key that stores the overrides. The stream's key is derived from it. */
  readonly key: string;
  readonly redis: RedisCaller;
  /** This replica's ID. */
  readonly id: string;
  readonly fleet: Pick<Fleet, 'signature' | 'includes'>;
  readonly isHashed: boolean;
  readonly wallNow: () => WallMs;
}

export class StoppedRejections {
  readonly #options: StoppedRejectionsOptions;
  readonly #key: string;
  /** Oldest first. */
  #entries: readonly Entry[] = [];
  #reading: Promise<string | null> | null = null;

  constructor(options: StoppedRejectionsOptions) {
    this.#options = options;
    this.#key = `${options.key}:rejections${formatHashTag(options.key)}`;
  }

  /** Tries once, because a repeated write could be stored twice. Resolves with the cause of a failure, or null. */
  async save(kept: KeptRejections, redis: RedisCaller): Promise<string | null> {
    if (kept.rows.length === 0) return null;
    const { id, fleet, isHashed } = this.#options;
    const text = encode({ id, signature: fleet.signature, isHashed, ...kept });
    const saved = redis.call('EVAL', [SAVE_SCRIPT, 1, this.#key, text]);
    const outcome = saved.then((reply) => (reply === 1 ? null : 'Redis is full'), getErrorMessage);
    const error = await awaitWithin(outcome, SAVE_WAIT_MS);
    return error === undefined ? 'Redis timed out' : error;
  }

  /** Reads the entries that this replica has not seen yet. Resolves with the cause of a failure, or null. */
  async refresh(): Promise<string | null> {
    this.#reading ??= this.#readNewEntries()
      .then(() => null, getErrorMessage)
      .finally(() => {
        this.#reading = null;
      });
    const error = await awaitWithin(this.#reading, READ_WAIT_MS);
    return error === undefined ? 'Redis timed out' : error;
  }

  /** Leaves out the replicas in `answered`, which have stored their rows after they answered the same query. */
  find(query: RejectionQuery, answered: ReadonlySet<string>): StoppedAnswers {
    const { id, fleet, isHashed, wallNow } = this.#options;
    const expiredMs = wallNow() - RETENTION_MS;
    const rows = new Map<string, RejectionRow[]>();
    const isTrimmed = this.#entries.some(({ hasTrimmed }) => hasTrimmed);
    let droppedMs = isTrimmed ? (this.#entries[0]?.atMs ?? 0) : 0;
    let sharedMs = 0;
    for (const { replica, atMs } of this.#entries) {
      if (replica && (replica.id === id || answered.has(replica.id))) continue;
      if (replica && !fleet.includes(replica.signature)) continue;
      const isUsable = replica?.isHashed === isHashed;
      droppedMs = Math.max(droppedMs, isUsable ? replica.droppedMs : atMs);
      if (!isUsable) continue;
      const own = replica.rows.filter(
        ({ domain, lastMs }) => lastMs > expiredMs && selectsDomain(query, domain),
      );
      for (const { hasOthers, isShadow, lastMs } of own)
        if (hasOthers && !isShadow) sharedMs = Math.max(sharedMs, lastMs);
      const selected = own.flatMap((row) => selectKeptRow(row, query) ?? []);
      if (own.length > 0) rows.set(replica.id, selected);
    }
    return { rows, droppedMs: droppedMs > expiredMs ? droppedMs : 0, sharedMs };
  }

  async #readNewEntries(): Promise<void> {
    for (let page = 0; page <= ENTRIES_MAX / PAGE_SIZE; page += 1) {
      const last = this.#entries.at(-1);
      const args = [READ_SCRIPT, 1, this.#key, last ? `(${last.id}` : '-'];
      const [oldestId, ...values] = (await this.#options.redis.call('EVAL', args)) as string[];
      const all = [...this.#entries];
      for (let at = 0; at < values.length; at += 3) all.push(toEntry(values.slice(at, at + 3)));
      // Forgetting what Redis has dropped gives every replica the same answer.
      const first = all.findIndex((entry) => entry.id === oldestId);
      this.#entries = first < 0 ? [] : all.slice(first).slice(-ENTRIES_MAX);
      if (values.length < 3 * PAGE_SIZE && (first >= 0 || oldestId === '')) return;
    }
  }
}

/** Long names and values leave room for fewer rows. */
function encode(replica: StoppedReplica): string {
  let bytes = Buffer.byteLength(JSON.stringify({ ...replica, rows: [], droppedMs: Date.now() }));
  const excess = replica.rows.findIndex((row) => {
    bytes += Buffer.byteLength(JSON.stringify(row)) + 1;
    return bytes > ENTRY_BYTES_MAX;
  });
  return JSON.stringify({ ...replica, ...(excess >= 0 && keepFirstRows(replica, excess)) });
}

function toEntry([id = '', text = '', trimmed = '']: readonly string[]): Entry {
  const atMs = Number.parseInt(id, 10);
  return { id, atMs, hasTrimmed: Number(trimmed) > 0, replica: parseReplica(text) };
}

function parseReplica(text: string): StoppedReplica | null {
  try {
    const replica = JSON.parse(text) as StoppedReplica;
    const { id, signature, droppedMs, rows } = replica;
    const isValid = [id, signature].every(isText) && isTime(droppedMs) && rows.every(isRow);
    return isValid && rows.length <= 2 * KEPT_ROWS_MAX ? replica : null;
  } catch {
    return null;
  }
}

function isRow(row: KeptRow): boolean {
  const { domain, rule, name, displayName, allows, cause, requests, entries, customer } = row;
  return (
    [domain, rule, name, displayName, allows, cause].every(isText) &&
    [row.firstMs, row.lastMs].every(isTime) &&
    typeof row.isShadow === 'boolean' &&
    Number.isSafeInteger(requests) &&
    requests > 0 &&
    entries.every(isEntry) &&
    (customer === undefined || isEntry(customer))
  );
}

function isEntry({ key, value, checksum = 0 }: StoredEntry): boolean {
  return isText(key) && isText(value) && Number.isInteger(checksum);
}

function isText(value: unknown): boolean {
  return typeof value === 'string';
}

/** A protobuf timestamp ends with the year 9999. */
function isTime(value: unknown): boolean {
  return typeof value === 'number' && value >= 0 && value < Date.UTC(9999, 0);
}
