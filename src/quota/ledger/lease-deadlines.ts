/**
 * The time until which the Raft leader must assume that each session (one run of a replica) may be spending its shares.
 * A lease is measured from the start of a *confirmed* heartbeat round, one that a quorum acknowledged. No newer leader
 * can have been elected before that round. A new leader waits a full lease TTL after its election, which outlasts every
 * lease from earlier leaders.
 */
import type { DurationMs, MonotonicMs } from '../../core/time.ts';
import type { SessionId } from './command.ts';
import { type QuotaOptions, toGrantorWaitMs, toMaxRealMs } from './options.ts';

export class LeaseDeadlines {
  readonly #options: QuotaOptions;
  readonly #deadlines = new Map<SessionId, MonotonicMs>();

  /** `sessions` are the sessions in the ledger when the leader becomes ready. */
  constructor(options: QuotaOptions, sessions: Iterable<SessionId>, electedAt: MonotonicMs) {
    this.#options = options;
    const until = electedAt + toGrantorWaitMs(options.ttlMs, options);
    for (const session of sessions) this.#deadlines.set(session, until);
  }

  /**
   * Returns the longest lease that may be granted at `now`. `confirmedAt` is the start of the last confirmed round, or
   * null.
   */
  computeGrantableMs(now: MonotonicMs, confirmedAt: MonotonicMs | null): DurationMs {
    if (confirmedAt === null) return 0;
    const age = toMaxRealMs(Math.max(0, now - confirmedAt), this.#options);
    return Math.max(0, Math.floor(this.#options.ttlMs - age));
  }

  extend(session: SessionId, now: MonotonicMs, grantedMs: DurationMs): void {
    if (grantedMs <= 0) return;
    const until = now + toGrantorWaitMs(grantedMs, this.#options);
    this.#deadlines.set(session, Math.max(until, this.get(session, now)));
  }

  /** Returns the deadline on the leader's clock. A new session gets one TTL to send its next lease request. */
  get(session: SessionId, now: MonotonicMs): MonotonicMs {
    const known = this.#deadlines.get(session);
    if (known !== undefined) return known;
    const until = now + toGrantorWaitMs(this.#options.ttlMs, this.#options);
    this.#deadlines.set(session, until);
    return until;
  }

  /** Drops the sessions that are no longer in the ledger. */
  retainOnly(sessions: ReadonlyMap<SessionId, unknown>): void {
    for (const session of this.#deadlines.keys()) {
      if (!sessions.has(session)) this.#deadlines.delete(session);
    }
  }
}
