/**
 * A voter's entire state. Only `step` mutates it, so two nodes restored from the same state produce the same effects
 * for the same inputs. Other modules read it through `getRaftStatus`.
 *
 * The term, vote, log and snapshot are persistent (Raft thesis, 3.8). After a restart, a node is a follower and its
 * state machine starts from the snapshot.
 */
import type { DurationMs, MonotonicMs } from '../../core/time.ts';
import { Durability } from './durability.ts';
import type { Effect, RoleChanged } from './effect.ts';
import { LOG_START, type LogIndex, type NodeId, type Term } from './log-entry.ts';
import { assertOptions, type RaftOptions } from './options.ts';
import { RaftLog } from './raft-log.ts';
import { assertRestorable, type RestoredState, selectEntriesAfter } from './restored-state.ts';
import type { Role } from './role.ts';
import type { Snapshot } from './snapshot.ts';

export class RaftNode {
  readonly options: RaftOptions;
  readonly log: RaftLog;
  readonly durability: Durability;
  /** The time of the current step. Never decreases, even if the caller's clock does. */
  now: MonotonicMs;
  term: Term;
  vote: NodeId | null;
  role: Role = { kind: 'follower', leader: null, lastContactAt: null, incoming: null };
  /** The latest durable snapshot. The log may still hold entries that it covers. */
  snapshot: Snapshot | null;
  /** The index of the state machine's latest snapshot, whether or not it is durable yet. */
  createdSnapshotIndex: LogIndex = 0;
  commit: LogIndex;
  applied: LogIndex;
  electionTimeoutMs: DurationMs;
  /** Unused while the node is the leader. */
  electionDeadline: MonotonicMs;
  /** Each peer's latest incarnation in this term, a number that grows with each restart. */
  readonly incarnations = new Map<NodeId, number>();
  /** The actions that the current step returns to its caller. */
  effects: Effect[] = [];
  /** The role and timer last returned as effects. `step` returns only changes. */
  emittedRole: RoleChanged | null = null;
  emittedTimer: MonotonicMs | null = null;

  /**
   * Creates a node from its persisted state. The caller should send it a `tick` immediately. `random` is uniform in
   * [0, 1). Throws a RangeError if the options are invalid or the state is inconsistent.
   */
  static restore(
    options: RaftOptions,
    restored: RestoredState,
    now: MonotonicMs,
    random: number,
  ): RaftNode {
    assertOptions(options);
    assertRestorable(options, restored);
    return new RaftNode(options, restored, now, random);
  }

  private constructor(
    options: RaftOptions,
    { term, vote, snapshot, entries }: RestoredState,
    now: MonotonicMs,
    random: number,
  ) {
    const base = snapshot?.meta ?? LOG_START;
    this.options = options;
    this.log = new RaftLog(base);
    this.log.append(selectEntriesAfter(base, entries));
    this.durability = new Durability(this.log.last.index, options.limits.heldMax);
    const { index: last } = this.log.last;
    // Entries that conflict with the snapshot were skipped. Storage must delete them before the next append.
    if ((entries.at(-1)?.index ?? 0) > last) this.durability.recordTruncation(last + 1);
    this.now = now;
    this.term = term;
    this.vote = vote;
    this.snapshot = snapshot;
    this.commit = base.index;
    this.applied = base.index;
    this.electionTimeoutMs = options.electionTimeoutMs * (1 + random);
    // A single voter elects itself on its first tick, through the normal election path.
    this.electionDeadline = options.voters.length === 1 ? now : now + this.electionTimeoutMs;
  }

  get id(): NodeId {
    return this.options.id;
  }

  get quorum(): number {
    return Math.floor(this.options.voters.length / 2) + 1;
  }

  get peers(): readonly NodeId[] {
    return this.options.voters.filter((voter) => voter !== this.id);
  }

  /** The current leader, which may be this node. Null if unknown. */
  get leader(): NodeId | null {
    if (this.role.kind === 'leader') return this.id;
    return this.role.kind === 'follower' ? this.role.leader : null;
  }
}
