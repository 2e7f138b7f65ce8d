/** What the processes that serve requests exchange with the one that keeps the history. */
import type { SizeBefore } from '../limit-size.ts';
import type { EntryPattern } from '../limits-edit.ts';
import type { TrafficCounts } from './limit-history.ts';
import type { SampledClient } from './lowest-hashes.ts';

/** What a limit allowed before its last change. */
export interface Baseline extends SizeBefore {
  readonly domain: string;
  readonly rule: string;
  /** A removed limit. Only the requests that it matched are compared, and they are also counted as `rule`. */
  readonly predecessor?:
    | { readonly rule: string; readonly entries: readonly EntryPattern[] }
    | undefined;
}

/** The requests of one limit that a block of `*=VALUE` rejected. */
export interface BlockedRequests {
  readonly value: string;
  /** The limit's allowed requests before the first of these. */
  readonly allowedBefore: number;
  rejected: number;
  readonly clients: SampledClient[];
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
  /** The history does not store these. */
  readonly valueBlocks?: readonly BlockedRequests[];
}
