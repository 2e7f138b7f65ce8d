/** The admin API methods for overrides. */

import { create } from '@bufbuild/protobuf';
import { durationMs, timestampFromMs } from '@bufbuild/protobuf/wkt';
import { NOTHING_CHANGED } from '../../core/dry-run.ts';
import { getErrorMessage } from '../../core/error-text.ts';
import { createInvalidError, createNotFoundError } from '../../core/operation-error.ts';
import type { DomainRules } from '../../core/rules/domain-rules.ts';
import { formatRuleLimit } from '../../core/rules/format-rule-limit.ts';
import { formatLimitName } from '../../core/rules/limit-name.ts';
import {
  applyLimitChange,
  findBlockedValue,
  findTargetedLimits,
  formatLimitPath,
  type LimitChange,
  type LimitTarget,
  type TargetedLimit,
  toStoredLimitName,
} from '../../core/rules/overridden-limits.ts';
import {
  findAnyKeyValue,
  formatDescriptor,
  parseDescriptor,
} from '../../core/rules/parse-descriptor.ts';
import { createDescriptor, type Entry } from '../../core/rules/request.ts';
import type { Rule } from '../../core/rules/rule.ts';
import { formatUnit } from '../../core/rules/unit.ts';
import { isConcurrencyWindow } from '../../core/rules/window.ts';
import { shortenNames } from '../../core/short-names.ts';
import { quoteForShell } from '../../core/visible-text.ts';
import {
  type ForcedMode,
  formatOverrideTarget,
  type Override,
  type OverrideChange,
} from '../../customers/overrides/override-set.ts';
import type { CustomerLimits } from '../../customers/store/customer-limits.ts';
import {
  type ClearOverridesRequest,
  ClearOverridesResponseSchema,
  ListOverridesResponseSchema,
  type Override as OverrideMessage,
  SetOverrideResponseSchema,
  type Target,
  TargetSchema,
} from '../../gen/weir/admin/v1/admin_pb.ts';
import { findDomain } from '../../limiter/rule-source.ts';
import { nextTurn } from '../../runtime/pacer.ts';
import { awaitWithin } from '../../runtime/waits.ts';
import { expandEntries, expandRulePath } from '../inspect/expand-names.ts';
import { describeReplicaCoverage, formatNames } from '../problems/replicas.ts';
import { type AdminContext, type Methods, resolveAuthor } from './context.ts';
import { describeMeterScope, resolveNamedLimit } from './customers/customer-meters.ts';
import { describeMissingLimit } from './customers/customer-target.ts';
import { addSuggestions } from './descriptor-search.ts';
import { getCallerDomains, selectDomains } from './domain-access.ts';
import { recordChanges } from './history.ts';
import { describeLockouts } from './lockout-notes.ts';
import {
  checkMatch,
  type MatchContext,
  type MatchReport,
  NO_PROBLEM,
  warnAboutModes,
} from './match-warnings.ts';
import {
  describeClearedOverrides,
  describeSetOverride,
  findFiniteLimits,
  toOverrideMessage,
} from './override-messages.ts';
import { pageOverrides, resolvePageSize } from './override-pages.ts';

const MESSAGES_PER_TURN = 200;
const MODE_DESCRIPTIONS: Readonly<Record<ForcedMode, string>> = {
  open: 'all requests are allowed and none are counted',
  closed: 'all requests that match a limit are rejected',
  local: 'each replica enforces its share of the limits locally',
};
/** A response describes at most this many changed limits. One limit name can match many rules. */
const EFFECTS_MAX = 10;
/** The timeout of `describeRequestLimits`. Its result is only informational, so it must not hold up the override. */
const REQUEST_LIMIT_LOOKUP_MS_MAX = 500;

type OverrideContext = Pick<
  AdminContext,
  | 'overrides'
  | 'overrideWriter'
  | 'customerLimits'
  | 'registry'
  | 'ruleSource'
  | 'wallNow'
  | 'history'
  | 'logger'
  | 'isShadowMode'
> &
  MatchContext;

