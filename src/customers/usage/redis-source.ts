/**
 * Lists the counters in Redis with SCAN, one primary after another, on connections that requests do not use. In a
 * cluster, Weir spreads its keys over bins (bins.ts). The keys of a bin share a hash tag, and therefore a hash slot.
 *
 * After a failover or restart, the SCAN cursor is meaningless. A slot migration can move keys to a primary that was
 * already scanned. Either would silently omit keys, so the listing fails instead.
 */
import { hash } from 'node:crypto';
import {
  createPageTokenError,
  OperationError,
  rethrowAsUnavailable,
} from '../../core/operation-error.ts';
import type { WallMs } from '../../core/time.ts';
import { BINS_DEFAULT, Bins } from '../../counters/redis/cluster/bins.ts';
import { parseClusterView } from '../../counters/redis/cluster/cluster-view.ts';
import { KEY_CHARACTERS_MAX, shortenKey } from '../../counters/redis/counter-key.ts';
import {
  getErrorReply,
  type RedisCommandError,
  RedisCommands,
} from '../../counters/redis/redis-commands.ts';
import { resolveRedisOptions } from '../../counters/redis/redis-options.ts';
import { type SharedCommands, shareCommands } from '../../counters/redis/shared-commands.ts';
import { wallNow } from '../../runtime/clocks.ts';
import type { RedisSettings } from '../../settings/settings.ts';
import { resolveRedisForKey } from '../../telemetry/events/event-redis.ts';
import {
  type CounterAddress,
  type CounterSource,
  type KeyFilter,
  PAGE_KEYS,
  type ScannedKey,
  type ScanPage,
} from './counter-source.ts';
import { buildKeyPattern, escapeGlob } from './key-pattern.ts';

/** The keys that one SCAN examines. That occupies Redis for well under 1 ms. */
const SCAN_COUNT = 250;
/** A page ends after this many SCANs even if it is empty, so that it finishes long before its caller's timeout. */
const SCANS_PER_PAGE_MAX = 100;
const CONNECT_MS_MAX = 2000;
/** Connections are closed after this time without a call. It is longer than any call. */
const IDLE_MS = 60_000;

/** A cursor holds the hash of the Layout, the primary's index in it, the primary's run ID and its SCAN cursor. */
const CURSOR = /^(\w+):(\d{1,4}):(\w*):(\d{1,100})$/;

/** The bins of each primary. Primaries are ordered by their first bin, so a failover does not change the layout. */
type Layout = readonly (readonly number[])[];

export class RedisSource implements CounterSource {
  readonly #settings: RedisSettings;
  readonly #keyPrefix: string;
  /** Null outside a cluster, where all keys count as bin 0. */
  readonly #bins: Bins | null;
  /** Keyed by the first bin of each primary. */
  readonly #connections = new Map<number, SharedCommands>();
  #layout: Layout = [[0]];
  #idleTimer: NodeJS.Timeout | undefined;

  constructor(settings: RedisSettings, keyPrefix: string) {
    this.#settings = settings;
    this.#keyPrefix = keyPrefix;
    this.#bins = settings.target.kind === 'cluster' ? new Bins(BINS_DEFAULT, keyPrefix) : null;
  }

