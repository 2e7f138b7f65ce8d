/**
 * Emergency overrides take effect without a change to a limits file. An override either forces a domain into a failure
 * mode, or changes the limit of a rule or of one descriptor. Every override expires. The override set is plain
 * versioned data, so it can be sent to any process.
 */

import {
  createInvalidError,
  createNotFoundError,
  OperationError,
} from '../../core/operation-error.ts';
import type { DomainRules } from '../../core/rules/domain-rules.ts';
import { findCapacityProblem, REQUESTS_MAX } from '../../core/rules/limit.ts';
import { formatLimitName } from '../../core/rules/limit-name.ts';
import {
  findBlockedValue,
  findTargetedLimits,
  formatLimitPath,
  type LimitChange,
  type LimitTarget,
  type TargetedLimit,
} from '../../core/rules/overridden-limits.ts';
import { formatDescriptor } from '../../core/rules/parse-descriptor.ts';
import type { Rule } from '../../core/rules/rule.ts';
import type { DurationMs, WallMs } from '../../core/time.ts';
import { truncate } from '../../core/visible-text.ts';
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
/** Every replica reads the whole set after each change, so descriptors must be short. */
const DESCRIPTOR_LENGTH_MAX = 1000;

export interface OverrideAuthor {
  readonly by: string;
  readonly reason: string;
}

export interface Override extends OverrideAuthor {
  readonly domain: string;
  readonly what: { readonly kind: 'force'; readonly mode: ForcedMode } | LimitChange;
  /** The expiry time, at most OVERRIDE_MS_MAX ahead. */
  readonly untilMs: WallMs;
  /** The write that stored the override in Redis. Absent if Redis is not configured or Weir 0.3.0 set the override. */
  readonly writeId?: WriteId;
}

