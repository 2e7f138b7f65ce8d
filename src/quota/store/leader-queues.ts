/**
 * Holds the charges that wait for the quota leader: one LeaderQueue per resource (leased counter), with a cap on the
 * total number of waiting charges.
 */
import type { Quota } from '../../core/rules/leased/quota.ts';
import type { MonotonicMs } from '../../core/time.ts';
import { SpendResult } from '../ledger/spend-result.ts';
import { LeaderQueue, type LeaderQueueDependencies, type WaitingCharge } from './leader-queue.ts';

/** About 20 ms of traffic at 200,000 requests/s. */
const WAITING_MAX = 4096;
/**
 * Idle queues are removed only when at least this many queues exist. A queue becomes idle within 10 s of its last use.
 */
const SWEEP_THRESHOLD_MIN = 64;

export class LeaderQueues {
  readonly #deps: LeaderQueueDependencies;
  readonly #queues = new Map<string, LeaderQueue>();
  #waitingCount = 0;
  #sweepThreshold = SWEEP_THRESHOLD_MIN;
  #isShutDown = false;

  constructor(deps: LeaderQueueDependencies) {
    this.#deps = deps;
    deps.shares.onResponse(() => {
      for (const queue of this.#queues.values()) queue.onLeaseResponse();
    });
  }

  get waitingCount(): number {
    return this.#waitingCount;
  }

  /** Completes immediately if the result is cached or the charge cannot wait. */
  submit(resource: string, quota: Quota, waiter: WaitingCharge): void {
    const now = this.#deps.monotonic();
    const queue = this.#queues.get(resource) ?? this.#createQueue(resource, quota, now);
    const cached = queue.decideFromCache(waiter, now);
    if (cached !== null) {
      waiter.complete(cached);
      return;
    }
    if (this.#waitingCount >= WAITING_MAX || this.#isShutDown || waiter.giveUpAt <= now) {
      waiter.complete(SpendResult.EXPIRED);
      return;
    }
    this.#waitingCount += 1;
    const complete = (result: SpendResult): void => {
      this.#waitingCount -= 1;
      waiter.complete(result);
    };
    const retry = (): SpendResult => {
      const result = waiter.retry();
      if (result === SpendResult.SPENT) this.#waitingCount -= 1;
      return result;
    };
    queue.add({ ...waiter, retry, complete }, quota);
  }

  /** Whether an earlier rejection by the leader still applies to this many hits. */
  isKnownOver(resource: string, hits: number, limit: number): boolean {
    const queue = this.#queues.get(resource);
    return queue?.isKnownOver(hits, limit, this.#deps.monotonic()) === true;
  }

  /** Completes all waiting and future charges without querying the leader. */
  close(): void {
    this.#isShutDown = true;
    for (const queue of this.#queues.values()) queue.close();
  }

  #createQueue(resource: string, quota: Quota, now: MonotonicMs): LeaderQueue {
    if (this.#queues.size >= this.#sweepThreshold) this.#sweep(now);
    const queue = new LeaderQueue(resource, quota, this.#deps);
    this.#queues.set(resource, queue);
    return queue;
  }

  #sweep(now: MonotonicMs): void {
    for (const [resource, queue] of this.#queues) {
      if (queue.prune(now)) this.#queues.delete(resource);
    }
    this.#sweepThreshold = Math.max(SWEEP_THRESHOLD_MIN, 2 * this.#queues.size);
  }
}
