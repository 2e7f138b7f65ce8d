/**
 * Estimates a Redis server's clock. Redis timestamps each reply between Weir's send and receive times. That gives a
 * lower and an upper bound on the offset from the local monotonic clock. The narrowest bounds are kept until they
 * expire, or until a reply shows that the clock jumped.
 */
import type { DurationMs, MonotonicMs, WallMs } from '../../core/time.ts';

/** How long bounds are kept. Clocks drift by less than 0.1 ms in this time. */
const BOUNDS_TTL_MS = 10_000;

/** Positive if the Redis clock is ahead. */
export interface ClockOffset {
  readonly ms: number;
  /** The maximum error of `ms`, about half a round trip. */
  readonly uncertaintyMs: DurationMs;
}

const UNKNOWN: ClockOffset = { ms: 0, uncertaintyMs: 0 };

export class RedisClock {
  /** Bounds on the Redis clock minus the local monotonic clock. */
  #minOffset = -Infinity;
  #maxOffset = Infinity;
  #observedAt: MonotonicMs = 0;
  /**
   * The server's run ID, which changes on restart, or 0 if it is unknown. charge.lua returns it only until the server's
   * clock is known.
   */
  runId = 0;

  /** False before the first reply. */
  get isKnown(): boolean {
    return this.#maxOffset < Infinity;
  }

  /** `redisMs` is rounded down to the millisecond. */
  observe(sentAt: MonotonicMs, receivedAt: MonotonicMs, redisMs: WallMs): void {
    const minOffset = redisMs - receivedAt;
    const maxOffset = redisMs + 1 - sentAt;
    const isNarrower = maxOffset - minOffset <= this.#maxOffset - this.#minOffset;
    const isContradictory = minOffset > this.#maxOffset || maxOffset < this.#minOffset;
    if (!isNarrower && !isContradictory && receivedAt - this.#observedAt < BOUNDS_TTL_MS) return;
    this.#minOffset = minOffset;
    this.#maxOffset = maxOffset;
    this.#observedAt = receivedAt;
  }

  /** Returns an upper bound on the Redis time at `time`, or null before the first reply. */
  toRedisTime(time: MonotonicMs): WallMs | null {
    return this.isKnown ? Math.ceil(time + this.#maxOffset) : null;
  }

  /** `wall` and `time` are simultaneous readings of the local clocks. The offset is 0 before the first reply. */
  measureOffset(wall: WallMs, time: MonotonicMs): ClockOffset {
    if (!this.isKnown) return UNKNOWN;
    const middle = (this.#minOffset + this.#maxOffset) / 2;
    return { ms: middle + time - wall, uncertaintyMs: this.#maxOffset - middle };
  }

  /** Call this whenever the address may lead to a different server. */
  reset(): void {
    this.#minOffset = -Infinity;
    this.#maxOffset = Infinity;
    this.runId = 0;
  }
}
