/**
 * Frees the places of *abandoned* accounts: those that no replica wants, but that still have shares. A share of a count
 * quota lasts as long as its session, so the leader asks the holder to *rotate* its session: to return its unspent
 * hits, close the session and open a new one. The holder has no shares for those few commits, so this happens only when
 * the ledger is running out of places.
 */
import { SHARES_PER_SESSION_MAX } from '../../../core/rules/leased/bounds.ts';
import { getQuotaUnitMs } from '../../../core/rules/leased/quota.ts';
import type { DurationMs, MonotonicMs, WallMs } from '../../../core/time.ts';
import type { Claims } from '../claims.ts';
import type { SessionId } from '../command.ts';
import type { Ledger } from '../ledger.ts';

/** The minimum time between two rounds of rotations. */
const ROUND_INTERVAL_MS: DurationMs = 20_000;
/** Sessions rotate this long before a window ends, so that the next window starts with free places. */
const LEAD_MS: DurationMs = 60_000;
/** Sessions rotate one by one, so that the leader's own shares can decide for a holder that has none. */
const GAP_MS: DurationMs = 200;
/** A smaller fraction of all accounts is not worth a rotation. */
const ABANDONED_RATIO_MIN = 0.05;

export class Rotations {
  readonly #ledger: Ledger;
  readonly #claims: Claims;
  #due = new Set<SessionId>();
  #roundStartedAt: MonotonicMs = -Infinity;
  #requestedAt: MonotonicMs = -Infinity;

  constructor(ledger: Ledger, claims: Claims) {
    this.#ledger = ledger;
    this.#claims = claims;
  }

  /** Call this periodically, once every session has reported its claims. */
  review(freePlaces: number, now: MonotonicMs, time: WallMs): void {
    if (now - this.#roundStartedAt < ROUND_INTERVAL_MS) return;
    const { accounts } = this.#ledger;
    const abandoned = [...accounts].filter(
      ([resource, account]) =>
        account.kind === 'count' &&
        account.shares.size > 0 &&
        account.window + getQuotaUnitMs(account.quota) <= time + LEAD_MS &&
        this.#claims.countClaimants(resource) === 0,
    );
    if (abandoned.length < Math.max(freePlaces, accounts.size * ABANDONED_RATIO_MIN)) return;
    this.#roundStartedAt = now;
    this.#due = new Set(abandoned.flatMap(([, { shares }]) => [...shares.keys()]));
  }

  /** Whether to ask the session to rotate now. A session that is full of evicted accounts cannot wait. */
  take(session: SessionId, now: MonotonicMs): boolean {
    const isFull = this.#ledger.getResources(session).size >= SHARES_PER_SESSION_MAX;
    if (!(isFull || this.#due.has(session)) || now - this.#requestedAt < GAP_MS) return false;
    this.#requestedAt = now;
    return true;
  }
}
