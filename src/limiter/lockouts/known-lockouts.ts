/**
 * Remembers the lockouts that this process has seen, for use during a store outage or overload. They are
 * never written to the store later: by then an operator may have lifted them.
 */
import type { DurationMs, MonotonicMs } from '../../core/time.ts';
import type { Check } from '../../core/verdict/check.ts';
import type { RememberedCount, RememberedCounts } from '../counter-store.ts';
import { createLockoutCharge } from './lockout-marker.ts';

/**
 * Beyond either maximum, ended lockouts are forgotten, and then the oldest ones, which the store still has. At the
 * maximums, the lockouts take about 20 MB.
 */
export const KNOWN_LOCKOUTS_MAX = 50_000;
const KEY_CHARACTERS_MAX = 4_000_000;
/**
 * Eviction frees a batch, down to this fraction of the maximums. Evicting one lockout at a time is slow, because every
 * search for the oldest Map entry must skip the entries deleted before it.
 */
const RETAINED_RATIO = 0.998;
/** A search that finds too few ended lockouts has visited all of them, so the next one waits this long. */
const SEARCH_PAUSE_MS: DurationMs = 1000;
/** One successful read does not end an outage, because it may come from another server of a cluster. */
const OUTAGE_QUIET_MS: DurationMs = 60_000;

export interface KnownLockout {
  readonly endsAt: MonotonicMs;
  /** When the client may retry. This is later than `endsAt` if the counter is still exhausted then. */
  readonly retryAt: MonotonicMs;
  /** When this entry was written. */
  readonly seenAt: MonotonicMs;
  /** The lockout could not be stored. It must not return when the store fails again. */
  readonly endsWithOutage?: boolean;
  /** The rejection that started the lockout was a guess (`Charge.isGuess`). */
  readonly isGuess?: boolean;
  /** The locked-out counter. Absent if an override's mode `local` keeps the lockout out of the store. */
  readonly counter?: Pick<Check, 'key' | 'limit'> | undefined;
}

export class KnownLockouts implements RememberedCounts {
  /** By marker key, the oldest first. */
  readonly #lockouts = new Map<string, KnownLockout>();
  #keyCharacters = 0;
  #nextSearchAt: MonotonicMs = -Infinity;
  #lastFailureAt: MonotonicMs = -Infinity;
  /** Every outage that began before this time is over. */
  #lastHealthyAt: MonotonicMs = -Infinity;

  /** Records whether the store answered a read of lockouts. */
  recordRead(isFailure: boolean, now: MonotonicMs): void {
    if (isFailure) this.#lastFailureAt = now;
    else if (now - this.#lastFailureAt >= OUTAGE_QUIET_MS) this.#lastHealthyAt = now;
  }

  /** Returns null unless the lockout is still running. */
  find(key: string, now: MonotonicMs): KnownLockout | null {
    const lockout = this.#lockouts.get(key);
    if (lockout === undefined) return null;
    const isOutdated = lockout.endsWithOutage === true && lockout.seenAt < this.#lastHealthyAt;
    if (now < lockout.endsAt && !isOutdated) return lockout;
    this.forget(key);
    return null;
  }

  /** The newest come first, because expired lockouts collect at the other end. */
  listKeys(): string[] {
    return [...this.#lockouts.keys()].reverse();
  }

  recall(key: string): RememberedCount[] {
    const lockout = this.#lockouts.get(key);
    if (lockout?.counter === undefined) return [];
    const { counter } = lockout;
    const onReread: RememberedCount['onReread'] = (count, reread) => {
      // A request may have started a new lockout during the read.
      if (count > 0 || this.#lockouts.get(key) !== lockout) return;
      this.forget(key);
      // With an outdated count, the local fallback would start a new lockout.
      reread(counter.key);
    };
    return [{ key, limit: createLockoutCharge(key, counter.limit.lockoutMs, 0).limit, onReread }];
  }

  remember(key: string, lockout: KnownLockout): void {
    if (!this.#lockouts.has(key)) this.#keyCharacters += key.length;
    this.#lockouts.set(key, lockout);
    if (!this.#exceedsRatioOfMax(1)) return;
    const now = lockout.seenAt;
    if (now >= this.#nextSearchAt) {
      this.#evictEndedBy(now);
      if (this.#exceedsRatioOfMax(RETAINED_RATIO)) this.#nextSearchAt = now + SEARCH_PAUSE_MS;
    }
    this.#evictEndedBy(Infinity);
  }

  /** Evicts the oldest first, down to RETAINED_RATIO. */
  #evictEndedBy(time: MonotonicMs): void {
    for (const [key, { endsAt }] of this.#lockouts) {
      if (!this.#exceedsRatioOfMax(RETAINED_RATIO)) return;
      if (endsAt <= time) this.forget(key);
    }
  }

  #exceedsRatioOfMax(ratio: number): boolean {
    return (
      this.#lockouts.size > KNOWN_LOCKOUTS_MAX * ratio ||
      this.#keyCharacters > KEY_CHARACTERS_MAX * ratio
    );
  }

  forget(key: string): void {
    if (this.#lockouts.delete(key)) this.#keyCharacters -= key.length;
  }
}
