/**
 * Builds the cluster store with its cluster-wide circuit breakers, which open when no node is serving or when an
 * operator opens them. Each node has its own breakers, so the cluster-wide ones count only calls that failed entirely.
 */
import { type BreakerOptions, computeProbeTimeout } from '../../../core/breaker/options.ts';
import {
  CircuitBreakerStore,
  type CircuitBreakerStoreOptions,
} from '../../guarded/circuit-breaker-store.ts';
import { COMMAND_CLASSES } from '../../guarded/command-class.ts';
import type { ClusterOptions } from './cluster-options.ts';
import { RedisClusterStore } from './redis-cluster-store.ts';

const FAILURE_RATIO = 0.9;
const DISABLED = Infinity;

/** The nodes' breakers ramp traffic back up, so the cluster-wide breakers need only one probe and no ramp. */
const CLUSTER_BREAKER_OPTIONS: Partial<BreakerOptions> = {
  failureRatio: FAILURE_RATIO,
  failuresInRow: DISABLED,
  slowRatio: DISABLED,
  slowMs: DISABLED,
  probeCount: 1,
  rampMs: 0,
};

export interface ClusterStore {
  readonly cluster: RedisClusterStore;
  /** The cluster behind its breakers. Send charges to this store. */
  readonly store: CircuitBreakerStore;
}

/** Throws a RangeError if an option is out of range. */
export function createClusterStore(
  options: ClusterOptions,
  breakerOptions: Omit<
    CircuitBreakerStoreOptions,
    'inner' | 'breakers' | 'isMultiServer' | 'isAnyServing'
  >,
): ClusterStore {
  const inner = new RedisClusterStore(options);
  const thresholds = {
    ...CLUSTER_BREAKER_OPTIONS,
    probeTimeoutMs: computeProbeTimeout(options.timeoutMs ?? 0),
  };
  const breakers = Object.fromEntries(COMMAND_CLASSES.map((name) => [name, thresholds]));
  // If all traffic goes to one unavailable node, every call fails. The cluster-wide breakers must still stay closed.
  const isAnyServing = (): boolean => inner.isAnyServing;
  return {
    cluster: inner,
    store: new CircuitBreakerStore({
      ...breakerOptions,
      inner,
      breakers,
      isMultiServer: true,
      isAnyServing,
    }),
  };
}
