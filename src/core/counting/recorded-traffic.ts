/** What the processes that serve requests exchange with the one that keeps the history. */
import type { SizeBefore } from '../limit-size.ts';
import type { EntryPattern } from '../limits-edit.ts';
import type { TrafficCounts } from './limit-history.ts';

/** What a limit allowed before its last change. */
export interface Baseline extends SizeBefore {
  readonly domain: string;
  readonly rule: string;
  /** A removed limit. Only the requests that it matched are compared, and they are also counted as `rule`. */
  readonly predecessor?:
    | { readonly rule: string; readonly entries: readonly EntryPattern[] }
    | undefined;
}

export interface RecordedTraffic {
  readonly domain: string;
  readonly rule: string;
  readonly window: string;
  readonly counts: TrafficCounts;
  readonly histogram: readonly number[];
  /** See `HourTraffic`. */
  readonly capped?: number;
  readonly cappedAt?: number;
}
