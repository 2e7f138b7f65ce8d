/**
 * A hybrid logical clock (Kulkarni et al., Logical Physical Clocks, 2014). A timestamp is a wall clock millisecond and
 * a counter within that millisecond. Timestamps always increase and stay close to the wall clock. A timestamp taken
 * after receiving a message is greater than the message's, so effects sort after their causes despite clock skew.
 *
 * A remote timestamp more than OFFSET_MS_MAX ahead of the wall clock is rejected. Otherwise, one wrong clock would drag
 * all others along. When the counter overflows, it carries into the next millisecond. If the wall clock steps back,
 * only the counter advances until the wall clock catches up.
 */
import type { DurationMs, WallMs } from '../time.ts';
import {
  COUNTER_MAX,
  compareTimes,
  type HybridTime,
  isValidTime,
  NO_TIME,
  WALL_MS_MAX,
} from './hybrid-time.ts';

/** Clocks that NTP keeps synchronized differ by less than this. */
export const OFFSET_MS_MAX: DurationMs = 500;

export type ReceivedTime =
  /** All later timestamps are greater than the remote one. */
  | { readonly kind: 'accepted'; readonly time: HybridTime }
  /** The timestamp is too far ahead of the wall clock. The clock is unchanged. */
  | { readonly kind: 'ahead'; readonly byMs: DurationMs }
  /** The timestamp is invalid. The clock is unchanged. */
  | { readonly kind: 'malformed' };

export class HybridClock {
  #latest: HybridTime = NO_TIME;

  get latest(): HybridTime {
    return this.#latest;
  }

  /** Returns a timestamp greater than all previous ones. `wall` is the current local time. */
  tick(wall: WallMs): HybridTime {
    const physical = toPhysicalMs(wall);
    this.#latest =
      physical > this.#latest.wallMs ? { wallMs: physical, counter: 0 } : increment(this.#latest);
    return this.#latest;
  }

  /** Makes all later timestamps greater than `remote`. */
  receive(remote: HybridTime, wall: WallMs): ReceivedTime {
    if (!isValidTime(remote)) return { kind: 'malformed' };
    if (compareTimes(remote, this.#latest) > 0) {
      // The offset is measured from the incremented timestamp, because a counter at its maximum carries into the next
      // millisecond.
      const byMs = increment(remote).wallMs - toPhysicalMs(wall);
      if (byMs > OFFSET_MS_MAX) return { kind: 'ahead', byMs };
      this.#latest = remote;
    }
    return { kind: 'accepted', time: this.tick(wall) };
  }
}

function increment({ wallMs, counter }: HybridTime): HybridTime {
  if (counter < COUNTER_MAX) return { wallMs, counter: counter + 1 };
  // The clock stops at its maximum, in the year 10889.
  return wallMs < WALL_MS_MAX ? { wallMs: wallMs + 1, counter: 0 } : { wallMs, counter };
}

/** Returns 0 for an invalid wall clock time, so that only the counter advances. */
function toPhysicalMs(wall: WallMs): number {
  return wall > 0 && wall <= WALL_MS_MAX ? Math.floor(wall) : 0;
}
