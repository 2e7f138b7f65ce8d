/**
 * A record as independent fields, so that two concurrent changes to different fields can both be kept. The fields are
 * `plan`, `billingDay`, `blocked`, and `limits NAME` for the amounts with that name. `limits` stands for all amounts.
 */
import type { CustomerChange } from './customer-change.ts';
import {
  type CustomerRecord,
  formatCustomerRecord,
  parseCustomerRecord,
  sortAmounts,
} from './customer-record.ts';

export const ALL_FIELDS = ['plan', 'limits', 'billingDay', 'blocked'] as const;

/** Returns the fields that a change sets or removes, even if their values stay the same. */
export function listSetFields(change: CustomerChange): string[] {
  return [
    ...(['plan', 'billingDay', 'blocked'] as const).filter((field) => change[field] !== undefined),
    ...(change.clearLimits === true
      ? ['limits']
      : (change.limits ?? []).map(({ name }) => `limits ${name}`)),
  ];
}

export function includesField(fields: readonly string[], field: string): boolean {
  return fields.some(
    (listed) => listed === field || (listed === 'limits' && field.startsWith('limits ')),
  );
}

/**
 * Builds a record from the fields of two. `choose` returns the index of the text that supplies a field, given which of
 * the texts have a value for it. Returns null if a text is invalid.
 */
export function combineRecords(
  texts: readonly [string, string],
  choose: (field: string, hasValue: readonly [boolean, boolean]) => 0 | 1,
): string | null {
  const [a, b] = texts.map(parseCustomerRecord);
  if (!(a && b)) return null;
  const pick = (field: string, hasValue: (record: CustomerRecord) => boolean): CustomerRecord =>
    choose(field, [hasValue(a), hasValue(b)]) === 0 ? a : b;
  const names = new Set([...a.amounts, ...b.amounts].map(({ name }) => name));
  const amounts = [...names].flatMap((name) => {
    const select = (record: CustomerRecord) => record.amounts.filter((own) => own.name === name);
    return select(pick(`limits ${name}`, (record) => select(record).length > 0));
  });
  return formatCustomerRecord({
    plan: pick('plan', ({ plan }) => plan !== '').plan,
    amounts: sortAmounts(amounts),
    billingDay: pick('billingDay', ({ billingDay }) => billingDay !== '').billingDay,
    isBlocked: pick('blocked', ({ isBlocked }) => isBlocked).isBlocked,
  });
}
