/**
 * Serves `/explain` on the debug port: the active rule that a descriptor matches, and its current count. Counters are
 * read with 0 hits, which changes nothing.
 */

import { formatRoughDuration } from '../../core/rough-duration.ts';
import { extractCostEntry } from '../../core/rules/cost-entry.ts';
import { type Explanation, explainMatch } from '../../core/rules/explain/explain.ts';
import {
  explanationToJson,
  formatExplanation,
  formatKnownDomains,
} from '../../core/rules/explain/explanation-lines.ts';
import { formatRuleLimit } from '../../core/rules/format-rule-limit.ts';
import { formatLimitName } from '../../core/rules/limit-name.ts';
import { describeInvalidDescriptor, parseDescriptor } from '../../core/rules/parse-descriptor.ts';
import type { Rule } from '../../core/rules/rule.ts';
import { ANY_DOMAIN } from '../../core/rules/rule-set.ts';
import { formatStartDay } from '../../core/rules/start-day.ts';
import { isConcurrencyWindow } from '../../core/rules/window.ts';
import { shortenNames } from '../../core/short-names.ts';
import type { Check } from '../../core/verdict/check.ts';
import { escapeInvisible } from '../../core/visible-text.ts';
import { isSameDescriptor } from '../../customers/overrides/override-set.ts';
import {
  amountAppliesTo,
  type CustomerRecord,
  findPlanRequests,
  sumTopUps,
} from '../../customers/records/customer-record.ts';
import { RULES_MISSING } from '../../limiter/rule-source.ts';
import type {
  ExplainFormat,
  NextRequest,
  NextRequestQuery,
  TextResult,
  Verdict,
  VerdictResult,
} from '../replica/replica.ts';
import { type DayInUse, resolveBillingDays } from './billing-days.ts';
import { type DescriptorChecks, findDescriptorChecks } from './descriptor-checks.ts';
import { expandEntries } from './expand-names.ts';
import { decide, decideNextRequests } from './next-request.ts';
import { type CounterSources, readCounter } from './read-counters.ts';
import { ReadOnlyStore, Reads } from './read-only-store.ts';

interface Found extends DescriptorChecks {
  readonly record: CustomerRecord | undefined;
}

/** Answers the query, and explains the descriptor `text` from the same reads and decision. */
export async function explainVerdict(
  query: NextRequestQuery,
  text: string,
  live: CounterSources,
): Promise<VerdictResult> {
  const reads = new Reads(live);
  const decisions = await decideNextRequests(query, live, reads).catch(() => []);
  const sources = { ...live, store: reads, requestLimits: reads, decided: decisions[0] };
  const result = await explainDescriptor(query.domain, text, 'text', sources);
  return { ...result, decisions };
}

