/**
 * Sends a batch through a cluster: splits its groups into parts by bin (a set of counters with the same hash tag), and
 * sends each part to its node. A redirected part was not applied, so it follows the redirection until its deadline. Any
 * other failure is final, because the part may have been applied.
 *
 * A node call carries many bins (node-calls.ts), and skips the parts whose slot has moved. Each skipped part is resent
 * in a single-bin call, which the node can redirect.
 *
 * While a hash slot migrates, both nodes reject multi-key calls with TRYAGAIN. The part is then split by counter,
 * because one of the two nodes always accepts a single key. These single-key calls omit the key in which Redis records
 * applied calls. If their charges depend on each other, as in an all-or-nothing group, merge-parts.ts combines the
 * results. A request ID needs a second key, so a part with an ID first waits for the migration to end. Halfway to its
 * deadline, it drops the ID and is split too.
 */

import type { CallTimeout } from '../../../core/call-timeout.ts';
import { NO_WINDOW } from '../../../core/rules/window.ts';
import type { MonotonicMs } from '../../../core/time.ts';
import {
  type Charge,
  type ChargeGroup,
  type ChargeListener,
  ChargePolicy,
  type StoreFailure,
} from '../../../limiter/counter-store.ts';
import { isDependent } from '../../groups.ts';
import { mergeBatch } from '../../split/merge-parts.ts';
import { type ParentGroup, partitionByShard } from '../../split/part-group.ts';
import type { Rollback } from '../../split/rollback.ts';
import type { CallRoute } from '../call-route.ts';
import { ANCHOR_MOVED_FAILURE } from '../charge-call.ts';
import { computeGroupDeadline, RESPONSE_MARGIN_MS } from '../group-deadline.ts';
import { isSlotRefusal } from '../redis-errors.ts';
import type { HostPort } from '../redis-options.ts';
import type { Bins } from './bins.ts';
import type { ClusterNode } from './cluster-node.ts';
import { ClusterPart, groupByCounter } from './cluster-part.ts';
import { parseRedirection, type Redirection } from './cluster-view.ts';
import type { BinQuery } from './sequence-audit.ts';

/** More redirections than this mean that the nodes disagree about the slot's owner. */
export const REDIRECTIONS_MAX = 3;
/**
 * A group with up to this many independent charges gets one part per charge. A larger group gets one per bin, because
 * each part counts against the queue limit of its node.
 */
const SPLIT_CHARGES_MAX = 64;

const NO_OWNER: StoreFailure = {
  code: 'unavailable',
  text: "redis cluster: no node is known to serve the counter's hash slot",
};
const TOO_MANY_REDIRECTIONS: StoreFailure = {
  code: 'unavailable',
  text: `redis cluster: redirected more than ${REDIRECTIONS_MAX} times`,
};
const DEADLINE_EXCEEDED: StoreFailure = {
  code: 'timeout',
  text: 'redis cluster: timed out waiting for a node',
};
const QUEUE_FULL: StoreFailure = {
  code: 'overloaded',
  text: 'redis cluster: too many requests are waiting for a node',
};

export interface ClusterRouter {
  readonly bins: Bins;
  now(): MonotonicMs;
  getOwner(bin: number): ClusterNode | null;
  /** Returns null if the node is new and the node limit has been reached. */
  getOrCreateNode(address: HostPort): ClusterNode | null;
  /** Records the node as the new owner of the bin's slot. */
  setOwner(bin: number, address: HostPort): void;
  recordRedirection(bin: number, kind: Redirection['kind']): void;
  /** Returns true if a recent redirection showed that the bin's slot is migrating. */
  isMigrating(bin: number, now: MonotonicMs): boolean;
  /** Reports that the current view of the cluster may be stale. */
  requestRefresh(): void;
  /** Calls `resume` after a short delay. Returns false if too many parts are already waiting. */
  delay(parts: number, resume: () => void): boolean;
  refund(refunds: readonly Rollback<ClusterPart>[], startedAt: MonotonicMs): void;
  onCallEnded(): void;
}

export class ClusterCall {
  readonly #cluster: ClusterRouter;
  readonly #groups: readonly ChargeGroup[];
  readonly #listener: ChargeListener;
  readonly #startedAt: MonotonicMs;
  /** The parts of all groups, in order. */
  readonly #parts: ClusterPart[] = [];
  #pendingCount = 0;
  /**
   * True if a group was split by bin. Its parts must be merged even if none fails: one over-limit part can reject the
   * whole group.
   */
  #needsMerge = false;

