/**
 * Runs three Raft nodes over RaftStorage on disks that lose unsynced data. Messages are dropped, and voters crash
 * during writes and restart. A committed entry must never be lost or changed.
 */
import { describe, expect, test } from 'vitest';
import type { Effect, Persist } from '../../../src/core/raft/effect.ts';
import type { Input } from '../../../src/core/raft/input.ts';
import type { NodeId, RaftEntry } from '../../../src/core/raft/log-entry.ts';
import type { Message } from '../../../src/core/raft/message.ts';
import { RAFT_LIMITS } from '../../../src/core/raft/options.ts';
import { RaftNode } from '../../../src/core/raft/raft-node.ts';
import { step } from '../../../src/core/raft/step.ts';
import type { RaftStorage } from '../../../src/peers/storage/raft-storage.ts';
import { StorageError } from '../../../src/peers/storage/storage-error.ts';
import { deriveSeed } from '../../support/seeded.ts';
import { createSeededRandom, SimulatedDisk } from '../../support/simulated-disk.ts';
import { openStorage } from './support/persists.ts';

const SEEDS = 40;
const ROUNDS = 700;
/** The second half of these rounds has no proposals or snapshots. */
const HEALING_ROUNDS = 300;
const VOTERS: readonly NodeId[] = ['a', 'b', 'c'];
const T = 100;
const LIMITS = { ...RAFT_LIMITS, chunkBytesMax: 8192 };
const STORAGE_LIMITS = { segmentBytesMax: 1_500, directoryBytesMax: 200_000 };

interface Host {
  readonly id: NodeId;
  readonly disk: SimulatedDisk;
  running: { readonly node: RaftNode; readonly storage: RaftStorage } | null;
  /** Resolves when the in-flight persist ends. Never rejects. */
  writing: Promise<void> | null;
  /** The applied commands by index. */
  stateMachine: Map<number, string>;
}

class Group {
  readonly #random: (n: number) => number;
  readonly #hosts: readonly Host[];
  #now = 0;
  #network: Message[] = [];
  #proposals = 0;
  #isQuiet = false;
  /** The command that any voter applied at each index. */
  readonly committed = new Map<number, string>();
  crashes = 0;
  snapshots = 0;
  installed = 0;

