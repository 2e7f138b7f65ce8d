/**
 * A claim is the demand that a session (one run of a replica) last reported for a resource (a leased counter). Claims
 * are not replicated: a new leader rebuilds them from lease requests.
 */
import { SHARES_PER_SESSION_MAX } from '../../core/rules/leased/bounds.ts';
import { isSameQuota, type Quota } from '../../core/rules/leased/quota.ts';
import type { SessionId } from './command.ts';
import type { LeaseRequest } from './message.ts';

export interface ResourceClaim {
  readonly session: SessionId;
  /** The demand in hits/s, or 0 if the session is idle. */
  readonly perSecond: number;
  /** The replica's health score, from 0 to 1. */
  readonly weight: number;
}

interface ClaimsOnResource {
  readonly bySession: Map<SessionId, ReportedClaim>;
  /** Number of claims with nonzero demand. It is cached because every lease request reads it. */
  activeCount: number;
}

interface ReportedClaim {
  readonly perSecond: number;
  readonly quota: Quota;
}

interface SessionClaims {
  weight: number;
  /** The ID of the latest lease request that was applied. */
  requestId: number;
  readonly resources: Set<string>;
}

export class Claims {
  readonly #bySession = new Map<SessionId, SessionClaims>();
  readonly #byResource = new Map<string, ClaimsOnResource>();

  /**
   * Applies a lease request, unless a later one was applied. A partial request (`base > 0`) lists only changes, so it
   * is ignored until the session has sent a full request. Returns the resources whose demand changed.
   */
  update(session: SessionId, { id, base, wants, dropped, health }: LeaseRequest): string[] {
    const known = this.#bySession.get(session);
    if (known === undefined ? base > 0 : id < known.requestId) return [];
    const weight = health >= 0 ? Math.min(1, health) : 0;
    const claims = known ?? { weight, requestId: id, resources: new Set<string>() };
    this.#bySession.set(session, claims);
    claims.weight = weight;
    claims.requestId = id;
    const { resources } = claims;
    const wanted = new Set(wants.map(({ resource }) => resource));
    const unwanted = base > 0 ? dropped : [...resources].filter((name) => !wanted.has(name));
    const changed = unwanted.filter((resource) => resources.delete(resource));
    for (const resource of changed) this.#remove(resource, session);
    for (const want of wants) {
      const { resource, quota } = want;
      const perSecond = want.perSecond > 0 ? want.perSecond : 0;
      const previous = this.#byResource.get(resource)?.bySession.get(session);
      if (previous !== undefined) this.#remove(resource, session);
      else if (resources.size >= SHARES_PER_SESSION_MAX) continue;
      resources.add(resource);
      this.#add(resource, session, { quota, perSecond });
      if (perSecond !== previous?.perSecond) changed.push(resource);
    }
    return changed;
  }

  /** Whether the session's claims reflect this lease request or a later one. */
  hasApplied(session: SessionId, requestId: number): boolean {
    return (this.#bySession.get(session)?.requestId ?? -1) >= requestId;
  }

  getResources(session: SessionId): ReadonlySet<string> {
    return this.#bySession.get(session)?.resources ?? new Set();
  }

  drop(session: SessionId): void {
    const claims = this.#bySession.get(session);
    if (claims === undefined) return;
    this.#bySession.delete(session);
    for (const resource of claims.resources) this.#remove(resource, session);
  }

  /** Returns the claims on the resource, including idle ones, sorted by session ID. */
  list(resource: string): ResourceClaim[] {
    const claims = [...(this.#byResource.get(resource)?.bySession ?? [])];
    return claims
      .sort(([a], [b]) => a - b)
      .map(([session, { perSecond }]) => {
        const { weight } = this.#bySession.get(session) as SessionClaims;
        return { session, weight, perSecond };
      });
  }

  /** Includes idle sessions. */
  countClaimants(resource: string): number {
    return this.#byResource.get(resource)?.bySession.size ?? 0;
  }

  /** Counts sessions with nonzero demand. Returns at least 1, because the requesting session may not have any yet. */
  countActiveClaimants(resource: string): number {
    return Math.max(1, this.#byResource.get(resource)?.activeCount ?? 0);
  }

  /**
   * Returns the quota (limit, unit and burst) that more than half of the claiming sessions report, or null. Requiring a
   * majority makes the quota change only once while replicas reload one by one, and ignores a single outlier.
   *
   * Only a request tells a replica about an override or a customer's limit, so an idle session may know just the limits
   * file. Idle sessions therefore count only if all are idle, and none of them still reports the `current` quota.
   */
  findMajorityQuota(resource: string, current: Quota): Quota | null {
    const claims = [...(this.#byResource.get(resource)?.bySession.values() ?? [])];
    const active = claims.filter(({ perSecond }) => perSecond > 0);
    if (active.length === 0 && claims.some(({ quota }) => isSameQuota(quota, current))) return null;
    const reported = active.length > 0 ? active : claims;
    // Boyer-Moore majority vote: only the final candidate can have a majority.
    let candidate: Quota | null = null;
    let lead = 0;
    for (const { quota } of reported) {
      if (lead === 0) candidate = quota;
      lead += candidate !== null && isSameQuota(candidate, quota) ? 1 : -1;
    }
    const found = candidate;
    if (found === null) return null;
    return reported.filter(({ quota }) => isSameQuota(found, quota)).length * 2 > reported.length
      ? found
      : null;
  }

  /** Whether the session has reported its demand to this leader. */
  isKnown(session: SessionId): boolean {
    return this.#bySession.has(session);
  }

  /** Drops the claims of sessions that are no longer in the ledger. */
  retainOnly(sessions: ReadonlyMap<SessionId, unknown>): void {
    for (const session of this.#bySession.keys()) if (!sessions.has(session)) this.drop(session);
  }

  #add(resource: string, session: SessionId, claim: ReportedClaim): void {
    const claims = this.#byResource.get(resource) ?? { bySession: new Map(), activeCount: 0 };
    this.#byResource.set(resource, claims);
    claims.bySession.set(session, claim);
    if (claim.perSecond > 0) claims.activeCount += 1;
  }

  #remove(resource: string, session: SessionId): void {
    const claims = this.#byResource.get(resource) as ClaimsOnResource;
    if ((claims.bySession.get(session) as ReportedClaim).perSecond > 0) claims.activeCount -= 1;
    claims.bySession.delete(session);
    if (claims.bySession.size === 0) this.#byResource.delete(resource);
  }
}
