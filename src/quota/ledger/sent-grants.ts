/**
 * The grants that the leader has sent to one session (one run of a replica). A partial response carries only changes.
 * Each change is repeated until the holder (the replica) confirms a response that carried it. A holder thus cannot
 * extend its lease and miss a lowered share.
 */
import type { DurationMs, MonotonicMs } from '../../core/time.ts';
import type { Grant, RateGrant } from './message.ts';

/**
 * A replica sends one lease request per new key, so the count quotas that a request does not name are checked for
 * changes at most this often. A change, such as a lowered limit, may then wait for the next renewal. Until then, the
 * holder spends only hits that the ledger has already granted to it.
 */
const COUNT_CHECK_INTERVAL_MS: DurationMs = 250;

const NO_RATE_SHARE = {
  kind: 'rate',
  rate: 0,
  burst: 0,
  tokens: 0,
  beyond: 'request-more',
} as const;

interface SentGrant {
  readonly grant: Grant;
  /** The serial number of the first response that carried the grant. */
  readonly serial: number;
}

export interface ResponseScope {
  /** The resources that the lease request names. Their grants are sent even if they are unchanged. */
  readonly wanted: ReadonlySet<string>;
  /** The serial number of the last response that the holder accepted, or 0 for a full response. */
  readonly base: number;
  /** The current time if this response checks all of the session's count quotas. Null if it checks only `wanted`. */
  readonly countsCheckedAt: MonotonicMs | null;
}

export class SentGrants {
  readonly #sent = new Map<string, SentGrant>();
  readonly #rates = new Set<string>();
  #serial = 0;
  /** The serial number of the latest response with a changed grant of a count quota. */
  #countChangeSerial = 0;
  #countsCheckedAt: MonotonicMs = -Infinity;

  /** The serial number of the latest response. */
  get serial(): number {
    return this.#serial;
  }

  /** The resources whose last grant was for a rate quota. Every response must check them for changes. */
  get rates(): ReadonlySet<string> {
    return this.#rates;
  }

  /** Whether the next response must check all count quotas. It must if the holder may have missed a change. */
  isCountCheckDue(base: number, now: MonotonicMs): boolean {
    if (base === 0 || base < this.#countChangeSerial) return true;
    return now - this.#countsCheckedAt >= COUNT_CHECK_INTERVAL_MS;
  }

  /** Starts a new response. Returns the grants that are wanted, or that changed after the response `base`. */
  selectChanges(
    grants: ReadonlyMap<string, Grant>,
    { wanted, base, countsCheckedAt }: ResponseScope,
  ): Grant[] {
    this.#serial += 1;
    this.#countsCheckedAt = countsCheckedAt ?? this.#countsCheckedAt;
    const changes: Grant[] = [];
    for (const [resource, grant] of grants) {
      const sent = this.#sent.get(resource);
      const isChanged = sent === undefined || !isEquivalent(sent.grant, grant);
      if (isChanged) this.#record(grant);
      if (isChanged || sent.serial > base || wanted.has(resource)) changes.push(grant);
    }
    if (this.#sent.size === grants.size) return changes;
    for (const resource of countsCheckedAt === null ? this.#rates : this.#sent.keys()) {
      const removal = grants.has(resource) ? null : this.#remove(resource, base);
      if (removal !== null) changes.push(removal);
    }
    return changes;
  }

  #record(grant: Grant): void {
    const { resource, kind } = grant;
    this.#sent.set(resource, { grant, serial: this.#serial });
    if (kind === 'rate') this.#rates.add(resource);
    else {
      this.#rates.delete(resource);
      this.#countChangeSerial = this.#serial;
    }
  }

  /**
   * Forgets a resource that the session no longer has. Omitting a rate share from a partial response would not remove
   * it. So for a rate quota, this method returns an empty grant until the holder has accepted one.
   */
  #remove(resource: string, base: number): RateGrant | null {
    const sent = this.#sent.get(resource) as SentGrant;
    const grant: RateGrant = { ...NO_RATE_SHARE, resource };
    const wasEmptyGrantSent = isEquivalent(sent.grant, grant);
    if (sent.grant.kind === 'count' || (wasEmptyGrantSent && sent.serial <= base)) {
      this.#sent.delete(resource);
      this.#rates.delete(resource);
      return null;
    }
    if (!wasEmptyGrantSent) this.#record(grant);
    return grant;
  }
}

/** Whether a holder that has applied `sent` would gain nothing from `next`. */
function isEquivalent(sent: Grant, next: Grant): boolean {
  if (sent.beyond !== next.beyond) return false;
  if (sent.kind === 'rate')
    return next.kind === 'rate' && sent.rate === next.rate && sent.burst === next.burst;
  return (
    next.kind === 'count' &&
    sent.window === next.window &&
    sent.granted === next.granted &&
    sent.free === next.free &&
    sent.isRevoked === next.isRevoked &&
    // To allow for clock drift, the holder stops spending early by a fraction of `endsInMs`. Resending the grant
    // whenever `endsInMs` has halved keeps that margin small.
    next.endsInMs * 2 > sent.endsInMs
  );
}
