/**
 * The store for a single Redis address. If the address is a proxy for several servers (endpoint.ts), groups are split
 * by server and merged again, as in a cluster. Otherwise they pass through unchanged.
 *
 * All servers behind the proxy share one connection. A proxy replies in order, so one hung server delays the others
 * until the proxy times it out.
 */
import type { MonotonicMs } from '../../../core/time.ts';
import {
  type ChargeGroup,
  type ChargeListener,
  ChargePolicy,
} from '../../../limiter/counter-store.ts';
import { CounterStoreDecorator } from '../../counter-store-decorator.ts';
import { simulateCharges } from '../../groups.ts';
import { mergeBatch, mergeParts } from '../../split/merge-parts.ts';
import { collectInitialCounts, Rollback, RollbackSender } from '../../split/rollback.ts';
import { type CallRoute, DEFAULT_ROUTE } from '../call-route.ts';
import { RedisCounterStore } from '../redis-counter-store.ts';
import { formatRedisAddress, type RedisStoreOptions } from '../redis-options.ts';
import { Endpoint, type ProxyKind } from './endpoint.ts';
import { RoutedPart } from './part-routes.ts';

interface ProxiedStoreOptions {
  /** Must be created with `getPartRoute` and the same endpoint. */
  readonly inner: RedisCounterStore;
  readonly endpoint: Endpoint;
  readonly monotonic: () => MonotonicMs;
}

/** `isProxy` or a Sentinel address disables proxy detection. Throws a RangeError if an option is out of range. */
export function createProxiedStore(
  options: RedisStoreOptions,
  isProxy: boolean,
  onProxy?: (kind: ProxyKind) => void,
): { readonly store: ProxiedStore; readonly inner: RedisCounterStore } {
  const {
    address,
    keyFormat,
    keyPrefix = '',
    onEvent,
    monotonic = () => performance.now(),
  } = options;
  const onDetected = (kind: 'proxy' | 'scriptless', text: string): void => {
    onEvent?.({ kind, address: formatRedisAddress(address), text });
  };
  const endpoint = new Endpoint({ keyFormat, keyPrefix, isProxy, onDetected, onProxy });
  const inner = new RedisCounterStore({
    ...options,
    getRoute: getPartRoute,
    endpoint: 'sentinels' in address ? null : endpoint,
  });
  return { store: new ProxiedStore({ inner, endpoint, monotonic }), inner };
}

function getPartRoute(group: ChargeGroup): CallRoute {
  return group instanceof RoutedPart ? group.route : DEFAULT_ROUTE;
}

export class ProxiedStore extends CounterStoreDecorator {
  readonly rollbacks = new RollbackSender();
  readonly #options: ProxiedStoreOptions;

  constructor(options: ProxiedStoreOptions) {
    super(options.inner);
    this.#options = options;
  }

  /** True once the address is known to be a proxy, which may send any two counters to different servers. */
  get isSharded(): boolean {
    return this.#options.endpoint.routes !== null;
  }

  charge(groups: readonly ChargeGroup[], listener: ChargeListener): void {
    const { endpoint, monotonic } = this.#options;
    const { routes } = endpoint;
    if (routes === null) {
      this.inner.charge(groups, listener);
      return;
    }
    const startedAt = monotonic();
    const parts = groups.map((group) => routes.split(group));
    const onComplete = (): void => {
      const refunds = mergeBatch(
        groups,
        parts,
        routes.isPolicyDeferred ? mergeWithDeferredPolicy : mergeParts,
      );
      if (refunds.length > 0) {
        this.rollbacks.send(refunds, { startedAt, now: monotonic() }, () => this);
      }
      listener.onComplete(groups);
    };
    this.inner.charge(parts.flat(), { onComplete });
  }
}

/**
 * Enforces a group's policy on a server without scripting. Redis has already applied all charges, so they are refunded
 * if a limit was exceeded. No limit is overrun, but other requests may be rejected until the refund is applied.
 */
function mergeWithDeferredPolicy(
  group: ChargeGroup,
  parts: readonly RoutedPart[],
): Rollback<RoutedPart>[] {
  const refunds = parts.flatMap((part) => applyDeferredPolicy(part, group.policy));
  return [...refunds, ...mergeParts(group, parts)];
}

/** Corrects the readings of an unconditionally applied part, and returns the refunds it needs. */
function applyDeferredPolicy(part: RoutedPart, policy: ChargePolicy): Rollback<RoutedPart>[] {
  const { charges, failure } = part;
  if (failure !== null || policy !== ChargePolicy.ALL_OR_NOTHING) return [];
  const counts = collectInitialCounts(charges);
  const results = simulateCharges(
    charges,
    charges.map(({ key }) => counts.get(key) as number),
  );
  if (!results.some(({ isOver }) => isOver)) return [];
  const refund = new Rollback(part);
  for (const [index, charge] of charges.entries()) {
    const { isOver, after } = results[index] as (typeof results)[number];
    if (isOver) charge.after = after;
  }
  return refund.hits > 0 ? [refund] : [];
}
