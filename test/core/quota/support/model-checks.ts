/** Checks the lease invariants externally, in true time. */
import type { SessionId } from '../../../../src/core/quota/command.ts';
import { HeldCount } from '../../../../src/core/quota/held-count.ts';
import type { Holder } from '../../../../src/core/quota/holder.ts';
import type { Ledger } from '../../../../src/core/quota/ledger.ts';
import { isLowerVersion, type LedgerVersion } from '../../../../src/core/quota/message.ts';
import type { QuotaOptions } from '../../../../src/core/quota/options.ts';
import { getQuotaUnitMs, type Quota } from '../../../../src/core/quota/quota.ts';
import { isRevoking } from '../../../../src/core/quota/share.ts';
import type { DriftingClock } from './drifting-clock.ts';
import type { ModelLog } from './model-log.ts';

export class QuotaViolation extends Error {
  override readonly name = 'QuotaViolation';
}

export interface ObservedHolder {
  readonly holder: Holder;
  readonly clock: DriftingClock;
  readonly isAsleep: boolean;
  /** True send time of the request behind the last accepted response. */
  readonly acceptedRequestSentAt: number;
}

/** Extra time that a revocation may take, because commits and responses are not instant. */
const SLACK_MS = 150;

export class ModelChecks {
  readonly #options: QuotaOptions;
  readonly #quotas: ReadonlyMap<string, Quota>;
  readonly #truth: Ledger;
  readonly #log: ModelLog;
  /** Allowed hits by `resource|window|rewinds`. */
  readonly #byWindow = new Map<string, number>();
  /** Allowed hits by `resource|window|rewinds|session`, before and after refunds. */
  readonly #grossBySession = new Map<string, number>();
  readonly #bySession = new Map<string, number>();
  /** Per rate, a leaky bucket that measures how far allowed hits are ahead of the rate. */
  readonly #ahead = new Map<string, { level: number; at: number }>();
  readonly #seen = new Map<Holder, LedgerVersion>();
  /** Maps a revocation's generation to the true time at which it was seen committed. */
  readonly #revokedAt = new Map<number, number>();
  admitted = 0;

  constructor(options: QuotaOptions, quotas: ReadonlyMap<string, Quota>, log: ModelLog) {
    this.#options = options;
    this.#quotas = quotas;
    this.#truth = log.truth;
    this.#log = log;
  }

