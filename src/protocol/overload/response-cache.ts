/**
 * Caches responses by request bytes during overload. A typical case is a client that keeps sending after it exceeds its
 * limit. A cached response needs a tenth of the CPU time of a decision, so that client cannot starve others. The cache
 * also marks priority requests, which are never shed. In this file, "hit" means a cache hit.
 *
 * Each request hashes to one slot and replaces the entry in that slot. Long requests are not cached.
 */
import { CallMode } from '../../core/rules/request.ts';
import type { MonotonicMs } from '../../core/time.ts';
import type { PreparedResponse } from '../http2/frame-sender.ts';
import { REQUEST_QUOTA_MODE } from '../rls/decode-request.ts';
import type { RepeatPolicy } from '../rpc-server.ts';

const SLOTS = 1024;
const REQUEST_BYTES_MAX = 512;
/** The maximum lifetime of a cached response. After it, the request gets a fresh decision. */
const RESPONSE_TTL_MS = 100;
const PRIORITY_TTL_MS = 1000;

interface CacheEntry {
  readonly request: Uint8Array;
  readonly response: PreparedResponse | 'priority';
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
    this.#store({ request, response: 'priority', expiresMs: nowMs + PRIORITY_TTL_MS });
  }

  #store(entry: CacheEntry): void {
    const { request } = entry;
    const { length } = request;
    if (length > REQUEST_BYTES_MAX) return;
    this.#slots[computeSlot(request, 0, length)] = { ...entry, request: new Uint8Array(request) };
  }

  /** Looks up the request in bytes[start, end). A hit counts only when the response is sent. */
  lookUp(
    bytes: Uint8Array,
    start: number,
    end: number,
    nowMs: MonotonicMs,
  ): CacheEntry['response'] | null {
    const entry = this.#slots[computeSlot(bytes, start, end)] as CacheEntry | null;
    if (entry === null || entry.expiresMs <= nowMs) return null;
    const { request } = entry;
    if (request.length !== end - start) return null;
    for (let i = 0; i < request.length; i++) if (request[i] !== bytes[start + i]) return null;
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

/**
 * Returns a copy of a CHECK, so that its response can still be cached once Redis has replied. The over-limit cache
 * rejects other floods without Redis, but a CHECK never writes to that cache. Returns null for other requests.
 */
export function copyCheckRequest(request: Uint8Array): Uint8Array | null {
  const { length } = request;
  const isCheck = readTrailingMode(request, length) === CallMode.CHECK;
  return isCheck && length <= REQUEST_BYTES_MAX ? new Uint8Array(request) : null;
}

/** Encoders write the call mode last. Other bytes can look like a mode, so no response may depend on the result. */
function readTrailingMode(bytes: Uint8Array, end: number): number {
  const mode = bytes[end - 1] as number;
  return bytes[end - 2] === REQUEST_QUOTA_MODE && mode <= CallMode.CONSUME
    ? mode
    : CallMode.DEFAULT;
}

/**
 * Hashes the length and the last 8 bytes before the call mode. Requests for one rule usually differ in their last entry
 * value.
 */
function computeSlot(bytes: Uint8Array, start: number, requestEnd: number): number {
  const end =
    readTrailingMode(bytes, requestEnd) === CallMode.DEFAULT ? requestEnd : requestEnd - 2;
  let hash = end - start;
  for (let offset = end - 1; offset >= start && offset > end - 9; offset--) {
    hash = (Math.imul(hash, 31) + (bytes[offset] as number)) | 0;
  }
  return (hash ^ (hash >>> 12)) & (SLOTS - 1);
}
