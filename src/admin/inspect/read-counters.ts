/** Selects and reads the counters of one descriptor. change-counters.ts changes them. */

import { createNotFoundError } from '../../core/operation-error.ts';
import { extractCostEntry } from '../../core/rules/cost-entry.ts';
import type { DomainRules } from '../../core/rules/domain-rules.ts';
import { formatRuleLimit, getLimitFacts } from '../../core/rules/format-rule-limit.ts';
import { getCapacityMax } from '../../core/rules/limit.ts';
import { formatLimitName } from '../../core/rules/limit-name.ts';
import { formatDescriptor } from '../../core/rules/parse-descriptor.ts';
import { createDescriptor, type Descriptor } from '../../core/rules/request.ts';
import { getListedPath, type Rule } from '../../core/rules/rule.ts';
import { formatStartDay, normalizeStartDay } from '../../core/rules/start-day.ts';
import { isConcurrencyWindow } from '../../core/rules/window.ts';
import type { DurationMs } from '../../core/time.ts';
import type { GlobalModes } from '../../core/verdict/beyond-limit.ts';
import { Check } from '../../core/verdict/check.ts';
import { isInQuotaMode } from '../../core/verdict/quota-groups.ts';
import { computeNextQuotaMs } from '../../core/verdict/retry-delay.ts';
import type { ActiveOverrides } from '../../customers/overrides/active-overrides.ts';
import { findPeriodEnd } from '../../customers/records/resolve-span.ts';
import type { Limiter } from '../../limiter/limiter.ts';
import { isShadowLockout } from '../../limiter/lockouts/lockout-marker.ts';
import { isPaidLimit } from '../../limiter/paid-quota.ts';
import type { RequestLimitLog } from '../../limiter/request-limits.ts';
import { RULES_MISSING, type RuleSource } from '../../limiter/rule-source.ts';
import type { UsageRecorder } from '../../limiter/usage/usage-recorder.ts';
import { wallNow } from '../../runtime/clocks.ts';
import type { CounterReading, CounterSelection } from '../replica/replica.ts';
import { type DayInUse, resolveBillingDays } from './billing-days.ts';
import { chargeCheck, findDescriptorChecks } from './descriptor-checks.ts';
import { type LockoutSources, readLockout } from './read-lockout.ts';

/** A limit of 0 has no size to go by. */
const SUGGESTED_HITS_AT_ZERO = 10;
/** The room for retries is real quota, so a flood must not earn more of it. */
const SUGGESTED_RETRIES_MAX = 60;

export interface CounterSources extends LockoutSources, GlobalModes {
  readonly rules: Pick<RuleSource, 'current'>;
  readonly overrides: ActiveOverrides;
  readonly limiter: Pick<Limiter, 'createPreview' | 'findInferenceEnd'>;
  readonly billing: Pick<UsageRecorder, 'credit'> | null;
  readonly requestLimits: Pick<RequestLimitLog, 'find'>;
}

export interface ResolvedSelection extends CounterSelection {
  readonly rules: DomainRules;
  /** The descriptor with its billing day. */
  readonly descriptor: Descriptor;
}

interface Visitor {
  /** Hits are subtracted, so each counter is visited once, even if its limit does not apply at present. */
  readonly isCredit?: boolean;
  /** Receives the checks before any is visited, and may throw. */
  readonly validate?: (checks: readonly Check[]) => void;
  readonly visit: (check: Check) => Promise<CounterReading>;
  /** Receives the selected limits that get no reading. */
  readonly visitSkipped?: (check: Check) => Promise<unknown>;
}

/** Returns one reading for each limit. Throws an OperationError if there is no such limit. */
export async function readCounters(
  selection: CounterSelection,
  sources: CounterSources,
): Promise<readonly CounterReading[]> {
  const resolved = await resolveSelection(selection, sources);
  return await visitCounters(resolved, sources, { visit: (check) => readCounter(check, sources) });
}

export async function resolveSelection(
  selection: CounterSelection,
  sources: CounterSources,
): Promise<ResolvedSelection & { readonly inferred: readonly DayInUse[] }> {
  const { domain, entries } = selection;
  const { current } = sources.rules;
  if (current === null) throw createNotFoundError(RULES_MISSING);
  const rules = current.domains.get(domain);
  if (rules === undefined)
    throw createNotFoundError(`domain: no active limits file defines '${domain}'`);
  const override = sources.overrides.find(domain);
  const requested = extractCostEntry(createDescriptor(entries));
  return {
    ...selection,
    rules,
    ...(await resolveBillingDays(rules, requested, override, sources.store)),
  };
}

