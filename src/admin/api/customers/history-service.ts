/** The admin API method that lists the history of changes. */
import { create } from '@bufbuild/protobuf';
import { timestampFromMs } from '@bufbuild/protobuf/wkt';
import { createInvalidError } from '../../../core/operation-error.ts';
import type { HistoryEntry, HistoryQuery } from '../../../customers/store/customer-store.ts';
import {
  HistoryEntrySchema,
  type HistoryEntry as HistoryMessage,
} from '../../../gen/weir/admin/v1/customer_pb.ts';
import { findDomain } from '../../../limiter/rule-source.ts';
import type { AdminContext, CustomerMethods } from '../context.ts';
import { mayUseDomain, selectDomains } from '../domain-access.ts';
import { type History, parseHistoryText } from '../history.ts';
import { resolveCustomer } from './customer-target.ts';
import { summarizeChange } from './describe-change.ts';

const PAGE_SIZE_DEFAULT = 50;
const PAGE_SIZE_MAX = 200;

export function createHistoryService({
  history,
  ruleSource,
}: Pick<AdminContext, 'history' | 'ruleSource'>): CustomerMethods<'listHistory'> {
  return {
    listHistory: async ({ domain, descriptor: text, pageSize, pageToken }, call) => {
      if (text !== '' && domain === '')
        throw createInvalidError('domain: is required if descriptor is set');
      const query = { countMax: Math.min(pageSize || PAGE_SIZE_DEFAULT, PAGE_SIZE_MAX), pageToken };
      if (text !== '') {
        const { descriptor } = resolveCustomer(findDomain(ruleSource, domain), text);
        return readCustomerHistory(history, { domain, descriptor }, query);
      }
      const isSelected = selectDomains(call, domain);
      // A recovery belongs to no domain, but explains why a domain's earlier history is missing.
      const showsRecoveries = mayUseDomain(call, '');
      const { entries, next } = await history.readHistory({
        ...query,
        matches: (entry) => (entry.domain === '' ? showsRecoveries : isSelected(entry.domain)),
      });
      return { entries: entries.map(toHistoryMessage), nextPageToken: next };
    },
  };
}

/**
 * Returns one customer's history. A large import records only its totals, so it appears in the history of every
 * customer of the domain.
 */
export async function readCustomerHistory(
  history: History,
  { domain, descriptor }: Pick<HistoryEntry, 'domain' | 'descriptor'>,
  query: Omit<HistoryQuery, 'matches'>,
): Promise<{ entries: HistoryMessage[]; nextPageToken: string }> {
  const describe = (entry: HistoryEntry): HistoryMessage | null => {
    if (entry.domain !== domain) return null;
    if (entry.descriptor === descriptor) return toHistoryMessage(entry);
    const details = entry.descriptor === '' ? parseHistoryText(entry.text) : null;
    if (details?.action !== 'customers-imported') return null;
    if (details.changes === undefined) return toHistoryMessage(entry);
    // One request can change a customer more than once.
    const customerChanges = details.changes.filter(([changed]) => changed === descriptor);
    const [first, last] = [customerChanges.at(0), customerChanges.at(-1)];
    if (first === undefined || last === undefined) return null;
    const { action, by, reason } = details;
    const change = summarizeChange({ descriptor, before: first[1], after: last[2] });
    const at = timestampFromMs(entry.atMs);
    return create(HistoryEntrySchema, { at, by, reason, action, domain, ...change });
  };
  const { entries, next } = await history.readHistory({
    ...query,
    matches: (entry) => describe(entry) !== null,
  });
  return { entries: entries.flatMap((entry) => describe(entry) ?? []), nextPageToken: next };
}

function toHistoryMessage({ atMs, domain, descriptor, text }: HistoryEntry): HistoryMessage {
  const details = parseHistoryText(text) ?? { after: text };
  return create(HistoryEntrySchema, { ...details, at: timestampFromMs(atMs), domain, descriptor });
}
