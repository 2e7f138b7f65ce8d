import type { status } from '@grpc/grpc-js';
import type { HybridClock } from '../../../core/hlc/hybrid-clock.ts';
import type { DurationMs } from '../../../core/time.ts';
import type { QuotaOptions } from '../../ledger/options.ts';
import type { NamedQuotas } from '../../ledger/ownership/ownership.ts';
import type { NodeId } from '../../raft/log-entry.ts';
import type { Clocks } from '../clocks.ts';
import type { Resolver } from '../discovery/resolver.ts';
import type { VoterAddress } from '../discovery/voter-endpoint.ts';
import type { PeerRejection } from '../transport/peer-rejection.ts';
import type { PeerTls } from '../transport/peer-tls.ts';
import type { HealthReadings } from './health-score.ts';
import type { LeaselessReason } from './lessee.ts';
import type { VoterEvent } from './voter.ts';

export interface GroupOptions {
  /** Replicas with another cluster ID are rejected. */
  readonly clusterId: string;
  /** This replica's unique name. For a voter, it is the ID in `voters`. */
  readonly nodeId: NodeId;
  /** 3 or 5 voters, identical on every replica. If empty, this replica is the only voter. */
  readonly voters: readonly VoterAddress[];
  /** The peer listener's address. Null for a non-voter, and if `voters` is empty. The port must not be 0. */
  readonly listen: { readonly host: string; readonly port: number } | null;
  readonly tls: PeerTls | null;
  /** Calls `renew` with each new valid set of TLS certificates. Returns a function that stops watching. */
  readonly watchTls?: ((renew: (tls: PeerTls) => void) => () => void) | null;
  /** Certificate names allowed for non-voters. If empty, any name is allowed. */
  readonly peerNames: readonly string[];
  /** A voter's data directory. It may be null if `voters` is empty, and the state is then kept in memory only. */
  readonly directory: string | null;
  /** Raft's election timeout. See RaftOptions. */
  readonly electionTimeoutMs: DurationMs;
  readonly quota: QuotaOptions;
  /** Returns the leased counters that the limits files name. The leader reserves their places in the ledger. */
  readonly getNamedQuotas?: (() => NamedQuotas) | undefined;
  readonly clocks: Clocks;
  /** Provides the timestamps of peer messages. */
  readonly hybridClock: HybridClock;
  readonly resolver: Resolver;
  /** Returns the service's inputs to the health score. */
  readonly readHealth: () => Pick<HealthReadings, 'errorRatio' | 'isStoreHealthy'>;
  readonly onEvent: (event: GroupEvent) => void;
}

/** Events that the group emits for logging. */
export type GroupEvent =
  | VoterEvent
  | { readonly kind: 'peer-found'; readonly id: NodeId }
  | {
      readonly kind: 'peer-lost';
      readonly id: NodeId;
      readonly code: status;
      readonly details: string;
    }
  /** A peer was rejected or sent an invalid message. */
  | ({ readonly kind: 'caller-refused' } & PeerRejection)
  /** A warning from reading the data directory at startup. */
  | { readonly kind: 'storage-note'; readonly note: string }
  /** This voter has lost its data: its directory is empty, but the group already exists. */
  | { readonly kind: 'disk-lost'; readonly error: Error }
  | { readonly kind: 'voter-rejoined' }
  /** This voter's directory belongs to another group or is superseded. */
  | { readonly kind: 'directory-refused'; readonly error: Error }
  /** All voters had empty directories. `groupId` is null if this voter knows no ID for the group. */
  | { readonly kind: 'group-founded'; readonly groupId: string | null }
  /** This voter's directory is empty, and it cannot join or rejoin the group yet. */
  | { readonly kind: 'voter-waiting'; readonly reason: string }
  | { readonly kind: 'storage-opened'; readonly isNew: boolean; readonly incarnation: number }
  /** This replica, as leader of `term`, ended the session (ledger record) of a replica that did not renew its lease. */
  | {
      readonly kind: 'session-expired';
      readonly instance: string;
      readonly session: number;
      readonly term: number;
    }
  /** This replica cannot get a lease. `failure` describes its last failed call, or is ''. */
  | { readonly kind: 'leaseless'; readonly reason: LeaselessReason; readonly failure: string }
  /** Two voters' ledgers differ at the same index. */
  | { readonly kind: 'diverged'; readonly id: NodeId; readonly index: number }
  /** A wall clock became skewed or recovered. `id` is null for this replica's clock. */
  | {
      readonly kind: 'clock';
      readonly id: NodeId | null;
      readonly state: ClockState;
      readonly skewMs: DurationMs;
    };

/** `off` means that the wall clock is skewed. */
export type ClockState = 'good' | 'off';

export function isVoter({ voters, nodeId }: GroupOptions): boolean {
  return voters.length === 0 || voters.some(({ id }) => id === nodeId);
}