  constructor(
    cluster: ClusterRouter,
    groups: readonly ChargeGroup[],
    listener: ChargeListener,
    startedAt: MonotonicMs,
  ) {
    this.#cluster = cluster;
    this.#groups = groups;
    this.#listener = listener;
    this.#startedAt = startedAt;
  }

  begin(timeout: CallTimeout): void {
    const groups = this.#groups;
    for (let index = 0; index < groups.length; index += 1) {
      this.#split(groups[index] as ChargeGroup, index, timeout);
    }
    this.#pendingCount = this.#parts.length;
    if (this.#pendingCount === 0) this.#finish();
    else this.#send(this.#parts);
  }

  #split(group: ChargeGroup | BinQuery, index: number, timeout: CallTimeout): void {
    const { bins } = this.#cluster;
    const { policy, requestId, isBackground, charges } = group;
    const deadlineMs = computeGroupDeadline(group, this.#startedAt, timeout) + RESPONSE_MARGIN_MS;
    const parent: ParentGroup = { policy, requestId, deadlineMs, isBackground };
    if ('bin' in group) {
      this.#addPart(index, charges, group.bin, parent).canJoinNodeCall = false;
    } else if (canSplitByCharge(group)) {
      group.failure = null;
      for (const charge of charges) this.#addPart(index, [charge], bins.getBin(charge), parent);
    } else {
      this.#needsMerge = true;
      for (const [bin, binCharges] of partitionByShard(group, bins.getBin))
        this.#addPart(index, binCharges, bin, parent);
    }
  }

  #addPart(
    index: number,
    charges: readonly Charge[],
    bin: number,
    parent: ParentGroup,
  ): ClusterPart {
    const cluster = this.#cluster;
    const part = new ClusterPart(index, charges, cluster.bins.routes[bin] as CallRoute, parent);
    // A node call skips each key whose slot has moved, so a part with several keys could end up half applied.
    const hasOneKey = charges.length === 1 && parent.requestId === '';
    part.canJoinNodeCall = hasOneKey && !cluster.isMigrating(bin, this.#startedAt);
    this.#parts.push(part);
    return part;
  }

  #send(parts: readonly ClusterPart[]): void {
    const now = this.#cluster.now();
    const byNode = new Map<ClusterNode, ClusterPart[]>();
    const connecting: ClusterPart[] = [];
    const ended: ClusterPart[] = [];
    for (const part of parts) {
      const node = part.target ?? this.#cluster.getOwner(part.shard);
      if (node === null) ended.push(fail(part, NO_OWNER));
      else if (node.isConnecting(now)) connecting.push(part);
      else {
        const nodeParts = byNode.get(node);
        if (nodeParts === undefined) byNode.set(node, [part]);
        else nodeParts.push(part);
      }
    }
    if (ended.length > 0) this.#cluster.requestRefresh();
    this.#retryLater(connecting, ended);
    for (const [node, nodeParts] of byNode) {
      node.breakerStore.charge(nodeParts, { onComplete: () => this.#onNodeReply(node, nodeParts) });
    }
    this.#endParts(ended.length);
  }

  /** Retries the parts after a short delay. Those that cannot wait are failed and added to `ended`. */
  #retryLater(parts: readonly ClusterPart[], ended: ClusterPart[]): void {
    if (parts.length === 0) return;
    const now = this.#cluster.now();
    const retryable = parts.filter(({ deadlineMs }) => now < deadlineMs - RESPONSE_MARGIN_MS);
    for (const part of parts)
      if (!retryable.includes(part)) ended.push(fail(part, DEADLINE_EXCEEDED));
    if (retryable.length === 0) return;
    if (this.#cluster.delay(retryable.length, () => this.#send(retryable))) return;
    for (const part of retryable) ended.push(fail(part, QUEUE_FULL));
  }

  #onNodeReply(node: ClusterNode, parts: readonly ClusterPart[]): void {
    if (parts.every(isServed)) {
      this.#endParts(parts.length);
      return;
    }
    const retryNow: ClusterPart[] = [];
    const retryLater: ClusterPart[] = [];
    const ended: ClusterPart[] = [];
    for (const part of parts) {
      const { failure } = part;
      const wasSkipped = part.canJoinNodeCall && failure !== null && isSkippedByNodeCall(failure);
      const redirection = failure === null ? null : parseRedirection(failure, node.host);
      part.canJoinNodeCall = false;
      if (wasSkipped) retryNow.push(part);
      else if (redirection !== null)
        this.#redirect(part, redirection, { retryNow, retryLater, ended });
      else {
        if (failure !== null && failure.code !== 'refused') this.#cluster.requestRefresh();
        ended.push(part);
      }
    }
    this.#retryLater(retryLater, ended);
    if (retryNow.length > 0) this.#send(retryNow);
    this.#endParts(ended.length);
  }

  #redirect(
    part: ClusterPart,
    redirection: Redirection,
    { retryNow, retryLater, ended }: PartsByAction,
  ): void {
    this.#cluster.recordRedirection(part.shard, redirection.kind);
    part.target = null;
    if (redirection.kind === 'try-again') {
      part.redirections = 0;
      part.route = this.#selectRoute(part, false);
      if (this.#mayWait(part)) retryLater.push(part);
      else retryNow.push(...this.#splitByCounter(part));
      return;
    }
    part.redirections += 1;
    if (part.redirections > REDIRECTIONS_MAX) {
      this.#cluster.requestRefresh();
      ended.push(fail(part, TOO_MANY_REDIRECTIONS));
      return;
    }
    if (redirection.kind === 'moved') this.#cluster.setOwner(part.shard, redirection.address);
    else {
      part.target = this.#cluster.getOrCreateNode(redirection.address);
      part.target?.recordAsk(this.#cluster.now());
    }
    part.route = this.#selectRoute(part, redirection.kind === 'ask');
    retryNow.push(part);
  }

  /** A part with a request ID waits until halfway to its deadline. A rollback waits until its deadline. */
  #mayWait({ requestId, policy, deadlineMs }: ClusterPart): boolean {
    if (requestId === '') return false;
    if (policy === ChargePolicy.ROLLBACK) return true;
    return this.#cluster.now() < (this.#startedAt + deadlineMs) / 2;
  }

  #selectRoute(part: ClusterPart, isAsking: boolean): ClusterPart['route'] {
    const { bins } = this.#cluster;
    if (part.isSingleCounter) return bins.createSingleCounterRoute(part.shard, isAsking);
    const routes = isAsking ? bins.askingRoutes : bins.routes;
    return routes[part.shard] as ClusterPart['route'];
  }

  /** Replaces the part with one part per counter. */
  #splitByCounter(part: ClusterPart): ClusterPart[] {
    const counterParts = groupByCounter(part.charges).map((charges: readonly Charge[]) => {
      const route = this.#cluster.bins.createSingleCounterRoute(part.shard, false);
      const { policy, deadlineMs, isBackground } = part;
      const parent = { policy, requestId: '', deadlineMs, isBackground };
      return new ClusterPart(part.groupIndex, charges, route, parent);
    });
    this.#parts.splice(this.#parts.indexOf(part), 1, ...counterParts);
    this.#pendingCount += counterParts.length - 1;
    return counterParts;
  }