export function createOverrideService(
  context: OverrideContext,
): Methods<'listOverrides' | 'setOverride' | 'clearOverrides'> {
  const { overrides, ruleSource, wallNow } = context;
  return {
    listOverrides: async ({ domain, pageToken, pageSize }, call) => {
      const isSelected = selectDomains(call, domain);
      const domainOverrides = overrides.set.overrides.filter((override) =>
        isSelected(override.domain),
      );
      const page = pageOverrides(domainOverrides, pageToken, resolvePageSize(pageSize));
      return create(ListOverridesResponseSchema, {
        overrides: await buildMessages(page.overrides, context),
        nextPageToken: page.nextPageToken,
        overridesTotal: domainOverrides.length,
        ...(await countCustomerLimits(context, getCallerDomains(call))),
      });
    },

    setOverride: async ({ override, lasts, validateOnly }, call) => {
      if (override?.target === undefined) throw createInvalidError('override.target: is required');
      if (override.until !== undefined) {
        throw createInvalidError(
          'override.until: cannot be set; remove it and set the lasts field to a duration',
        );
      }
      if (lasts === undefined)
        throw createInvalidError('lasts: is required; give a duration of at most 24 hours');
      const { domain } = override.target;
      const rules = findDomain(ruleSource, domain);
      const effect = parseEffect(override, rules);
      const by = resolveAuthor(call, override.by);
      await requireLimit(context, rules, effect);
      // Look up request-supplied limits before setting the override, because a `--limit` override hides them.
      const descriptorTexts = await describeDescriptor(domain, effect, context);
      const untilMs = wallNow() + Math.round(durationMs(lasts));
      const added: Override = { domain, what: effect, untilMs, by, reason: override.reason };
      const target = formatOverrideTarget(added);
      const replaced = overrides.set.overrides.find(
        (other) => formatOverrideTarget(other) === target,
      );
      // The check is only advice, so the override does not wait for it.
      const [match] = await Promise.all([
        checkEffect(context, rules, effect),
        applyOrPreview(context, { kind: 'set', override: added }, validateOnly),
      ]);
      const historyWarnings = await recordChanges(
        context,
        validateOnly ? [] : [describeSetOverride(added, replaced, rules)],
      );
      const impactTexts =
        rules === undefined
          ? []
          : describeImpact(effect, rules, overrides.active.customerLimits.get(domain));
      const summary = [
        ...impactTexts,
        ...descriptorTexts,
        ...match.notes,
        ...historyWarnings,
        validateOnly ? NOTHING_CHANGED : await describePropagation(context),
      ];
      return create(SetOverrideResponseSchema, {
        effects: summary,
        warnings: match.warnings,
        until: timestampFromMs(untilMs),
      });
    },

    clearOverrides: (request, call) =>
      clearOverrides(context, request, resolveAuthor(call, request.by)),
  };
}

async function clearOverrides(
  context: OverrideContext,
  { target = create(TargetSchema), reason, validateOnly, all, maxListed }: ClearOverridesRequest,
  by: string,
) {
  const { domain } = target;
  const rules = findDomain(context.ruleSource, domain);
  const limitTarget = resolveClearedTarget(context, target, rules);
  const change = { kind: 'clear', domain, target: limitTarget, all, by, reason } as const;
  const cleared = await applyOrPreview(context, change, validateOnly);
  const warnings = await recordChanges(
    context,
    validateOnly ? [] : describeClearedOverrides(cleared, { by, reason }, rules),
  );
  return create(ClearOverridesResponseSchema, {
    cleared: await buildMessages(cleared.slice(0, resolvePageSize(maxListed)), context),
    clearedTotal: cleared.length,
    warnings,
  });
}

