/**
 * A record as independent fields, so that two concurrent changes to different fields can both be kept. The fields are
 * `plan`, `billingDay`, `blocked`, and `limits NAME` for the amounts with that name. `limits` stands for all amounts.
 * Dated values are in `dated plan temporary`, `dated plan scheduled` and `dated limit NAME`, and `dated` stands for all of
 * them. A change that adds to a field instead of replacing it lists `top-up FIELD`.
 */
import type { CustomerChange } from './customer-change.ts';
import {
  type CustomerRecord,
  formatCustomerRecord,
  parseCustomerRecord,
  sortAmounts,
} from './customer-record.ts';
import { getDatedField, SCHEDULED_PLAN, TEMPORARY_PLAN } from './dated-value.ts';

export const UNDATED_FIELDS = ['plan', 'limits', 'billingDay', 'blocked'] as const;
export const ALL_FIELDS = [...UNDATED_FIELDS, 'dated'] as const;
export const DATED_PLAN_FIELDS: readonly string[] = [TEMPORARY_PLAN, SCHEDULED_PLAN];
/** A change lists this field beside the two dated plans. A stored intent can have it alone, which stands for both. */
export const ANY_DATED_PLAN = 'dated plan';

/** Returns the undated fields that a change sets or removes, even if their values stay the same. */
export function listSetFields(change: CustomerChange): string[] {
  return [
    ...(['plan', 'billingDay', 'blocked'] as const).filter((field) => change[field] !== undefined),
    ...(change.clearLimits === true
      ? ['limits']
      : (change.limits ?? []).map(({ name }) => `limits ${name}`)),
  ];
}

export function includesField(fields: readonly string[], field: string): boolean {
  if (DATED_PLAN_FIELDS.includes(field) && fields.includes(ANY_DATED_PLAN))
    if (!DATED_PLAN_FIELDS.some((known) => fields.includes(known))) return true;
  return fields.some(
    (listed) =>
      listed === field ||
      listed === `top-up ${field}` ||
      ((listed === 'limits' || listed === 'dated') && field.startsWith(`${listed} `)),
  );
}

/** Returns the undated part of a change that touches none of the `newer` fields. */
export function omitFields(change: CustomerChange, newer: readonly string[]): CustomerChange {
  const { limits = [], clearLimits } = change;
  return {
    plan: newer.includes('plan') ? undefined : change.plan,
    billingDay: newer.includes('billingDay') ? undefined : change.billingDay,
    blocked: newer.includes('blocked') ? undefined : change.blocked,
    clearLimits: clearLimits === true && !newer.some((field) => includesField(['limits'], field)),
    limits: limits.filter(({ name }) => !includesField(newer, `limits ${name}`)),
  };
}

/**
 * Builds a record from the fields of two. `choose` returns the index of the text that supplies a value, given the
 * fields that determine it and which of the texts have one. Returns null if a text is invalid.
 */
export function combineRecords(
  texts: readonly [string, string],
  choose: (fields: readonly string[], hasValue: readonly [boolean, boolean]) => 0 | 1,
): string | null {
  const [a, b] = texts.map(parseCustomerRecord);
  if (!(a && b)) return null;
  const pick = (field: string, hasValue: (record: CustomerRecord) => boolean): CustomerRecord =>
    choose([field], [hasValue(a), hasValue(b)]) === 0 ? a : b;
  const names = new Set([...a.amounts, ...b.amounts].map(({ name }) => name));
  const amounts = [...names].flatMap((name) => {
    const select = (record: CustomerRecord) => record.amounts.filter((own) => own.name === name);
    return select(pick(`limits ${name}`, (record) => select(record).length > 0));
  });
  const datedFields = new Set([a, b].flatMap((record) => record.dated?.map(getDatedField) ?? []));
  const dated = [...datedFields].flatMap((field) => {
    const values = [a, b].map((record) =>
      record.dated?.find((own) => getDatedField(own) === field),
    );
    // A later change of the undated plan would have ended the dated plan.
    const fields =
      DATED_PLAN_FIELDS.includes(field) && a.plan !== b.plan ? [field, 'plan'] : [field];
    return values[choose(fields, [values[0] !== undefined, values[1] !== undefined])] ?? [];
  });
  const receipts = new Map(
    [a, b].flatMap((record) => record.receipts ?? []).map((own) => [own.id, own]),
  );
  return formatCustomerRecord({
    dated,
    receipts: [...receipts.values()].sort((x, y) => x.until - y.until),
    plan: pick('plan', ({ plan }) => plan !== '').plan,
    amounts: sortAmounts(amounts),
    billingDay: pick('billingDay', ({ billingDay }) => billingDay !== '').billingDay,
    isBlocked: pick('blocked', ({ isBlocked }) => isBlocked).isBlocked,
  });
}