export type OverrideChange =
  | { readonly kind: 'set'; readonly override: Override }
  /**
   * Clears the overrides of `target`. A null `target` clears the domain's forced mode. If `all` is also true, every
   * override of the domain is cleared.
   */
  | ({
      readonly kind: 'clear';
      readonly domain: string;
      readonly target: LimitTarget | null;
      readonly all?: boolean;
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
  /** The version of the set that announced the credit, which tells repeated credits apart. Weir 0.5.0 omits it. */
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

export interface OverrideContext {
  readonly findRules: (domain: string) => DomainRules | undefined;
  readonly now: WallMs;
}

/** Returns the set after a change. Throws an OperationError if the change is not allowed. */
export function applyChange(
  set: OverrideSet,
  change: OverrideChange,
  context: OverrideContext,
): OverrideSet {
  const version = Math.max(set.version + 1, context.now);
  if (change.kind === 'credit') {
    const all = [...set.credits, ...change.counters.map((counter) => ({ ...counter, version }))];
    return { ...set, version, credits: trimCredits(all) };
  }
  const overrides =
    change.kind === 'set'
      ? withOverride(set, change.override, context)
      : withoutOverrides(set, change, context);
  return { version, overrides, credits: set.credits };
}

/** Keeps the newest announcements. Lifts and credited counters must not evict each other. */
export function trimCredits(all: readonly CreditedCounter[]): CreditedCounter[] {
  const lifts = all.filter(({ key }) => key === LOCKOUTS_LIFTED_KEY);
  const counters = all.filter(({ key }) => key !== LOCKOUTS_LIFTED_KEY);
  return [...counters.slice(-CREDITED_COUNTERS_MAX), ...lifts.slice(-1)];
}

/** Adds an override, which replaces any earlier one of the same target. */
function withOverride(
  set: OverrideSet,
  override: Override,
  { findRules, now }: OverrideContext,
): readonly Override[] {
  const { domain, what: effect } = override;
  checkValue(effect);
  const rules = findRules(domain);
  if (rules === undefined) {
    throw createNotFoundError(`domain: no active limits file defines ${formatValue(domain)}`);
  }
  checkDomainCap(set, domain);
  if (effect.kind !== 'force' && findBlockedValue(effect) === null) checkTarget(effect, rules);
  checkExpiry(override.untilMs, now);
  checkAuthor(override);
  const target = formatOverrideTarget(override);
  const next = [...set.overrides.filter((item) => formatOverrideTarget(item) !== target), override];
  checkCapacity(next, override);
  return next;
}

/** Throws if there are too many overrides of the same kind as `added`. `all` includes `added`. */
function checkCapacity(all: readonly Override[], added: Override): void {
  if (added.what.kind === 'force') return;
  const isRuleOverride = added.what.descriptor === undefined;
  const sameKind = all.filter(
    ({ what: effect }) =>
      effect.kind !== 'force' && (effect.descriptor === undefined) === isRuleOverride,
  );
  if (isRuleOverride) {
    if (sameKind.length <= OVERRIDE_RULES_MAX) return;
    throw new OperationError(
      'full',
      `too many overrides: the maximum is ${OVERRIDE_RULES_MAX} rule overrides in all domains. Clear some, or edit the limits files`,
    );
  }
  const advice = 'Clear some, or set customer limits with --standing';
  if (sameKind.length > OVERRIDE_DESCRIPTORS_MAX) {
    throw new OperationError(
      'full',
      `too many overrides: the maximum is ${OVERRIDE_DESCRIPTORS_MAX} descriptor overrides in all domains. ${advice}`,
    );
  }
  const length = sameKind.reduce((sum, item) => sum + formatOverrideJson(item).length, 0);
  if (length <= OVERRIDE_TEXT_MAX) return;
  throw new OperationError(
    'full',
    `overrides are too large: the maximum is ${OVERRIDE_TEXT_MAX} characters for all descriptor overrides, including their reasons. ${advice}`,
  );
}

function withoutOverrides(
  { overrides }: OverrideSet,
  { domain, target, all = false, ...author }: Extract<OverrideChange, { kind: 'clear' }>,
  { findRules }: OverrideContext,
): readonly Override[] {
  checkAuthor(author);
  const rules = findRules(domain);
  const isSelected = ({ what: effect }: Override): boolean => {
    if (target === null) return all || effect.kind === 'force';
    return effect.kind !== 'force' && isSelectedTarget(effect, target, rules);
  };
  const others = overrides.filter((item) => item.domain !== domain || !isSelected(item));
  if (others.length < overrides.length) return others;
  const domainCount = overrides.filter((item) => item.domain === domain).length;
  if (target !== null) {
    throw createNotFoundError(
      `${formatTarget(target)} has no override of its own in the domain ${formatValue(domain)}`,
    );
  }
  if (domainCount === 0)
    throw createNotFoundError(`domain: ${formatValue(domain)} has no override`);
  throw createNotFoundError(
    `domain: ${formatValue(domain)} has no mode override. Use --all to clear its limit overrides (${domainCount})`,
  );
}

/**
 * Whether clearing `selected` removes the override of `target`. The two need not be equal: clearing a descriptor clears
 * all of its limits, and one limit can be selected by several names.
 */
function isSelectedTarget(
  target: LimitTarget,
  selected: LimitTarget,
  rules: DomainRules | undefined,
): boolean {
  if (!isSameDescriptor(target.descriptor ?? [], selected.descriptor ?? [])) return false;
  if (target.rule === selected.rule || (selected.rule === '' && selected.descriptor !== undefined))
    return true;
  if (rules === undefined) return false;
  const selectedRules = new Set(findTargetedLimits(rules, selected).map(({ rule }) => rule));
  const found = findTargetedLimits(rules, target);
  return found.length > 0 && found.every(({ rule }) => selectedRules.has(rule));
}

type Entries = NonNullable<LimitTarget['descriptor']>;

function isSameDescriptor(a: Entries, b: Entries): boolean {
  return (
    a.length === b.length &&
    a.every(({ key, value }, index) => value === b[index]?.value && key === b[index]?.key)
  );
}

/** Caches each override's text, because every change formats all overrides. Overrides are immutable. */
function memoize(format: (override: Override) => string): (override: Override) => string {
  const texts = new WeakMap<Override, string>();
  return (override) => {
    let text = texts.get(override);
    if (text === undefined) {
      text = format(override);
      texts.set(override, text);
    }
    return text;
  };
}

/** Identifies the target of an override: a domain, a rule or a descriptor. Each target has at most one override. */
export const formatOverrideTarget = memoize(({ domain, what: effect }) =>
  formatTargetKey(domain, effect.kind === 'force' ? null : effect),
);

export const formatOverrideJson = memoize((override) => JSON.stringify(override));

function formatTargetKey(domain: string, target: LimitTarget | null): string {
  const { rule = null, descriptor = [] } = target ?? {};
  return JSON.stringify([domain, rule, ...descriptor.map(({ key, value }) => [key, value])]);
}

function formatTarget({ rule, descriptor }: LimitTarget): string {
  return descriptor === undefined
    ? `rule: ${formatValue(rule)}`
    : `descriptor: ${formatValue(formatDescriptor(descriptor))}`;
}

function checkValue(effect: Override['what']): void {
  if (effect.kind === 'force') {
    if (FORCED_MODES.includes(effect.mode)) return;
    throw createInvalidError(
      `mode: must be ${FORCED_MODES.join(', ')}, not ${formatValue(effect.mode)}`,
    );
  }
  if (formatDescriptor(effect.descriptor ?? []).length > DESCRIPTOR_LENGTH_MAX) {
    throw createInvalidError(`descriptor: is longer than ${DESCRIPTOR_LENGTH_MAX} characters`);
  }
  if (effect.kind === 'limit') {
    const { requests } = effect;
    if (Number.isSafeInteger(requests) && requests >= 0 && requests <= REQUESTS_MAX) return;
    throw createInvalidError(
      `limit: must be a whole number from 0 to ${REQUESTS_MAX}, not ${formatValue(requests)}`,
    );
  }
  const { factor } = effect;
  if (typeof factor === 'number' && factor >= 0 && factor <= SCALE_FACTOR_MAX) return;
  throw createInvalidError(
    `factor: must be a number from 0 to ${SCALE_FACTOR_MAX}, not ${formatValue(factor)}`,
  );
}

function checkDomainCap({ overrides }: OverrideSet, domain: string): void {
  if (overrides.some((item) => item.domain === domain)) return;
  if (new Set(overrides.map((item) => item.domain)).size < OVERRIDE_DOMAINS_MAX) return;
  throw new OperationError(
    'full',
    `too many domains with overrides: the maximum is ${OVERRIDE_DOMAINS_MAX}. Clear the overrides of one domain`,
  );
}

/** Checks that the change selects limits to which it can apply. */
function checkTarget(effect: LimitChange, rules: DomainRules): void {
  const { rule } = effect;
  const found = findTargetedLimits(rules, effect);
  if (found.length === 0) throw createNotFoundError(describeMissingLimit(rules, effect));
  const limited = found.filter((item) => !item.rule.unlimited);
  if (limited.length === 0) {
    throw createInvalidError(`${formatTarget(effect)} is unlimited and cannot be overridden`);
  }
  // Rules at different descriptor paths can share a name. An override by that name applies to all of them.
  const isSingleDescriptor = limited.every(
    (item) => rule === '' || item.rule.descriptorPath === rule,
  );
  const requests = effect.kind === 'limit' ? effect.requests : 0;
  // If one descriptor has several limits, a positive `--limit` must select exactly one. A limit of 0 blocks the
  // descriptor, so it may apply to all of its limits.
  if (requests > 0 && isSingleDescriptor && limited.length > 1) {
    const names = limited.map((item) => formatSelector(item.rule));
    throw createInvalidError(
      `${formatTarget(effect)} has several limits; specify one of: ${names.join(', ')}`,
    );
  }
  for (const item of limited) {
    const error = findCapacityProblem(item.rule.limit, requests);
    if (error !== null) throw createInvalidError(`limit: ${error}`);
  }
}

function describeMissingLimit(domain: DomainRules, target: LimitTarget): string {
  const { rule, descriptor } = target;
  const name = formatValue(domain.domain);
  if (descriptor !== undefined) {
    if (rule === '') return `${formatTarget(target)} has no limit in the domain ${name}`;
    const available = findTargetedLimits(domain, { rule: '', descriptor });
    if (available.length > 0) {
      return `rule: ${formatValue(formatDescriptor(descriptor))} has no limit named ${formatValue(rule)}; available: ${formatLimitNames(available)}`;
    }
  }
  const names = [...new Set(domain.rules.slice(0, LISTED_PATHS_MAX).map(formatLimitName))];
  const pathList = `${names.join(', ')}${domain.rules.length > LISTED_PATHS_MAX ? ', …' : ''}`;
  return `rule: the domain ${name} has no rule named ${formatValue(rule)}; available: ${pathList}`;
}

const formatLimitNames = (limits: readonly TargetedLimit[]): string =>
  limits.map(({ rule }) => formatLimitName(rule)).join(', ');

/** A name that equals the descriptor's path would select the descriptor's other limits too. */
function formatSelector(rule: Rule): string {
  const name = formatLimitName(rule);
  return name === rule.descriptorPath ? formatLimitPath(rule) : name;
}

function checkExpiry(untilMs: WallMs, now: WallMs): void {
  if (!Number.isSafeInteger(untilMs)) {
    throw createInvalidError(`until: must be a time in milliseconds, not ${formatValue(untilMs)}`);
  }
  if (untilMs <= now) throw createInvalidError('until: is in the past');
  if (untilMs - now > OVERRIDE_MS_MAX) {
    throw createInvalidError(`until: must be at most ${OVERRIDE_MS_MAX / 3_600_000} hours ahead`);
  }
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

function formatValue(value: unknown): string {
  const text = typeof value === 'string' ? `'${value}'` : String(value);
  return truncate(text, VALUE_LENGTH_MAX);
}

const VALUE_LENGTH_MAX = 80;
const LISTED_PATHS_MAX = 10;