  constructor(seed: number) {
    this.#random = createSeededRandom(seed);
    this.#hosts = VOTERS.map((id, i) => ({
      id,
      disk: new SimulatedDisk(seed * 7 + i),
      running: null,
      writing: null,
      stateMachine: new Map(),
    }));
  }

  async run(): Promise<void> {
    for (const host of this.#hosts) await this.#start(host);
    for (let round = 0; round < ROUNDS; round++) await this.#round(10);
    for (let round = 0; round < HEALING_ROUNDS; round++) {
      for (const host of this.#hosts) await this.#heal(host);
      this.#isQuiet = round > HEALING_ROUNDS / 2;
      await this.#round(0);
    }
  }

  async #heal(host: Host): Promise<void> {
    host.disk.plan = () => null;
    if (host.running === null) await this.#start(host);
  }

  formatStateMachines(): string[] {
    return this.#hosts.map(({ stateMachine }) => formatStateMachine(stateMachine));
  }

  /** `faultPercent` is the probability of each kind of fault. */
  async #round(faultPercent: number): Promise<void> {
    this.#now += this.#random(T / 8);
    const host = this.#hosts[this.#random(VOTERS.length)] as Host;
    if (this.#random(100) < faultPercent) await this.#injectFault(host);
    for (const voter of this.#hosts) if (voter.running) this.#input(voter, this.#tick());
    if (!this.#isQuiet && this.#random(2) === 0) this.#propose();
    if (!this.#isQuiet && this.#random(12) === 0) this.#snapshot(host);
    const messages = this.#network;
    this.#network = [];
    for (const message of messages) if (this.#random(100) >= faultPercent) this.#deliver(message);
    // Sometimes leaves a persist in flight, to simulate a slow disk.
    for (const voter of this.#hosts) if (this.#random(4) > 0) await voter.writing;
  }

  /** Restarts a voter that is down, or crashes it now or within its next few disk operations. */
  async #injectFault(host: Host): Promise<void> {
    if (host.running === null) {
      await this.#start(host);
      return;
    }
    const crashOperation = host.disk.operations + this.#random(6);
    host.disk.plan = () => (host.disk.operations >= crashOperation ? 'crash' : null);
    if (this.#random(2) === 0) await this.#crash(host);
  }

  async #crash(host: Host): Promise<void> {
    if (this.#random(2) === 0) await host.writing;
    if (host.running === null) return;
    this.crashes++;
    host.running = null;
    host.writing = null;
    if (this.#random(4) === 0) host.disk.restartProcess();
    else host.disk.powerCut();
  }

  async #start(host: Host): Promise<void> {
    host.disk.plan = () => null;
    const { storage, restored, incarnation } = await openStorage(host.disk, {
      nodeId: host.id,
      limits: STORAGE_LIMITS,
    });
    const options = {
      id: host.id,
      clusterId: 'c',
      incarnation,
      voters: VOTERS,
      electionTimeoutMs: T,
      limits: LIMITS,
      faults: new Set<never>(),
    };
    const node = RaftNode.restore(options, restored, this.#now, this.#random(97) / 97);
    host.stateMachine = decodeStateMachine(restored.snapshot?.bytes);
    host.running = { node, storage };
    this.#input(host, this.#tick());
  }

  #tick(): Input {
    return { kind: 'tick', random: this.#random(97) / 97 };
  }

  #propose(): void {
    for (const host of this.#hosts) {
      if (host.running?.node.role.kind !== 'leader') continue;
      const command = `c${++this.#proposals}${'.'.repeat(this.#random(400))}`;
      const payloads = [new TextEncoder().encode(command)];
      this.#input(host, { kind: 'propose', id: this.#proposals, payloads });
    }
  }

  #snapshot(host: Host): void {
    if (host.running === null || host.running.node.applied === 0) return;
    const bytes = new TextEncoder().encode(JSON.stringify([...host.stateMachine]));
    this.#input(host, { kind: 'snapshot-created', index: host.running.node.applied, bytes });
  }

  #deliver(message: Message): void {
    const host = this.#hosts.find(({ id }) => id === message.to);
    if (host?.running) this.#input(host, { kind: 'message', message });
  }

  #input(host: Host, input: Input): void {
    if (host.running === null) return;
    for (const effect of step(host.running.node, input, this.#now)) this.#execute(host, effect);
  }

  #execute(host: Host, effect: Effect): void {
    if (effect.kind === 'persist') this.#persist(host, effect);
    else if (effect.kind === 'send') this.#network.push(effect.message);
    else if (effect.kind === 'apply') for (const entry of effect.entries) this.#apply(host, entry);
    else if (effect.kind === 'install-snapshot') {
      this.installed++;
      host.stateMachine = decodeStateMachine(effect.snapshot.bytes);
    } else if (effect.kind === 'compact') {
      this.#compact(host, effect.through);
    }
  }

  #persist(host: Host, effect: Persist): void {
    const { running } = host;
    if (running === null) return;
    host.writing = running.storage.persist(effect).then(
      () => {
        // The voter may have restarted meanwhile.
        if (host.running === running)
          this.#input(host, { kind: 'persisted', sequence: effect.sequence });
      },
      (error: unknown) => {
        if (host.running === running) this.#handleFailure(host, error);
      },
    );
  }

  #compact(host: Host, through: number): void {
    this.snapshots++;
    const { running } = host;
    running?.storage.compact(through).catch((error: unknown) => {
      if (host.running === running) this.#handleFailure(host, error);
    });
  }

  #handleFailure(host: Host, error: unknown): void {
    expect(error).toBeInstanceOf(StorageError);
    if (host.running === null) return;
    this.crashes++;
    host.running = null;
    host.disk.powerCut();
  }

  #apply(host: Host, { index, payload }: RaftEntry): void {
    const command = payload === null ? '' : new TextDecoder().decode(payload);
    const known = this.committed.get(index) ?? command;
    if (known !== command)
      throw new Error(`voter ${host.id} applied ${command} at index ${index}, expected ${known}`);
    this.committed.set(index, command);
    host.stateMachine.set(index, command);
  }
}

function decodeStateMachine(bytes: Uint8Array | undefined): Map<number, string> {
  if (bytes === undefined) return new Map();
  return new Map(JSON.parse(new TextDecoder().decode(bytes)) as [number, string][]);
}

function formatStateMachine(stateMachine: ReadonlyMap<number, string>): string {
  const ordered = [...stateMachine].sort(([a], [b]) => a - b);
  return ordered.map(([index, command]) => `${index}${command.slice(0, 6)}`).join();
}

describe('three voters with crashing disks', () => {
  test(`lose no committed entries in ${SEEDS} runs`, async () => {
    let [committed, crashes, installed, compactions] = [0, 0, 0, 0];
    for (let run = 1; run <= SEEDS; run++) {
      const seed = deriveSeed(run);
      const group = new Group(seed);
      await group.run();
      const text = formatStateMachine(group.committed);
      expect(group.formatStateMachines(), `seed ${seed}`).toEqual([text, text, text]);
      committed += group.committed.size;
      crashes += group.crashes;
      installed += group.installed;
      compactions += group.snapshots;
    }
    expect(committed).toBeGreaterThan(SEEDS * 20);
    expect(crashes).toBeGreaterThan(SEEDS * 5);
    expect(installed).toBeGreaterThan(SEEDS / 4);
    expect(compactions).toBeGreaterThan(SEEDS * 5);
  });
});
