/**
 * A simulated replica: the real holder, leader discovery and a workload. It switches voters after several unanswered
 * requests.
 */
import { Holder } from '../../src/quota/ledger/holder.ts';
import { SpendResult } from '../../src/quota/ledger/spend-result.ts';
import type { SimulationContext } from './context.ts';
import { Timer } from './event-queue.ts';
import type { Machine } from './machine.ts';
import { MEASURED_COUNT, MEASURED_RATE } from './scenario.ts';
import type { Reply } from './voter.ts';

/** Demand levels in hits per second. */
const LEVELS = [0, 0, 0, 0.2, 2, 20, 200] as const;
/** The mean interval between batches, which is shorter while utilization is measured. */
const BATCH_MS = 700;
const MEASURED_BATCH_MS = 80;
/** Calls per batch and resource. Higher demand uses larger calls. */
const CALLS_MAX = 4;
/** On average, one resource's demand changes per this many batches. */
const DEMAND_CHANGE_BATCHES = 20;
/** The measured demand as a multiple of a fair share. */
const DEMAND_FACTOR = 2;
const SENT_MAX = 16;
/** Possible numbers of unanswered requests before switching voters. */
const RETRY_LIMITS = [1, 2, 2, 8, 30] as const;

/** Leaves a gap for the holder's own increments when it resets. */
const INCARNATION_STEP = 1000;

export class Replica {
  readonly machine: Machine;
  readonly #context: SimulationContext;
  readonly #requests: Timer;
  holder: Holder | null = null;
  #incarnation = 0;
  #voter = 0;
  #unanswered = 0;
  #retryLimit: number = RETRY_LIMITS[0];
  /** The true send time by request ID. */
  readonly #sentAt = new Map<number, number>();
  /** The true send time of the latest request with an accepted response. */
  answeredSentAt = -Infinity;
  /** The true time at which the process started. */
  startedAt = 0;
  readonly #levels = new Map<string, number>();
  #workedAt = 0;
  /** Allowed hits of the measured rate. */
  measured = 0;

  constructor(context: SimulationContext, machine: Machine) {
    this.#context = context;
    this.machine = machine;
    this.#requests = new Timer(context.queue, () => machine.run(() => this.#request()));
  }

  start(): void {
    const { workRandom, queue } = this.#context;
    const { machine } = this;
    this.#incarnation += INCARNATION_STEP;
    this.holder = new Holder(this.#context.quotaOptions, machine.name, this.#incarnation);
    this.answeredSentAt = -Infinity;
    this.#sentAt.clear();
    this.#unanswered = 0;
    this.#retryLimit = workRandom.pick(RETRY_LIMITS);
    this.startedAt = queue.now;
    this.#workedAt = queue.now;
    for (const [resource, quota] of this.#context.quotas) {
      if (resource === MEASURED_COUNT || resource === MEASURED_RATE || workRandom.isTrue(0.8)) {
        this.holder.track(resource, quota, machine.moment.at);
        this.#levels.set(resource, workRandom.pick(LEVELS));
      } else this.#levels.delete(resource);
    }
    this.#arm();
    this.#workLater(this.holder);
  }

  stop(): void {
    this.holder = null;
    this.#requests.set(Infinity);
  }

  /** Applies a changed limit. */
  retrack(resource: string): void {
    const { holder } = this;
    if (holder === null || !this.#levels.has(resource)) return;
    holder.track(resource, this.#context.quotas.get(resource)!, this.machine.moment.at);
  }

  leave(): void {
    const { holder } = this;
    if (holder === null) return;
    holder.leave();
    // A holder without a session has nothing to return.
    if (holder.hasLeft) this.#context.hasLeft(this);
    else this.#arm();
  }

  #arm(): void {
    const { holder } = this;
    if (holder !== null) this.#requests.set(this.machine.toTrueTime(holder.nextRequestAt));
  }

  #request(): void {
    const { holder, machine } = this;
    if (holder === null) return;
    const { at, wall } = machine.moment;
    if (at < holder.nextRequestAt) {
      this.#arm();
      return;
    }
    if (this.#unanswered >= this.#retryLimit) this.#switchVoter(null);
    this.#unanswered += 1;
    const request = holder.request(at, wall, 1);
    this.#sentAt.set(request.id, this.#context.queue.now);
    this.#sentAt.delete(request.id - SENT_MAX);
    this.#context.sendRequest(machine, this.#voter, request, (reply) =>
      this.#receive(holder, reply),
    );
    this.#arm();
  }

  /** Switches to the suggested leader, or to the next voter. */
  #switchVoter(to: string | null): void {
    const { voters } = this.#context;
    const suggested = voters.findIndex(({ id }) => id === to);
    this.#voter = suggested >= 0 ? suggested : (this.#voter + 1) % voters.length;
    this.#unanswered = 0;
  }

