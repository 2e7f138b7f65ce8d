/**
 * Records the allowed, rejected and refunded hits of limits with `keep_periods`, for `weir usage`.
 *
 * A limit's own counter cannot serve that purpose: it expires with its window, operators can reset it, and it may
 * include rejected hits. So each decision is also added to usage counters. These are ordinary counters, so they work in
 * every store. Their keys name the period. They only grow, so the order of writes does not matter. The response does
 * not wait for them.
 */
import type { Limit } from '../core/rules/limit.ts';
import type { Descriptor } from '../core/rules/request.ts';
import type { Rule } from '../core/rules/rule.ts';
import { createRetentionWindow, type LimitWindow } from '../core/rules/window.ts';
import type { WallMs } from '../core/time.ts';
import { type Check, isWorkDone } from '../core/verdict/check.ts';
import { Code } from '../core/verdict/response.ts';
import { getRequestedHits } from './costs.ts';
import {
  type ChargeListener,
  ChargePolicy,
  COUNT_MAX,
  type CounterStore,
} from './counter-store.ts';
import type { Decision } from './decision.ts';
import { isSlotRelease } from './in-flight.ts';
import { createMarkerCharge, createMarkerLimit } from './markers.ts';

export type UsageKind = 'allowed' | 'rejected' | 'refunded';

/** Converts a counter's `scope` (the first part of its key, including `keyPrefix`) to that of its usage counter. */
export function formatUsageScope(
  keyPrefix: string,
  kind: UsageKind,
  periodStart: WallMs,
  scope: string,
): string {
  return `${keyPrefix}usage,${kind},${periodStart / 1000},${scope.slice(keyPrefix.length)}`;
}

export interface UsageRecorderOptions {
  /** Must not include a PrepaidCounterStore, which charges hits in advance. */
  readonly store: Pick<CounterStore, 'charge'>;
  /** CACHE_KEY_PREFIX */
  readonly keyPrefix: string;
  readonly wallNow: () => WallMs;
}

/** During an outage, the store keeps the hits and replays them, so a failure needs no handling here. */
const IGNORE_RESULT: ChargeListener = { onComplete: () => {} };

export class UsageRecorder {
  readonly #options: UsageRecorderOptions;
  /** Caches the usage counters' limits for each window's latest period. `limits` is indexed by `keep_periods`. */
  readonly #latestPeriods = new WeakMap<LimitWindow, { start: WallMs; limits: Limit[] }>();

  constructor(options: UsageRecorderOptions) {
    this.#options = options;
  }

  /** `times` is the number of identical requests that received this decision. */
  record(decision: Decision, times: number): void {
    const { checks, requestId } = decision;
    // Allocated lazily, so that limits without `keep_periods` cause no allocation.
    let charges: Check[] | null = null;
    for (let index = 0; index < checks.length; index++) {
      const check = checks[index] as Check;
      // While an override forces the domain's mode, its requests must not use the shared store.
      if (check.rule?.options.keptPeriods === undefined || check.degraded === 'override') continue;
      const hits = getRequestedHits(decision, index) * times;
      if (hits === 0 || isSlotRelease(decision.descriptors[index] as Descriptor)) continue;
      (charges ??= []).push(this.#createCharge(check, classifyHits(decision, check), hits));
    }
    if (charges === null) return;
    const group = {
      charges,
      policy: ChargePolicy.ALL,
      deadlineMs: 0,
      // A retry gets the decision of its first attempt, and must not be recorded again.
      requestId: requestId === '' ? '' : `${requestId} usage`,
      failure: null,
    };
    this.#options.store.charge([group], IGNORE_RESULT);
  }

  #createCharge(check: Check, kind: UsageKind, hits: number): Check {
    const { keyPrefix, wallNow } = this.#options;
    const { suffix } = check;
    const { window } = check.limit;
    // `resetMs` must be the end of the window as the store reported it. A result from the over-limit cache has no such
    // reading, and a blocked check has the end of the block.
    const resetMs = check.isBlocked || check.isKnownOver ? 0 : check.resetMs;
    // The store's clock selected the window, and this process's clock may differ. So look up the window's midpoint.
    const start = window.findStart(wallNow() + (resetMs > 0 ? resetMs - window.lengthMs / 2 : 0));
    const scope = formatUsageScope(keyPrefix, kind, start, check.scope);
    const limit = this.#getLimit(window, start, (check.rule as Rule).options.keptPeriods as number);
    const fields = { key: scope + suffix, scope, suffix, limit, hits: Math.min(hits, COUNT_MAX) };
    const charge = createMarkerCharge(fields);
    // Usage is sent as a payment, because after an outage the store replays the payments that it missed.
    charge.isPayment = true;
    return charge;
  }

  #getLimit(window: LimitWindow, start: WallMs, keptPeriods: number): Limit {
    let latest = this.#latestPeriods.get(window);
    if (latest?.start !== start) {
      latest = { start, limits: [] };
      this.#latestPeriods.set(window, latest);
    }
    return (latest.limits[keptPeriods] ??= createMarkerLimit({
      capacity: COUNT_MAX,
      window: createRetentionWindow(window, start, keptPeriods),
      failureMode: 'open',
    }));
  }
}

/**
 * A payment or an end-of-stream call reports work that is already done, so its cost is usage even if it exceeds the
 * limit.
 */
function classifyHits({ overallCode }: Decision, check: Check): UsageKind {
  if (check.isRefund) return 'refunded';
  return overallCode === Code.OK || isWorkDone(check) ? 'allowed' : 'rejected';
}
