/**
 * Splits groups behind a proxy, so that each call has keys on one server and all Weir replicas reach the same server
 * for a counter.
 *
 * Proxies route by a call's first key, and cluster endpoints require all keys in one slot. Hashing counters into a
 * fixed number of sets (bins) satisfies both: all calls of a bin start with the same routing key, and every key carries
 * the bin's hash tag if the proxy enforces hash slots.
 *
 * Keys in the envoyproxy/ratelimit format cannot use bins, because that service routes each counter by its own key. So
 * each counter gets its own call.
 */
import { NO_WINDOW } from '../../../core/rules/window.ts';
import {
  type Charge,
  type ChargeGroup,
  ChargePolicy,
  type StoreFailure,
} from '../../../limiter/counter-store.ts';
import { NO_UNIT_FAILURE } from '../../count.ts';
import { type ParentGroup, PartGroup, partitionByShard } from '../../split/part-group.ts';
import { type CallRoute, DEFAULT_ROUTE } from '../call-route.ts';
import { BINS_DEFAULT, Bins } from '../cluster/bins.ts';

/** The charges of one group that share a call. */
export class RoutedPart extends PartGroup {
  readonly route: CallRoute;

  constructor(route: CallRoute, charges: readonly Charge[], parent: ParentGroup) {
    super(route.bin, charges, parent);
    this.route = route;
  }
}

export interface PartRoutes {
  /**
   * True if calls apply every charge, and the group's policy (such as all-or-nothing) is enforced afterward
   * (proxied-store.ts).
   */
  readonly isPolicyDeferred: boolean;
  /** Returns no parts if the group is empty or cannot be sent. In the second case, it sets `group.failure`. */
  split(group: ChargeGroup): RoutedPart[];
}

export class BinRoutes implements PartRoutes {
  readonly isPolicyDeferred = false;
  readonly #bins: Bins;
  /** Indexed by bin. */
  readonly #routes: readonly CallRoute[];

  /**
   * If `isTagged`, counters use their cluster key names, otherwise their single-Redis names. Throws a RangeError if the
   * prefix would override the hash tags.
   */
  constructor(keyPrefix: string, isTagged: boolean) {
    this.#bins = new Bins(BINS_DEFAULT, isTagged ? keyPrefix : '');
    this.#routes = this.#bins.routes.map(({ bin, tag }) => ({
      ...DEFAULT_ROUTE,
      bin,
      shard: bin,
      tag: isTagged ? tag : '',
      routingKey: buildRoutingKey(keyPrefix, tag),
    }));
  }

  split(group: ChargeGroup): RoutedPart[] {
    return partitionByShard(group, this.#bins.getBin).map(
      ([bin, charges]) => new RoutedPart(this.#routes[bin] as CallRoute, charges, group),
    );
  }
}

/**
 * Returns a bin's routing key: the first key of its calls, by which the proxy selects the server. It is never written.
 */
export function buildRoutingKey(keyPrefix: string, tag: string): string {
  return `${keyPrefix}${tag}weir:bin`;
}

/**
 * Charges share a call only if they get the same route object, so routes are cached. The cache is cleared at this size.
 */
const CACHED_ROUTES_MAX = 1024;
/** The route of a counter with a longer name (window ID and key) is not cached. */
const NAME_CHARACTERS_MAX = 1024;
const SINGLE_COUNTER_ROUTE: CallRoute = { ...DEFAULT_ROUTE, shard: null, isSequenced: false };

const NEEDS_SCRIPTS: StoreFailure = {
  code: 'refused',
  text: 'redis: token_bucket, sliding_window and concurrent need Lua scripts, which this server or proxy does not support',
};

export class CounterRoutes implements PartRoutes {
  readonly isPolicyDeferred: boolean;
  readonly #supportsRequestIds: boolean;
  #routes = new Map<string, CallRoute>();

  /**
   * `supportsRequestIds` means that a request ID key may share a call with any counter key. Without `hasScripts`, calls
   * are plain commands that cannot enforce a policy.
   */
  constructor({
    supportsRequestIds,
    hasScripts,
  }: Record<'supportsRequestIds' | 'hasScripts', boolean>) {
    this.#supportsRequestIds = supportsRequestIds && hasScripts;
    this.isPolicyDeferred = !hasScripts;
  }

  split(group: ChargeGroup): RoutedPart[] {
    // The call would have no key, which makes twemproxy close the connection.
    if (group.charges.some(({ limit }) => limit.window === NO_WINDOW)) {
      group.failure = NO_UNIT_FAILURE;
      return [];
    }
    if (this.isPolicyDeferred && group.charges.some(({ limit }) => limit.window.isMetered)) {
      group.failure = NEEDS_SCRIPTS;
      return [];
    }
    const names: string[] = [];
    const chargesByCounter = partitionByShard(group, ({ limit, key }) => {
      const name = `${limit.window.id} ${key}`;
      const index = names.indexOf(name);
      return index < 0 ? names.push(name) - 1 : index;
    });
    const policy = this.isPolicyDeferred ? ChargePolicy.ALL : group.policy;
    const requestId = this.#supportsRequestIds ? group.requestId : '';
    const parent = { policy, deadlineMs: group.deadlineMs, requestId };
    return chargesByCounter.map(
      ([nameIndex, charges]) =>
        new RoutedPart(this.#getRoute(names[nameIndex] as string), charges, parent),
    );
  }

  #getRoute(name: string): CallRoute {
    const cached = this.#routes.get(name);
    if (cached !== undefined) return cached;
    const route = { ...SINGLE_COUNTER_ROUTE };
    if (name.length > NAME_CHARACTERS_MAX) return route;
    if (this.#routes.size >= CACHED_ROUTES_MAX) this.#routes = new Map();
    this.#routes.set(name, route);
    return route;
  }
}
