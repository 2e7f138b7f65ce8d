/** Finds the changes of a record that take something from a customer, or let a blocked one in. */
import { EMPTY_RECORD, isJsonRecord, parseCustomerRecord } from './customer-record.ts';
import { getDatedField } from './dated-value.ts';
import type { AccessChange } from './removals.ts';

/** Takes the stored texts of a record. */
export function listAccessChanges(beforeText: string, afterText: string): AccessChange[] {
  // Only a JSON record can have a block, so a first import of a million plans parses nothing.
  if (beforeText === afterText || (beforeText === '' && !isJsonRecord(afterText))) return [];
  const before = parseCustomerRecord(beforeText) ?? EMPTY_RECORD;
  const after = parseCustomerRecord(afterText) ?? EMPTY_RECORD;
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

/** Orders an import's changes by their harm: 0 for a removal, 1 for a change of access, 2 for another change, 3 for an addition. */
export function rankChange(
  { before, after }: { readonly before: string; readonly after: string },
  accessChanges = listAccessChanges(before, after),
): number {
  if (after === '') return 0;
  if (accessChanges.length > 0) return 1;
  return before === '' ? 3 : 2;
}