  /** Call this right after the spend, before the holder's session or share changes. */
  recordAdmitted(resource: string, hits: number, observed: ObservedHolder, now: number): void {
    this.admitted += hits;
    const { holder, clock } = observed;
    const { at, wall } = clock.at(now);
    if (now - observed.acceptedRequestSentAt > this.#options.ttlMs + 1) {
      throw new QuotaViolation(
        'a holder allowed hits after being partitioned for longer than a lease',
      );
    }
    const quota = this.#quotas.get(resource)!;
    if (quota.kind === 'rate') return this.#recordRate(resource, quota, hits, now);
    const share = holder.findSpendableShare(resource, at, wall) as HeldCount;
    const window = this.#formatWindow(resource, share.window, holder.session);
    const key = `${window}|${holder.session}`;
    const sum = add(this.#byWindow, window, hits);
    add(this.#bySession, key, hits);
    add(this.#grossBySession, key, hits);
    if (sum > quota.limit)
      throw new QuotaViolation(
        `${sum} hits were allowed in a window with a limit of ${quota.limit}`,
      );
  }

  recordRefund(
    resource: string,
    hits: number,
    { holder, clock }: ObservedHolder,
    now: number,
  ): void {
    const { at, wall } = clock.at(now);
    const share = holder.findSpendableShare(resource, at, wall);
    if (share instanceof HeldCount) {
      const window = this.#formatWindow(resource, share.window, holder.session);
      add(this.#byWindow, window, -hits);
      const net = add(this.#bySession, `${window}|${holder.session}`, -hits);
      if (net < 0) throw new QuotaViolation(`${-net} hits were refunded but never spent`);
      return;
    }
    const ahead = this.#ahead.get(resource);
    if (ahead === undefined) throw new QuotaViolation('hits were refunded before any were spent');
    ahead.level = Math.max(0, ahead.level - hits);
  }

  #recordRate(resource: string, quota: Quota & { kind: 'rate' }, hits: number, now: number): void {
    const before = this.#ahead.get(resource) ?? { level: 0, at: now };
    // A fast clock accrues tokens faster.
    const pace = 1 + this.#options.drift;
    const drained = ((now - before.at) * quota.limit * pace) / getQuotaUnitMs(quota);
    const level = Math.max(0, before.level - drained) + hits;
    this.#ahead.set(resource, { level, at: now });
    // Allow one extra token, because bucket clocks round to milliseconds.
    if (level > quota.burst + 1)
      throw new QuotaViolation(`a burst of ${level} hits exceeded the maximum of ${quota.burst}`);
  }

  /** `excess` is the hits that holders reported beyond their grants. */
  check(all: readonly ObservedHolder[], now: number, excess: number): void {
    if (excess > 0) throw new QuotaViolation(`${excess} hits were reported beyond their grants`);
    const violation = this.#truth.findViolation();
    if (violation !== null) throw new QuotaViolation(`the ledger is inconsistent: ${violation}`);
    this.#recordRevocations(now);
    for (const observed of all) {
      this.#checkVersion(observed, now);
      this.#checkHolder(observed, now);
    }
    for (const [resource, quota] of this.#quotas) this.#checkSum(resource, quota, all, now);
  }

  #checkVersion({ holder, acceptedRequestSentAt }: ObservedHolder, now: number): void {
    const seen = this.#seen.get(holder);
    // A holder whose lease has expired may drop its session and start from scratch, in case the ledger was replaced.
    const isReset =
      holder.session === 0 &&
      holder.seen.term === 0 &&
      now - acceptedRequestSentAt > this.#options.ttlMs;
    if (seen && isLowerVersion(holder.seen, seen) && !isReset)
      throw new QuotaViolation('a holder accepted an older ledger version');
    this.#seen.set(holder, holder.seen);
  }

  #formatWindow(resource: string, window: number, session: SessionId): string {
    return `${resource}|${window}|${this.#log.countRewinds(session)}`;
  }

  #checkHolder({ holder, clock, isAsleep }: ObservedHolder, now: number): void {
    if (isAsleep) return;
    const session = this.#log.findCurrentId(holder.session);
    const { at, wall } = clock.at(now);
    for (const [resource] of this.#quotas) {
      const share = holder.findSpendableShare(resource, at, wall);
      if (share === null) continue;
      const account = this.#truth.accounts.get(resource);
      if (share instanceof HeldCount) {
        if (share.left > 0 && !this.#truth.sessions.has(session)) {
          throw new QuotaViolation('a holder can still spend after its session ended');
        }
        continue;
      }
      const owned = account?.kind === 'rate' ? account.shares.get(session) : undefined;
      const held = owned?.held ?? { rate: 0, burst: 0 };
      if (share.size.rate > held.rate || share.size.burst > held.burst) {
        throw new QuotaViolation(
          `a holder spends a rate of ${share.size.rate}, but the ledger granted ${held.rate}`,
        );
      }
      const revokedAt = owned && isRevoking(owned) ? this.#revokedAt.get(owned.generation) : now;
      const isLate = now - revokedAt! > this.#options.ttlMs + this.#options.marginMs + SLACK_MS;
      if (owned && isLate && share.size.rate > owned.target.rate) {
        throw new QuotaViolation('a revocation did not take effect in time');
      }
    }
  }

  #checkSum(resource: string, quota: Quota, all: readonly ObservedHolder[], now: number): void {
    let [rate, burst] = [0, 0];
    const left = new Map<string, number>();
    for (const { holder, clock, isAsleep } of all) {
      if (isAsleep) continue;
      const { at, wall } = clock.at(now);
      const share = holder.findSpendableShare(resource, at, wall);
      if (share instanceof HeldCount) {
        add(left, this.#formatWindow(resource, share.window, holder.session), share.left);
      } else if (share !== null) {
        rate += share.size.rate;
        burst += share.size.burst;
      }
    }
    if (quota.kind === 'rate' && (rate > quota.limit || burst > quota.burst)) {
      throw new QuotaViolation(`shares exceed the quota: total rate ${rate}, total burst ${burst}`);
    }
    for (const [window, sum] of left) {
      const spent = this.#byWindow.get(window) ?? 0;
      if (sum + spent > quota.limit)
        throw new QuotaViolation(
          `${sum} unspent and ${spent} spent hits exceed the window's limit`,
        );
    }
    this.#checkReports(resource);
  }

  /** For each share, reported usage is at most the hits spent, and returned hits are at most those unspent. */
  #checkReports(resource: string): void {
    const account = this.#truth.accounts.get(resource);
    if (account?.kind !== 'count') return;
    for (const [session, { window, granted, used, returned }] of account.shares) {
      const key = `${this.#formatWindow(resource, window, session)}|${session}`;
      const spent = this.#bySession.get(key) ?? 0;
      const gross = this.#grossBySession.get(key) ?? 0;
      if (used > gross)
        throw new QuotaViolation(`the ledger recorded ${used} hits, but only ${gross} were spent`);
      if (granted - returned < spent) {
        throw new QuotaViolation(
          `${returned} returned and ${spent} spent hits exceed the grant of ${granted}`,
        );
      }
    }
  }

  #recordRevocations(now: number): void {
    for (const account of this.#truth.accounts.values()) {
      if (account.kind !== 'rate') continue;
      for (const share of account.shares.values()) {
        if (!isRevoking(share) || this.#revokedAt.has(share.generation)) continue;
        this.#revokedAt.set(share.generation, now);
      }
    }
  }
}

function add(sums: Map<string, number>, key: string, hits: number): number {
  const sum = (sums.get(key) ?? 0) + hits;
  sums.set(key, sum);
  return sum;
}
