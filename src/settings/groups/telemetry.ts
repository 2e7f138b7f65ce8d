/** Builds the settings of the optional outputs: statsd, traces and the event stream. */
import type { SettingsContext } from '../context.ts';
import { sanitizeForMessage } from '../parse-value.ts';

export type StatsdTag = readonly [name: string, value: string];

/** A mogrifier is envoyproxy/ratelimit's term for a pattern that turns parts of a metric name into Datadog tags. */
interface MogrifierSettings {
  readonly name: string;
  readonly pattern: string;
  readonly to: string;
  readonly tags: readonly string[];
}

/** With a shorter flush interval, sending metrics would cause more traffic than serving requests. */
const FLUSH_INTERVAL_MS_MIN = 100;
/** These characters have a meaning in the statsd protocol, so tags must not contain them. */
const SEPARATORS = /[.:|]/g;
const DATADOG_TAGS = [
  ['DD_ENTITY_ID', 'dd.internal.entity_id'],
  ['DD_ENV', 'env'],
  ['DD_SERVICE', 'service'],
  ['DD_VERSION', 'version'],
] as const;

/**
 * A valid stream name. Braces are excluded because they would override the hash tag that Weir adds for Redis Cluster.
 */
const STREAM_NAME = /^[A-Za-z0-9][A-Za-z0-9:._-]{0,199}$/;

/**
 * Parses EXTRA_TAGS, sorted by name. As in envoyproxy/ratelimit, tags without a name or value are skipped. An invalid
 * tag is only logged, because it must not prevent startup.
 */
export function parseExtraTags({ values, notes }: SettingsContext): readonly StatsdTag[] {
  const tags = new Map<string, string>();
  for (const pair of values.EXTRA_TAGS === '' ? [] : values.EXTRA_TAGS.split(',')) {
    const [name = '', ...rest] = pair.split(':');
    if (rest.length === 0) {
      notes.push(
        `EXTRA_TAGS must be name:value pairs, so "${sanitizeForMessage(pair)}" is ignored; for example ` +
          'EXTRA_TAGS=env:prod,team:edge',
      );
    }
    const value = rest.join(':');
    if (name !== '' && value !== '') tags.set(replaceSeparators(name), replaceSeparators(value));
  }
  return [...tags].toSorted(([a], [b]) => (a < b ? -1 : 1));
}

export function buildStatsdSettings(context: SettingsContext, tags: readonly StatsdTag[]) {
  const { values, isSet, notes } = context;
  const { USE_DOG_STATSD: isDatadog, STATS_FLUSH_INTERVAL: everyMs } = values;
  // envoyproxy/ratelimit sends by default, so its manifests may set only the address. A Kubernetes service link
  // (STATSD_PORT=tcp://…) does not count.
  const hasAddress = isSet('STATSD_HOST') || /^\d+$/.test(context.getEnv('STATSD_PORT'));
  // RUNTIME_ROOT marks a manifest of envoyproxy/ratelimit, which may rely on the default address too.
  const isImplied = (hasAddress || isSet('RUNTIME_ROOT')) && !values.USE_PROMETHEUS;
  const isPlain = isSet('USE_STATSD') ? values.USE_STATSD : isImplied;
  if (values.DISABLE_STATS || !(isDatadog || isPlain)) {
    if (isSet('STATSD_HOST') && !isSet('USE_STATSD') && !values.DISABLE_STATS) {
      notes.push('STATSD_HOST has no effect while USE_PROMETHEUS is true');
    }
    return null;
  }
  if (everyMs < FLUSH_INTERVAL_MS_MIN) {
    notes.push(`STATS_FLUSH_INTERVAL is below the minimum: using ${FLUSH_INTERVAL_MS_MIN}ms`);
  }
  return {
    /** `dogstatsd` is Datadog's variant, which supports tags. */
    dialect: isDatadog ? 'dogstatsd' : 'statsd',
    protocol: isDatadog ? 'udp' : values.STATSD_PROTOCOL,
    // envoyproxy/ratelimit needs brackets around an IPv6 address.
    host: values.STATSD_HOST.replace(/^\[(.*)\]$/, '$1'),
    port: values.STATSD_PORT,
    /** No setting asks for statsd, so a missing server is no problem. */
    isOptional: !isDatadog && !hasAddress && !isSet('USE_STATSD'),
    everyMs: Math.max(everyMs, FLUSH_INTERVAL_MS_MIN),
    tags: isDatadog ? [...readDatadogTags(context), ...tags] : tags,
    mogrifiers: isDatadog ? readMogrifiers(context) : [],
  } as const;
}

