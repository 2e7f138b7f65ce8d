/**
 * A customer's permanent record, and its stored text. The text uses the short syntax (see
 * rules/customer-limit.ts) if the record is simple: undated, not blocked, and with at most one plan or one amount. Any
 * other record is stored as a JSON object.
 */
import { parseCustomerLimitSpec } from '../../core/rules/customer-limit.ts';
import { formatRuleLimit } from '../../core/rules/format-rule-limit.ts';
import { UNLIMITED } from '../../core/rules/limit.ts';
import type { Entry } from '../../core/rules/request.ts';
import type { Rule } from '../../core/rules/rule.ts';
import type { RuleNode } from '../../core/rules/rule-node.ts';
import { parseStartDay } from '../../core/rules/start-day.ts';
import type { WallMs } from '../../core/time.ts';
import {
  type DatedValue,
  formatDatedValues,
  getDatedField,
  isScheduledPlan,
  parseDatedValues,
  TEMPORARY_PLAN,
} from './dated-value.ts';

/** A request count that replaces the one in the limits file, for some or all of a customer's limits. */
export interface CustomerAmount {
  /** The name or path of a limit, or '' for all limits. */
  readonly name: string;
  /** May be UNLIMITED. */
  readonly requests: number;
  /**
   * A unit suffix, such as `/hour` or ` at once`. The amount applies only to limits with that unit, or to any if ''.
   */
  readonly per: string;
}

export interface CustomerRecord {
  /** '' if the customer has no plan. */
  readonly plan: string;
  /** Sorted by `sortAmounts`. Amounts take precedence over the plan. */
  readonly amounts: readonly CustomerAmount[];
  /** `15`, `2026-03-15`, or '' if the customer has none. */
  readonly billingDay: string;
  readonly isBlocked: boolean;
  /** While a dated value is active, it lies over the undated one (see record-timeline.ts). */
  readonly dated?: readonly DatedValue[];
  /** Oldest first. */
  readonly receipts?: readonly Receipt[];
  /** The active top-ups. Only `resolveRecord` sets them. */
  readonly topUps?: readonly CustomerAmount[];
}

/** Shows that a top-up has been added. A receipt is part of the record, so it survives whatever the top-up survives. */
interface Receipt {
  readonly id: string;
  readonly until: WallMs;
}

/** A limit that a record applies to. */
export interface CustomerRule extends Rule {
  /** The limit's node, if the record reaches the limit through `customer_key`. Only a named amount applies to it. */
  readonly longerDescriptor?: RuleNode;
}

/** The default for a customer without a stored record. `formatCustomerRecord` returns '' for it. */
export const EMPTY_RECORD: CustomerRecord = Object.freeze({
  plan: '',
  amounts: [],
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
    amounts:
      spec.kind === 'limit' ? [{ name: spec.name, requests: spec.requests, per: spec.per }] : [],
    billingDay:
      spec.start === 0 ? '' : (parseBillingDay(text.slice(text.lastIndexOf(' ') + 1)) ?? ''),
    isBlocked: false,
  };
}

export function isJsonRecord(text: string): boolean {
  return text.startsWith('{"');
}

/** Whether the text may have dated values or receipts. This is much cheaper than parsing. */
export function hasDates(text: string): boolean {
  return isJsonRecord(text) && /"(?:dated|receipts)":/.test(text);
}

function parseJsonRecord(text: string): CustomerRecord | null {
  let fields: Record<string, unknown>;
  try {
    fields = JSON.parse(text) as Record<string, unknown>;
  } catch {
    return null;
  }
  const { limits = [], billingDay = '', blocked = false } = fields;
  const plan = fields['plan'] ?? '';
  if (typeof plan !== 'string' || typeof billingDay !== 'string') return null;
  if (typeof blocked !== 'boolean' || !Array.isArray(limits)) return null;
  const amounts = limits.flatMap((limit) => parseCustomerAmount(String(limit)) ?? []);
  const day = billingDay === '' ? '' : parseBillingDay(billingDay);
  if (amounts.length < limits.length || day === null) return null;
  const record = { plan, amounts: sortAmounts(amounts), billingDay: day, isBlocked: blocked };
  return (fields['dated'] ?? fields['receipts']) === undefined ? record : addDates(record, fields);
}

