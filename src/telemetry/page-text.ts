/** Writes the Prometheus text format. */
import type { Registry } from 'prom-client';
import { yieldToEventLoop } from '../runtime/pacer.ts';
import type { DurationHistogram } from './duration-histogram.ts';
import type { MetricRow } from './metric-row.ts';

/** Go uses exponent notation from 10^6 up and below 10^-4. */
const LARGE_EXPONENT_MIN = 6;
const PLAIN_NUMBER_LIMIT = 10 ** LARGE_EXPONENT_MIN;
const PLAIN_EXPONENT_MIN = -4;

export function formatFamilyHeader({ name, help, type }: Omit<MetricRow, 'labels'>): string {
  return `# HELP ${name} ${help}\n# TYPE ${name} ${type}\n`;
}

export interface HistogramTarget {
  readonly metric: string;
  /** `{a="b"}`, or ''. */
  readonly labels: string;
  readonly scale: number;
}

/** Durations are multiplied by `scale`: 0.001 exports seconds, and 1 exports milliseconds. */
export function formatHistogram(
  { metric, labels, scale }: HistogramTarget,
  times: DurationHistogram,
  tags: string,
): string {
  const allLabels = withLabels(labels, tags);
  const bucket = (bound: string, value: number): string => {
    const bucketLabels = withLabels(withLabels(labels, `le="${bound}"`), tags);
    return `${metric}_bucket${bucketLabels} ${formatSample(value)}\n`;
  };
  // Division avoids the floating-point error that multiplying by 0.001 can introduce.
  const formatScaled = (ms: number): string => formatSample(ms / (1 / scale));
  return [
    ...times
      .computeCumulativeCounts()
      .map((value, index) => bucket(formatScaled(times.boundsMs[index] as number), value)),
    bucket('+Inf', times.count),
    `${metric}_sum${allLabels} ${formatScaled(times.sumMs)}\n`,
    `${metric}_count${allLabels} ${formatSample(times.count)}\n`,
  ].join('');
}

const LABEL = /([a-zA-Z_]\w*)="(?:[^"\\]|\\.)*"/g;

/**
 * Merges `labels` (`{a="b"}`) and `extra` (`c="d"`); either may be empty. If both have a label, `labels` wins, because
 * a duplicate makes Prometheus fail the whole scrape.
 */
export function withLabels(labels: string, extra: string): string {
  if (extra === '') return labels;
  if (labels === '') return `{${extra}}`;
  const names = Array.from(labels.matchAll(LABEL), ([, name]) => name);
  const others = Array.from(extra.matchAll(LABEL)).filter(([, name]) => !names.includes(name));
  return `{${[labels.slice(1, -1), ...others.map(([label]) => label)].join()}}`;
}

/** A chunk ends after the metric that brings it to this many lines: about 0.3 ms of work. */
const LINES_PER_TURN = 100;

/** Renders a registry, with an event loop turn between chunks. */
export async function* renderRegistry(
  registry: Pick<Registry, 'getMetricsAsArray' | 'getSingleMetricAsString'>,
): AsyncGenerator<string> {
  let texts: string[] = [];
  let lines = 0;
  for (const { name } of registry.getMetricsAsArray()) {
    const text = await registry.getSingleMetricAsString(name);
    texts.push(text, '\n');
    lines += text.split('\n').length;
    if (lines < LINES_PER_TURN) continue;
    yield texts.join('');
    texts = [];
    lines = 0;
    await yieldToEventLoop();
  }
  yield texts.join('');
}

/** Formats numbers as Go does (1e+06 from a million up), so that the text matches envoyproxy/ratelimit's. */
export function formatSample(value: number): string {
  if (Number.isInteger(value) && Math.abs(value) < PLAIN_NUMBER_LIMIT) return String(value);
  if (!Number.isFinite(value)) return Number.isNaN(value) ? 'NaN' : value > 0 ? '+Inf' : '-Inf';
  const [mantissa, exponentText] = value.toExponential().split('e') as [string, string];
  const exponent = Number(exponentText);
  if (exponent >= PLAIN_EXPONENT_MIN && exponent < LARGE_EXPONENT_MIN) return String(value);
  const digits = String(Math.abs(exponent)).padStart(2, '0');
  return `${mantissa}e${exponent < 0 ? '-' : '+'}${digits}`;
}
