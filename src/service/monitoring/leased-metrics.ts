/**
 * Metrics for the two stores that decide without calling Redis. The leased store spends this replica's share of a
 * `quota: leased` limit. The prepaid store charges hits to a hot Redis counter in advance, and spends them locally.
 */

import { FAILURE_MODES } from '../../core/verdict/failure-mode.ts';
import type { PrepaidCounterStore } from '../../quota/prepaid/prepaid-counter-store.ts';
import type { LeasedCounterStore } from '../../quota/store/leased-counter-store.ts';
import { byLabel } from '../../telemetry/metric-registry.ts';
import type { Telemetry } from '../../telemetry/telemetry.ts';

export function registerLeasedMetrics(telemetry: Telemetry, store: LeasedCounterStore): void {
  telemetry.register('weir_quota_decisions_total', () => byLabel('result', store.counts.results));
  telemetry.register('weir_quota_untracked_counters', () => store.untrackedResources);
  telemetry.register('weir_quota_waiting_charges', () => store.waitingCount);
  telemetry.register('weir_quota_questions_total', () => store.counts.queries);
  telemetry.register('weir_quota_wasted_hits_total', () => store.counts.wastedHits);
  telemetry.register('weir_quota_local_hits_total', () => byLabel('outcome', store.localHits));
}

export function registerPrepaidMetrics(telemetry: Telemetry, store: PrepaidCounterStore): void {
  const { counts } = store;
  telemetry.register('weir_quota_promoted_keys', () => store.keyCount);
  telemetry.register('weir_quota_prepaid_hits_total', () => [
    { labels: { outcome: 'charged' }, value: counts.chargedHits },
    { labels: { outcome: 'spent' }, value: counts.spentHits },
    { labels: { outcome: 'given_back' }, value: counts.refundedHits },
    { labels: { outcome: 'lost' }, value: counts.lostHits },
  ]);
}

/** Returns samples for weir_degraded_charges_total. */
export function listLeaseDegradedSamples({ counts }: LeasedCounterStore) {
  return FAILURE_MODES.map((mode) => ({
    labels: { mode, reason: 'lease' },
    value: counts.degraded.get(mode) ?? 0,
  }));
}
