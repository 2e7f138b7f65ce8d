/** Settings for metrics, logs and traces. */
import {
  address,
  bool,
  choice,
  defineRows,
  duration,
  float,
  int,
  path,
  port,
  text,
} from '../row.ts';

const YEAR_MS = 31_536_000_000;

export const METRICS_ROWS = [
  ...defineRows({ group: 'Metrics and logs', origin: 'reference' }, [
    choice(
      'LOG_LEVEL',
      'WARN',
      ['TRACE', 'DEBUG', 'INFO', 'WARN', 'WARNING', 'ERROR', 'FATAL', 'PANIC'],
      { doc: 'Minimum severity to log.' },
    ),
    choice('LOG_FORMAT', 'text', ['text', 'json'], {
      doc: 'Log format: `key=value` text, or JSON with `@timestamp` and `@message` fields.',
    }),
    bool('USE_PROMETHEUS', 'false', {
      doc: 'Serves metrics on `PROMETHEUS_ADDR` in addition to the debug port.',
    }),
    address('PROMETHEUS_ADDR', ':9090', {
      doc: 'Listen address of the Prometheus endpoint, as `host:port` or `:port`.',
    }),
    path('PROMETHEUS_PATH', '/metrics', { doc: 'URL path of the Prometheus endpoint.' }),
    bool('PROMETHEUS_RESPONSE_TIME_AS_MILLISECONDS', 'false', {
      doc: 'Reports `ratelimit_service_response_time_seconds` in milliseconds, for older dashboards.',
    }),
    path('PROMETHEUS_MAPPER_YAML', '', {
      doc: 'Mapping file in statsd_exporter format that renames metrics. Envoy Gateway sets this.',
    }),
    bool('DISABLE_STATS', 'false', { doc: 'Disables all metrics.' }),
    bool('USE_STATSD', 'false', {
      hasInferredDefault: true,
      doc: 'Sends metrics to statsd. Default: true if `STATSD_HOST`, `STATSD_PORT` or `RUNTIME_ROOT` is set, and neither `USE_PROMETHEUS` nor `USE_DOG_STATSD` is true.',
    }),
    text('STATSD_HOST', 'localhost', { doc: 'Host of the statsd server or Datadog agent.' }),
    port('STATSD_PORT', '8125', { doc: 'Port of the statsd server or Datadog agent.' }),
    choice('STATSD_PROTOCOL', 'tcp', ['tcp', 'udp'], {
      doc: 'Transport for statsd. Metrics for the Datadog agent always use UDP.',
    }),
    text('EXTRA_TAGS', '', {
      doc: 'Extra [tags](metrics.md#statsd-and-datadog) for every metric, as comma-separated `name:value` pairs.',
    }),
    duration('STATS_FLUSH_INTERVAL', '10s', [0, YEAR_MS], {
      doc: 'Interval between flushes to statsd or Datadog.',
    }),
    bool('USE_DOG_STATSD', 'false', {
      doc: 'Sends metrics to a Datadog agent, tagged with `DD_ENV`, `DD_SERVICE`, `DD_VERSION` and `DD_ENTITY_ID`.',
    }),
    text('USE_DOG_STATSD_MOGRIFIERS', '', {
      doc: 'Comma-separated names of rules that turn parts of a metric name into Datadog tags. Define rule `A` with `DOG_STATSD_MOGRIFIER_A_PATTERN` (a Go regular expression), `…_A_NAME` and `…_A_TAGS` (`tag:value,…`, where `$1` is the first capture group).',
    }),
    int('METRICS_SERIES_PER_DOMAIN_MAX', '10000', [1, 1_000_000], {
      origin: 'weir',
      unit: 'stats paths',
      doc: 'Maximum number of metric names per domain that contain descriptor values. Further values are reported as `other`.',
    }),
    int('METRICS_DOMAINS_MAX', '1000', [1, 100_000], {
      origin: 'weir',
      unit: 'domains',
      doc: 'Maximum number of domains with their own metrics. Further domains are reported as `other`.',
    }),
    int('METRICS_SERIES_MAX', '100000', [1, 10_000_000], {
      origin: 'weir',
      unit: 'stats paths',
      doc: 'Maximum number of metric names that contain descriptor values, across all domains.',
    }),
    int('METRICS_RULES_MAX', '1000', [0, 10_000], {
      origin: 'weir',
      unit: 'limits',
      doc: 'Maximum number of limits with `weir_rule_…` metrics. Limits that have rejected requests take priority.',
    }),
    int('METRICS_LIMITED_KEYS_MAX', '0', [0, 100], {
      origin: 'weir',
      unit: 'keys',
      doc: 'Number of keys (addresses, users, tokens) to list in the `weir_limited_key_…` metrics. The keys with the most rejections are listed.',
    }),
  ]),
  ...defineRows({ group: 'Tracing', origin: 'reference' }, [
    bool('TRACING_ENABLED', 'false', {
      doc: 'Exports [traces](../guides/monitoring.md#tracing) over OTLP.',
    }),
    text('TRACING_SERVICE_NAME', 'RateLimit', { doc: 'Service name in traces.' }),
    text('TRACING_SERVICE_NAMESPACE', '', { doc: 'Service namespace in traces.' }),
    text('TRACING_SERVICE_INSTANCE_ID', '', {
      doc: 'Service instance ID in traces. Default: a random ID.',
    }),
    choice('TRACING_EXPORTER_PROTOCOL', 'http', ['http', 'grpc'], {
      doc: 'Transport of the OTLP exporter.',
    }),
    float('TRACING_SAMPLING_RATE', '1', [0, 1], {
      doc: 'Fraction of requests to trace. If the caller sends a trace context, its sampling decision applies instead.',
    }),
    bool('TRACING_REQUEST_TEXT', 'false', {
      origin: 'weir',
      doc: 'Includes the full request in traces, including any addresses and tokens.',
    }),
    text('OTEL_SEMCONV_STABILITY_OPT_IN', '', {
      doc: 'Selects attribute names for gRPC spans: `rpc/old` for the previous names, or `rpc/dup` for both previous and current names.',
    }),
  ]),
];
