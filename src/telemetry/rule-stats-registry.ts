/**
 * Holds the stats of every rule, by domain and stats path (the rule's dotted name in /stats). Requests increment the
 * stats objects in place. Most rules refer to their stats object directly; request-supplied limits and
 * `detailed_metric` rules look theirs up by domain and path for each request.
 *
 * Some names come from requests: unknown domains, the paths of request-supplied limits, and the values in
 * `detailed_metric` paths. The number and length of these caller-supplied names are capped, and the excess is counted
 * under `other`. Caller-supplied paths are never removed.
 *
 * Paths from limits files are not capped. They are removed once two consecutive rule sets lack them. A rule that is
 * missing for one edit therefore keeps its counts, and edits do not leak memory.
 */
import type { RuleStats, RuleTally } from '../core/counting/rule-stats.ts';
import { measureTextBytes } from '../core/kept-text.ts';
import type { RuleSet } from '../core/rules/rule-set.ts';
import { yieldToEventLoop } from '../runtime/pacer.ts';
import { formatLabels, sanitizeStatName } from './stat-name.ts';

/** Names beyond a cap are counted under this domain or path. A real one named `other` shares the same stats. */
export const OTHER = 'other';

/** The maximum length of a caller-supplied path or domain, in UTF-16 code units. Requests can carry megabytes. */
const PATH_LENGTH_MAX = 1024;
/** A path's bytes beyond this size come from a shared budget, so a full budget never affects a short path. */
const SHORT_PATH_BYTES_MAX = 128;
/** The budget grows if METRICS_SERIES_MAX is raised. With its name and labels, a path takes 3× its size. */
const LONG_PATH_BUDGET_BYTES_MIN = 4_000_000;
const LONG_PATH_BUDGET_BYTES_PER_SERIES = 40;

export interface SeriesBounds {
  /** METRICS_SERIES_PER_DOMAIN_MAX. */
  readonly seriesPerDomainMax: number;
  /** METRICS_DOMAINS_MAX. Known and unknown domains each have a cap of this size. */
  readonly domainsMax: number;
  /** METRICS_SERIES_MAX, across all domains. Excludes each domain's `other` path. */
  readonly seriesMax: number;
}

/** The cap that a lookup reached. */
export type OverflowCause = 'series_per_domain' | 'series' | 'domains' | 'path_length';

/**
 * Stats that share a Prometheus label set. Labels cover only the first two segments of a path, so deeper paths are
 * summed.
 */
export interface LabeledStats {
  readonly labels: string;
  readonly members: RuleStats[];
}

export interface StatsPath {
  readonly domain: string;
  readonly path: string;
  /** Whether a caller supplied part of the path, which makes it subject to the caps. */
  readonly isCallerSupplied: boolean;
  /** Whether the path is that of a request-supplied limit, which no limits file has asked for. */
  readonly isRequestLimit?: boolean;
}

/** Stats with their sanitized dotted name, `<domain>.<path>`. */
export interface NamedStats {
  readonly name: string;
  readonly statsPath: StatsPath;
  readonly stats: RuleStats;
  /** Hit and rejection totals for each current or recently removed limit of this path. */
  tallies: readonly RuleTally[];
  readonly labels: string;
  /** The number (`#generation`) of the last rule set that contained the path. */
  lastGeneration: number;
}

const NO_TALLIES: readonly RuleTally[] = [];

/** How many rules or paths `prune` visits per event loop turn: about 0.5 ms of work. */
const ITEMS_PER_TURN = 1000;

export class RuleStatsRegistry {
  readonly #bounds: SeriesBounds;
  readonly #domains = new Map<string, Map<string, NamedStats>>();
  /**
   * Finds a rule's entry by its stats object, because SANITIZE_DESCRIPTOR_METRIC_DOTS can make the stats path differ
   * from `rule.path`.
   */
  readonly #byStats = new WeakMap<RuleStats, NamedStats>();
  /** The number of caller-supplied paths, per domain and in total. */
  readonly #callerPathsByDomain = new Map<string, number>();
  #callerPathCount = 0;
  #longPathBytesLeft: number;
  readonly #notFound = new Map<string, number>();
  #lists = createLists();
  /** Incremented per rule set. */
  #generation = 1;
  #sweeping: Promise<void> = Promise.resolve();
  /** Lookups that fell back to `other`, by cause. */
  readonly overflows: Record<OverflowCause, number> = {
    series_per_domain: 0,
    series: 0,
    domains: 0,
    path_length: 0,
  };

