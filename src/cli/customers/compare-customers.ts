/**
 * Finds the customers that new limits would affect, for `weir diff`. Each customer is checked separately, because
 * customers that share a rule now may match different rules after the change.
 */

import { CustomerImpact, type VoidedCustomerLimit } from '../../check/limits/customer-impact.ts';
import type { RuleSets } from '../../check/limits/prediction/changed-rules.ts';
import type { LimitsChange } from '../../config/edits/compare-limits.ts';
import type { CompiledDomain } from '../../config/edits/samples.ts';
import { formatCount } from '../../core/format-count.ts';
import { fetchPages } from '../../core/pages.ts';
import { toCustomerRecord } from '../../customers/records/customer-change.ts';
import type { Connection } from '../admin-client.ts';
import type { Context } from '../command.ts';
import { ApiError } from '../errors.ts';
import { withProgress } from '../output/progress.ts';
import { CUSTOMER_PAGE_SIZE, connectCustomers } from './connect.ts';

export interface CustomerComparison {
  /** Part of the JSON output of `weir diff`. */
  readonly report: {
    readonly voidedCustomerLimits: readonly VoidedCustomerLimit[];
    /** Why the customers could not be read, or ''. */
    readonly customersUnknown: string;
  };
  /** Adds the number of affected customers to the changed plans. */
  readonly addCounts: (changes: readonly LimitsChange[]) => LimitsChange[];
}

/** `old` must be the server's active rules. */
export async function compareCustomers(
  { old, next }: RuleSets,
  connection: Connection,
  context: Context,
): Promise<CustomerComparison> {
  const client = await connectCustomers(connection, context);
  const impacts = new Map<string, CustomerImpact>();
  let customersUnknown = '';
  let count = 0;
  const compareDomain = async (domain: string, report: (text: string) => void): Promise<void> => {
    const [before, after] = [old.get(domain), next.get(domain)];
    if (hasSameLimits(before, after)) return;
    const impact = new CustomerImpact(domain, before?.rules, after?.rules);
    const request = { domain, pageSize: CUSTOMER_PAGE_SIZE };
    for await (const { customers } of fetchPages(client.listCustomers, request)) {
      for (const customer of customers) impact.add(customer.descriptor, toCustomerRecord(customer));
      count += customers.length;
      report(`compared ${formatCount(count, 'customer')}`);
    }
    impacts.set(domain, impact);
  };
  try {
    await withProgress(context.terminal, async (report) => {
      for (const domain of old.keys()) await compareDomain(domain, report);
    });
  } catch (error) {
    if (!(error instanceof ApiError)) throw error;
    // `failed_precondition` means that Redis is not configured, so there are no customers to compare.
    if (error.code !== 'failed_precondition') customersUnknown = error.message;
  }
  return {
    report: {
      voidedCustomerLimits: [...impacts.values()].flatMap(({ voided }) => voided),
      customersUnknown,
    },
    addCounts: (changes) => changes.map((change) => addCount(change, impacts.get(change.domain))),
  };
}

/** Whether both versions give every customer the same limits. */
function hasSameLimits(a: CompiledDomain | undefined, b: CompiledDomain | undefined): boolean {
  return (
    a?.rules.customerKey === b?.rules.customerKey &&
    JSON.stringify(a?.descriptors) === JSON.stringify(b?.descriptors)
  );
}

function addCount(change: LimitsChange, impact: CustomerImpact | undefined): LimitsChange {
  if (impact === undefined || change.plans === undefined) return change;
  return {
    ...change,
    plans: change.plans.map((plan) => ({ ...plan, customers: impact.countCustomers(plan) })),
  };
}
