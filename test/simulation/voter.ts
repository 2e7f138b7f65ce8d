/**
 * A voter's process: the real Raft node, storage and ledger, with effects applied in the same order as in the service.
 */
import type { Command } from '../../src/quota/ledger/command.ts';
import { decodeCommand, encodeCommand } from '../../src/quota/ledger/command-codec.ts';
import { Ledger } from '../../src/quota/ledger/ledger.ts';
import { decodeLedger, encodeLedger } from '../../src/quota/ledger/ledger-codec.ts';
import type { GrantedLease, LeaseRejection } from '../../src/quota/ledger/message.ts';
import { ClockSkew } from '../../src/quota/peers/group/clock-skew.ts';
import { StorageError } from '../../src/quota/peers/storage/storage-error.ts';
import {
  BOOTSTRAP_PERSIST,
  BOOTSTRAPPED_STATE,
  ClusterBootstrap,
  type PeerReport,
} from '../../src/quota/raft/cluster-bootstrap.ts';
import type { Effect } from '../../src/quota/raft/effect.ts';
import { type GroupRecord, NO_GROUP } from '../../src/quota/raft/group-identity.ts';
import type { Input } from '../../src/quota/raft/input.ts';
import type { NodeId, RaftEntry } from '../../src/quota/raft/log-entry.ts';
import { MESSAGE_VERSION, type Message } from '../../src/quota/raft/message.ts';
import { RAFT_LIMITS, type RaftLimits } from '../../src/quota/raft/options.ts';
import { RaftNode } from '../../src/quota/raft/raft-node.ts';
import { EMPTY_DISK, type RestoredState } from '../../src/quota/raft/restored-state.ts';
import type { Leader } from '../../src/quota/raft/role.ts';
import { step } from '../../src/quota/raft/step.ts';
import type { SimulatedDisk } from '../support/simulated-disk.ts';
import type { SimulationContext } from './context.ts';
import { Timer } from './event-queue.ts';
import { Granting } from './granting.ts';
import type { Machine } from './machine.ts';
import { limitShares } from './scenario.ts';
import { violated } from './violation.ts';
import { type DiskJob, type DiskOwner, VoterDisk } from './voter-disk.ts';

/** Small enough that a run exercises chunking, snapshot transfer and full logs. */
const LIMITS: RaftLimits = {
  ...RAFT_LIMITS,
  payloadBytesMax: 16_384,
  inFlightMax: 4,
  uncommittedBytesMax: 32_768,
  logBytesMax: 65_536,
  snapshotBytesMax: 262_144,
  chunkBytesMax: 400,
  heldMax: 256,
};
const PROBE_MS = 1000;
const RANDOM_STEPS = 8;
/** The log length that triggers a snapshot. */
const SNAPSHOT_ENTRIES = 150;

/** A voter that cannot grant leases names the leader, if known. */
export type Reply =
  GrantedLease | LeaseRejection | { readonly kind: 'not-leader'; readonly to: NodeId | null };

export class Voter implements DiskOwner {
  readonly id: NodeId;
  readonly machine: Machine;
  readonly disk: VoterDisk;
  readonly granting: Granting;
  readonly #context: SimulationContext;
  readonly #timer: Timer;
  node: RaftNode | null = null;
  ledger: Ledger;
  incarnation = 0;
  /** The disk is unusable, so the voter never returns. */
  isLost = false;
  /** A bit on the disk was flipped. */
  isCorrupted = false;
  /** The disk was replaced by an empty one, and the voter has not rejoined yet. */
  hasLostDisk = false;
  rejoins = 0;
  /** The volume that the voter's latest rejoin has superseded. */
  supersededVolume: SimulatedDisk | null = null;
  /** The voter's own volume, while it runs on a wrong one. */
  ownVolume: SimulatedDisk | null = null;
  #lostVolume: SimulatedDisk | null = null;
  /** False until the voter has founded or rejoined the group. */
  #isStarted = false;
  /** The next start uses a voter list with only this voter. */
  hasWrongVoterList = false;
  bootstrap: ClusterBootstrap;
  skew: ClockSkew;
  /** The voter uses another protocol version until this true time. */
  otherVersionUntil = 0;
  #proposals = 0;
  #accepted: { id: number; index: number } | null = null;

  constructor(context: SimulationContext, machine: Machine) {
    this.id = machine.name;
    this.machine = machine;
    this.#context = context;
    this.ledger = new Ledger();
    this.granting = new Granting(context, this);
    this.disk = new VoterDisk(context.queue, context.diskRandom, this);
    this.#timer = new Timer(context.queue, () => machine.run(() => this.#tick()));
    this.bootstrap = this.#createBootstrap([], EMPTY_DISK, NO_GROUP);
    this.skew = new ClockSkew(machine.clocks, 0);
  }

  /** The leader role, once the ledger has applied all earlier commits. */
  get leading(): Leader | null {
    const { node } = this;
    if (node?.role.kind !== 'leader' || node.applied < node.role.firstIndex) return null;
    return node.role;
  }

