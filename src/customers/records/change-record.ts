/** Applies a change to a whole record, including its dated values. customer-change.ts handles the undated fields. */
import { createInvalidError } from '../../core/operation-error.ts';
import { UNLIMITED } from '../../core/rules/limit.ts';
import type { Rule } from '../../core/rules/rule.ts';
import type { DurationMs, WallMs } from '../../core/time.ts';
import {
  applyCustomerChange,
  type CustomerChange,
  isTopUp,
  parseAmount,
  validateRequestedFields,
} from './customer-change.ts';
import {
  amountAppliesTo,
  type CustomerAmount,
  type CustomerRecord,
  EMPTY_RECORD,
  formatCustomerAmount,
} from './customer-record.ts';
import {
  type DatedLimit,
  type DatedValue,
  formatDatedValue,
  getDatedField,
  isActive,
  requireDatedValues,
  SCHEDULED_PLAN,
  TEMPORARY_PLAN,
} from './dated-value.ts';
import {
  ANY_DATED_PLAN,
  DATED_PLAN_FIELDS,
  includesField,
  listSetFields,
  omitFields,
} from './record-fields.ts';
import { overlay, settleRecord } from './record-timeline.ts';
import { hasSoldPeriod, resolveSpan } from './resolve-span.ts';

/**
 * A record keeps the receipts of this many top-ups (27 bytes each), for much longer than billing systems retry a
 * webhook. If more top-ups are resent in order, each pushes out a receipt that is still needed, and all count twice.
 */
const RECEIPTS_MAX = 256;
const RECEIPT_MS: DurationMs = 30 * 86_400_000;
/** The fields that each word in `cancel` selects. */
const CANCELED_PLANS = new Map([
  ['plan', DATED_PLAN_FIELDS],
  ['temporary-plan', [TEMPORARY_PLAN]],
  ['scheduled-plan', [SCHEDULED_PLAN]],
]);

export interface ChangeContext {
  /** From `findCustomerRules`. */
  readonly rules: readonly Rule[];
  readonly now: WallMs;
  /** When the change happened in the caller's system. Times are resolved as of then. */
  readonly eventAtMs?: WallMs | undefined;
  /** The fields that changes after `eventAtMs` have set. They keep their values. */
  readonly newer?: readonly string[];
  /** One ID for each top-up, by the name of its limit: two digests, as in `REQUEST.AMOUNT`. A retry has the same IDs. */
  readonly receiptIds?: ReadonlyMap<string, string> | undefined;
  /** The billing day that a longer descriptor inherits through `customer_key`. */
  readonly inheritedBillingDay?: string;
  /** Errors name the console's controls instead of options of the CLI. */
  readonly isConsole?: boolean | undefined;
}

export interface ChangeResult {
  record: CustomerRecord;
  /** The fields that the change has set, even to their previous values. */
  readonly fields: string[];
  /** Why some or all of the change was left out, or null. */
  skipped: 'newer' | 'repeated' | 'ended' | null;
}

/** Throws an OperationError if the change is invalid. */
export function changeRecord(
  stored: CustomerRecord,
  change: CustomerChange,
  context: ChangeContext,
): ChangeResult {
  const { now, eventAtMs = now, receiptIds } = context;
  // A scheduled plan keeps its start until the plan is written, so that an older export or event cannot undo it.
  const writesPlan = (change.plan ?? change.datedValues) !== undefined;
  const record = settleRecord(
    stored,
    now,
    ({ kind, from }) => from <= eventAtMs && (kind !== 'plan' || writesPlan),
  );
  if (change.limits?.some(isTopUp)) validateTopUp(change, context);
  const ids = [...(receiptIds?.values() ?? [])];
  const isNew = (id?: string): boolean => !record.receipts?.some((receipt) => receipt.id === id);
  const added = ids.filter(isNew).map((id) => ({ id, until: now + RECEIPT_MS }));
  requireUnusedRequestId(record, ids.filter(isNew));
  const isRepeated = added.length < ids.length;
  const result: ChangeResult = { record, fields: [], skipped: isRepeated ? 'repeated' : null };
  if (isRepeated && added.length === 0) return result;
  // A repeated cancellation would remove the top-up that the first attempt has added.
  if (!isRepeated) for (const name of change.cancel ?? []) cancel(result, name, context);
  if ((change.from ?? change.until) === undefined) changeUndated(result, change, context);
  else {
    const limits = change.limits?.filter(({ name }) => isNew(receiptIds?.get(name)));
    for (const value of buildDatedValues(record, { ...change, limits }, context))
      add(result, value, context);
  }
  if (change.datedValues !== undefined) restore(result, change.datedValues, context);
  if (added.length > 0) {
    const receipts = [...(record.receipts ?? []), ...added];
    result.record = { ...result.record, receipts: receipts.slice(-RECEIPTS_MAX) };
  }
  return result;
}

