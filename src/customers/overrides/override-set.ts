/**
 * Emergency overrides take effect without a change to a limits file. An override either forces a domain into a failure
 * mode, or changes the limit of a rule or of one descriptor. Every override expires. The override set is plain
 * versioned data, so it can be sent to any process.
 */

import { isOwnScope } from '../../core/domain-scope.ts';
import { createInvalidError } from '../../core/operation-error.ts';
import type { DomainRules } from '../../core/rules/domain-rules.ts';
import {
  findBlockedValue,
  findTargetedLimits,
  isBlock,
  type LimitChange,
  type LimitTarget,
} from '../../core/rules/overridden-limits.ts';
import type { Entries } from '../../core/rules/request.ts';
import type { RuleSet } from '../../core/rules/rule-set.ts';
import type { DurationMs, WallMs } from '../../core/time.ts';
import type { WriteId } from '../replication/version-vector.ts';

/**
 * - `open`: allows every request, and charges nothing.
 * - `closed`: rejects every descriptor that has a limit, and charges nothing. Refunds are not rejected.
 * - `local`: each process counts on its own, against a fraction of each limit.
 */
export const FORCED_MODES = ['open', 'closed', 'local'] as const;
export type ForcedMode = (typeof FORCED_MODES)[number];

/** Longer-lasting changes belong in a limits file. */
export const OVERRIDE_MS_MAX: DurationMs = 24 * 3_600_000;
/** Enough to override every listener of a large gateway, where each listener is a domain. */
export const OVERRIDE_DOMAINS_MAX = 1000;
/**
 * Rule overrides and descriptor overrides have separate maximums, each across all domains. An operator who has blocked
 * thousands of clients can therefore still override a rule. Forced modes count toward neither maximum.
 */
export const OVERRIDE_RULES_MAX = 1000;
export const OVERRIDE_DESCRIPTORS_MAX = 5000;
/** The maximum total length of all descriptor overrides as JSON. Every change moves the whole set through Redis. */
export const OVERRIDE_TEXT_MAX = 1_500_000;
export const SCALE_FACTOR_MAX = 1000;
/** In UTF-16 code units. */
export const BY_LENGTH_MAX = 200;
export const REASON_LENGTH_MAX = 1000;

export interface OverrideAuthor {
  readonly by: string;
  readonly reason: string;
}

export interface Override extends OverrideAuthor {
  /** A domain, or a scope that stands for every domain (see domain-scope.ts). */
  readonly domain: string;
  /** The domains of the scope in which an operator has since cleared the override. */
  readonly except?: readonly string[];
  readonly what: { readonly kind: 'force'; readonly mode: ForcedMode } | LimitChange;
  /** The expiry time, at most OVERRIDE_MS_MAX ahead. */
  readonly untilMs: WallMs;
  /** For how long the override was set. Absent before 0.8.0. */
  readonly lengthMs?: DurationMs;
  /** The write that stored the override in Redis. Absent if Redis is not configured or Weir 0.3.0 set the override. */
  readonly writeId?: WriteId;
}

export type OverrideChange =
  | {
      readonly kind: 'set';
      readonly override: Override;
      /** Overrides of the same kind that are set in the same write. */
      readonly further?: readonly Override[];
      /** The change is for every domain, so it replaces each earlier override of its target in this deployment. */
      readonly isAllDomains?: boolean;
    }
  /**
   * Clears the overrides of `target`. A null `target` clears the domain's forced mode. If `all` is also true, every
   * override of the domain is cleared.
   */
  | ({
      readonly kind: 'clear';
      readonly domain: string;
      readonly target: LimitTarget | null;
      readonly all?: boolean;
      /** Clears every domain at once. A name can resolve differently in each, so these targets replace `target`. */
      readonly targets?: ReadonlyMap<string, LimitTarget | null>;
    } & OverrideAuthor)
  /** `canWait` allows the write to happen after the call has returned. */
  | {
      readonly kind: 'credit';
      readonly counters: readonly CreditedCounter[];
      readonly canWait?: boolean;
    };

/**
 * A counter from which an operator has subtracted hits. The override set carries it to every replica, which then
 * updates its own copies of the count.
 */
export interface CreditedCounter {
  readonly key: string;
  /** When the counter's window ends. */
  readonly untilMs: WallMs;
  readonly lengthMs: DurationMs;
  /** The version of the set that announced the credit, which tells repeated credits apart. Absent before 0.6.0. */
  readonly version?: number;
}

/**
 * A credit with this key names no counter, and announces that lockouts were lifted. Each announcement has a new
 * `untilMs`.
 */
export const LOCKOUTS_LIFTED_KEY = 'weir:lockouts-lifted';

