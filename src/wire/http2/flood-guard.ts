/**
 * Caps the rate of HTTP/2 frames that cost work but carry no request. `Flood` lists the kinds, which are counted
 * separately. Ordinary peers send some kinds in proportion to their calls, so each call raises the caps for those
 * kinds.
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
 * Each call raises the caps of PROPORTIONAL_KINDS by this much. One PING and two WINDOW_UPDATEs per call are normal.
 */
const ALLOWANCE_PER_REQUEST = 4;

export class FloodGuard {
  readonly #limits: readonly number[];
  readonly #counters: Http2Counters;
  readonly #counts = COUNTERS.map(() => 0);
  #requests = 0;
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
    this.#requests = 0;
    this.#counts.fill(0);
  }

  countRequest(): void {
    this.#requests++;
  }

  countRequests(count: number): void {
    this.#requests += count;
  }

  /** Counts one frame. Returns true if the peer has exceeded its limit. */
  countAndCheck(kind: Flood): boolean {
    const count = (this.#counts[kind] as number) + 1;
    this.#counts[kind] = count;
    const allowance = PROPORTIONAL_KINDS.includes(kind)
      ? this.#requests * ALLOWANCE_PER_REQUEST
      : 0;
    if (count <= (this.#limits[kind] as number) + allowance) return false;
    this.#counters[COUNTERS[kind]]++;
    return true;
  }
}