function validateTopUp(
  { until, limits = [] }: CustomerChange,
  { receiptIds, isConsole }: ChangeContext,
): void {
  const invalid = limits.find(({ amount }) => /^\+(?!\d)/.test(amount));
  if (invalid !== undefined)
    throw createInvalidError(
      `invalid top-up '${invalid.amount.slice(1)}': expected a whole number to add, such as 5000`,
    );
  if (!until)
    throw createInvalidError(
      `a top-up needs an end: ${isConsole ? 'choose Top up' : 'add --until period-end'} (in a file, use the column dated_values), or give the new total without a plus sign`,
    );
  if (receiptIds === undefined)
    throw createInvalidError(
      'a retry would add this top-up twice: call UpdateCustomer with requestId, such as the ID of the payment',
    );
}

function requireUnusedRequestId(
  { receipts = [] }: CustomerRecord,
  newIds: readonly string[],
): void {
  const requests = new Set(newIds.map((id) => id.split('.')[0]));
  if (receipts.some(({ id }) => requests.has(id.split('.')[0])))
    throw createInvalidError(
      'the request ID has already added a top-up of another amount to this limit: to add more, use a new request ID',
    );
}

function changeUndated(
  result: ChangeResult,
  whole: CustomerChange,
  { rules, newer = [] }: ChangeContext,
): void {
  const { record } = result;
  const change = omitFields(whole, newer);
  const fields = listSetFields(change);
  if (fields.join() !== listSetFields(whole).join()) result.skipped = 'newer';
  result.fields.push(...fields);
  result.record = { ...record, ...applyCustomerChange(record, change, rules) };
  if (result.record.plan === record.plan) return;
  for (const field of record.dated?.map(getDatedField) ?? [])
    if (DATED_PLAN_FIELDS.includes(field) && !includesField(newer, field))
      write(result, field, null);
}

/** Sets or removes one dated value, unless a newer change has set it. */
function write(
  result: ChangeResult,
  field: string,
  value: DatedValue | null,
  newer: readonly string[] = [],
): void {
  if (includesField(newer, field)) {
    result.skipped = 'newer';
    return;
  }
  const others = (result.record.dated ?? []).filter((other) => getDatedField(other) !== field);
  result.record = { ...result.record, dated: value === null ? others : [...others, value] };
  result.fields.push(field);
  if (DATED_PLAN_FIELDS.includes(field) && !result.fields.includes(ANY_DATED_PLAN))
    result.fields.push(ANY_DATED_PLAN);
}

function cancel(result: ChangeResult, name: string, context: ChangeContext): void {
  const { rules, newer, now, eventAtMs = now } = context;
  const { dated = [] } = result.record;
  const limit = findLimit(dated, name, rules);
  const planFields = CANCELED_PLANS.get(name);
  if (planFields === undefined && limit === undefined && selectRules(name, rules).length === 0)
    throw createInvalidError(
      `cannot cancel '${name}': expected ${[...CANCELED_PLANS.keys()].join(', ')}, or the name of a limit`,
    );
  const fields = planFields ?? [`dated limit ${limit?.name ?? name}`];
  const values = dated.filter((value) => fields.includes(getDatedField(value)));
  const inEffect = values.find(({ from, until }) => until === Infinity && from <= eventAtMs);
  if (inEffect !== undefined && values.length === 1)
    throw createInvalidError(
      `'${formatDatedValue(inEffect)}' has already taken effect: set the plan instead`,
    );
  for (const field of fields)
    if (inEffect === undefined || field !== getDatedField(inEffect))
      write(result, field, null, newer);
}

/** Replaces all dated values with those of an export. */
function restore(result: ChangeResult, text: string, context: ChangeContext): void {
  const { rules, now, newer = [] } = context;
  const values = requireDatedValues(text).filter(({ until }) => until > now);
  validateRequestedFields(values.reduce(overlay, EMPTY_RECORD), rules);
  requireDistinctLimits(values, rules);
  const isNewer = (value: DatedValue): boolean => includesField(newer, getDatedField(value));
  const kept = result.record.dated?.filter(isNewer) ?? [];
  if (kept.length > 0 || values.some(isNewer)) result.skipped = 'newer';
  const dated = [...kept, ...values.filter((value) => !isNewer(value))];
  result.record = { ...result.record, dated };
  if (!newer.includes('dated')) result.fields.push('dated');
}

function requireDistinctLimits(values: readonly DatedValue[], rules: readonly Rule[]): void {
  const names = new Map<string, string>();
  for (const { name } of values.filter((value) => value.kind !== 'plan')) {
    const selection = selectRules(name, rules)
      .map((rule) => rules.indexOf(rule))
      .join();
    if (names.has(selection))
      throw createInvalidError(
        `invalid dated values: '${names.get(selection)}' and '${name}' are the same limit, which can have only one dated value`,
      );
    names.set(selection, name);
  }
}

