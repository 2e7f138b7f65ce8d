/**
 * Validates partial updates of a customer's record against the descriptor's limits, and applies them. In this file, a
 * number is a request count that replaces the one in the limits file (see `CustomerNumber`).
 */
import { createInvalidError } from '../operation-error.ts';
import type { DomainRules } from '../rules/domain-rules.ts';
import { formatRuleLimit } from '../rules/format-rule-limit.ts';
import { findCapacityProblem } from '../rules/limit.ts';
import { createDescriptor, type Entry } from '../rules/request.ts';
import type { Rule } from '../rules/rule.ts';
import { normalizeStartDay, parseStartDay } from '../rules/start-day.ts';
import {
  type CustomerNumber,
  type CustomerRecord,
  findPlanRequests,
  formatCustomerNumber,
  formatCustomerRecord,
  isJsonRecord,
  numberAppliesTo,
  parseBillingDay,
  parseCustomerNumber,
  parseCustomerRecord,
  sortNumbers,
} from './customer-record.ts';

/** Absent fields keep their values, and '' removes a value. This type has the shape of the API's `CustomerChange`. */
export interface CustomerChange {
  readonly plan?: string | undefined;
  readonly limits?: readonly { readonly name: string; readonly amount: string }[] | undefined;
  /** Removes all numbers before `limits` is applied. */
  readonly clearLimits?: boolean | undefined;
  readonly billingDay?: string | undefined;
  readonly blocked?: boolean | undefined;
}

export const REMOVE_ALL_FIELDS: CustomerChange = {
  plan: '',
  clearLimits: true,
  billingDay: '',
  blocked: false,
};

/** The maximum length of a record's `numbers`. */
const NUMBERS_MAX = 32;
const NO_LIMIT_TEXT = 'the descriptor matches no limit';

/** Returns the limits that the limits files define for a descriptor, without `unlimited` ones. */
export function findCustomerRules(
  rules: DomainRules | undefined,
  entries: readonly Pick<Entry, 'key' | 'value'>[],
): Rule[] {
  const checks = rules?.matchEach(createDescriptor(entries)) ?? [];
  return checks.flatMap(({ rule }) => (rule === null || rule.unlimited ? [] : [rule]));
}

/**
 * Returns the changed record. `rules` comes from `findCustomerRules`. Throws an OperationError if a value that the
 * change sets is invalid or would have no effect. Fields that the change omits are not validated.
 */
export function applyCustomerChange(
  record: CustomerRecord,
  change: CustomerChange,
  rules: readonly Rule[],
): CustomerRecord {
  const { limits = [] } = change;
  const requested: CustomerRecord = {
    plan: change.plan ?? '',
    numbers: limits.filter(({ amount }) => amount !== '').map(parseNumber),
    billingDay: change.billingDay ? parseDay(change.billingDay) : '',
    isBlocked: change.blocked === true,
  };
  checkRequested(requested, rules);
  const removedNames = limits.filter(({ amount }) => amount === '').map(({ name }) => name);
  for (const name of removedNames) checkRemovedName(name, record, rules);
  const kept = (change.clearLimits === true ? [] : record.numbers).filter(
    (number) =>
      !removedNames.some((name) => isRemovedByName(number, name, rules)) &&
      !isSuperseded(number, requested.numbers, rules),
  );
  const numbers = sortNumbers([...kept, ...requested.numbers]);
  if (numbers.length > NUMBERS_MAX)
    throw createInvalidError(`too many limits: a customer can have at most ${NUMBERS_MAX}`);
  return {
    plan: change.plan ?? record.plan,
    numbers,
    billingDay: change.billingDay === undefined ? record.billingDay : requested.billingDay,
    isBlocked: change.blocked ?? record.isBlocked,
  };
}

/** Converts the API's `Customer` message. Throws an OperationError if a number is invalid. */
export function toCustomerRecord(customer: {
  readonly plan: string;
  readonly limits: NonNullable<CustomerChange['limits']>;
  readonly billingDay: string;
  readonly blocked: boolean;
}): CustomerRecord {
  const { plan, limits, billingDay, blocked } = customer;
  return { plan, numbers: sortNumbers(limits.map(parseNumber)), billingDay, isBlocked: blocked };
}

/**
 * Converts the `limit` text of `SetStandingLimits` to a change. Setting a plan also removes the numbers that name no
 * limit. Numbers take precedence over the plan, so callers of that method could not otherwise undo a number such as 0
 * by setting the plan again. Throws an OperationError if the text is invalid.
 */
export function parseStandingLimit(text: string): CustomerChange {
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
  const limits = record.numbers.map(({ name, requests, per }) => ({
    name,
    amount: `${requests}${per}`,
  }));
  if (text === '') return REMOVE_ALL_FIELDS;
  if (isJson) return { plan, limits, clearLimits: true, billingDay, blocked: isBlocked };
  return {
    plan: plan || undefined,
    limits: plan === '' ? limits : [{ name: '', amount: '' }],
    billingDay: billingDay || undefined,
  };
}

