/**
 * Connects the Raft state machine to the disk, the peers, a timer and the quota ledger. Inputs are processed one at a
 * time. The resulting effects, such as writes and sends, run in order without blocking.
 *
 * The voter is fail-stop: after a disk error, an unreadable entry or an exception, it sends nothing more, because it
 * may have lost a vote or entry that others rely on.
 *
 * Every CHECKPOINT_ENTRIES entries, all voters snapshot and fingerprint the ledger at the same index, to detect
 * divergence.
 */

import type { MonotonicMs } from '../../../core/time.ts';
import type { Command } from '../../ledger/command.ts';
import { decodeCommand, encodeCommand } from '../../ledger/command-codec.ts';
import { Ledger } from '../../ledger/ledger.ts';
import { decodeLedger, encodeLedger, hashLedger } from '../../ledger/ledger-codec.ts';
import { BOOTSTRAP_PERSIST } from '../../raft/cluster-bootstrap.ts';
import type { Dropped, Effect, Persist, Rejected, RoleChanged } from '../../raft/effect.ts';
import type { GroupRecord } from '../../raft/group-identity.ts';
import type { Input } from '../../raft/input.ts';
import {
  computeEntryBytes,
  type LogIndex,
  type NodeId,
  type RaftEntry,
  type Term,
} from '../../raft/log-entry.ts';
import type { Message } from '../../raft/message.ts';
import type { RaftOptions } from '../../raft/options.ts';
import { RaftNode } from '../../raft/raft-node.ts';
import type { RestoredState } from '../../raft/restored-state.ts';
import type { Snapshot } from '../../raft/snapshot.ts';
import { getRaftStatus, type RaftStatus } from '../../raft/status.ts';
import { step } from '../../raft/step.ts';
import type { Clocks } from '../clocks.ts';
import type { Checkpoint } from './divergence.ts';
import type { PeerCounts } from './peer-counts.ts';
import { Proposals } from './proposals.ts';

/** Replaying this many entries after a restart takes a few milliseconds. */
export const CHECKPOINT_ENTRIES = 4096;
/** Large entries trigger an earlier snapshot, because the in-memory log is limited to 64 MiB. */
const SNAPSHOT_BYTES = 8 * 1024 * 1024;
/** Raft limits the bytes in flight. This maximum keeps one proposal from using all of them. */
const PROPOSAL_BYTES_MAX = 256 * 1024;

export interface VoterDependencies {
  readonly options: RaftOptions;
  readonly restored: RestoredState;
  readonly disk: VoterDisk;
  readonly clocks: Clocks;
  readonly counts: PeerCounts;
  /** Delivery is not guaranteed. */
  readonly send: (to: NodeId, message: Message) => void;
  /** While this returns false, the voter starts no election. */
  readonly mayCampaign: () => boolean;
  /** Called after each input. The input may have changed the Raft role, the ledger or the last confirmed heartbeat. */
  readonly onStep: () => void;
  readonly onEvent: (event: VoterEvent) => void;
}

export type VoterEvent = RoleChanged | Dropped | VoterFailed;

export interface VoterFailed {
  readonly kind: 'voter-failed';
  readonly error: Error;
}

/** A voter's storage. The first failure stops the voter. */
export interface VoterDisk {
  /** Resolves once the data is durable. Calls do not overlap. */
  persist(effect: Persist): Promise<void>;
  compact(through: LogIndex): Promise<void>;
  saveGroup(group: GroupRecord): Promise<void>;
  /** Never rejects. */
  close(): Promise<void>;
}

/**
 * Storage for a single voter without a data directory. Its state is lost on exit, like in-memory counters. This is
 * safe, because no peer relies on that state.
 */
export const VOLATILE_DISK: VoterDisk = {
  persist: () => Promise.resolve(),
  compact: () => Promise.resolve(),
  saveGroup: () => Promise.resolve(),
  close: () => Promise.resolve(),
};

export class Voter {
  readonly #deps: VoterDependencies;
  readonly #node: RaftNode;
  readonly #proposals: Proposals;
  /** Queues inputs that arise while another is processed. It is empty otherwise. */
  readonly #inputs: Input[] = [];
  #ledger = new Ledger();
  #isStarted = false;
  #isStepping = false;
  #timer: NodeJS.Timeout | undefined;
  #failure: Error | null = null;
  #isClosed = false;
  #checkpoint: Checkpoint | null = null;
  #bytesSinceSnapshot = 0;
  #transfer: { readonly id: number; readonly resolve: (isTransferred: boolean) => void } | null =
    null;
  #lastRequestId = 0;

