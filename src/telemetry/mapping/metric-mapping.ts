/**
 * Maps dotted stat names to Prometheus names and labels, by the rules of a statsd_exporter mapping file. As in
 * statsd_exporter, globs are tried before regular expressions, and the first match wins.
 */
import { compileGoPattern } from '../go-pattern.ts';
import { escapeLabelValue, toMetricName } from '../stat-name.ts';

export type StatKind = 'counter' | 'gauge' | 'observer';

export interface MetricTarget {
  readonly metric: string;
  /** `{a="b"}`, or '' without labels. */
  readonly labels: string;
  /** The factor applied to the stat's value. Durations are in milliseconds. */
  readonly scale: number;
}

/** Returns null if a mapping rule drops the stat, and undefined if no mapping rule matches. */
export type Mapping = (name: string, kind: StatKind) => MetricTarget | null | undefined;

/** YAML gives an unquoted value a type, which statsd_exporter ignores. */
type Scalar = string | number | boolean | null;

export interface MappingRule {
  readonly match: string;
  readonly match_type?: string;
  readonly match_metric_type?: string;
  readonly name?: Scalar;
  readonly labels?: Readonly<Record<string, Scalar>>;
  readonly action?: string;
  readonly scale?: number;
}

export interface MappingDefaults {
  readonly match_type?: string;
  /** If true, the most specific glob wins instead of the first. */
  readonly glob_disable_ordering?: boolean;
}

/** Fills a name or a label value with the captures of one match. */
type Expand = (template: string) => string;
type Matcher = (name: string) => Expand | null;

/** A reference is as long as possible, so `$1_total` names the group `1_total`, and is empty. */
const GLOB_REFERENCE = /\$\{?([\w$]+)\}?/g;
const REGEX_REFERENCE = /\$(?:\$|\{(\w+)\}|(\w+))/g;
const LOCAL_CACHE_SUFFIX = '_with_local_cache';

export const METRIC_TYPES: ReadonlyMap<unknown, StatKind> = new Map([
  ['counter', 'counter'],
  ['gauge', 'gauge'],
  ['timer', 'observer'],
  ['observer', 'observer'],
  ['histogram', 'observer'],
  ['distribution', 'observer'],
]);

/** Throws if a regular expression is invalid. */
export function compileMapping(
  rules: readonly MappingRule[],
  defaults: MappingDefaults = {},
): Mapping {
  const globs = rules.filter((rule) => !isRegexRule(rule, defaults));
  if (defaults.glob_disable_ordering === true) globs.sort(compareSpecificity);
  const ordered = [
    ...globs.map((rule) => ({ rule, matchName: createGlobMatcher(rule) })),
    ...rules
      .filter((rule) => isRegexRule(rule, defaults))
      .map((rule) => ({ rule, matchName: createRegexMatcher(rule) })),
  ];
  return (name, kind) => {
    for (const { rule, matchName } of ordered) {
      const metricType = rule.match_metric_type;
      if (metricType && METRIC_TYPES.get(metricType) !== kind) continue;
      const expand = matchName(name);
      if (expand !== null) return buildTarget(rule, expand);
    }
    return undefined;
  };
}

export function isRegexRule(rule: MappingRule, defaults: MappingDefaults): boolean {
  return (rule.match_type ?? defaults.match_type) === 'regex';
}

/** At the first segment where only one glob has `*`, the other glob is more specific, and comes first. */
function compareSpecificity(a: MappingRule, b: MappingRule): number {
  const toWildcardMask = ({ match }: MappingRule): string =>
    match.replaceAll(/[^.]+/g, (segment) => (segment === '*' ? '1' : '0'));
  const [maskA, maskB] = [toWildcardMask(a), toWildcardMask(b)];
  return Number(maskA > maskB) - Number(maskA < maskB);
}

/** Each `*` matches and captures one dot-separated segment. */
function createGlobMatcher({ match }: MappingRule): Matcher {
  const parts = match.split('.');
  return (name) => {
    const segments = name.split('.');
    if (segments.length !== parts.length) return null;
    if (!parts.every((part, index) => part === '*' || part === segments[index])) return null;
    const captures = segments.filter((_, index) => parts[index] === '*');
    return (template) =>
      template.replaceAll(GLOB_REFERENCE, (_, group: string) => captures[Number(group) - 1] ?? '');
  };
}

/**
 * A pattern may match any part of a name. The one exception is that a pattern for `over_limit` does not rename
 * `over_limit_with_local_cache`, because those hits would count twice. envoyproxy/ratelimit has that bug.
 */
function createRegexMatcher({ match, action }: MappingRule): Matcher {
  const pattern = compileGoPattern(match);
  const groups = new Map(Object.entries(pattern.namedGroups()));
  for (let index = 0; index <= pattern.groupCount(); index += 1) groups.set(String(index), index);
  return (name) => {
    const matcher = pattern.matcher(name);
    if (!matcher.find()) return null;
    if (action !== 'drop' && name.slice(matcher.end()) === LOCAL_CACHE_SUFFIX) return null;
    return (template) =>
      template.replaceAll(REGEX_REFERENCE, (reference, braced?: string, plain?: string) => {
        if (reference === '$$') return '$';
        const index = groups.get(braced ?? plain ?? '');
        return index === undefined ? '' : (matcher.group(index) ?? '');
      });
  };
}

/** Returns null if the rule drops the stat, or gives it an empty name. */
function buildTarget(rule: MappingRule, expand: Expand): MetricTarget | null {
  const name = rule.action === 'drop' ? '' : expand(String(rule.name ?? ''));
  if (name === '') return null;
  const labels = Object.entries(rule.labels ?? {})
    .toSorted(([a], [b]) => (a < b ? -1 : 1))
    .map(([label, value]) => `${label}="${escapeLabelValue(expand(String(value ?? '')))}"`);
  return {
    metric: toMetricName(name),
    labels: labels.length === 0 ? '' : `{${labels.join(',')}}`,
    scale: rule.scale ?? 1,
  };
}