/** Throws if the override's descriptor matches no rule. */
async function requireLimit(
  context: OverrideContext,
  rules: DomainRules | undefined,
  effect: Override['what'],
): Promise<void> {
  if (rules === undefined || effect.kind === 'force' || findBlockedValue(effect) !== null) return;
  const { descriptor = [] } = effect;
  if (descriptor.length === 0 || findTargetedLimits(rules, { rule: '', descriptor }).length > 0)
    return;
  if (findAnyKeyValue(descriptor) !== null)
    throw createInvalidError("descriptor: the key '*' can only block a client: use --limit 0");
  const text = describeMissingLimit(formatDescriptor(descriptor), rules.domain);
  const error = createNotFoundError(`descriptor: ${text}`);
  throw await addSuggestions(context, rules, descriptor, error);
}

async function checkEffect(
  context: OverrideContext,
  rules: DomainRules | undefined,
  effect: Override['what'],
): Promise<MatchReport> {
  if (rules === undefined || effect.kind === 'force') return NO_PROBLEM;
  if (findBlockedValue(effect) !== null) return checkValueBlock(context, rules.domain);
  const { descriptor = [] } = effect;
  const match = await checkMatch(context, rules, descriptor, 'override');
  const named = match.warnings.length === 0 ? null : findNamedLimit(rules, descriptor);
  const advice =
    named && `to change the limit for all clients, use the target ${quoteForShell(named.rule)}`;
  const report = advice === null ? match : { ...match, warnings: [...match.warnings, advice] };
  if (effect.kind !== 'limit' || effect.requests > 0) return report;
  const warnings = [...report.warnings, ...warnAboutModes(context, rules.domain)];
  if (findFiniteLimits(rules, effect).every(({ rule }) => rule.shadowMode))
    warnings.push(
      'no request is rejected, because the limit is in shadow mode: use weir customer block, or remove shadow_mode',
    );
  return { ...report, warnings };
}

async function checkValueBlock(context: OverrideContext, domain: string): Promise<MatchReport> {
  const listing = await context.registry?.list();
  const replicas = listing?.kind === 'listed' ? listing.replicas : [];
  const older = replicas.filter(({ signature }) => signature === undefined);
  const warnings = warnAboutModes(context, domain);
  if (older.length > 0)
    warnings.push(`releases before 0.7.0 ignore the key '*': upgrade ${formatNames(older)}`);
  return { warnings, notes: [] };
}

/** Returns the overrides that the change clears. A dry run changes nothing. */
async function applyOrPreview(
  { overrides, overrideWriter }: OverrideContext,
  change: OverrideChange,
  isDryRun: boolean,
): Promise<readonly Override[]> {
  if (!isDryRun) return await overrideWriter.change(change);
  const remaining = new Set(overrides.preview(change).overrides);
  return overrides.set.overrides.filter((override) => !remaining.has(override));
}

async function buildMessages(
  overrides: readonly Override[],
  { ruleSource }: OverrideContext,
): Promise<OverrideMessage[]> {
  const messages: OverrideMessage[] = [];
  for (const override of overrides) {
    messages.push(toOverrideMessage(override, findDomain(ruleSource, override.domain)));
    if (messages.length % MESSAGES_PER_TURN === 0) await nextTurn();
  }
  return messages;
}

async function describePropagation({ registry }: OverrideContext): Promise<string> {
  if (registry === null)
    return 'the override applies only to this replica, because Redis is not configured';
  return describeReplicaCoverage(await registry.list());
}

/** Never throws, so that overrides can be listed during a Redis outage. */
async function countCustomerLimits(
  { customerLimits: store, overrides }: OverrideContext,
  domains: readonly string[] | null,
): Promise<{ standing: number } | { standingUnknown: string }> {
  try {
    const standing = (await store?.count()) ?? 0;
    if (domains === null) return { standing };
  } catch (error) {
    return { standingUnknown: getErrorMessage(error) };
  }
  const { customerLimits } = overrides.active;
  return {
    standing: domains.reduce((sum, domain) => sum + (customerLimits.get(domain)?.size ?? 0), 0),
  };
}

/**
 * Drops the descriptor entry that carries the customer's billing day (`starts_on`), so that the target is the same with
 * or without that entry. A customer's named limit resolves to its meter.
 */
