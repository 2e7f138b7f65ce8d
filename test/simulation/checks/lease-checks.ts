/**
 * Checks the lease invariants in true time on every spend, lease response and committed command. Between these events a
 * share can only expire.
 */
import type { Command, SessionId } from '../../../src/quota/ledger/command.ts';
import type { Holder } from '../../../src/quota/ledger/holder.ts';
import type { Ledger } from '../../../src/quota/ledger/ledger.ts';
import { isLowerVersion, type LedgerVersion } from '../../../src/quota/ledger/message.ts';
import type { QuotaOptions } from '../../../src/quota/ledger/options.ts';
import { isRevoking, type Session } from '../../../src/quota/ledger/share.ts';
import type { EventQueue } from '../event-queue.ts';
import type { Machine } from '../machine.ts';
import { ELECTION_MS } from '../scenario.ts';
import { violated } from '../violation.ts';
import type { IntervalOracle } from './interval-oracle.ts';
import { RateLevel } from './rate-level.ts';

/**
 * Q8 starts when the leader applies a decrease. Followers may commit it up to an election timeout earlier if the
 * leader's disk is slow.
 */
const APPLIED_MS_MAX = ELECTION_MS;

/** A replica as the checks see it. */
export interface WatchedReplica {
  readonly machine: Machine;
  readonly holder: Holder | null;
  readonly answeredSentAt: number;
}

interface WindowSums {
  /** Identifies the window to the oracle, even after the ledger time is set back. */
  readonly id: number;
  hits: number;
  /** The highest limit while the window was current. */
  limit: number;
  readonly bySession: Map<SessionId, number>;
}

export interface LeaseCheckDependencies {
  readonly options: QuotaOptions;
  readonly queue: EventQueue;
  /** The ledger of all committed commands. */
  readonly truth: Ledger;
  readonly replicas: readonly WatchedReplica[];
  readonly oracle: IntervalOracle;
}

export class LeaseChecks {
  readonly #options: QuotaOptions;
  readonly #queue: EventQueue;
  readonly #truth: Ledger;
  readonly #replicas: readonly WatchedReplica[];
  readonly #oracle: IntervalOracle;
  /** Sums by count resource, then by era and window. */
  readonly #windows = new Map<string, Map<string, WindowSums>>();
  /** The current window of each count resource. */
  readonly #currentWindows = new Map<string, WindowSums>();
  /** The first session ID after each time the ledger was set back. */
  readonly #eras: SessionId[] = [];
  #sessions: ReadonlyMap<SessionId, Session> = new Map();
  /** Maps a session ID to its replacement after the ledger was set back. */
  readonly #successors = new Map<SessionId, SessionId>();
  #windowCount = 0;
  /** Hits allowed by machines that had not yet noticed a pause. */
  unawareCount = 0;
  readonly #levels = new Map<string, RateLevel>();
  /** Each holder's latest session and accepted ledger version. */
  readonly #seen = new WeakMap<Holder, { session: SessionId; version: LedgerVersion }>();
  /** The true commit time of each revocation, by generation. */
  readonly #revokedAt = new Map<number, number>();
  admittedCount = 0;

  constructor({ options, queue, truth, replicas, oracle }: LeaseCheckDependencies) {
    this.#options = options;
    this.#queue = queue;
    this.#truth = truth;
    this.#replicas = replicas;
    this.#oracle = oracle;
  }

  /** Returns a window's allowed hits since the ledger was last set back. */
  hitsOf(resource: string, window: number): number {
    return this.#windows.get(resource)?.get(`${this.#eras.length}:${window}`)?.hits ?? 0;
  }

  /** Must be called right after the spend, before the share changes. */
  admitted(replica: WatchedReplica, holder: Holder, resource: string, hits: number): void {
    this.admittedCount += hits;
    const { now } = this.#queue;
    if (this.#isUnaware(replica)) {
      this.#noteUnaware(replica, holder, resource, hits);
      return;
    }
    // Q7: no lease outlasts the TTL in true time.
    if (now - replica.answeredSentAt > this.#options.ttlMs + 1) {
      violated('Q7', `${replica.machine.name} allowed hits after its lease expired`);
    }
    const { at, wall } = replica.machine.moment;
    const share = holder.findSpendableShare(resource, at, wall);
    if (share === null) violated('Q7', `${replica.machine.name} allowed hits without a share`);
    const sums =
      share.kind === 'count' ? this.#getSums(resource, share.window, holder.session) : null;
    const window = sums?.id ?? -1;
    this.#oracle.consumed(resource, { at: now, session: holder.session, window, hits });
    if (sums === null) this.#getLevel(resource).add(now, hits);
    else {
      sums.hits += hits;
      const spent = (sums.bySession.get(holder.session) ?? 0) + hits;
      sums.bySession.set(holder.session, spent);
      if (sums.hits > sums.limit) {
        violated('Q2', `${sums.hits} of ${sums.limit} in one window of ${resource}`);
      }
    }
  }