  /** Throws a RangeError if the options or the restored state are invalid. */
  constructor(deps: VoterDependencies) {
    const { options, restored, clocks } = deps;
    this.#deps = deps;
    this.#proposals = new Proposals(deps.counts);
    this.#node = RaftNode.restore(options, restored, clocks.monotonic(), clocks.random());
    if (restored.snapshot !== null) this.#ledger = decodeLedger(restored.snapshot.bytes);
  }

  /** Mutated by each applied entry, and replaced when a snapshot is installed. */
  get ledger(): Ledger {
    return this.#ledger;
  }

  get status(): RaftStatus {
    return getRaftStatus(this.#node);
  }

  get failure(): Error | null {
    return this.#failure;
  }

  get checkpoint(): Checkpoint | null {
    return this.#checkpoint;
  }

  /** `receive` ignores messages until this is called. */
  start(): void {
    this.#isStarted = true;
    this.#tick();
  }

  /** Starts as a founding member of a new group. See ClusterBootstrap. */
  bootstrap(): void {
    if (this.#isStopped) return;
    this.#afterDiskWrite(this.#deps.disk.persist(BOOTSTRAP_PERSIST), () => this.start());
  }

  /** Calls `onSaved` once the record is durable. A failed write stops the voter. */
  saveGroup(group: GroupRecord, onSaved: () => void): void {
    this.#afterDiskWrite(this.#deps.disk.saveGroup(group), onSaved);
  }

  receive(message: Message): void {
    if (!this.#isStarted) return;
    if (message.body.kind === 'timeout-now' && !this.#deps.mayCampaign()) return;
    this.#process({ kind: 'message', message });
  }

  /** Replaces `receive` until the voter has recovered from a lost disk and is started. See rejoin.ts. */
  receiveWhileRejoining(message: Message, rejoinTerm: Term): void {
    this.#process({ kind: 'message', message, rejoinTerm });
  }

  /**
   * Resolves to true if all commands were applied. Resolves to false if a command was rejected or overwritten, or if
   * this voter lost leadership. The caller must add its own timeout.
   */
  async propose(commands: readonly Command[]): Promise<boolean> {
    const results = splitIntoProposals(commands.map(encodeCommand)).map((payloads) => {
      const id = ++this.#lastRequestId;
      const result = this.#proposals.add(id, payloads.length);
      this.#process({ kind: 'propose', id, payloads });
      return result;
    });
    return (await Promise.all(results)).every(Boolean);
  }

  /** Transfers leadership and resolves to whether it succeeded. Resolves to false immediately on a non-leader. */
  transfer(): Promise<boolean> {
    if (this.#node.role.kind !== 'leader' || this.#transfer !== null || this.#isStopped) {
      return Promise.resolve(false);
    }
    const id = ++this.#lastRequestId;
    return new Promise((resolve) => {
      this.#transfer = { id, resolve };
      this.#process({ kind: 'transfer', id, to: null });
    });
  }

  /** Stops sending and releases the disk. */
  async close(): Promise<void> {
    this.#isClosed = true;
    this.#stop();
    await this.#deps.disk.close();
  }

  get #isStopped(): boolean {
    return this.#failure !== null || this.#isClosed;
  }

  #tick(): void {
    const isLeader = this.#node.role.kind === 'leader';
    if (isLeader || this.#deps.mayCampaign()) {
      this.#process({ kind: 'tick', random: this.#deps.clocks.random() });
    } else this.#setTimer(this.#deps.clocks.monotonic() + this.#deps.options.electionTimeoutMs);
  }

  #process(input: Input): void {
    this.#inputs.push(input);
    if (this.#isStepping) return;
    this.#isStepping = true;
    try {
      for (let next = this.#inputs.shift(); next !== undefined; next = this.#inputs.shift()) {
        if (!this.#isStopped) this.#step(next);
      }
    } catch (error) {
      this.#fail(error);
    } finally {
      this.#inputs.length = 0;
      this.#isStepping = false;
    }
    if (this.#isStopped) this.#proposals.failAll();
    this.#deps.onStep();
  }

  #step(input: Input): void {
    for (const effect of step(this.#node, input, this.#deps.clocks.monotonic())) {
      this.#runEffect(effect);
    }
  }

  #runEffect(effect: Effect): void {
    switch (effect.kind) {
      case 'persist': {
        const { sequence } = effect;
        this.#afterDiskWrite(this.#deps.disk.persist(effect), () =>
          this.#process({ kind: 'persisted', sequence }),
        );
        return;
      }
      case 'compact':
        this.#afterDiskWrite(this.#deps.disk.compact(effect.through), () => undefined);
        return;
      case 'send':
        this.#deps.send(effect.to, effect.message);
        return;
      case 'apply':
        for (const entry of effect.entries) this.#apply(entry);
        return;
      case 'install-snapshot':
        this.#installSnapshot(effect.snapshot);
        return;
      case 'take-snapshot':
        this.#takeSnapshot(effect.index);
        return;
      case 'set-timer':
        this.#setTimer(effect.at);
        return;
      case 'accepted':
        this.#proposals.onAccepted(effect);
        return;
      case 'refused':
        this.#onRejected(effect);
        return;
      case 'role-changed':
        this.#onRoleChanged(effect);
        return;
      case 'dropped':
        this.#deps.onEvent(effect);
        return;
    }
  }

  #afterDiskWrite(write: Promise<void>, onSuccess: () => void): void {
    write.then(onSuccess).catch((error: unknown) => {
      if (!this.#isStopped) this.#fail(error);
    });
  }

  #apply(entry: RaftEntry): void {
    const { index, term, payload } = entry;
    const command = payload === null ? null : decodeCommand(payload);
    if (command !== null) {
      const outcome = this.#ledger.apply(command, term);
      if (outcome.kind === 'reported') this.#deps.counts.excessHits += outcome.excess;
    }
    this.#bytesSinceSnapshot += computeEntryBytes(entry);
    if (index % CHECKPOINT_ENTRIES === 0) {
      this.#checkpoint = { index, fingerprint: hashLedger(this.#ledger) };
      this.#takeSnapshot(index);
    } else if (this.#bytesSinceSnapshot >= SNAPSHOT_BYTES) this.#takeSnapshot(index);
    this.#proposals.onApplied(entry);
  }

  #takeSnapshot(index: LogIndex): void {
    this.#bytesSinceSnapshot = 0;
    this.#deps.counts.snapshots += 1;
    this.#inputs.push({ kind: 'snapshot-created', index, bytes: encodeLedger(this.#ledger) });
  }

  #installSnapshot({ meta, bytes }: Snapshot): void {
    this.#ledger = decodeLedger(bytes);
    this.#bytesSinceSnapshot = 0;
    if (meta.index % CHECKPOINT_ENTRIES === 0) {
      this.#checkpoint = { index: meta.index, fingerprint: hashLedger(this.#ledger) };
    }
  }