function resolveTarget(target: Target, rules: DomainRules | undefined): LimitTarget | null {
  if (target.entries.length === 0)
    return target.rule === '' ? null : resolveRuleTarget(target.rule, rules);
  const rule = resolveLimitName(target.rule, rules);
  const entries = expandEntries(rules, target.entries);
  if (
    rule === '' &&
    rules &&
    findTargetedLimits(rules, { rule, descriptor: entries }).length === 0
  ) {
    const named = findNamedLimit(rules, entries);
    if (named !== null) return named;
  }
  const countedEntries = rules?.extractStartDays(createDescriptor(entries), null).entries ?? [];
  const effectiveEntries = resolveNamedLimit(
    rules,
    countedEntries.length === 0 ? entries : countedEntries,
    rule,
  );
  return { rule, descriptor: effectiveEntries.map(({ key, value }) => ({ key, value })) };
}

/**
 * Returns the limit whose name reads like this descriptor. `route=checkout,api_key` and `path=/api/*` are such names, but
 * also the descriptors of one client each. The descriptor takes precedence, so that blocking it never blocks everyone.
 */
function findNamedLimit(rules: DomainRules, entries: readonly Entry[]): LimitTarget | null {
  const name = shortenNames(formatDescriptor(entries));
  const rule = toStoredLimitName(rules, name);
  return rule === name ? null : { rule };
}

/** A short descriptor may contain no `=`, and then arrives as a rule path. */
function resolveRuleTarget(text: string, rules: DomainRules | undefined): LimitTarget {
  const descriptor = expandEntries(rules, parseDescriptor(text)?.entries ?? []);
  const isShort = descriptor.length > 1 && descriptor.every(({ key, value }) => key === value);
  return isShort ? { rule: '', descriptor } : { rule: resolveLimitName(text, rules) };
}

/** `weir override list` shows a whole limit by its name, so that name clears it unless the descriptor has an override. */
function resolveClearedTarget(
  { overrides }: OverrideContext,
  target: Target,
  rules: DomainRules | undefined,
): LimitTarget | null {
  const resolved = resolveTarget(target, rules);
  if (rules === undefined || resolved?.descriptor === undefined || resolved.rule !== '')
    return resolved;
  const text = formatDescriptor(resolved.descriptor);
  const hasOwn = overrides.set.overrides.some(
    ({ domain, what }) =>
      domain === target.domain &&
      what.kind !== 'force' &&
      formatDescriptor(what.descriptor ?? []) === text,
  );
  return hasOwn ? resolved : (findNamedLimit(rules, resolved.descriptor) ?? resolved);
}

function resolveLimitName(name: string, rules: DomainRules | undefined): string {
  return rules === undefined || name === ''
    ? name
    : toStoredLimitName(rules, expandRulePath(rules, name));
}

function parseEffect(
  { target, effect }: OverrideMessage,
  rules: DomainRules | undefined,
): Override['what'] {
  const limitTarget = target === undefined ? null : resolveTarget(target, rules);
  if (effect.case === 'mode') {
    if (limitTarget !== null)
      throw createInvalidError(
        'mode: applies only to a whole domain; for a rule or descriptor, set a limit',
      );
    return { kind: 'force', mode: effect.value as ForcedMode };
  }
  if (effect.case === undefined)
    throw createInvalidError('effect is missing: set limit, scale or mode');
  if (limitTarget === null)
    throw createInvalidError(`${effect.case}: requires a rule or descriptor as its target`);
  if (effect.case === 'scale') return { kind: 'scale', factor: effect.value, ...limitTarget };
  return parseLimit(effect.value, limitTarget, rules);
}

