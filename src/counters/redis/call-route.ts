/**
 * Decides which script call carries a group's charges: groups with the same route share a call. A single Redis has one
 * route. All keys of a call must be on one server. So with several servers, counters are hashed into bins (sets of
 * counters that are always on one server), and each bin has a route. In a cluster, one call can also carry several bins
 * of a node. This is a node call (cluster/node-calls.ts).
 */
import type { ChargeGroup } from '../../limiter/counter-store.ts';

export interface CallRoute {
  /** Each bin has one sequence key, in which Redis records the calls that it applied. The key moves with the bin. */
  readonly bin: number;
  /** The bin's hash tag, inserted after the key prefix, or '' for none. */
  readonly tag: string;
  /** A key to send before all others, for proxies that route by the first key, or '' for none. */
  readonly routingKey: string;
  /** Identifies the server behind a proxy: 0 for a single server, and null if the server cannot be determined. */
  readonly shard: number | null;
  /** True if the bin's hash slot is migrating to the node, which then requires ASKING before the call. */
  readonly isAsking: boolean;
  /**
   * False if the call must omit the sequence key and carry only counter keys. The outcome of such a call stays unknown
   * if its reply is lost.
   */
  readonly isSequenced: boolean;
  /**
   * True for a node call, which carries counters of several bins. Its `bin` and `tag` apply only to the sequence key.
   */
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
