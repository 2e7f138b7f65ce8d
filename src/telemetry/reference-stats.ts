/**
 * The dotted stat names of envoyproxy/ratelimit (the reference implementation). `/stats` and statsd use them unchanged,
 * and a mapping translates them for Prometheus.
 */
import type { RuleStats } from '../core/counting/rule-stats.ts';
import type { ComponentStat } from './component-stats.ts';
import type { DurationHistogram } from './duration-histogram.ts';
import type { RuleStatsRegistry } from './rule-stats-registry.ts';
import type { ServiceCounts } from './service-counts.ts';
import { sanitizeStatName, toPrintableName } from './stat-name.ts';

const CALL_STAT_PREFIX = 'ratelimit.service.call.should_rate_limit';

/** The name suffix of each rule stat. */
export const RULE_STATS: Readonly<Record<keyof RuleStats, string>> = {
  totalHits: 'total_hits',
  overLimit: 'over_limit',
  nearLimit: 'near_limit',
  withinLimit: 'within_limit',
  shadowMode: 'shadow_mode',
  overLimitWithLocalCache: 'over_limit_with_local_cache',
  totalNegativeHits: 'total_negative_hits',
};
export const RULE_FIELDS = Object.keys(RULE_STATS) as (keyof RuleStats)[];

const SERVICE_STATS = {
  storeErrors: `${CALL_STAT_PREFIX}.redis_error`,
  serviceErrors: `${CALL_STAT_PREFIX}.service_error`,
  failedLimitsLoads: 'ratelimit.service.config_load_error',
  limitsLoads: 'ratelimit.service.config_load_success',
  globalShadowResponses: 'ratelimit.service.global_shadow_mode',
} as const;
export const SERVICE_FIELDS = Object.keys(SERVICE_STATS) as (keyof typeof SERVICE_STATS)[];

/** `path` must be sanitized and start with the domain. */
export function formatRuleStatName(path: string, field: keyof RuleStats): string {
  return `ratelimit.service.rate_limit.${path}.${RULE_STATS[field]}`;
}

export function formatNotFoundName(domain: string): string {
  return `ratelimit.service.rate_limit.${sanitizeStatName(domain)}.domain_not_found`;
}

export function getServiceStatName(field: keyof typeof SERVICE_STATS): string {
  return SERVICE_STATS[field];
}

export function formatCallNames(method: string): {
  readonly total: string;
  readonly times: string;
} {
  const name = `ratelimit_server.${method}`;
  return { total: `${name}.total_requests`, times: `${name}.response_time` };
}

export function listServiceStats(service: ServiceCounts): ComponentStat[] {
  const counters = [
    ...SERVICE_FIELDS.map((field) => [SERVICE_STATS[field], service[field]] as const),
    ...Object.entries(service.responseTimes).map(
      ([method, { count }]) => [formatCallNames(method).total, count] as const,
    ),
  ];
  return [
    ...counters.map(([name, value]) => ({ name, kind: 'counter', value }) as const),
    ...service.components.list(),
  ];
}

export function listHistograms(service: ServiceCounts): (readonly [string, DurationHistogram])[] {
  return [
    ...Object.entries(service.responseTimes).map(
      ([method, times]) => [formatCallNames(method).times, times] as const,
    ),
    ...service.poolTimes,
  ];
}

/** Lazily yields the lines of /stats: all gauges and the nonzero counters. */
export function* formatStatLines(
  registry: RuleStatsRegistry,
  service: ServiceCounts,
): Iterable<string> {
  for (const { name, kind, value } of listServiceStats(service)) {
    if (value !== 0 || kind === 'gauge') yield `${name}: ${value}`;
  }
  for (const [domain, count] of registry.notFound()) {
    yield `${toPrintableName(formatNotFoundName(domain))}: ${count}`;
  }
  for (const { name, stats } of registry.named) {
    const path = toPrintableName(name);
    for (const field of RULE_FIELDS) {
      if (stats[field] !== 0) yield `${formatRuleStatName(path, field)}: ${stats[field]}`;
    }
  }
}
