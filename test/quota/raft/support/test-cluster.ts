/**
 * An in-memory cluster with disks, a network and one clock. Nothing happens on its own, so the test controls the order
 * of events.
 */
import type { Effect, Persist } from '../../../../src/quota/raft/effect.ts';
import type { Input } from '../../../../src/quota/raft/input.ts';
import type { NodeId, RaftEntry } from '../../../../src/quota/raft/log-entry.ts';
import type { Message, MessageBody } from '../../../../src/quota/raft/message.ts';
import { MESSAGE_VERSION } from '../../../../src/quota/raft/message.ts';
import {
  RAFT_LIMITS,
  type RaftLimits,
  type RaftOptions,
} from '../../../../src/quota/raft/options.ts';
import { RaftNode } from '../../../../src/quota/raft/raft-node.ts';
import { step } from '../../../../src/quota/raft/step.ts';
import { TestDisk } from './disk.ts';

/** The election timeout T, which gives a heartbeat every 10 ms. */
export const ELECTION_MS = 100;

export interface Host {
  readonly id: NodeId;
  readonly disk: TestDisk;
  /** Null while the node is down. */
  node: RaftNode | null;
  incarnation: number;
  /** The in-flight persist. */
  pending: Persist | null;
  /** If true, persists complete immediately. */
  isDiskFast: boolean;
  /** The state machine, which is the list of applied commands. */
  stateMachine: string[];
  /** The random value passed to ticks. */
  random: number;
}

/** Observes every step, and may throw to fail the test. */
export interface Observer {
  beforeInput?(host: Host, input: Input): void;
  afterStep?(host: Host, input: Input, effects: readonly Effect[]): void;
}

export interface ClusterOptions {
  readonly limits?: Partial<RaftLimits>;
  readonly observers?: readonly Observer[];
}

export class TestCluster {
  now = 0;
  readonly hosts = new Map<NodeId, Host>();
  /** Messages in flight. */
  network: Message[] = [];
  /** All effects since this list was last cleared. */
  effects: { id: NodeId; effect: Effect }[] = [];
  readonly #options: ClusterOptions;
  readonly #voters: readonly NodeId[];
  #requests = 0;

  constructor(count: number, options: ClusterOptions = {}) {
    this.#options = options;
    this.#voters = Array.from({ length: count }, (_, i) => String(i + 1));
    for (const id of this.#voters) {
      this.hosts.set(id, {
        id,
        disk: new TestDisk(),
        node: null,
        incarnation: 0,
        pending: null,
        isDiskFast: true,
        stateMachine: [],
        random: 0,
      });
      this.restart(id);
    }
  }

  get voters(): readonly NodeId[] {
    return this.#voters;
  }

  host(id: NodeId): Host {
    const host = this.hosts.get(id);
    if (host === undefined) throw new RangeError(`unknown node ${id}`);
    return host;
  }

  /** Throws if the node is down. */
  node(id: NodeId): RaftNode {
    const { node } = this.host(id);
    if (node === null) throw new RangeError(`node ${id} is down`);
    return node;
  }

