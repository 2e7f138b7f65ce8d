/**
 * Replicas with the real leased store, holder, grantor and ledger, and one shared counter store in the role of Redis.
 * Commits and lease responses take random times, and pass through the wire format. A queue of proposals stands in for
 * Raft. Nothing yields to the event loop, so no real timer can fire during a run.
 */
import { PLACES_MAX } from '../../../src/core/rules/leased/bounds.ts';
import type { Quota } from '../../../src/core/rules/leased/quota.ts';
import { isOver } from '../../../src/core/verdict/reading.ts';
import { MemoryCounterStore } from '../../../src/counters/memory/memory-counter-store.ts';
import type { ChargeGroup } from '../../../src/limiter/counter-store.ts';
import type { Command } from '../../../src/quota/ledger/command.ts';
import { Grantor } from '../../../src/quota/ledger/grantor.ts';
import { Ledger } from '../../../src/quota/ledger/ledger.ts';
import { decodeLedger, encodeLedger } from '../../../src/quota/ledger/ledger-codec.ts';
import type { LeaseRequest } from '../../../src/quota/ledger/message.ts';
import { QUOTA_DEFAULTS } from '../../../src/quota/ledger/options.ts';
import {
  decodeLeaseReply,
  decodeLeaseRequest,
  encodeLeaseReply,
  encodeLeaseRequest,
} from '../../../src/quota/peers/messages/lease-messages.ts';
import { group, type TestCharge } from '../../contract/charges.ts';
import { Random } from '../../quota/ledger/support/random.ts';
import { TenantReplica } from './tenant-replica.ts';

/** Time 0 is three minutes before the end of an hour, in the middle of a day. */
const EPOCH = Date.UTC(2030, 0, 1, 11, 57);
const STEP_MS = 50;
const TICK_MS = 200;
/** Enough microtask turns for a query to reach the leader and return. */
const TURNS_PER_STEP = 8;
const SETTLE_MS_MAX = 30_000;

export interface TenantFleetOptions {
  readonly seed?: number;
  readonly replicas?: number;
  /** With Infinity, every replica chooses the owners by itself, as in 0.11.0. */
  readonly placesMax?: number;
  readonly named?: ReadonlyMap<string, Quota>;
}

export class TenantFleet {
  now = 0;
  readonly random: Random;
  readonly redis = new MemoryCounterStore({ now: () => this.moment.wall });
  readonly replicas: TenantReplica[] = [];
  ledger = new Ledger();
  /** Applies to replicas that start later. */
  placesMax: number;
  named: ReadonlyMap<string, Quota>;
  /** The probability that a proposal or lease response is lost. */
  loss = 0;
  #leaderIndex = 0;
  #grantor!: Grantor;
  #term = 0;
  #starts = 0;
  #pendingCount = 0;
  readonly #allowed = new Map<string, number>();
  #proposals: { at: number; commands: readonly Command[]; onApplied: () => void }[] = [];
  #deliveries: { at: number; deliver: () => void }[] = [];

  constructor({
    seed = 1,
    replicas = 3,
    placesMax = PLACES_MAX,
    named = new Map(),
  }: TenantFleetOptions = {}) {
    this.random = new Random(seed);
    this.placesMax = placesMax;
    this.named = named;
    for (let index = 0; index < replicas; index++) this.#start(index);
    this.elect(0);
  }

  get moment() {
    return { at: this.now, wall: EPOCH + this.now, time: EPOCH + this.now };
  }