/** `text` is `key=value,key=value`. The descriptor is decided unless `deps.decided` has it. */
export async function explainDescriptor(
  domain: string,
  text: string,
  format: ExplainFormat,
  deps: CounterSources & { readonly decided?: readonly NextRequest[] | undefined },
): Promise<TextResult> {
  const { overrides, requestLimits, isGlobalShadowMode } = deps;
  const { current } = deps.rules;
  if (current === null) return { status: 503, lines: [RULES_MISSING] };
  const parsed = parseDescriptor(text);
  if (parsed === null) return buildBadRequest(describeInvalidDescriptor(text));
  const rules = current.domains.get(domain);
  if (rules === undefined) {
    const { brokenDomains, domains } = current;
    if (brokenDomains.has(domain) && domain !== ANY_DOMAIN) {
      return buildBadRequest(
        `the domain '${domain}' has no active limits, because its files are invalid`,
      );
    }
    const others = formatKnownDomains(new Set(domains.keys()));
    return buildBadRequest(`no active limits file defines the domain '${domain}'${others}`);
  }
  const override = overrides.find(domain);
  const { descriptor, inferred } = await resolveBillingDays(
    rules,
    extractCostEntry({ ...parsed, entries: expandEntries(rules, parsed.entries) }),
    override,
    deps.store,
  );
  const explanation = await addInferredCosts(domain, explainMatch(rules, descriptor), deps);
  const record = overrides.customerLimits
    .get(domain)
    ?.find(descriptor.entries, rules.customerKey)?.record;
  const found = {
    ...(await findDescriptorChecks(rules, descriptor, override, requestLimits)),
    record,
  };
  const read = (checks: readonly Check[]): Promise<(CounterState | null)[]> =>
    Promise.all(checks.map((check) => readState(check, deps)));
  const [counts, requestLimitCounts, { cause }] = await Promise.all([
    read(found.fromFile),
    read(found.areRequestLimitsIgnored ? [] : found.fromRequests),
    deps.decided?.find(({ entries }) => isSameDescriptor(entries, descriptor.entries)) ??
      decide(rules, descriptor, { ...deps, store: new ReadOnlyStore(new Reads(deps)) }),
  ]);
  if (format === 'json') {
    const object = buildJson(explanation, counts, requestLimitCounts, found);
    // The escapes that make control characters visible are also valid in JSON strings.
    return { status: 200, lines: JSON.stringify(object, null, 2).split('\n').map(escapeInvisible) };
  }
  const lines = [
    ...describeEffectiveLimits(found, cause),
    ...formatExplanation(withEffectiveRules(explanation, found), rules, formatFailureMode),
  ];
  for (const { check, failure, lockoutSeconds } of counts.filter((count) => count !== null)) {
    const label = counts.length === 1 ? '' : ` of ${formatLimitName(check.rule as Rule)}`;
    lines.push(...describeCount(label, check, failure));
    lines.push(...describeLockout(label, check, lockoutSeconds));
    lines.push(...describeChange(label, check, found, explanation));
  }
  lines.push(...describeRequestLimits(found, requestLimitCounts, counts));
  lines.push(...inferred.map(describeDayInUse));
  if (cause === 'block') lines.push(`${describeBlock(found)}: every request is rejected`);
  const forced = override?.forced ?? null;
  if (forced !== null)
    lines.push(`override: the domain is ${forced}, which takes precedence over the above`);
  if (isGlobalShadowMode) lines.push('SHADOW_MODE is on: no request is rejected');
  const isIncomplete = hasReadFailure(found, [...counts, ...requestLimitCounts]);
  return { status: 200, lines: lines.map(shortenNames).map(escapeInvisible), isIncomplete };
}

async function addInferredCosts(
  domain: string,
  explanation: Explanation,
  { limiter }: CounterSources,
): Promise<Explanation> {
  const { costs, limits } = explanation;
  if (costs?.source !== 'inferred') return explanation;
  const end = await limiter.findInferenceEnd(domain, limits[0]?.rule as Rule);
  if (end === null) return { ...explanation, costs: { ...costs, treatedAs: 'upfront' } };
  const until = new Date(Math.round(end / 1000) * 1000).toISOString().replace('.000', '');
  return { ...explanation, costs: { ...costs, treatedAs: 'reported', until } };
}

function withEffectiveRules(explanation: Explanation, { fromFile }: DescriptorChecks): Explanation {
  const limits = explanation.limits.map((limit, index) => ({
    ...limit,
    rule: fromFile[index]?.rule ?? limit.rule,
  }));
  return { ...explanation, limits };
}

function describeChange(
  label: string,
  check: Check,
  found: Found,
  { limits }: Explanation,
): string[] {
  const configured = limits[found.fromFile.indexOf(check)]?.rule;
  if (configured === undefined || check.rule?.changedBy === undefined) return [];
  const change = `${formatRuleLimit(check.rule)}, instead of ${formatRuleLimit(configured)} in the limits file`;
  return [`${formatChangeSource(check, found)}${label}: ${change}`];
}