  constructor(bounds: SeriesBounds) {
    this.#bounds = bounds;
    this.#longPathBytesLeft = Math.max(
      LONG_PATH_BUDGET_BYTES_MIN,
      LONG_PATH_BUDGET_BYTES_PER_SERIES * bounds.seriesMax,
    );
  }

  /**
   * The stats of all paths. A list only ever grows, so that a scrape can iterate over it across event loop turns. To
   * remove paths, the registry builds a new list in the same order.
   */
  get named(): readonly NamedStats[] {
    return this.#lists.named;
  }

  /** The stats of all paths, grouped by their Prometheus labels. */
  get labeled(): readonly LabeledStats[] {
    return this.#lists.labeled;
  }

  /** Returns the stats of a path from the limits files. The caps do not apply. */
  getRuleStats(domain: string, path: string): RuleStats {
    return this.#findLimitsFileEntry(domain, path).stats;
  }

  /** Returns the hit and rejection totals of one limit. The object stays the same until the limit is removed. */
  getRuleTally(domain: string, path: string, limit: string): RuleTally {
    const entry = this.#findLimitsFileEntry(domain, path);
    const known = entry.tallies.find((tally) => tally.limit === limit);
    const tally = known ?? createTally(limit);
    if (known === undefined) entry.tallies = [...entry.tallies, tally];
    tally.lastGeneration = this.#generation;
    return tally;
  }

  #findLimitsFileEntry(domain: string, path: string): NamedStats {
    const known = this.#domains.get(domain)?.get(path);
    const entry = known ?? this.#addEntry({ domain, path, isCallerSupplied: false });
    entry.lastGeneration = this.#generation;
    return entry;
  }

  /**
   * Returns the stats of a path that another process reported. The caps apply to the paths of all processes combined.
   */
  findReportedStats(statsPath: StatsPath): RuleStats {
    const { domain, path, isCallerSupplied } = statsPath;
    if (!isCallerSupplied) return this.getRuleStats(domain, path);
    // The other process reached a cap and counted that in its own `overflows`, so the caps are not checked again.
    if (path === OTHER)
      return (this.#domains.get(domain)?.get(path) ?? this.#addEntry(statsPath)).stats;
    return this.getCallerSuppliedStats(domain, path, statsPath.isRequestLimit);
  }

  /** Returns the stats of a caller-supplied path, or those of `other` if a cap is reached. */
  getCallerSuppliedStats(domain: string, path: string, isRequestLimit = false): RuleStats {
    return (
      this.#domains.get(domain)?.get(path)?.stats ??
      this.#createCallerSuppliedStats(domain, path, isRequestLimit)
    );
  }

  /** Counts a descriptor for an unknown domain. Returns the name that it was counted under: the domain or `other`. */
  domainNotFound(domain: string, times = 1): string {
    const count = this.#notFound.get(domain);
    if (count !== undefined) {
      this.#notFound.set(domain, count + times);
      return domain;
    }
    const overflow = this.#findDomainOverflow(this.#notFound, domain);
    if (overflow !== null) this.overflows[overflow] += 1;
    const name = overflow === null ? domain : OTHER;
    this.#notFound.set(name, (this.#notFound.get(name) ?? 0) + times);
    return name;
  }

  notFound(): Iterable<readonly [domain: string, count: number]> {
    return this.#notFound;
  }

  #createCallerSuppliedStats(domain: string, path: string, isRequestLimit: boolean): RuleStats {
    const overflow = this.#findDomainOverflow(this.#domains, domain);
    if (overflow !== null) return this.#countOverflow(OTHER, overflow);
    if (path.length > PATH_LENGTH_MAX) return this.#countOverflow(domain, 'path_length');
    if (this.#callerPathCount >= this.#bounds.seriesMax)
      return this.#countOverflow(domain, 'series');
    const count = this.#callerPathsByDomain.get(domain) ?? 0;
    if (count >= this.#bounds.seriesPerDomainMax) {
      return this.#countOverflow(domain, 'series_per_domain');
    }
    const excessBytes = Math.max(0, measureTextBytes(path) - SHORT_PATH_BYTES_MAX);
    if (excessBytes > this.#longPathBytesLeft) return this.#countOverflow(domain, 'path_length');
    this.#longPathBytesLeft -= excessBytes;
    this.#callerPathsByDomain.set(domain, count + 1);
    this.#callerPathCount += 1;
    return this.#addEntry({ domain, path, isCallerSupplied: true, isRequestLimit }).stats;
  }

  #findDomainOverflow(domains: ReadonlyMap<string, unknown>, domain: string): OverflowCause | null {
    if (domains.has(domain)) return null;
    if (domain.length > PATH_LENGTH_MAX) return 'path_length';
    return domains.size >= this.#bounds.domainsMax ? 'domains' : null;
  }

  #countOverflow(domain: string, cause: OverflowCause): RuleStats {
    this.overflows[cause] += 1;
    const known = this.#domains.get(domain)?.get(OTHER);
    return (known ?? this.#addEntry({ domain, path: OTHER, isCallerSupplied: true })).stats;
  }

  #addEntry(statsPath: StatsPath): NamedStats {
    const { domain, path } = statsPath;
    const name = sanitizeStatName(`${domain}.${path}`);
    const { labels, members } = findLabelGroup(this.#lists, formatLabels(name));
    const stats = createStats();
    const entry = {
      name,
      statsPath,
      stats,
      tallies: NO_TALLIES,
      labels,
      lastGeneration: this.#generation,
    };
    this.#byStats.set(stats, entry);
    members.push(stats);
    this.#lists.named.push(entry);
    const paths = this.#domains.get(domain);
    if (paths === undefined) this.#domains.set(domain, new Map([[path, entry]]));
    else paths.set(path, entry);
    return entry;
  }

  /**
   * Removes paths that are in neither this rule set nor the previous one, and yields to the event loop while it works.
   * If several rule sets arrive meanwhile, only the last is processed.
   */
  prune(set: RuleSet): Promise<void> {
    this.#generation += 1;
    const generation = this.#generation;
    this.#sweeping = this.#sweeping.then(async () => {
      if (generation !== this.#generation) return;
      await this.#mark(set, generation);
      await this.#sweep(generation - 1);
    });
    return this.#sweeping;
  }

  /** Sets `lastGeneration` on every path and limit in the rule set, so that the sweep keeps them. */
  async #mark({ domains }: RuleSet, generation: number): Promise<void> {
    let visited = 0;
    for (const { rules } of domains.values()) {
      for (const { stats, tally } of rules) {
        const entry = this.#byStats.get(stats);
        if (entry !== undefined) entry.lastGeneration = generation;
        if (tally !== null) tally.lastGeneration = generation;
        visited += 1;
        if (visited % ITEMS_PER_TURN === 0) await yieldToEventLoop();
      }
    }
  }

  /**
   * Removes limits-file paths last seen before generation `oldest`. Rules compiled during the sweep have the latest
   * generation, so they survive.
   */
  async #sweep(oldest: number): Promise<void> {
    const kept = createLists();
    const { named } = this.#lists;
    // Paths added during the sweep are appended, so the loop reaches them.
    for (let index = 0; index < named.length; index += 1) {
      const entry = named[index] as NamedStats;
      if (entry.statsPath.isCallerSupplied || entry.lastGeneration >= oldest)
        retainEntry(kept, entry, oldest);
      else this.#removePath(entry.statsPath);
      if (index % ITEMS_PER_TURN === ITEMS_PER_TURN - 1) await yieldToEventLoop();
    }
    if (kept.named.length < named.length) this.#lists = kept;
  }

  #removePath({ domain, path }: StatsPath): void {
    const paths = this.#domains.get(domain);
    paths?.delete(path);
    if (paths?.size === 0) this.#domains.delete(domain);
  }
}

