/**
 * Renders the metrics of envoyproxy/ratelimit (the reference implementation) for `/metrics`. A mapping (the default
 * one, or PROMETHEUS_MAPPER_YAML) turns their dotted stat names into Prometheus names and labels. Counters at 0 are
 * omitted, as in envoyproxy/ratelimit.
 *
 * Rendering yields to the event loop, because 100,000 series would otherwise stall requests. Lines are combined with
 * `join`, because `+` keeps each piece as a separate object, which slows garbage collection.
 */
import type { RuleStats } from '../core/counting/rule-stats.ts';
import { yieldToEventLoop } from '../runtime/pacer.ts';
import type { ComponentStatKind } from './component-stats.ts';
import { compileMapping, type Mapping, type MetricTarget } from './mapping/metric-mapping.ts';
import { formatHistogram, formatSample, withLabels } from './page-text.ts';
import { REFERENCE_METRICS } from './reference-metrics.ts';
import {
  formatNotFoundName,
  formatRuleStatName,
  listHistograms,
  listServiceStats,
  RULE_FIELDS,
  RULE_STATS,
} from './reference-stats.ts';
import type { NamedStats, RuleStatsRegistry } from './rule-stats-registry.ts';
import type { ServiceCounts } from './service-counts.ts';
import { toMetricName } from './stat-name.ts';

/** How many series are rendered per event loop turn: about 2 ms of work. */
const SERIES_PER_TURN = 2000;
/** Replaces SERIES_PER_TURN when a mapping file is used, because each series may then need a lookup in the mapping. */
const MAPPED_SERIES_PER_TURN = 500;
const HELP = new Map<string, string>(REFERENCE_METRICS.map(({ name, help }) => [name, help]));

/** The rule stats that have labels under the default mapping. RuleStatsRegistry precomputes those labels. */
const LABELED_FIELDS: readonly (keyof RuleStats)[] = [
  'totalHits',
  'overLimit',
  'nearLimit',
  'withinLimit',
  'shadowMode',
];
const UNLABELED_FIELDS = RULE_FIELDS.filter((field) => !LABELED_FIELDS.includes(field));

/** The default mapping for everything except rule stats. */
function createDefaultMapping(responseTimeAsMs: boolean): Mapping {
  return compileMapping([
    {
      match: 'ratelimit.service.call.should_rate_limit.*',
      // The in-flight gauge matches this pattern too.
      match_metric_type: 'counter',
      name: 'ratelimit_service_should_rate_limit_error',
      labels: { err_type: '$1' },
    },
    {
      match: 'ratelimit_server.*.total_requests',
      name: 'ratelimit_service_total_requests',
      labels: { grpc_method: '$1' },
    },
    {
      match: 'ratelimit_server.*.response_time',
      name: 'ratelimit_service_response_time_seconds',
      labels: { grpc_method: '$1' },
      scale: responseTimeAsMs ? 1 : 0.001,
    },
    {
      match: 'ratelimit.*.cmd_time',
      name: 'ratelimit_redis_cmd_time_seconds',
      labels: { pool: '$1' },
      scale: 0.001,
    },
  ]);
}

/**
 * The samples of one metric. `labels` and `sum` describe the first sample. Stats with the same labels are summed, as in
 * envoyproxy/ratelimit.
 */
interface Family {
  readonly kind: ComponentStatKind;
  readonly labels: string;
  sum: number;
  /** The other samples, by their labels. Null until needed: there can be 100,000 families, and most have one sample. */
  others: Map<string, number> | null;
}

export interface ReferencePageOptions {
  readonly registry: RuleStatsRegistry;
  readonly service: ServiceCounts;
  /** Null selects the default mapping. */
  readonly mapping: Mapping | null;
  readonly responseTimeAsMs: boolean;
}

export class ReferencePage {
  readonly #registry: RuleStatsRegistry;
  readonly #service: ServiceCounts;
  readonly #mapping: Mapping;
  readonly #hasMappingFile: boolean;
  /**
   * Caches each rule's Prometheus names and labels in RULE_FIELDS order, because a lookup in the mapping takes
   * microseconds. An entry is released when the registry removes its rule.
   */
  readonly #targets = new WeakMap<NamedStats, (MetricTarget | null | undefined)[]>();

  constructor({ registry, service, mapping, responseTimeAsMs }: ReferencePageOptions) {
    this.#registry = registry;
    this.#service = service;
    this.#mapping = mapping ?? createDefaultMapping(responseTimeAsMs);
    this.#hasMappingFile = mapping !== null;
  }

