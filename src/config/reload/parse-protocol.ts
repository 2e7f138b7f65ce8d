/**
 * The messages between the main thread and the parser thread. Descriptors are transferred in batches called slices. The
 * main thread sends one request at a time, so at most one slice is in flight.
 */
import type { Unit } from '../../core/rules/unit.ts';
import type { FileOutcome, KnownFile } from '../check-limits.ts';
import type { LimitsDirectory } from '../files/directory-walk.ts';
import type { Problem } from '../problem.ts';
import type { ResponseIdentity, XdsJob } from '../xds-limits.ts';
import type { DescriptorSlice } from './descriptor-slice.ts';

export type LimitsJob =
  | { readonly kind: 'directory'; readonly directory: LimitsDirectory }
  | ({
      readonly kind: 'xds';
      /** The content hash of the active limits. A response with the same hash is not parsed. */
      readonly activeHash: string;
    } & XdsJob);

export interface ParseJob {
  readonly source: LimitsJob;
  /** MERGE_DOMAIN_CONFIG. */
  readonly merge: boolean;
  /** The last valid version of each file. */
  readonly known: ReadonlyMap<string, KnownFile>;
  /** The units that settings such as USE_CALENDAR_MONTH_RATE_LIMIT align to the calendar. */
  readonly calendarUnits?: readonly Unit[];
}

export interface XdsResult extends ResponseIdentity {
  /** The limits that are active after this load, encoded as an xDS response. Null if the content is unchanged. */
  readonly snapshot: Uint8Array | null;
  /** The number of domains that stay active although the response omits them. See `XdsJob.keepsMissing`. */
  readonly missingDomainCount: number;
}

/** The main thread takes about 2 ms to receive and compile this many descriptors. */
export const SLICE_DESCRIPTORS_MAX = 500;

export type ParseRequest =
  /** Starts a load by reading and validating the whole directory or xDS response. */
  | { readonly kind: 'check'; readonly job: ParseJob }
  /** Starts streaming the descriptors of `files`, which must be valid. The reply is the first slice. */
  | { readonly kind: 'open'; readonly files: readonly string[] }
  /** Requests the text of a valid file. */
  | { readonly kind: 'text'; readonly file: string }
  /** Requests the next slice. */
  | { readonly kind: 'next' };

export type ParseReply =
  /** UTF-8, in shared memory. */
  | { readonly kind: 'text'; readonly text: Uint8Array }
  | {
      readonly kind: 'checked';
      readonly outcomes: readonly FileOutcome[];
      /** A problem with the directory itself. If set, there are no outcomes. */
      readonly problem: Problem | null;
      /** The total length of all files. */
      readonly textLength: number;
      /** Null for a directory. */
      readonly xds: XdsResult | null;
    }
  | {
      readonly kind: 'slice';
      readonly slice: DescriptorSlice;
      readonly isLast: boolean;
    };
