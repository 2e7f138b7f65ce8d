/**
 * A single-threaded simulation of holders and leaders with drifting clocks, an unreliable network, unnoticed elections,
 * and processes that pause, suspend, crash or leave. Invariants are checked every STEP_MS. The seed determines the
 * whole run.
 */
import type { LeaderMoment } from '../../../../src/core/quota/grantor.ts';
import { Holder } from '../../../../src/core/quota/holder.ts';
import type {
  GrantedLease,
  LeaseRejection,
  LeaseRequest,
} from '../../../../src/core/quota/message.ts';
import { QUOTA_DEFAULTS, type QuotaOptions } from '../../../../src/core/quota/options.ts';
import type { Quota } from '../../../../src/core/quota/quota.ts';
import { SpendResult } from '../../../../src/core/quota/spend-result.ts';
import { Unit } from '../../../../src/core/rules/unit.ts';
import { DriftingClock } from './drifting-clock.ts';
import { ModelChecks, type ObservedHolder } from './model-checks.ts';
import { type Leader, ModelLog, type Voter } from './model-log.ts';
import { Random } from './random.ts';

const STEP_MS = 20;
const HEARTBEAT_MS = 100;
const HOLDERS = 4;
const VOTERS = 3;

export const QUOTAS: ReadonlyMap<string, Quota> = new Map<string, Quota>([
  ['second', { kind: 'count', limit: 400, unit: Unit.SECOND }],
  ['minute', { kind: 'count', limit: 3000, unit: Unit.MINUTE }],
  ['rate', { kind: 'rate', limit: 100, unit: Unit.SECOND, burst: 30 }],
  ['few', { kind: 'rate', limit: 3, unit: Unit.SECOND, burst: 3 }],
]);

export interface ModelOptions {
  readonly seed: number;
}

interface ScheduledEvent {
  readonly at: number;
  readonly deliver: () => void;
}

class ModelHolder implements ObservedHolder {
  readonly node: number;
  readonly clock: DriftingClock;
  holder: Holder;
  incarnation = 1;
  /** The holder is paused until this true time. */
  stalledUntil = 0;
  isAsleep = false;
  cutOffUntil = 0;
  acceptedRequestSentAt = -Infinity;
  /** Maps each request ID to its true send time. */
  readonly sentAt = new Map<number, number>();
  /** A deposed leader that this holder keeps using while it still responds. */
  misledBy: Leader | null = null;
  /** Requested hits per second, by resource. */
  readonly wants = new Map<string, number>();

  constructor(node: number, clock: DriftingClock, options: QuotaOptions) {
    this.node = node;
    this.clock = clock;
    this.holder = new Holder(options, `h${node}`, this.incarnation);
  }
}

export class Model {
  readonly options: QuotaOptions;
  readonly random: Random;
  readonly log: ModelLog;
  readonly checks: ModelChecks;
  readonly holders: ModelHolder[];
  readonly #voters: Voter[];
  #leaders: Leader[] = [];
  #events: ScheduledEvent[] = [];
  #nextElectionAt = 0;
  #isHealed = false;
  now = 0;