  /** Yields chunks of whole lines, with an event loop turn between them. `tags` are extra labels for every metric. */
  async *render(tags: string): AsyncGenerator<string> {
    yield this.#renderHistograms(tags);
    if (!this.#hasMappingFile)
      for (const field of LABELED_FIELDS) yield* this.#renderLabeled(field, tags);
    const families = new Map<string, Family>();
    for (const { name, kind, value } of listServiceStats(this.#service)) {
      if (value !== 0 || kind === 'gauge')
        addSample(families, this.#findTarget(name, kind), value, kind);
    }
    for (const [domain, count] of this.#registry.notFound()) {
      addSample(families, this.#findTarget(formatNotFoundName(domain), 'counter'), count);
    }
    const { named } = this.#registry;
    const seriesPerTurn = this.#hasMappingFile ? MAPPED_SERIES_PER_TURN : SERIES_PER_TURN;
    for (let offset = 0; offset < named.length; offset += seriesPerTurn) {
      for (const rule of named.slice(offset, offset + seriesPerTurn)) this.#addRule(families, rule);
      await yieldToEventLoop();
    }
    yield* renderFamilies(families, tags);
  }

  #renderHistograms(tags: string): string {
    const seen = new Set<string>();
    const lines = listHistograms(this.#service).map(([name, times]) => {
      const target = this.#findTarget(name, 'observer');
      if (target === null || times.count === 0) return '';
      const header = seen.has(target.metric) ? '' : formatHeader(target.metric, 'histogram');
      seen.add(target.metric);
      return header + formatHistogram(target, times, tags);
    });
    return lines.join('');
  }

  async *#renderLabeled(field: keyof RuleStats, tags: string): AsyncGenerator<string> {
    const metric = `ratelimit_service_rate_limit_${RULE_STATS[field]}`;
    const { labeled } = this.#registry;
    let hasHeader = false;
    for (let offset = 0; offset < labeled.length; offset += SERIES_PER_TURN) {
      const lines: string[] = [];
      for (const { labels, members } of labeled.slice(offset, offset + SERIES_PER_TURN)) {
        let sum = 0;
        for (const stats of members) sum += stats[field];
        if (sum !== 0) lines.push(metric, withLabels(labels, tags), ' ', formatSample(sum), '\n');
      }
      if (lines.length > 0 && !hasHeader) {
        hasHeader = true;
        lines.unshift(formatHeader(metric, 'counter'));
      }
      if (lines.length > 0) yield lines.join('');
      await yieldToEventLoop();
    }
  }

  #addRule(families: Map<string, Family>, rule: NamedStats): void {
    const { name, stats } = rule;
    if (!this.#hasMappingFile) {
      for (const field of UNLABELED_FIELDS) {
        if (stats[field] !== 0) addSample(families, toUnmappedTarget(rule, field), stats[field]);
      }
      return;
    }
    const targets = this.#targets.getOrInsertComputed(rule, () => []);
    for (const [index, field] of RULE_FIELDS.entries()) {
      if (stats[field] === 0) continue;
      if (targets[index] === undefined) {
        const target = this.#mapping(formatRuleStatName(name, field), 'counter');
        targets[index] = target === undefined ? toUnmappedTarget(rule, field) : target;
      }
      addSample(families, targets[index], stats[field]);
    }
  }

  /** Returns null if the mapping drops the stat. Unmapped stats keep their name, with dots replaced by underscores. */
  #findTarget(name: string, kind: ComponentStatKind | 'observer'): MetricTarget | null {
    const target = this.#mapping(name, kind);
    return target === undefined ? toFlatTarget(name) : target;
  }
}

/** The path of a request-supplied limit holds the client's values, so a flat name would be a new metric per client. */
function toUnmappedTarget(
  { name, statsPath, labels }: NamedStats,
  field: keyof RuleStats,
): MetricTarget {
  return statsPath.isRequestLimit === true && UNLABELED_FIELDS.includes(field)
    ? { metric: `ratelimit_service_rate_limit_${RULE_STATS[field]}`, labels, scale: 1 }
    : toFlatTarget(formatRuleStatName(name, field));
}

function toFlatTarget(name: string): MetricTarget {
  return { metric: toMetricName(name), labels: '', scale: 1 };
}

function addSample(
  families: Map<string, Family>,
  target: MetricTarget | null,
  unscaled: number,
  kind: ComponentStatKind = 'counter',
): void {
  if (target === null) return;
  const { metric, labels, scale } = target;
  const value = unscaled * scale;
  const family = families.get(metric);
  if (family === undefined) families.set(metric, { kind, labels, sum: value, others: null });
  else if (family.labels === labels) family.sum += value;
  else {
    family.others ??= new Map();
    family.others.set(labels, (family.others.get(labels) ?? 0) + value);
  }
}

async function* renderFamilies(
  families: ReadonlyMap<string, Family>,
  tags: string,
): AsyncGenerator<string> {
  let lines: string[] = [];
  for (const line of formatFamilies(families, tags)) {
    lines.push(line);
    if (lines.length < SERIES_PER_TURN) continue;
    yield lines.join('');
    lines = [];
    await yieldToEventLoop();
  }
  yield lines.join('');
}

function* formatFamilies(families: ReadonlyMap<string, Family>, tags: string): Iterable<string> {
  for (const [metric, { kind, labels: firstLabels, sum, others }] of families) {
    yield `${formatHeader(metric, kind)}${metric}${withLabels(firstLabels, tags)} ${formatSample(sum)}\n`;
    for (const [labels, value] of others ?? []) {
      yield `${metric}${withLabels(labels, tags)} ${formatSample(value)}\n`;
    }
  }
}

function formatHeader(metric: string, type: string): string {
  const help = HELP.get(metric);
  return `${help === undefined ? '' : `# HELP ${metric} ${help}\n`}# TYPE ${metric} ${type}\n`;
}
