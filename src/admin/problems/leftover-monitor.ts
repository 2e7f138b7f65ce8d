/** Collects the facts that leftover.ts needs about each override of a whole limit, and reports the leftovers. */
import { HOUR_MS, MINUTE_MS } from '../../core/counting/limit-history.ts';
import { ALL_DOMAINS, isOwnScope } from '../../core/domain-scope.ts';
import type { LimitsEdit } from '../../core/limits-edit.ts';
import type { ServiceProblem } from '../../core/problem-kinds.ts';
import type { LimitChange } from '../../core/rules/overridden-limits.ts';
import type { RuleSet } from '../../core/rules/rule-set.ts';
import type { WallMs } from '../../core/time.ts';
import { escapeInvisible, quoteForShell } from '../../core/visible-text.ts';
import type { OverrideController } from '../../customers/overrides/override-controller.ts';
import { appliesToDomain, OVERRIDE_MS_MAX } from '../../customers/overrides/override-set.ts';
import { parseVersion } from '../../customers/replication/version-vector.ts';
import type { RuleSource } from '../../limiter/rule-source.ts';
import { pace } from '../../runtime/pacer.ts';
import { identifyLimit } from '../judge/last-changes.ts';
import type { LimitName, TrafficReading } from '../judge/traffic-history.ts';
import { findLeftoverCause, type OverriddenLimit } from './leftover.ts';
import {
  describeRuleOverride,
  isRuleOverride,
  OVERRIDES_SHOWN_MAX,
  type RuleOverride,
} from './rule-overrides.ts';

export interface LeftoverMonitorDependencies {
  readonly overrides: Pick<OverrideController, 'set' | 'active'>;
  readonly ruleSource: Pick<RuleSource, 'current'>;
  readonly traffic: { read(names: Iterable<LimitName>): Promise<TrafficReading> };
  readonly listEdits: () => readonly LimitsEdit[];
  readonly wallNow: () => WallMs;
}

const RULES_PER_STEP = 1000;

type Limit = Omit<OverriddenLimit, 'history'>;

export class LeftoverMonitor {
  readonly #deps: LeftoverMonitorDependencies;
  /** By `identifyLimit`, the limits whose last hour was completely recorded at `#readMs`. */
  #histories = new Map<string, OverriddenLimit['history']>();
  #readMs: WallMs = -Infinity;
  problems: readonly ServiceProblem[] = [];

  constructor(deps: LeftoverMonitorDependencies) {
    this.#deps = deps;
  }

  async update(): Promise<void> {
    const { overrides, ruleSource, listEdits, wallNow } = this.#deps;
    const [set, now] = [ruleSource.current, wallNow()];
    const own = overrides.set.overrides
      .filter(isRuleOverride)
      .filter(({ domain }) => set?.domains.has(domain) || isOwnScope(domain, set));
    if (set === null || own.length === 0) {
      this.problems = [];
      return;
    }
    const byChange = await this.#findLimits(set);
    const old = own.filter((override) => now - findSetTime(override) >= HOUR_MS);
    if (now - this.#readMs >= MINUTE_MS)
      await this.#readHistories(
        old.flatMap(({ what }) => byChange.get(what) ?? []),
        now,
      );
    const [allEdits, problems] = [listEdits(), [] as ServiceProblem[]];
    for (const override of own) {
      const limits = (byChange.get(override.what) ?? []).map(({ domain, rule }) => ({
        domain,
        rule,
        history: this.#histories.get(identifyLimit(domain, rule.path)) ?? null,
      }));
      const edits = allEdits.filter(({ domain }) => appliesToDomain(override, domain, set));
      const facts = { change: override.what, setMs: findSetTime(override), limits, edits };
      const cause = findLeftoverCause(facts, this.#readMs);
      if (cause !== null) problems.push(describeLeftover(override, cause, limits[0]?.domain, set));
      if (problems.length === OVERRIDES_SHOWN_MAX) break;
      await pace();
    }
    this.problems = problems;
  }

  /** Where several overrides select a limit, only the one that applies gets it. */
  async #findLimits(set: RuleSet): Promise<Map<LimitChange, Limit[]>> {
    const byChange = new Map<LimitChange, Limit[]>();
    for (const { domain, rules } of set.domains.values()) {
      for (const [index, rule] of rules.entries()) {
        if (index % RULES_PER_STEP === 0) await pace();
        const change = this.#deps.overrides.active.findRuleChange(domain, rule);
        if (change === undefined || rule.unlimited) continue;
        byChange.getOrInsertComputed(change, () => []).push({ domain, rule });
      }
    }
    return byChange;
  }

  /** While Redis is unavailable, the last reading stands, so that an outage neither opens nor closes a ticket. */
  async #readHistories(limits: readonly Limit[], now: WallMs): Promise<void> {
    const names = limits.map(({ domain, rule }) => ({ domain, rule: rule.path }));
    const reading = names.length === 0 ? null : await this.#deps.traffic.read(names);
    if (reading?.error) return;
    [this.#histories, this.#readMs] = [new Map(), now];
    if (reading === null || now - reading.sinceMs < HOUR_MS) return;
    // A full history may have had no room for a limit, or for the counts of other replicas.
    if (!reading.isFull)
      for (const { domain, rule } of names)
        this.#histories.set(identifyLimit(domain, rule), { minutes: [] });
    for (const { domain, rule, history, isShared } of reading.limits)
      if (isShared || !reading.isFull) this.#histories.set(identifyLimit(domain, rule), history);
  }
}

/** Releases before 0.8.0 date an override only by its write ID, which counts microseconds. */
function findSetTime({ untilMs, lengthMs, writeId }: RuleOverride): WallMs {
  if (lengthMs !== undefined) return untilMs - lengthMs;
  return writeId === undefined ? untilMs - OVERRIDE_MS_MAX : parseVersion(writeId) / 1000;
}

/** The text has no measurements, so that `weir status` can merge those of all replicas. */
function describeLeftover(
  override: RuleOverride,
  cause: string,
  affected: string | undefined,
  set: RuleSet,
): ServiceProblem {
  const isScoped = isOwnScope(override.domain, set);
  const domain = isScoped ? affected : override.domain;
  const { rule } = override.what;
  // As an argument of its own, such a path would be read as a descriptor or a flag.
  const target = /^-|=/.test(rule) ? `--limit=${rule}=0` : rule;
  const args = [isScoped ? ALL_DOMAINS : override.domain, target].map(quoteForShell).join(' ');
  const subject = describeRuleOverride(override, set.domains.get(domain ?? ''));
  const text = `${subject}. ${cause}. Run weir override clear ${args} --reason fixed, or set the override again if you still need it`;
  return { kind: 'leftover_override', ...(domain && { domain }), text: escapeInvisible(text) };
}
