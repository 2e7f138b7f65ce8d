/**
 * What a record with dated values means at a given time. Nothing is written when a value starts or ends: every reader
 * derives the current state from its own clock, and the record's next write removes what has ended.
 */
import type { WallMs } from '../../core/time.ts';
import {
  type CustomerRecord,
  EMPTY_RECORD,
  formatCustomerRecord,
  hasDates,
  parseCustomerRecord,
  sortAmounts,
} from './customer-record.ts';
import { type DatedValue, isActive, isScheduledPlan } from './dated-value.ts';

/** Returns the record as if `value` had no dates. */
export function overlay(record: CustomerRecord, value: DatedValue): CustomerRecord {
  if (value.kind === 'plan') return { ...record, plan: value.plan };
  const amount = { name: value.name, requests: value.requests, per: '' };
  if (value.kind === 'top-up') return { ...record, topUps: [...(record.topUps ?? []), amount] };
  const others = record.amounts.filter(({ name }) => name !== value.name);
  return { ...record, amounts: [amount, ...others] };
}

/** Returns the values that apply at `now`, without dates. The result is never stored. */
export function resolveRecord(record: CustomerRecord, now: WallMs): CustomerRecord {
  if (record.dated === undefined) return record;
  const { dated, ...undated } = record;
  // A scheduled plan that has started stands for the undated plan, so a temporary plan lies over it.
  return dated
    .filter((value) => isActive(value, now))
    .sort((a, b) => Number(isScheduledPlan(b)) - Number(isScheduledPlan(a)))
    .reduce(overlay, undated);
}

/** Returns the times at which `resolveRecord` changes its result, in ascending order. */
export function listTransitions({ dated = [] }: CustomerRecord): WallMs[] {
  const times = new Set(dated.flatMap(({ from, until }) => [from, until]));
  return [...times].filter((time) => time > 0 && time < Infinity).sort((a, b) => a - b);
}

/** Removes what has ended. A value that has started and never ends becomes the undated value, if `isDue` agrees. */
export function settleRecord(
  record: CustomerRecord,
  now: WallMs,
  isDue = (value: DatedValue): boolean => value.from <= now,
): CustomerRecord {
  if ((record.dated ?? record.receipts) === undefined) return record;
  const { dated = [], receipts = [] } = record;
  const due = dated.filter((value) => value.until === Infinity && isDue(value));
  const settled = due.reduce(overlay, record);
  return {
    ...settled,
    amounts: sortAmounts(settled.amounts),
    dated: dated.filter((value) => value.until > now && !due.includes(value)),
    receipts: receipts.filter(({ until }) => until > now),
  };
}

/** Converts a stored text to the record that operators see at `now`. It is '' if nothing is left. */
export function toVisibleText(text: string, now: WallMs): string {
  const record = hasDates(text) ? parseCustomerRecord(text) : null;
  if (record === null) return text;
  return formatCustomerRecord({ ...settleRecord(record, now), receipts: [] });
}

/**
 * Returns what remains of a customer whom a billing system no longer lists: the values that end by themselves, such as
 * a trial, and those of a subscription that has yet to start. A scheduled change of a removed value goes with that value.
 * The billing day stays with them, because another day would start new counters.
 */
export function keepTemporaryValues(record: CustomerRecord, now: WallMs): CustomerRecord {
  const { dated = [], receipts = [], billingDay, plan, amounts } = settleRecord(record, now);
  const isStart = (value: DatedValue): boolean =>
    plan === '' && (value.kind === 'plan' || amounts.length === 0);
  const kept = dated.filter((value) => value.until < Infinity || isStart(value));
  return { ...EMPTY_RECORD, dated: kept, receipts, ...(kept.length > 0 && { billingDay }) };
}
