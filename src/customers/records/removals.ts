/** Describes what an import removes or an undo skips, and decides when a person must confirm a removal. */
import { formatCount, formatInteger } from '../../core/format-count.ts';

const UNCONFIRMED_PERCENT_MAX = 10;
/** A script may always remove this many customers, because ordinary churn is a large share of a small table. */
const UNATTENDED_REMOVALS_MIN = 10;

/** The keys are the fields of the API's AccessChanges. */
const ACCESS_CHANGE_TEXTS = {
  unblocked: 'unblocks',
  blocked: 'blocks',
  plansRemoved: 'removes the plan of',
  limitsRemoved: 'removes own limits of',
  datedValuesRemoved: 'removes trials, top-ups or scheduled changes of',
} as const;

export type AccessChange = keyof typeof ACCESS_CHANGE_TEXTS;
export type AccessCounts = Partial<Record<AccessChange, number>>;

/** Returns lines such as `unblocks 6 customers`. */
export function describeAccessChanges(counts: AccessCounts = {}): string[] {
  return Object.entries(ACCESS_CHANGE_TEXTS).flatMap(([change, text]) => {
    const count = counts[change as AccessChange] ?? 0;
    return count > 0 ? `${text} ${formatCount(count, 'customer')}` : [];
  });
}

export function needsConfirmation(outcome: RemovalCounts): boolean {
  return exceedsPercent(countRemovals(outcome), outcome.covered, UNCONFIRMED_PERCENT_MAX);
}

/** Returns how many customers an import may remove if nobody can confirm it. */
export function computeUnattendedRemovalsMax(covered: number): number {
  return Math.max(UNATTENDED_REMOVALS_MIN, Math.floor((covered * UNCONFIRMED_PERCENT_MAX) / 100));
}

export function exceedsPercent(removed: number, covered: number, percent: number): boolean {
  return removed * 100 > covered * percent;
}

/** What an import takes from customers. An ImportOutcome and a CommitImportResponse both have these fields. */
interface RemovalCounts {
  readonly removals: number;
  /** The number of existing records that the import lists or removes. */
  readonly covered: number;
  readonly counts?: { readonly removed: number } | undefined;
  readonly accessChanges?: AccessCounts | undefined;
}

/** A 0.17.0 replica does not send `removals`. */
function countRemovals({ removals, counts }: RemovalCounts): number {
  return Math.max(removals, counts?.removed ?? 0);
}

/** Returns the object of "remove", such as `the plan of 4,799 of 10,000 customers (48%)`. */
export function describeRemovals(outcome: RemovalCounts): string {
  const { covered, counts, accessChanges } = outcome;
  const removals = countRemovals(outcome);
  const percent = Math.ceil((removals * 100) / covered);
  const customers = `${formatInteger(removals)} of ${formatCount(covered, 'customer')} (${percent}%)`;
  if (removals === counts?.removed) return customers;
  const isOnlyPlans = removals === accessChanges?.plansRemoved;
  return `the ${isOnlyPlans ? 'plan' : 'plan or other values'} of ${customers}`;
}

export function describeSkippedUndo(count: number, sample: readonly string[]): string {
  const names = sample.join('; ') + (count > sample.length ? '; …' : '');
  return `skipped ${formatCount(count, 'customer')} that changed after the import: ${names}`;
}

/** Explains where the records differ from the imported file. */
export function describeKeptValues(
  response: Record<'keptNewer' | 'keptUnlisted', number>,
): string[] {
  const { keptNewer, keptUnlisted } = response;
  return [
    keptNewer > 0 &&
      `kept changes that are newer than the file for ${formatCount(keptNewer, 'customer')}`,
    keptUnlisted > 0 &&
      `kept the trials, top-ups, future starts or newer changes of ${formatCount(keptUnlisted, 'customer')} not in the file`,
  ].filter((line) => line !== false);
}
