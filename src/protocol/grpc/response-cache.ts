/**
 * Caches responses by request bytes during overload. A typical case is a client that keeps sending after it exceeds its
 * limit. A cached response needs a tenth of the CPU time of a decision, so that client cannot starve others. The cache
 * also marks priority requests, which are never shed. In this file, "hit" means a cache hit.
 *
 * Each request hashes to one slot and replaces the entry in that slot. Long requests are not cached.
 */
import type { MonotonicMs } from '../../core/time.ts';
import type { PreparedResponse } from '../http2/frame-sender.ts';
import type { RepeatPolicy } from '../rpc-server.ts';

const SLOTS = 1024;
const REQUEST_BYTES_MAX = 512;
/** The maximum lifetime of a cached response. After it, the request gets a fresh decision. */
const RESPONSE_TTL_MS = 100;
const PRIORITY_TTL_MS = 1000;

interface CacheEntry {
  readonly request: Uint8Array;
  /** Null if the request has priority instead of a cached response. */
  readonly response: PreparedResponse | null;
  readonly expiresMs: MonotonicMs;
}

/** Counts the hits of one cached response. */
interface HitCounter {
  readonly onReused: (times: number) => void;
  /** Hits since the last flush. */
  times: number;
}

export class ResponseCache {
  readonly #slots: (CacheEntry | null)[] = new Array<CacheEntry | null>(SLOTS).fill(null);
  /** The total number of hits that `flushHits` has reported. */
  hitCount = 0;
  /** Each counter is listed at most once. */
  #unflushedCounters: HitCounter[] = [];

  /** Caches the response under a copy of the request. */
  remember(
    request: Uint8Array,
    response: PreparedResponse,
    { onReused, ttlMs }: Exclude<RepeatPolicy, 'priority'>,
    nowMs: MonotonicMs,
  ): void {
    const expiresMs = nowMs + Math.min(RESPONSE_TTL_MS, ttlMs);
    const counter = { onReused, times: 0 };
    const onSent = (): void => this.#countHit(counter);
    this.#store({ request, response: { ...response, onSent }, expiresMs });
  }

  prioritize(request: Uint8Array, nowMs: MonotonicMs): void {
    this.#store({ request, response: null, expiresMs: nowMs + PRIORITY_TTL_MS });
  }

  #store(entry: CacheEntry): void {
    const { request } = entry;
    const { length } = request;
    if (length > REQUEST_BYTES_MAX) return;
    this.#slots[computeSlot(request, 0, length)] = { ...entry, request: request.slice() };
  }

  /**
   * Looks up the request in bytes[start, end). Returns null if it has priority and undefined on a miss. A hit counts
   * only when the response is sent.
   */
  lookUp(
    bytes: Uint8Array,
    start: number,
    end: number,
    nowMs: MonotonicMs,
  ): PreparedResponse | null | undefined {
    const entry = this.#slots[computeSlot(bytes, start, end)] as CacheEntry | null;
    if (entry === null || entry.expiresMs <= nowMs) return undefined;
    const { request } = entry;
    if (request.length !== end - start) return undefined;
    for (let i = 0; i < request.length; i++) if (request[i] !== bytes[start + i]) return undefined;
    return entry.response;
  }

  #countHit(counter: HitCounter): void {
    if (counter.times === 0) this.#unflushedCounters.push(counter);
    counter.times++;
  }

  /** Reports each response's hits since the last flush. */
  flushHits(): void {
    const pending = this.#unflushedCounters;
    if (pending.length === 0) return;
    this.#unflushedCounters = [];
    for (const counter of pending) {
      const { times } = counter;
      counter.times = 0;
      this.hitCount += times;
      counter.onReused(times);
    }
  }

  clear(): void {
    this.flushHits();
    this.#slots.fill(null);
  }
}

/** The encoding of `is_negative_hits: true`, field 4 of a descriptor. */
const REFUND_FIELD_BYTES = [0x20, 1] as const;

/**
 * Returns true if the request's last descriptor is a refund (it subtracts from a counter). The request ends at `end`.
 *
 * Proxies write fields in order, so `is_negative_hits` is the descriptor's last field. Only the request's `hits_addend`
 * (tag 0x18) can follow. This function reads just the last 4 bytes, so it misses a refund if `hits_addend` exceeds 127.
 */
export function isRefund(bytes: Uint8Array, end: number): boolean {
  const [tag, value] = REFUND_FIELD_BYTES;
  if (bytes[end - 2] === tag && bytes[end - 1] === value) return true;
  return bytes[end - 2] === 0x18 && bytes[end - 4] === tag && bytes[end - 3] === value;
}

/** Hashes the length and the last 8 bytes. Requests for one rule usually differ in their last entry value. */
function computeSlot(bytes: Uint8Array, start: number, end: number): number {
  let hash = end - start;
  for (let offset = end - 1; offset >= start && offset > end - 9; offset--) {
    hash = (Math.imul(hash, 31) + (bytes[offset] as number)) | 0;
  }
  return (hash ^ (hash >>> 12)) & (SLOTS - 1);
}
