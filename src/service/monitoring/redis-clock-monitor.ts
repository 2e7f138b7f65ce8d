/**
 * Warns once when a Redis clock differs from this host's clock. Limits stay exact despite the skew, because windows
 * follow the Redis clock. However, a failover to a Redis with a different clock shifts the window boundaries.
 */
import type { Audit } from '../../core/events/event.ts';
import type { DurationMs } from '../../core/time.ts';
import { Poller } from '../../runtime/poller.ts';
import type { Logger } from '../../telemetry/logger.ts';

const POLL_INTERVAL_MS: DurationMs = 5000;
/** Well above normal NTP error. The quota group uses the same threshold for the clocks of its replicas. */
export const REDIS_CLOCK_WARN_MS: DurationMs = 50;
/** The skew must fall below this fraction of REDIS_CLOCK_WARN_MS to clear the warning, which prevents flapping. */
const RECOVERY_RATIO = 0.8;

export interface RedisClockReading {
  readonly address: string;
  /** Positive if the server's clock is ahead. */
  readonly aheadMs: number;
  /** The measurement error of `aheadMs`, caused by the network round trip. */
  readonly uncertaintyMs: DurationMs;
}

export class RedisClockMonitor {
  readonly #readClocks: () => Iterable<RedisClockReading>;
  readonly #logger: Pick<Logger, 'warn' | 'info'>;
  readonly #audit: Audit;
  /** The addresses currently reported as skewed. */
  #skewed = new Set<string>();
  readonly #poller = new Poller(() => this.poll());
  /** How far the Redis clock is ahead of this host's. With several servers, the first with a measurement is used. */
  aheadMs = 0;

  constructor(
    read: () => Iterable<RedisClockReading>,
    logger: Pick<Logger, 'warn' | 'info'>,
    audit: Audit,
  ) {
    this.#readClocks = read;
    this.#logger = logger;
    this.#audit = audit;
  }

  start(): void {
    this.#poller.start(POLL_INTERVAL_MS);
  }

  stop(): void {
    this.#poller.stop();
  }

  poll(): void {
    const skewed = new Set<string>();
    const readings = [...this.#readClocks()];
    // An uncertainty of 0 means that the server has not replied yet.
    const first = readings.find(({ uncertaintyMs }) => uncertaintyMs > 0);
    if (first !== undefined) this.aheadMs = Math.round(first.aheadMs);
    for (const { address, aheadMs, uncertaintyMs } of readings) {
      const provenSkewMs = Math.max(0, Math.abs(aheadMs) - uncertaintyMs);
      const wasSkewed = this.#skewed.has(address);
      const isSkewed = provenSkewMs >= REDIS_CLOCK_WARN_MS * (wasSkewed ? RECOVERY_RATIO : 1);
      if (isSkewed) skewed.add(address);
      if (isSkewed === wasSkewed) continue;
      const details = { address, aheadMs: Math.round(aheadMs) };
      if (isSkewed) this.#logger.warn('redis clock is skewed against this host', details);
      else this.#logger.info('redis clock is in sync with this host again', details);
      this.#audit({ name: isSkewed ? 'redis-clock-off' : 'redis-clock-good', details });
    }
    this.#skewed = skewed;
  }
}
