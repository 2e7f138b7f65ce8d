/**
 * A voter's real storage on an in-memory disk. Each call runs between two events, at its simulated completion time,
 * which keeps runs deterministic. A crash can come before, during or after a call.
 */

import { type OpenedStorage, RaftStorage } from '../../src/quota/peers/storage/raft-storage.ts';
import { BOOTSTRAP_PERSIST } from '../../src/quota/raft/cluster-bootstrap.ts';
import type { Persist } from '../../src/quota/raft/effect.ts';
import type { GroupRecord } from '../../src/quota/raft/group-identity.ts';
import type { LogIndex } from '../../src/quota/raft/log-entry.ts';
import type { Random } from '../quota/ledger/support/random.ts';
import { SimulatedDisk } from '../support/simulated-disk.ts';
import type { EventQueue } from './event-queue.ts';
import type { Machine } from './machine.ts';
import { violated } from './violation.ts';

/** Small enough that a run uses many segments. */
const BOUNDS = { segmentBytesMax: 4096 };
/** The sync latency of a healthy disk. */
const SYNC_MS_MIN = 0.5;
const SYNC_MS_SPREAD = 3;
/** A crash interrupts a pending call within this many disk operations. */
const CRASH_OPERATIONS_MAX = 6;

export type DiskJob =
  | { readonly kind: 'persist'; readonly effect: Persist }
  | { readonly kind: 'save-group'; readonly group: GroupRecord }
  | { readonly kind: 'compact'; readonly through: LogIndex };

export interface DiskOwner {
  readonly id: string;
  readonly machine: Machine;
  onJobDone(job: DiskJob): void;
  /** Called on a disk error. The voter must stop. */
  onDiskFailure(error: unknown): Promise<void>;
}

export class VoterDisk {
  readonly #queue: EventQueue;
  readonly #random: Random;
  readonly #owner: DiskOwner;
  #disk: SimulatedDisk;
  #storage: RaftStorage | null = null;
  #jobs: DiskJob[] = [];
  #failsNextSync = false;
  #slowMs = 0;

  constructor(queue: EventQueue, random: Random, owner: DiskOwner) {
    this.#queue = queue;
    this.#random = random;
    this.#owner = owner;
    this.#disk = this.#newDisk();
  }

  /** `voters` is the configured voter list. */
  async open(voters: readonly string[]): Promise<OpenedStorage> {
    const disk = this.#disk.attach();
    const options = { clusterId: 'sim', nodeId: this.#owner.id, voters, limits: BOUNDS, disk };
    const opened = await RaftStorage.open('/voter', options);
    this.#storage = opened.storage;
    return opened;
  }

  get pendingWrite(): Persist | null {
    const job = this.#jobs.find(({ kind }) => kind === 'persist');
    return job?.kind === 'persist' ? job.effect : null;
  }

  submit(job: DiskJob): void {
    this.#jobs.push(job);
    if (this.#jobs.length === 1) this.#begin();
  }

  /** A power cut also loses unsynced writes. */
  async crash(isPowerCut: boolean): Promise<void> {
    const [job] = this.#jobs;
    this.#jobs = [];
    if (job !== undefined && this.#random.isTrue(0.7)) await this.#executePartially(job);
    if (isPowerCut) this.#disk.powerCut();
    else this.#disk.restartProcess();
    this.#plan();
    this.#storage = null;
  }

  failNextSync(): void {
    this.#failsNextSync = true;
  }

  /** Sets the extra sync latency. */
  slowBy(ms: number): void {
    this.#slowMs = ms;
  }

  /** Leaves only `bytes` of free space. */
  fill(bytes: number): void {
    const { names } = this.#disk;
    const used = names.reduce((sum, name) => sum + this.#disk.readBytes(name).length, 0);
    this.#disk.capacityBytes = used + bytes;
  }

  /** Flips a bit in a random file. */
  rot(): void {
    const { names } = this.#disk;
    const name = this.#random.pick(names);
    const size = this.#disk.readBytes(name).length;
    if (size > 0) this.#disk.flipBit(name, this.#random.between(0, size - 1));
  }

  /** Attaches `volume`, or an empty one, and returns the previous volume. The voter must be stopped. */
  swap(volume = this.#newDisk()): SimulatedDisk {
    const previous = this.#disk;
    previous.capacityBytes = Infinity;
    this.#disk = volume;
    this.#plan();
    return previous;
  }

  /** Returns this voter's volume from another founding of the group. */
  async createForeignVolume(voters: readonly string[], term: number): Promise<SimulatedDisk> {
    const volume = new SimulatedDisk(term);
    const options = { clusterId: 'sim', nodeId: this.#owner.id, voters, disk: volume.attach() };
    const { storage } = await RaftStorage.open('/voter', options);
    await storage.saveGroup({ id: 'foreign', rejoinTerms: {} });
    const entries = [{ index: 1, term, payload: null }];
    await storage.persist({ ...BOOTSTRAP_PERSIST, term, entries });
    await storage.close();
    return volume;
  }

  heal(): void {
    this.#disk.capacityBytes = Infinity;
    this.#failsNextSync = false;
    this.#slowMs = 0;
  }

  #newDisk(): SimulatedDisk {
    const disk = new SimulatedDisk(this.#random.between(0, 0xffffffff));
    this.#plan(disk);
    return disk;
  }

  #plan(disk = this.#disk): void {
    disk.plan = (operation) => {
      if (operation !== 'sync' || !this.#failsNextSync) return null;
      this.#failsNextSync = false;
      return 'EIO';
    };
  }

  #begin(): void {
    const ms = SYNC_MS_MIN + this.#random.next() * SYNC_MS_SPREAD + this.#slowMs;
    const { machine } = this.#owner;
    const { generation } = machine;
    this.#queue.after(ms, () => machine.run(() => this.#finish(), generation));
  }

  async #finish(): Promise<void> {
    const job = this.#jobs[0]!;
    const wasFailureArmed = this.#failsNextSync;
    try {
      await this.#execute(job);
    } catch (error) {
      await this.#owner.onDiskFailure(error);
      return;
    }
    // A power cut might not reveal this, because later writes repair most sectors.
    if (wasFailureArmed && !this.#failsNextSync) {
      violated('storage', `${this.#owner.id} continued after a failed sync`);
    }
    this.#jobs.shift();
    if (this.#jobs.length > 0) this.#begin();
    this.#owner.onJobDone(job);
  }

  #execute(job: DiskJob): Promise<void> {
    const storage = this.#storage!;
    if (job.kind === 'save-group') return storage.saveGroup(job.group);
    return job.kind === 'persist' ? storage.persist(job.effect) : storage.compact(job.through);
  }

  async #executePartially(job: DiskJob): Promise<void> {
    const last = this.#disk.operations + this.#random.between(1, CRASH_OPERATIONS_MAX);
    this.#disk.plan = () => (this.#disk.operations === last ? 'crash' : null);
    await this.#execute(job).catch(() => undefined);
  }
}
