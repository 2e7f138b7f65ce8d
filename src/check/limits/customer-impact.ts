/**
 * Counts the customers that a change to a domain's limits affects. A customer is affected if their plan's limit
 * changes, or if a part of their record is voided (loses its effect). The parts are the plan, the customer's own
 * limits, the billing day and the block.
 */

import { type PlanChange, pairLimits } from '../../config/edits/compare-plans.ts';
import { NEAR_LIMIT_RATIO } from '../../config/edits/compile-descriptors.ts';
import type { DomainRules } from '../../core/rules/domain-rules.ts';
import { formatLimitName } from '../../core/rules/limit-name.ts';
import { applyCustomerLimit } from '../../core/rules/overridden-limits.ts';
import { parseDescriptor } from '../../core/rules/parse-descriptor.ts';
import type { Rule } from '../../core/rules/rule.ts';
import {
  findCustomerRules,
  findIneffectiveParts,
  resolveBillingDay,
} from '../../customers/records/customer-change.ts';
import {
  amountAppliesTo,
  type CustomerRecord,
  type CustomerRule,
  describeCustomerRecord,
  EMPTY_RECORD,
  resolveRecordRequests,
} from '../../customers/records/customer-record.ts';
import { overlay } from '../../customers/records/record-timeline.ts';

/** Part of the JSON output of `weir diff`. */
export interface VoidedCustomerLimit {
  readonly domain: string;
  /** What loses its effect, and why. */
  readonly text: string;
  customers: number;
  /** The descriptor of one of the customers. */
  readonly example: string;
}

/** Every customer could produce a different `text`, so any beyond this number are reported as one entry. */
const VOIDED_TEXTS_MAX = 50;

export class CustomerImpact {
  readonly #domain: string;
  readonly #old: DomainRules | undefined;
  readonly #next: DomainRules | undefined;
  /** The number of customers, keyed by plan and limit path. */
  readonly #planCustomers = new Map<string, number>();
  /** Keyed by `text`. */
  readonly #voided = new Map<string, VoidedCustomerLimit>();

  constructor(domain: string, old: DomainRules | undefined, next: DomainRules | undefined) {
    this.#domain = domain;
    this.#old = old;
    this.#next = next;
  }

  get voided(): VoidedCustomerLimit[] {
    return [...this.#voided.values()].sort(
      (a, b) => b.customers - a.customers || a.text.localeCompare(b.text),
    );
  }

  countCustomers({ plan, path }: Pick<PlanChange, 'plan' | 'path'>): number {
    return this.#planCustomers.get(`${plan} ${path}`) ?? 0;
  }

  add(descriptor: string, record: CustomerRecord): void {
    const entries = parseDescriptor(descriptor)?.entries ?? [];
    const old = findCustomerRules(this.#old, entries);
    const next = findCustomerRules(this.#next, entries);
    const parts = splitRecord(record);
    const plans = new Set(parts.flatMap(({ plan }) => plan || []));
    for (const [before, after] of plans.size === 0 ? [] : pairLimits(old, next)) {
      const hasOwnAmount = (rule: Rule | undefined): boolean =>
        rule === undefined || record.amounts.some((amount) => amountAppliesTo(amount, rule));
      if (hasOwnAmount(before) && hasOwnAmount(after)) continue;
      const path = (before ?? after)?.path ?? '';
      for (const plan of plans)
        this.#planCustomers.set(`${plan} ${path}`, this.countCustomers({ plan, path }) + 1);
    }
    const findings = parts.flatMap((part) => {
      const [cause] = findIneffectiveParts(part, next);
      if (cause === undefined || findIneffectiveParts(part, old).length > 0) return [];
      const name = part.isBlocked ? 'a block' : describeCustomerRecord(part) || 'a top-up';
      return `${name} would lose its effect (${cause})`;
    });
    if (this.#old?.customerKey !== this.#next?.customerKey)
      findings.push(...parts.flatMap((part) => describeCoverageChange(part, old, next)));
    const isListed = (text: string): boolean =>
      this.#voided.has(text) || this.#voided.size < VOIDED_TEXTS_MAX;
    const texts = findings.map((text) =>
      isListed(text) ? text : 'other customer limits would lose their effect',
    );
    for (const text of new Set(texts)) {
      const entry = this.#voided.get(text) ?? {
        domain: this.#domain,
        text,
        customers: 0,
        example: descriptor,
      };
      entry.customers += 1;
      this.#voided.set(text, entry);
    }
  }
}

/** Describes what a customer loses if `customer_key` is added, changed or removed. */
function describeCoverageChange(
  record: CustomerRecord,
  old: readonly CustomerRule[],
  next: readonly CustomerRule[],
): string[] {
  const [lost, gained] = [old, next].map((rules) => rules.filter((rule) => rule.longerDescriptor));
  const hasBillingDay = (rule: Rule): boolean => resolveBillingDay(record, rule) > 0;
  const isChanged = (rule: Rule): boolean =>
    applyRecord(record, rule) !== rule || hasBillingDay(rule);
  return [
    ...(lost ?? [])
      .filter(isChanged)
      .map((rule) => `the record would no longer apply to ${formatLimitName(rule)}`),
    ...(gained ?? [])
      .filter(hasBillingDay)
      .map(
        (rule) =>
          `the billing day would apply to ${formatLimitName(rule)}, which can start a new counter`,
      ),
  ];
}

/** Returns the rule with the limit that the customer gets, which is 0 while the customer is blocked. */
function applyRecord(record: CustomerRecord, rule: Rule): Rule {
  const requests = record.isBlocked ? 0 : resolveRecordRequests(record, rule);
  if (requests === null) return rule;
  return applyCustomerLimit(rule, requests, NEAR_LIMIT_RATIO);
}

/** Returns one record for each field that is set. */
function splitRecord({
  plan,
  amounts,
  billingDay,
  isBlocked,
  dated = [],
}: CustomerRecord): CustomerRecord[] {
  return [
    ...(isBlocked ? [{ isBlocked }] : []),
    ...(plan === '' ? [] : [{ plan }]),
    ...amounts.map((amount) => ({ amounts: [amount] })),
    ...(billingDay === '' ? [] : [{ billingDay }]),
    ...dated.map((value) => overlay(EMPTY_RECORD, value)),
  ].map((part) => ({ ...EMPTY_RECORD, ...part }));
}
