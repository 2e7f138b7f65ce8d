/**
 * Caps the rate of HTTP/2 frames that cost work but carry no request. Each kind of frame in `Flood` has its own cap.
 */
import type { Http2Counters } from './counters.ts';
import type { Http2Limits } from './limits.ts';

export const Flood = {
  RESET: 0,
  PING: 1,
  SETTINGS: 2,
  EMPTY_DATA: 3,
  WINDOW_UPDATE: 4,
  NO_OP_FRAME: 5,
  /** RST_STREAM for a call that already has its response. */
  LATE_RESET: 6,
} as const;
export type Flood = (typeof Flood)[keyof typeof Flood];

/** The counter for each kind of flood, indexed by `Flood`. */
const COUNTERS = [
  'resetFloods',
  'pingFloods',
  'settingsFloods',
  'emptyDataFloods',
  'windowUpdateFloods',
  'noOpFrameFloods',
  'resetFloods',
] as const satisfies readonly (keyof Http2Counters)[];

const PROPORTIONAL_KINDS: readonly Flood[] = [Flood.PING, Flood.WINDOW_UPDATE, Flood.LATE_RESET];

const PERIOD_MS = 1000;
/**
 * A client that makes more calls also sends more PROPORTIONAL_KINDS frames. One PING and two WINDOW_UPDATEs per call
 * are normal. Each request therefore raises those caps by this much for the current second.
 */
const ALLOWANCE_PER_REQUEST = 4;

export class FloodGuard {
  readonly #limits: readonly number[];
  readonly #counters: Http2Counters;
  readonly #counts = COUNTERS.map(() => 0);
  #requestCount = 0;
  #periodEndMs = 0;

  constructor(limits: Http2Limits, counters: Http2Counters) {
    this.#counters = counters;
    this.#limits = [
      limits.resetsPerSecondMax,
      limits.pingsPerSecondMax,
      limits.settingsPerSecondMax,
      limits.emptyDataPerSecondMax,
      limits.windowUpdatesPerSecondMax,
      limits.noOpFramesPerSecondMax,
      limits.resetsPerSecondMax,
    ];
  }

  /** Resets the counts once the one-second period has ended. Call it before reading a chunk. */
  advance(nowMs: number): void {
    if (nowMs < this.#periodEndMs) return;
    this.#periodEndMs = nowMs + PERIOD_MS;
    this.#requestCount = 0;
    this.#counts.fill(0);
  }

  countRequest(): void {
    this.#requestCount++;
  }

  /** Counts one frame. Returns true if the peer has exceeded its limit. */
  countAndCheck(kind: Flood): boolean {
    const count = (this.#counts[kind] as number) + 1;
    this.#counts[kind] = count;
    const allowance = PROPORTIONAL_KINDS.includes(kind)
      ? this.#requestCount * ALLOWANCE_PER_REQUEST
      : 0;
    if (count <= (this.#limits[kind] as number) + allowance) return false;
    this.#counters[COUNTERS[kind]]++;
    return true;
  }
}