  #onRejected({ request, id }: Rejected): void {
    if (request === 'propose') this.#proposals.onRejected(id);
    else if (request === 'transfer' && id === this.#transfer?.id) this.#endTransfer(false);
  }

  #onRoleChanged(role: RoleChanged): void {
    if (role.role !== 'leader') {
      this.#proposals.failAll();
      this.#endTransfer(true);
    }
    this.#deps.onEvent(role);
  }

  #endTransfer(isTransferred: boolean): void {
    const transfer = this.#transfer;
    this.#transfer = null;
    transfer?.resolve(isTransferred);
  }

  #setTimer(deadline: MonotonicMs): void {
    clearTimeout(this.#timer);
    if (this.#isStopped) return;
    // Round up, because a timer that fires early would only have to be set again.
    const ms = Math.max(0, Math.ceil(deadline - this.#deps.clocks.monotonic()));
    this.#timer = setTimeout(() => this.#tick(), ms).unref();
  }

  #fail(error: unknown): void {
    this.#failure = error instanceof Error ? error : new Error(String(error));
    this.#stop();
    void this.#deps.disk.close();
    this.#deps.onEvent({ kind: 'voter-failed', error: this.#failure });
    this.#deps.onStep();
  }

  #stop(): void {
    clearTimeout(this.#timer);
    this.#proposals.failAll();
    this.#endTransfer(false);
  }
}

/** Splits payloads into proposals of at most PROPOSAL_BYTES_MAX. Raft accepts each proposal atomically. */
function splitIntoProposals(payloads: readonly Uint8Array[]): Uint8Array[][] {
  const chunks: Uint8Array[][] = [];
  let remainingBytes = 0;
  for (const payload of payloads) {
    if (chunks.length === 0 || payload.length > remainingBytes) {
      chunks.push([]);
      remainingBytes = PROPOSAL_BYTES_MAX;
    }
    chunks.at(-1)?.push(payload);
    remainingBytes -= payload.length;
  }
  return chunks;
}
