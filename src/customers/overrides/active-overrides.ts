/**
 * The overrides and customer limits that the request path applies. Reloading the limits files does not affect them.
 *
 * An override's expiry is given as a wall-clock time, but tracked on the monotonic clock, so a clock step neither ends
 * nor extends it.
 */

import type { DomainRules } from '../../core/rules/domain-rules.ts';
import {
  applyLimitChange,
  findBlockedValue,
  findTargetedLimits,
  formatLimitPath,
  type LimitChange,
} from '../../core/rules/overridden-limits.ts';
import type { Entry } from '../../core/rules/request.ts';
import type { Rule } from '../../core/rules/rule.ts';
import { isConcurrencyWindow } from '../../core/rules/window.ts';
import type { MonotonicMs, WallMs } from '../../core/time.ts';
import type { Check } from '../../core/verdict/check.ts';
import type { ForcedOutcome } from '../../core/verdict/failure-mode.ts';
import { writeForcedReading } from '../../core/verdict/reading.ts';
import type { DomainOverride, OverrideSource } from '../../limiter/override-source.ts';
import { amountAppliesTo, findPlanRequests, sumTopUps } from '../records/customer-record.ts';
import { toBlockedRule } from '../store/blocked-rule.ts';
import { CustomerLimits, type KeyCounts } from '../store/customer-limits.ts';
import type { Bucket } from '../store/record-bucket.ts';
import { DescriptorOverrides } from './descriptor-overrides.ts';
import { type ForcedMode, NO_OVERRIDES, type Override, type OverrideSet } from './override-set.ts';

export interface ActiveOverridesOptions {
  /** NEAR_LIMIT_RATIO. */
  readonly nearLimitRatio: number;
  readonly wallNow: () => WallMs;
  readonly monotonicNow: () => MonotonicMs;
  /** Receives the credited counters of each new version of the set. */
  readonly onCredits?: ((credits: OverrideSet['credits']) => void) | undefined;
  readonly onExpired?: (overrides: readonly Override[]) => void;
}

export class ActiveOverrides implements OverrideSource {
  readonly #options: ActiveOverridesOptions;
  /** When each active override expires. Overrides are compared by identity. */
  readonly #expiries = new Map<Override, MonotonicMs>();
  /** Only domains that have overrides or customer limits. */
  readonly #domains = new Map<string, ActiveDomain>();
  /** By domain. Empty sets are removed. */
  readonly #customerLimits = new Map<string, CustomerLimits>();
  #nextExpiry: MonotonicMs = Number.POSITIVE_INFINITY;
  #version = NO_OVERRIDES.version;
  /** For metrics: the number of charges that a forced mode has allowed (`open`) or rejected (`closed`). */
  readonly forcedCharges: Record<ForcedOutcome, number> = { open: 0, closed: 0 };

  constructor(options: ActiveOverridesOptions) {
    this.#options = options;
  }

  get nextExpiry(): MonotonicMs {
    return this.#nextExpiry;
  }

  get count(): number {
    return this.#expiries.size;
  }

  isActive(override: Override): boolean {
    return this.#expiries.has(override);
  }

