/**
 * Groups a domain's customers by rule and record, and finds orphaned records: those with a plan or limit that the
 * limits files no longer define.
 */

import type { DomainRules } from '../../core/rules/domain-rules.ts';
import type { Entries } from '../../core/rules/request.ts';
import type { Rule } from '../../core/rules/rule.ts';
import type { RuleNode } from '../../core/rules/rule-node.ts';
import { type MonotonicMs, type WallMs } from '../../core/time.ts';
import {
  findCustomerRules,
  findIneffectiveParts,
} from '../../customers/records/customer-change.ts';
import {
  type CustomerRecord,
  formatCustomerRecord,
} from '../../customers/records/customer-record.ts';
import { listTransitions, resolveRecord } from '../../customers/records/record-timeline.ts';
import { type CustomerLimits, PARSED_RECORDS_MAX } from '../../customers/store/customer-limits.ts';
import { monotonicNow, wallNow } from '../../runtime/clocks.ts';
import { nextTurn } from '../../runtime/pacer.ts';

export const GROUPS_MAX = 10_000;
/** The scan yields after this much work, about 1 ms. A customer costs 1, plus UNCACHED_COST if its record is new. */
const COST_PER_TURN = 2000;
const UNCACHED_COST = 10;

/** How far a summary may lag behind changes to the records. A change to the rules always causes a new scan. */
interface LagPolicy {
  /** The summary of a domain with at most this many customers never lags. */
  readonly alwaysCurrentSizeMax: number;
  /** A larger domain's summary may lag by 1 ms for every this many customers. */
  readonly customersPerMs: number;
}

/** A million customers are scanned at most every 10 seconds. */
const DEFAULT_LAG: LagPolicy = { alwaysCurrentSizeMax: 50_000, customersPerMs: 100 };
/** For GetStatus, which every open console polls. A million customers are scanned at most every 200 seconds. */
export const POLLED_LAG: LagPolicy = { alwaysCurrentSizeMax: 5000, customersPerMs: 5 };

export interface CustomerGroup {
  /** `entries` and `record` are those of one customer in the group. */
  readonly entries: Entries;
  readonly record: CustomerRecord;
  /** One sentence for each part of the record that has no effect. */
  readonly warnings: string[];
  customers: number;
}

export interface CustomerSummary {
  customers: number;
  blocked: number;
  orphaned: number;
  /** The customers that are in no group, because GROUPS_MAX was reached. */
  ungrouped: number;
  /** `plans` and `groups` are sorted by number of customers, largest first. */
  plans: { plan: string; customers: number }[];
  groups: CustomerGroup[];
}

interface CachedSummary {
  readonly rules: DomainRules | undefined;
  readonly revision: number;
  readonly size: number;
  readonly startedAt: MonotonicMs;
  readonly summary: Promise<CustomerSummary>;
  readonly validity: Validity;
}

/** The scan lowers `until` to the next time at which a dated value starts or ends. */
interface Validity {
  until: WallMs;
}

const CACHE = new WeakMap<CustomerLimits, CachedSummary>();

export function summarizeCustomers(
  customers: CustomerLimits,
  rules: DomainRules | undefined,
  { alwaysCurrentSizeMax, customersPerMs } = DEFAULT_LAG,
  now: MonotonicMs = monotonicNow(),
): Promise<CustomerSummary> {
  const { revision, size } = customers;
  const cached = CACHE.get(customers);
  if (cached !== undefined && cached.rules === rules) {
    // Using the smaller of the old and new sizes makes a large import into a small domain visible immediately.
    const smaller = Math.min(size, cached.size);
    const mayLag =
      smaller > alwaysCurrentSizeMax && now - cached.startedAt < smaller / customersPerMs;
    const isCurrent = cached.revision === revision && wallNow() < cached.validity.until;
    if (isCurrent || mayLag) return cached.summary;
  }
  const validity = { until: Infinity };
  const summary = scan(customers, rules, validity);
  CACHE.set(customers, { rules, revision, size, startedAt: now, summary, validity });
  return summary;
}

