/**
 * Stores counters in a Redis Cluster. Each counter key hashes to one of a fixed number of bins, whose hash tag selects
 * a hash slot (bins.ts). Each primary has its own store and circuit breakers, so a failed node affects only its own
 * counters. Slot ownership is polled (cluster-monitor.ts), and corrected immediately by MOVED replies.
 *
 * The store tracks at most NODES_MAX nodes. At most `groupsQueuedMax` parts (a group's charges in one bin) can wait for
 * a node.
 */
import { type ClusterCalls, mergeClusterCalls } from '../../../core/cluster-calls.ts';
import type { MonotonicMs } from '../../../core/time.ts';
import type {
  ChargeGroup,
  ChargeListener,
  CounterStore,
  StoreFailure,
} from '../../../limiter/counter-store.ts';
import { awaitStart } from '../../../runtime/waits.ts';
import { type Rollback, RollbackSender } from '../../split/rollback.ts';
import type { LossCounts } from '../acknowledged-calls.ts';
import type { CallOutcomes } from '../call-outcomes.ts';
import { CallPacer } from '../call-pacer.ts';
import type { CallRoute } from '../call-route.ts';
import { ConnectionReporter } from '../connection/connection-reporter.ts';
import { ErrorCounts } from '../error-counts.ts';
import { RedisCounterStore } from '../redis-counter-store.ts';
import { formatRedisAddress, type HostPort } from '../redis-options.ts';
import { Bins } from './bins.ts';
import { ClusterCall, type ClusterRouter } from './cluster-call.ts';
import { ClusterMonitor } from './cluster-monitor.ts';
import { ClusterNode } from './cluster-node.ts';
import {
  type ClusterOptions,
  type ResolvedClusterOptions,
  resolveClusterOptions,
} from './cluster-options.ts';
import { ClusterPart } from './cluster-part.ts';
import { type ClusterView, NODES_MAX, type Redirection, ViewFilter } from './cluster-view.ts';
import { NodeCalls } from './node-calls.ts';
import { SequenceAudit } from './sequence-audit.ts';
import { SLOTS } from './slots.ts';

/** The delay before a waiting part is retried. It must be well below callers' deadlines. */
const RETRY_DELAY_MS = 2;
/**
 * After an ASK or TRYAGAIN redirection, a bin gets its own calls for this long. A call for the whole node
 * (node-calls.ts) would probably skip the bin's counters, and waste a round trip.
 */
const MIGRATION_MS = 1000;

export class RedisClusterStore implements CounterStore, ClusterRouter {
  readonly name = 'redis';
  readonly bins: Bins;
  readonly rollbacks = new RollbackSender();
  readonly redirections: Record<Redirection['kind'], number> = {
    moved: 0,
    ask: 0,
    'try-again': 0,
  };
  readonly #options: ResolvedClusterOptions;
  readonly #errors: ErrorCounts;
  readonly #reporter: ConnectionReporter;
  readonly #audit: SequenceAudit;
  readonly #outcomes: CallOutcomes;
  readonly #pacer: CallPacer;
  readonly #monitor: ClusterMonitor;
  readonly #displayName: string;
  readonly #unavailableFailure: StoreFailure;
  readonly #nodes = new Map<string, ClusterNode>();
  /** The owner of each bin. */
  readonly #owners: (ClusterNode | null)[];
  /** For each bin, the time until which its slot counts as migrating. */
  readonly #migratingUntil: Float64Array;
  readonly #healthListeners: ((isHealthy: boolean) => void)[] = [];
  #wasHealthy = false;
  readonly #viewFilter = new ViewFilter();
  #viewCount = 0;
  #lastError = 'no reply yet';
  #finishStart: (failure: string | null) => void = () => {};
  #delayedPartCount = 0;
  #activeCallCount = 0;
  #onIdle: (() => void) | null = null;
  #closing: Promise<void> | null = null;
  readonly #closingNodes = new Set<Promise<void>>();