/** Parses `2000` or `2000/hour`. The unit must match the one in the limits file. */
function parseLimit(
  text: string,
  limitTarget: LimitTarget,
  rules: DomainRules | undefined,
): LimitChange {
  const [, digits, unit] = /^(\d{1,16})(?:\/(.*))?$/s.exec(text) ?? [];
  if (digits === undefined)
    throw createInvalidError(`limit: invalid value '${text}'; expected 5000 or 5000/hour`);
  const finiteLimits = rules === undefined ? [] : findFiniteLimits(rules, limitTarget);
  const matching = finiteLimits.filter(
    ({ rule }) => unit === undefined || formatRuleUnit(rule) === unit,
  );
  const [firstMatch, ...otherMatches] = matching;
  const requests = Number(digits);
  if (firstMatch === undefined && finiteLimits.length > 0) {
    const choices = finiteLimits.map(({ rule }) => formatRuleLimit(rule)).join(', ');
    const advice = 'to change the unit, edit the limits file';
    throw createInvalidError(
      finiteLimits.length === 1
        ? `limit: the unit does not match the rule, use ${digits}/${formatRuleUnit((finiteLimits[0] as TargetedLimit).rule)}; ${advice}`
        : `limit: the unit matches none of ${choices}; ${advice}`,
    );
  }
  // If the target has several limits, the unit selects one.
  const isSelectedByUnit =
    firstMatch !== undefined && otherMatches.length === 0 && finiteLimits.length > 1;
  return {
    kind: 'limit',
    requests,
    ...limitTarget,
    ...(isSelectedByUnit && { rule: formatLimitPath(firstMatch.rule) }),
  };
}

function describeImpact(
  effect: Override['what'],
  rules: DomainRules,
  customerLimits: CustomerLimits | undefined,
): string[] {
  if (effect.kind === 'force') return [MODE_DESCRIPTIONS[effect.mode]];
  const blockedValue = findBlockedValue(effect);
  if (blockedValue !== null)
    return [`every request that sends '${blockedValue}' to a limit, under any key, is rejected`];
  const finiteLimits = findFiniteLimits(rules, effect);
  const { descriptor } = effect;
  const texts = finiteLimits.slice(0, EFFECTS_MAX).map(({ rule: fileRule }) => {
    const rule =
      (descriptor && customerLimits?.apply(descriptor, fileRule, rules.customerKey)) ?? fileRule;
    const newLimit = formatRuleLimit(applyLimitChange(rule, effect, 0));
    return `${formatLimitName(rule)}: ${newLimit} instead of ${formatRuleLimit(rule)}`;
  });
  const others = finiteLimits.length - texts.length;
  if (others > 0) texts.push(`and ${others} more`);
  if (descriptor === undefined && effect.kind === 'limit' && customerLimits !== undefined) {
    texts.push('customer limits are not affected: use --scale to change them too');
  }
  return [...texts, ...describeMeterScope(rules, descriptor ?? [])];
}

/** Describes what else decides the requests of the override's descriptor. Never throws. */
async function describeDescriptor(
  domain: string,
  effect: Override['what'],
  context: OverrideContext,
): Promise<string[]> {
  if (effect.kind === 'force' || effect.descriptor === undefined) return [];
  const texts = await Promise.all([
    describeRequestLimits(domain, effect, context),
    describeLockouts(context, domain, effect.descriptor),
  ]);
  return texts.flat();
}

/** Describes the limits that Envoy recently sent with this descriptor (request-supplied limits). Never throws. */
async function describeRequestLimits(
  domain: string,
  effect: Override['what'],
  { replica }: OverrideContext,
): Promise<string[]> {
  if (effect.kind === 'force' || effect.descriptor === undefined) return [];
  const query = { domain, entries: effect.descriptor, limit: '', credit: 0 };
  const lookup = replica.counters(query).catch(() => []);
  const readings = (await awaitWithin(lookup, REQUEST_LIMIT_LOOKUP_MS_MAX)) ?? [];
  const outcome =
    effect.kind === 'limit'
      ? 'the override replaces it'
      : "it applies instead of the limits file, and is multiplied by the matching rule's scale factor";
  return readings
    .filter(({ isFromRequest, allows }) => isFromRequest && allows !== '')
    .map(({ allows }) => `requests supply their own limit of ${allows}: ${outcome}`);
}

function formatRuleUnit({ limit: { window } }: Rule): string {
  return isConcurrencyWindow(window) ? 'at once' : formatUnit(window.unit, window.multiplier);
}