/** Returns the visitor's reading of each selected limit. Throws an OperationError if there is no such limit. */
export async function visitCounters(
  { domain, entries, limit, lockouts = false, rules, descriptor }: ResolvedSelection,
  sources: CounterSources,
  { isCredit = false, validate, visit, visitSkipped }: Visitor,
): Promise<readonly CounterReading[]> {
  const override = sources.overrides.find(domain);
  const found = await findDescriptorChecks(rules, descriptor, override, sources.requestLimits);
  // While an override replaces a request-supplied limit, that limit's counter is not shown. It is still credited,
  // because the limit applies again when the override ends.
  const fromRequests = found.areRequestLimitsIgnored && !isCredit ? [] : found.fromRequests;
  const counted = [...fromRequests, ...found.fromFile].filter(({ key }) => key !== '');
  const lookupFailureReadings =
    found.failure === null ? [] : [buildLookupFailureReading(found.failure)];
  const text = formatDescriptor(entries);
  if (counted.length === 0 && lookupFailureReadings.length > 0) return lookupFailureReadings;
  if (counted.length === 0)
    throw createNotFoundError(`descriptor: '${text}' has no limit in the domain '${domain}'`);
  const selected = counted.filter(
    ({ rule }) => limit === '' || listNames(rule as Rule).includes(limit),
  );
  if (selected.length === 0) {
    const names = counted.map(({ rule }) => formatLimitName(rule as Rule)).join(', ');
    throw createNotFoundError(
      `limit: '${text}' has no limit named '${limit}'; available: ${names}`,
    );
  }
  // A request-supplied limit can share its counter with a limit from the limits file. That counter must not be credited
  // twice.
  const distinct = selected
    .filter((check) => !isCredit || !selected.some((other) => sharesRequestCounter(check, other)))
    .filter((check) => !lockouts || !check.limit.isLeased);
  validate?.(distinct);
  const readings = await Promise.all(
    distinct.map(async (check) => ({
      ...(await visit(check)),
      ...(found.blocked.size > 0 && { isCustomerBlocked: true }),
      ...(found.blocked.has(check) && { isCoveredByBlock: true }),
      ...findBillingDay(check, rules, descriptor),
      ...(lockouts && { isShadowMode: isShadowLockout(check, sources) }),
    })),
  );
  if (visitSkipped)
    await Promise.all(selected.filter((check) => !distinct.includes(check)).map(visitSkipped));
  // If no counter could be read, the readings already report the outage.
  return readings.every(({ error }) => error !== null)
    ? readings
    : [...readings, ...lookupFailureReadings];
}

/** Reads the count and the lockout. Afterward, the check holds the counter's state unless the reading has an error. */
export async function readCounter(check: Check, sources: CounterSources): Promise<CounterReading> {
  return await addLockout(
    await addNextQuota(await readCount(check, sources), check, sources),
    check,
    sources,
  );
}

export async function addLockout(
  reading: CounterReading,
  check: Check,
  sources: LockoutSources,
): Promise<CounterReading> {
  if (reading.error !== null) return reading;
  const { remainingMs: lockoutRemainingMs, error } = await readLockout(check, sources);
  if (error !== null)
    return { ...reading, error, isOutcomeUnknown: reading.after < reading.before };
  return lockoutRemainingMs === 0 ? reading : { ...reading, lockoutRemainingMs };
}

/** Returns the billing day of the check's limit, from the customer's record or else from a descriptor entry. */
function findBillingDay(
  { rule }: Check,
  rules: DomainRules,
  descriptor: Descriptor,
): Pick<CounterReading, 'billingDay'> {
  const { starts } = descriptor;
  if (starts === undefined) return {};
  const fileRule = rules
    .matchEach(createDescriptor(descriptor.entries))
    .find((check) => check.rule?.path === rule?.path)?.rule;
  if (!fileRule?.startsOn) return {};
  const { startsOn, limit } = fileRule;
  const supplied = starts.entries.find(({ key }) => key === startsOn.key)?.day ?? 0;
  const { unit } = limit.window;
  const day = normalizeStartDay(unit, starts.customerDay) || normalizeStartDay(unit, supplied);
  return day === 0 ? {} : { billingDay: formatStartDay(day) };
}