interface Lists {
  readonly named: NamedStats[];
  readonly labeled: LabeledStats[];
  readonly byLabels: Map<string, LabeledStats>;
}

function createLists(): Lists {
  return { named: [], labeled: [], byLabels: new Map() };
}

function findLabelGroup({ labeled, byLabels }: Lists, labels: string): LabeledStats {
  const known = byLabels.get(labels);
  if (known !== undefined) return known;
  const group = { labels, members: [] };
  byLabels.set(labels, group);
  labeled.push(group);
  return group;
}

function retainEntry(lists: Lists, entry: NamedStats, oldest: number): void {
  if (entry.tallies.some(({ lastGeneration }) => lastGeneration < oldest)) {
    entry.tallies = entry.tallies.filter(({ lastGeneration }) => lastGeneration >= oldest);
  }
  findLabelGroup(lists, entry.labels).members.push(entry.stats);
  lists.named.push(entry);
}

function createStats(): RuleStats {
  return {
    totalHits: 0,
    overLimit: 0,
    nearLimit: 0,
    withinLimit: 0,
    overLimitWithLocalCache: 0,
    shadowMode: 0,
    totalNegativeHits: 0,
  };
}

function createTally(limit: string): RuleTally {
  return {
    limit,
    within: 0,
    over: 0,
    shadowed: 0,
    allowedCharges: 0,
    refunds: 0,
    rejections: 0,
    shadowRejections: 0,
    deliberateRejections: 0,
    lockouts: 0,
    peakUtilization: 0,
    previousPeakUtilization: 0,
    hasHadCheckCall: false,
    overflowedAt: null,
    lastGeneration: 0,
  };
}
