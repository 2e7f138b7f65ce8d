/** Finds the changes of a record that take something from a customer, or let a blocked one in. */
import {
  type CustomerRecord,
  EMPTY_RECORD,
  isJsonRecord,
  parseCustomerRecord,
} from './customer-record.ts';
import { getDatedField } from './dated-value.ts';
import type { AccessChange } from './removals.ts';

/** Takes the stored texts of a record. */
export function listAccessChanges(beforeText: string, afterText: string): AccessChange[] {
  // Only a JSON record can have a block, so a first import of a million plans parses nothing.
  if (beforeText === afterText || (beforeText === '' && !isJsonRecord(afterText))) return [];
  const parse = (text: string): CustomerRecord => parseCustomerRecord(text) ?? EMPTY_RECORD;
  const [before, after] = [parse(beforeText), parse(afterText)];
  const datedFields = after.dated?.map(getDatedField) ?? [];
  const changes: readonly (AccessChange | false)[] = [
    before.isBlocked && !after.isBlocked && 'unblocked',
    !before.isBlocked && after.isBlocked && 'blocked',
    before.plan !== '' && after.plan === '' && 'plansRemoved',
    before.amounts.some(({ name }) => after.amounts.every((other) => other.name !== name)) &&
      'limitsRemoved',
    (before.dated ?? []).some((value) => !datedFields.includes(getDatedField(value))) &&
      'datedValuesRemoved',
  ];
  return changes.filter((change) => change !== false);
}