function readDatadogTags({ getEnv }: SettingsContext): StatsdTag[] {
  return DATADOG_TAGS.map(([variable, tag]) => [tag, getEnv(variable)] as const).filter(
    ([, value]) => value !== '',
  );
}

function readMogrifiers({ values, getEnv, notes }: SettingsContext): readonly MogrifierSettings[] {
  const names = values.USE_DOG_STATSD_MOGRIFIERS.split(',').filter((name) => name !== '');
  return names.flatMap((name) => {
    const readField = (field: string): string => {
      const variable = `DOG_STATSD_MOGRIFIER_${name}_${field}`;
      // envoyproxy/ratelimit reads the uppercase name.
      return getEnv(variable) || getEnv(variable.toUpperCase());
    };
    const missing = ['PATTERN', 'NAME'].filter((suffix) => readField(suffix) === '');
    for (const field of missing) {
      notes.push(
        `no ${field} specified for mogrifier ${sanitizeForMessage(name)}: set DOG_STATSD_MOGRIFIER_${sanitizeForMessage(name)}_${field}`,
      );
    }
    if (missing.length > 0) return [];
    const tags = readField('TAGS');
    const mogrifier = { name, pattern: readField('PATTERN'), to: readField('NAME') };
    return [{ ...mogrifier, tags: tags === '' ? [] : tags.split(',') }];
  });
}

function replaceSeparators(text: string): string {
  return text.replaceAll(SEPARATORS, '_');
}

/** Returns null if tracing is disabled. The OpenTelemetry packages read the `OTEL_…` exporter variables themselves. */
export function buildTracingSettings({ values }: SettingsContext) {
  if (!values.TRACING_ENABLED) return null;
  return {
    serviceName: values.TRACING_SERVICE_NAME,
    serviceNamespace: values.TRACING_SERVICE_NAMESPACE,
    /** If '', a random ID is used. */
    serviceInstanceId: values.TRACING_SERVICE_INSTANCE_ID,
    protocol: values.TRACING_EXPORTER_PROTOCOL,
    samplingRate: values.TRACING_SAMPLING_RATE,
    /** Spans include the full request, and the response as JSON. */
    includesRequestText: values.TRACING_REQUEST_TEXT,
    conventions: parseConventions(values.OTEL_SEMCONV_STABILITY_OPT_IN),
  } as const;
}

/**
 * OTEL_SEMCONV_STABILITY_OPT_IN is a list of options, such as `http,rpc/dup`. Only `rpc/old` and `rpc/dup` affect the
 * attribute names of gRPC spans. If both are listed, the one that comes first in the variable applies.
 */
function parseConventions(text: string): 'stable' | 'old' | 'both' {
  const options = text.split(',').map((option) => option.trim());
  const rpcOption = options.find((option) => option === 'rpc/old' || option === 'rpc/dup');
  if (rpcOption === undefined) return 'stable';
  return rpcOption === 'rpc/old' ? 'old' : 'both';
}

/** Returns null if events are disabled. They are stored in the same Redis as the counters. */
export function buildEventSettings(
  { values, isSet, problems, notes }: SettingsContext,
  backend: 'redis' | 'memory',
) {
  const stream = values.EVENTS_STREAM;
  if (stream === '') {
    if (isSet('EVENTS_MAXLEN'))
      notes.push('EVENTS_MAXLEN has no effect while EVENTS_STREAM is unset');
    return null;
  }
  if (!STREAM_NAME.test(stream)) {
    problems.push(
      `EVENTS_STREAM="${sanitizeForMessage(stream)}" must be a name of 1 to 200 letters, digits, colons, dots, ` +
        'hyphens and underscores; for example EVENTS_STREAM=weir:events',
    );
  }
  if (backend === 'memory') {
    problems.push(
      'EVENTS_STREAM requires Redis, but counters are in memory: set REDIS_URL, or unset EVENTS_STREAM',
    );
  }
  // There are two Redis streams: `stream` for audit events, and `<stream>:abuse` for abuse events. Each is trimmed to
  // about `maxLength` entries. On Redis Cluster, Weir adds a hash tag to the name.
  return { stream, maxLength: values.EVENTS_MAXLEN } as const;
}