function sharesRequestCounter(check: Check, other: Check): boolean {
  const isSame = check.key === other.key && check.limit.window.id === other.limit.window.id;
  return isSame && other.rule?.isFromRequest === true && check.rule?.isFromRequest === false;
}

function buildLookupFailureReading(error: string): CounterReading {
  const limit = {
    rule: 'request-supplied limits',
    name: '',
    displayName: '',
    allows: '',
    capacity: 0,
    isShadowMode: false,
  };
  return { ...limit, isFromRequest: true, before: 0, after: 0, resetMs: 0, error };
}

function listNames(rule: Rule): string[] {
  return [formatLimitName(rule), getListedPath(rule)];
}

export async function readCount(check: Check, sources: CounterSources): Promise<CounterReading> {
  const rule = check.rule as Rule;
  const { name, shadowMode: isShadowMode, limit, isFromRequest } = rule;
  const { window, capacity, isLeased } = limit;
  const limitFields = {
    rule: getListedPath(rule),
    name,
    displayName: formatLimitName(rule),
    allows: formatRuleLimit(rule),
    ...getLimitFacts(rule),
    capacity,
    source: rule.changedBy ?? (isFromRequest ? 'request' : 'file'),
    counterId: `${window.id},${check.key}`,
    windowMs: window.lengthMs,
    // Matching has already moved the rule's window to the billing day, if one is known.
    renewsAtMs: findPeriodEnd(rule, '', wallNow()) ?? undefined,
    keepsRejectedHits: keepsRejectedHits(rule, sources),
    isShadowMode,
    isFromRequest,
  } as const;
  const emptyReading = {
    ...limitFields,
    suggestedLimit: suggestLimit(rule, 0),
    before: 0,
    after: 0,
    resetMs: 0,
  };
  // Reading a `quota: leased` limit would make this replica acquire a share of the quota.
  if (isLeased)
    return {
      ...emptyReading,
      isLeased,
      error: 'the limit is leased: see /leases on the debug port',
    };
  const error = await chargeCheck(check, sources.store);
  if (error !== null) return { ...emptyReading, error };
  const { after: before, resetMs } = check;
  const suggestedLimit = suggestLimit(
    rule,
    before,
    limitFields.keepsRejectedHits && !isPaidLimit(rule),
  );
  return { ...limitFields, suggestedLimit, before, after: before, resetMs, error: null };
}

/** Sets `resetMs` to the time until some quota is available. */
export async function addNextQuota(
  reading: CounterReading,
  check: Check,
  sources: CounterSources,
): Promise<CounterReading> {
  if (reading.error !== null) return reading;
  return { ...reading, resetMs: await readNextQuotaMs(check, sources) };
}

/** A plain reading of a token bucket or sliding window tells only when all of the quota is back. */
async function readNextQuotaMs(check: Check, { store }: CounterSources): Promise<DurationMs> {
  const { key, scope, suffix, limit, after } = check;
  if (after < limit.capacity || !limit.window.isMetered || isConcurrencyWindow(limit.window))
    return computeNextQuotaMs(check);
  const asking = Object.assign(new Check(), { key, scope, suffix, limit, requiresQuota: true });
  return (await chargeCheck(asking, store)) === null ? asking.resetMs : check.resetMs;
}

/**
 * A single fixed window counts the hits that it rejects, as in envoyproxy/ratelimit. A paid limit keeps only inferred costs,
 * and the hits that a replica of the previous release has rejected.
 */
function keepsRejectedHits(rule: Rule, sources: CounterSources): boolean {
  if (rule.limit.window.isMetered || rule.countsRejected) return false;
  const isShadow = rule.shadowMode || sources.isGlobalShadowMode;
  return !isShadow && !isInQuotaMode(rule, sources.isGlobalQuotaMode);
}

/**
 * A counter that `keepsRetries` gets more room, because it keeps growing while the operator decides. A token bucket's
 * burst grows in proportion to its rate.
 */
function suggestLimit(rule: Rule, used: number, keepsRetries = false): string {
  const { requestsPerUnit, limit } = rule;
  const { capacity } = limit;
  const retries = keepsRetries ? Math.min(used, SUGGESTED_RETRIES_MAX) : 0;
  const hits = used + Math.max(retries, capacity || SUGGESTED_HITS_AT_ZERO);
  const wanted = Math.max(hits, 2 * capacity);
  const requests = capacity === 0 ? wanted : Math.ceil((requestsPerUnit * wanted) / capacity);
  return formatRuleLimit(rule, Math.min(requests, getCapacityMax(limit))).replace(' at once', '');
}
