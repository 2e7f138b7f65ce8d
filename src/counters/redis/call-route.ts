/**
 * Decides which script call carries a group's charges: groups with the same route share a call. A single Redis has one
 * route. With several servers counters are hashed into bins, and each bin has a route, because all keys of a call must
 * be on one server. In a cluster, a node call can carry the groups of several routes (cluster/node-calls.ts).
 */
import type { ChargeGroup } from '../../limiter/counter-store.ts';

export interface CallRoute {
  /** The calls of a bin share one sequence key, which records the applied calls, whichever server they reach. */
  readonly bin: number;
  /** The bin's hash tag, inserted after the key prefix, or '' for none. */
  readonly tag: string;
  /** A key to send before all others, for proxies that route by the first key, or '' for none. */
  readonly routingKey: string;
  /**
   * Calls with the same shard reach the same server behind the address. It is 0 for a single server, and null if the
   * server cannot be determined.
   */
  readonly shard: number | null;
  /** True if the bin's hash slot is migrating to the node, which then requires ASKING before the call. */
  readonly isAsking: boolean;
  /**
   * False if the call must omit the sequence key and carry only counter keys. The outcome of such a call stays unknown
   * if its reply is lost.
   */
  readonly isSequenced: boolean;
  /** True for a node call, whose `bin` and `tag` apply only to the sequence key. */
  readonly isNodeCall: boolean;
}

/** Combines the groups of several bins into one call. */
export interface NodeCallRouter {
  /** Null while the node gets one call per bin. */
  readonly route: CallRoute | null;
  canJoin(group: ChargeGroup): boolean;
  /** Reports that the node redirected a call with this route. */
  onRedirected(route: CallRoute): void;
}

export const DEFAULT_ROUTE: CallRoute = {
  bin: 0,
  tag: '',
  routingKey: '',
  shard: 0,
  isAsking: false,
  isSequenced: true,
  isNodeCall: false,
};
