/**
 * Parses a statsd_exporter mapping file (PROMETHEUS_MAPPER_YAML), which maps dotted stat names to Prometheus names and
 * labels. As in statsd_exporter, globs are tried before regular expressions, and the first match wins.
 */
import { compileGoPattern } from '../go-pattern.ts';
import { escapeLabelValue, toMetricName } from '../stat-name.ts';

export type StatKind = 'counter' | 'gauge' | 'observer';

export interface MetricTarget {
  readonly metric: string;
  /** `{a="b"}`, or '' without labels. */
  readonly labels: string;
  /** The factor applied to a duration in milliseconds. */
  readonly scale: number;
}

/** Returns null if a mapping rule drops the stat, and undefined if no mapping rule matches. */
export type Mapping = (name: string, kind: StatKind) => MetricTarget | null | undefined;

export interface ParsedMapping {
  readonly mapping: Mapping;
  /** Warnings about unsupported keys. */
  readonly notes: readonly string[];
}

interface MappingRule {
  readonly match: string;
  readonly match_type?: string;
  readonly match_metric_type?: string;
  readonly name?: string;
  readonly labels?: Readonly<Record<string, unknown>>;
  readonly action?: string;
  readonly scale?: number;
}

/**
 * The keys that cause no warning. `timer_type`, `observer_type` and `ttl` are accepted but have no effect: durations
 * are always histograms, and series never expire.
 */
const KNOWN_KEYS = new Set(
  'match match_type match_metric_type name labels action scale help timer_type observer_type ttl'.split(
    ' ',
  ),
);
/** A capture group reference in a name or label. */
const GROUP_REFERENCE = /\$(?:\{(\d+)\}|(\d+))/g;
const METRIC_TYPES = new Map<unknown, StatKind>([
  ['counter', 'counter'],
  ['gauge', 'gauge'],
  ['timer', 'observer'],
  ['observer', 'observer'],
  ['histogram', 'observer'],
  ['distribution', 'observer'],
]);

/** Throws an error with a message for the operator if the text is not a valid mapping file. */
export async function parseMapping(text: string): Promise<ParsedMapping> {
  // Imported lazily: few deployments have a mapping file, and nothing else in this thread parses YAML.
  const { parse } = await import('yaml');
  const file = parse(text) as { mappings?: unknown; defaults?: { match_type?: string } } | null;
  const rules = file?.mappings ?? [];
  if (!Array.isArray(rules) || !rules.every(isRule)) {
    throw new Error('mappings must be a list, and every item needs a match key');
  }
  const notes = rules.flatMap((rule, index) => {
    const unknown = Object.keys(rule).filter((key) => !KNOWN_KEYS.has(key));
    return unknown.length === 0 ? [] : [`mappings[${index}]: ${unknown.join(', ')} has no effect`];
  });
  return { notes, mapping: compileMapping(rules, file?.defaults?.match_type) };
}

export function compileMapping(rules: readonly MappingRule[], matchType = 'glob'): Mapping {
  const compiled = rules.map((rule) => {
    const isRegex = (rule.match_type ?? matchType) === 'regex';
    return {
      rule,
      isRegex,
      matchName: isRegex ? createRegexMatcher(rule.match) : createGlobMatcher(rule.match),
    };
  });
  const ordered = [
    ...compiled.filter(({ isRegex }) => !isRegex),
    ...compiled.filter((mapping) => mapping.isRegex),
  ];
  return (name, kind) => {
    for (const { rule, matchName } of ordered) {
      const metricType = rule.match_metric_type;
      if (metricType !== undefined && METRIC_TYPES.get(metricType) !== kind) continue;
      const groups = matchName(name);
      if (groups !== null) return buildTarget(rule, groups);
    }
    return undefined;
  };
}

function isRule(rule: unknown): rule is MappingRule {
  return typeof rule === 'object' && rule !== null && 'match' in rule && rule.match !== '';
}

/** Each `*` matches and captures one dot-separated segment. */
function createGlobMatcher(match: string): (name: string) => readonly string[] | null {
  const parts = match.split('.');
  return (name) => {
    const segments = name.split('.');
    if (segments.length !== parts.length) return null;
    const isMatch = parts.every((part, index) => part === '*' || part === segments[index]);
    return isMatch ? segments.filter((_, index) => parts[index] === '*') : null;
  };
}

/**
 * A match must end at a dot or at the end of the name. Otherwise, the default pattern for `over_limit` would also match
 * `over_limit_with_local_cache`, and those hits would count twice. envoyproxy/ratelimit has that bug.
 */
function createRegexMatcher(match: string): (name: string) => readonly string[] | null {
  const pattern = compileGoPattern(match);
  return (name) => {
    const matcher = pattern.matcher(name);
    if (!matcher.find() || ![undefined, '.'].includes(name[matcher.end()])) return null;
    return Array.from(
      { length: matcher.groupCount() },
      (_, index) => matcher.group(index + 1) ?? '',
    );
  };
}

function buildTarget(rule: MappingRule, groups: readonly string[]): MetricTarget | null {
  if (rule.action === 'drop') return null;
  const expand = (text: unknown): string =>
    String(text).replaceAll(
      GROUP_REFERENCE,
      (_, braced, plain) => groups[Number(braced ?? plain) - 1] ?? '',
    );
  const labels = Object.entries(rule.labels ?? {})
    .toSorted(([a], [b]) => (a < b ? -1 : 1))
    .map(([name, value]) => `${name}="${escapeLabelValue(expand(value))}"`);
  return {
    metric: toMetricName(expand(rule.name)),
    labels: labels.length === 0 ? '' : `{${labels.join(',')}}`,
    scale: rule.scale ?? 1,
  };
}
