/** What limits with `keep_periods` record. See "Usage of earlier periods" in docs/reference/limits.md. */
import type { Call, Descriptor } from '../inputs.ts';
import type { Outcome } from './decide.ts';
import type { Limit } from './limits.ts';
import { findCalendarWindow, findEpochWindow } from './windows.ts';

type Totals = Record<'allowed' | 'rejected' | 'refunded', number>;

export function formatUsage(
  descriptor: string,
  start: number,
  allowed: number,
  rejected: number,
): string {
  return `${descriptor} from ${new Date(start).toISOString()}: ${allowed} allowed, ${rejected} rejected`;
}

export class UsageModel {
  /** By counter and period. */
  readonly #periods = new Map<string, Totals & { readonly limit: Limit }>();

  /** The names of the limits that have usage. */
  get names(): ReadonlySet<string> {
    return new Set([...this.#periods.values()].map(({ limit }) => limit.usageName as string));
  }

  record(call: Call, { readings, isRejected }: Outcome): void {
    const isEndOfStream = call.descriptors.some(({ slot }) => slot !== undefined);
    for (const { limit, index, declared, isNamedCost, isPaidAfterwards } of readings) {
      const { hits: own, isRefund, slot } = call.descriptors[index] as Descriptor;
      if (limit.usageName === null || slot !== undefined) continue;
      const hits = own ?? call.hits ?? 1;
      const id = `${limit.counterId} ${limit.window.start}`;
      const totals = this.#periods.get(id) ?? { limit, allowed: 0, rejected: 0, refunded: 0 };
      this.#periods.set(id, totals);
      const isPayment = isPaidAfterwards && !limit.isCustomerBlocked && isNamedCost;
      if (isRefund) totals.refunded += hits;
      else
        totals[
          !isRejected || (isEndOfStream && declared === null) || isPayment ? 'allowed' : 'rejected'
        ] += hits;
    }
  }

  /** Returns the sorted rows of the current or the previous period, without those that show only zeros. */
  list(name: string, periodsAgo: 0 | 1, now: number): string[] {
    const rows = [...this.#periods.values()].flatMap(({ limit, rejected, ...totals }) => {
      const { calendar, unit, lengthMs, window, counted } = limit;
      const { start } =
        calendar && unit ? findCalendarWindow(unit, calendar, now) : findEpochWindow(lengthMs, now);
      const allowed = Math.max(0, totals.allowed - totals.refunded);
      const isListed =
        limit.usageName === name && (periodsAgo === 0 ? window.start : window.end) === start;
      return isListed && allowed + rejected > 0
        ? [formatUsage(counted, window.start, allowed, rejected)]
        : [];
    });
    return rows.toSorted();
  }
}
