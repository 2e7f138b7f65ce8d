/**
 * Emits events for counters that are over their limit. The first rejection emits an event immediately. After that, each
 * `intervalMs` with rejections emits one summary. A counter with no rejections for an interval is forgotten.
 *
 * The number of tracked keys, their total length and the event rate are capped. Events above the rate cap are dropped,
 * and the next event reports how many.
 */
import type { Limit } from '../rules/limit.ts';
import type { DurationMs, MonotonicMs } from '../time.ts';
import { type Details, type NewEvent } from './event.ts';
import { truncateWellFormed } from './event-codec.ts';

export interface AbuseMonitorOptions {
  readonly intervalMs: DurationMs;
  readonly keysMax: number;
  /** The total length of all tracked keys, in UTF-16 code units. */
  readonly charactersMax: number;
  readonly perSecondMax: number;
}

export const ABUSE_MONITOR_DEFAULTS: AbuseMonitorOptions = {
  // Events only show the trend, so one per minute is enough. The metrics have finer resolution.
  intervalMs: 60_000,
  // This many keys use about 1 MiB, and sweeping them takes 0.5 ms per minute.
  keysMax: 4096,
  charactersMax: 1024 * 1024,
  // With this cap, 100 replicas under attack write 500 events/s.
  perSecondMax: 5,
};

/** Keys contain request values of any length, so events truncate them. */
const KEY_LENGTH_MAX = 200;
const SECOND_MS = 1000;

/** A counter that is over its limit. */
export interface OverLimit {
  readonly key: string;
  readonly hits: number;
  /**
   * The number of rejected requests. It is 0 for a payment (a cost charged after the response), or if the request was
   * already reported for this counter.
   */
  readonly requests: number;
  readonly limit: Pick<Limit, 'capacity'>;
  readonly rule: { readonly path: string } | null;
}

interface TrackedKey {
  readonly domain: string;
  readonly rule: string;
  limit: number;
  /** Hits and requests rejected since the last event. */
  hits: number;
  requests: number;
  since: MonotonicMs;
  /** When the current interval ends. */
  dueAt: MonotonicMs;
}

export class AbuseMonitor {
  readonly #options: AbuseMonitorOptions;
  readonly #emit: (event: NewEvent) => void;
  /** Ordered by `dueAt`. */
  readonly #tracked = new Map<string, TrackedKey>();
  #trackedCharacters = 0;
  #secondStart = -Infinity;
  #emittedInSecond = 0;
  #droppedSinceLastEvent = 0;
  /**
   * Totals since startup: events dropped by the rate cap, and rejections ignored because too many keys were tracked.
   */
  readonly suppressed = { rate: 0, keys: 0 };

  /** `emit` must not throw. */
  constructor(
    emit: (event: NewEvent) => void,
    options: AbuseMonitorOptions = ABUSE_MONITOR_DEFAULTS,
  ) {
    this.#emit = emit;
    this.#options = options;
  }

  get trackedCount(): number {
    return this.#tracked.size;
  }

  /** Runs for every rejection, so a tracked key costs only one lookup and two additions. */
  recordOverLimit(
    domain: string,
    { key, hits, requests, limit, rule }: OverLimit,
    now: MonotonicMs,
  ): void {
    const { capacity } = limit;
    const known = this.#tracked.get(key);
    if (known !== undefined) {
      known.hits += hits;
      known.requests += requests;
      known.limit = capacity;
      return;
    }
    // A payment (a cost charged after the response) rejects no request, so it does not start tracking a key.
    if (requests === 0) return;
    const { keysMax, charactersMax, intervalMs } = this.#options;
    const characters = this.#trackedCharacters + key.length;
    if (this.#tracked.size >= keysMax || characters > charactersMax) {
      this.suppressed.keys += 1;
      return;
    }
    const dueAt = now + intervalMs;
    const path = rule?.path ?? '';
    const tracked = { domain, rule: path, limit: capacity, hits, requests, since: now, dueAt };
    this.#tracked.set(key, tracked);
    this.#trackedCharacters = characters;
    this.#emitOverLimit(key, tracked, now);
  }

  /**
   * Reports a counter that is near its limit. `perSecondMax` does not apply, because a dropped event is not retried.
   */
  recordNearLimit(
    domain: string,
    { key, limit, rule }: Omit<OverLimit, 'hits' | 'requests'>,
    reading: Details,
  ): void {
    const details = { limit: limit.capacity, ...reading };
    this.#report('near-limit', { domain, rule: rule?.path ?? '', key }, details);
  }

  /**
   * Reports the start of a lockout. An attack from many addresses starts many lockouts, so `perSecondMax`
   * applies.
   */
  recordLockout(
    domain: string,
    { key, limit, rule }: Omit<OverLimit, 'hits' | 'requests'>,
    lockout: { readonly ms: DurationMs; readonly shadow: boolean },
    now: MonotonicMs,
  ): void {
    if (!this.#tryReserveEvent(now)) return;
    const details = { limit: limit.capacity, ...lockout };
    this.#report('blocked', { domain, rule: rule?.path ?? '', key }, details);
  }

  /** Emits the summaries of intervals that have ended. Call it once per second. */
  sweep(now: MonotonicMs): void {
    for (const [key, tracked] of this.#tracked) {
      if (tracked.dueAt > now) return;
      this.#tracked.delete(key);
      if (tracked.requests === 0) {
        this.#trackedCharacters -= key.length;
        continue;
      }
      tracked.dueAt = now + this.#options.intervalMs;
      this.#tracked.set(key, tracked);
      this.#emitOverLimit(key, tracked, now);
    }
  }

  /** Returns false if `perSecondMax` is reached. */
  #tryReserveEvent(now: MonotonicMs): boolean {
    if (now - this.#secondStart >= SECOND_MS) {
      this.#secondStart = now;
      this.#emittedInSecond = 0;
    }
    if (this.#emittedInSecond >= this.#options.perSecondMax) {
      this.suppressed.rate += 1;
      this.#droppedSinceLastEvent += 1;
      return false;
    }
    this.#emittedInSecond += 1;
    return true;
  }

  /** If `perSecondMax` drops the event, its totals carry over to the counter's next event. */
  #emitOverLimit(key: string, tracked: TrackedKey, now: MonotonicMs): void {
    if (!this.#tryReserveEvent(now)) return;
    const { domain, rule, limit, hits, requests, since } = tracked;
    const ms = Math.round(now - since);
    this.#report('over-limit', { domain, rule, key }, { limit, hits, requests, ms });
    tracked.hits = 0;
    tracked.requests = 0;
    tracked.since = now;
  }

  #report(
    name: 'near-limit' | 'blocked' | 'over-limit',
    counter: Readonly<Record<'domain' | 'rule' | 'key', string>>,
    details: Details,
  ): void {
    const key = truncateWellFormed(counter.key, KEY_LENGTH_MAX);
    const leftOut = this.#droppedSinceLastEvent;
    this.#emit({ kind: 'abuse', name, details: { ...counter, key, ...details, leftOut } });
    this.#droppedSinceLastEvent = 0;
  }
}
