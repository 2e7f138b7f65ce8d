/**
 * Models Raft's guarantees without running Raft. There is one log, and commands commit shortly after they are proposed.
 * Only one leader's proposals count, but deposed leaders keep responding for a while. A new leader may be elected right
 * after the old one's last confirmed round, and may commit some of its pending commands.
 */
import type { Command, SessionId } from '../../../../src/core/quota/command.ts';
import { Grantor } from '../../../../src/core/quota/grantor.ts';
import { Ledger } from '../../../../src/core/quota/ledger.ts';
import { decodeLedger, encodeLedger, hashLedger } from '../../../../src/core/quota/ledger-codec.ts';
import type { QuotaOptions } from '../../../../src/core/quota/options.ts';
import type { DriftingClock } from './drifting-clock.ts';

export interface Voter {
  readonly id: number;
  readonly clock: DriftingClock;
  /** The voter is paused until this true time. */
  stalledUntil: number;
}

export interface Leader {
  readonly term: number;
  readonly voter: Voter;
  readonly grantor: Grantor;
  readonly ledger: Ledger;
  /** Start of the latest confirmed round, on the leader's monotonic clock. */
  confirmedAt: number | null;
  /** The leader responds until this true time, even if deposed. */
  believesUntil: number;
  /** Commands proposed but not yet committed. */
  readonly pending: Command[];
}

/** Commits between ledger comparisons, which dominate a run's cost. */
const COMPARE_EVERY = 16;

export class ModelLog {
  readonly #options: QuotaOptions;
  /** The ledger with every committed command applied. */
  readonly truth: Ledger;
  leader: Leader | null = null;
  /** Hits that holders reported beyond their grants. */
  excess = 0;
  /** Maps each session ID that `set-time` replaced to the new ID. */
  readonly #renumbered = new Map<SessionId, SessionId>();
  /** The ledger's generation before each `set-time`. Later sessions have higher IDs. */
  readonly #rewoundAfter: number[] = [];
  #term = 0;
  #commitCount = 0;

  constructor(options: QuotaOptions) {
    this.#options = options;
    this.truth = new Ledger();
  }

  /** `kept` is the number of the old leader's pending commands that still commit. */
  elect(voter: Voter, now: number, kept: number): Leader {
    const { leader: old } = this;
    for (const command of old?.pending.slice(0, kept) ?? []) this.#commit(command, old!.term);
    this.#term += 1;
    this.#commit(
      { kind: 'close-session', ts: Math.floor(voter.clock.at(now).wall), session: 0 },
      this.#term,
    );
    const ledger = decodeLedger(encodeLedger(this.truth));
    const since = voter.clock.at(now);
    const leadership = {
      term: this.#term,
      electedAt: since.at,
      since,
      ownInstance: `h${voter.id}`,
    };
    const grantor = new Grantor(this.#options, ledger, leadership);
    this.leader = {
      term: this.#term,
      voter,
      grantor,
      ledger,
      confirmedAt: null,
      believesUntil: Infinity,
      pending: [],
    };
    return this.leader;
  }

  /** Commits the leader's oldest pending command and applies it to the leader's ledger. */
  commitNext(leader: Leader): void {
    const command = leader.pending.shift();
    if (command === undefined || leader !== this.leader) return;
    leader.ledger.apply(command, leader.term);
    this.#commit(command, leader.term);
    this.#commitCount += 1;
    if (this.#commitCount % COMPARE_EVERY !== 0) return;
    const [leaderHash, truthHash] = [hashLedger(leader.ledger), hashLedger(this.truth)];
    if (leaderHash !== truthHash)
      throw new Error('two ledgers diverged after applying the same log');
  }

  /** A holder keeps its old session ID after `set-time`, until its next lease request. */
  findCurrentId(id: SessionId): SessionId {
    const next = this.#renumbered.get(id);
    return next === undefined ? id : this.findCurrentId(next);
  }

  /** Counts the `set-time` commands before the session got this ID. After each one, windows can occur again. */
  countRewinds(id: SessionId): number {
    return this.#rewoundAfter.filter((generation) => generation < id).length;
  }

  #commit(command: Command, term: number): void {
    const isRewind = command.kind === 'set-time' && command.ts < this.truth.time;
    if (isRewind) this.#rewoundAfter.push(this.truth.generation);
    const sessions = isRewind ? [...this.truth.sessions.values()] : [];
    const outcome = this.truth.apply(command, term);
    for (const { id, instance, incarnation } of sessions)
      this.#renumbered.set(id, this.truth.findSession(instance, incarnation)!.id);
    if (outcome.kind === 'reported') this.excess += outcome.excess;
  }
}
