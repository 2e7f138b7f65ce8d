/**
 * Decides which server is the primary, from Sentinel reports and the servers' own roles. It does no I/O.
 *
 * Sentinels report a new primary about 0.7 s after its promotion. To switch sooner, Weir trusts a replica that claims
 * to be the primary if a Sentinel reports a failover, or if the reported primary is down or has become a replica.
 *
 * Two Sentinels can each promote a replica, in different epochs. The higher epoch wins, but the loser claims to be the
 * primary for up to 8 s more. So Weir trusts, in this order:
 * 1. The primary that is reported with the highest epoch.
 * 2. The replica that a failover of that primary is promoting.
 * 3. A server's own claim. The claim is stale, and ignored, if the Sentinels have since reported another primary.
 */
import type { MonotonicMs } from '../../../core/time.ts';
import { formatRedisAddress, type HostPort } from '../redis-options.ts';

/** The maximum number of replicas polled for a promotion. */
export const REPLICAS_MAX = 16;
/** How long all Sentinels must report another primary, without a failover, before Weir switches to it. */
export const DISPUTED_MS = 3000;
/** How long a search (`beginSearch`) waits for the reported primary to respond, before it uses a promoted replica. */
export const PRIMARY_REPLY_TIMEOUT_MS = 150;

export interface SentinelReport {
  /** During a failover, this is the promoted replica once the Sentinel has confirmed the promotion. */
  readonly primary: HostPort;
  /** Increases with every failover. */
  readonly epoch: number;
  /** True while a failover has not yet produced a primary. */
  readonly isFailingOver: boolean;
  /** The replica selected for promotion, if any. */
  readonly promoting: HostPort | null;
  readonly replicas: readonly HostPort[];
}

/** A server's own role, or `failed` if it did not respond. */
export type ServerRole = 'primary' | 'replica' | 'failed';

export class SentinelView {
  readonly #reports = new Map<string, SentinelReport>();
  readonly #roles = new Map<string, ServerRole>();
  #searchStartedAt: MonotonicMs = 0;
  /** The last report, kept in case the Sentinels go down with the primary. */
  #lastReport: SentinelReport | null = null;
  /** The servers whose latest role reply was `primary`. */
  readonly #claims = new Set<string>();
  /** The servers that another primary has superseded. They can keep claiming the role for seconds. */
  readonly #staleClaims = new Set<string>();
  #chosenPrimary: HostPort | null = null;
  /** The Sentinels' epoch when the primary was chosen. It increases if they report that primary with a higher epoch. */
  #chosenEpoch = -1;
  /** The last time at which `isDisputed` was false. */
  #agreedAt: MonotonicMs = 0;

