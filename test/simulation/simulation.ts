/**
 * One run: machines, voters, replicas, faults and checks on one event queue. The seed determines everything, so nothing
 * here may use a real clock or unseeded randomness.
 */

import type { Quota } from '../../src/core/rules/leased/quota.ts';
import type { LeaseRequest } from '../../src/quota/ledger/message.ts';
import { QUOTA_DEFAULTS, type QuotaOptions } from '../../src/quota/ledger/options.ts';
import type { PeerReport } from '../../src/quota/raft/cluster-bootstrap.ts';
import type { NodeId } from '../../src/quota/raft/log-entry.ts';
import type { Message } from '../../src/quota/raft/message.ts';
import type { RaftLimits, RaftOptions } from '../../src/quota/raft/options.ts';
import type { Random } from '../quota/ledger/support/random.ts';
import { IntervalOracle } from './checks/interval-oracle.ts';
import { LeaseChecks } from './checks/lease-checks.ts';
import { LedgerChecks } from './checks/ledger-checks.ts';
import { LivenessChecks } from './checks/liveness-checks.ts';
import { RaftChecks } from './checks/raft-checks.ts';
import type { SimulationContext } from './context.ts';
import { EventHash } from './event-hash.ts';
import { EventQueue } from './event-queue.ts';
import { CALM_MS, createSchedule, EPOCH_MS, type Fault } from './fault-schedule.ts';
import { injectFault } from './faults.ts';
import type { FirstElection } from './first-election.ts';
import { Machine } from './machine.ts';
import { Network } from './network.ts';
import type { OldTerms } from './old-terms.ts';
import { Replica } from './replica.ts';
import {
  createRandom,
  createScenario,
  ELECTION_MS,
  HOUR_MS,
  limitShares,
  type Scenario,
  type SimulationOptions,
} from './scenario.ts';
import { type Reply, Voter } from './voter.ts';
import { Wipes } from './wipes.ts';
import { returnOwnVolume } from './wrong-volumes.ts';

/** The time to notice a failed voter, and the downtime of its restart. */
const FAILED_MS = 4000;
const RESTART_MS = 1500;
/** The maximum time before a replica that left rejoins. */
const REJOIN_MS_MAX = 60_000;

export class Simulation implements SimulationContext {
  readonly scenario: Scenario;
  readonly faults: readonly Fault[];
  readonly queue = new EventQueue();
  readonly hash = new EventHash();
  readonly quotaOptions: QuotaOptions;
  readonly quotas: Map<string, Quota>;
  readonly network: Network;
  readonly machines: readonly Machine[];
  readonly voters: readonly Voter[];
  readonly replicas: readonly Replica[];
  readonly raftChecks: RaftChecks;
  readonly ledgerChecks: LedgerChecks;
  readonly leaseChecks: LeaseChecks;
  readonly machineRandom: Random;
  readonly workRandom: Random;
  readonly diskRandom: Random;
  readonly wipes: Wipes = new Wipes(this);
  readonly #oracle = new IntervalOracle();
  readonly #liveness: LivenessChecks;
  readonly #durationMs: number;
  isMeasured = false;
  oldTerms: OldTerms | null = null;
  firstElection: FirstElection | null = null;
  crashes = 0;
  wrongVolumes = 0;

