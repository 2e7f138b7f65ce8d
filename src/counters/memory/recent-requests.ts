/**
 * Remembers the readings of requests with an ID, so that a retry gets the same readings and charges nothing.
 *
 * Requests are kept in two maps (generations). When the current one is full or IDEMPOTENCY_MS old, it replaces the
 * previous one. Keys are hashed, because clients control their length.
 */
import { hash } from 'node:crypto';
import type { WallMs } from '../../core/time.ts';
import { type Charge, IDEMPOTENCY_MS } from '../../limiter/counter-store.ts';

/** The capacity of one generation, about 20 MB. Each request counts as one extra reading. */
const READINGS_MAX = 100_000;

interface RecentRequest {
  readonly chargedAt: WallMs;
  readonly readings: readonly Pick<Charge, 'before' | 'after' | 'appliedHits' | 'slot'>[];
}

export class RecentRequests {
  #current = new Map<string, RecentRequest>();
  #previous = new Map<string, RecentRequest>();
  /** The readings in the current generation, plus one per request. */
  #readingCount = 0;
  #rotatedAt: WallMs = 0;

  /** Writes the remembered readings into `charges`. Returns false for a new request. */
  recall(requestKey: string, charges: readonly Charge[], now: WallMs): boolean {
    this.#rotate(now);
    const key = hashRequestKey(requestKey);
    const request = this.#current.get(key) ?? this.#previous.get(key);
    if (request === undefined) return false;
    for (const [index, charge] of charges.entries()) {
      const { slot = 0, ...counts } = request.readings[index] as RecentRequest['readings'][number];
      Object.assign(charge, counts);
      if (slot !== 0) charge.slot = slot;
    }
    return true;
  }

  remember(requestKey: string, charges: readonly Charge[], now: WallMs): void {
    const readings = charges.map(({ before, after, appliedHits, slot = 0 }) => ({
      before,
      after,
      appliedHits,
      slot,
    }));
    this.#current.set(hashRequestKey(requestKey), { chargedAt: now, readings });
    this.#readingCount += 1 + readings.length;
  }

  /** Removes the request, and returns when it was charged, or null if it is unknown. */
  forget(requestKey: string): WallMs | null {
    const key = hashRequestKey(requestKey);
    const request = this.#current.get(key) ?? this.#previous.get(key);
    this.#current.delete(key);
    this.#previous.delete(key);
    return request?.chargedAt ?? null;
  }

  clear(): void {
    this.#current = new Map();
    this.#previous = new Map();
    this.#readingCount = 0;
  }

  #rotate(now: WallMs): void {
    const age = Math.abs(now - this.#rotatedAt);
    if (age < IDEMPOTENCY_MS && this.#readingCount < READINGS_MAX) return;
    this.#previous = age < 2 * IDEMPOTENCY_MS ? this.#current : new Map();
    this.#current = new Map();
    this.#readingCount = 0;
    this.#rotatedAt = now;
  }
}

function hashRequestKey(requestKey: string): string {
  return hash('sha256', requestKey, 'base64');
}
