/** Reads the counters of the customers that a scan has found, and turns them into rows. */
import type { Entry } from '../../core/rules/request.ts';
import { formatRetentionMark } from '../../core/rules/window.ts';
import type { WallMs } from '../../core/time.ts';
import type { UsageNote } from '../../core/usage-notes.ts';
import {
  computeAllowed,
  FLAG_KINDS,
  formatUsageScope,
  TOTAL_KINDS,
  type Totals,
  toTotals,
  type UsageKind,
} from '../../limiter/usage/usage-counters.ts';
import { decodeTerms, listPartSuffixes, type Terms } from '../../limiter/usage/usage-terms.ts';
import { pace } from '../../runtime/pacer.ts';
import type { CounterAddress, CounterSource } from './counter-source.ts';
import type { ParsedWindow } from './usage-keys.ts';

/** One period of all customers whose counters share a scope. */
export interface Period extends ParsedWindow {
  readonly keyPrefix: string;
  readonly windowId: string;
  /** The scope of the limit's own counters, including `keyPrefix`. */
  readonly scope: string;
  readonly descriptorKeys: readonly string[];
  readonly start: WallMs;
  readonly end: WallMs;
  readonly isOpen: boolean;
}

export interface Customer {
  readonly period: Period;
  readonly suffix: string;
  readonly entries: readonly Entry[];
}

export interface CustomerUsage extends Customer {
  /** The count of the limit's own counter. It is 0 if the period has ended. */
  readonly used: number;
  readonly totals: Totals;
  readonly terms: Terms | null;
  /** The notes that follow from the counters alone. */
  readonly notes: readonly UsageNote[];
}

export const FLAG_NOTES = { unrecorded: 'unrecorded_hits', lost: 'data_loss' } as const;

/** Building a read and parsing its reply cannot yield to requests, so reads are small. */
const ITEMS_PER_READ = 50;

export async function readUsage(
  source: CounterSource,
  customers: readonly Customer[],
): Promise<CustomerUsage[]> {
  const periods = [...new Set(customers.map(({ period }) => period))];
  const flags = await readGroups(source, periods, (period) =>
    FLAG_KINDS.map((kind) => locate(period, kind, '')),
  );
  const counts = await readGroups(source, customers, ({ period, suffix }) => [
    ...[...TOTAL_KINDS, 'terms' as const].map((kind) => locate(period, kind, suffix)),
    ...(period.isOpen
      ? [{ scope: period.scope, suffix, isInWindow: (id: string) => id === period.windowId }]
      : []),
  ]);
  const texts = new Map<string, { readonly period: Period; readonly id: number }>();
  const found = customers.map((customer) => {
    const values = counts.get(customer) as number[];
    const [id = 0, used = 0] = values.slice(TOTAL_KINDS.length);
    const { period } = customer;
    const name = `${id} ${period.start} ${period.scope}`;
    const text = texts.getOrInsert(name, { period, id });
    return { customer, used, totals: toTotals(values), text };
  });
  const parts = await readGroups(source, [...texts.values()], ({ period, id }) =>
    listPartSuffixes(id).map((suffix) => locate(period, 'text', suffix)),
  );
  const terms = new Map(
    [...parts].map(([text, values]) => [text, decodeTerms({ id: text.id, parts: values })]),
  );
  return found.map(({ customer, used, totals, text }) => {
    const flagged = FLAG_KINDS.filter((_, at) => flags.get(customer.period)?.[at] !== 0);
    const notes = [...flagged.map((kind) => FLAG_NOTES[kind]), ...listDoubts(totals, text.id > 0)];
    return { ...customer, used, totals, terms: terms.get(text) ?? null, notes };
  });
}

/** Rows that 0.4.0 stored have neither terms nor `charged`, so any rejection in them may have been charged. */
function listDoubts(totals: Totals, hasTerms: boolean): UsageNote[] {
  const { rejected, refunded, inferred, estimated, charged, credited, canceled, late } = totals;
  const notes: UsageNote[] = [];
  if (inferred > 0) notes.push('inferred_payments');
  if (estimated > 0) notes.push('estimated_costs');
  if (totals.unread > 0) notes.push('unread_responses');
  const refundable = hasTerms && totals.blocked === 0 ? charged : rejected;
  if (refunded > credited + canceled && refundable > 0) notes.push('refunded_rejections');
  if (late > 0 || computeAllowed(totals) < 0) notes.push('late_refund');
  return notes;
}

function locate(period: Period, kind: UsageKind, suffix: string): CounterAddress {
  const { keyPrefix, start, scope, windowId } = period;
  return {
    scope: formatUsageScope(keyPrefix, kind, start, scope),
    suffix,
    isInWindow: (id) => id.includes(formatRetentionMark({ id: windowId }, start)),
    holdsValue: kind === 'terms' || kind === 'text',
  };
}

/** Reads several counters for each item. The counters of one item are read in the same call. */
async function readGroups<Item>(
  source: CounterSource,
  items: readonly Item[],
  listCounters: (item: Item) => CounterAddress[],
): Promise<Map<Item, number[]>> {
  const groups = new Map<Item, number[]>();
  for (let start = 0; start < items.length; start += ITEMS_PER_READ) {
    await pace();
    const batch = items.slice(start, start + ITEMS_PER_READ);
    const counters = batch.map(listCounters);
    const counts = await source.read(counters.flat());
    for (const [at, item] of batch.entries())
      groups.set(item, counts.splice(0, counters[at]?.length));
  }
  return groups;
}
