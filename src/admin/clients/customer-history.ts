/** Reads one customer's history, and converts history entries to the API's messages. */

import { create } from '@bufbuild/protobuf';
import { timestampFromMs } from '@bufbuild/protobuf/wkt';
import { isOwnScope } from '../../core/domain-scope.ts';
import { coversValue } from '../../core/envoy-addresses.ts';
import {
  findAnyKeyValue,
  formatDescriptor,
  parseDescriptor,
} from '../../core/rules/parse-descriptor.ts';
import type { RuleSet } from '../../core/rules/rule-set.ts';
import { compareBlocks, findCustomerEntry } from '../../customers/records/customer-record.ts';
import type {
  HistoryEntry,
  HistoryQuery,
  ImportTarget,
} from '../../customers/store/customer-store.ts';
import {
  HistoryEntrySchema,
  type HistoryEntry as HistoryMessage,
} from '../../gen/weir/admin/v1/customer_pb.ts';
import { type ChangeDetails, type HistoryReader, parseHistoryText } from '../history.ts';
import { summarizeChange } from './customer-target.ts';
import { formatHistoryTitle } from './history-title.ts';

/** Further reads replace the imports that did not change the customer. Only the latest 100 imports have undo data. */
const READS_PER_PAGE_MAX = 100;
const CACHED_CHANGES_MAX = 2000;

type Changes = NonNullable<ChangeDetails['changes']>;

interface Subject extends Pick<HistoryEntry, 'domain' | 'descriptor'> {
  readonly customerKey: string | undefined;
}

/** By import and subject. The console polls a customer's history, and decoding an import takes up to 100 ms. */
const CACHED_CHANGES = new Map<string, Changes>();

/**
 * Returns one customer's history. A large import records only its totals, so its undo data tells whether it changed the
 * customer. Without undo data, the import appears in the history of every customer of the domain.
 */
export async function readCustomerHistory(
  history: HistoryReader,
  { ruleSet, ...subject }: Subject & { readonly ruleSet: RuleSet | null },
  { countMax, pageToken }: Omit<HistoryQuery, 'matches'>,
): Promise<{ entries: HistoryMessage[]; nextPageToken: string }> {
  const { domain } = subject;
  const describe = (entry: HistoryEntry, undone?: Changes): HistoryMessage | null => {
    if (entry.domain !== domain && !isOwnScope(entry.domain, ruleSet)) return null;
    if (concerns(entry.descriptor, subject)) return toHistoryMessage({ ...entry, domain });
    const details = entry.descriptor === '' ? parseHistoryText(entry.text) : null;
    if (details?.action !== 'customers-imported') return null;
    const { action, by, reason, undoneId = '', changes = undone } = details;
    if (changes === undefined) return toHistoryMessage(entry);
    // An import is one entry, which shows the customer's own record if that has changed.
    const related = changes
      .map(([changed]) => changed)
      .filter((changed) => concerns(changed, subject));
    const descriptor = related.includes(subject.descriptor)
      ? subject.descriptor
      : (related[0] ?? '');
    // Before 0.18.0, one request could change a customer more than once.
    const customerChanges = changes.filter(([changed]) => changed === descriptor);
    const [first, last] = [customerChanges.at(0), customerChanges.at(-1)];
    if (first === undefined || last === undefined) return null;
    const change = summarizeChange({ descriptor, before: first[1], after: last[2] });
    const at = timestampFromMs(entry.atMs);
    return create(HistoryEntrySchema, {
      at,
      by,
      reason,
      action,
      title: formatHistoryTitle(descriptor, details),
      undoneId,
      domain,
      ...change,
      ...compareBlocks(first[1], last[2]),
    });
  };
  const found: HistoryMessage[] = [];
  let nextPageToken = pageToken;
  for (let reads = 0; reads < READS_PER_PAGE_MAX; reads += 1) {
    const wanted = countMax - found.length;
    const { entries, next } = await history.readHistory({
      countMax: wanted,
      pageToken: nextPageToken,
      matches: (entry) => describe(entry) !== null,
    });
    for (const entry of entries) {
      const id = describe(entry)?.undoId ?? '';
      const undone = id === '' ? undefined : await readUndone(history, { id, domain }, subject);
      const message = describe(entry, undone);
      if (message !== null) found.push(message);
    }
    nextPageToken = next;
    if (next === '' || entries.length < wanted || found.length === countMax) break;
  }
  return { entries: found, nextPageToken };
}

/** Whether `changed` is the subject's descriptor, a longer descriptor of that customer, or a `*=VALUE` that covers it. */
function concerns(changed: string, { descriptor, customerKey = '' }: Subject): boolean {
  if (changed === descriptor) return true;
  const blocked = changed.startsWith('*=')
    ? findAnyKeyValue(parseDescriptor(changed)?.entries)
    : null;
  if (blocked !== null) {
    const entries = parseDescriptor(descriptor)?.entries ?? [];
    return entries.some(({ value }) => coversValue(blocked, value));
  }
  if (!changed.includes(descriptor)) return false;
  const entry = findCustomerEntry(parseDescriptor(changed)?.entries ?? [], customerKey);
  return entry !== null && formatDescriptor([entry]) === descriptor;
}

/** Returns an import's changes to one customer, or undefined if its undo data is gone. */
async function readUndone(
  history: HistoryReader,
  target: ImportTarget,
  subject: Subject,
): Promise<Changes | undefined> {
  const key = JSON.stringify([target, subject]);
  const changes =
    CACHED_CHANGES.get(key) ??
    (await history.readUndo?.(target))
      ?.filter(({ descriptor }) => concerns(descriptor, subject))
      .map(({ descriptor, before, after }) => [descriptor, before, after] as const);
  if (CACHED_CHANGES.size >= CACHED_CHANGES_MAX) CACHED_CHANGES.clear();
  if (changes !== undefined) CACHED_CHANGES.set(key, changes);
  return changes;
}

/** An entry that an earlier release stored shows a block only in its summary. */
const BLOCKED_BEFORE_0_7 = /^blocked(?:$|,)/;

export function toHistoryMessage({ atMs, domain, descriptor, text }: HistoryEntry): HistoryMessage {
  const details: Partial<ChangeDetails> = parseHistoryText(text) ?? { after: text };
  const [at, diff] = [timestampFromMs(details.changedAtMs ?? atMs), [...(details.diff ?? [])]];
  const {
    wasBlocked = BLOCKED_BEFORE_0_7.test(details.before ?? ''),
    isBlocked = BLOCKED_BEFORE_0_7.test(details.after ?? ''),
  } = details;
  return create(HistoryEntrySchema, {
    ...details,
    title: formatHistoryTitle(descriptor, { ...details, wasBlocked, isBlocked }),
    wasBlocked,
    isBlocked,
    at,
    diff,
    domain,
    descriptor,
  });
}