  /** Like the counters, this follows the replica's clock if Redis forbids TIME. */
  async now(): Promise<WallMs> {
    try {
      const [seconds, micros] = (await this.#call(0, 'TIME', [])) as [string, string];
      return Number(seconds) * 1000 + Math.floor(Number(micros) / 1000);
    } catch (error) {
      throwIfTimeout(error);
      await this.#throwIfProxy();
      const reply = getErrorReply((error as Error).cause);
      if (/^(?:NOPERM|ERR) /.test(reply)) return wallNow();
      throw error;
    }
  }

  async prepare(): Promise<void> {
    if (this.#bins === null) await this.#throwIfProxy();
    else this.#layout = await this.#readLayout(this.#bins);
  }

  async scan(prefixes: readonly string[], cursor: string, filter?: KeyFilter): Promise<ScanPage> {
    if (this.#bins !== null || cursor === '') await this.prepare();
    const layout = this.#layout;
    const layoutHash = hash('sha256', JSON.stringify(layout)).slice(0, 16);
    const position = CURSOR.exec(cursor || `${layoutHash}:0::0`);
    if (position === null) throw createPageTokenError();
    const [, expectedHash, indexText, expectedRunId, startCursor = ''] = position;
    const index = Number(indexText);
    const bins = layout[index];
    if (expectedHash !== layoutHash || bins === undefined) throw createReshardingError();
    const [firstBin = 0] = bins;
    const match = ['MATCH', this.#buildPattern(prefixes, filter?.infix), 'COUNT', SCAN_COUNT];
    const keys: ScannedKey[] = [];
    const runId = startCursor === '0' ? await this.#readRunId(firstBin) : expectedRunId;
    let [next, scans] = [startCursor, 0];
    do {
      // SCAN is not wrapped in a script. A serverless endpoint runs a script on one shard, but SCAN on all of them.
      const reply = (await this.#call(firstBin, 'SCAN', [next, ...match])) as [string, string[]];
      for (const found of reply[1].map((key) => this.#toScannedKey(key)))
        if (filter?.accepts(found.key) !== false) keys.push(found);
      [next, scans] = [reply[0], scans + 1];
    } while (next !== '0' && scans < SCANS_PER_PAGE_MAX && keys.length < PAGE_KEYS);
    if ((await this.#readRunId(firstBin)) !== runId)
      throw createRetryError('Redis restarted or failed over');
    if (next !== '0') return { keys, cursor: `${layoutHash}:${index}:${runId}:${next}` };
    await this.#throwIfMigrating(bins);
    return { keys, cursor: index + 1 < layout.length ? `${layoutHash}:${index + 1}::0` : '' };
  }

  /** The run ID changes with a restart or failover. It is '' if the server has none. */
  async #readRunId(firstBin: number): Promise<string> {
    const info = (await this.#call(firstBin, 'INFO', ['server'])) as string;
    return /^run_id:(\w+)/m.exec(info)?.[1] ?? '';
  }

  /** Sends one MGET for each bin, because a command cannot span the slots of a cluster. */
  async read(counters: readonly CounterAddress[]): Promise<number[]> {
    const batches = new Map<number, { indexes: number[]; keys: string[] }>();
    for (const [index, { scope, suffix, isShortened }] of counters.entries()) {
      const key = scope + suffix;
      const bin = this.#bins?.getBin({ key }) ?? 0;
      const batch = batches.getOrInsertComputed(bin, () => ({ indexes: [], keys: [] }));
      batch.indexes.push(index);
      const storedKey = isShortened ? key : shortenKey(key);
      batch.keys.push(this.#toRedisKey(bin, storedKey.slice(this.#keyPrefix.length)));
    }
    const counts = counters.map(() => 0);
    const reads = [...batches].map(async ([bin, { indexes, keys }]) => {
      const [firstBin = 0] = this.#layout.find((bins) => bins.includes(bin)) ?? [];
      const values = (await this.#call(firstBin, 'MGET', keys)) as (string | null)[];
      for (const [at, index] of indexes.entries())
        counts[index] = parseCount(values[at] ?? '0', keys[at]);
    });
    await Promise.all(reads);
    return counts;
  }

  close(): void {
    clearTimeout(this.#idleTimer);
    for (const connection of this.#connections.values()) connection.close();
    this.#connections.clear();
  }

  #buildPattern(prefixes: readonly string[], infix = ''): string {
    const names = prefixes.map((prefix) => prefix.slice(this.#keyPrefix.length));
    const start = `${escapeGlob(this.#keyPrefix)}${this.#bins === null ? '' : '{b*}'}${buildKeyPattern(names)}`;
    return infix === '' ? start : `${start}${escapeGlob(infix)}*`;
  }

  #toRedisKey(bin: number, name: string): string {
    return this.#keyPrefix + (this.#bins?.routes[bin]?.tag ?? '') + name;
  }

  #toScannedKey(redisKey: string): ScannedKey {
    const prefix = this.#keyPrefix;
    const key =
      this.#bins === null
        ? redisKey
        : prefix + redisKey.slice(redisKey.indexOf('}', prefix.length) + 1);
    return { key, isShortened: key.length > KEY_CHARACTERS_MAX };
  }

  async #readLayout({ slots }: Bins): Promise<Layout> {
    const reply = await this.#call(0, 'CLUSTER', ['SLOTS']);
    // The address of the queried node can be a placeholder, because addresses are only compared here.
    const { ranges } = parseClusterView('', reply, { host: '', port: 0 });
    const binsByPrimary = new Map<string, number[]>();
    for (const [bin, slot] of slots.entries()) {
      const owner = ranges.find(({ first, last }) => first <= slot && slot <= last)?.primary;
      if (owner === undefined) {
        throw new OperationError('unavailable', `slot ${slot} of the Redis Cluster has no primary`);
      }
      const address = `${owner.host} ${owner.port}`;
      binsByPrimary.getOrInsertComputed(address, () => []).push(bin);
    }
    return [...binsByPrimary.values()];
  }

  /** Throws if a slot is migrating away from the primary. During a migration, a GET of a missing key returns ASK. */
  async #throwIfMigrating(bins: readonly number[]): Promise<void> {
    if (this.#bins === null) return;
    const probe = (bin: number) =>
      this.#call(bins[0] as number, 'GET', [this.#toRedisKey(bin, 'weir:bin')]);
    await Promise.all(bins.map(probe));
  }

  /**
   * Throws if the Redis address is a proxy, which might scan only one of its servers. As in endpoint.ts, two test
   * scripts detect a proxy: one has no keys, and one has keys in two slots. A proxy fails one of them but answers PING.
   */
  async #throwIfProxy(): Promise<void> {
    if (this.#bins !== null) return;
    const keys = ['weir:a', 'weir:b'].map((name) => this.#keyPrefix + name);
    try {
      await this.#call(0, 'EVAL', ['return 1', 0]);
      await this.#call(0, 'EVAL', ['return 1', 2, ...keys]);
    } catch (error) {
      throwIfTimeout(error);
      const reply = getErrorReply((error as Error).cause);
      if (/^(?!ERR |CROSSSLOT )[A-Z]+ /.test(reply)) throw error;
      if (reply === '') await this.#call(0, 'PING', []);
      throw new OperationError(
        'unsupported',
        `cannot list keys: the Redis address is a proxy or does not support scripts (${(error as Error).message})`,
      );
    }
  }

  async #call(
    firstBin: number,
    command: string,
    args: readonly (string | number)[],
  ): Promise<unknown> {
    clearTimeout(this.#idleTimer);
    this.#idleTimer = setTimeout(() => this.close(), IDLE_MS).unref();
    try {
      return await this.#getConnection(firstBin).call(command, args);
    } catch (error) {
      const reply = getErrorReply(error);
      const hasMoved =
        (error as RedisCommandError).hasMoved || /^(?:MOVED|ASK|TRYAGAIN) /.test(reply);
      if (this.#bins !== null && hasMoved) throw createReshardingError();
      if (!/^NOPERM |^ERR .*(?:ACL|can't run this command)/.test(reply))
        return rethrowAsUnavailable(error);
      const text = `cannot list keys: Weir's Redis user needs +scan +mget +eval +info (${reply})`;
      throw new OperationError('unsupported', text, { cause: error });
    }
  }

  #getConnection(firstBin: number): SharedCommands {
    let connection = this.#connections.get(firstBin);
    if (connection === undefined) {
      const target = resolveRedisForKey(this.#settings, this.#toRedisKey(firstBin, ''));
      const timeouts = { startMaxMs: CONNECT_MS_MAX, connectTimeoutMs: CONNECT_MS_MAX };
      // The shared connection follows a failover. In a cluster, it would also follow redirections, which a scan must not.
      connection =
        this.#bins === null
          ? shareCommands(this.#settings, target)
          : new RedisCommands(resolveRedisOptions({ ...target, ...timeouts }));
      this.#connections.set(firstBin, connection);
    }
    return connection;
  }
}

/** Another command to a hanging Redis would outlast the CLI's timeout, and the CLI would blame the admin API. */
function throwIfTimeout(error: unknown): void {
  if (((error as Error).cause as RedisCommandError | undefined)?.isTimeout) throw error;
}

function parseCount(value: string, key = ''): number {
  if (/^-?\d+$/.test(value)) return Math.max(0, Number(value));
  throw new OperationError(
    'unavailable',
    `the Redis key '${key}' does not hold a count: delete it`,
  );
}

function createRetryError(cause: string): OperationError {
  return new OperationError('conflict', `${cause} during the listing: start it again`);
}

function createReshardingError(): OperationError {
  return createRetryError('slots of the Redis Cluster moved');
}