/** Returns one sentence for each part of the record that has no effect on `rules`. */
export function findIneffectiveParts(record: CustomerRecord, rules: readonly Rule[]): string[] {
  const { plan, numbers, billingDay, isBlocked } = record;
  if (rules.length === 0)
    return plan !== '' || numbers.length > 0 || billingDay !== '' || isBlocked
      ? [NO_LIMIT_TEXT]
      : [];
  const problems: string[] = [];
  if (plan !== '' && rules.every((rule) => findPlanRequests(plan, rule) === null)) {
    const plans = listPlans(rules);
    const advice =
      plans.length === 0 ? 'the limit has no plans' : `expected one of ${plans.join(', ')}`;
    problems.push(`unknown plan '${plan}': ${advice}`);
  }
  for (const number of numbers) {
    if (rules.some((rule) => numberAppliesTo(number, rule))) continue;
    problems.push(
      `'${formatCustomerNumber(number)}' matches none of the limits of this descriptor: ${listLimits(rules)}`,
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

/** Returns the start day that the record gives the rule, or 0 if it gives none. */
export function resolveBillingDay({ billingDay }: CustomerRecord, rule: Rule): number {
  if (rule.startsOn === null) return 0;
  return normalizeStartDay(rule.limit.window.unit, parseStartDay(billingDay));
}

function listLimits(rules: readonly Rule[]): string {
  return rules
    .map((rule) => (rule.name === '' ? '' : `${rule.name}=`) + formatRuleLimit(rule))
    .join(', ');
}

function parseNumber({ name, amount }: { name: string; amount: string }): CustomerNumber {
  const number = parseCustomerNumber(name === '' ? amount : `${name}=${amount}`);
  if (number?.name === name) return number;
  throw createInvalidError(
    `invalid limit '${amount}': expected a whole number such as 5000, or a rate such as 5000/hour`,
  );
}

function parseDay(text: string): string {
  const day = parseBillingDay(text);
  if (day !== null) return day;
  throw createInvalidError(
    `invalid billing day '${text}': expected a day from 1 to 31, or a date such as 2026-03-15`,
  );
}

function checkRequested(requested: CustomerRecord, rules: readonly Rule[]): void {
  const { numbers } = requested;
  const [problem] = findIneffectiveParts(requested, rules);
  if (problem !== undefined) throw createInvalidError(problem);
  for (const [index, number] of numbers.entries()) {
    const targets = rules.filter((rule) => numberAppliesTo(number, rule));
    for (const { limit } of targets) {
      const capacityProblem = findCapacityProblem(limit, number.requests);
      if (capacityProblem !== null) throw createInvalidError(capacityProblem);
    }
    const others = numbers.filter((_, otherIndex) => otherIndex !== index);
    const duplicate = others.find(
      (other) => isSuperseded(number, [other], rules) && isSuperseded(other, [number], rules),
    );
    if (duplicate === undefined) continue;
    throw createInvalidError(
      `'${formatCustomerNumber(number)}' and '${formatCustomerNumber(duplicate)}' set the same limit: keep one`,
    );
  }
}

/** Throws if `name` is unknown. A misspelled name would otherwise remove nothing and report success. */
function checkRemovedName(name: string, record: CustomerRecord, rules: readonly Rule[]): void {
  const isKnown =
    name === '' ||
    record.numbers.some((number) => number.name === name) ||
    rules.some((rule) => rule.name === name || rule.path === name);
  if (isKnown) return;
  const advice = rules.length === 0 ? NO_LIMIT_TEXT : `the descriptor has ${listLimits(rules)}`;
  throw createInvalidError(`unknown limit '${name}': ${advice}`);
}

/** Removing a limit by name also removes an unnamed number, such as `5000/hour`, that applies only to that limit. */
function isRemovedByName(number: CustomerNumber, name: string, rules: readonly Rule[]): boolean {
  if (name === '') return number.name === '';
  return isSuperseded(number, [{ name, requests: 0, per: '' }], rules);
}

/**
 * Whether `newer` covers every limit that `number` applies to. Such a number must be removed: if it is more specific
 * than the new ones, it would take precedence over them.
 */
function isSuperseded(
  number: CustomerNumber,
  newer: readonly CustomerNumber[],
  rules: readonly Rule[],
): boolean {
  const { name, per } = number;
  if (newer.some((other) => other.name === name && (name !== '' || other.per === per))) return true;
  const targets = rules.filter((rule) => numberAppliesTo(number, rule));
  // The number matches no limit, for example because the limit's unit has changed. If it is unnamed, any new unnamed
  // number replaces it.
  if (targets.length === 0) return name === '' && newer.some((other) => other.name === '');
  return targets.every((rule) => newer.some((other) => numberAppliesTo(other, rule)));
}
