/** Starts and stops replicas, lets them find each other through Redis, and routes calls as their health checks allow. */
import { vi } from 'vitest';
import type { Membership } from '../../../../src/core/siblings-route.ts';
import {
  advanceCutOff,
  type CutOffState,
  HEARTBEAT_GRACE_MS,
  isWitness,
  UNWITNESSED,
} from '../../../../src/counters/siblings/cut-off.ts';
import { advanceMembership, mustAwaitFleet } from '../../../../src/counters/siblings/joining.ts';
import type { Charge } from '../../../../src/limiter/counter-store.ts';
import { Replica, type ReplicaOptions } from './replica.ts';

const HEARTBEAT_MS = 1000;
/** A replica that has left the list stays a sibling for this long. */
const LISTED_MS = 5000;
const DRAIN_TIMEOUT_MS = 20_000;
const HANDOVER_MS = DRAIN_TIMEOUT_MS / 4;
const STEP_MS = 100;

interface Member {
  readonly replica: Replica;
  membership: Membership;
  cutOff: CutOffState;
  /** The latest heartbeat and the latest test write that Redis accepted. */
  seenAt: number;
  writtenAt: number | null;
  stopsAt: number;
}

export class Fleet {
  /** Whether a replica has stopped with pending writes, and without a sibling to take them. */
  hasLoneStop = false;
  /** The writes that were lost because their replica stopped before it learned that Redis had not applied them. */
  readonly strandedWrites: Charge[] = [];
  readonly #options: ReplicaOptions;
  #members: Member[] = [];
  readonly #departed: Member[] = [];

  constructor(options: ReplicaOptions) {
    this.#options = options;
  }

  get replicas(): Replica[] {
    return this.#members.map(({ replica }) => replica);
  }

  get ready(): Replica[] {
    return this.replicas.filter(({ state }) => state === 'ready');
  }

  /** Envoy calls the ready replicas that pass their gRPC health check, or all ready ones if none does. */
  listRoutes(): Replica[] {
    const healthy = this.#members
      .filter(({ replica, cutOff }) => replica.state === 'ready' && cutOff.kind !== 'cut-off')
      .map(({ replica }) => replica);
    return healthy.length > 0 ? healthy : this.ready;
  }

  start(): void {
    const replica = new Replica(this.#options);
    const member: Member = {
      replica,
      membership: 'unlisted',
      cutOff: UNWITNESSED,
      seenAt: 0,
      writtenAt: null,
      stopsAt: Infinity,
    };
    this.#members.push(member);
    const beat = (): void => {
      if (replica.state === 'draining' || replica.state === 'stopped') return;
      const isListed = this.#mayWrite(member);
      if (isListed) this.#renewEntry(member);
      else if (isOverdue(member)) this.#askForWitnesses(member);
      member.membership = advanceMembership(member.membership, isListed ? 'succeeded' : 'failed');
      if (!mustAwaitFleet(member.membership, this.ready.length > 0)) replica.state = 'ready';
      setTimeout(beat, HEARTBEAT_MS);
    };
    beat();
  }

  drain(replica: Replica): void {
    replica.state = 'draining';
    this.#members.find((member) => member.replica === replica)!.stopsAt =
      Date.now() + DRAIN_TIMEOUT_MS;
  }

  async run(ms: number): Promise<void> {
    for (let elapsedMs = 0; elapsedMs < ms; elapsedMs += STEP_MS) {
      vi.advanceTimersByTime(STEP_MS);
      for (const member of this.#members)
        if (member.replica.state === 'draining') await this.#continueDrain(member);
    }
  }

  async #continueDrain(member: Member): Promise<void> {
    const { replica, stopsAt } = member;
    replica.guard.replay.schedule();
    if (Date.now() >= stopsAt - HANDOVER_MS) await replica.handOver();
    if (!replica.isFlushed && Date.now() < stopsAt) return;
    if (!replica.isFlushed && !replica.hasSibling) this.hasLoneStop = true;
    this.strandedWrites.push(...replica.link.listUnappliedInDoubt());
    replica.stop();
    this.#members = this.#members.filter((other) => other !== member);
    this.#departed.push(member);
  }

  #mayWrite({ replica }: Member): boolean {
    return !replica.link.isCutOff && this.#options.redis.state === 'up';
  }

  /** As in CutOffMonitor, each question starts the test write that answers the next one. */
  #askForWitnesses(member: Member): void {
    const siblings = member.replica.siblings ?? new Set();
    const startedAt = Date.now();
    let witnesses = 0;
    for (const other of this.#members) {
      if (other.replica.state !== 'ready' || !siblings.has(other.replica)) continue;
      const evidence = { isHeartbeatOverdue: isOverdue(other), writtenAt: other.writtenAt };
      if (isWitness(evidence, startedAt)) witnesses += 1;
      other.writtenAt = this.#mayWrite(other) ? startedAt : null;
    }
    const round = { startedAt, replicas: siblings.size + 1, witnesses };
    member.cutOff = advanceCutOff(member.cutOff, round);
  }

  #renewEntry(member: Member): void {
    const { replica } = member;
    member.seenAt = Date.now();
    member.cutOff = UNWITNESSED;
    const isListed = (other: Member): boolean =>
      other !== member &&
      (Date.now() - other.seenAt < LISTED_MS ||
        (other.stopsAt === Infinity && replica.siblings?.has(other.replica) === true));
    const listed = [...this.#members, ...this.#departed].filter(isListed);
    replica.updateSiblings(listed.map((other) => other.replica));
  }
}

function isOverdue({ seenAt }: Member): boolean {
  return Date.now() - seenAt >= HEARTBEAT_MS + HEARTBEAT_GRACE_MS;
}