  /** Activates the given set, unless it is older than the active set. Unchanged overrides are not touched. */
  put({ version, overrides, credits }: OverrideSet): void {
    if (version < this.#version) return;
    const { monotonicNow, wallNow } = this.#options;
    const [now, wallTime] = [monotonicNow(), wallNow()];
    if (version > this.#version) this.#options.onCredits?.(credits);
    this.#version = version;
    const added = overrides.filter((override) => !this.#expiries.has(override));
    if (overrides.length - added.length < this.#expiries.size) {
      const remaining = new Set(overrides);
      this.#removeWhere((override) => !remaining.has(override));
    }
    for (const override of added) {
      const expiresAt = now + (override.untilMs - wallTime);
      this.#expiries.set(override, expiresAt);
      this.#nextExpiry = Math.min(this.#nextExpiry, expiresAt);
      this.#ensureDomain(override.domain).add(override, this.#options.nearLimitRatio);
    }
  }

  find(domain: string): DomainOverride | null {
    if (this.#domains.size === 0) return null;
    if (this.#expiries.size > 0 && this.#options.monotonicNow() >= this.#nextExpiry) this.expire();
    return this.#domains.get(domain) ?? null;
  }

  /** Whether the counter key may belong to a domain whose mode is forced to `local`. */
  mayBeForcedLocal(key: string): boolean {
    return [...this.#domains].some(
      ([name, { forced }]) => forced === 'local' && key.includes(name),
    );
  }

  /** Returns the rule as it applies to a client that has no override or record of its own. */
  applyRuleOverride(domain: string, rule: Rule): Rule {
    return this.#domains.get(domain)?.findRuleOverride(rule)?.apply(rule) ?? rule;
  }

  /** Sets customer limits without a store, such as `5000/hour` for `customer=acme`. An empty limit removes one. */
  setCustomerLimits(
    domain: string,
    limits: Iterable<readonly [entries: readonly Entry[], limit: string]>,
  ): void {
    const customerLimits = this.#ensureCustomerLimits(domain);
    for (const [entries, limit] of limits) customerLimits.set(entries, limit);
    this.#linkCustomerLimits();
  }

  /**
   * Activates the customer records in `buckets` (see record-bucket.ts). `changes` has an entry for each domain whose
   * records have changed.
   */
  switchCustomerLimits(buckets: readonly Bucket[], changes: ReadonlyMap<string, KeyCounts>): void {
    for (const domain of changes.keys()) this.#ensureCustomerLimits(domain);
    for (const [domain, limits] of this.#customerLimits)
      limits.switchTo(buckets, changes.get(domain));
    this.#linkCustomerLimits();
  }

  get customerLimits(): ReadonlyMap<string, CustomerLimits> {
    return this.#customerLimits;
  }

  get customerLimitCount(): number {
    return [...this.#customerLimits.values()].reduce((sum, { size }) => sum + size, 0);
  }

  expire(): void {
    const now = this.#options.monotonicNow();
    if (now < this.#nextExpiry) return;
    const expired = this.#removeWhere((_, expiresAt) => expiresAt <= now);
    this.#options.onExpired?.(expired);
  }

  /** Returns the removed overrides. */
  #removeWhere(matches: (override: Override, expiresAt: MonotonicMs) => boolean): Override[] {
    const removed: Override[] = [];
    let nextExpiry = Number.POSITIVE_INFINITY;
    const remainingDomains = new Set<string>();
    this.#expiries.forEach((expiresAt, override) => {
      if (matches(override, expiresAt)) removed.push(override);
      else {
        remainingDomains.add(override.domain);
        nextExpiry = Math.min(nextExpiry, expiresAt);
      }
    });
    this.#nextExpiry = nextExpiry;
    // A domain that loses all of its overrides is dropped whole, which is faster than emptying it.
    for (const name of this.#domains.keys())
      if (!remainingDomains.has(name)) this.#domains.delete(name);
    for (const override of removed) {
      this.#expiries.delete(override);
      this.#domains.get(override.domain)?.remove(override);
    }
    this.#linkCustomerLimits();
    return removed;
  }

  #ensureCustomerLimits(domain: string): CustomerLimits {
    const limits =
      this.#customerLimits.get(domain) ??
      new CustomerLimits(domain, this.#options.nearLimitRatio, this.#options.wallNow);
    this.#customerLimits.set(domain, limits);
    return limits;
  }

  #linkCustomerLimits(): void {
    for (const [domain, { size }] of this.#customerLimits) {
      if (size === 0) this.#customerLimits.delete(domain);
      else this.#ensureDomain(domain);
    }
    for (const [name, domain] of this.#domains)
      domain.customerLimits = this.#customerLimits.get(name) ?? null;
    for (const [name, domain] of this.#domains) if (domain.isEmpty) this.#domains.delete(name);
  }

  #ensureDomain(name: string): ActiveDomain {
    let domain = this.#domains.get(name);
    if (domain === undefined) {
      const { wallNow } = this.#options;
      domain = new ActiveDomain({ wallNow, onForced: (mode) => this.#countForced(mode) });
      this.#domains.set(name, domain);
    }
    return domain;
  }

  #countForced(mode: ForcedOutcome): void {
    this.forcedCharges[mode] += 1;
  }
}

/** Applies one override to a rule's limit. The counters keep their counts. */
class LimitAdjuster {
  /** True for a `--limit` override of a whole rule, which leaves descriptors with a customer limit unchanged. */
  readonly skipsCustomerLimits: boolean;
  readonly change: LimitChange;
  readonly #nearLimitRatio: number;
  /** By compiled rule. Weak, so that a reload frees the old rules. */
  readonly #adjustedRules = new WeakMap<Rule, Rule>();

  constructor(change: LimitChange, nearLimitRatio: number) {
    this.change = change;
    this.skipsCustomerLimits = change.kind === 'limit' && change.descriptor === undefined;
    this.#nearLimitRatio = nearLimitRatio;
  }

  apply(rule: Rule): Rule {
    const existing = this.#adjustedRules.get(rule);
    if (existing !== undefined) return existing;
    const adjustedRule = applyLimitChange(rule, this.change, this.#nearLimitRatio);
    this.#adjustedRules.set(rule, adjustedRule);
    return adjustedRule;
  }
}

/**
 * Returns the counter key that the check would have with the default billing day (`starts_on`). Overrides are indexed
 * by that key, so that they apply whatever the customer's billing day is.
 */
function findDefaultBillingDayKey(
  { key, rule }: Check,
  rules: DomainRules,
  entries: readonly Entry[],
): string {
  if (rules.customStartDays === null) return key;
  const defaults = findTargetedLimits(rules, { rule: rule?.path ?? '', descriptor: entries });
  return defaults[0]?.key ?? key;
}

interface ActiveDomainOptions {
  readonly wallNow: () => WallMs;
  /** Called for each charge that a forced mode decides. */
  readonly onForced: (mode: ForcedOutcome) => void;
}

class ActiveDomain implements DomainOverride {
  readonly #options: ActiveDomainOptions;
  customerLimits: CustomerLimits | null = null;
  forced: ForcedMode | null = null;
  forcedUntilMs: WallMs = 0;
  /** By rule path or limit name. */
  readonly ruleOverrides = new Map<string, LimitAdjuster>();
  /** Descriptor overrides, which take precedence over rule overrides. */
  readonly #byDescriptor = new DescriptorOverrides<LimitAdjuster>();
  /** The overrides that block a value under every key. They act like the block of a customer. */
  readonly #blockedValues = new Map<string, LimitChange>();
  /** The override that `forced` comes from. */
  #forcedBy: Override | null = null;

  constructor(options: ActiveDomainOptions) {
    this.#options = options;
  }

  get isEmpty(): boolean {
    const hasOverrides = this.#hasLimitOverrides || this.#blockedValues.size > 0;
    return this.customerLimits === null && this.forced === null && !hasOverrides;
  }

  add(override: Override, nearLimitRatio: number): void {
    const { what: effect } = override;
    if (effect.kind === 'force') {
      this.#forcedBy = override;
      this.forced = effect.mode;
      this.forcedUntilMs = override.untilMs;
      return;
    }
    const adjuster = new LimitAdjuster(effect, nearLimitRatio);
    const blockedValue = findBlockedValue(effect);
    if (blockedValue !== null) this.#blockedValues.set(blockedValue, effect);
    else if (effect.descriptor === undefined) this.ruleOverrides.set(effect.rule, adjuster);
    else this.#byDescriptor.add(effect, adjuster);
  }

  /** Removes an override, unless a newer override of the same target has already replaced it. */
  remove(override: Override): void {
    const { what: effect } = override;
    if (effect.kind === 'force') {
      if (this.#forcedBy === override) this.forced = null;
      return;
    }
    const blockedValue = findBlockedValue(effect) ?? '';
    if (this.#blockedValues.get(blockedValue) === effect) this.#blockedValues.delete(blockedValue);
    else if (effect.descriptor !== undefined) this.#byDescriptor.remove(effect);
    else if (this.ruleOverrides.get(effect.rule)?.change === effect)
      this.ruleOverrides.delete(effect.rule);
  }

  applyLimits(check: Check, rules: DomainRules, entries: readonly Entry[]): void {
    const { rule } = check;
    if (rule === null || rule.unlimited) return;
    const customer = this.customerLimits?.find(entries, rules.customerKey);
    if (customer) check.plan = customer.record.plan;
    const customerRule = customer?.apply(rule) ?? rule;
    const adjuster = this.#hasLimitOverrides
      ? this.#findOverride(check, rules, entries)
      : undefined;
    // A `--limit` override of a whole rule stands in for the limits file. Other overrides apply last.
    const replacesFile = adjuster?.skipsCustomerLimits === true;
    const base = replacesFile && customerRule === rule ? adjuster.apply(rule) : customerRule;
    const toppedUp = customer?.topUp(base) ?? base;
    const adjusted = adjuster === undefined || replacesFile ? toppedUp : adjuster.apply(toppedUp);
    const isBlocked = customer?.record.isBlocked === true || this.#hasBlockedValue(entries);
    const changed = isBlocked ? toBlockedRule(adjusted) : adjusted;
    if (changed === rule) return;
    check.rule = changed;
    check.limit = changed.limit;
  }

  hasAbsoluteLimit(
    check: Check,
    rules: DomainRules,
    entries: readonly Entry[],
    ignoresBlock: boolean,
  ): boolean {
    const { rule } = check;
    if (rule === null || rule.unlimited) return false;
    const customer = this.customerLimits?.find(entries, rules.customerKey);
    if (!ignoresBlock && (customer?.record.isBlocked === true || this.#hasBlockedValue(entries)))
      return true;
    if (customer && customer.apply(rule) !== rule) return true;
    return (
      this.#hasLimitOverrides && this.#findOverride(check, rules, entries)?.change.kind === 'limit'
    );
  }

  describeCustomerValues(check: Check, rules: DomainRules, entries: readonly Entry[]): string[] {
    const { rule } = check;
    const record = this.customerLimits?.find(entries, rules.customerKey)?.record;
    if (rule === null || record === undefined) return [];
    const adjuster = this.#findOverride(check, rules, entries);
    if (adjuster !== undefined && !adjuster.skipsCustomerLimits) return [];
    const topUp = sumTopUps(record, rule) > 0 ? ['top-up'] : [];
    if (record.amounts.some((amount) => amountAppliesTo(amount, rule)))
      return ['own limit', ...topUp];
    if (findPlanRequests(record.plan, rule) !== null) return [`plan '${record.plan}'`, ...topUp];
    return topUp;
  }

  adjustSuppliedLimit(
    check: Check,
    counterpart: Check,
    rules: DomainRules,
    entries: readonly Entry[],
  ): void {
    const [supplied, named] = [check.rule as Rule, counterpart.rule];
    if (named === null || named.unlimited) return;
    const { window } = named.limit;
    const isSameWindow =
      window.unit === check.limit.window.unit &&
      window.multiplier === check.limit.window.multiplier &&
      !isConcurrencyWindow(window);
    const customer = isSameWindow ? this.customerLimits?.find(entries, rules.customerKey) : null;
    const toppedUp = customer?.topUp(supplied, named) ?? supplied;
    const adjuster = this.#hasLimitOverrides
      ? this.#findOverride(counterpart, rules, entries)
      : undefined;
    if (adjuster === undefined && toppedUp === supplied) return;
    check.rule = adjuster?.apply(toppedUp) ?? toppedUp;
    check.limit = check.rule.limit;
  }

  #hasBlockedValue(entries: readonly Entry[]): boolean {
    if (this.#blockedValues.size === 0) return false;
    for (const { value } of entries) if (this.#blockedValues.has(value)) return true;
    return false;
  }

  get #hasLimitOverrides(): boolean {
    return this.ruleOverrides.size + this.#byDescriptor.size > 0;
  }

  #findOverride(
    check: Check,
    rules: DomainRules,
    entries: readonly Entry[],
  ): LimitAdjuster | undefined {
    const descriptorOverride = this.#findDescriptorOverride(check, rules, entries);
    if (descriptorOverride !== undefined || this.ruleOverrides.size === 0)
      return descriptorOverride;
    return this.findRuleOverride(check.rule as Rule);
  }

  findRuleOverride(rule: Rule): LimitAdjuster | undefined {
    // An override by path takes precedence over one by name.
    return (
      this.ruleOverrides.get(formatLimitPath(rule)) ??
      this.ruleOverrides.get(rule.path) ??
      this.ruleOverrides.get(rule.name) ??
      this.ruleOverrides.get(rule.descriptorPath)
    );
  }

  #findDescriptorOverride(
    check: Check,
    rules: DomainRules,
    entries: readonly Entry[],
  ): LimitAdjuster | undefined {
    if (this.#byDescriptor.size === 0) return undefined;
    return this.#byDescriptor.find(findDefaultBillingDayKey(check, rules, entries), rules, entries);
  }

  applyForcedMode(check: Check): boolean {
    const { forced } = this;
    if (forced === null || forced === 'local') return false;
    const now = this.#options.wallNow();
    writeForcedReading(check, forced, now);
    if (forced === 'closed') check.resetMs = Math.max(1, this.forcedUntilMs - now);
    check.degraded = 'override';
    this.#options.onForced(forced);
    return true;
  }
}