  /** Throws a RangeError if an option is out of range. */
  constructor(options: ClusterOptions) {
    this.#options = resolveClusterOptions(options);
    const { seeds, bins, keyPrefix, monotonic, onEvent = () => {} } = this.#options;
    this.bins = new Bins(bins, keyPrefix);
    this.#owners = Array.from({ length: bins }, () => null);
    this.#migratingUntil = new Float64Array(bins).fill(-Infinity);
    this.#pacer = new CallPacer(this.#options.timeoutMs);
    const isReachable = (bin: number): boolean => this.#owners[bin]?.store.isHealthy === true;
    this.#audit = new SequenceAudit({ store: this, keyPrefix, isReachable });
    this.#outcomes = this.#audit.outcomes;
    this.#errors = options.errors ?? new ErrorCounts();
    this.#reporter = new ConnectionReporter({ errors: this.#errors, monotonic, onEvent });
    this.#displayName = `redis cluster ${seeds.map(formatRedisAddress).join(',')}`;
    this.#unavailableFailure = {
      code: 'unavailable',
      text: `${this.#displayName}: the slot owners have not been discovered yet`,
    };
    this.#monitor = new ClusterMonitor({
      seeds,
      peer: this.#options,
      monotonic,
      onView: (view) => this.#applyView(view),
      onError: (error, node) => this.#reportDiscoveryError(error, node),
    });
  }

  /** True while any primary is connected. Counters on disconnected primaries use their failure modes. */
  get isHealthy(): boolean {
    if (this.#closing !== null) return false;
    return this.#owners.some((node) => node?.store.isHealthy === true);
  }

  /** True if any current slot owner is connected and has a closed breaker. */
  get isAnyServing(): boolean {
    return this.#owners.some(
      (node) =>
        node?.store.isHealthy === true &&
        node.breakerStore.getBreakerState('check').kind === 'closed',
    );
  }

  /** Counts the hits that nodes acknowledged and then lost, as in a failover. */
  get lost(): LossCounts {
    return this.#outcomes.acknowledged;
  }

  /** Whether calls are batched per node or per bin, and why. Undefined if no primary is connected. */
  get calls(): ClusterCalls | undefined {
    const owners = this.nodes().filter(
      (node) => node.store.isHealthy && this.#owners.includes(node),
    );
    return mergeClusterCalls(owners.map(({ nodeCalls }) => nodeCalls.calls));
  }

  /** The number of topology reports accepted from nodes. */
  get viewCount(): number {
    return this.#viewCount;
  }

  get pollCount(): number {
    return this.#monitor.pollCount;
  }

  /** Returns the slot owners and the recent targets of ASK redirections. */
  nodes(): readonly ClusterNode[] {
    return [...this.#nodes.values()];
  }

  onHealth(listener: (isHealthy: boolean) => void): void {
    this.#healthListeners.push(listener);
  }

  /** Resolves when every bin has a connected owner. */
  start(): Promise<void> {
    const { startMaxMs } = this.#options;
    const { started, finish } = awaitStart(
      startMaxMs,
      () => `${this.#displayName} was not ready in ${startMaxMs} ms: ${this.#lastError}`,
    );
    this.#finishStart = finish;
    this.#monitor.start();
    return started;
  }

  charge(groups: readonly ChargeGroup[], listener: ChargeListener): void {
    if (this.#closing !== null || this.#viewCount === 0) {
      for (const group of groups) {
        group.failure = group.charges.length === 0 ? null : this.#unavailableFailure;
      }
      listener.onComplete(groups);
      return;
    }
    this.#activeCallCount += 1;
    const now = this.now();
    this.#pacer.recordRequest(now);
    new ClusterCall(this, groups, listener, now).begin(this.#options);
  }

  close(): Promise<void> {
    this.#closing ??= this.#shutDown();
    return this.#closing;
  }

  async #shutDown(): Promise<void> {
    this.#finishStart(`${this.#displayName}: closed before it was ready`);
    this.#monitor.close();
    this.#audit.stop();
    if (this.#activeCallCount > 0) {
      await new Promise<void>((resolve) => {
        this.#onIdle = resolve;
      });
    }
    await Promise.all([
      ...this.nodes().map(({ breakerStore }) => breakerStore.close()),
      ...this.#closingNodes,
    ]);
    this.#outcomes.close();
  }

  now(): MonotonicMs {
    return this.#options.monotonic();
  }

  getOwner(bin: number): ClusterNode | null {
    return this.#owners[bin] ?? null;
  }

  getOrCreateNode(address: HostPort): ClusterNode | null {
    const formattedAddress = formatRedisAddress(address);
    const known = this.#nodes.get(formattedAddress);
    if (known !== undefined) return known;
    if (this.#nodes.size >= NODES_MAX || this.#closing !== null) return null;
    const node = this.#createNode(address, formattedAddress);
    this.#nodes.set(formattedAddress, node);
    node.start();
    return node;
  }

  #createNode(address: HostPort, formattedAddress: string): ClusterNode {
    const { seeds: _, bins: __, createBreakerStore, allowsNodeCalls, ...options } = this.#options;
    const nodeCalls = new NodeCalls({
      bins: this.bins,
      keyPrefix: options.keyPrefix,
      isEnabled: allowsNodeCalls,
      evaluate: (script, key, args) => store.evaluate(script, key, args),
    });
    const store: RedisCounterStore = new RedisCounterStore({
      ...options,
      address,
      errors: this.#errors,
      outcomes: this.#outcomes,
      pacer: this.#pacer,
      nodeCalls,
      isClusterNode: true,
      getRoute: (part) =>
        part instanceof ClusterPart ? part.route : this.#findBreakerProbeRoute(formattedAddress),
    });
    const breakerStore = createBreakerStore(store, formattedAddress);
    const node = new ClusterNode({ address, store, breakerStore, nodeCalls, now: this.now() });
    store.onHealth((isHealthy) => {
      if (isHealthy) this.#onConnected(node);
      else {
        nodeCalls.reset();
        this.requestRefresh();
      }
      this.#updateHealth();
    });
    return node;
  }

  #onConnected(node: ClusterNode): void {
    const now = this.now();
    for (const [bin, owner] of this.#owners.entries()) {
      if (owner === node) this.#outcomes.suspectLoss(bin, now);
    }
    this.#probeNodeCalls(node);
  }

  #probeNodeCalls(node: ClusterNode): void {
    node.nodeCalls.probe(this.#owners.findIndex((owner) => owner !== null && owner !== node));
  }

  /** Returns true if the owner has changed. Call `#updateNodeCalls` afterward. */
  #changeOwner(bin: number, node: ClusterNode | null): boolean {
    if (this.#owners[bin] === node) return false;
    this.#owners[bin] = node;
    this.#outcomes.suspectLoss(bin, this.now());
    return true;
  }

  #updateNodeCalls(): void {
    const binsByNode = new Map(this.nodes().map((node) => [node, [] as number[]]));
    for (const [bin, node] of this.#owners.entries())
      if (node !== null) binsByNode.get(node)?.push(bin);
    this.#pacer.setServers(binsByNode.size);
    for (const [node, bins] of binsByNode) {
      node.nodeCalls.assign(bins);
      if (node.store.isHealthy) this.#probeNodeCalls(node);
    }
  }

  /** Returns a route for breaker probes: a bin that the node owns, or bin 0 if it owns none. */
  #findBreakerProbeRoute(address: string): CallRoute {
    const bin = this.#owners.findIndex((node) => node?.address === address);
    return this.bins.routes[Math.max(0, bin)] as CallRoute;
  }

  setOwner(bin: number, address: HostPort): void {
    const slot = this.bins.slots[bin];
    const node = this.getOrCreateNode(address);
    let hasChanged = false;
    for (const [other, otherSlot] of this.bins.slots.entries()) {
      if (otherSlot === slot && this.#changeOwner(other, node)) hasChanged = true;
    }
    if (hasChanged) this.#updateNodeCalls();
    this.requestRefresh();
  }

  recordRedirection(bin: number, kind: Redirection['kind']): void {
    this.redirections[kind] += 1;
    this.#migratingUntil[bin] = kind === 'moved' ? -Infinity : this.now() + MIGRATION_MS;
  }

  isMigrating(bin: number, now: MonotonicMs): boolean {
    return now < (this.#migratingUntil[bin] as number);
  }

  requestRefresh(): void {
    this.#monitor.requestRefresh();
  }

  delay(parts: number, resume: () => void): boolean {
    if (this.#delayedPartCount + parts > this.#options.groupsQueuedMax) return false;
    this.#delayedPartCount += parts;
    setTimeout(() => {
      this.#delayedPartCount -= parts;
      resume();
    }, RETRY_DELAY_MS);
    return true;
  }

  refund(refunds: readonly Rollback<ClusterPart>[], startedAt: MonotonicMs): void {
    this.rollbacks.send(refunds, { startedAt, now: this.now() }, () => this);
  }

  onCallEnded(): void {
    this.#activeCallCount -= 1;
    if (this.#activeCallCount === 0) this.#onIdle?.();
  }

  /** Applies the view. Returns false if it is older than the current one. */
  #applyView(view: ClusterView): boolean {
    const now = this.now();
    if (!this.#viewFilter.accept(view, now)) return false;
    this.#viewCount += 1;
    const owners = mapSlotOwners(view);
    for (const [bin, slot] of this.bins.slots.entries()) {
      const owner = owners[slot];
      this.#changeOwner(bin, owner === undefined ? null : this.getOrCreateNode(owner));
    }
    this.#closeUnusedNodes(now);
    this.#updateNodeCalls();
    if (this.#owners.some((node) => node?.store.isHealthy !== true)) this.requestRefresh();
    this.#updateHealth();
    return true;
  }

  #closeUnusedNodes(now: MonotonicMs): void {
    const owners = new Set(this.#owners);
    for (const [address, node] of this.#nodes) {
      if (owners.has(node) || node.isRecentAskTarget(now)) continue;
      this.#nodes.delete(address);
      const closed: Promise<void> = node.breakerStore
        .close()
        .finally(() => this.#closingNodes.delete(closed));
      this.#closingNodes.add(closed);
    }
  }

  #updateHealth(): void {
    if (this.#owners.every((node) => node?.store.isHealthy === true)) this.#finishStart(null);
    const { isHealthy } = this;
    if (isHealthy === this.#wasHealthy) return;
    this.#wasHealthy = isHealthy;
    for (const listener of this.#healthListeners) listener(isHealthy);
  }

  #reportDiscoveryError(error: Error, node: string): void {
    this.#lastError = `${node}: ${this.#reporter.reportError(error, { node, command: 'connect' })}`;
  }
}

function mapSlotOwners({ ranges }: ClusterView): (HostPort | undefined)[] {
  const owners = Array.from<HostPort | undefined>({ length: SLOTS });
  for (const { first, last, primary } of ranges) owners.fill(primary, first, last + 1);
  return owners;
}
