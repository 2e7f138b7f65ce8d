/** The state and callbacks that the components of a run share. */

import type { Quota } from '../../src/core/rules/leased/quota.ts';
import type { LeaseRequest } from '../../src/quota/ledger/message.ts';
import type { QuotaOptions } from '../../src/quota/ledger/options.ts';
import type { PeerReport } from '../../src/quota/raft/cluster-bootstrap.ts';
import type { NodeId } from '../../src/quota/raft/log-entry.ts';
import type { Message } from '../../src/quota/raft/message.ts';
import type { RaftLimits, RaftOptions } from '../../src/quota/raft/options.ts';
import type { Random } from '../quota/ledger/support/random.ts';
import type { LeaseChecks } from './checks/lease-checks.ts';
import type { LedgerChecks } from './checks/ledger-checks.ts';
import type { RaftChecks } from './checks/raft-checks.ts';
import type { EventQueue } from './event-queue.ts';
import type { Machine } from './machine.ts';
import type { Network } from './network.ts';
import type { Replica } from './replica.ts';
import type { Scenario } from './scenario.ts';
import type { Reply, Voter } from './voter.ts';

export interface SimulationContext {
  readonly scenario: Scenario;
  readonly queue: EventQueue;
  readonly quotaOptions: QuotaOptions;
  /** The currently configured quotas. */
  readonly quotas: Map<string, Quota>;
  readonly network: Network;
  readonly machines: readonly Machine[];
  readonly voters: readonly Voter[];
  readonly replicas: readonly Replica[];
  readonly raftChecks: RaftChecks;
  readonly ledgerChecks: LedgerChecks;
  readonly leaseChecks: LeaseChecks;
  readonly machineRandom: Random;
  readonly workRandom: Random;
  readonly diskRandom: Random;
  /** True during the calm phase, when demand for the measured resources is high. */
  readonly isMeasured: boolean;
  readonly presentReplicas: number;
  raftOptions(id: NodeId, incarnation: number, limits: RaftLimits): RaftOptions;
  sendRaft(from: Voter, message: Message): void;
  /** `receive` gets the voter's wall clock, bootstrap membership and term. */
  sendProbe(from: Voter, to: NodeId, receive: (wall: number, report: PeerReport) => void): void;
  sendRequest(
    from: Machine,
    voter: number,
    request: LeaseRequest,
    receive: (reply: Reply) => void,
  ): void;
  /** Called when a leader has applied all committed entries. */
  elected(voter: Voter): void;
  /** Called when a replica has returned all of its shares. */
  hasLeft(replica: Replica): void;
  /** Stops a voter with a failed disk until its process restarts. */
  voterFailed(voter: Voter): Promise<void>;
}