function addDates(
  record: CustomerRecord,
  { dated: text = '', temporaryPlan = '', receipts: stored = [] }: Record<string, unknown>,
): CustomerRecord | null {
  if (typeof text !== 'string' || typeof temporaryPlan !== 'string') return null;
  const dated = parseDatedValues(temporaryPlan === '' ? text : `${temporaryPlan}; ${text}`);
  if (dated === null || !Array.isArray(stored)) return null;
  const receipts = stored.map((receipt) => {
    const [id = '', seconds] = String(receipt).split(' ');
    return { id, until: Number(seconds) * 1000 };
  });
  return { ...record, dated, receipts };
}

/** Whether the record sets no value. It may still hold receipts. */
export function isEmptyRecord(record: CustomerRecord): boolean {
  const { plan, amounts, billingDay, isBlocked, dated } = record;
  return plan === '' && amounts.length === 0 && billingDay === '' && !isBlocked && !dated?.length;
}

/** Returns the stored text. Equal records have equal texts. */
export function formatCustomerRecord(record: CustomerRecord): string {
  const { plan, amounts, billingDay, isBlocked, dated = [], receipts = [] } = record;
  const limits = amounts.map(formatStoredAmount);
  const isUndated = dated.length + receipts.length === 0;
  if (isUndated && !isBlocked && limits.length + (plan === '' ? 0 : 1) <= 1)
    return formatLegacyText(limits[0] ?? plan, billingDay);
  // Stored records have at most one plan in `dated`, and an equal record must get the text that is already stored.
  const hidden = dated.some(isScheduledPlan)
    ? dated.filter((value) => getDatedField(value) === TEMPORARY_PLAN)
    : [];
  return JSON.stringify({
    // Likewise, stored records without undated values have a null plan.
    plan: isEmptyRecord({ ...record, dated: [] }) ? null : plan || undefined,
    limits: limits.length > 0 ? limits : undefined,
    billingDay: billingDay || undefined,
    blocked: isBlocked || undefined,
    dated: formatDatedValues(dated.filter((value) => !hidden.includes(value))) || undefined,
    temporaryPlan: formatDatedValues(hidden) || undefined,
    receipts:
      receipts.length > 0
        ? receipts.map(({ id, until }) => `${id} ${Math.ceil(until / 1000)}`)
        : undefined,
  });
}

/**
 * Converts a record to the short syntax, for the `records` hash. That syntax has room for one amount or plan. A
 * blocked customer becomes a limit of 0. Otherwise the first of these is kept: an amount of 0, an amount for all
 * limits, the plan, the first amount. The billing day is always kept, and dated values are left out.
 * The result must never change, because a replica ignores stored details that do not convert to the text in that hash.
 */
export function toLegacyText(text: string): string {
  const record = isJsonRecord(text) ? parseJsonRecord(text) : null;
  if (record === null) return text;
  const { plan, amounts, billingDay, isBlocked } = record;
  if (isBlocked) return formatLegacyText('0', billingDay);
  const amount =
    amounts.find(({ requests }) => requests === 0) ??
    amounts.find(({ name, per }) => name === '' && per === '') ??
    (plan === '' ? amounts[0] : undefined);
  return (
    formatLegacyText(amount === undefined ? plan : formatStoredAmount(amount), billingDay) || text
  );
}

function formatLegacyText(amountOrPlan: string, billingDay: string): string {
  if (billingDay === '') return amountOrPlan;
  return amountOrPlan === ''
    ? `starts_on ${billingDay}`
    : `${amountOrPlan} starts_on ${billingDay}`;
}

/** Formats a record for people, such as `plan pro, monthly=25000, billing day 15`. The empty record gives ''. */
export function describeCustomerRecord(record: CustomerRecord): string {
  const { plan, amounts, billingDay, isBlocked, dated = [] } = record;
  return [
    ...(isBlocked ? ['blocked'] : []),
    ...(plan === '' ? [] : [`plan ${plan}`]),
    ...amounts.map(formatCustomerAmount),
    ...(billingDay === '' ? [] : [`billing day ${billingDay}`]),
    ...(dated.length === 0 ? [] : [formatDatedValues(dated, ', ')]),
  ].join(', ');
}

/** Takes the stored texts of a record, and returns the history fields that say whether it has a block. */
export function compareBlocks(before: string, after: string) {
  return {
    wasBlocked: parseCustomerRecord(before)?.isBlocked === true,
    isBlocked: parseCustomerRecord(after)?.isBlocked === true,
  };
}

const UNLIMITED_PATTERN = /(?<=^|=)unlimited(?=$|\/[^=]+$| at once$)/i;

/** Replaces the word in `unlimited`, `unlimited/hour` or `steady=unlimited` with its number. */
export function expandUnlimited(text: string): string {
  return text.replace(UNLIMITED_PATTERN, String(UNLIMITED));
}

