/**
 * Exports event loop delay under prom-client's metric names. prom-client's monitor always wakes the process 100 times
 * per second. The monitor in this file does so only under load, and otherwise 5 times per second.
 */
import { monitorEventLoopDelay } from 'node:perf_hooks';
import { Gauge, type Registry } from 'prom-client';
import { Poller } from '../runtime/poller.ts';

type Delays = ReturnType<typeof monitorEventLoopDelay>;

const BUSY_INTERVAL_MS = 10;
const IDLE_INTERVAL_MS = 200;
/** From this many requests per poll, frequent samples add little to the cost of the requests. */
const BUSY_REQUESTS_MIN = 500;
const POLL_INTERVAL_MS = 1000;
/**
 * Sampling slows down after this many polls with fewer requests. Changing the rate discards the samples, so the wait is
 * longer than a scrape interval. Prometheus then still sees the end of a busy period.
 */
const IDLE_AFTER_POLLS = 60;
const NS_PER_MS = 1e6;
const NS_PER_SECOND = 1e9;

const LAG_METRIC_PREFIX = 'nodejs_eventloop_lag';
/** For each statistic: its part of the metric name, its name in the help text, and a function that reads it. */
const STATISTICS: readonly (readonly [string, string, (measured: Delays) => number])[] = [
  ['min', 'minimum', ({ min }) => min],
  ['max', 'maximum', ({ max }) => max],
  ['mean', 'mean', ({ mean }) => mean],
  ['stddev', 'standard deviation', ({ stddev }) => stddev],
  ['p50', '50th percentile', (delays) => delays.percentile(50)],
  ['p90', '90th percentile', (delays) => delays.percentile(90)],
  ['p99', '99th percentile', (delays) => delays.percentile(99)],
];

/** Replaces prom-client's metrics of the same names. `requests` returns the number of requests so far. */
export function registerLoopDelay(registry: Registry, requests: () => number): LoopDelayMonitor {
  const monitor = new LoopDelayMonitor(requests);
  const replaceGauge = (name: string, help: string, collect = (): void => {}): Gauge => {
    registry.removeSingleMetric(name);
    // With several processes, report the most delayed one.
    const aggregator = name === `${LAG_METRIC_PREFIX}_min_seconds` ? 'min' : 'max';
    return new Gauge({ name, help, collect, aggregator, registers: [registry] });
  };
  // This gauge is collected first and updates the others.
  const currentLag = replaceGauge(
    `${LAG_METRIC_PREFIX}_seconds`,
    'Lag of event loop in seconds.',
    () => {
      const collectedAt = performance.now();
      setImmediate(() => currentLag.set((performance.now() - collectedAt) / 1000));
      for (const [name, seconds] of monitor.take()) gauges.get(name)?.set(seconds);
    },
  );
  const gauges = new Map(
    STATISTICS.map(([name, description]) => [
      name,
      replaceGauge(
        `${LAG_METRIC_PREFIX}_${name}_seconds`,
        `The ${description} of the recorded event loop delays.`,
      ),
    ]),
  );
  return monitor;
}

export class LoopDelayMonitor {
  readonly #requests: () => number;
  readonly #poller = new Poller(() => this.#poll());
  #seenRequests = 0;
  #idlePolls = 0;
  intervalMs = IDLE_INTERVAL_MS;
  #delays = startHistogram(IDLE_INTERVAL_MS);

  constructor(requests: () => number) {
    this.#requests = requests;
  }

  /** Starts adapting the sampling rate to the load. */
  start(): void {
    this.#poller.start(POLL_INTERVAL_MS);
  }

  /** Ends the sampling for good. */
  stop(): void {
    this.#poller.stop();
    this.#delays.disable();
  }

  /** Returns the statistics since the last call, in seconds. Empty if there were no samples. */
  take(): (readonly [name: string, seconds: number])[] {
    const delays = this.#delays;
    if (delays.count === 0) return [];
    // Node measures the time between timer ticks, so each sample includes the sampling interval. Adjust the samples to
    // the busy interval, so that idle and busy values are comparable.
    const extraNs = (this.intervalMs - BUSY_INTERVAL_MS) * NS_PER_MS;
    const statistics = STATISTICS.map(([name, , read]) => {
      const ns = read(delays) - (name === 'stddev' ? 0 : extraNs);
      return [name, ns / NS_PER_SECOND] as const;
    });
    delays.reset();
    return statistics;
  }

  #poll(): void {
    const requests = this.#requests();
    this.#idlePolls = requests - this.#seenRequests < BUSY_REQUESTS_MIN ? this.#idlePolls + 1 : 0;
    this.#seenRequests = requests;
    if (this.#idlePolls === 0) this.#setSamplingInterval(BUSY_INTERVAL_MS);
    else if (this.#idlePolls >= IDLE_AFTER_POLLS) this.#setSamplingInterval(IDLE_INTERVAL_MS);
  }

  #setSamplingInterval(intervalMs: number): void {
    if (intervalMs === this.intervalMs) return;
    // Start a new histogram each time, because a re-enabled one would record its pause as a delay.
    this.#delays.disable();
    this.#delays = startHistogram(intervalMs);
    this.intervalMs = intervalMs;
  }
}

function startHistogram(resolution: number): Delays {
  const delays = monitorEventLoopDelay({ resolution });
  delays.enable();
  return delays;
}
