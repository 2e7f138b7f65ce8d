/**
 * The prom-client registry for `weir_*` and process metrics. Each metric is a function that is called at scrape time,
 * so nothing here runs on the request path.
 */
import { Counter, collectDefaultMetrics, Gauge, type Metric, Registry } from 'prom-client';
import type { DurationHistogram } from './duration-histogram.ts';
import { type LoopDelayMonitor, registerLoopDelay } from './loop-delay.ts';
import type { RegistrySnapshot } from './metric-aggregator.ts';
import type { MetricRow } from './metric-row.ts';
import { type LabelName, WEIR_METRICS, type WeirMetricName } from './metric-table.ts';
import { formatSample, renderRegistry } from './page-text.ts';
import { OTHER } from './rule-stats-registry.ts';
import { toPrintableValue } from './stat-name.ts';

export interface LabeledValue<L extends string> {
  readonly labels: Readonly<Record<L, string>>;
  readonly value: number;
}

/** Returns a number, or one value per label set. A gauge's reader may return null to omit the gauge. */
export type MetricReader<N extends WeirMetricName> = [LabelName<N>] extends [never]
  ? () => number | null
  : () => Iterable<LabeledValue<LabelName<N>>>;

export type HistogramName = Extract<(typeof WEIR_METRICS)[number], { type: 'histogram' }>['name'];

export interface LabeledHistogram<L extends string> {
  readonly labels: Readonly<Record<L, string>>;
  readonly times: DurationHistogram;
}

export type HistogramReader<N extends HistogramName> = () => Iterable<
  LabeledHistogram<LabelName<N>>
>;

/** Converts `{ name: count }` into one sample per name, with `label` set to that name. */
export function byLabel<L extends string>(
  label: L,
  values: Readonly<Record<string, number>>,
): LabeledValue<L>[] {
  return Object.entries(values).map(([name, value]) => ({
    labels: { [label]: name } as Record<L, string>,
    value,
  }));
}

/**
 * loop-delay.ts replaces prom-client's event loop monitor. That monitor cannot be disabled, so it samples every 24
 * days.
 */
const NEVER_MS = 2 ** 31 - 1;

/** The maximum number of label sets per metric. Further label sets are summed as `other`. */
const LABEL_SETS_MAX = 1000;

const START_TIME = 'process_start_time_seconds';

export class MetricRegistry {
  readonly #registry = new Registry();

  addTags(tags: Readonly<Record<string, string>>): void {
    this.#registry.setDefaultLabels(tags);
  }

  /** Starts monitoring garbage collection and the event loop. `requests` returns the number of requests so far. */
  addProcessMetrics(requests: () => number): LoopDelayMonitor {
    // prom-client never stops observing collections, and so keeps its registry alive. With the main registry, that would
    // include everything that the metrics read, even after the service has stopped.
    const defaults = new Registry();
    collectDefaultMetrics({ register: defaults, eventLoopMonitoringPrecision: NEVER_MS });
    for (const { name } of defaults.getMetricsAsArray())
      this.#registry.registerMetric(defaults.getSingleMetric(name) as Metric);
    return registerLoopDelay(this.#registry, requests);
  }

  /** Throws if the metric is already registered, which is a bug. */
  register<N extends WeirMetricName>(name: N, read: MetricReader<N>): void {
    const row = WEIR_METRICS.find((candidate) => candidate.name === name) as MetricRow;
    const readAny = read as () => number | null | Iterable<LabeledValue<string>>;
    const aggregator: 'sum' | 'max' | 'min' = row.workerAggregation ?? 'sum';
    const configuration = {
      name,
      help: row.help,
      labelNames: [...row.labels],
      aggregator,
      registers: [this.#registry],
    };
    if (row.type === 'counter') {
      new Counter({
        ...configuration,
        collect() {
          this.reset();
          for (const { labels, value } of capLabelSets(row, readAny() ?? 0))
            this.inc(labels, value);
        },
      });
    } else {
      new Gauge({
        ...configuration,
        collect() {
          this.reset();
          const values = readAny();
          // `reset` sets a gauge without labels to 0. To omit the gauge, its sample must be removed.
          if (values === null) this.remove();
          else for (const { labels, value } of capLabelSets(row, values)) this.set(labels, value);
        },
      });
    }
  }

  /** Renders the `/metrics` output in chunks, and lets the event loop serve requests between them. */
  render(): AsyncGenerator<string> {
    return renderRegistry(this.#registry);
  }

  registerHistogram<N extends HistogramName>(name: N, read: HistogramReader<N>): void {
    const row = WEIR_METRICS.find((candidate) => candidate.name === name) as MetricRow;
    const { help, type } = row;
    const metric = { name, help, type, aggregator: 'sum' };
    const get = () =>
      Promise.resolve({
        ...metric,
        values: [...read()].flatMap((reading) => toHistogramSamples(name, reading)),
      });
    this.#registry.registerMetric({ ...metric, get } as unknown as Metric);
  }

  /** Returns the current values, each with its aggregator for combining processes. */
  async snapshot(): Promise<RegistrySnapshot> {
    const metrics = (await this.#registry.getMetricsAsJSON()) as unknown as RegistrySnapshot;
    // By default, prom-client omits the start time when it aggregates processes.
    return metrics.map((metric) =>
      metric.name === START_TIME ? { ...metric, aggregator: 'min' } : metric,
    );
  }
}

const MS_PER_SECOND = 1000;

function toHistogramSamples(name: string, { labels, times }: LabeledHistogram<string>) {
  const bucket = (le: string, value: number) => ({
    metricName: `${name}_bucket`,
    labels: { ...labels, le },
    value,
  });
  return [
    ...times
      .computeCumulativeCounts()
      .map((value, index) =>
        bucket(formatSample((times.boundsMs[index] as number) / MS_PER_SECOND), value),
      ),
    bucket('+Inf', times.count),
    { metricName: `${name}_sum`, labels, value: times.sumMs / MS_PER_SECOND },
    { metricName: `${name}_count`, labels, value: times.count },
  ];
}

/** Replaces terminal control characters, because some label values, such as domains, come from callers. */
function sanitizeLabels(
  labels: Readonly<Record<string, string>>,
): Readonly<Record<string, string>> {
  return Object.fromEntries(
    Object.entries(labels).map(([name, value]) => [name, toPrintableValue(value)]),
  );
}

function* capLabelSets(
  row: MetricRow,
  values: number | Iterable<LabeledValue<string>>,
): Iterable<LabeledValue<string>> {
  if (typeof values === 'number') {
    yield { labels: {}, value: values };
    return;
  }
  let count = 0;
  let rest = 0;
  for (const sample of values) {
    count += 1;
    if (count <= LABEL_SETS_MAX) yield { ...sample, labels: sanitizeLabels(sample.labels) };
    else rest += sample.value;
  }
  if (count <= LABEL_SETS_MAX) return;
  yield { labels: Object.fromEntries(row.labels.map((label) => [label, OTHER])), value: rest };
}