  /** Returns false if storage fails to open. The caller retries unless `isLost`. */
  async start(): Promise<boolean> {
    try {
      const options = this.#context.raftOptions(this.id, this.incarnation + 1, LIMITS);
      const voters = this.hasWrongVoterList ? [this.id] : options.voters;
      this.hasWrongVoterList = false;
      const { restored, group, incarnation } = await this.disk.open(voters);
      this.incarnation = incarnation;
      if (this.ownVolume === null) this.#context.raftChecks.restored(this, restored);
      const { at } = this.machine.moment;
      const peers = voters.filter((id) => id !== this.id);
      this.bootstrap = this.#createBootstrap(peers, restored, group);
      this.skew = new ClockSkew(this.machine.clocks, voters.length);
      const disk = this.bootstrap.membership === 'new' ? BOOTSTRAPPED_STATE : restored;
      const random = this.#context.machineRandom.next();
      this.node = RaftNode.restore({ ...options, incarnation, voters }, disk, at, random);
      const { snapshot } = restored;
      this.ledger =
        snapshot === null
          ? limitShares(new Ledger(), this.#context.scenario)
          : this.#read(snapshot.bytes);
    } catch (error) {
      return this.#handleStartError(error);
    }
    this.#isStarted = this.bootstrap.membership !== 'new';
    this.#saveGroup();
    if (this.#isStarted) this.#tick();
    this.#probe(this.node, new Map());
    return true;
  }

  #createBootstrap(peers: NodeId[], restored: RestoredState, group: GroupRecord): ClusterBootstrap {
    const createGroupId = (): string => `group-${this.#context.queue.now}`;
    return new ClusterBootstrap({ id: this.id, peers, restored, group, createGroupId });
  }

  /** The response to a probe. The voter must be running. */
  get report(): PeerReport {
    const { membership, identity } = this.bootstrap;
    return { membership, term: this.node!.term, group: identity.published };
  }

  #handleStartError(error: unknown): boolean {
    if (!(error instanceof StorageError)) throw error;
    if (error.message.includes('has the voters')) return false;
    const isDamaged = error.code === 'corrupt' || error.code === 'other-identity';
    if (isDamaged && !this.isCorrupted) violated('storage', `${this.id}: ${error.message}`);
    this.isLost = isDamaged;
    return false;
  }

  async crash(isPowerCut: boolean): Promise<void> {
    this.#context.raftChecks.crashed(this, this.disk.pendingWrite);
    this.node = null;
    this.granting.update();
    this.#timer.set(Infinity);
    await this.disk.crash(isPowerCut);
  }

  wipe(): void {
    const volume = this.disk.swap();
    const hadState = this.#isStarted && !this.isCorrupted && !this.hasLostDisk;
    if (hadState) this.#lostVolume = volume;
    this.isLost = false;
    this.isCorrupted = false;
    // With an empty disk and no peers, the process would be a new group, which nothing can detect.
    this.hasWrongVoterList = false;
    this.hasLostDisk = true;
    this.#context.raftChecks.lost(this);
  }

