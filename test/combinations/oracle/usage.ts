/** What limits with `keep_periods` record. See docs/guides/usage.md. */
import type { Call, Descriptor } from '../inputs.ts';
import type { UsageJson } from '../replica.ts';
import type { Outcome, Reading } from './decide.ts';
import type { Limit } from './limits.ts';
import { findCalendarWindow, findEpochWindow } from './windows.ts';

/** `uncredited` is what operators wanted to credit beyond the allowed hits. */
type Totals = Record<'allowed' | 'rejected' | 'refunded' | 'uncredited', number>;

export function formatUsage(
  descriptor: string,
  start: number,
  allowed: number,
  rejected: number,
): string {
  return `${descriptor} from ${new Date(start).toISOString()}: ${allowed} allowed, ${rejected} rejected`;
}

/** Finished work is billed beyond the limit. If Weir only inferred that, the limit must have had quota left. */
function isBilledPayment(reading: Reading): boolean {
  const { limit, declared, isNamedCost, isPaidAfterwards, isCached, countBefore } = reading;
  if (!isPaidAfterwards || limit.isCustomerBlocked || !isNamedCost) return false;
  return declared !== null || (!isCached && countBefore < limit.capacity);
}

export class UsageModel {
  /** By counter and period. */
  readonly #periods = new Map<string, Totals & { readonly limit: Limit }>();

  /** The notes that a row with hits may have. Any other note is a false alarm. */
  readonly possibleNotes = new Set([
    'inferred_payments',
    'refunded_rejections',
    'late_refund',
    'partial_period',
  ]);

  /** The names of the limits that have usage. */
  get names(): ReadonlySet<string> {
    return new Set([...this.#periods.values()].map(({ limit }) => limit.usageName as string));
  }

  record(call: Call, { readings, isRejected }: Outcome): void {
    const isEndOfStream = call.descriptors.some(({ slot }) => slot !== undefined);
    for (const reading of readings) {
      const { limit, index, declared } = reading;
      const { hits: own, isRefund, slot } = call.descriptors[index] as Descriptor;
      if (limit.usageName === null || slot !== undefined) continue;
      const hits = call.mode === 'CHECK' ? 0 : (own ?? call.hits ?? 1);
      const id = `${limit.counterId} ${limit.window.start}`;
      const totals = this.#periods.get(id) ?? {
        limit,
        allowed: 0,
        rejected: 0,
        refunded: 0,
        uncredited: 0,
      };
      this.#periods.set(id, totals);
      if (isRefund) totals.refunded += hits;
      else if (!isRejected || (isEndOfStream && declared === null) || isBilledPayment(reading))
        totals.allowed += hits;
      else if (hits > 0) totals.rejected += hits;
      else if (declared !== 'reported' && !isEndOfStream) totals.rejected += 1;
    }
  }

  credit({ counterId, window }: Limit, hits: number): void {
    const totals = this.#periods.get(`${counterId} ${window.start}`);
    if (totals === undefined || hits === Infinity) return;
    const credited = Math.min(hits, Math.max(0, totals.allowed - totals.refunded));
    totals.refunded += credited;
    totals.uncredited += hits - credited;
  }

  /**
   * Returns the sorted rows of the current or the previous period, without those that show only zeros. If Weir notes
   * that it inferred what a refund was for, its row in `listed` may deduct any part of the refunds of this period and
   * the next.
   */
  list(name: string, periodsAgo: 0 | 1, now: number, listed: readonly UsageJson[]): string[] {
    const rows = [...this.#periods.values()].flatMap(({ limit, rejected, ...totals }) => {
      const { calendar, unit, lengthMs, window, counted } = limit;
      const { start } =
        calendar && unit ? findCalendarWindow(unit, calendar, now) : findEpochWindow(lengthMs, now);
      const doubtful = listed.find(
        ({ descriptor, periodStart, periodEnd, notes }) =>
          descriptor === counted &&
          Date.parse(periodStart) === window.start &&
          // In February, the periods of the billing days 29 to 31 start together.
          Date.parse(periodEnd) === window.end &&
          notes.some((note) => note.includes('refund')),
      );
      const laterRefunds = this.#periods.get(`${limit.counterId} ${window.end}`)?.refunded ?? 0;
      const netAllowed = totals.allowed - totals.refunded;
      const allowed = Math.max(
        0,
        doubtful === undefined
          ? netAllowed
          : Math.min(
              totals.allowed,
              Math.max(doubtful.allowed, netAllowed - laterRefunds - totals.uncredited),
            ),
      );
      const isListed =
        limit.usageName === name && (periodsAgo === 0 ? window.start : window.end) === start;
      return isListed && allowed + rejected > 0
        ? [formatUsage(counted, window.start, allowed, rejected)]
        : [];
    });
    return rows.toSorted();
  }
}
