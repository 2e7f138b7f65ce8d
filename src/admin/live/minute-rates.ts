/** Measures a replica's request rates over the last minute. Over a second or two, sparse traffic would show as none. */
import type { DurationMs, MonotonicMs } from '../../core/time.ts';
import type { Totals } from '../../telemetry/telemetry.ts';
import type { ReplicaReport } from '../replica/live.ts';

export const SPAN_MS: DurationMs = 60_000;
/** The rates cover up to this much more than a minute. */
export const SAMPLE_INTERVAL_MS: DurationMs = 5000;

type Counts = Pick<Totals, 'requests' | 'rejected' | 'exempt'>;
export type Rates = Pick<ReplicaReport, `${'requests' | 'refused' | 'exempt'}PerSecond`>;

export class MinuteRates {
  /** Oldest first. Only the first can be older than SPAN_MS. */
  readonly #samples: (Counts & { readonly at: MonotonicMs })[] = [];

  /** Call it every SAMPLE_INTERVAL_MS. Until a minute has passed, the rates cover the time since the first call. */
  update({ requests, rejected, exempt }: Counts, now: MonotonicMs): Rates {
    const current = { requests, rejected, exempt, at: now };
    this.#samples.push(current);
    while (now - (this.#samples[1]?.at ?? now) >= SPAN_MS) this.#samples.shift();
    const [first = current] = this.#samples;
    const seconds = (now - first.at) / 1000 || 1;
    return {
      requestsPerSecond: (requests - first.requests) / seconds,
      refusedPerSecond: (rejected - first.rejected) / seconds,
      exemptPerSecond: (exempt - first.exempt) / seconds,
    };
  }
}
