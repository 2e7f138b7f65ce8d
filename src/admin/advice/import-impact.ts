/** Names the customers who are rejected after an import. */

import { formatCount, formatInteger } from '../../core/format-count.ts';
import type { DomainRules } from '../../core/rules/domain-rules.ts';
import { parseDescriptor } from '../../core/rules/parse-descriptor.ts';
import type { WallMs } from '../../core/time.ts';
import { findCustomerRules } from '../../customers/records/customer-change.ts';
import { findCustomerEntry } from '../../customers/records/customer-record.ts';
import type { ImportOutcome, RecordChange } from '../../customers/store/customer-store.ts';
import { mapInBatches } from '../../runtime/pacer.ts';
import type { ReadContext } from '../access/context.ts';
import { readRecord } from '../clients/customer-target.ts';
import { askNextRequests } from '../clients/next-requests.ts';
import { lowersLimit, readRecordPair, switchesCounter } from './describe-change.ts';
import { describeOutcome } from './describe-outcome.ts';

const CUSTOMERS_NAMED_MAX = 20;

/** Whether the change lowers a limit or selects another counter. Only such a change is worth a question to the limiter. */
export function mayReject(
  rules: DomainRules | undefined,
  change: RecordChange,
  now: WallMs,
): boolean {
  const { before, after } = readRecordPair(change, now);
  if (rules === undefined || after.isBlocked) return false;
  const entries = parseDescriptor(change.descriptor)?.entries ?? [];
  // What a longer descriptor's record leaves out comes from the customer's record, which is not at hand.
  if (findCustomerEntry(entries, rules.customerKey) !== null) return true;
  return findCustomerRules(rules, entries).some(
    (rule) => lowersLimit(rule, { before, after }) || switchesCounter(rule, before, after),
  );
}

/** Checks the changes that `mayReject` selected, and the examples that the caller shows. A blocked record needs no warning. */
export async function warnAboutRejectedCustomers(
  context: ReadContext,
  domain: string,
  cuts: ImportOutcome['cuts'],
  examples: readonly RecordChange[],
): Promise<string[]> {
  const changes = [...new Set([...examples, ...cuts.listed])];
  const checked = await mapInBatches(changes, async ({ descriptor, before, after }) => {
    if (readRecord(after).isBlocked) return [];
    const entries = parseDescriptor(descriptor)?.entries ?? [];
    const variants = [before, after].map((text) => ({ records: [[entries, text] as const] }));
    const answer = await askNextRequests(context, { domain, entries, search: 'quick' }, variants);
    const outcome = describeOutcome(context, answer, descriptor);
    return [...outcome.effects, ...outcome.warnings];
  });
  const rejected = checked.filter((sentences) => sentences.length > 0);
  const unnamed = rejected.length - CUSTOMERS_NAMED_MAX;
  return [
    ...rejected.slice(0, CUSTOMERS_NAMED_MAX).flat(),
    unnamed > 0 && `and ${formatCount(unnamed, 'more customer')} with such a warning`,
    cuts.total > cuts.listed.length &&
      `only ${formatInteger(cuts.listed.length)} of the ${formatInteger(cuts.total)} customers who may get less quota were checked, and the others may be rejected`,
  ].filter((text) => text !== false);
}
