/**
 * Notices that recorded usage is incomplete, and writes that into the store. Every replica then shows a note, even after
 * this process has ended. The work is done by `poll`, not by requests.
 */
import type { Rule } from '../core/rules/rule.ts';
import type { RuleSet } from '../core/rules/rule-set.ts';
import type { DurationMs, WallMs } from '../core/time.ts';
import type { Check } from '../core/verdict/check.ts';
import type { ChargeListener, CounterStore } from './counter-store.ts';
import { createUsageGroup, createWipeWrite, type UsagePeriod } from './usage-counters.ts';

/** Totals since the process started. Only their growth matters. */
export interface StoreLosses {
  /** How often a server lost all its data. That affects every period that had begun. */
  readonly wipes: number;
  /** Recent hits or counters that were lost. That affects the running periods. */
  readonly recent: number;
}

export interface UsageGapsOptions {
  readonly store: Pick<CounterStore, 'charge'>;
  /** CACHE_KEY_PREFIX */
  readonly keyPrefix: string;
  readonly wallNow: () => WallMs;
  readonly readLosses: () => StoreLosses;
}

/** A loss is noticed only after Redis has recovered, so it may concern a period that ended up to this long ago. */
const LOSS_DELAY_MS_MAX: DurationMs = 60_000;
/** Other replicas have recorded their share of a count after this time, even if they had to replay it. */
const SETTLE_MS: DurationMs = 2000;

/** During an outage, the store keeps totals and flags and replays them, so a failure needs no handling. */
export const IGNORE_RESULT: ChargeListener = { onComplete: () => {} };

interface Suspect {
  readonly suffix: string;
  /** The hits that the limit's own counter has seen, which the usage totals must reach. */
  readonly count: number;
  readonly dueAt: WallMs;
}

export class UsageGaps {
  readonly #options: UsageGapsOptions;
  #losses: StoreLosses = { wipes: 0, recent: 0 };
  /** When the last wipe was noticed, until that time has been written. Otherwise 0. */
  #wipedAt: WallMs = 0;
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

  addUnrecorded(period: UsagePeriod): void {
    this.#unrecorded.add(period);
  }

  /**
   * Call this for a customer's first recorded request in a period. If the limit's counter already had hits, either
   * `keep_periods` was added in mid-period, or another replica is about to record those hits. `poll` finds out which.
   */
  checkFirstRequest(period: UsagePeriod, { suffix, before, degraded }: Check, hits: number): void {
    if (before === 0 || degraded !== null || this.#suspects.has(period)) return;
    const dueAt = this.#options.wallNow() + SETTLE_MS;
    this.#suspects.set(period, { suffix, count: before + hits, dueAt });
  }

  poll(periods: Iterable<UsagePeriod>): void {
    const { store, wallNow, readLosses } = this.#options;
    const [now, losses] = [wallNow(), readLosses()];
    const flags = [...this.#unrecorded].map((period) => period.createCharge('unrecorded', '', 1));
    this.#unrecorded.clear();
    if (losses.recent > this.#losses.recent) {
      for (const period of periods) {
        if (period.end > now - LOSS_DELAY_MS_MAX) flags.push(period.createCharge('lost', '', 1));
      }
    }
    if (losses.wipes > this.#losses.wipes) this.#wipedAt = now;
    this.#losses = losses;
    for (const flag of flags) store.charge([createUsageGroup([flag])], IGNORE_RESULT);
    if (this.#wipedAt > 0) this.#writeWipe(this.#wipedAt);
    for (const [period, suspect] of this.#suspects) {
      if (suspect.dueAt > now) continue;
      this.#suspects.delete(period);
      this.#verify(period, suspect);
    }
  }

  #writeWipe(time: WallMs): void {
    const { store, keyPrefix } = this.#options;
    const charges = createWipeWrite(keyPrefix, time);
    const onComplete = (): void => {
      if (this.#wipedAt === time && charges.every(({ degraded }) => degraded === null))
        this.#wipedAt = 0;
    };
    store.charge([createUsageGroup(charges)], { onComplete });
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
    this.#options.store.charge([createUsageGroup(reads)], { onComplete });
  }
}

function isKept({ options }: Rule): boolean {
  return options.keptPeriods !== undefined;
}
