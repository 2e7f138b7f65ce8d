/**
 * Renders the response metrics for `/metrics`. Every label set is exported from the start, even while it is 0, so that
 * Prometheus sees the first failure as an increase.
 */
import { RESPONSE_KINDS } from '../protocol/handlers/rpc-observer.ts';
import { DurationHistogram } from './duration-histogram.ts';
import { formatFamilyHeader, formatHistogram, formatSample, withLabels } from './page-text.ts';
import { RESPONSE_METRICS } from './response-metrics.ts';
import type { ServiceCounts } from './service-counts.ts';

const [RESPONSES, DURATION, PAYMENTS] = RESPONSE_METRICS;
const SECONDS_PER_MS = 0.001;

export function renderResponseMetrics(service: ServiceCounts, tags: string): string {
  const { responses, degradedResponses, responseTimes, jsonTimes } = service;
  const formatLine = (kind: string, isDegraded: boolean, value: number): string => {
    const labels = withLabels(`{answer="${kind}",degraded="${isDegraded}"}`, tags);
    return `${RESPONSES.name}${labels} ${formatSample(value)}\n`;
  };
  const counts = RESPONSE_KINDS.flatMap((kind) => [
    formatLine(kind, false, responses[kind]),
    formatLine(kind, true, degradedResponses[kind]),
  ]);
  const times = new DurationHistogram();
  times.add(responseTimes.ShouldRateLimit.snapshot());
  times.add(jsonTimes.snapshot());
  const target = { metric: DURATION.name, labels: '', scale: SECONDS_PER_MS };
  return [
    formatFamilyHeader(RESPONSES),
    ...counts,
    formatFamilyHeader(PAYMENTS),
    `${PAYMENTS.name}${withLabels('', tags)} ${formatSample(service.paymentsOverLimit)}\n`,
    formatFamilyHeader(DURATION),
    formatHistogram(target, times, tags),
  ].join('');
}