  buildOptions(id: NodeId): RaftOptions {
    return {
      id,
      clusterId: 'test',
      incarnation: this.host(id).incarnation,
      voters: this.#voters,
      electionTimeoutMs: ELECTION_MS,
      limits: { ...RAFT_LIMITS, ...this.#options.limits },
    };
  }

  /** Steps the node and executes its effects. */
  input(id: NodeId, input: Input): readonly Effect[] {
    const host = this.host(id);
    const observers = this.#options.observers ?? [];
    for (const observer of observers) observer.beforeInput?.(host, input);
    const effects = step(this.node(id), input, this.now);
    for (const effect of effects) {
      this.effects.push({ id, effect });
      this.#execute(host, effect);
    }
    for (const observer of observers) observer.afterStep?.(host, input, effects);
    if (host.isDiskFast) this.persist(id);
    return effects;
  }

  tick(id: NodeId): void {
    this.input(id, { kind: 'tick', random: this.host(id).random });
  }

  /** Advances the clock to the node's timer and ticks it. */
  tickToTimer(id: NodeId): void {
    this.now = Math.max(this.now, this.node(id).emittedTimer ?? this.node(id).electionDeadline);
    this.tick(id);
  }

  /** Completes the node's in-flight persist. */
  persist(id: NodeId): void {
    const host = this.host(id);
    const { pending } = host;
    if (pending === null || host.node === null) return;
    host.pending = null;
    host.disk.write(pending);
    this.input(id, { kind: 'persisted', sequence: pending.sequence });
  }

  /** `written` is how much of the in-flight persist reaches the disk. */
  crash(id: NodeId, written: 'nothing' | 'snapshot' | 'all' = 'nothing'): void {
    const host = this.host(id);
    if (host.pending !== null && written === 'all') host.disk.write(host.pending);
    if (host.pending !== null && written === 'snapshot') host.disk.writeSnapshotOnly(host.pending);
    host.pending = null;
    host.node = null;
  }

  restart(id: NodeId): void {
    const host = this.host(id);
    if (host.node !== null) return;
    host.incarnation++;
    host.stateMachine =
      host.disk.snapshot === null ? [] : decodeStateMachine(host.disk.snapshot.bytes);
    host.node = RaftNode.restore(this.buildOptions(id), host.disk, this.now, host.random);
  }

  /** Removes the message from the network and delivers it if the recipient is up. */
  deliver(message: Message): void {
    this.lose(message);
    this.deliverCopy(message);
  }

  deliverCopy(message: Message): void {
    if (this.host(message.to).node !== null) this.input(message.to, { kind: 'message', message });
  }

  lose(message: Message): void {
    this.network = this.network.filter((queued) => queued !== message);
  }

  /** Delivers messages until none are left. Throws after `limit` messages. */
  deliverAll(shouldDeliver: (message: Message) => boolean = () => true, limit = 10_000): void {
    for (let count = 0; count < limit; count++) {
      const message = this.network[0];
      if (message === undefined) return;
      if (shouldDeliver(message)) this.deliver(message);
      else this.lose(message);
    }
    throw new Error(`messages are still in flight after ${limit} deliveries`);
  }

  /** Builds a message as if `from` had sent it. */
  forge(from: NodeId, to: NodeId, term: number, body: MessageBody): Message {
    const { clusterId, incarnation } = this.buildOptions(from);
    return { version: MESSAGE_VERSION, clusterId, from, to, incarnation, term, body };
  }

  /** Elects `id`, which must be able to win, and delivers all messages. */
  elect(id: NodeId): void {
    this.tickToTimer(id);
    this.deliverAll();
    if (this.node(id).role.kind !== 'leader') throw new Error(`node ${id} was not elected`);
  }

  propose(id: NodeId, ...commands: readonly string[]): readonly Effect[] {
    const payloads = commands.map((command) => new TextEncoder().encode(command));
    return this.input(id, { kind: 'propose', id: ++this.#requests, payloads });
  }

  /** Runs `times` complete heartbeat rounds. */
  heartbeat(id: NodeId, times = 1): void {
    for (let i = 0; i < times; i++) {
      this.tickToTimer(id);
      this.deliverAll();
    }
  }

  /** Snapshots everything that the node has applied. */
  snapshot(id: NodeId): readonly Effect[] {
    const { applied } = this.node(id);
    const bytes = new TextEncoder().encode(JSON.stringify(this.host(id).stateMachine));
    return this.input(id, { kind: 'snapshot-created', index: applied, bytes });
  }

  #execute(host: Host, effect: Effect): void {
    if (effect.kind === 'persist') host.pending = effect;
    else if (effect.kind === 'send') this.network.push(effect.message);
    else if (effect.kind === 'compact') host.disk.compact(effect.through);
    else if (effect.kind === 'apply') host.stateMachine.push(...decodeCommands(effect.entries));
    else if (effect.kind === 'install-snapshot')
      host.stateMachine = decodeStateMachine(effect.snapshot.bytes);
  }
}

/** Decodes the commands, skipping no-ops. */
export function decodeCommands(entries: readonly RaftEntry[]): string[] {
  return entries.flatMap(({ payload }) => (payload === null ? [] : [decodeCommand(payload)]));
}

function decodeCommand(payload: Uint8Array): string {
  return new TextDecoder().decode(payload);
}

function decodeStateMachine(bytes: Uint8Array): string[] {
  if (bytes.length === 0) return [];
  return (JSON.parse(new TextDecoder().decode(bytes)) as unknown[]).map(String);
}

/** Formats each entry as index/term and command, for example `1/1 2/1x`. */
export function formatLog(node: RaftNode): string {
  const { base, last } = node.log;
  const entries = node.log.slice(base.index + 1, last.index);
  const texts = entries.map(({ index, term, payload }) =>
    payload === null ? `${index}/${term}` : `${index}/${term}${decodeCommand(payload)}`,
  );
  return [...(base.index > 0 ? [`(${base.index}/${base.term})`] : []), ...texts].join(' ');
}