function add(result: ChangeResult, value: DatedValue, context: ChangeContext): void {
  const { now, newer = [] } = context;
  const field = getDatedField(value);
  if (value.until <= now) result.skipped = 'ended';
  else if (value.kind !== 'top-up') write(result, field, value, newer);
  // Top-ups add up in any order, so a newer top-up does not supersede this one.
  else if (newer.includes(field) || newer.includes('dated')) result.skipped = 'newer';
  else {
    const { dated = [] } = result.record;
    const earlier = dated.find((other) => getDatedField(other) === field);
    const sum = earlier && earlier.kind !== 'plan' ? addTopUp(earlier, value, context) : value;
    result.record = {
      ...result.record,
      dated: [...dated.filter((other) => other !== earlier), sum],
    };
    result.fields.push(`top-up ${field}`);
  }
}

function addTopUp(
  earlier: DatedLimit,
  topUp: DatedLimit,
  { now, isConsole }: ChangeContext,
): DatedLimit {
  const haveStarted = isActive(earlier, now) && isActive(topUp, now);
  if (earlier.until === topUp.until && (haveStarted || earlier.from === topUp.from))
    return { ...earlier, requests: Math.min(UNLIMITED, earlier.requests + topUp.requests) };
  throw createInvalidError(
    `a limit can have only one dated value, and the customer has '${formatDatedValue(earlier)}': give the same times, or ${isConsole ? 'first choose Remove beside that value' : `add --cancel ${earlier.name}`}`,
  );
}

function buildDatedValues(
  record: CustomerRecord,
  change: CustomerChange,
  { rules, now, eventAtMs = now, inheritedBillingDay = '', isConsole }: ChangeContext,
): DatedValue[] {
  const { plan, limits = [], clearLimits, billingDay, blocked, datedValues } = change;
  const removesLimit = clearLimits === true || limits.some(({ amount }) => amount === '');
  const hasOthers = removesLimit || (billingDay ?? blocked ?? datedValues) !== undefined;
  if (hasOthers || (plan === undefined && limits.length === 0))
    throw createInvalidError(
      `${isConsole ? 'From and Until' : '--from and --until'} apply only to the plan and to new values of limits: make other changes separately`,
    );
  const unsigned = limits.map(({ name, amount }) => ({
    name,
    amount: amount.replace(/^\+(?=\d)/, ''),
  }));
  validateRequestedFields(
    { ...EMPTY_RECORD, plan: plan ?? '', amounts: unsigned.map(parseAmount) },
    rules,
  );
  const amounts = unsigned.map(parseAmount).map((amount, index) => ({
    kind:
      unsigned[index]?.amount === limits[index]?.amount ? ('limit' as const) : ('top-up' as const),
    name: chooseName(amount, record, rules),
    requests: amount.requests,
  }));
  const plans = plan === undefined ? [] : [{ kind: 'plan' as const, plan }];
  const named = amounts.flatMap(({ name }) => selectRules(name, rules));
  // The end of a burst limit's window is not what `period-end` means, if the customer has a longer period.
  const hasOwnPeriod = named.some(hasSoldPeriod) || !rules.some(hasSoldPeriod);
  const sharedRules = plan === undefined && hasOwnPeriod ? named : rules;
  return [...plans, ...amounts].map((value) => {
    const periods = {
      // A top-up that outlasted its own window would be granted again.
      rules: value.kind === 'top-up' ? selectRules(value.name, rules) : sharedRules,
      billingDay: record.billingDay || inheritedBillingDay,
    };
    return { ...value, ...resolveSpan(change, periods, eventAtMs, isConsole) };
  });
}

/** A limit can be addressed by name, path or unit. The name that the record already uses keeps its values together. */
function chooseName(
  amount: CustomerAmount,
  record: CustomerRecord,
  rules: readonly Rule[],
): string {
  const targets = rules.filter((rule) => amountAppliesTo(amount, rule));
  const used = [
    ...(record.dated ?? []).filter((value) => value.kind !== 'plan'),
    ...record.amounts,
  ];
  const names = [...used.map(({ name }) => name), targets[0]?.name ?? '', targets[0]?.path ?? ''];
  const chosen = names.find((name) => {
    const selected = selectRules(name, rules);
    const isExact =
      selected.length === targets.length && selected.every((rule) => targets.includes(rule));
    // The syntax of a record has no room for a name with an equals sign.
    return isExact && !name.includes('=');
  });
  if (chosen !== undefined) return chosen;
  throw createInvalidError(
    `'${formatCustomerAmount(amount)}' does not name one limit: write NAME=VALUE, with the limit's name in the limits file`,
  );
}

function findLimit(
  dated: readonly DatedValue[],
  name: string,
  rules: readonly Rule[],
): DatedLimit | undefined {
  const limits = dated.filter((value) => value.kind !== 'plan');
  return (
    limits.find((value) => value.name === name) ??
    limits.find((value) => selectRules(value.name, selectRules(name, rules)).length > 0)
  );
}

export function selectRules(name: string, rules: readonly Rule[]): Rule[] {
  return rules.filter((rule) => name !== '' && (rule.name === name || rule.path === name));
}
