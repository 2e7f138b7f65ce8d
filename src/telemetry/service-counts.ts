/** Service-wide counters. They are plain numbers that are read at scrape time. */
import type { StoreFailureCode } from '../limiter/counter-store.ts';
import type { ResponseKind, RpcMethodName } from '../protocol/handlers/rpc-observer.ts';
import { ComponentStats } from './component-stats.ts';
import { DurationHistogram } from './duration-histogram.ts';

export interface DomainCount {
  readonly domain: string;
  count: number;
}

export class ServiceCounts {
  serviceErrors = 0;
  storeErrors = 0;
  globalShadowResponses = 0;
  /** ShouldRateLimit calls that this process has received. */
  startedCalls = 0;
  limitsLoads = 0;
  failedLimitsLoads = 0;
  internalErrors = 0;
  missedDeadlines = 0;
  /** Requests rejected with OVER_LIMIT because they were too large to read. */
  tooLarge = 0;
  unknownFields = 0;
  readonly storeFailures: Record<StoreFailureCode, number> = {
    breaker: 0,
    unavailable: 0,
    timeout: 0,
    overloaded: 0,
    refused: 0,
    lease: 0,
  };
  /** Responses by kind. A response is degraded if a failure mode decided any of its descriptors. */
  readonly responses: Record<ResponseKind, number> = createResponseCounts();
  readonly degradedResponses: Record<ResponseKind, number> = createResponseCounts();
  /** The `over_limit` responses to payments (costs reported after a request has finished). They reject no request. */
  paymentsOverLimit = 0;
  exemptCalls = 0;
  /** `/json` latency, which the metrics of envoyproxy/ratelimit exclude. */
  readonly jsonTimes = new DurationHistogram();
  readonly responseTimes: Readonly<Record<RpcMethodName, DurationHistogram>>;
  /** The timers of the Redis connection pools, by stat name. */
  readonly poolTimes = new Map<string, DurationHistogram>();
  readonly components = new ComponentStats();
  readonly #withMillisecondBuckets: boolean;

  /** `withMillisecondBuckets` adds buckets that are 1 ms wide to each histogram, for statsd. */
  constructor(withMillisecondBuckets = false) {
    this.#withMillisecondBuckets = withMillisecondBuckets;
    this.responseTimes = {
      ShouldRateLimit: new DurationHistogram(withMillisecondBuckets),
      Check: new DurationHistogram(withMillisecondBuckets),
    };
  }

  getPoolTimes(name: string): DurationHistogram {
    const known = this.poolTimes.get(name);
    if (known !== undefined) return known;
    const histogram = new DurationHistogram(this.#withMillisecondBuckets);
    this.poolTimes.set(name, histogram);
    return histogram;
  }
}

function createResponseCounts(): Record<ResponseKind, number> {
  return { ok: 0, over_limit: 0, shadowed: 0, store_error: 0, internal_error: 0, refused: 0 };
}

/** A count per domain. This class has no cap, so its users must limit the number of domains. */
export class DomainCounts {
  readonly #counts = new Map<string, DomainCount>();

  add(domain: string): void {
    const known = this.#counts.get(domain);
    if (known === undefined) this.#counts.set(domain, { domain, count: 1 });
    else known.count += 1;
  }

  has(domain: string): boolean {
    return this.#counts.has(domain);
  }

  list(): DomainCount[] {
    return [...this.#counts.values()];
  }
}
