/**
 * Aggregates the `weir_*` and runtime metrics of several processes by sum, maximum or minimum, as each metric
 * specifies. Counters of exited processes stay in the totals.
 */
import { AggregatorRegistry } from 'prom-client';
import { renderRegistry } from './page-text.ts';

/** prom-client's JSON form, which can be sent between processes. */
export interface MetricSnapshot {
  readonly name: string;
  readonly help: string;
  readonly type: string;
  /** How the values of several processes are combined. */
  readonly aggregator: string;
  readonly values: readonly Sample[];
}

interface Sample {
  readonly labels: Readonly<Record<string, string | number>>;
  readonly value: number;
  /** For histograms, the name with `_bucket`, `_sum` or `_count`. */
  readonly metricName?: string;
}

export type RegistrySnapshot = readonly MetricSnapshot[];

export class MetricAggregator {
  /** The latest snapshot of each running process. */
  readonly #running = new Map<number, RegistrySnapshot>();
  #exited: RegistrySnapshot = [];

  report(process: number, snapshot: RegistrySnapshot): void {
    this.#running.set(process, snapshot);
  }

  /** Keeps the process's counters and histograms, and drops its gauges. */
  recordExit(process: number): void {
    const last = this.#running.get(process);
    if (last === undefined) return;
    this.#running.delete(process);
    this.#exited = addSnapshots(this.#exited, last.filter(isCumulative));
  }

  /** Renders the totals. `local` is the snapshot of this process. */
  render(local: RegistrySnapshot): AsyncGenerator<string> {
    return renderRegistry(
      AggregatorRegistry.aggregate([local, ...this.#running.values(), this.#exited]),
    );
  }
}

function isCumulative({ type }: MetricSnapshot): boolean {
  return type === 'counter' || type === 'histogram';
}

/** Sums the samples that have the same name and labels, and keeps all other samples. */
function addSnapshots(before: RegistrySnapshot, added: RegistrySnapshot): RegistrySnapshot {
  const metrics = new Map(before.map((metric) => [metric.name, metric]));
  for (const metric of added) {
    const known = metrics.get(metric.name);
    const values = new Map<string, Sample>();
    for (const sample of [...(known?.values ?? []), ...metric.values]) {
      const key = buildSampleKey(sample);
      values.set(key, { ...sample, value: sample.value + (values.get(key)?.value ?? 0) });
    }
    metrics.set(metric.name, { ...metric, values: [...values.values()] });
  }
  return [...metrics.values()];
}

function buildSampleKey({ metricName, labels }: Sample): string {
  return JSON.stringify([
    metricName,
    Object.entries(labels).toSorted(([a], [b]) => (a < b ? -1 : 1)),
  ]);
}
