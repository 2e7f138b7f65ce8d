/**
 * Splits groups into parts when Redis is behind a proxy. All keys of a call must be on one server, and all Weir
 * replicas must reach the same server for a counter.
 *
 * Proxies route by a call's first key, and cluster endpoints require all keys in one slot. To satisfy both, counters
 * are hashed into a fixed number of sets, called bins. All calls of a bin start with the same routing key. If the proxy
 * enforces hash slots, every key also carries the bin's hash tag.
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
  /** True if Redis applies every charge, and proxied-store.ts enforces the group's policy afterward. */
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
   * If `isTagged`, keys get hash tags, as in a cluster. Throws a RangeError if the prefix would override those tags.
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

/** Returns the first key of a bin's calls. It is never written, and only makes the proxy select the server. */
export function buildRoutingKey(keyPrefix: string, tag: string): string {
  return `${keyPrefix}${tag}weir:bin`;
}

/**
 * The route cache is cleared at this size. It exists because charges share a call only if they share a route object.
 */
const CACHED_ROUTES_MAX = 1024;
/** The route of a counter with a longer name (window ID and key) is not cached. */
const CACHED_NAME_CHARACTERS_MAX = 1024;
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
    // A limit without a window has no key, and a call without keys makes twemproxy close the connection.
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
    const parent = {
      policy,
      deadlineMs: group.deadlineMs,
      requestId,
      isBackground: group.isBackground,
    };
    return chargesByCounter.map(
      ([nameIndex, charges]) =>
        new RoutedPart(this.#getRoute(names[nameIndex] as string), charges, parent),
    );
  }

  #getRoute(name: string): CallRoute {
    const cached = this.#routes.get(name);
    if (cached !== undefined) return cached;
    const route = { ...SINGLE_COUNTER_ROUTE };
    if (name.length > CACHED_NAME_CHARACTERS_MAX) return route;
    if (this.#routes.size >= CACHED_ROUTES_MAX) this.#routes = new Map();
    this.#routes.set(name, route);
    return route;
  }
}
