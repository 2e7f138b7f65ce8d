/**
 * A request can supply its own limit in a descriptor. These stores remember such limits, because `weir explain` and
 * `weir counter` need the limit to find its counter. The records are in Redis if it is configured, otherwise in memory.
 */

import { hash } from 'node:crypto';
import { formatHashTag } from '../../core/hash-tag.ts';
import type { LimitOverride } from '../../core/rules/request.ts';
import { isUnit } from '../../core/rules/unit.ts';
import { findMultiplierProblem } from '../../core/rules/window.ts';
import type { DurationMs, MonotonicMs } from '../../core/time.ts';
import { RequestLimitLog, type RequestLimitStore } from '../../limiter/request-limits.ts';
import { monotonicNow, wallNow } from '../../runtime/clocks.ts';
import type { RedisSettings, Settings } from '../../settings/settings.ts';
import type { SharedRedis } from './shared-redis.ts';

/** This many records take about 20 MB. When the store is full, the least recently written record is evicted. */
const MEMORY_RECORDS_MAX = 100_000;
/** If this many writes are already waiting for Redis, further writes fail immediately. */
const PENDING_WRITES_MAX = 2000;
/** After a failure, writes pause for this long. Otherwise every request would trigger a reconnect. */
const WRITE_PAUSE_MS: DurationMs = 1000;

export function createRequestLimitLog(settings: Settings): RequestLimitLog {
  const { redis } = settings;
  const store =
    redis === null ? new MemoryRequestLimitStore() : new RedisRequestLimitStore(redis, settings);
  return new RequestLimitLog({ store, monotonicNow, wallNow });
}

/** Hashing bounds the length of the key, whatever values a client sends. */
function formatRecordKey(id: string, unit: number): string {
  return `${hash('sha256', id, 'base64url').slice(0, 22)}:${unit}`;
}

class MemoryRequestLimitStore implements RequestLimitStore {
  readonly #records = new Map<string, { limit: LimitOverride; expiresAt: MonotonicMs }>();

  async put(id: string, limit: LimitOverride, ttlMs: DurationMs): Promise<void> {
    const records = this.#records;
    const name = formatRecordKey(id, limit.unit);
    records.delete(name);
    if (records.size >= MEMORY_RECORDS_MAX) records.delete(records.keys().next().value ?? '');
    records.set(name, { limit, expiresAt: monotonicNow() + ttlMs });
  }

  async get(id: string, unit: number): Promise<LimitOverride | null> {
    const record = this.#records.get(formatRecordKey(id, unit));
    return record !== undefined && monotonicNow() < record.expiresAt ? record.limit : null;
  }

  close(): void {
    this.#records.clear();
  }
}

/**
 * Each record is a Redis string, `<requestsPerUnit> <unitMultiplier>`. All records are on the Redis node that holds the
 * overrides. The connection opens on first use.
 */
class RedisRequestLimitStore implements RequestLimitStore {
  readonly #open: () => Promise<SharedRedis>;
  #connection: Promise<SharedRedis> | null = null;
  #pendingWrites = 0;
  #pausedUntil: MonotonicMs = 0;
  #isClosed = false;

  constructor(redis: RedisSettings, settings: Settings) {
    this.#open = async () => (await import('./shared-redis.ts')).openSharedRedis(redis, settings);
  }

  /** This method is not `async`, because it would then keep `id` in memory until Redis responds. */
  put(id: string, limit: LimitOverride, ttlMs: DurationMs): Promise<void> {
    return this.#write(formatRecordKey(id, limit.unit), limit, ttlMs);
  }

  async #write(recordKey: string, limit: LimitOverride, ttlMs: DurationMs): Promise<void> {
    if (this.#pendingWrites >= PENDING_WRITES_MAX || monotonicNow() < this.#pausedUntil) {
      throw new Error('Redis is unavailable');
    }
    const { requestsPerUnit, unitMultiplier = 1 } = limit;
    this.#pendingWrites += 1;
    try {
      await this.#call('SET', recordKey, [`${requestsPerUnit} ${unitMultiplier}`, 'PX', ttlMs]);
    } catch (error) {
      this.#pausedUntil = monotonicNow() + WRITE_PAUSE_MS;
      throw error;
    } finally {
      this.#pendingWrites -= 1;
    }
  }

  async get(id: string, unit: number): Promise<LimitOverride | null> {
    const text = (await this.#call('GET', formatRecordKey(id, unit), [])) as string | null;
    if (text === null) return null;
    const [, requests, multiplier] = /^(\d+) (\d+)$/.exec(text) ?? [];
    const unitMultiplier = Number(multiplier);
    if (
      requests === undefined ||
      !isUnit(unit) ||
      findMultiplierProblem(unit, unitMultiplier) !== null
    ) {
      throw new Error('Redis holds an invalid record of a request-supplied limit');
    }
    return { requestsPerUnit: Number(requests), unit, unitMultiplier };
  }

  close(): void {
    this.#isClosed = true;
    void this.#connection?.then(({ redis }) => redis.close());
  }

  async #call(
    command: string,
    recordKey: string,
    args: readonly (string | number)[],
  ): Promise<unknown> {
    if (this.#isClosed) throw new Error('Weir is shutting down');
    const { key, redis } = await (this.#connection ??= this.#open());
    const tag = formatHashTag(key);
    return redis.call(command, [`${key}:request-limit${tag}:${recordKey}`, ...args]);
  }
}
