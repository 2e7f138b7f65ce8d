/**
 * After an outage, a refund can reach the store before its charge, which another replica has yet to replay. It then
 * looks like the refund of an earlier period. So its recording waits until the charge shows in the usage totals.
 * A blocked client's refund looks the same, because only those totals have the hits that the block rejected.
 */
import type { DurationMs, WallMs } from '../../core/time.ts';
import type { Check } from '../../core/verdict/check.ts';
import { chargeUsage, type UsagePeriod } from './usage-counters.ts';
import type { UsageGapsOptions } from './usage-gaps.ts';

/** A refund can belong to a request of the previous period only this long after that period has ended. */
export const LATE_REFUND_MS_MAX: DurationMs = 3_600_000;
/** Every replica has replayed its hits when the store has been available for this long. */
const WAIT_MS: DurationMs = 4000;
/** Bounds the reads of one poll. Further refunds are recorded as late. */
const WAITING_MAX = 4096;
/** The same applies beyond this total length of their values, which each poll copies into three keys. */
const WAITING_CHARACTERS_MAX = 256 * WAITING_MAX;

interface Refund {
  readonly period: UsagePeriod;
  readonly suffix: string;
  readonly hits: number;
  readonly at: WallMs;
  readonly isBlocked?: boolean;
}

export class EarlyRefunds {
  readonly #options: UsageGapsOptions;
  /** Each refund, and until when it waits. */
  readonly #waiting = new Map<Refund, WallMs>();
  readonly #reading = new Set<Refund>();
  #waitingCharacters = 0;

  constructor(options: UsageGapsOptions) {
    this.#options = options;
  }

  get isWaiting(): boolean {
    return this.#waiting.size > 0;
  }

  /** Returns false if the refund cannot wait. Unless it `mayBeEarly`, it waits only for one read of the totals. */
  add(refund: Refund, mayBeEarly = true): boolean {
    const characters = this.#waitingCharacters + refund.suffix.length;
    if (this.#waiting.size >= WAITING_MAX || characters > WAITING_CHARACTERS_MAX) return false;
    this.#waitingCharacters = characters;
    this.#waiting.set(refund, refund.at + (mayBeEarly ? WAIT_MS : 0));
    if (!mayBeEarly) this.#check(refund);
    return true;
  }

  poll(): void {
    for (const refund of this.#waiting.keys()) if (!this.#reading.has(refund)) this.#check(refund);
  }

  #check(refund: Refund): void {
    const { store, wallNow } = this.#options;
    const { period, suffix, hits } = refund;
    const rejectedKind = refund.isBlocked === true ? 'rejected' : 'charged';
    const reads = (['allowed', rejectedKind, 'refunded'] as const).map((kind) =>
      period.createCharge(kind, suffix, 0),
    );
    this.#reading.add(refund);
    chargeUsage(store, reads, () => {
      this.#reading.delete(refund);
      if (reads.some(({ degraded }) => degraded !== null)) {
        this.#waiting.set(refund, wallNow() + WAIT_MS);
        return;
      }
      const [allowed = 0, rejected = 0, refunded = 0] = reads.map(({ after }) => after);
      const found = Math.min(hits, Math.max(0, allowed + rejected - refunded));
      if (found < hits && wallNow() < (this.#waiting.get(refund) as WallMs)) return;
      this.#waiting.delete(refund);
      this.#waitingCharacters -= suffix.length;
      const late = createLateRefund({ ...refund, hits: hits - found });
      chargeUsage(store, [...createFoundRefund({ ...refund, hits: found }), ...late]);
    });
  }
}

/** Returns the charges for refunded hits that belong to their period. */
export function createFoundRefund({ period, suffix, hits, isBlocked }: Refund): Check[] {
  if (hits === 0) return [];
  const refunded = period.createCharge('refunded', suffix, hits);
  return isBlocked === true ? [refunded, period.createCharge('blocked', suffix, hits)] : [refunded];
}

export function mayBeOfPreviousPeriod({ period, at }: Refund): boolean {
  return at - period.start < LATE_REFUND_MS_MAX;
}

/** Returns the charges for refunded hits that their period does not have. Early in a period, they go to the previous one. */
export function createLateRefund(refund: Refund): Check[] {
  const { period, suffix, hits } = refund;
  if (hits === 0) return [];
  const target = mayBeOfPreviousPeriod(refund) ? period.previous : period;
  const marks = [...new Set([period, target])].map((own) => own.createCharge('late', suffix, hits));
  return [target.createCharge('refunded', suffix, hits), ...marks];
}
