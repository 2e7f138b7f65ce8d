/** Turns the limits' tallies into histories of their traffic. A limit keeps its history through an edit. */
import type { RuleTally } from '../../core/counting/rule-stats.ts';
import { REQUIRED_KEYS_RULE } from '../../core/limits-edit.ts';
import type { DomainRules } from '../../core/rules/domain-rules.ts';
import type { Rule } from '../../core/rules/rule.ts';
import type { RuleSet } from '../../core/rules/rule-set.ts';
import type { DurationMs, MonotonicMs } from '../../core/time.ts';
import { pace } from '../../runtime/pacer.ts';
import { identifyLimit } from './last-changes.ts';
import { TrafficHistory } from './old-history.ts';

/** Each history takes about 5 KB. As many again are reserved for limits that reject requests or were edited. */
const ORDINARY_LIMITS_MAX = 1000;
const IDLE_MS: DurationMs = 1_800_000;
const RULES_PER_STEP = 1000;

export interface ActiveLimit {
  readonly domain: string;
  /** Null for the domain's `required_keys`, which reject requests as a limit does. */
  rule: Rule | null;
  readonly history: TrafficHistory;
  /** Whether the last update found the limit in the active rules. Otherwise, `rule` is from before an edit. */
  isLoaded: boolean;
}

interface Counts {
  allowed: number;
  /** Without the rejections that an operator asked for. */
  rejected: number;
}

interface TrackedLimit extends ActiveLimit, Counts {
  activeAt: MonotonicMs;
}

export interface TrafficReading {
  readonly set: RuleSet;
  /** By domain, the requests that lacked a required key since the last reading. */
  readonly missingKeys: ReadonlyMap<string, number>;
  readonly replicas: number;
  readonly edited: { has(id: string): boolean };
}

export class LimitTraffic {
  readonly #limits = new Map<string, TrackedLimit>();
  readonly #totals = new WeakMap<RuleTally, Counts & { readonly id: string }>();
  readonly #now: () => MonotonicMs;
  #updatedAt: MonotonicMs;

  constructor(now: () => MonotonicMs) {
    this.#now = now;
    this.#updatedAt = now();
  }

  /** The limits with recent requests, by `identifyLimit`. */
  get limits(): ReadonlyMap<string, ActiveLimit> {
    return this.#limits;
  }

  async update(reading: TrafficReading): Promise<void> {
    for (const limit of this.#limits.values()) limit.isLoaded = false;
    for (const domain of reading.set.domains.values()) await this.#readDomain(domain, reading);
    const now = this.#now();
    for (const [id, limit] of this.#limits) {
      const { allowed, rejected, history } = limit;
      if (allowed + rejected > 0) limit.activeAt = now;
      history.add(allowed * reading.replicas, rejected * reading.replicas, now);
      // An edited limit's new tally may still be empty.
      const isGone = !limit.isLoaded && !reading.edited.has(id);
      if (isGone || now - limit.activeAt > IDLE_MS) this.#limits.delete(id);
      Object.assign(limit, { allowed: 0, rejected: 0 });
    }
    this.#updatedAt = now;
  }

  async #readDomain(rules: DomainRules, reading: TrafficReading): Promise<void> {
    const { domain, requiredKeys } = rules;
    let allowed = 0;
    for (let index = 0; index < rules.rules.length; index += 1) {
      if (index % RULES_PER_STEP === 0) await pace();
      const rule = rules.rules[index] as Rule;
      const { tally } = rule;
      if (tally === null) continue;
      const current = {
        allowed: tally.allowedCharges + tally.shadowRejections,
        rejected: tally.rejections - tally.deliberateRejections,
      };
      if (current.allowed + current.rejected === 0) continue;
      const previous = this.#totals.get(tally);
      const id = previous?.id ?? identifyLimit(domain, rule.path);
      const added = {
        allowed: current.allowed - (previous?.allowed ?? 0),
        rejected: current.rejected - (previous?.rejected ?? 0),
      };
      if (previous === undefined) this.#totals.set(tally, { id, ...current });
      else Object.assign(previous, current);
      this.#add(id, { domain, rule, ...added }, reading);
      allowed += added.allowed;
    }
    if (requiredKeys?.some(({ isOpen }) => !isOpen) !== true) return;
    const rejected = reading.missingKeys.get(domain) ?? 0;
    const id = identifyLimit(domain, REQUIRED_KEYS_RULE);
    this.#add(id, { domain, rule: null, allowed, rejected }, reading);
  }

  #add(
    id: string,
    added: Pick<ActiveLimit, 'domain' | 'rule'> & Counts,
    { edited }: TrafficReading,
  ): void {
    const limit = this.#limits.get(id);
    if (limit !== undefined) {
      Object.assign(limit, { rule: added.rule, isLoaded: true });
      limit.allowed += added.allowed;
      limit.rejected += added.rejected;
      return;
    }
    const isUrgent = added.rejected > 0 || edited.has(id);
    const isFull = this.#limits.size >= (isUrgent ? 2 : 1) * ORDINARY_LIMITS_MAX;
    if (isFull || added.allowed + added.rejected === 0) return;
    const history = new TrafficHistory(this.#updatedAt);
    this.#limits.set(id, { ...added, history, activeAt: this.#updatedAt, isLoaded: true });
  }
}
