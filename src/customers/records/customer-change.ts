/**
 * Validates partial updates of a customer's record against the descriptor's limits, and applies them. An amount is a
 * customer's own request count, which replaces the count in the limits file.
 */
import { createInvalidError } from '../../core/operation-error.ts';
import type { DomainRules } from '../../core/rules/domain-rules.ts';
import { formatRuleLimit } from '../../core/rules/format-rule-limit.ts';
import { findCapacityProblem, UNLIMITED } from '../../core/rules/limit.ts';
import { formatLimitName, isLimitName } from '../../core/rules/limit-name.ts';
import { createDescriptor, type Entry } from '../../core/rules/request.ts';
import type { Rule } from '../../core/rules/rule.ts';
import { normalizeStartDay, parseStartDay } from '../../core/rules/start-day.ts';
import { toLocalDate } from './billing-instant.ts';
import { findCoveredRules } from './covered-rules.ts';
import {
  amountAppliesTo,
  type CustomerAmount,
  type CustomerRecord,
  type CustomerRule,
  EMPTY_RECORD,
  findPlanRequests,
  formatCustomerAmount,
  formatCustomerRecord,
  isEmptyRecord,
  isJsonRecord,
  parseBillingDay,
  parseCustomerAmount,
  parseCustomerRecord,
  sortAmounts,
} from './customer-record.ts';
import { formatDatedValues, requireDatedValues } from './dated-value.ts';
import { overlay } from './record-timeline.ts';

/** A partial update, shaped like the API's `CustomerChange`. An absent field keeps its value, and '' removes it. */
export interface CustomerChange {
  readonly plan?: string | undefined;
  readonly limits?: readonly { readonly name: string; readonly amount: string }[] | undefined;
  /** Removes all amounts before `limits` is applied. */
  readonly clearLimits?: boolean | undefined;
  readonly billingDay?: string | undefined;
  readonly blocked?: boolean | undefined;
  /** If either is set, `plan` and `limits` are dated values. */
  readonly from?: string | undefined;
  readonly until?: string | undefined;
  /** Removes dated values. Each is `plan`, `temporary-plan`, `scheduled-plan` or the name of a limit. */
  readonly cancel?: readonly string[] | undefined;
  /** Replaces all dated values, in the syntax of dated-value.ts. */
  readonly datedValues?: string | undefined;
}

export const REMOVE_ALL_FIELDS: CustomerChange = {
  plan: '',
  clearLimits: true,
  billingDay: '',
  blocked: false,
  datedValues: '',
};

export function isTopUp({ amount }: { readonly amount: string }): boolean {
  return amount.startsWith('+');
}

/** The maximum number of amounts in one record. */
const AMOUNTS_MAX = 32;
/** With `customer_key`, a record can cover any number of limits. Messages and responses list this many. */
export const LIMITS_SHOWN_MAX = 50;
const NO_MATCHING_LIMIT_TEXT = 'the descriptor matches no limit';

/** Returns the limits that a descriptor's record applies to, without `unlimited` ones. */
export function findCustomerRules(
  rules: DomainRules | undefined,
  entries: readonly Pick<Entry, 'key' | 'value'>[],
): readonly CustomerRule[] {
  const [entry] = entries;
  if (entries.length === 1 && entry !== undefined && entry.key === rules?.customerKey)
    return findCoveredRules(rules, entry);
  const checks = rules?.matchEach(createDescriptor(entries)) ?? [];
  return checks.flatMap(({ rule }) => (rule === null || rule.unlimited ? [] : [rule]));
}

/** Records select a limit by its `name` or path, which every release reads. Other text is returned unchanged. */
function toRecordLimitName(name: string, rules: readonly Rule[]): string {
  if (name === '' || rules.some((rule) => rule.name === name || rule.path === name)) return name;
  return rules.find((rule) => isLimitName(rule, name))?.path ?? name;
}

/** Replaces the names that people see with those that a record stores. */
export function resolveLimitNames(change: CustomerChange, rules: readonly Rule[]): CustomerChange {
  // Callers recognize a deletion by its identity.
  if (change === REMOVE_ALL_FIELDS) return change;
  return {
    ...change,
    limits: change.limits?.map((limit) => ({
      ...limit,
      name: toRecordLimitName(limit.name, rules),
    })),
    cancel: change.cancel?.map((name) => toRecordLimitName(name, rules)),
  };
}

/**
 * Returns the changed undated fields. `rules` comes from `findCustomerRules`. Throws an OperationError if a value that
 * the change sets is invalid or would have no effect. Fields that the change omits are not validated.
 */