export interface OverrideSet {
  /** Increases with each change. It is at least the current time, so it keeps increasing even if the set is lost. */
  readonly version: number;
  /** Oldest first, at most one per target. */
  readonly overrides: readonly Override[];
  /** The credited counters, oldest first. The stored name is `givenBack`. */
  readonly credits: readonly CreditedCounter[];
}

export const NO_OVERRIDES: OverrideSet = { version: 0, overrides: [], credits: [] };
/** Credits stay until newer ones evict them. So a replica has missed none, unless all of a full list are new to it. */
export const CREDITED_COUNTERS_MAX = 64;

/** Keeps the newest announcements. Lifts and credited counters must not evict each other. */
export function trimCredits(all: readonly CreditedCounter[]): CreditedCounter[] {
  const lifts = all.filter(({ key }) => key === LOCKOUTS_LIFTED_KEY);
  const counters = all.filter(({ key }) => key !== LOCKOUTS_LIFTED_KEY);
  return [...counters.slice(-CREDITED_COUNTERS_MAX), ...lifts.slice(-1)];
}

/** Whether the override was set for the domain, alone or with all others. The domain may lack its target. */
export function appliesToDomain(override: Override, domain: string, set: RuleSet | null): boolean {
  if (override.domain === domain) return true;
  return (
    isOwnScope(override.domain, set) &&
    set?.domains.has(domain) === true &&
    override.except?.includes(domain) !== true
  );
}

/** Like `appliesToDomain`, but an override of every domain counts only in the domains that have its target. */
export function affectsDomain(override: Override, domain: string, set: RuleSet | null): boolean {
  if (!appliesToDomain(override, domain, set)) return false;
  return override.domain === domain || hasTarget(set?.domains.get(domain) as DomainRules, override);
}

/** Returns the rules of the override's domain, or for a scope, those of the first domain that it affects. */
export function findAffectedRules(
  override: Override,
  set: RuleSet | null,
): DomainRules | undefined {
  if (!isOwnScope(override.domain, set)) return set?.domains.get(override.domain);
  for (const rules of set?.domains.values() ?? [])
    if (affectsDomain(override, rules.domain, set)) return rules;
  return undefined;
}

export function hasTarget(rules: DomainRules, { what: effect }: Pick<Override, 'what'>): boolean {
  if (effect.kind === 'force' || findBlockedValue(effect) !== null) return true;
  return findTargetedLimits(rules, effect).some(({ rule }) => !rule.unlimited);
}

/** Returns the VALUE of a block of `*=VALUE`, or null for any other override. */
export function findOverrideBlockedValue({ what: effect }: Pick<Override, 'what'>): string | null {
  return effect.kind === 'force' ? null : findBlockedValue(effect);
}

export function isBlockOverride({ what: effect }: Pick<Override, 'what'>): boolean {
  return effect.kind !== 'force' && isBlock(effect);
}

export function isSameDescriptor(a: Entries, b: Entries): boolean {
  return (
    a.length === b.length &&
    a.every(({ key, value }, index) => value === b[index]?.value && key === b[index]?.key)
  );
}

/** Caches each override's text, because every change formats all overrides. Overrides are immutable. */
function memoize(format: (override: Override) => string): (override: Override) => string {
  const texts = new WeakMap<Override, string>();
  return (override) => texts.getOrInsertComputed(override, format);
}

/** Identifies the target of an override: a domain, a rule or a descriptor. Each target has at most one override. */
export const formatOverrideTarget = memoize(({ domain, what: effect }) =>
  formatTargetKey(domain, effect.kind === 'force' ? null : effect),
);

/** Like `formatOverrideTarget`, but equal in all domains. */
export const formatEffectTarget = memoize(({ what: effect }) =>
  formatTargetKey('', effect.kind === 'force' ? null : effect),
);

export const formatOverrideJson = memoize((override) => JSON.stringify(override));

export function formatTargetKey(domain: string, target: LimitTarget | null): string {
  const { rule = null, descriptor = [] } = target ?? {};
  return JSON.stringify([domain, rule, ...descriptor.map(({ key, value }) => [key, value])]);
}

/** Throws an OperationError if the author or the reason is empty or too long. */
export function checkAuthor({ by, reason }: OverrideAuthor): void {
  checkText('by', by, BY_LENGTH_MAX);
  checkText('reason', reason, REASON_LENGTH_MAX);
}

function checkText(name: string, text: string, max: number): void {
  if (typeof text !== 'string' || text.trim() === '')
    throw createInvalidError(`${name}: must not be empty`);
  if (text.length > max) throw createInvalidError(`${name}: is longer than ${max} characters`);
}
