/** Tracks the clock of each server that a store reaches: one, or one per shard behind a proxy (call-route.ts). */
import type { MonotonicMs, WallMs } from '../../core/time.ts';
import type { CallRoute } from './call-route.ts';
import type { BatchOutcome } from './charge-batch.ts';
import { type ClockOffset, RedisClock } from './redis-clock.ts';

type Shard = CallRoute['shard'];
type ServerInfo = Pick<BatchOutcome, 'clock' | 'runId'>;

interface RoundTrip {
  readonly sentAt: MonotonicMs;
  readonly receivedAt: MonotonicMs;
}

/**
 * A far-future deadline, for calls whose server cannot be determined. Null would be slower: when a call has no
 * deadline, charge.lua runs INFO to return the server's run ID.
 */
const NO_DEADLINE: WallMs = 8_640_000_000_000_000;

export class ServerClocks {
  /** Indexed by shard. */
  #clocks: (RedisClock | undefined)[] = [];

  get isAnyKnown(): boolean {
    return this.#clocks.length > 0;
  }

  observe(shard: Shard, { sentAt, receivedAt }: RoundTrip, { clock, runId }: ServerInfo): void {
    if (shard === null) return;
    this.#clocks[shard] ??= new RedisClock();
    const serverClock = this.#clocks[shard];
    serverClock.observe(sentAt, receivedAt, clock);
    if (runId > 0) serverClock.runId = runId;
  }

  /** Returns an upper bound on the shard's Redis time at `time`, or null until its clock is known. */
  toRedisTime(shard: Shard, time: MonotonicMs): WallMs | null {
    return shard === null ? NO_DEADLINE : (this.#clocks[shard]?.toRedisTime(time) ?? null);
  }

  /** Returns 0 while the run ID is unknown. */
  getRunId(shard: Shard): number {
    return shard === null ? 0 : (this.#clocks[shard]?.runId ?? 0);
  }

  /**
   * Returns the largest offset of any Redis clock from the local wall clock. `wall` and `time` are the same instant.
   */
  measureOffset(wall: WallMs, time: MonotonicMs): ClockOffset {
    let largest = new RedisClock().measureOffset(wall, time);
    for (const clock of this.#clocks) {
      const offset = clock?.measureOffset(wall, time) ?? largest;
      const isFirst = largest.uncertaintyMs === 0;
      if (isFirst || Math.abs(offset.ms) > Math.abs(largest.ms)) largest = offset;
    }
    return largest;
  }

  /** Forgets all clocks. Call this when the servers behind the address may have changed. */
  reset(): void {
    this.#clocks = [];
  }
}
