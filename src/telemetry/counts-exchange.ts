/**
 * Transfers metric counts from worker processes to their supervisor, and from a process to its statsd reporter. Reports
 * carry deltas, so totals never decrease when a worker exits. A path is the dotted name of a rule's stats. Each path is
 * sent once, and later reports refer to it by index.
 */
import type { RuleStats, RuleTally } from '../core/counting/rule-stats.ts';
import { RESPONSE_KINDS, type RpcMethodName } from '../protocol/handlers/rpc-observer.ts';
import type { ComponentStat } from './component-stats.ts';
import type { DurationHistogram } from './duration-histogram.ts';
import { RULE_FIELDS, SERVICE_FIELDS } from './reference-stats.ts';
import type { NamedStats, RuleStatsRegistry, StatsPath } from './rule-stats-registry.ts';
import type { ServiceCounts } from './service-counts.ts';

/** With this many paths, a report takes about 2 ms to process and a few hundred kilobytes. */
const REPORT_PATHS_MAX = 2000;

export interface CountsReport {
  /**
   * The indexes of removed paths, in ascending order. Apply them first: all other indexes in the report refer to the
   * list after the removal.
   */
  readonly removed: readonly number[];
  /** New paths, appended to those of earlier reports. */
  readonly paths: readonly StatsPath[];
  /** For each changed path, its index followed by the deltas of its RULE_FIELDS. */
  readonly added: readonly number[];
  /** For each unknown domain, the number of descriptors received since the last report. */
  readonly notFound: readonly (readonly [domain: string, added: number])[];
  /** Deltas of the service-wide counters, in SERVICE_FIELDS order. */
  readonly service: readonly number[];
  /** Response count deltas in RESPONSE_KINDS order, followed by the same for responses from a failure mode. */
  readonly responses: readonly number[];
  readonly paymentsOverLimit: number;
  readonly exemptCalls: number;
  /** `/json` latency, as the delta of two `DurationHistogram` snapshots. */
  readonly jsonTimes: readonly number[];
  /** gRPC latencies by method, in the same form as `jsonTimes`. */
  readonly times: readonly (readonly [method: RpcMethodName, added: readonly number[]])[];
  readonly poolTimes: readonly (readonly [name: string, added: readonly number[]])[];
  readonly components: readonly ComponentReport[];
  /**
   * The tallies (hit and rejection totals) of the limits that changed. Only filled in reports from a worker to the
   * supervisor.
   */
  readonly tallies: readonly TallyReport[];
}

/** `numbers` has the deltas of SUM_FIELDS, followed by the current values of PEAK_FIELDS. */
type TallyReport = readonly [pathIndex: number, limit: string, numbers: readonly number[]];

const SUM_FIELDS = [
  'within',
  'over',
  'shadowed',
  'rejections',
  'shadowRejections',
  'lockouts',
  'allowedCharges',
  'refunds',
  'deliberateRejections',
] as const;
const PEAK_FIELDS = ['peakUtilization', 'previousPeakUtilization'] as const;
const TALLY_FIELDS = [...SUM_FIELDS, ...PEAK_FIELDS] as const;

/** `value` is the current value and `added` is the delta. */
export interface ComponentReport extends ComponentStat {
  readonly added: number;
}

type PathCounts = Pick<CountsReport, 'paths' | 'added' | 'tallies'>;
type ServiceWideCounts = Omit<CountsReport, 'removed' | keyof PathCounts>;
const NO_SERVICE_WIDE_COUNTS: ServiceWideCounts = {
  notFound: [],
  service: [],
  times: [],
  poolTimes: [],
  components: [],
  responses: [],
  paymentsOverLimit: 0,
  exemptCalls: 0,
  jsonTimes: [],
};

export interface ProcessCounts {
  readonly registry: RuleStatsRegistry;
  readonly service: ServiceCounts;
}

/**
 * Produces the reports for one consumer. Each report builds on the earlier ones, so the consumer must keep using the
 * same reporter.
 */
export class CountsReporter {
  readonly #registry: RuleStatsRegistry;
  readonly #service: ServiceCounts;
  /** The registry's list of paths at the last report. The registry replaces the list when it removes paths. */
  #namedStats: readonly NamedStats[];
  /** The last reported RULE_FIELDS of all paths, in one flat array ordered by path index. */
  #reported: number[] = [];
  /** The last reported TALLY_FIELDS. Null if tallies are not reported. */
  readonly #reportedTallies: WeakMap<RuleTally, number[]> | null;
  /** The last reported values of the service-wide counts, by name. */
  readonly #reportedValues = new Map<string, readonly number[]>();

