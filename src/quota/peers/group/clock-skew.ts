/**
 * Estimates wall clock skew from the timestamps in voters' responses. A sample's uncertainty is half its round trip, so
 * the estimate uses the recent sample with the shortest round trip. Samples are stored relative to the monotonic clock.
 * If the local wall clock steps (jumps), the estimate therefore changes immediately.
 */

import type { DurationMs, MonotonicMs, WallMs } from '../../../core/time.ts';
import type { NodeId } from '../../raft/log-entry.ts';
import { type Clocks, readMoment } from '../clocks.ts';
import type { ClockState, GroupEvent } from './group-options.ts';

/** Skew at which Weir logs a warning and alerts. */
export const SKEW_WARN_MS = 50;

/** Samples kept per voter. */
const SAMPLES_MAX = 8;
/** Older samples are ignored because clocks drift. */
const SAMPLE_AGE_MS_MAX = 60_000;
/**
 * NTP may be slewing both clocks, so an offset can drift between two samples. The allowed drift is DRIFT_MS_MAX plus
 * DRIFT_RATIO_MAX of the elapsed time. A larger change counts as a clock step.
 */
const DRIFT_MS_MAX = 500;
const DRIFT_RATIO_MAX = 0.2;

interface Sample {
  readonly at: MonotonicMs;
  /** The voter's wall clock minus the local monotonic clock. */
  readonly offset: number;
  readonly uncertaintyMs: DurationMs;
}

/** `skewMs` is positive if the voter's clock is ahead of the local clock. */
export interface PeerSkew {
  readonly id: NodeId;
  readonly skewMs: number;
  readonly uncertaintyMs: DurationMs;
}

const RECOVERY_RATIO = 0.8;
const LOCAL_CLOCK_ID = '';

export class ClockSkew {
  readonly #clocks: Clocks;
  readonly #voterCount: number;
  readonly #onClockStep: () => void;
  /** Bounded by the voter list. */
  readonly #samples = new Map<NodeId, Sample[]>();

  /**
   * `voterCount` includes this replica if it votes. `onClockStep` is called when another voter's clock jumps relative
   * to the local monotonic clock. Either the voter's clock was stepped or this machine was paused. Weir cannot tell
   * which.
   */
  constructor(clocks: Clocks, voterCount: number, onClockStep: () => void = () => {}) {
    this.#clocks = clocks;
    this.#voterCount = voterCount;
    this.#onClockStep = onClockStep;
  }

  /** Records that another voter's clock read `wallMs` at some point between `sentAt` and now. */
  observe(id: NodeId, sentAt: MonotonicMs, wallMs: WallMs): void {
    const now = this.#clocks.monotonic();
    if (!Number.isFinite(wallMs) || now < sentAt) return;
    const uncertaintyMs = (now - sentAt) / 2;
    const sample = { at: now, offset: wallMs - sentAt - uncertaintyMs, uncertaintyMs };
    const samples = this.#samples.get(id) ?? [];
    const hasStepped = isClockStep(samples.at(-1), sample);
    this.#samples.set(id, [...(hasStepped ? [] : samples), sample].slice(-SAMPLES_MAX));
    if (hasStepped) this.#onClockStep();
  }

  listPeerSkews(): PeerSkew[] {
    return this.#computeSkews(SAMPLE_AGE_MS_MAX);
  }

  /**
   * The latest time that a majority of the voters' clocks has reached. A minority of fast clocks cannot advance it.
   * Valid only on a voter, and null until a majority of the clocks is known.
   * Samples never expire here. Otherwise, a wrong clock could decide the time while a correct voter is unreachable.
   */
  get majorityTime(): WallMs | null {
    const wall = this.#clocks.wall();
    const clocks = [wall, ...this.#computeSkews(Infinity).map(({ skewMs }) => wall + skewMs)];
    return clocks.sort((a, b) => b - a)[this.#voterCount >> 1] ?? null;
  }

  /**
   * How far the local clock is from the median of the voters' clocks, after subtracting the measurement uncertainty. A
   * voter without samples counts as having no skew. The value is nonzero only if a majority disagrees with the local
   * clock.
   */
  get localSkewMs(): DurationMs {
    const clocks = this.listPeerSkews().map(computeMinimumSkew);
    while (clocks.length < this.#voterCount) clocks.push(0);
    const median = clocks.sort((a, b) => a - b)[clocks.length >> 1] ?? 0;
    return Math.abs(median);
  }

  #computeSkews(ageMsMax: DurationMs): PeerSkew[] {
    const { at, wall } = readMoment(this.#clocks);
    return [...this.#samples].flatMap(([id, samples]) => {
      const [best] = samples
        .filter((sample) => at - sample.at <= ageMsMax)
        .sort((a, b) => a.uncertaintyMs - b.uncertaintyMs);
      if (best === undefined) return [];
      const { offset, uncertaintyMs } = best;
      return [{ id, skewMs: offset - (wall - at), uncertaintyMs }];
    });
  }
}

function isClockStep(previous: Sample | undefined, { at, offset, uncertaintyMs }: Sample): boolean {
  if (previous === undefined) return false;
  const toleranceMs = uncertaintyMs + previous.uncertaintyMs + DRIFT_RATIO_MAX * (at - previous.at);
  return Math.abs(offset - previous.offset) > DRIFT_MS_MAX + toleranceMs;
}

/** Returns the part of the skew that the round trip cannot explain. */
function computeMinimumSkew({ skewMs, uncertaintyMs }: PeerSkew): number {
  return Math.sign(skewMs) * Math.max(0, Math.abs(skewMs) - uncertaintyMs);
}

/**
 * Emits an event when a clock becomes skewed or recovers. Operators should correct skew, although lease safety does not
 * depend on synchronized clocks. The recovery threshold is lower, to prevent flapping.
 */
export class ClockMonitor {
  readonly #skew: ClockSkew;
  readonly #onEvent: (event: GroupEvent) => void;
  /** The skewed clocks, bounded by the voter list plus this replica. */
  readonly #skewedIds = new Set<string>();

  constructor(skew: ClockSkew, onEvent: (event: GroupEvent) => void) {
    this.#skew = skew;
    this.#onEvent = onEvent;
  }

  /** The state of the local clock: `off` means skewed. */
  get state(): ClockState {
    return this.#skewedIds.has(LOCAL_CLOCK_ID) ? 'off' : 'good';
  }

  poll(): void {
    this.#update(LOCAL_CLOCK_ID, this.#skew.localSkewMs);
    for (const peer of this.#skew.listPeerSkews())
      this.#update(peer.id, Math.abs(computeMinimumSkew(peer)));
  }

  #update(id: string, skewMs: DurationMs): void {
    const wasSkewed = this.#skewedIds.has(id);
    const isSkewed = skewMs >= (wasSkewed ? SKEW_WARN_MS * RECOVERY_RATIO : SKEW_WARN_MS);
    if (isSkewed === wasSkewed) return;
    if (isSkewed) this.#skewedIds.add(id);
    else this.#skewedIds.delete(id);
    const state = isSkewed ? 'off' : 'good';
    this.#onEvent({ kind: 'clock', id: id === LOCAL_CLOCK_ID ? null : id, state, skewMs });
  }
}