  #endParts(parts: number): void {
    if (parts === 0) return;
    this.#pendingCount -= parts;
    if (this.#pendingCount === 0) this.#finish();
  }

  #finish(): void {
    if (this.#needsMerge || !this.#parts.every(isServed)) this.#merge();
    this.#cluster.onCallEnded();
    this.#listener.onComplete(this.#groups);
  }

  #merge(): void {
    const partsByGroup = this.#groups.map((): ClusterPart[] => []);
    for (const part of this.#parts) partsByGroup[part.groupIndex]?.push(part);
    const refunds = mergeBatch(this.#groups, partsByGroup);
    if (refunds.length > 0) this.#cluster.refund(refunds, this.#startedAt);
  }
}

interface PartsByAction {
  readonly retryNow: ClusterPart[];
  readonly retryLater: ClusterPart[];
  readonly ended: ClusterPart[];
}

/** Returns true if each charge of the group can be sent, and resent, by itself. */
function canSplitByCharge(group: ChargeGroup): boolean {
  const { requestId, charges } = group;
  if (requestId !== '' || isDependent(group) || charges.length > SPLIT_CHARGES_MAX) return false;
  return charges.every(hasWindow);
}

function hasWindow({ limit }: Charge): boolean {
  return limit.window !== NO_WINDOW;
}

function isServed({ failure }: ClusterPart): boolean {
  return failure === null;
}

/** Returns true if a node call left the counter unchanged because a slot has moved. */
function isSkippedByNodeCall(failure: StoreFailure): boolean {
  if (failure === ANCHOR_MOVED_FAILURE) return true;
  return failure.outcome === undefined && isSlotRefusal(failure.text);
}

function fail(part: ClusterPart, failure: StoreFailure): ClusterPart {
  part.failure = failure;
  return part;
}
