/**
 * The leader's choice of one owner for each resource (leased counter) in each window: the ledger or Redis.
 *
 * - The ledger has fewer *places* for accounts than one session has for shares, so every replica can hold them all.
 * - A resource that finds no place *closes* its unit, such as `day`, until the window ends (closures.ts). The leader
 *   opens no account of a closed unit, so the ledger never takes over a resource that Redis has counted.
 * - The replicas get a *roster* of the closed units' accounts, and count all other resources of those units in Redis.
 * - A resource that the limits files name has a place even without an account, and gets one before its unit closes.
 *
 * All of this needs every replica to follow rosters. Otherwise, each replica chooses by itself (untracked-limits.ts),
 * and the ledger can outgrow a session. Any resource may then have hits in both stores. So the leader *evicts* the
 * accounts of such a ledger to Redis, and the roster carries their counts, which the replicas add to those in Redis.
 */
import { ROSTER_SESSIONS_MAX, SHARES_PER_SESSION_MAX } from '../../../core/rules/leased/bounds.ts';
import type { Quota } from '../../../core/rules/leased/quota.ts';
import type { Unit } from '../../../core/rules/unit.ts';
import type { WallMs } from '../../../core/time.ts';
import type { Command, SessionId } from '../command.ts';
import type { Account, Ledger } from '../ledger.ts';
import type { LeaseRequest, Roster, Want } from '../message.ts';
import type { QuotaOptions } from '../options.ts';
import { buildMarker, type Closure, Closures, countCounters, isMarker } from './closures.ts';
import { RosterBuilder } from './roster.ts';

export type NamedQuotas = ReadonlyMap<string, Quota>;

export class Ownership {
  readonly #options: QuotaOptions;
  readonly #ledger: Ledger;
  readonly #getNamed: () => NamedQuotas;
  readonly #closures: Closures;
  readonly #rosters = new RosterBuilder();
  /** Whether each session follows rosters, once it has sent this leader a request. */
  readonly #followsRosters = new Map<SessionId, boolean>();
  /** When each account was proposed that is not applied yet. Each takes a place, which bounds the map. */
  readonly #opening = new Map<string, WallMs>();

  constructor(options: QuotaOptions, ledger: Ledger, getNamed: () => NamedQuotas) {
    this.#options = options;
    this.#ledger = ledger;
    this.#getNamed = getNamed;
    this.#closures = new Closures(ledger);
  }

