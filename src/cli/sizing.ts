/**
 * The cost model behind `weir plan` (docs/guides/sizing.md). `npm run bench -- --sizing` compares the model with
 * measurements. `npm run bench -- --cost --rows plan` does the same for Redis Cluster.
 *
 * The model ignores peaks, uneven arrivals, TLS, and algorithms other than the fixed window.
 */
import { computeHoldMs, FULL_CALL_CHARGES, PACED_REQUESTS_MIN } from '../core/call-pacing.ts';
import { SESSIONS_MAX, SHARES_MAX, SHARES_PER_SESSION_MAX } from '../core/quota/bounds.ts';
import { QUOTA_DEFAULTS } from '../core/quota/options.ts';

/** CPU costs are in µs of one core. */
const MEASURED_COSTS = {
  /** Per request, excluding its descriptors and the Redis call. */
  requestUs: 6,
  descriptorUs: 5,
  /** The cost of waking the event loop for a request. */
  wakeUs: 80,
  /** Added to `wakeUs` if the request uses Redis, because the reply wakes the event loop again. */
  redisWakeUs: 70,
  /** The cost of each extra call when a batch goes to several cluster nodes. */
  nodeCallUs: 12,
  /** Above this many requests/s per replica, one wake-up handles several requests. */
  wakesPerSecondMax: 1500,
  /** Redis CPU per call, measured under load. An idle Redis uses more, because each call wakes it up. */
  redisCallUs: 12,
  redisCounterUs: 2,

  replicaBytes: 140e6,
  connectionBytes: 10_240,
  redisBytes: 13e6,
  counterBytes: 146,

  /** Network bytes count both directions, excluding TCP and TLS overhead. */
  requestNetBytes: 110,
  descriptorNetBytes: 50,
  callNetBytes: 200,
  counterNetBytes: 45,
} as const;

/** Above this fraction of a core, requests queue and there is no headroom for peaks. */
export const UTILIZATION_MAX = 0.6;
/** Calls to the Raft leader per lease renewal. Replicas also request shares for each new window, so it exceeds 1. */
export const LEADER_CALLS_RATIO = 1.15;

const SECOND_US = 1e6;

export interface FleetLoad {
  readonly requestsPerSecond: number;
  readonly descriptors: number;
  /** The number of descriptors per request that have a leased limit and so do not use Redis. */
  readonly leased: number;
  /** The number of counters that exist in Redis at the same time. */
  readonly keys: number;
  readonly replicas: number;
  /** Envoy connections per replica. */
  readonly connections: number;
}

export interface Usage {
  readonly cores: number;
  readonly bytes: number;
  readonly netBytesPerSecond: number;
}

export interface Estimate {
  readonly replica: Usage;
  /** The total of all servers, which form a cluster if there are several. Null if every limit is leased. */
  readonly redis: (Usage & { readonly servers: number }) | null;
  readonly leaderCallsPerSecond: number;
}

/** Redis Cluster needs 3 primaries for a failover. */
const CLUSTER_SERVERS_MIN = 3;
/** Weir spreads its counters over this many hash slots, so additional servers would stay idle. */
export const CLUSTER_MAX = 256;
/** The default REDIS_TIMEOUT. */
const REDIS_TIMEOUT_MS = 10;

type Traffic = Pick<FleetLoad, 'requestsPerSecond' | 'descriptors' | 'leased' | 'replicas'>;

export function estimate(fleet: FleetLoad): Estimate {
  const servers = countServers(fleet);
  return {
    replica: estimateReplica(fleet, servers),
    redis: estimateRedis(fleet, servers),
    leaderCallsPerSecond: estimateLeaderCalls(fleet),
  };
}

/** Returns the fewest replicas that stay within UTILIZATION_MAX, plus one spare. */
export function recommendReplicas(fleet: Omit<FleetLoad, 'replicas'>): number {
  const isOverloaded = (replicas: number): boolean =>
    estimate({ ...fleet, replicas }).replica.cores > UTILIZATION_MAX;
  let enough = 1;
  while (isOverloaded(enough)) enough *= 2;
  let tooFew = enough >> 1;
  while (enough - tooFew > 1) {
    const middle = (tooFew + enough) >> 1;
    if (isOverloaded(middle)) tooFew = middle;
    else enough = middle;
  }
  return enough + 1;
}

/** Returns the maximum number of leased counters, if every replica holds a share of each. */
export function computeLeasedCountersMax(replicas: number): number {
  if (replicas > SESSIONS_MAX) return 0;
  return Math.min(SHARES_PER_SESSION_MAX, Math.floor(SHARES_MAX / replicas));
}

