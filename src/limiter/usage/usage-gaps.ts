/**
 * Notices hits that were never recorded, or that the memory store evicted, and flags their period in the store. The work
 * is done by `poll`, not by requests. Losses in Redis are the subject of the usage journal (usage/journal.ts).
 */
import type { Rule } from '../../core/rules/rule.ts';
import type { RuleSet } from '../../core/rules/rule-set.ts';
import type { DurationMs, WallMs } from '../../core/time.ts';
import type { Check } from '../../core/verdict/check.ts';
import type { CounterStore } from '../counter-store.ts';
import { chargeUsage, type UsagePeriod } from './usage-counters.ts';

export interface UsageGapsOptions {
  readonly store: Pick<CounterStore, 'charge'>;
  /** CACHE_KEY_PREFIX */
  readonly keyPrefix: string;
  readonly wallNow: () => WallMs;
  /** How many counters the memory store has evicted. Absent with Redis. */
  readonly countEvictions?: () => number;
  /** Reports a gap that lasted from `from` until now. `hits` is 0 if its size is unknown. */
  readonly onUnrecorded?: (period: UsagePeriod, from: WallMs, hits: number) => void;
}

/** The next poll notices an eviction, so it may concern a period that ended up to this long ago. */
const LOSS_DELAY_MS_MAX: DurationMs = 2000;
/** Other replicas have recorded their share of a count after this time, even if they had to replay it. */
const SETTLE_MS: DurationMs = 2000;

interface Suspect {
  readonly suffix: string;
  /** The hits that the limit's own counter has seen, which the usage totals must reach. */
  readonly count: number;
  readonly dueAt: WallMs;
}

export class UsageGaps {
  readonly #options: UsageGapsOptions;
  #evictions = 0;
  /** While the store is available, both collections are emptied within seconds. They have at most one entry for each period in use. */
  readonly #unrecorded = new Set<UsagePeriod>();
  readonly #suspects = new Map<UsagePeriod, Suspect>();
  #rules: RuleSet | null = null;
  /** When a reload added `keep_periods` to a limit. The key is `Rule.stats`, which a customer's copy of the rule shares. */
  readonly #keptSince = new WeakMap<object, WallMs>();

  constructor(options: UsageGapsOptions) {
    this.#options = options;
  }

  onRulesLoaded(set: RuleSet): void {
    for (const [domain, { keepsUsage, rules }] of set.domains) {
      const oldRules = this.#rules?.domains.get(domain)?.rules;
      if (!keepsUsage || oldRules === undefined || oldRules === rules) continue;
      const kept = new Map(rules.filter(isKept).map((rule) => [rule.path, rule.stats]));
      for (const old of oldRules) {
        const stats = kept.get(old.path);
        const since = isKept(old) ? this.#keptSince.get(old.stats) : this.#options.wallNow();
        if (stats !== undefined && since !== undefined) this.#keptSince.set(stats, since);
      }
    }
    this.#rules = set;
  }

  checkNewPeriod(period: UsagePeriod, { stats }: Rule): void {
    if ((this.#keptSince.get(stats) ?? 0) > period.start) this.addUnrecorded(period);
  }

  /** `hits` were omitted just now. Without them, the gap began with the period. */
  addUnrecorded(period: UsagePeriod, hits = 0): void {
    this.#options.onUnrecorded?.(period, hits > 0 ? this.#options.wallNow() : period.start, hits);
    if (period.fitsInto(this.#unrecorded)) this.#unrecorded.add(period);
  }

  /**
   * Call this for a customer's first recorded request in a period. If the limit's counter already had hits, either
   * `keep_periods` was added in mid-period, or another replica is about to record those hits. `poll` finds out which.
   */
  checkFirstRequest(period: UsagePeriod, { suffix, before, degraded }: Check, hits: number): void {
    if (before === 0 || degraded !== null || this.#suspects.has(period)) return;
    if (!period.fitsInto(this.#suspects)) return;
    const dueAt = this.#options.wallNow() + SETTLE_MS;
    this.#suspects.set(period, { suffix, count: before + hits, dueAt });
  }

  poll(periods: Iterable<UsagePeriod>): void {
    const { store, wallNow, countEvictions } = this.#options;
    const [now, evictions] = [wallNow(), countEvictions?.() ?? 0];
    const flags = [...this.#unrecorded].map((period) => period.createCharge('unrecorded', '', 1));
    this.#unrecorded.clear();
    if (evictions > this.#evictions) {
      for (const period of periods) {
        if (period.end > now - LOSS_DELAY_MS_MAX) flags.push(period.createCharge('lost', '', 1));
      }
    }
    this.#evictions = evictions;
    for (const flag of flags) chargeUsage(store, [flag]);
    for (const [period, suspect] of this.#suspects) {
      if (suspect.dueAt > now) continue;
      this.#suspects.delete(period);
      this.#verify(period, suspect);
    }
  }

  #verify(period: UsagePeriod, suspect: Suspect): void {
    const reads = (['allowed', 'rejected'] as const).map((kind) =>
      period.createCharge(kind, suspect.suffix, 0),
    );
    const onComplete = (): void => {
      const recorded = reads.reduce((sum, { after }) => sum + after, 0);
      if (reads.some(({ degraded }) => degraded !== null)) {
        // The hits of the outage must be replayed first.
        this.#suspects.set(period, { ...suspect, dueAt: this.#options.wallNow() + SETTLE_MS });
      } else if (recorded < suspect.count) this.addUnrecorded(period);
    };
    chargeUsage(this.#options.store, reads, onComplete);
  }
}

function isKept({ options }: Rule): boolean {
  return options.keptPeriods !== undefined;
}