  /** Whether the leader chooses the owners. */
  get isEnabled(): boolean {
    const { sessions } = this.#ledger;
    if (this.#options.placesMax === Infinity || sessions.size > ROSTER_SESSIONS_MAX) return false;
    const answers = [...sessions.keys()].map((session) => this.#followsRosters.get(session));
    if (answers.includes(false) || !answers.includes(true)) return false;
    // A new leader cannot wait for a dead leader's session, but it starts no eviction that a replica without rosters would undo.
    return !answers.includes(undefined) || !this.#closures.isEmpty || !this.#isOversized;
  }

  /** The places that a resource can take without being named. It is negative if named ones exceed the maximum. */
  get freePlaces(): number {
    const reserved = [...this.#getNamed().keys()].filter((name) => !this.#hasAccount(name));
    return this.#options.placesMax - this.#size - reserved.length;
  }

  recordRequest(session: SessionId, { rosterId }: LeaseRequest): void {
    this.#followsRosters.set(session, rosterId !== undefined);
  }

  /** Forgets the sessions that are no longer in the ledger. */
  prune(): void {
    for (const session of this.#followsRosters.keys())
      if (!this.#ledger.sessions.has(session)) this.#followsRosters.delete(session);
  }

  /**
   * Returns the wants for resources that the ledger owns, and further commands. Those must follow the wants' own
   * commands, so that a stored closure implies a complete roster. If places are missing, `planRemovals` gets a chance
   * to free some, and the wants without a place wait for their next request.
   */
  admit(
    wants: readonly Want[],
    ts: WallMs,
    planRemovals: () => Command[],
  ): { admitted: readonly Want[]; commands: Command[] } {
    if (!this.isEnabled) return { admitted: wants, commands: [] };
    const time = Math.max(ts, this.#ledger.time);
    this.#settleOpenings(ts);
    const isOversized = this.#isOversized;
    if (isOversized) this.#evict(time);
    const { admitted, fullUnits } = this.#assignPlaces(wants, isOversized, ts, time);
    const removals = fullUnits.size > 0 ? planRemovals() : [];
    if (removals.length === 0)
      for (const unit of fullUnits) this.#closures.add('closed', unit, time);
    const pending = this.#closures.listPending(time);
    const commands = pending.flatMap((closure) => this.#planClosure(closure, isOversized, ts));
    return { admitted, commands: [...commands, ...removals] };
  }

  /** Whether an idle account must stay, because it could not be opened again in this window. */
  isPinned(resource: string, { quota }: Account, time: WallMs): boolean {
    if (this.#closures.find(quota.unit, time) === undefined) return false;
    return isMarker(resource) || this.#getNamed().has(resource);
  }

  /** `knownId` identifies the roster that the holder has from this leader, or is 0. */
  buildRoster(knownId: number, ts: WallMs): Roster {
    const { accounts, time: ledgerTime } = this.#ledger;
    const time = Math.max(ts, ledgerTime);
    const closures = this.#closures.listDurable(time);
    const isKept = (resource: string, closure: Closure): boolean => this.#isKept(resource, closure);
    return this.#rosters.build({ accounts, closures, time, isKept }, knownId);
  }

  /** Reserves a place for each new resource of an open unit. `fullUnits` has the units of those that found none. */
  #assignPlaces(
    wants: readonly Want[],
    isOversized: boolean,
    ts: WallMs,
    time: WallMs,
  ): { admitted: Want[]; fullUnits: Set<Unit> } {
    const admitted: Want[] = [];
    const fullUnits = new Set<Unit>();
    // Computing this visits every named resource, so the loop keeps its own count.
    let { freePlaces } = this;
    for (const want of wants) {
      const { resource, quota } = want;
      const closure = this.#closures.find(quota.unit, time);
      if (closure !== undefined) {
        if (this.#isKept(resource, closure)) admitted.push(want);
      } else if (this.#ledger.accounts.has(resource)) {
        admitted.push(want);
      } else if (this.#hasPlace(resource, freePlaces, isOversized)) {
        if (!this.#opening.has(resource) && !this.#getNamed().has(resource)) freePlaces -= 1;
        this.#opening.set(resource, ts);
        admitted.push(want);
      } else {
        fullUnits.add(quota.unit);
      }
    }
    return { admitted, fullUnits };
  }

  /** Whether a resource without an account can get one. */
  #hasPlace(resource: string, freePlaces: number, isOversized: boolean): boolean {
    if (this.#opening.has(resource)) return true;
    return this.#getNamed().has(resource) ? isOversized || this.#hasNamedPlace : freePlaces > 0;
  }

  /** Whether the ledger owns this resource of a closed unit. */
  #isKept(resource: string, { kind }: Closure): boolean {
    const hasAccount = this.#ledger.accounts.has(resource);
    return hasAccount && (kind === 'closed' || this.#getNamed().has(resource));
  }

  #hasAccount(resource: string): boolean {
    return this.#ledger.accounts.has(resource) || this.#opening.has(resource);
  }

  get #size(): number {
    return countCounters(this.#ledger) + this.#opening.size;
  }

  /** A resource that is named after the ledger has filled up may exceed `placesMax`, but not make it oversized. */
  get #hasNamedPlace(): boolean {
    return this.#size + 1 < SHARES_PER_SESSION_MAX;
  }

  /** Whether a session may have been full. An idle rate quota has no shares, so it proves nothing. */
  get #isOversized(): boolean {
    let size = countCounters(this.#ledger);
    if (size < SHARES_PER_SESSION_MAX) return false;
    for (const account of this.#ledger.accounts.values())
      if (account.kind === 'rate' && account.isIdle()) size -= 1;
    return size >= SHARES_PER_SESSION_MAX;
  }

  /** A proposal that is not applied within a lease TTL was lost. */
  #settleOpenings(ts: WallMs): void {
    for (const [resource, proposedAt] of this.#opening) {
      const isLost = Math.abs(ts - proposedAt) > this.#options.ttlMs;
      if (isLost || this.#ledger.accounts.has(resource)) this.#opening.delete(resource);
    }
  }

  #evict(time: WallMs): void {
    for (const [resource, { quota }] of this.#ledger.accounts) {
      if (this.#closures.find(quota.unit, time)?.kind === 'evicted' || isMarker(resource)) continue;
      if (!this.#getNamed().has(resource)) this.#closures.add('evicted', quota.unit, time);
    }
  }

  /** Opens the unit's named accounts while that is still possible, and then stores the closure. */
  #planClosure(closure: Closure, isOversized: boolean, ts: WallMs): Command[] {
    const commands: Command[] = [];
    for (const [resource, quota] of this.#getNamed()) {
      if (quota.unit !== closure.unit || this.#ledger.accounts.has(resource)) continue;
      if (!(this.#opening.has(resource) || isOversized || this.#hasNamedPlace)) continue;
      this.#opening.set(resource, ts);
      commands.push({ kind: 'set-quota', ts, resource, quota });
    }
    return [...commands, buildMarker(closure, ts)];
  }
}
