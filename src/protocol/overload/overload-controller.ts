/**
 * Connects the parts of overload control: `stepLoad` decides when, the Shedder what, and the TurnMeter measures for both.
 *
 * Envoy waits about 20 ms. Without shedding, a process that falls behind works through calls that have already timed
 * out. No response arrives in time, and the proxies fail open for every request.
 */
import type { DurationMs, MonotonicMs } from '../../core/time.ts';
import { readIdleMs } from '../../runtime/clocks.ts';
import { Http2Counters } from '../http2/counters.ts';
import { CallBudget, TIMEOUT_MS_MIN } from './call-budget.ts';
import {
  EMPTY_SAMPLE,
  hasCancellations,
  hasManyCancellations,
  hasTimeouts,
  isBusyWithCalls,
  subtractSample,
} from './load-sample.ts';
import { ENTER_IN_DOUBT_AFTER_MS, NORMAL, OVERLOADED, stepLoad } from './load-state.ts';
import { type Caller, Shedder } from './shedder.ts';
import { SurgeDetector } from './surge-detector.ts';
import { TurnMeter, type TurnTimes } from './turn-meter.ts';

/** A faster call is never late, so that a distant or impatient client cannot start an overload at a normal latency. */
const LATE_MS_MIN: DurationMs = 10;
/** Latency is an estimate, so unless many calls are canceled, a late call must exceed its timeout by this factor. */
const LATE_MARGIN = 1.5;
/** Without overload, the load is sampled after this many calls. It is never sampled twice within the interval. */
const SAMPLE_INTERVAL_CALLS = 1024;
const SAMPLE_INTERVAL_MS: DurationMs = 20;

const DEFAULTS = {
  /** If false, only `begin` starts an overload. */
  isEnabled: true,
  timeoutMsMax: Infinity,
  readIdleMs,
  hasLongTaskSince: (_sinceMs: MonotonicMs): boolean => false,
  /** Whether a limits file has `costs: reported`. */
  hasReportedRules: (): boolean => false,
  onChange: (_isActive: boolean, _shedCount: number): void => {},
  /** Called at the end of each turn that shed calls. */
  onShed: (_calls: number): void => {},
  /** Called at the start of a surge, whether or not it causes an overload. */
  onSurge: (): void => {},
};

export type OverloadOptions = Readonly<typeof DEFAULTS>;

export class OverloadController {
  /** The listener counts its calls here. */
  readonly counters = new Http2Counters();
  readonly meter: TurnMeter;
  readonly shedder: Shedder;
  readonly #options: OverloadOptions;
  readonly #budget: CallBudget;
  readonly #surges: SurgeDetector;
  #load = NORMAL;
  /** The totals at the last step, and their change since the step before. */
  #totals = EMPTY_SAMPLE;
  #change = EMPTY_SAMPLE;
  #nextSampleAtCalls = SAMPLE_INTERVAL_CALLS;
  #lateCount = 0;
  #lastTurnMs: DurationMs = 0;

  constructor(options: Partial<OverloadOptions> = {}) {
    this.#options = { ...DEFAULTS, ...options };
    this.#budget = new CallBudget(options.timeoutMsMax);
    this.#surges = new SurgeDetector(this.#options.onSurge);
    this.meter = new TurnMeter(this.#options.readIdleMs, this.#endTurn);
    this.shedder = new Shedder(this.meter.turn, this.#budget);
  }

  get isActive(): boolean {
    return this.#load.kind === 'overloaded';
  }

  get isMeasuring(): boolean {
    return this.#load.kind !== 'normal';
  }

  /** The duration of the last turn; 0 without overload. */
  get lastTurnMs(): DurationMs {
    return this.isActive ? this.#lastTurnMs : 0;
  }

  /** Call this periodically and before every socket read. The backlog of a pause drains like that of a long task. */
  poll(nowMs: MonotonicMs, isAfterPause = false): void {
    const calls = this.counters.streamsOpened;
    this.#surges.observe(calls, nowMs);
    if (calls >= this.#nextSampleAtCalls && !this.isActive) {
      this.#nextSampleAtCalls = calls + SAMPLE_INTERVAL_CALLS;
      if (this.#options.isEnabled) this.#step(nowMs, isAfterPause);
    }
    if (this.isMeasuring) this.meter.enterTurn(nowMs);
  }

  /** While `isMeasuring`, call this for a sample of the calls that are read. It notes whether the call will be late. */
  measureCall(timeoutMs: DurationMs, caller: Omit<Caller, 'callsInTurn'>): void {
    // Only a PING shows a backlog that outlasts a turn. It costs system calls, so it waits for a sign of trouble.
    const backlogMs = hasCancellations(this.#change) ? caller.queueDelayMs : 0;
    const availableMs = Math.max((timeoutMs || TIMEOUT_MS_MIN) - caller.baseRttMs, LATE_MS_MIN);
    const margin = hasManyCancellations(this.#change) ? 1 : LATE_MARGIN;
    if (this.meter.estimateLatency(backlogMs) >= margin * availableMs) this.#lateCount++;
  }

  /** Enters overload immediately. Overload ends on its own. */
  begin(nowMs: MonotonicMs, callsPerTurn?: number): void {
    if (!this.isMeasuring) this.meter.restart(nowMs);
    this.#load = OVERLOADED;
    this.#budget.reset(callsPerTurn);
    this.shedder.prepareTurn(this.#options.hasReportedRules());
    this.meter.enterTurn(nowMs);
    this.#options.onChange(true, this.shedder.shedCount);
  }

  readonly #endTurn = (times: TurnTimes, nowMs: MonotonicMs): void => {
    if (!this.isActive) return;
    const shed = this.shedder.endTurn(times);
    if (shed > 0) this.#options.onShed(shed);
    this.shedder.prepareTurn(this.#options.hasReportedRules());
    this.#lastTurnMs = nowMs - this.meter.turn.startMs;
    this.#step(nowMs);
  };

  #step(nowMs: MonotonicMs, isAfterPause = false): void {
    if (nowMs - this.#totals.atMs < SAMPLE_INTERVAL_MS) return;
    const { hasLongTaskSince, onChange } = this.#options;
    const [before, earlier] = [this.#load, this.#totals];
    this.#totals = {
      ...this.meter.spent,
      atMs: nowMs,
      idleMs: this.#options.readIdleMs(),
      calls: this.counters.streamsOpened,
      canceled: this.counters.streamsAbandoned,
      late: this.#lateCount,
      shed: this.shedder.shedCount,
      cacheHits: this.shedder.cacheHits,
    };
    const change = (this.#change = subtractSample(this.#totals, earlier));
    const hasTask = isAfterPause || hasLongTaskSince(nowMs - ENTER_IN_DOUBT_AFTER_MS);
    this.#load = stepLoad(before, change, hasTask, nowMs);
    if (before.kind === 'normal') this.meter.restart(nowMs);
    else if (before.kind === 'busy') {
      if (this.isActive) this.begin(nowMs);
    } else if (!this.isActive) {
      this.shedder.clearCache();
      onChange(false, this.shedder.shedCount);
    } else if (hasManyCancellations(change) && hasTimeouts(change)) this.#budget.endProbe();
    else if (!isBusyWithCalls(change)) this.#budget.startProbe();
  }
}
