/** A harness that drives one node with forged messages from its peers. */
import type { Effect } from '../../../../src/quota/raft/effect.ts';
import type { NodeId, RaftEntry, Term } from '../../../../src/quota/raft/log-entry.ts';
import type {
  Append,
  ConflictHint,
  Message,
  MessageBody,
} from '../../../../src/quota/raft/message.ts';
import type { RaftNode } from '../../../../src/quota/raft/raft-node.ts';
import type { RestoredState } from '../../../../src/quota/raft/restored-state.ts';
import { type ClusterOptions, ELECTION_MS, TestCluster } from './test-cluster.ts';

type Kind = MessageBody['kind'];
type BodyOf<K extends Kind> = Extract<MessageBody, { kind: K }>;
type EffectOf<K extends Effect['kind']> = Extract<Effect, { kind: K }>;

/** The command defaults to the index. Null creates a no-op. */
export function entry(
  index: number,
  term: Term,
  command: string | null = String(index),
): RaftEntry {
  return { index, term, payload: command === null ? null : new TextEncoder().encode(command) };
}

/** Creates one entry per term, starting at index 1. */
export function entries(...terms: readonly Term[]): RaftEntry[] {
  return terms.map((term, i) => entry(i + 1, term));
}

export interface FixtureOptions extends ClusterOptions {
  readonly voters?: number;
  readonly disk?: Partial<RestoredState>;
}

/** The node under test has ID 1. Its peers are 2, 3 and so on. */
export class Fixture {
  readonly cluster: TestCluster;
  #lastEffects: readonly Effect[] = [];

  constructor({ voters = 3, disk, ...options }: FixtureOptions = {}) {
    this.cluster = new TestCluster(voters, options);
    if (disk === undefined) return;
    Object.assign(this.cluster.host('1').disk, disk);
    this.cluster.crash('1');
    this.cluster.restart('1');
  }

  get node(): RaftNode {
    return this.cluster.node('1');
  }

  /** Delivers a message to node 1 and returns the messages it sends in response. */
  receive(from: NodeId, term: Term, body: MessageBody): Message[] {
    return this.capture(() => this.cluster.deliver(this.cluster.forge(from, '1', term, body)));
  }

  append(from: NodeId, term: Term, append: Partial<Append> = {}): Message[] {
    const defaults = { prev: { index: 0, term: 0 }, entries: [], commit: 0, round: 1 };
    return this.receive(from, term, { kind: 'append', ...defaults, ...append });
  }

  match(from: NodeId, match: number, round = 0): Message[] {
    const reply = { kind: 'append-reply', isMatch: true, match, isFull: false, round } as const;
    return this.receive(from, this.node.term, reply);
  }

  /** Rejects the append that follows `prevIndex`. */
  reject(from: NodeId, prevIndex: number, conflict: ConflictHint, round = 0): Message[] {
    const reply = { kind: 'append-reply', isMatch: false, prevIndex, conflict, round } as const;
    return this.receive(from, this.node.term, reply);
  }

  propose(...commands: string[]): Message[] {
    return this.capture(() => this.cluster.propose('1', ...commands));
  }

  /** Completes node 1's in-flight persist. */
  persist(): Message[] {
    return this.capture(() => this.cluster.persist('1'));
  }

  vote(from: NodeId, term: Term, last = { index: 0, term: 0 }, isTransfer = false): boolean | null {
    const [reply] = this.receive(from, term, { kind: 'vote', last, isTransfer });
    return reply?.body.kind === 'vote-reply' ? reply.body.isGranted : null;
  }

  preVote(from: NodeId, campaignTerm: Term, last = { index: 0, term: 0 }): boolean | null {
    const [reply] = this.receive(from, campaignTerm - 1, { kind: 'pre-vote', campaignTerm, last });
    return reply?.body.kind === 'pre-vote-reply' ? reply.body.isGranted : null;
  }

  /** Advances the clock and ticks node 1. */
  wait(ms: number): Message[] {
    this.cluster.now += ms;
    return this.capture(() => this.cluster.tick('1'));
  }

  /** Elects node 1 with the minimum quorum. */
  elect(): Message[] {
    this.wait(this.node.electionDeadline - this.cluster.now);
    const voters = this.node.peers.slice(0, this.node.quorum - 1);
    const campaignTerm = this.node.term + 1;
    for (const peer of voters) {
      this.receive(peer, this.node.term, { kind: 'pre-vote-reply', campaignTerm, isGranted: true });
    }
    return voters.flatMap((peer) =>
      this.receive(peer, campaignTerm, { kind: 'vote-reply', isGranted: true }),
    );
  }

  /** Runs `action` and returns the messages it caused. */
  capture(action: () => void): Message[] {
    this.cluster.network = [];
    this.cluster.effects = [];
    action();
    this.#lastEffects = this.cluster.effects.map(({ effect }) => effect);
    return this.cluster.network;
  }

  /** Returns the last action's effects of this kind. */
  effects<K extends Effect['kind']>(kind: K): EffectOf<K>[] {
    return this.#lastEffects.filter((effect): effect is EffectOf<K> => effect.kind === kind);
  }
}

export function createLeader(options: FixtureOptions = {}): Fixture {
  const fixture = new Fixture(options);
  fixture.elect();
  return fixture;
}

/** Returns the bodies of this kind, optionally only those sent to `to`. */
export function filterBodies<K extends Kind>(
  messages: readonly Message[],
  kind: K,
  to?: NodeId,
): BodyOf<K>[] {
  return messages
    .filter((message) => to === undefined || message.to === to)
    .map(({ body }) => body)
    .filter((body): body is BodyOf<K> => body.kind === kind);
}

export const T = ELECTION_MS;