  constructor({ registry, service }: ProcessCounts, { reportsTallies = false } = {}) {
    this.#registry = registry;
    this.#namedStats = registry.named;
    this.#service = service;
    this.#reportedTallies = reportsTallies ? new WeakMap() : null;
  }

  /** Yields the deltas since the last call, in one or more reports of bounded size. */
  *take(): Iterable<CountsReport> {
    const removed = this.#takeRemoved();
    const end = this.#namedStats.length;
    yield { removed, ...this.#takePaths(0, end), ...this.#takeServiceWide() };
    for (let from = REPORT_PATHS_MAX; from < end; from += REPORT_PATHS_MAX) {
      yield { removed: [], ...this.#takePaths(from, end), ...NO_SERVICE_WIDE_COUNTS };
    }
  }

  /**
   * Returns the indexes of the paths that the registry has removed. Relies on the remaining paths keeping their order.
   */
  #takeRemoved(): number[] {
    const before = this.#namedStats;
    const { named } = this.#registry;
    if (named === before) return [];
    this.#namedStats = named;
    const removed: number[] = [];
    const reported: number[] = [];
    for (
      let pathIndex = 0, currentIndex = 0;
      pathIndex * RULE_FIELDS.length < this.#reported.length;
      pathIndex += 1
    ) {
      if (before[pathIndex] !== named[currentIndex]) {
        removed.push(pathIndex);
        continue;
      }
      currentIndex += 1;
      const first = pathIndex * RULE_FIELDS.length;
      for (let index = first; index < first + RULE_FIELDS.length; index += 1)
        reported.push(this.#reported[index] as number);
    }
    this.#reported = reported;
    return removed;
  }

  #takePaths(from: number, end: number): PathCounts {
    const paths: StatsPath[] = [];
    const added: number[] = [];
    const changed: TallyReport[] = [];
    const reported = this.#reported;
    const to = Math.min(from + REPORT_PATHS_MAX, end);
    for (const [index, { statsPath, stats, tallies }] of this.#namedStats
      .slice(from, to)
      .entries()) {
      const pathIndex = from + index;
      const first = pathIndex * RULE_FIELDS.length;
      if (reported.length === first) {
        paths.push(statsPath);
        for (const _ of RULE_FIELDS) reported.push(0);
      }
      for (const tally of tallies) this.#takeTally(pathIndex, tally, changed);
      if (!RULE_FIELDS.some((field, offset) => stats[field] !== reported[first + offset])) continue;
      added.push(pathIndex);
      for (const [offset, field] of RULE_FIELDS.entries()) {
        added.push(stats[field] - (reported[first + offset] as number));
        reported[first + offset] = stats[field];
      }
    }
    return { paths, added, tallies: changed };
  }

  #takeTally(pathIndex: number, tally: RuleTally, changed: TallyReport[]): void {
    const { within, over, shadowed, rejections, shadowRejections, peakUtilization } = tally;
    const calls = rejections + shadowRejections + tally.allowedCharges + tally.refunds;
    const activity = within + over + shadowed + calls + peakUtilization;
    // Most limits in large files are never hit.
    if (this.#reportedTallies === null || activity === 0) return;
    const reported = this.#reportedTallies.get(tally) ?? TALLY_FIELDS.map(() => 0);
    if (TALLY_FIELDS.every((field, index) => tally[field] === reported[index])) return;
    const numbers = TALLY_FIELDS.map((field, index) => {
      const before = index < SUM_FIELDS.length ? (reported[index] as number) : 0;
      reported[index] = tally[field];
      return tally[field] - before;
    });
    this.#reportedTallies.set(tally, reported);
    changed.push([pathIndex, tally.limit, numbers]);
  }

  #takeServiceWide(): ServiceWideCounts {
    const { responseTimes, poolTimes, jsonTimes, components } = this.#service;
    const methods = Object.entries(responseTimes) as [RpcMethodName, DurationHistogram][];
    const notFound = Array.from(this.#registry.notFound(), ([domain, count]) => {
      const [added = 0] = this.#takeDeltas(`domain ${domain}`, [count]);
      return [domain, added] as const;
    });
    return {
      notFound: notFound.filter(([, added]) => added !== 0),
      service: this.#takeDeltas(
        'service',
        SERVICE_FIELDS.map((field) => this.#service[field]),
      ),
      responses: this.#takeDeltas('responses', listResponseCounts(this.#service)),
      paymentsOverLimit: this.#takeDeltas('payments', [this.#service.paymentsOverLimit])[0] ?? 0,
      exemptCalls: this.#takeDeltas('exempt', [this.#service.exemptCalls])[0] ?? 0,
      jsonTimes: this.#takeDeltas('json', jsonTimes.snapshot()),
      times: methods.map(([method, histogram]) => [
        method,
        this.#takeDeltas(`call ${method}`, histogram.snapshot()),
      ]),
      poolTimes: Array.from(poolTimes, ([name, histogram]) => [
        name,
        this.#takeDeltas(`pool ${name}`, histogram.snapshot()),
      ]),
      components: components.list().map((stat) => {
        const [added = 0] = this.#takeDeltas(`component ${stat.name}`, [stat.value]);
        return { ...stat, added };
      }),
    };
  }

  #takeDeltas(name: string, current: readonly number[]): number[] {
    const added = computeDeltas(this.#reportedValues.get(name) ?? [], current);
    this.#reportedValues.set(name, current);
    return added;
  }
}