/** Names what changed the check's limit, or returns '' if it is that of the limits file. */
function formatChangeSource({ rule }: Check, { record }: Found): string {
  if (rule?.changedBy !== 'customer' || record === undefined) return rule?.changedBy ?? '';
  const hasOwn = record.amounts.some((amount) => amountAppliesTo(amount, rule));
  const base = hasOwn
    ? 'own limit'
    : findPlanRequests(record.plan, rule) !== null && `plan '${record.plan}'`;
  return `customer's ${[base, sumTopUps(record, rule) > 0 && 'top-up'].filter(Boolean).join(' and ')}`;
}

/**
 * Request-supplied limits come first, because a request that supplies a limit is not subject to the configured limits.
 */
function buildJson(
  explanation: Explanation,
  counts: readonly (CounterState | null)[],
  requestLimitCounts: readonly (CounterState | null)[],
  { failure, blocked }: DescriptorChecks,
): object {
  const suppliedLimits = requestLimitCounts.flatMap((count) =>
    count === null ? [] : [{ rule: count.check.rule as Rule, counterKey: count.check.key }],
  );
  const all = { ...explanation, limits: [...suppliedLimits, ...explanation.limits] };
  const objects = [...requestLimitCounts, ...counts].map((count) => toCountJson(count, all));
  return {
    ...explanationToJson(all, formatFailureMode, objects),
    ...(blocked.size > 0 && { customerBlocked: true }),
    ...(failure !== null && { requestLimitsFailure: failure }),
  };
}

function describeDayInUse({ key, days }: DayInUse): string {
  const [first, ...others] = days.map(formatStartDay);
  const line = `billing day: ${first}, inferred from the usage`;
  if (others.length === 0) return line;
  return `${line}; also in use: ${others.join(', ')} (add ${key}=DAY to the descriptor to select one)`;
}

function describeRequestLimits(
  found: Found,
  requestLimitCounts: readonly (CounterState | null)[],
  fileCounts: readonly (CounterState | null)[],
): string[] {
  const { fromFile, fromRequests, areRequestLimitsIgnored, failure } = found;
  if (failure !== null) {
    const isReported = fileCounts.some(isUnread);
    return isReported
      ? []
      : [`count of request-supplied limits: ${UNKNOWN_COUNT_PREFIX}${failure}`];
  }
  const enforced =
    fromFile.map((check) => formatChangeSource(check, found)).find(Boolean) ?? "customer's record";
  return fromRequests.flatMap((check, index) => {
    const limit = `request-supplied limit: ${formatRuleLimit(check.rule as Rule)}`;
    if (areRequestLimitsIgnored) return [`${limit}, ignored: the ${enforced} is enforced instead`];
    return [
      `${limit}, replaces the above for requests that supply it`,
      `counter: ${check.key}`,
      ...describeCount(
        ' of the request-supplied limit',
        check,
        requestLimitCounts[index]?.failure ?? null,
      ),
      ...describeLockout('', check, requestLimitCounts[index]?.lockoutSeconds),
    ];
  });
}

function describeLockout(label: string, { rule }: Check, seconds = 0): string[] {
  if (seconds === 0) return [];
  const effect = rule?.shadowMode === true ? ', but in shadow mode' : '; weir lockout lift ends it';
  return [`lockout${label}: ends in ${formatRoughDuration(seconds)}${effect}`];
}

function describeBlock({ blocked }: DescriptorChecks): string {
  const isBlockedByOverride = [...blocked.values()].some((rule) => rule?.isKeyOverride);
  return isBlockedByOverride ? 'an override blocks the client' : 'the customer is blocked';
}

/** Returns a summary line if overrides or the customer's record change the configured limits, and otherwise nothing. */
function describeEffectiveLimits(found: Found, cause: Verdict['cause']): string[] {
  const checks = found.fromFile.filter(({ rule }) => rule?.unlimited === false);
  if (checks.length === 0) return [];
  if (cause === 'open' || cause === 'closed') return [`effective limit: the domain is ${cause}`];
  if (cause === 'block') return [`effective limit: ${describeBlock(found)}`];
  if (checks.every(({ rule }) => rule?.changedBy === undefined)) return [];
  const limits = checks.map((check) => {
    const rule = check.rule as Rule;
    const notes = [checks.length > 1 && formatLimitName(rule), formatChangeSource(check, found)];
    return `${formatRuleLimit(rule)} (${notes.filter(Boolean).join(', ')})`;
  });
  return [`effective limit: ${limits.join(', ')}`];
}