export function applyCustomerChange(
  record: CustomerRecord,
  change: CustomerChange,
  rules: readonly Rule[],
): CustomerRecord {
  const { limits = [] } = change;
  const requested: CustomerRecord = {
    plan: change.plan ?? '',
    amounts: limits.filter(({ amount }) => amount !== '').map(parseAmount),
    billingDay: change.billingDay ? parseDay(toLocalDate(change.billingDay, rules)) : '',
    isBlocked: change.blocked === true,
  };
  validateRequestedFields(requested, rules);
  const removedNames = limits.filter(({ amount }) => amount === '').map(({ name }) => name);
  for (const name of removedNames) validateRemovedName(name, record, rules);
  const kept = (change.clearLimits === true ? [] : record.amounts).filter(
    (amount) =>
      !removedNames.some((name) => isRemovedByName(amount, name, rules)) &&
      !isSuperseded(amount, requested.amounts, rules),
  );
  const amounts = sortAmounts([...kept, ...requested.amounts]);
  if (amounts.length > AMOUNTS_MAX)
    throw createInvalidError(`too many limits: a customer can have at most ${AMOUNTS_MAX}`);
  return {
    plan: change.plan ?? record.plan,
    amounts,
    billingDay: change.billingDay === undefined ? record.billingDay : requested.billingDay,
    isBlocked: change.blocked ?? record.isBlocked,
  };
}

/** Converts the API's `Customer` message, or an exported row. Throws an OperationError if a value is invalid. */
export function toCustomerRecord(customer: {
  readonly plan: string;
  readonly limits: NonNullable<CustomerChange['limits']>;
  readonly billingDay: string;
  readonly blocked: boolean;
  readonly datedValues?: string | readonly { readonly summary: string }[] | undefined;
}): CustomerRecord {
  const { plan, limits, billingDay, blocked: isBlocked, datedValues = '' } = customer;
  const dated = requireDatedValues(
    typeof datedValues === 'string'
      ? datedValues
      : datedValues.map(({ summary }) => summary).join('; '),
  );
  const amounts = sortAmounts(limits.map(parseAmount));
  return { plan, amounts, billingDay, isBlocked, ...(dated.length > 0 && { dated }) };
}

/**
 * Converts an import's `limit` cell to a change. Throws an OperationError if the text is invalid.
 * Setting a plan also removes the unnamed amounts, because they would take precedence over the plan. A caller can
 * therefore undo a limit of 0 by setting the plan again.
 */
export function parseLimitCell(text: string): CustomerChange {
  const record = parseCustomerRecord(text);
  const isJson = isJsonRecord(text);
  if (record === null || (isJson && formatCustomerRecord(record) !== text)) {
    throw createInvalidError(
      text.includes('starts_on')
        ? `invalid start day in '${text}': expected starts_on 15 or starts_on 2026-03-15`
        : `invalid limit '${text}': expected a rate such as 5000/hour, or the name of a plan`,
    );
  }
  const { plan, billingDay, isBlocked } = record;
  const limits = record.amounts.map(({ name, requests, per }) => ({
    name,
    amount: `${requests}${per}`,
  }));
  if (text === '') return REMOVE_ALL_FIELDS;
  const dated = record.dated && { datedValues: formatDatedValues(record.dated) };
  if (isJson) return { plan, limits, clearLimits: true, billingDay, blocked: isBlocked, ...dated };
  return {
    plan: plan || undefined,
    limits: plan === '' ? limits : [{ name: '', amount: '' }],
    billingDay: billingDay || undefined,
  };
}

/** Returns one sentence for each part of the record that has no effect on `rules`. */
export function findIneffectiveParts(
  record: CustomerRecord,
  rules: readonly CustomerRule[],
): string[] {
  const { plan, amounts, billingDay, dated = [], topUps = [] } = record;
  if (rules.length === 0)
    return isEmptyRecord(record) && topUps.length === 0 ? [] : [NO_MATCHING_LIMIT_TEXT];
  const problems = dated.flatMap((value) =>
    findIneffectiveParts(overlay(EMPTY_RECORD, value), rules),
  );
  if (plan !== '' && rules.every((rule) => findPlanRequests(plan, rule) === null)) {
    const plans = listPlans(rules);
    const advice =
      plans.length === 0 ? 'the limit has no plans' : `expected one of ${plans.join(', ')}`;
    problems.push(`unknown plan '${plan}': ${advice}`);
  }
  for (const amount of [...amounts, ...topUps]) {
    if (rules.some((rule) => amountAppliesTo(amount, rule))) continue;
    const needsName = amount.name === '' && rules.some((rule) => rule.longerDescriptor);
    const advice = needsName ? '; to set the limit of a longer descriptor, give its name' : '';
    problems.push(
      `'${formatCustomerAmount(amount)}' matches none of the limits of this descriptor: ${listLimits(rules)}${advice}`,
    );
  }
  if (billingDay !== '' && rules.every((rule) => resolveBillingDay(record, rule) === 0)) {
    const cause = rules.some(({ startsOn }) => startsOn !== null)
      ? 'a yearly limit needs a full date, such as 2026-03-15'
      : 'the limit has no starts_on: add starts_on: 1 next to unit: month in the limits file';
    problems.push(`billing day ${billingDay} has no effect, because ${cause}`);
  }
  return problems;
}

