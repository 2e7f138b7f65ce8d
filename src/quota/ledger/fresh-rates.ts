/**
 * Decides which shares of a rate quota are *fresh*, meaning that their token bucket starts full. Buckets normally start
 * empty, because another replica may just have spent the same burst. A full bucket is safe once the quota has been idle
 * (without shares) long enough to refill its burst. The first new share then starts full, so that the first client
 * requests are not rejected.
 *
 * This state is not replicated: a new leader assumes that every rate quota was in use. Only one lease response grants
 * the full bucket. If that response is lost, the share starts empty.
 */

import { getQuotaUnitMs } from '../../core/rules/leased/quota.ts';
import type { MonotonicMs } from '../../core/time.ts';
import type { SessionId } from './command.ts';
import type { Account } from './ledger.ts';
import { type QuotaOptions, toGrantorWaitMs } from './options.ts';
import type { RateAccount } from './rate-account.ts';

/** Identifies the lease request whose response grants the full bucket. */
interface FreshShare {
  readonly session: SessionId;
  readonly id: number;
  readonly at: MonotonicMs;
}

export class FreshRates {
  readonly #options: QuotaOptions;
  readonly #idleSince = new Map<string, MonotonicMs>();
  readonly #fresh = new Map<string, FreshShare>();

  constructor(options: QuotaOptions) {
    this.#options = options;
  }

  /** Whether the rate quota has been idle long enough to refill its burst. */
  isRefilled(resource: string, { quota }: RateAccount, now: MonotonicMs): boolean {
    const since = this.#idleSince.get(resource);
    if (since === undefined || quota.limit === 0) return since !== undefined;
    const fillMs = (quota.burst * getQuotaUnitMs(quota)) / quota.limit;
    return now - since >= toGrantorWaitMs(fillMs, this.#options);
  }

  /**
   * Records that the leader proposes a share for this lease request. `account` is null if the counter (`resource`) is
   * not in the ledger yet.
   */
  propose(resource: string, account: RateAccount | null, { session, id, at }: FreshShare): void {
    const isFresh = account === null || this.isRefilled(resource, account, at);
    this.#idleSince.delete(resource);
    if (isFresh && !this.#fresh.has(resource)) this.#fresh.set(resource, { session, id, at });
  }

  /** Whether the response to lease request `id` grants a full bucket. Returns true at most once. */
  take(resource: string, session: SessionId, id: number): boolean {
    const fresh = this.#fresh.get(resource);
    if (fresh?.session !== session || fresh.id !== id) return false;
    this.#fresh.delete(resource);
    return true;
  }

  /** Forgets fresh shares that no response has granted, and updates idle times. Call it periodically. */
  sweep(accounts: ReadonlyMap<string, Account>, now: MonotonicMs): void {
    for (const [resource, { at }] of this.#fresh) {
      if (now - at > this.#options.ttlMs) this.#fresh.delete(resource);
    }
    for (const resource of this.#idleSince.keys()) {
      if ((accounts.get(resource)?.shares.size ?? 1) > 0) this.#idleSince.delete(resource);
    }
    for (const [resource, account] of accounts) {
      const isIdleRate = account.kind === 'rate' && account.shares.size === 0;
      if (isIdleRate && !this.#idleSince.has(resource)) this.#idleSince.set(resource, now);
    }
  }
}
