/** The roster, as the leader builds it and as a holder (a replica that spends shares) reads it. See ownership.ts. */
import { hash } from 'node:crypto';
import { NAME_BYTES_MAX } from '../../../core/rules/leased/bounds.ts';
import { computeWindowStart } from '../../../core/rules/leased/quota.ts';
import type { Unit } from '../../../core/rules/unit.ts';
import type { MonotonicMs, WallMs } from '../../../core/time.ts';
import type { Account } from '../ledger.ts';
import type { Roster, RosterEntry } from '../message.ts';
import { type Closure, isMarker } from './closures.ts';

/** 72 bits, so that a client cannot find a value with another counter's digest. */
const DIGEST_LENGTH = 12;

/** A roster lists digests, because the names could exceed the maximum size of a message. */
export function computeDigest(resource: string): string {
  return hash('sha256', resource, 'base64').slice(0, DIGEST_LENGTH);
}

export interface RosterSources {
  readonly accounts: ReadonlyMap<string, Account>;
  readonly closures: readonly Closure[];
  readonly time: WallMs;
  readonly isKept: (resource: string, closure: Closure) => boolean;
}

export class RosterBuilder {
  readonly #digests = new WeakMap<Account, string>();
  #id = 1;
  #entries: readonly RosterEntry[] = [];

  build({ accounts, closures, time, isKept }: RosterSources, knownId: number): Roster {
    const entries: RosterEntry[] = [];
    for (const closure of closures) {
      for (const [resource, account] of accounts) {
        if (account.quota.unit !== closure.unit || isMarker(resource)) continue;
        const carried = isKept(resource, closure) ? null : countTaken(account, time);
        if (carried !== 0) entries.push({ digest: this.#getDigest(resource, account), carried });
      }
    }
    if (!areSame(entries, this.#entries)) this.#id += 1;
    this.#entries = entries;
    const closed = closures.map(({ unit, endsAt }) => ({ unit, endsInMs: endsAt - time }));
    return { id: this.#id, closed, entries: knownId === this.#id ? null : entries };
  }

  #getDigest(resource: string, account: Account): string {
    return this.#digests.getOrInsertComputed(account, () => computeDigest(resource));
  }
}

function countTaken(account: Account, time: WallMs): number {
  if (account.kind === 'rate') return 0;
  return account.window === computeWindowStart(account.quota, time) ? account.taken : 0;
}

function areSame(a: readonly RosterEntry[], b: readonly RosterEntry[]): boolean {
  if (a.length !== b.length) return false;
  return a.every(({ digest, carried }, i) => digest === b[i]?.digest && carried === b[i].carried);
}

/**
 * An outdated roster is safe, because a closed unit gains no account. If the holder wrongly expects the ledger to own
 * a resource, it asks for a share, and gets the current roster instead.
 */
export class HeldRoster {
  /** 0 unless the leader chooses the owners. */
  id = 0;
  /** Whether any resource has carried hits. */
  hasCarriedHits = false;
  #closedUntil = new Map<Unit, MonotonicMs>();
  #entries = new Map<string, RosterEntry['carried']>();

  /** `sentAt` is when the lease request was sent. */
  apply(roster: Roster | undefined, sentAt: MonotonicMs): void {
    const { id, closed, entries } = roster ?? { id: 0, closed: [], entries: [] };
    if (entries === null && id !== this.id) return;
    this.id = id;
    this.#closedUntil = new Map(closed.map(({ unit, endsInMs }) => [unit, sentAt + endsInMs]));
    if (entries === null) return;
    this.#entries = new Map(entries.map(({ digest, carried }) => [digest, carried]));
    this.hasCarriedHits = entries.some(({ carried }) => carried !== null);
  }

  isClosed(unit: Unit, now: MonotonicMs): boolean {
    return now < (this.#closedUntil.get(unit) ?? -Infinity);
  }

  /** Whether the ledger owns the resource with this digest, whose unit is closed. */
  isKept(digest: string): boolean {
    return this.#entries.get(digest) === null;
  }

  /** Whether the leader has left the resource to Redis. */
  isExcluded(resource: string, unit: Unit, now: MonotonicMs): boolean {
    if (!this.isClosed(unit, now)) return false;
    return resource.length > NAME_BYTES_MAX || !this.isKept(computeDigest(resource));
  }

  /** Returns the hits that the ledger counted in this window before it left the resource to Redis. */
  getCarriedHits(resource: string, unit: Unit, now: MonotonicMs): number {
    if (!this.isClosed(unit, now) || resource.length > NAME_BYTES_MAX) return 0;
    return this.#entries.get(computeDigest(resource)) ?? 0;
  }
}