interface NodeGroups {
  readonly rules: readonly Rule[];
  readonly byRecord: Map<CustomerRecord, CustomerGroup>;
  readonly byGroupKey: Map<string, CustomerGroup>;
}

async function scan(
  customers: CustomerLimits,
  rules: DomainRules | undefined,
  validity: Validity,
): Promise<CustomerSummary> {
  const now = wallNow();
  const summary: CustomerSummary = {
    customers: 0,
    blocked: 0,
    orphaned: 0,
    ungrouped: 0,
    plans: [],
    groups: [],
  };
  const plans = new Map<string, number>();
  const nodes = new Map<RuleNode | readonly Rule[] | null, NodeGroups>();
  let [cost, cachedRecords] = [0, 0];
  for (const [entries, record] of customers.all()) {
    // A record that covers longer descriptors has no single node, but equal sets of rules are one array.
    const isCustomerKey = entries.length === 1 && entries[0]?.key === rules?.customerKey;
    const node = isCustomerKey ? findCustomerRules(rules, entries) : findNode(rules, entries);
    const groups = nodes.getOrInsertComputed(node, () => {
      const nodeRules = node === null ? [] : findCustomerRules(rules, entries);
      return { rules: nodeRules, byRecord: new Map(), byGroupKey: new Map() };
    });
    let group = groups.byRecord.get(record);
    if (group === undefined) {
      group = ensureGroup(summary.groups, groups, entries, record);
      if (++cachedRecords <= PARSED_RECORDS_MAX) groups.byRecord.set(record, group);
      validity.until = Math.min(
        validity.until,
        ...listTransitions(record).filter((time) => time > now),
      );
      cost += UNCACHED_COST;
    }
    group.customers += 1;
    summary.customers += 1;
    if (record.isBlocked) summary.blocked += 1;
    if (group.warnings.length > 0) summary.orphaned += 1;
    const { plan } = resolveRecord(record, now);
    if (plan !== '') plans.set(plan, (plans.get(plan) ?? 0) + 1);
    if (++cost < COST_PER_TURN) continue;
    cost = 0;
    await nextTurn();
  }
  summary.ungrouped = summary.groups.reduce(
    (rest, group) => rest - group.customers,
    summary.customers,
  );
  summary.plans = [...plans]
    .map(([plan, count]) => ({ plan, customers: count }))
    .sort(compareSizes);
  summary.groups.sort(compareSizes);
  return summary;
}

/** Finds or creates the record's group. A new group is added to `all` only while `all` has fewer than GROUPS_MAX. */
function ensureGroup(
  all: CustomerGroup[],
  { rules, byGroupKey }: NodeGroups,
  entries: Entries,
  record: CustomerRecord,
): CustomerGroup {
  // A billing day is a day of the month or a date. Only a date affects yearly limits, so the two are grouped apart.
  const dayKind = record.billingDay.includes('-') ? 'date' : 'day';
  const key = formatCustomerRecord({
    ...record,
    receipts: [],
    billingDay: record.billingDay && dayKind,
  });
  const existing = byGroupKey.get(key);
  if (existing !== undefined) return existing;
  const group = { entries, record, warnings: findIneffectiveParts(record, rules), customers: 0 };
  if (all.length < GROUPS_MAX) {
    // The entries are substrings of large strings. V8 keeps a whole string in memory for a substring, so copy them.
    group.entries = structuredClone(entries);
    all.push(group);
    byGroupKey.set(key, group);
  }
  return group;
}

function findNode(rules: DomainRules | undefined, entries: Entries): RuleNode | null {
  let node = rules?.root ?? null;
  for (const entry of entries) node = node?.step(entry) ?? null;
  return node;
}

function compareSizes(
  a: { readonly customers: number },
  b: { readonly customers: number },
): number {
  return b.customers - a.customers;
}
