import { expect, test } from 'vitest';
import { listAccessChanges } from '../../../src/customers/records/access-changes.ts';

const formatRecord = (limits: readonly string[]): string => JSON.stringify({ limits });

test.each([
  ['loses one limit and gains another', ['monthly=9'], ['daily=9'], ['limitsRemoved']],
  ['loses one of two limits', ['daily=9', 'monthly=9'], ['daily=9'], ['limitsRemoved']],
  ['gains a limit', ['daily=9'], ['daily=9', 'monthly=9'], []],
  ['gets another amount', ['daily=9'], ['daily=1'], []],
])('lists the changes of a customer who %s', (_, before, after, changes) => {
  expect(listAccessChanges(formatRecord(before), formatRecord(after))).toEqual(changes);
});