  #receive(holder: Holder, reply: Reply): void {
    if (this.holder !== holder) return;
    if (reply.kind === 'not-leader') {
      this.#switchVoter(reply.to);
      return;
    }
    this.#unanswered = 0;
    const { at, wall } = this.machine.moment;
    if (holder.receive(reply, at, wall) === 'accepted') {
      this.answeredSentAt = Math.max(this.answeredSentAt, this.#sentAt.get(reply.id) ?? -Infinity);
    }
    this.#context.leaseChecks.checkResponse(this, holder);
    if (holder.hasLeft) this.#context.hasLeft(this);
    else this.#arm();
  }

  #workLater(holder: Holder): void {
    const { queue, workRandom, isMeasured } = this.#context;
    const mean = isMeasured ? MEASURED_BATCH_MS : BATCH_MS;
    queue.after(mean * (0.5 + workRandom.next()), () =>
      this.machine.run(() => {
        if (this.holder !== holder) return;
        this.#work(holder);
        this.#workLater(holder);
      }),
    );
  }

  #work(holder: Holder): void {
    const { queue, workRandom, isMeasured } = this.#context;
    const elapsed = Math.min(queue.now - this.#workedAt, 2 * BATCH_MS) / 1000;
    this.#workedAt = queue.now;
    if (workRandom.isTrue(1 / DEMAND_CHANGE_BATCHES)) {
      const resource = workRandom.pick([...this.#levels.keys()]);
      this.#levels.set(resource, workRandom.pick(LEVELS));
    }
    for (const [resource, level] of this.#levels) {
      const isWanted = isMeasured && (resource === MEASURED_COUNT || resource === MEASURED_RATE);
      if (isWanted) this.#wantAll(holder, resource, elapsed);
      else if (level > 0) this.#wantSome(holder, resource, level * elapsed);
    }
    this.#arm();
  }

  #wantSome(holder: Holder, resource: string, expected: number): void {
    const { workRandom } = this.#context;
    const wholeHits = Math.floor(expected);
    const hits = wholeHits + (workRandom.isTrue(expected - wholeHits) ? 1 : 0);
    if (hits === 0) return;
    const calls = Math.min(hits, CALLS_MAX);
    const hitsPerCall = Math.floor(hits / calls);
    for (let i = 0; i < calls; i += 1) this.#spend(holder, resource, hitsPerCall);
  }

  /** Demands more than a fair share, one hit at a time. */
  #wantAll(holder: Holder, resource: string, elapsed: number): void {
    const { quotas, presentReplicas } = this.#context;
    const { limit, kind } = quotas.get(resource)!;
    const perSecond = kind === 'rate' ? limit : limit / 20;
    const hits = Math.ceil((DEMAND_FACTOR * perSecond * elapsed) / Math.max(1, presentReplicas));
    for (let i = 0; i < hits; i += 1) this.#spend(holder, resource, 1);
  }

  #spend(holder: Holder, resource: string, hits: number): void {
    const { at, wall } = this.machine.moment;
    let result = holder.spend(resource, hits, at, wall);
    if (result === SpendResult.UNKNOWN) {
      // The holder evicted the idle resource.
      holder.track(resource, this.#context.quotas.get(resource)!, at);
      result = holder.spend(resource, hits, at, wall);
    }
    if (result !== SpendResult.SPENT) return;
    if (resource === MEASURED_RATE) this.measured += hits;
    this.#context.leaseChecks.admitted(this, holder, resource, hits);
  }
}