export function listPlans(rules: readonly Rule[]): string[] {
  return [...new Set(rules.flatMap((rule) => Object.keys(rule.plans ?? {})))];
}

/** Returns the day on which the rule's window starts for this customer, or 0 if the billing day has no effect. */
export function resolveBillingDay(
  { billingDay }: Pick<CustomerRecord, 'billingDay'>,
  rule: Rule,
): number {
  if (rule.startsOn === null) return 0;
  return normalizeStartDay(rule.limit.window.unit, parseStartDay(billingDay));
}

function listLimits(rules: readonly CustomerRule[]): string {
  const texts = rules.slice(0, LIMITS_SHOWN_MAX).map((rule) => {
    const name = rule.longerDescriptor ? formatLimitName(rule) : rule.name;
    return (name === '' ? '' : `${name}=`) + formatRuleLimit(rule);
  });
  return texts.join(', ') + (rules.length > texts.length ? ' and more' : '');
}

export function parseAmount({ name, amount }: { name: string; amount: string }): CustomerAmount {
  const parsed = parseCustomerAmount(name === '' ? amount : `${name}=${amount}`);
  if (parsed?.name === name) return parsed;
  throw createInvalidError(
    `invalid limit '${amount}': expected a whole number such as 5000, a rate such as 5000/hour, or unlimited`,
  );
}

function parseDay(text: string): string {
  const day = parseBillingDay(text);
  if (day !== null) return day;
  throw createInvalidError(
    `invalid billing day '${text}': expected a day from 1 to 31, or a date such as 2026-03-15`,
  );
}

export function validateRequestedFields(requested: CustomerRecord, rules: readonly Rule[]): void {
  const { amounts } = requested;
  const [problem] = findIneffectiveParts(requested, rules);
  if (problem !== undefined) throw createInvalidError(problem);
  for (const [index, amount] of amounts.entries()) {
    const targets = rules.filter((rule) => amountAppliesTo(amount, rule));
    for (const { limit } of amount.requests === UNLIMITED ? [] : targets) {
      const capacityProblem = findCapacityProblem(limit, amount.requests);
      if (capacityProblem !== null) throw createInvalidError(capacityProblem);
    }
    const others = amounts.filter((_, otherIndex) => otherIndex !== index);
    const duplicate = others.find(
      (other) => isSuperseded(amount, [other], rules) && isSuperseded(other, [amount], rules),
    );
    if (duplicate === undefined) continue;
    throw createInvalidError(
      `'${formatCustomerAmount(amount)}' and '${formatCustomerAmount(duplicate)}' set the same limit: keep one`,
    );
  }
}

/** Throws if `name` is unknown. A misspelled name would otherwise remove nothing and report success. */
function validateRemovedName(name: string, record: CustomerRecord, rules: readonly Rule[]): void {
  const isKnown =
    name === '' ||
    record.amounts.some((amount) => amount.name === name) ||
    rules.some((rule) => rule.name === name || rule.path === name);
  if (isKnown) return;
  const advice =
    rules.length === 0 ? NO_MATCHING_LIMIT_TEXT : `the descriptor has ${listLimits(rules)}`;
  throw createInvalidError(`unknown limit '${name}': ${advice}`);
}

/** Removing a limit by name also removes an unnamed amount, such as `5000/hour`, that applies only to that limit. */
function isRemovedByName(amount: CustomerAmount, name: string, rules: readonly Rule[]): boolean {
  if (name === '') return amount.name === '';
  return isSuperseded(amount, [{ name, requests: 0, per: '' }], rules);
}

/**
 * Whether `newer` covers every limit that `amount` applies to. The caller then removes `amount`, which could otherwise
 * take precedence over the newer amounts.
 */
function isSuperseded(
  amount: CustomerAmount,
  newer: readonly CustomerAmount[],
  rules: readonly Rule[],
): boolean {
  const { name, per } = amount;
  if (newer.some((other) => other.name === name && (name !== '' || other.per === per))) return true;
  const targets = rules.filter((rule) => amountAppliesTo(amount, rule));
  // The amount matches no limit, for example because the limit's unit has changed. If it is unnamed, any new unnamed
  // amount replaces it.
  if (targets.length === 0) return name === '' && newer.some((other) => other.name === '');
  return targets.every((rule) => newer.some((other) => amountAppliesTo(other, rule)));
}