  constructor({ seed }: ModelOptions) {
    this.options = QUOTA_DEFAULTS;
    this.random = new Random(seed);
    this.log = new ModelLog(this.options);
    this.checks = new ModelChecks(this.options, QUOTAS, this.log);
    this.#voters = Array.from({ length: VOTERS }, (_, id) => ({
      id,
      clock: this.#createClock(),
      stalledUntil: 0,
    }));
    this.holders = Array.from(
      { length: HOLDERS },
      (_, node) => new ModelHolder(node, this.#createClock(), this.options),
    );
    for (const replica of this.holders) this.#begin(replica);
    this.#elect();
  }

  run(durationMs: number): void {
    for (const end = this.now + durationMs; this.now < end; this.now += STEP_MS) this.#step();
  }

  /** Ends all faults and raises every holder's demand. */
  heal(): void {
    this.#isHealed = true;
    for (const replica of this.holders) {
      for (const resource of QUOTAS.keys()) replica.wants.set(resource, 200);
      replica.cutOffUntil = 0;
      replica.stalledUntil = Math.min(replica.stalledUntil, this.now);
    }
    this.#leaders = this.#leaders.filter((leader) => leader === this.log.leader);
    for (const voter of this.#voters) {
      voter.stalledUntil = Math.min(voter.stalledUntil, this.now);
      voter.clock.wake(this.now);
    }
  }

  #step(): void {
    if (!this.#isHealed) this.#injectFaults();
    this.#deliver();
    this.#lead();
    for (const replica of this.holders) this.#stepHolder(replica);
    this.checks.check(this.holders, this.now, this.log.excess);
  }

  #createClock(): DriftingClock {
    const { drift } = this.options;
    const rate = 1 + this.random.pick([-drift, -drift, 0, drift, drift]);
    return new DriftingClock(rate, this.random.between(0, 1e6), this.random.between(-300, 300));
  }

  #begin(replica: ModelHolder): void {
    for (const [resource, quota] of QUOTAS) {
      replica.holder.track(resource, quota, replica.clock.at(this.now).at);
      replica.wants.set(resource, this.#isHealed ? 200 : this.random.pick([0, 1, 20, 200]));
    }
  }

  #elect(): void {
    const old = this.log.leader;
    if (old) old.believesUntil = this.now + this.random.pick([0, 100, 2000, 15_000]);
    for (const replica of this.holders) replica.misledBy = this.random.isTrue(0.3) ? old : null;
    const kept = this.random.between(0, old?.pending.length ?? 0);
    this.#leaders.push(this.log.elect(this.random.pick(this.#voters), this.now, kept));
    const term = this.random.pick([500, 3000, 12_000, 25_000]);
    this.#nextElectionAt = this.now + term;
  }

  #injectFaults(): void {
    const { random, now } = this;
    if (now >= this.#nextElectionAt) this.#elect();
    for (const replica of this.holders) {
      if (random.isTrue(0.002))
        replica.wants.set(random.pick([...QUOTAS.keys()]), random.pick([0, 1, 20, 200]));
      if (random.isTrue(0.0005)) replica.cutOffUntil = now + random.pick([1000, 5000, 13_000]);
      if (now < replica.stalledUntil) continue;
      const roll = random.next();
      if (roll < 0.0004) replica.stalledUntil = now + random.pick([300, 4000, 12_000]);
      else if (roll < 0.0006) this.#sleep(replica, random.pick([200, 3000, 12_000]));
      else if (roll < 0.0007) replica.clock.setWall(random.pick([-2000, -400, 400, 2000]));
      else if (roll < 0.0008) this.#restart(replica);
      else if (roll < 0.0009) replica.holder.leave();
    }
    for (const voter of this.#voters) {
      if (now < voter.stalledUntil || !random.isTrue(0.0004)) continue;
      voter.stalledUntil = now + random.pick([300, 3000, 9000]);
      if (random.isTrue(0.5)) continue;
      voter.clock.sleep(now);
      this.#schedule(voter.stalledUntil - now, () => voter.clock.wake(this.now));
    }
  }

  #sleep(replica: ModelHolder, forMs: number): void {
    replica.stalledUntil = this.now + forMs;
    replica.isAsleep = true;
    replica.clock.sleep(this.now);
  }

  /** Replaces the holder, as after a process crash. */
  #restart(replica: ModelHolder): void {
    replica.incarnation += 1;
    replica.holder = new Holder(this.options, `h${replica.node}`, replica.incarnation);
    replica.sentAt.clear();
    replica.acceptedRequestSentAt = -Infinity;
    this.#begin(replica);
  }

  #stepHolder(replica: ModelHolder): void {
    if (this.now < replica.stalledUntil) return;
    if (replica.isAsleep) {
      replica.isAsleep = false;
      replica.clock.wake(this.now);
    }
    const { at, wall } = replica.clock.at(this.now);
    // Spend before renewing, because a paused process does not know that it was paused.
    for (const [resource, perSecond] of replica.wants) this.#spend(replica, resource, perSecond);
    if (replica.holder.hasLeft) this.#restart(replica);
    if (at < replica.holder.nextRequestAt) return;
    const request = replica.holder.request(at, wall, 1);
    replica.sentAt.set(request.id, this.now);
    const leader = this.#pickLeader(replica);
    const { holder } = replica;
    this.#send(replica, () => this.#serve(leader, request, replica, holder));
  }

  #spend(replica: ModelHolder, resource: string, perSecond: number): void {
    const expected = (perSecond * STEP_MS) / 1000;
    const floor = Math.floor(expected);
    const count = floor + (this.random.isTrue(expected - floor) ? 1 : 0);
    for (let left = count; left > 0; ) {
      const hits = Math.min(left, this.random.pick([1, 1, 1, 3]));
      left -= hits;
      const { at, wall } = replica.clock.at(this.now);
      const result = replica.holder.spend(resource, hits, at, wall);
      if (result === SpendResult.UNKNOWN) replica.holder.track(resource, QUOTAS.get(resource)!, at);
      if (result !== SpendResult.SPENT) continue;
      this.checks.recordAdmitted(resource, hits, replica, this.now);
      if (this.random.isTrue(0.1)) this.#refund(replica, resource);
    }
  }

  /** Refunds a random amount, possibly more than was spent. */
  #refund(replica: ModelHolder, resource: string): void {
    const { at, wall } = replica.clock.at(this.now);
    const share = replica.holder.findSpendableShare(resource, at, wall);
    if (share === null) return;
    const refunded = share.refund(this.random.pick([1, 2, 9, 50]), at);
    this.checks.recordRefund(resource, refunded, replica, this.now);
  }

  #pickLeader({ misledBy }: ModelHolder): Leader {
    if (misledBy !== null && this.#leaders.includes(misledBy)) return misledBy;
    return this.random.isTrue(0.1) ? this.random.pick(this.#leaders) : this.log.leader!;
  }

  #serve(leader: Leader, request: LeaseRequest, from: ModelHolder, holder: Holder): void {
    if (!this.#leaders.includes(leader)) return;
    if (this.now < leader.voter.stalledUntil) {
      this.#schedule(leader.voter.stalledUntil - this.now, () =>
        this.#serve(leader, request, from, holder),
      );
      return;
    }
    this.#propose(leader, leader.grantor.receive(request, this.#readClocks(leader)));
    this.#schedule(this.random.pick([0, 5, 30]), () => {
      if (this.now < leader.voter.stalledUntil) return;
      const response = leader.grantor.respond(
        request,
        this.#readClocks(leader),
        leader.confirmedAt,
      );
      this.#send(from, () => this.#receive(from, holder, response));
    });
  }

  #receive(replica: ModelHolder, holder: Holder, response: GrantedLease | LeaseRejection): void {
    if (replica.holder !== holder) return;
    if (this.now < replica.stalledUntil) {
      this.#schedule(replica.stalledUntil - this.now + STEP_MS, () =>
        this.#receive(replica, holder, response),
      );
      return;
    }
    const { at, wall } = replica.clock.at(this.now);
    if (holder.receive(response, at, wall) !== 'accepted') return;
    replica.acceptedRequestSentAt = Math.max(
      replica.acceptedRequestSentAt,
      replica.sentAt.get(response.id)!,
    );
  }

  #readClocks({ voter }: Leader): LeaderMoment {
    const moment = voter.clock.at(this.now);
    return { ...moment, time: moment.wall };
  }

  #lead(): void {
    const { now } = this;
    this.#leaders = this.#leaders.filter((leader) => now < leader.believesUntil);
    for (const leader of this.#leaders) {
      if (now < leader.voter.stalledUntil) continue;
      this.#propose(leader, leader.grantor.tick(this.#readClocks(leader)));
      if (leader !== this.log.leader || now % HEARTBEAT_MS !== 0) continue;
      const startedAt = leader.voter.clock.at(now).at;
      // The followers respond now, but the leader receives their responses after a delay.
      this.#schedule(this.#delay(), () => {
        leader.confirmedAt = Math.max(leader.confirmedAt ?? -Infinity, startedAt);
      });
    }
  }

  #propose(leader: Leader, commands: readonly Parameters<Leader['ledger']['apply']>[0][]): void {
    if (leader !== this.log.leader) return;
    for (const command of commands) {
      leader.pending.push(command);
      this.#schedule(this.random.pick([1, 3, 10]), () => this.log.commitNext(leader));
    }
  }

  #delay(): number {
    return this.random.isTrue(0.03) ? this.random.between(100, 4000) : this.random.between(0, 4);
  }

  #send(replica: ModelHolder, deliver: () => void): void {
    if (this.now < replica.cutOffUntil || this.random.isTrue(0.03)) return;
    this.#schedule(this.#delay(), deliver);
    if (this.random.isTrue(0.05))
      this.#schedule(this.#delay() + this.random.between(0, 3000), deliver);
  }

  #schedule(delayMs: number, deliver: () => void): void {
    this.#events.push({ at: this.now + delayMs, deliver });
  }

  /** Runs all due events in time order, including those they schedule. */
  #deliver(): void {
    for (;;) {
      const due = this.#events.filter(({ at }) => at <= this.now).sort((a, b) => a.at - b.at);
      if (due.length === 0) return;
      this.#events = this.#events.filter(({ at }) => at > this.now);
      for (const { deliver } of due) deliver();
    }
  }
}