  /**
   * Polls the peers' clocks and bootstrap memberships. As on a real link, replies to an earlier process or an earlier
   * probe are ignored. `answered` has the send time of each peer's latest answered probe.
   */
  #probe(node: RaftNode, answered: Map<NodeId, number>): void {
    if (this.node !== node) return;
    for (const peer of node.peers) {
      const sentAt = this.machine.moment.at;
      this.#context.sendProbe(this, peer, (wall, report) => {
        if (this.node !== node) return;
        this.skew.observe(peer, sentAt, wall);
        if (sentAt < (answered.get(peer) ?? sentAt)) return;
        answered.set(peer, sentAt);
        const times = { sentAt, receivedAt: this.machine.moment.at };
        const isFounding = this.bootstrap.recordPeer(peer, report, times);
        this.#saveGroup();
        if (isFounding) this.disk.submit({ kind: 'persist', effect: BOOTSTRAP_PERSIST });
      });
    }
    this.#context.queue.after(PROBE_MS, () => this.machine.run(() => this.#probe(node, answered)));
  }

  #saveGroup(): void {
    const group = this.bootstrap.identity.takeUnsaved();
    if (group === null) return;
    if (this.ownVolume !== null) violated('wrong volume', `${this.id} changed its identity`);
    this.disk.submit({ kind: 'save-group', group });
  }

  onJobDone(job: DiskJob): void {
    if (job.kind === 'save-group') this.bootstrap.identity.recordSaved(job.group);
    if (job.kind !== 'persist') return;
    this.#context.raftChecks.recordDurable(this, job.effect);
    if (job.effect === BOOTSTRAP_PERSIST) {
      // Only a rejoin supersedes a volume.
      this.#lostVolume = null;
      this.#isStarted = true;
      this.#tick();
      return;
    }
    this.#input({ kind: 'persisted', sequence: job.effect.sequence });
  }

  async onDiskFailure(error: unknown): Promise<void> {
    if (!(error instanceof StorageError)) throw error;
    if (error.code === 'misuse' || error.code === 'closed') throw error;
    await this.#context.voterFailed(this);
  }

  receive(message: Message, group: GroupRecord): void {
    const { identity, rejoinTerm } = this.bootstrap;
    if (this.node === null || !identity.admit(group)) return;
    if (this.ownVolume !== null) {
      violated('wrong volume', `${this.id} accepted a message from ${message.from}`);
    }
    if (!this.#isStarted && rejoinTerm === null) return;
    const isOther = this.#context.queue.now < this.otherVersionUntil;
    // A voter on another version sees the current version as unknown.
    const version =
      isOther && message.version === MESSAGE_VERSION ? MESSAGE_VERSION + 1 : message.version;
    this.#input({
      kind: 'message',
      message: version === message.version ? message : { ...message, version },
      ...(rejoinTerm !== null && { rejoinTerm }),
    });
  }

  useOtherVersion(until: number): void {
    this.otherVersionUntil = until;
  }

  transfer(): void {
    this.#input({ kind: 'transfer', id: ++this.#proposals, to: null });
  }

  /** Returns the last command's index, or null if there is nothing to wait for. */
  propose(commands: readonly Command[]): number | null {
    if (commands.length === 0) return null;
    const id = ++this.#proposals;
    this.#accepted = null;
    this.#input({ kind: 'propose', id, payloads: commands.map(encodeCommand) });
    const accepted = this.#accepted as { id: number; index: number } | null;
    if (accepted?.id !== id) return null;
    const index = accepted.index + commands.length - 1;
    // A single voter's disk may be done before this returns; then nothing has to wait.
    return index <= (this.node?.applied ?? 0) ? null : index;
  }

  #tick(): void {
    if (this.node?.role.kind !== 'leader' && !this.bootstrap.canCampaign) {
      this.#timer.set(this.#context.queue.now + PROBE_MS);
      return;
    }
    // Few distinct values make equal timeouts, and so competing candidates, likely.
    const random = this.#context.machineRandom.between(0, RANDOM_STEPS - 1) / RANDOM_STEPS;
    this.#input({ kind: 'tick', random });
  }

  #input(input: Input): void {
    const { node } = this;
    if (node === null) return;
    const { raftChecks } = this.#context;
    raftChecks.before(this, input);
    const effects = step(node, input, this.machine.moment.at);
    // The checks follow the voter's own volume. On a wrong one, the voter only asks for pre-votes.
    if (this.ownVolume === null) raftChecks.after(this, node, input, effects);
    for (const effect of effects) this.#applyEffect(effect);
    this.bootstrap.recordProgress(node.term, node.snapshot !== null);
    this.#isStarted ||= this.bootstrap.membership === 'member';
    if (this.hasLostDisk && this.bootstrap.membership === 'member') {
      this.supersededVolume = this.#lostVolume;
      this.#lostVolume = null;
      this.hasLostDisk = false;
      this.rejoins += 1;
    }
    this.granting.update();
    if (effects.some(({ kind }) => kind === 'take-snapshot')) this.#takeSnapshot(node);
    else this.#snapshot(node);
  }

  #applyEffect(effect: Effect): void {
    switch (effect.kind) {
      case 'persist':
        this.disk.submit({ kind: 'persist', effect });
        return;
      case 'compact':
        this.disk.submit({ kind: 'compact', through: effect.through });
        return;
      case 'send':
        this.#context.sendRaft(this, effect.message);
        return;
      case 'apply':
        for (const entry of effect.entries) this.#apply(entry);
        this.granting.applied(this.node!.applied);
        return;
      case 'install-snapshot':
        this.ledger = this.#read(effect.snapshot.bytes);
        this.#context.ledgerChecks.installed(this.id, effect.snapshot.meta.index, this.ledger);
        return;
      case 'set-timer':
        this.#timer.set(this.machine.toTrueTime(effect.at));
        return;
      case 'accepted':
        this.#accepted = effect;
        return;
      case 'dropped':
        if (
          ['second-leader', 'conflicts-with-committed', 'outdated-disk'].includes(effect.reason)
        ) {
          violated('raft', `${this.id} dropped a message from ${effect.from}: ${effect.reason}`);
        }
        return;
      default:
    }
  }

  #apply(entry: RaftEntry): void {
    if (entry.payload === null) return;
    const outcome = this.ledger.apply(decodeCommand(entry.payload), entry.term);
    this.#context.ledgerChecks.applied(this.id, entry.index, this.ledger, outcome);
  }

  #read(bytes: Uint8Array): Ledger {
    const ledger = limitShares(decodeLedger(bytes), this.#context.scenario);
    this.#context.ledgerChecks.read(this.id, bytes, ledger);
    return ledger;
  }

  #snapshot(node: RaftNode): void {
    const { applied, createdSnapshotIndex: snapshotIndex, log } = node;
    if (log.length < SNAPSHOT_ENTRIES || applied - snapshotIndex < SNAPSHOT_ENTRIES / 2) return;
    if (log.at(applied) !== null) this.#takeSnapshot(node);
  }

  #takeSnapshot({ applied }: RaftNode): void {
    this.#input({ kind: 'snapshot-created', index: applied, bytes: encodeLedger(this.ledger) });
  }
}