/** Parses `5000`, `5000/hour`, `20 at once`, `unlimited` or `steady=5000/hour`. Returns null if the text is invalid. */
export function parseCustomerAmount(text: string): CustomerAmount | null {
  const spec = parseCustomerLimitSpec(expandUnlimited(text));
  if (spec?.kind !== 'limit' || spec.start !== 0) return null;
  return { name: spec.name, requests: spec.requests, per: spec.per };
}

/** Formats an amount without its name, such as `5000/hour` or `unlimited`. */
export function formatAmountValue({ requests, per }: CustomerAmount): string {
  return `${requests === UNLIMITED ? 'unlimited' : requests}${per}`;
}

export function formatCustomerAmount(amount: CustomerAmount): string {
  return (amount.name === '' ? '' : `${amount.name}=`) + formatAmountValue(amount);
}

/** Writes `unlimited` as its number, as in the stored records of every release. */
function formatStoredAmount({ name, requests, per }: CustomerAmount): string {
  return name === '' ? `${requests}${per}` : `${name}=${requests}${per}`;
}

/** Normalizes a day of the month (`05` to `5`) or a date (to `2026-03-15`). Returns null if the text is invalid. */
export function parseBillingDay(text: string): string | null {
  const day = parseStartDay(text);
  if (day === 0) return null;
  return day < 100 ? String(day) : text.slice(0, 'YYYY-MM-DD'.length);
}

/** Sorts by precedence: named amounts, then those with a unit, then the amount for all limits. */
export function sortAmounts(amounts: readonly CustomerAmount[]): CustomerAmount[] {
  const sortKey = ({ name, per }: CustomerAmount): string =>
    `${name === '' ? 1 : 0}${per === '' && name === '' ? 1 : 0}${name}=${per}`;
  return [...amounts].sort((a, b) => (sortKey(a) < sortKey(b) ? -1 : 1));
}

export function amountAppliesTo({ name, per }: CustomerAmount, rule: CustomerRule): boolean {
  const isSelected =
    name === '' ? rule.longerDescriptor === undefined : name === rule.name || name === rule.path;
  if (rule.unlimited || !isSelected) return false;
  return per === '' || formatRuleLimit(rule, 0) === `0${per}`;
}

/** Returns the entry whose record a longer descriptor inherits. `customerKey` is '' if the domain has none. */
export function findCustomerEntry(entries: readonly Entry[], customerKey: string): Entry | null {
  if (customerKey === '' || entries.length === 1) return null;
  for (const entry of entries) if (entry.key === customerKey) return entry;
  return null;
}

/**
 * Fills the fields that a longer descriptor's record does not set from the customer's record. The customer's unnamed
 * amounts are left out, because a number of requests must not become a number of tokens. The result is never stored.
 * Both records must come from `resolveRecord`.
 */
export function inheritRecord(own: CustomerRecord, customer: CustomerRecord): CustomerRecord {
  return {
    plan: own.plan || customer.plan,
    amounts: [...own.amounts, ...customer.amounts.filter(({ name }) => name !== '')],
    billingDay: own.billingDay || customer.billingDay,
    isBlocked: own.isBlocked || customer.isBlocked,
    ...((own.topUps ?? customer.topUps) && {
      topUps: [...(own.topUps ?? []), ...(customer.topUps ?? [])],
    }),
  };
}

/** Returns the plan's request count for the rule, or null if the rule does not define the plan. */
export function findPlanRequests(plan: string, { plans, unlimited }: Rule): number | null {
  return !unlimited && plans !== null && Object.hasOwn(plans, plan) ? (plans[plan] ?? null) : null;
}

/** Returns the customer's request count for the rule, or null if the limits file applies. Ignores `isBlocked`. */
export function resolveRecordRequests(record: CustomerRecord, rule: Rule): number | null {
  const [requests, topUp] = [resolveBaseRequests(record, rule), sumTopUps(record, rule)];
  return topUp === 0 ? requests : Math.min(UNLIMITED, (requests ?? rule.requestsPerUnit) + topUp);
}

export function sumTopUps({ topUps = [] }: CustomerRecord, rule: Rule): number {
  return topUps.reduce(
    (sum, topUp) => sum + (amountAppliesTo(topUp, rule) ? topUp.requests : 0),
    0,
  );
}

/** Like `resolveRecordRequests`, without top-ups. */
export function resolveBaseRequests(record: CustomerRecord, rule: Rule): number | null {
  const amount = record.amounts.find((candidate) => amountAppliesTo(candidate, rule));
  return amount?.requests ?? findPlanRequests(record.plan, rule);
}
