/**
 * Connects the leased counter store to the quota group: the replicas that divide each `quota: leased` limit among
 * themselves. Each replica gets a share, which it spends without calling Redis.
 */

import type { MemoryCounterStore } from '../../counters/memory/memory-counter-store.ts';
import type { QuotaGroup } from '../../quota/peers/group/quota-group.ts';
import type { LeasedCounterStore } from '../../quota/store/leased-counter-store.ts';
import { attachLeases } from '../../quota/store/leases.ts';
import { monotonicNow, TurnClock, wallNow } from '../../runtime/clocks.ts';
import type { Settings } from '../../settings/settings.ts';
import type { QuotaGroupDependencies } from './quota-group.ts';

export interface LeasingDependencies extends QuotaGroupDependencies {
  readonly leased: LeasedCounterStore;
  /** Holds the counters of the `local` failure mode. */
  readonly memory: MemoryCounterStore;
  /** Returns the current value of LOCAL_LIMITER_REPLICAS. */
  readonly countReplicas: () => number;
}

/** Makes the leased store count `quota: leased` limits against this replica's shares. */
export function enableLeases(
  settings: Settings,
  { lessee }: QuotaGroup,
  { leased, store, memory, countReplicas }: LeasingDependencies,
): void {
  const voters = settings.quota.peers.length;
  attachLeases(leased, {
    inner: store,
    shares: lessee,
    moment: new TurnClock(() => ({ at: monotonicNow(), wall: wallNow() })).now,
    monotonic: monotonicNow,
    decideMs: settings.quota.timeoutMs,
    isAutoTimeout: settings.quota.isAutoTimeout,
    // The `local` failure mode divides each limit by the number of replicas. LOCAL_LIMITER_REPLICAS may be set too low,
    // but there are at least as many replicas as voters (Raft members).
    local: {
      store: memory,
      get replicas() {
        return Math.max(countReplicas(), voters);
      },
      now: wallNow,
    },
  });
}