function computeDeltas(before: readonly number[], current: readonly number[]): number[] {
  return current.map((value, index) => value - (before[index] ?? 0));
}

function listResponseCounts({ responses, degradedResponses }: ServiceCounts): number[] {
  return [responses, degradedResponses].flatMap((counts) =>
    RESPONSE_KINDS.map((kind) => counts[kind]),
  );
}

/** Applies a report's `removed` indexes to a list that has one item per path. */
export function removeIndexes<T>(items: T[], removed: readonly number[]): T[] {
  if (removed.length === 0) return items;
  const indexes = new Set(removed);
  return items.filter((_, pathIndex) => !indexes.has(pathIndex));
}

/** Adds one process's reports to the totals. Path indexes differ between processes, so each needs its own receiver. */
export class CountsReceiver {
  readonly #registry: RuleStatsRegistry;
  readonly #service: ServiceCounts;
  #paths: StatsPath[] = [];
  /** A cache by path index, valid until the registry removes a path. */
  #statsCache: RuleStats[] = [];
  #namedStats: readonly NamedStats[] | null = null;
  /** The reporting process's current gauge values, which are subtracted when it exits. */
  readonly #gauges = new Map<string, number>();

  constructor({ registry, service }: ProcessCounts) {
    this.#registry = registry;
    this.#service = service;
  }

  add(report: CountsReport): void {
    const { paths, added, notFound, service, times, poolTimes, components } = report;
    const { named } = this.#registry;
    if (report.removed.length > 0 || named !== this.#namedStats) this.#statsCache = [];
    this.#namedStats = named;
    this.#paths = removeIndexes(this.#paths, report.removed);
    for (const path of paths) this.#paths.push(path);
    for (let index = 0; index < added.length; index += 1 + RULE_FIELDS.length) {
      const pathIndex = added[index] as number;
      const stats =
        this.#statsCache[pathIndex] ??
        this.#registry.findReportedStats(this.#paths[pathIndex] as StatsPath);
      this.#statsCache[pathIndex] = stats;
      for (const [offset, field] of RULE_FIELDS.entries()) {
        stats[field] += added[index + 1 + offset] as number;
      }
    }
    for (const [pathIndex, limit, numbers] of report.tallies) {
      const { domain, path } = this.#paths[pathIndex] as StatsPath;
      const tally = this.#registry.getRuleTally(domain, path, limit);
      for (const [index, field] of SUM_FIELDS.entries()) tally[field] += numbers[index] as number;
      for (const [index, field] of PEAK_FIELDS.entries()) {
        tally[field] = Math.max(tally[field], numbers[SUM_FIELDS.length + index] as number);
      }
    }
    for (const [domain, count] of notFound) this.#registry.domainNotFound(domain, count);
    for (const [index, field] of SERVICE_FIELDS.entries()) {
      this.#service[field] += service[index] ?? 0;
    }
    for (const [method, counts] of times) this.#service.responseTimes[method].add(counts);
    const { responses, degradedResponses, jsonTimes } = this.#service;
    for (const [index, kind] of RESPONSE_KINDS.entries()) {
      responses[kind] += report.responses[index] ?? 0;
      degradedResponses[kind] += report.responses[RESPONSE_KINDS.length + index] ?? 0;
    }
    this.#service.paymentsOverLimit += report.paymentsOverLimit;
    this.#service.exemptCalls += report.exemptCalls;
    jsonTimes.add(report.jsonTimes);
    for (const [name, counts] of poolTimes) this.#service.getPoolTimes(name).add(counts);
    for (const { name, kind, value, added: delta } of components) {
      this.#service.components.add({ name, kind, value: delta });
      if (kind === 'gauge') this.#gauges.set(name, value);
    }
  }

  /** Call when the reporting process exits. Removes its gauges and keeps its counters. */
  end(): void {
    for (const [name, value] of this.#gauges) {
      this.#service.components.add({ name, kind: 'gauge', value: -value });
    }
    this.#gauges.clear();
  }
}
