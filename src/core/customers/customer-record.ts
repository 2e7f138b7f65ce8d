/**
 * A customer's permanent record, and the text in which it is stored. If the customer is not blocked and has at most one
 * plan or request count, the record is stored in the syntax of version 0.3.0 (see rules/customer-limit.ts). Any other
 * record is a JSON object.
 */
import { parseCustomerLimitSpec } from '../rules/customer-limit.ts';
import { formatRuleLimit } from '../rules/format-rule-limit.ts';
import type { Rule } from '../rules/rule.ts';
import { parseStartDay } from '../rules/start-day.ts';

/** A request count that replaces the one in the limits file, for some or all of a customer's limits. */
export interface CustomerNumber {
  /** The name or path of a limit, or '' for all limits. */
  readonly name: string;
  readonly requests: number;
  /** Restricts the number to limits with this suffix, such as `/hour` or ` at once`. '' does not restrict it. */
  readonly per: string;
}

export interface CustomerRecord {
  /** '' if the customer has no plan. */
  readonly plan: string;
  /** In the order of `sortNumbers`. They take precedence over the plan. */
  readonly numbers: readonly CustomerNumber[];
  /** `15`, `2026-03-15`, or '' if the customer has none. */
  readonly billingDay: string;
  readonly isBlocked: boolean;
}

/** The default for a customer without a stored record. Its text is ''. */
export const EMPTY_RECORD: CustomerRecord = Object.freeze({
  plan: '',
  numbers: [],
  billingDay: '',
  isBlocked: false,
});

/** Returns null if the text is invalid. */
export function parseCustomerRecord(text: string): CustomerRecord | null {
  if (text === '') return EMPTY_RECORD;
  if (isJsonRecord(text)) return parseJsonRecord(text);
  const spec = parseCustomerLimitSpec(text);
  if (spec === null) return null;
  return {
    plan: spec.kind === 'plan' ? spec.plan : '',
    numbers:
      spec.kind === 'limit' ? [{ name: spec.name, requests: spec.requests, per: spec.per }] : [],
    billingDay:
      spec.start === 0 ? '' : (parseBillingDay(text.slice(text.lastIndexOf(' ') + 1)) ?? ''),
    isBlocked: false,
  };
}

export function isJsonRecord(text: string): boolean {
  return text.startsWith('{"');
}

function parseJsonRecord(text: string): CustomerRecord | null {
  let fields: Record<string, unknown>;
  try {
    fields = JSON.parse(text) as Record<string, unknown>;
  } catch {
    return null;
  }
  const { plan = '', limits = [], billingDay = '', blocked = false } = fields;
  if (typeof plan !== 'string' || typeof billingDay !== 'string') return null;
  if (typeof blocked !== 'boolean' || !Array.isArray(limits)) return null;
  const numbers = limits.flatMap((limit) => parseCustomerNumber(String(limit)) ?? []);
  const day = billingDay === '' ? '' : parseBillingDay(billingDay);
  if (numbers.length < limits.length || day === null) return null;
  return { plan, numbers: sortNumbers(numbers), billingDay: day, isBlocked: blocked };
}

/** Returns the stored text. Equal records have equal texts. */
export function formatCustomerRecord(record: CustomerRecord): string {
  const { plan, numbers, billingDay, isBlocked } = record;
  const limits = numbers.map(formatCustomerNumber);
  if (!isBlocked && limits.length + (plan === '' ? 0 : 1) <= 1)
    return formatLegacyText(limits[0] ?? plan, billingDay);
  return JSON.stringify({
    plan: plan || undefined,
    limits: limits.length > 0 ? limits : undefined,
    billingDay: billingDay || undefined,
    blocked: isBlocked || undefined,
  });
}

/**
 * Converts a record to the closest text that version 0.3.0 can parse. That syntax holds only one amount, so a blocked
 * customer becomes a limit of 0. For other customers, the order of preference is: a request count of 0, a count for all
 * limits, the plan, the first count. The billing day is always kept, so both versions use the same counters.
 */
export function toLegacyText(text: string): string {
  const record = isJsonRecord(text) ? parseJsonRecord(text) : null;
  if (record === null) return text;
  const { plan, numbers, billingDay, isBlocked } = record;
  if (isBlocked) return formatLegacyText('0', billingDay);
  const number =
    numbers.find(({ requests }) => requests === 0) ??
    numbers.find(({ name, per }) => name === '' && per === '') ??
    (plan === '' ? numbers[0] : undefined);
  return formatLegacyText(number === undefined ? plan : formatCustomerNumber(number), billingDay);
}

function formatLegacyText(amount: string, billingDay: string): string {
  if (billingDay === '') return amount;
  return amount === '' ? `starts_on ${billingDay}` : `${amount} starts_on ${billingDay}`;
}

/** Formats a record for people, such as `plan pro, monthly=25000, billing day 15`. The empty record gives ''. */
export function describeCustomerRecord(record: CustomerRecord): string {
  const { plan, numbers, billingDay, isBlocked } = record;
  return [
    ...(isBlocked ? ['blocked'] : []),
    ...(plan === '' ? [] : [`plan ${plan}`]),
    ...numbers.map(formatCustomerNumber),
    ...(billingDay === '' ? [] : [`billing day ${billingDay}`]),
  ].join(', ');
}

/** Parses `5000`, `5000/hour`, `20 at once` or `steady=5000/hour`. Returns null if the text is invalid. */
export function parseCustomerNumber(text: string): CustomerNumber | null {
  const spec = parseCustomerLimitSpec(text);
  if (spec?.kind !== 'limit' || spec.start !== 0) return null;
  return { name: spec.name, requests: spec.requests, per: spec.per };
}

export function formatCustomerNumber({ name, requests, per }: CustomerNumber): string {
  return name === '' ? `${requests}${per}` : `${name}=${requests}${per}`;
}

/** Returns the day without leading zeros, or the date without its time. Returns null if the text is invalid. */
export function parseBillingDay(text: string): string | null {
  const day = parseStartDay(text);
  if (day === 0) return null;
  return day < 100 ? String(day) : text.slice(0, 'YYYY-MM-DD'.length);
}

/** Sorts by precedence: named numbers, then those with a unit, then the number for all limits. */
export function sortNumbers(numbers: readonly CustomerNumber[]): CustomerNumber[] {
  const sortKey = ({ name, per }: CustomerNumber): string =>
    `${name === '' ? 1 : 0}${per === '' && name === '' ? 1 : 0}${name}=${per}`;
  return [...numbers].sort((a, b) => (sortKey(a) < sortKey(b) ? -1 : 1));
}

export function numberAppliesTo({ name, per }: CustomerNumber, rule: Rule): boolean {
  if (rule.unlimited || (name !== '' && name !== rule.name && name !== rule.path)) return false;
  return per === '' || formatRuleLimit(rule, 0) === `0${per}`;
}

/** Returns the plan's number for the rule, or null if the rule does not define the plan. */
export function findPlanRequests(plan: string, { plans, unlimited }: Rule): number | null {
  return !unlimited && plans !== null && Object.hasOwn(plans, plan) ? (plans[plan] ?? null) : null;
}

/**
 * Returns the number of requests that the record gives the rule, or null if the limits file's number applies.
 * `isBlocked` is ignored.
 */
export function resolveRecordRequests(record: CustomerRecord, rule: Rule): number | null {
  const number = record.numbers.find((candidate) => numberAppliesTo(candidate, rule));
  return number?.requests ?? findPlanRequests(record.plan, rule);
}
