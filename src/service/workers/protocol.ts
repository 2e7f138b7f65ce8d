/**
 * The messages between the supervisor and a worker, sent over Node's IPC channel. They arrive in order and are
 * serialized with structured cloning.
 */
import { availableParallelism } from 'node:os';
import type { KeptRejections } from '../../admin/replica/kept-rejections.ts';
import type { ReplicaQueries } from '../../admin/replica/replica.ts';
import type { DescriptorSlice } from '../../config/reload/descriptor-slice.ts';
import type { OperationErrorCode } from '../../core/operation-error.ts';
import type { Membership } from '../../core/siblings-route.ts';
import type { OverrideDelta } from '../../customers/overrides/override-delta.ts';
import type { OverrideSet } from '../../customers/overrides/override-set.ts';
import type { Settings } from '../../settings/settings.ts';
import type { CountsReport } from '../../telemetry/counts-exchange.ts';
import type { RegistrySnapshot } from '../../telemetry/metric-aggregator.ts';

/** The command-line argument that starts a worker. The worker number follows it. */
export const WORKER_ROLE = 'worker';

export function resolveWorkerCount({ server }: Settings): number {
  return server.workers === 'auto' ? availableParallelism() : server.workers;
}

/** How often a worker sends its heartbeat and its metric counts. */
export const HEARTBEAT_INTERVAL_MS = 1000;

/** A domain and the ID (`revision`) of one loaded version of its rules. IDs are never reused, even across domains. */
export interface DomainRevision {
  readonly domain: string;
  readonly revision: number;
}

/**
 * A rule set is sent in three steps. `slice` messages carry the descriptors in batches, `rules` lists the domains, and
 * `commit` activates the set. `broken` lists the domains whose limits file has never been valid.
 */
export type RulesCommand =
  | { readonly kind: 'slice'; readonly revision: number; readonly slice: DescriptorSlice }
  | {
      readonly kind: 'rules';
      /** 0 if no valid limits have been loaded. */
      readonly version: number;
      readonly domains: readonly DomainRevision[];
      readonly broken: readonly string[];
    }
  | { readonly kind: 'commit'; readonly version: number }
  /** The initial load is complete, even if it found no rules. */
  | { readonly kind: 'initialized' };

export type WorkerCommand =
  | RulesCommand
  /** All overrides. Sent once, before the first rules. */
  | { readonly kind: 'overrides'; readonly set: OverrideSet }
  /** A change to the overrides that were sent before. */
  | { readonly kind: 'override-delta'; readonly delta: OverrideDelta }
  /** Carries a socket, unless the socket closed in transit. */
  | { readonly kind: 'connection' }
  /**
   * Follows every `connection` message. A worker that has no free file descriptor never receives `connection`. The
   * worker detects that loss when `connection-sent` arrives alone.
   */
  | { readonly kind: 'connection-sent' }
  | {
      readonly kind: 'query';
      readonly id: number;
      readonly method: keyof WorkerQueries;
      readonly args: readonly unknown[];
    }
  | { readonly kind: 'stop' };

export interface WorkerQueries extends ReplicaQueries {
  /** Resolves when the worker has sent all its metric counts. */
  counts(): Promise<void>;
}

export type WorkerReport =
  | {
      readonly kind: 'heartbeat';
      readonly isHealthy: boolean;
      /** Present if the worker is unhealthy for a known reason. */
      readonly whyUnhealthy?: string;
      readonly connections: number;
      /** The worker's counter store does not respond to pings. */
      readonly isStoreUnresponsive?: true;
      /** The worker has never loaded the customer records. */
      readonly lacksRecords?: true;
      /** Absent once the worker has joined its siblings. */
      readonly membership?: Membership;
    }
  /** The rules of this version are compiled. */
  | { readonly kind: 'ready'; readonly version: number }
  | { readonly kind: 'serving' }
  /** The worker cannot start, for a reason that the operator can fix. */
  | { readonly kind: 'failed'; readonly text: string }
  /**
   * Acknowledges a connection. `connections` is the number of open connections, or Infinity if the worker had no file
   * descriptor for the new one.
   */
  | { readonly kind: 'connection-ack'; readonly connections: number }
  /** Sent once, when the worker has drained. */
  | { readonly kind: 'kept-rejections'; readonly kept: KeptRejections }
  | { readonly kind: 'counts'; readonly counts: CountsReport }
  | { readonly kind: 'process-metrics'; readonly state: RegistrySnapshot }
  | { readonly kind: 'result'; readonly id: number; readonly result: unknown }
  /** `code` lets the supervisor rebuild an OperationError, because structured cloning drops its class and fields. */
  | {
      readonly kind: 'query-failed';
      readonly id: number;
      readonly text: string;
      readonly code?: OperationErrorCode;
    };
