/**
 * Converts dotted stat names to Prometheus names and labels, following the default mapping of envoyproxy/ratelimit. The
 * first three segments of `<domain>.<path>` become domain, key1 and key2, and the rest is dropped. If a domain contains
 * dots, its later segments therefore end up in key1 and key2.
 */

const STATSD_SYNTAX = /[:|]/g;
/** The dots in an IPv4 address would be read as segment separators. */
const IPV4 = /\d{1,3}\.\d{1,3}\.\d{1,3}\.\d{1,3}/g;
/** Matches by code point, so that a surrogate pair becomes one underscore. */
const NOT_IN_METRIC_NAMES = /[^a-zA-Z0-9_:]/gu;
/** Control characters, and line and paragraph separators. */
const UNPRINTABLE = /[\p{Cc}\p{Zl}\p{Zp}]/gu;
const LABEL_SYNTAX = /["\\\n]/g;
/** A value from a request must not inject terminal escape sequences into `/metrics`. */
const TERMINAL_CONTROLS = /(?![\t\n])\p{Cc}/gu;

/** Replaces characters that statsd would misread with underscores. */
export function sanitizeStatName(name: string): string {
  return name
    .replaceAll(STATSD_SYNTAX, '_')
    .replaceAll(IPV4, (address) => address.replaceAll('.', '_'));
}

/** Keeps a caller-supplied name on one line. */
export function toPrintableName(name: string): string {
  return name.replaceAll(UNPRINTABLE, '_');
}

/** Formats a sanitized name as `{domain="shop",key1="user",key2="path_/cart"}`. */
export function formatLabels(statName: string): string {
  const [domain = '', key1 = '', key2] = statName.split('.', 3);
  const parts = ['{domain="', escapeLabelValue(domain), '",key1="', escapeLabelValue(key1)];
  if (key2 !== undefined) parts.push('",key2="', escapeLabelValue(key2));
  parts.push('"}');
  return parts.join('');
}

/**
 * Replaces invalid characters with `_`, and puts `_` before a leading digit. V8 stores the result of `replaceAll` as
 * many fragments, which take 5× the memory. The `replace` call has the side effect of merging them.
 */
export function toMetricName(name: string): string {
  return name.replaceAll(NOT_IN_METRIC_NAMES, '_').replace(/^(?=\d)/, '_');
}

/** Replaces terminal control characters with underscores. Does not escape the value, because prom-client does that. */
export function toPrintableValue(text: string): string {
  return text.replaceAll(TERMINAL_CONTROLS, '_');
}

export function escapeLabelValue(text: string): string {
  return toPrintableValue(text).replaceAll(LABEL_SYNTAX, (char) =>
    char === '\n' ? '\\n' : `\\${char}`,
  );
}