  /** `report` is null if the Sentinel stopped responding. */
  recordReport(sentinel: string, report: SentinelReport | null, now: MonotonicMs): void {
    if (report === null) this.#reports.delete(sentinel);
    else this.#reports.set(sentinel, report);
    if (!this.isDisputed) this.#agreedAt = now;
    const { newest } = this;
    if (newest === null) return;
    this.#updateStaleClaims(newest);
    if (isSameAddress(this.#chosenPrimary, newest.primary)) {
      this.#chosenEpoch = Math.max(this.#chosenEpoch, newest.epoch);
    }
    this.#lastReport = newest;
  }

  /**
   * When the reported primary changes, the other servers' claims to be the primary become stale. A claim stays stale
   * until its server reports that it is a replica.
   */
  #updateStaleClaims({ primary }: SentinelReport): void {
    const previous = this.#lastReport?.primary;
    if (previous !== undefined && !isSameAddress(previous, primary)) {
      for (const server of this.#claims) this.#staleClaims.add(server);
      this.#staleClaims.add(formatRedisAddress(previous));
    }
    this.#staleClaims.delete(formatRedisAddress(primary));
    for (const server of this.#promoting) this.#staleClaims.delete(server);
    const known = new Set(this.candidates.map(formatRedisAddress));
    for (const servers of [this.#claims, this.#staleClaims]) {
      for (const server of servers) if (!known.has(server)) servers.delete(server);
    }
  }

  recordRole(server: string, role: ServerRole): void {
    this.#roles.set(server, role);
    if (role === 'primary') this.#claims.add(server);
    else if (role === 'replica') {
      this.#claims.delete(server);
      this.#staleClaims.delete(server);
    }
  }

  beginSearch(now: MonotonicMs): void {
    this.#searchStartedAt = now;
    this.clearRoles();
  }

  clearRoles(): void {
    this.#roles.clear();
  }

  /** The report with the highest epoch among the responding Sentinels. */
  get newest(): SentinelReport | null {
    let newest: SentinelReport | null = null;
    for (const report of this.#reports.values()) {
      if (newest === null || isNewer(report, newest)) newest = report;
    }
    return newest;
  }

  get isFailingOver(): boolean {
    return this.#failovers.length > 0;
  }

  /** Ignores failovers of an outdated primary or epoch, because the other Sentinels no longer vote for them. */
  get #failovers(): SentinelReport[] {
    const { newest } = this;
    return [...this.#reports.values()].filter(
      ({ isFailingOver, epoch, primary }) =>
        isFailingOver && epoch === newest?.epoch && isSameAddress(primary, newest.primary),
    );
  }

  /** The replicas selected for promotion. */
  get #promoting(): Set<string> {
    const promoting = this.#failovers.map((report) => report.promoting);
    return new Set(promoting.filter((server) => server !== null).map(formatRedisAddress));
  }

  /** The servers to poll for their role, with the reported primaries first. */
  get candidates(): HostPort[] {
    const known = new Map<string, HostPort>();
    const reports = this.#reports.size > 0 ? [...this.#reports.values()] : [this.#lastReport];
    for (const report of reports) {
      if (report !== null) known.set(formatRedisAddress(report.primary), report.primary);
    }
    const max = known.size + REPLICAS_MAX;
    for (const replica of reports.flatMap((report) => report?.replicas ?? [])) {
      if (known.size < max) known.set(formatRedisAddress(replica), replica);
    }
    return [...known.values()];
  }

  /** Returns the primary, or null if the evidence is inconclusive. */
  choose(now: MonotonicMs): HostPort | null {
    const report = this.newest ?? this.#lastReport;
    if (report === null) return null;
    const reported = report.primary;
    const role = this.#roles.get(formatRedisAddress(reported));
    const promoted = this.#findPromoted(reported);
    const isWaitOver = now - this.#searchStartedAt >= PRIMARY_REPLY_TIMEOUT_MS;
    const unreported = this.#findUnreportedPrimary(report);
    if (unreported !== null) {
      const unreportedRole = this.#roles.get(formatRedisAddress(unreported));
      if (unreportedRole === 'primary') return unreported;
      // Never fall back to the reported primary before the promoted server's poll has failed.
      if (unreportedRole === undefined) return isWaitOver ? promoted : null;
    }
    if (this.isFailingOver) {
      if (promoted !== null) return promoted;
      const hasResponded = (server: HostPort) => this.#roles.has(formatRedisAddress(server));
      if (!isWaitOver && !this.candidates.every(hasResponded)) return null;
    }
    if (role === 'primary') return reported;
    return role !== undefined || isWaitOver ? promoted : null;
  }

  /** Makes `chosen` the current primary, which only newer reports can override. */
  commit(chosen: HostPort, now: MonotonicMs): void {
    this.#chosenPrimary = chosen;
    this.#agreedAt = now;
    this.#chosenEpoch = this.newest?.epoch ?? this.#chosenEpoch;
  }

  /** True if no Sentinel reports the current primary and no failover is in progress. */
  get isDisputed(): boolean {
    const reports = [...this.#reports.values()];
    const disagrees = ({ primary }: SentinelReport) => !isSameAddress(this.#chosenPrimary, primary);
    const isKnown = this.#chosenPrimary !== null && reports.length > 0;
    return isKnown && reports.every(disagrees) && !this.isFailingOver;
  }

  /**
   * Returns the reported primary if it should replace the current one, or null. It normally needs a higher epoch. But
   * epochs start over when the Sentinels are replaced. So any epoch is accepted once `isDisputed` has been true for
   * DISPUTED_MS, provided that the reported primary claims the role.
   */
  findSuccessor(now: MonotonicMs): HostPort | null {
    const { newest } = this;
    if (
      newest === null ||
      newest.isFailingOver ||
      isSameAddress(this.#chosenPrimary, newest.primary)
    )
      return null;
    if (newest.epoch > this.#chosenEpoch) return newest.primary;
    const isLongDisputed = this.isDisputed && now - this.#agreedAt >= DISPUTED_MS;
    const role = this.#roles.get(formatRedisAddress(newest.primary));
    return isLongDisputed && role === 'primary' ? newest.primary : null;
  }

  /** Returns the primary to switch to, or null to stay. */
  findNewPrimary(now: MonotonicMs): HostPort | null {
    const candidate = this.findSuccessor(now) ?? (this.isFailingOver ? this.choose(now) : null);
    return candidate === null || isSameAddress(this.#chosenPrimary, candidate) ? null : candidate;
  }

  formatRole(server: HostPort): string {
    return this.#roles.get(formatRedisAddress(server)) ?? 'no reply yet';
  }

  /**
   * Returns the current primary if it was promoted and the Sentinels have yet to report it. Weir must not switch back
   * to the old primary, which still accepts writes after a planned failover or a freeze.
   */
  #findUnreportedPrimary({ primary, epoch }: SentinelReport): HostPort | null {
    if (this.#chosenPrimary === null || isSameAddress(this.#chosenPrimary, primary)) return null;
    if (epoch > this.#chosenEpoch) return null;
    // Only candidates are polled, so no other server would ever respond.
    return this.candidates.find((server) => isSameAddress(this.#chosenPrimary, server)) ?? null;
  }

  /**
   * Returns the replica that claims to be the primary, or null if none or several do. If the Sentinels have selected
   * replicas for promotion, only those are considered.
   */
  #findPromoted(reported: HostPort): HostPort | null {
    const selected = this.#promoting;
    const promoted = this.candidates.filter((server) => {
      const node = formatRedisAddress(server);
      const isSelected = selected.size === 0 || selected.has(node);
      const isClaimed = this.#roles.get(node) === 'primary' && !this.#staleClaims.has(node);
      return isClaimed && isSelected && !isSameAddress(reported, server);
    });
    return promoted.length === 1 ? (promoted[0] as HostPort) : null;
  }
}

/** Within one epoch, a finished failover is newer than one in progress. */
function isNewer(report: SentinelReport, other: SentinelReport): boolean {
  if (report.epoch !== other.epoch) return report.epoch > other.epoch;
  return other.isFailingOver && !report.isFailingOver;
}

function isSameAddress(address: HostPort | null, other: HostPort): boolean {
  return address !== null && address.host === other.host && address.port === other.port;
}