  /** The holder reports these hits if its session still exists. */
  #noteUnaware({ machine }: WatchedReplica, holder: Holder, resource: string, hits: number): void {
    this.unawareCount += hits;
    const { at, wall } = machine.moment;
    const share = holder.findSpendableShare(resource, at, wall);
    if (share?.kind !== 'count') return;
    const { bySession } = this.#getSums(resource, share.window, holder.session);
    bySession.set(holder.session, (bySession.get(holder.session) ?? 0) + hits);
  }

  /** Called after a holder receives a response. */
  checkResponse({ machine }: WatchedReplica, holder: Holder): void {
    const seen = this.#seen.get(holder);
    const { session, seen: version } = holder;
    if (seen?.session === session && isLowerVersion(version, seen.version)) {
      violated('Q4', `${machine.name} accepted a stale grant`);
    }
    this.#seen.set(holder, { session, version });
    for (const resource of this.#truth.accounts.keys()) this.check(resource);
  }

  /** Called after the reference ledger applies a command. */
  applied(command: Command): void {
    const { now } = this.#queue;
    switch (command.kind) {
      case 'open-session':
        this.#sessions = new Map(this.#truth.sessions);
        return;
      case 'set-time':
        this.#setBack();
        return;
      case 'close-session':
      case 'expire-session':
        for (const resource of this.#truth.accounts.keys()) this.#changed(resource);
        return;
      case 'report':
        for (const { resource } of command.items) this.#checkReported(resource, command.session);
        return;
      case 'revoke': {
        const share = this.#truth.accounts.get(command.resource)?.shares.get(command.session);
        if (share !== undefined && !this.#revokedAt.has(share.generation)) {
          this.#revokedAt.set(share.generation, now);
        }
        this.#changed(command.resource);
        return;
      }
      case 'allocate':
      case 'ack':
      case 'set-quota':
        this.#changed(command.resource);
    }
  }

  /**
   * A paused machine cannot detect the pause until its next lease response, so it may spend a regranted share. This is
   * the only exemption, and it lasts one TTL at most.
   */
  #isUnaware({ machine, answeredSentAt }: WatchedReplica): boolean {
    const { pausedUntil } = machine;
    return answeredSentAt < pausedUntil && this.#queue.now <= pausedUntil + this.#options.ttlMs;
  }

  /** Moves each account's sums to the new current window and maps sessions to their new IDs. */
  #setBack(): void {
    const before = this.#sessions;
    this.#sessions = new Map(this.#truth.sessions);
    const [first = Infinity] = this.#sessions.keys();
    if (before.has(first) || this.#sessions.size === 0) return;
    this.#eras.push(first);
    for (const [id, { instance, incarnation }] of before) {
      const successor = this.#truth.findSession(instance, incarnation);
      if (successor === null) continue;
      this.#successors.set(id, successor.id);
      this.#oracle.renamed(id, successor.id);
    }
    for (const [resource, account] of this.#truth.accounts) {
      const currentSums = this.#currentWindows.get(resource);
      if (account.kind !== 'count' || currentSums === undefined || account.taken === 0) continue;
      this.#windows.get(resource)!.set(`${this.#eras.length}:${account.window}`, currentSums);
    }
  }

  #resolveSession(session: SessionId): SessionId {
    let now = session;
    for (let next = this.#successors.get(now); next !== undefined; next = this.#successors.get(now))
      now = next;
    return now;
  }

  /** Checks Q1 (the sum of valid shares) and Q6 (each share still belongs to its holder). */
  check(resource: string): void {
    let [rate, burst] = [0, 0];
    const left = new Map<WindowSums, number>();
    for (const replica of this.#replicas) {
      const { holder, machine } = replica;
      if (holder === null || machine.isAsleep || this.#isUnaware(replica)) continue;
      const { at, wall } = machine.moment;
      const share = holder.findSpendableShare(resource, at, wall);
      if (share === null) continue;
      if (share.kind === 'count') {
        if (share.left <= 0) continue;
        this.#checkSession(holder, machine);
        const sums = this.#getSums(resource, share.window, holder.session);
        left.set(sums, (left.get(sums) ?? 0) + share.left);
      } else if (share.size.rate > 0) {
        this.#checkRateShare(resource, holder, machine, share.size);
        rate += share.size.rate;
        burst += share.size.burst;
      }
    }
    const allowed = this.#levels.get(resource);
    if (rate > 0 && allowed !== undefined && (rate > allowed.rate || burst > allowed.burst)) {
      violated(
        'Q1',
        `shares of ${resource} total ${rate} with burst ${burst}, above ${allowed.rate} with burst ${allowed.burst}`,
      );
    }
    for (const [sums, sum] of left) this.#checkWindow(resource, sums, sum);
  }

  #checkWindow(resource: string, { hits, limit }: WindowSums, left: number): void {
    if (left + hits > limit) {
      violated('Q1', `${resource}: ${left} spendable plus ${hits} spent exceeds ${limit}`);
    }
  }

  #checkSession(holder: Holder, machine: Machine): void {
    if (this.#truth.sessions.has(this.#resolveSession(holder.session))) return;
    violated('Q1', `${machine.name} may spend for an ended session`);
  }

  #checkRateShare(
    resource: string,
    holder: Holder,
    machine: Machine,
    size: { readonly rate: number; readonly burst: number },
  ): void {
    this.#checkSession(holder, machine);
    const account = this.#truth.accounts.get(resource);
    const own =
      account?.kind === 'rate'
        ? account.shares.get(this.#resolveSession(holder.session))
        : undefined;
    const held = own?.held ?? { rate: 0, burst: 0 };
    if (size.rate > held.rate || size.burst > held.burst) {
      violated('Q6', `${machine.name} may spend ${size.rate} but holds only ${held.rate}`);
    }
    if (own === undefined || !isRevoking(own)) return;
    const since = this.#queue.now - (this.#revokedAt.get(own.generation) ?? this.#queue.now);
    const isLate = since > this.#options.ttlMs + this.#options.marginMs + APPLIED_MS_MAX;
    if (isLate && (size.rate > own.target.rate || size.burst > own.target.burst)) {
      violated('Q8', `${machine.name} has not applied a decrease for ${Math.round(since)} ms`);
    }
  }

  /** Q5: a report neither counts more than was spent nor returns more than was left. */
  #checkReported(resource: string, session: SessionId): void {
    const account = this.#truth.accounts.get(resource);
    const share = account?.kind === 'count' ? account.shares.get(session) : undefined;
    if (share === undefined) return;
    const { window, granted, used, returned } = share;
    const spent = this.#getSums(resource, window, session).bySession.get(session) ?? 0;
    if (used > spent) violated('Q5', `${used} counted of ${resource}, ${spent} spent`);
    if (granted - returned < spent) violated('Q5', `${returned} of ${resource} returned twice`);
  }

  #changed(resource: string): void {
    const account = this.#truth.accounts.get(resource);
    if (account?.kind === 'count') {
      const sums = this.#getSums(resource, account.window, Infinity);
      this.#currentWindows.set(resource, sums);
      sums.limit = Math.max(sums.limit, account.quota.limit);
    } else if (account?.kind === 'rate') {
      this.#getLevel(resource).allow(this.#queue.now, account.quota, account.held);
    }
    this.check(resource);
  }

  /** `session` is the share's owner, or Infinity for the ledger itself. */
  #getSums(resource: string, window: number, session: SessionId): WindowSums {
    const era = this.#eras.filter((first) => session >= first).length;
    const key = `${era}:${window}`;
    let windows = this.#windows.get(resource);
    if (windows === undefined) this.#windows.set(resource, (windows = new Map()));
    let sums = windows.get(key);
    if (sums === undefined) {
      const id = ++this.#windowCount;
      windows.set(key, (sums = { id, hits: 0, limit: 0, bySession: new Map() }));
    }
    return sums;
  }

  #getLevel(resource: string): RateLevel {
    let level = this.#levels.get(resource);
    if (level === undefined) this.#levels.set(resource, (level = new RateLevel(resource)));
    return level;
  }
}
