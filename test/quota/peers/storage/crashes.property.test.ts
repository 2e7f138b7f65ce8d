/**
 * After any crash, the storage must restore either the last acknowledged state or the one being written, never less or
 * a mixture. Each run restarts a voter several times on a simulated disk, with crashes during any operation (including
 * startup), failed syncs, short writes and a full disk.
 *
 * Use `STORAGE_RUNS=100000 TEST_SEED=7` for more runs or another seed.
 */
import { expect } from 'vitest';
import {
  type OpenedStorage,
  RaftStorage,
} from '../../../../src/quota/peers/storage/raft-storage.ts';
import { StorageError } from '../../../../src/quota/peers/storage/storage-error.ts';
import { testRounds } from '../../../support/runner/rounds.ts';
import { SEED } from '../../../support/seeded.ts';
import {
  CrashError,
  createSeededRandom,
  type Fault,
  SimulatedDisk,
} from '../../../support/simulated-disk.ts';
import { formatState, nextPersist, VoterModel } from './support/voter-model.ts';

const RUNS = Number(process.env['STORAGE_RUNS'] ?? 800);
const RUN_MS_MAX = 2;

const RESTARTS = 6;
const PERSISTS_MAX = 14;
/** Small enough that a run creates many segments and needs compaction at startup. */
const LIMITS = { segmentBytesMax: 2_000, directoryBytesMax: 60_000 };

interface FaultCounts {
  crashes: number;
  torn: number;
  later: number;
  failed: number;
}

class CrashRun {
  readonly #seed: number;
  readonly #random: (n: number) => number;
  readonly #disk: SimulatedDisk;
  readonly #source: { random: (n: number) => number; count: number };
  /** The states that the disk may hold. The first is the last acknowledged one. */
  #candidates = [new VoterModel()];
  #incarnation = 0;
  #hasOpened = false;
  readonly counts: FaultCounts = { crashes: 0, torn: 0, later: 0, failed: 0 };

  constructor(seed: number) {
    this.#seed = seed;
    this.#random = createSeededRandom(seed ^ 0x5bd1e995);
    this.#disk = new SimulatedDisk(seed);
    this.#source = { random: this.#random, count: 0 };
  }

  async run(): Promise<void> {
    for (let restart = 0; restart < RESTARTS; restart++) {
      this.#planFaults();
      try {
        await this.#runProcess();
      } catch (error) {
        this.#assertExpected(error);
      }
      // A killed process leaves its writes in the page cache. A power cut loses them.
      if (this.#random(3) === 0) this.#disk.restartProcess();
      else this.#disk.powerCut();
    }
    this.#disk.plan = () => null;
    await this.#runProcess().catch((error: unknown) => this.#assertExpected(error));
  }

  /** Makes one operation fail, with a bias toward those during startup. */
  #planFaults(): void {
    const failingOperation = 1 + this.#random(this.#random(2) === 0 ? 20 : 120);
    const fault = (['crash', 'crash', 'crash', 'EIO', 'ENOSPC'] as const)[this.#random(5)] ?? 'EIO';
    this.#disk.hasShortWrites = this.#random(3) === 0;
    this.#disk.plan = (): Fault => (this.#disk.operations === failingOperation ? fault : null);
  }

  async #runProcess(): Promise<void> {
    const opened = await this.#open();
    this.#check(opened);
    const { storage } = opened;
    for (let i = this.#random(PERSISTS_MAX); i > 0; i--) {
      await this.#persist(storage);
      const compaction =
        this.#random(3) === 0 ? storage.compact(this.#pickCompactionIndex()) : null;
      // Sometimes runs concurrently with the next persist.
      if (this.#random(2) === 0) await compaction;
      else compaction?.catch(() => undefined);
    }
    if (this.#random(3) === 0) await storage.close();
  }

  #open(): Promise<OpenedStorage> {
    const owner = { clusterId: 'c', nodeId: 'a', voters: ['a'] };
    const options = { ...owner, limits: LIMITS, disk: this.#disk.attach() };
    return RaftStorage.open('/voter', options);
  }

  #check({ restored, incarnation, isNew, notes }: OpenedStorage): void {
    const actual = formatState(restored);
    const match = this.#candidates.find((candidate) => formatState(candidate) === actual);
    if (match === undefined) {
      const expected = this.#candidates.map(formatState).join('\n or: ');
      throw new Error(`seed ${this.#seed}\nrestored: ${actual}\nexpected: ${expected}`);
    }
    expect(isNew && this.#hasOpened, `seed ${this.#seed}: new`).toBe(false);
    expect(incarnation, `seed ${this.#seed}`).toBeGreaterThan(this.#incarnation);
    if (notes.length > 0) this.counts.torn++;
    if (match !== this.#candidates[0]) this.counts.later++;
    this.#candidates = [VoterModel.of(restored)];
    this.#incarnation = incarnation;
    this.#hasOpened = true;
  }

  async #persist(storage: RaftStorage): Promise<void> {
    const acknowledged = this.#candidates[0] as VoterModel;
    const persist = nextPersist(acknowledged, this.#source);
    const complete = acknowledged.after(persist);
    this.#candidates = [acknowledged, acknowledged.after(persist, 'snapshot'), complete];
    await storage.persist(persist);
    this.#candidates = [complete];
  }

  #pickCompactionIndex(): number {
    return this.#random((this.#candidates[0]?.base.index ?? 0) + 1);
  }

  /** Only an injected fault may end a process. */
  #assertExpected(error: unknown): void {
    const cause = error instanceof StorageError ? error.cause : error;
    if (cause instanceof CrashError) this.counts.crashes++;
    else if (/^(?:EIO|ENOSPC): /.test((cause as Error | undefined)?.message ?? ''))
      this.counts.failed++;
    else throw new Error(`seed ${this.#seed}: ${String(error)}`, { cause: error });
  }
}

testRounds(
  'restores the acknowledged or the in-flight state after any crash',
  { short: 30, long: RUNS, timeout: 60_000 + RUNS * RUN_MS_MAX * RESTARTS },
  async (runs) => {
    const total: FaultCounts = { crashes: 0, torn: 0, later: 0, failed: 0 };
    for (let i = 0; i < runs; i++) {
      const crashRun = new CrashRun(SEED * 1_000_003 + i);
      await crashRun.run();
      for (const key of ['crashes', 'torn', 'later', 'failed'] as const) {
        total[key] += crashRun.counts[key];
      }
    }
    // Verifies that the runs exercised each kind of fault.
    expect(total.crashes).toBeGreaterThan(runs);
    expect(total.torn).toBeGreaterThan(runs / 10);
    expect(total.later).toBeGreaterThan(runs / 10);
    expect(total.failed).toBeGreaterThan(runs / 10);
  },
);