function estimateReplica(fleet: FleetLoad, servers: number): Usage {
  const { requestsPerSecond, replicas, descriptors, connections } = fleet;
  const requests = requestsPerSecond / replicas;
  const wakes = computeWakeUpRate(fleet);
  const { batches, calls } = computeCallRates(fleet, servers);
  const {
    requestUs,
    descriptorUs,
    wakeUs,
    redisWakeUs,
    nodeCallUs,
    requestNetBytes,
    descriptorNetBytes,
  } = MEASURED_COSTS;
  const redisUs = calls === 0 ? 0 : wakes * redisWakeUs + (calls - batches) * nodeCallUs;
  const us = requests * (requestUs + descriptors * descriptorUs) + wakes * wakeUs + redisUs;
  return {
    cores: us / SECOND_US,
    bytes: MEASURED_COSTS.replicaBytes + connections * MEASURED_COSTS.connectionBytes,
    netBytesPerSecond:
      requests * (requestNetBytes + descriptors * descriptorNetBytes) +
      computeRedisNetBytes(calls, computeRedisChargeRate(fleet) / replicas),
  };
}

function estimateRedis(fleet: FleetLoad, servers: number): Estimate['redis'] {
  const chargesPerSecond = computeRedisChargeRate(fleet);
  if (chargesPerSecond === 0) return null;
  const { callsPerSecond, cores } = estimateRedisLoad(fleet, servers);
  return {
    servers,
    cores,
    bytes: servers * MEASURED_COSTS.redisBytes + fleet.keys * MEASURED_COSTS.counterBytes,
    netBytesPerSecond: computeRedisNetBytes(callsPerSecond, chargesPerSecond),
  };
}

/** Returns the fewest servers that stay within UTILIZATION_MAX, or CLUSTER_MAX if no number does. */
function countServers(fleet: Traffic): number {
  let servers = 1;
  while (
    servers < CLUSTER_MAX &&
    estimateRedisLoad(fleet, servers).cores > servers * UTILIZATION_MAX
  ) {
    servers = Math.max(servers + 1, CLUSTER_SERVERS_MIN);
  }
  return servers;
}

/** Returns the total load on this many servers. */
export function estimateRedisLoad(
  fleet: Traffic,
  servers: number,
): { readonly callsPerSecond: number; readonly cores: number } {
  const { redisCallUs, redisCounterUs } = MEASURED_COSTS;
  const callsPerSecond = computeCallRates(fleet, servers).calls * fleet.replicas;
  const us = callsPerSecond * redisCallUs + computeRedisChargeRate(fleet) * redisCounterUs;
  return { callsPerSecond, cores: us / SECOND_US };
}

/** Returns one replica's batches and calls per second. A batch makes one call to each server that has a counter in it. */
function computeCallRates(fleet: Traffic, servers: number): { batches: number; calls: number } {
  const charges = computeRedisChargeRate(fleet) / fleet.replicas;
  if (charges === 0) return { batches: 0, calls: 0 };
  const requests = fleet.requestsPerSecond / fleet.replicas;
  const holdSeconds = computeHoldMs(servers, REDIS_TIMEOUT_MS) / 1000;
  const wakes = computeWakeUpRate(fleet);
  // A busy replica delays requests by up to `holdSeconds` to batch them. The first request of a batch starts the delay.
  // The delay ends early once each call has FULL_CALL_CHARGES charges.
  const pacedBatches = Math.max(
    1 / (holdSeconds + 1 / requests),
    charges / servers / FULL_CALL_CHARGES,
  );
  const batches =
    requests * holdSeconds >= PACED_REQUESTS_MIN ? Math.min(pacedBatches, wakes) : wakes;
  const serversCalled = servers * (1 - (1 - 1 / servers) ** (charges / batches));
  return { batches, calls: batches * serversCalled };
}

function computeRedisNetBytes(calls: number, counters: number): number {
  return calls * MEASURED_COSTS.callNetBytes + counters * MEASURED_COSTS.counterNetBytes;
}

function computeRedisChargeRate({ requestsPerSecond, descriptors, leased }: Traffic): number {
  return requestsPerSecond * (descriptors - leased);
}

function computeWakeUpRate({ requestsPerSecond, replicas }: Traffic): number {
  return Math.min(requestsPerSecond / replicas, MEASURED_COSTS.wakesPerSecondMax);
}

function estimateLeaderCalls({ replicas, leased }: FleetLoad): number {
  return leased === 0 ? 0 : (replicas * LEADER_CALLS_RATIO * 1000) / QUOTA_DEFAULTS.renewMs;
}