  constructor({ seed, hours, keep }: SimulationOptions) {
    this.scenario = createScenario(seed);
    this.#durationMs = hours * HOUR_MS;
    const all = createSchedule(seed, this.scenario, this.#durationMs);
    this.faults = keep === null ? all : all.filter((_, i) => keep.includes(i));
    this.quotaOptions = QUOTA_DEFAULTS;
    this.quotas = new Map(this.scenario.quotas);
    this.machineRandom = createRandom(seed, 'machines');
    this.workRandom = createRandom(seed, 'workload');
    this.diskRandom = createRandom(seed, 'disks');
    const { clocks, voters } = this.scenario;
    this.network = new Network(this.queue, createRandom(seed, 'network'), clocks.length);
    this.machines = clocks.map((clock, index) => new Machine(this.queue, index, clock));
    this.ledgerChecks = new LedgerChecks((command, outcome) => {
      this.#oracle.applied(this.queue.now, command, outcome);
      this.leaseChecks.applied(command);
    });
    this.raftChecks = new RaftChecks(voters, ELECTION_MS, (entry) =>
      this.ledgerChecks.committed(entry),
    );
    this.voters = this.machines.slice(0, voters).map((machine) => new Voter(this, machine));
    this.replicas = this.machines.map((machine) => new Replica(this, machine));
    const { truth } = this.ledgerChecks;
    limitShares(truth, this.scenario);
    this.leaseChecks = new LeaseChecks({
      options: this.quotaOptions,
      queue: this.queue,
      truth,
      replicas: this.replicas,
      oracle: this.#oracle,
    });
    this.#liveness = new LivenessChecks(this, this.quotaOptions, ELECTION_MS);
  }

  /** Rejects with a Violation at the first event that breaks an invariant. */
  async run(): Promise<void> {
    this.#plan();
    for (;;) {
      const action = this.queue.next(this.#durationMs);
      if (action === null) break;
      const pending = action();
      if (pending !== undefined) await pending;
    }
    this.#oracle.verify();
    this.hash.add(this.queue.now, this.queue.count, this.leaseChecks.admittedCount);
  }

  get deniedShares(): number {
    return this.#liveness.deniedShares;
  }

  get presentReplicas(): number {
    return this.replicas.reduce((sum, { holder }) => sum + (holder === null ? 0 : 1), 0);
  }

  raftOptions(id: NodeId, incarnation: number, baseLimits: RaftLimits): RaftOptions {
    const limits = { ...baseLimits, appendBytesMax: this.scenario.appendBytesMax };
    const voters = this.voters.map((voter) => voter.id);
    const electionTimeoutMs = ELECTION_MS;
    return { id, clusterId: 'sim', incarnation, voters, electionTimeoutMs, limits };
  }

  sendRaft(from: Voter, message: Message): void {
    const to = this.voters.find(({ id }) => id === message.to)!;
    if (this.firstElection?.intercept(message) === true) return;
    const passed = this.oldTerms === null ? message : this.oldTerms.filter(message, this.queue.now);
    if (passed === null) return;
    const isOther = this.queue.now < from.otherVersionUntil;
    const sent = isOther ? { ...passed, version: passed.version + 1 } : passed;
    if (message.body.kind === 'append' && this.network.losesAppend()) return;
    const group = from.bootstrap.identity.published;
    const deliver = (): void => {
      this.hash.add(this.queue.now, message.term, to.machine.index * 8 + from.machine.index);
      to.receive(sent, group);
    };
    this.wipes.intercept(from, message, () => this.network.send(from.machine, to.machine, deliver));
  }

  sendProbe(from: Voter, to: NodeId, receive: (wall: number, report: PeerReport) => void): void {
    const voter = this.voters.find(({ id }) => id === to)!;
    this.network.send(from.machine, voter.machine, () => {
      if (voter.node === null) return;
      const { wall } = voter.machine.moment;
      const { report } = voter;
      this.network.send(voter.machine, from.machine, () => receive(wall, report));
    });
  }

  sendRequest(
    from: Machine,
    index: number,
    request: LeaseRequest,
    receive: (reply: Reply) => void,
  ): void {
    const voter = this.voters[index]!;
    const reply = (answer: Reply): void =>
      this.network.send(voter.machine, from, () => receive(answer));
    this.network.send(from, voter.machine, () => {
      this.hash.add(this.queue.now, request.id, from.index);
      voter.granting.serve(request, reply);
    });
    if (from.stallAfterRequestMs > 0) from.stall(from.stallAfterRequestMs);
    from.stallAfterRequestMs = 0;
  }

  elected(voter: Voter): void {
    this.hash.addText(voter.id);
  }

  hasLeft(replica: Replica): void {
    replica.stop();
    const { machine } = replica;
    this.queue.after(this.workRandom.next() * REJOIN_MS_MAX, () =>
      machine.run(() => {
        if (replica.holder === null) replica.start();
      }),
    );
  }

  async voterFailed(voter: Voter): Promise<void> {
    await voter.crash(false);
    this.#restartLater(voter.machine);
  }

  /** `whileDown` runs before the restart, for example to damage the disk. */
  async crash(
    machine: Machine,
    isPowerCut: boolean,
    downMs: number,
    whileDown?: () => void,
  ): Promise<void> {
    if (!machine.isUp) return;
    this.crashes += 1;
    machine.wake();
    machine.isUp = false;
    machine.generation += 1;
    this.replicas[machine.index]!.stop();
    await this.voters[machine.index]?.crash(isPowerCut);
    whileDown?.();
    this.queue.after(downMs, () => this.#start(machine));
  }

  /** A process with an unusable disk does not vote but still holds leases. */
  async #start(machine: Machine): Promise<void> {
    if (machine.isUp) return;
    machine.isUp = true;
    machine.generation += 1;
    const voter = this.voters[machine.index];
    const isHealthy = voter === undefined || voter.isLost || (await voter.start());
    this.replicas[machine.index]!.start();
    if (isHealthy) return;
    await voter.crash(false);
    if (!voter.isLost) this.#restartLater(machine);
  }

  /** Simulates an operator restarting the process. */
  #restartLater(machine: Machine): void {
    const { generation } = machine;
    this.queue.after(FAILED_MS, () => {
      const isSame = machine.generation === generation;
      return isSame ? this.crash(machine, false, RESTART_MS) : undefined;
    });
  }

  /** Changes the limits on every replica. The leader learns them from lease requests. */
  setQuotas(change: (quota: Quota) => Quota): void {
    for (const [resource, first] of this.scenario.quotas) {
      this.quotas.set(resource, change(first));
      for (const replica of this.replicas) replica.retrack(resource);
    }
  }

  #plan(): void {
    for (const machine of this.machines) this.queue.at(0, () => this.#start(machine));
    for (const fault of this.faults) this.queue.at(fault.at, () => injectFault(this, fault));
    for (let begin = 0; begin < this.#durationMs; begin += EPOCH_MS) {
      const end = Math.min(begin + EPOCH_MS, this.#durationMs);
      this.queue.at(begin, () => this.#beginFaultPhase());
      if (end - begin > CALM_MS) this.queue.at(end - CALM_MS, () => this.#heal(end));
    }
  }

  #beginFaultPhase(): void {
    this.isMeasured = false;
    this.network.loss = this.scenario.loss;
  }

  async #heal(end: number): Promise<void> {
    this.network.heal();
    this.oldTerms = null;
    this.firstElection = null;
    for (const machine of this.machines) {
      machine.wake();
      // A pending stall would otherwise start during the calm phase.
      machine.stallAfterRequestMs = 0;
      machine.correctWall();
    }
    for (const voter of this.voters) {
      await returnOwnVolume(this, voter);
      voter.disk.heal();
      voter.otherVersionUntil = 0;
      const hasFailed = voter.node === null && !voter.isLost;
      if (hasFailed) await this.crash(voter.machine, false, 0);
    }
    for (const machine of this.machines) await this.#start(machine);
    this.isMeasured = true;
    this.#liveness.begin(end);
  }
}
