/**
 * The counters in which usage is recorded. They are ordinary counters, so they work in every store. A key is
 * `usage,KIND,START,` followed by the key of the limit's own counter, so it names the customer, the window and the
 * period without the help of a limits file.
 */
import type { Limit } from '../core/rules/limit.ts';
import { Unit } from '../core/rules/unit.ts';
import { createRetentionWindow, EPOCH_CALENDAR, type LimitWindow } from '../core/rules/window.ts';
import type { WallMs } from '../core/time.ts';
import type { Check } from '../core/verdict/check.ts';
import { type ChargeGroup, ChargePolicy, COUNT_MAX } from './counter-store.ts';
import { createMarkerCharge, createMarkerLimit } from './markers.ts';

/** One customer's totals. They only grow, so the order of writes does not matter. Release 0.4.0 knows the first three. */
export const TOTAL_KINDS = [
  'allowed',
  'rejected',
  'refunded',
  // The part of `allowed` that exceeded the limit and was only inferred to be a payment.
  'inferred',
  // The part of `allowed` and `refunded` that the caller declared to be an estimate.
  'estimated',
  // The part of `rejected` that the limit's own counter kept.
  'charged',
  // The part of `refunded` that an operator credited.
  'credited',
  // The part of `refunded` that arrived while the limit's own counter was above the limit.
  'excess',
  // Refunded hits that the limit's own counter did not have. They are added in both periods that they may concern.
  'late',
] as const;
export type TotalKind = (typeof TOTAL_KINDS)[number];
export type Totals = Readonly<Record<TotalKind, number>>;

/** `counts` is in the order of TOTAL_KINDS. */
export function toTotals(counts: readonly number[]): Totals {
  return Object.fromEntries(TOTAL_KINDS.map((kind, at) => [kind, counts[at]])) as Totals;
}

/**
 * Returns the hits to bill, which are negative if more was refunded than allowed. The refund of a rejected request is not
 * deducted, because a customer could otherwise lower the bill by retrying.
 */
export function computeAllowed({ allowed, refunded, excess, charged }: Totals): number {
  return allowed - refunded + Math.min(excess, charged);
}

/** Flags for all customers of a period: hits were never recorded, or were recorded and then lost. */
export const FLAG_KINDS = ['unrecorded', 'lost'] as const;
export type FlagKind = (typeof FLAG_KINDS)[number];

/** usage-terms.ts explains `terms` and `text`. */
export type UsageKind = TotalKind | FlagKind | 'terms' | 'text';

/** Converts a counter's `scope` (the first part of its key, including `keyPrefix`) to that of its usage counter. */
export function formatUsageScope(
  keyPrefix: string,
  kind: UsageKind,
  periodStart: WallMs,
  scope: string,
): string {
  return `${keyPrefix}usage,${kind},${periodStart / 1000},${scope.slice(keyPrefix.length)}`;
}

/** Returns the key of the counter that holds the last time, in seconds, at which Redis had lost all its data. */
export function formatWipeKey(keyPrefix: string): string {
  return `${keyPrefix}weir:usage-wiped`;
}

/** The note of a wipe lasts 10 to 20 years, because the longest window is 10 years. */
export function createWipeWrite(keyPrefix: string, now: WallMs): Check[] {
  const decade = EPOCH_CALENDAR.getWindow(Unit.YEAR, 10);
  const window = createRetentionWindow(decade, decade.findStart(now), 1, 'value');
  const fields = { key: formatWipeKey(keyPrefix), limit: createLimit(window) };
  return createValueWrite((hits) => createMarkerCharge({ ...fields, hits }), Math.ceil(now / 1000));
}

/** Returns the charges that set a counter to `value`. They must be sent in one group. */
export function createValueWrite(createCharge: (hits: number) => Check, value: number): Check[] {
  return [Object.assign(createCharge(COUNT_MAX), { isRefund: true }), createCharge(value)];
}

export function createUsageGroup(charges: readonly Check[], requestId = ''): ChargeGroup {
  return {
    charges,
    policy: ChargePolicy.ALL,
    deadlineMs: 0,
    isBackground: true,
    requestId,
    failure: null,
  };
}

function createLimit(window: LimitWindow): Limit {
  return createMarkerLimit({ capacity: COUNT_MAX, window, failureMode: 'open' });
}

export interface UsagePeriodOptions {
  readonly keyPrefix: string;
  /** The scope and window of the limit's own counters. */
  readonly scope: string;
  readonly window: LimitWindow;
  readonly start: WallMs;
  readonly keptPeriods: number;
}

/** Creates the charges of one period, for all customers whose counters share a scope. */
export class UsagePeriod {
  readonly start: WallMs;
  readonly end: WallMs;
  readonly #options: UsagePeriodOptions;
  readonly #totalLimit: Limit;
  readonly #valueLimit: Limit;
  readonly #scopes: Partial<Record<UsageKind, string>> = {};
  #previous: UsagePeriod | null = null;

  constructor(options: UsagePeriodOptions) {
    const { window, start, keptPeriods } = options;
    this.start = start;
    this.end = window.findEnd(start);
    this.#options = options;
    this.#totalLimit = createLimit(createRetentionWindow(window, start, keptPeriods, 'kept'));
    this.#valueLimit = createLimit(createRetentionWindow(window, start, keptPeriods, 'value'));
  }

  get previous(): UsagePeriod {
    const start = this.#options.window.findStart(this.start - 1);
    return (this.#previous ??= new UsagePeriod({ ...this.#options, start }));
  }

  createCharge(kind: UsageKind, suffix: string, hits: number): Check {
    const { keyPrefix, scope: ownScope } = this.#options;
    const scope = (this.#scopes[kind] ??= formatUsageScope(keyPrefix, kind, this.start, ownScope));
    const isValue = kind === 'terms' || kind === 'text';
    const limit = isValue ? this.#valueLimit : this.#totalLimit;
    const fields = { key: scope + suffix, scope, suffix, limit, hits: Math.min(hits, COUNT_MAX) };
    const charge = createMarkerCharge(fields);
    // Totals are sent as payments, because after an outage the store replays the payments that it missed.
    charge.isPayment = !isValue && hits > 0;
    return charge;
  }
}