/** Describes the limit as an operator has changed it. Returns null if it is unchanged. */
function describeOverride({ rule }: Check, { limits }: Explanation): string | null {
  return rule === null || limits.some((limit) => limit.rule === rule)
    ? null
    : formatRuleLimit(rule);
}

function buildBadRequest(message: string): TextResult {
  return { status: 400, lines: [escapeInvisible(message)] };
}

function formatFailureMode({ limit }: Rule): string {
  return limit.failureMode;
}

interface CounterState {
  /** The check holds the counter's reading unless `failure` is set. */
  readonly check: Check;
  readonly failure: string | null;
  /** The time until the counter's lockout ends. Absent or 0 if there is none. */
  readonly lockoutSeconds?: number;
}

function hasReadFailure(
  { failure }: DescriptorChecks,
  counts: readonly (CounterState | null)[],
): boolean {
  return failure !== null || counts.some(isUnread);
}

function isUnread(count: CounterState | null): boolean {
  return count !== null && count.failure !== null && !count.check.limit.isLeased;
}

const UNKNOWN_COUNT_PREFIX = 'not known, ';
/** Replaces the count of a `quota: leased` limit. Reading that count would make this replica lease a share. */
const LEASED_NOTE = 'leased to the replicas, see /leases';

/** Returns null if the check has no counter. */
async function readState(check: Check, sources: CounterSources): Promise<CounterState | null> {
  if (check.key === '') return null;
  const { isLeased, error, lockoutRemainingMs = 0 } = await readCounter(check, sources);
  if (error !== null)
    return { check, failure: isLeased ? LEASED_NOTE : `${UNKNOWN_COUNT_PREFIX}${error}` };
  return { check, failure: null, lockoutSeconds: Math.ceil(lockoutRemainingMs / 1000) };
}

function computeRemaining({ after, left, limit }: Check): number {
  return Math.max(0, left < 0 ? limit.capacity - after : left);
}

/** A limit of 0 does not count the requests that it rejects, so its empty counter says nothing about the client. */
function describeCount(label: string, check: Check, failure: string | null): string[] {
  if (failure === null && check.limit.capacity === 0 && check.after === 0) return [];
  return [`count${label}: ${failure ?? formatUsage(check)}`];
}

function formatUsage(check: Check): string {
  const { after, resetSeconds, limit } = check;
  const exhausted = computeRemaining(check) > 0 ? '' : formatExhausted(check);
  if (isConcurrencyWindow(limit.window)) return `${after} in flight${exhausted}`;
  const resetLabel = limit.window.isMetered ? 'the full quota is available' : 'the window ends';
  return `${after}${exhausted}, ${resetLabel} in ${formatRoughDuration(resetSeconds)}`;
}

function toCountJson(count: CounterState | null, explanation: Explanation): object | null {
  if (count === null) return null;
  const { check, failure, lockoutSeconds = 0 } = count;
  const override = describeOverride(check, explanation);
  const overridden = override === null ? {} : { override, changedBy: check.rule?.changedBy };
  if (failure !== null) return { count: null, countFailure: failure, ...overridden };
  const { after, resetSeconds } = check;
  const lockoutFields =
    lockoutSeconds === 0 ? {} : { remaining: 0, blockedSeconds: lockoutSeconds };
  return {
    count: after,
    remaining: computeRemaining(check),
    resetSeconds,
    ...lockoutFields,
    ...overridden,
  };
}

/** Mentions shadow mode, so that the operator does not mistake such a limit for the cause of a rejection. */
function formatExhausted({ rule }: Check): string {
  return rule?.shadowMode === true ? ', used up but in shadow mode' : ', used up';
}