  get leader(): TenantReplica {
    return this.replicas[this.#leaderIndex]!;
  }

  /** The new leader starts from a snapshot, and from some of the proposals that were still pending. */
  elect(index: number): void {
    const kept = this.#proposals.slice(0, this.random.between(0, this.#proposals.length));
    for (const { commands } of kept) this.#apply(commands);
    this.#proposals = [];
    this.ledger = decodeLedger(encodeLedger(this.ledger));
    this.#leaderIndex = index;
    this.#grantor = new Grantor(this.leader.options, this.ledger, {
      term: ++this.#term,
      electedAt: this.now,
      since: this.moment,
      ownInstance: this.leader.name,
      getNamedQuotas: () => this.named,
    });
  }

  /** Restarts the replicas gracefully, one at a time. */
  async restart(indexes = [...this.replicas.keys()]): Promise<void> {
    for (const index of indexes) {
      const { holder, store } = this.replicas[index]!;
      await this.advance(1000);
      holder.leave();
      await this.#advanceUntil(() => holder.hasLeft);
      void store.close();
      this.#start(index);
      if (index === this.#leaderIndex) this.elect((index + 1) % this.replicas.length);
    }
    await this.advance(1000);
  }

  send(request: TestCharge | ChargeGroup, replica = this.random.pick(this.replicas)): ChargeGroup {
    const sent = 'charges' in request ? request : group(request);
    const onComplete = (): void => {
      this.#pendingCount -= 1;
      if (sent.charges.some(isOver)) return;
      for (const { key } of sent.charges) {
        this.#allowed.set(key, this.countAllowed(key) + 1);
      }
    };
    this.#pendingCount += 1;
    replica.store.charge([sent], { onComplete });
    return sent;
  }

  /** Sends every request to every replica, until a whole round is rejected. */
  async exhaust(requests: readonly TestCharge[]): Promise<void> {
    for (let remaining = requests; remaining.length > 0;) {
      const before = new Map(this.#allowed);
      for (const replica of this.replicas)
        for (const request of remaining) this.send(request, replica);
      await this.settle();
      await this.advance(500);
      remaining = remaining.filter(({ key }) => this.#allowed.get(key) !== before.get(key));
    }
  }

  /** The total over all windows. */
  countAllowed(key: string): number {
    return this.#allowed.get(key) ?? 0;
  }

  countInRedis(request: TestCharge): number {
    const read = group({ ...request, hits: 0 });
    this.redis.charge([read], { onComplete: () => {} });
    return read.charges[0]!.after;
  }

  /** Runs until every request is decided. */
  settle(): Promise<void> {
    return this.#advanceUntil(() => this.#pendingCount === 0);
  }

  async advance(ms: number, onStep?: () => void): Promise<void> {
    for (const end = this.now + ms; this.now < end; this.now += STEP_MS) {
      onStep?.();
      if (this.now % TICK_MS === 0) this.#propose(this.#grantor.tick(this.moment), () => {});
      for (const replica of this.replicas) {
        const { holder } = replica;
        if (this.now < holder.nextRequestAt) continue;
        const request = holder.request(this.now, this.moment.wall, 1);
        this.#serve(replica, decodeLeaseRequest(encodeLeaseRequest(request, '')));
      }
      this.#runDue();
      for (let turn = 0; turn < TURNS_PER_STEP && this.#pendingCount > 0; turn++)
        await Promise.resolve();
    }
  }

  close(): void {
    for (const { store } of this.replicas) void store.close();
  }

  async #advanceUntil(isDone: () => boolean): Promise<void> {
    for (const end = this.now + SETTLE_MS_MAX; !isDone(); await this.advance(STEP_MS))
      if (this.now > end) throw new Error(`the fleet did not settle in ${SETTLE_MS_MAX} ms`);
  }

  #start(index: number): void {
    const options = { ...QUOTA_DEFAULTS, placesMax: this.placesMax };
    this.replicas[index] = new TenantReplica(this, `replica-${++this.#starts}`, options);
  }

  #runDue(): void {
    while ((this.#proposals[0]?.at ?? Infinity) <= this.now) {
      const { commands, onApplied } = this.#proposals.shift()!;
      this.#apply(commands);
      onApplied();
    }
    const due = this.#deliveries.filter(({ at }) => at <= this.now);
    this.#deliveries = this.#deliveries.filter(({ at }) => at > this.now);
    for (const { deliver } of due) deliver();
  }

  #serve(replica: TenantReplica, request: LeaseRequest): void {
    const commands = this.#grantor.receive(request, this.moment);
    this.#propose(commands, () => {
      if (commands[0]?.kind === 'open-session') this.#serve(replica, request);
      else this.#respond(replica, request);
    });
  }

  #respond(replica: TenantReplica, request: LeaseRequest): void {
    const response = this.#grantor.respond(request, this.moment, Infinity);
    const decoded = decodeLeaseReply(encodeLeaseReply(response, 0)) as typeof response;
    if (this.random.isTrue(this.loss)) return;
    this.#deliveries.push({ at: this.#pickTime(), deliver: () => replica.receive(decoded) });
  }

  #propose(commands: readonly Command[], onApplied: () => void): void {
    if (commands.length === 0 || this.random.isTrue(this.loss)) onApplied();
    else this.#proposals.push({ at: this.#pickTime(), commands, onApplied });
  }

  #apply(commands: readonly Command[]): void {
    for (const command of commands) this.ledger.apply(command, this.#term);
  }

  #pickTime(): number {
    return this.now + this.random.pick([0, 0, STEP_MS, 2 * STEP_MS]);
  }
}
