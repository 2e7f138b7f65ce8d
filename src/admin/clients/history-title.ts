/** Names what a history entry records. The stored action says only how the data changed: an unblock can delete a record. */
import { findAnyKeyValue, parseDescriptor } from '../../core/rules/parse-descriptor.ts';
import type { ChangeDetails } from '../history.ts';

const ACTION_TITLES: Readonly<Record<ChangeDetails['action'], string>> = {
  'customer-set': 'Customer updated',
  'customer-deleted': 'Record deleted',
  'customers-imported': 'Customers imported',
  'customer-merged': 'Conflict resolved',
  'redis-restored': 'Redis restored',
  'limits-changed': 'Limits changed',
  'override-set': 'Override set',
  'override-cleared': 'Override cleared',
  'lockout-lifted': 'Lockout lifted',
  'counter-reset': 'Usage reset',
  // The action covers both a refund, which lowers the bill, and forgiven hits, which do not.
  'counter-refunded': 'Hits credited',
};
/** An entry stores an override only as text, in every release. */
const ZERO_LIMIT = /^limit 0\b/;

export function formatHistoryTitle(descriptor: string, details: Partial<ChangeDetails>): string {
  const { action, wasBlocked, isBlocked, fields = [], undoneId, before, after } = details;
  if (action === undefined) return '';
  if (undoneId !== undefined) return 'Import undone';
  // An event for a customer without a record is stored even if it sets nothing, because it makes older events obsolete.
  if (details.eventAtMs !== undefined && before === '' && after === '') return 'Event recorded';
  const changesOnlyBlock = fields.every((field) => field === 'blocked');
  const isUpdate = action === 'customer-set' || (action === 'customer-deleted' && changesOnlyBlock);
  if (isUpdate && wasBlocked !== isBlocked)
    return `Customer ${isBlocked ? 'blocked' : 'unblocked'}`;
  // A newer release may have stored another action.
  return formatOverrideBlock(descriptor, details) ?? ACTION_TITLES[action] ?? action;
}

/** Returns null unless the entry sets or clears an override that blocks a client. */
function formatOverrideBlock(
  descriptor: string,
  { action, rule = '', before = '', after = '' }: Partial<ChangeDetails>,
): string | null {
  if (descriptor === '' || rule !== '') return null;
  const noun = findAnyKeyValue(parseDescriptor(descriptor)?.entries) === null ? 'Client' : 'Value';
  if (action === 'override-set' && ZERO_LIMIT.test(after)) return `${noun} blocked`;
  return action === 'override-cleared' && ZERO_LIMIT.test(before) ? `${noun} unblocked` : null;
}
