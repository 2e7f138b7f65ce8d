/**
 * Assembles a voter with its storage, its peer server, its links to the other voters, and the component that grants
 * leases. `membership` is the voter's bootstrap phase: `new`, `founder` or `member` (see ClusterBootstrap).
 */

import { randomUUID } from 'node:crypto';
import { create } from '@bufbuild/protobuf';
import type { DurationMs, MonotonicMs } from '../../../core/time.ts';
import { CallerSchema, type ExchangeResponse } from '../../../gen/weir/peer/v1/peer_pb.ts';
import { awaitWithin } from '../../../runtime/waits.ts';
import { BOOTSTRAPPED_STATE, ClusterBootstrap } from '../../raft/cluster-bootstrap.ts';
import { type GroupRecord, NO_GROUP } from '../../raft/group-identity.ts';
import type { NodeId } from '../../raft/log-entry.ts';
import type { Message } from '../../raft/message.ts';
import { RAFT_LIMITS, type RaftOptions } from '../../raft/options.ts';
import { EMPTY_DISK, type RestoredState } from '../../raft/restored-state.ts';
import { decodeGroup, decodeMembership, type PeerTime } from '../messages/wire-values.ts';
import { RaftStorage } from '../storage/raft-storage.ts';
import { StorageError } from '../storage/storage-error.ts';
import { PeerLink } from '../transport/peer-link.ts';
import { PeerServer } from '../transport/peer-server.ts';
import type { PeerTls } from '../transport/peer-tls.ts';
import type { VoterChannel } from '../transport/voter-channel.ts';
import type { ClockSkew } from './clock-skew.ts';
import { type Checkpoint, DivergenceDetector } from './divergence.ts';
import { Granting } from './granting.ts';
import type { GroupOptions } from './group-options.ts';
import { JoinStatus } from './join-status.ts';
import { LeaseService } from './lease-service.ts';
import type { PeerCounts } from './peer-counts.ts';
import { VOLATILE_DISK, Voter, type VoterDisk } from './voter.ts';
import type { LocalVoter } from './voter-calls.ts';

export interface VoterRoleDependencies {
  readonly options: GroupOptions;
  readonly counts: PeerCounts;
  readonly skew: ClockSkew;
  readonly time: PeerTime;
  /** Channels to the other voters. */
  readonly channels: ReadonlyMap<NodeId, VoterChannel>;
  /** Decides hits that another replica's share cannot cover. */
  readonly decide: LocalVoter['decide'];
}

interface OpenedDisk {
  readonly disk: VoterDisk;
  readonly restored: RestoredState;
  readonly group: GroupRecord;
  readonly incarnation: number;
}

/** A link reconnects after this many election timeouts without a probe response. */
const PROBE_TIMEOUT_FACTOR = 2;
const PROBE_TIMEOUT_MS_MIN = 1000;

export class VoterRole implements LocalVoter {
  readonly granting: Granting;
  readonly voter: Voter;
  readonly joinStatus: JoinStatus;
  readonly decide: LocalVoter['decide'];
  readonly #deps: VoterRoleDependencies;
  readonly #links: ReadonlyMap<NodeId, PeerLink>;
  readonly #server: PeerServer | null;
  readonly #divergence = new DivergenceDetector();
  readonly #bootstrap: ClusterBootstrap;

  /**
   * Resolves to null if the disk is unusable, after emitting `voter-failed`. Rejects if the peer port cannot be bound
   * or the directory belongs to another voter or group.
   */
  static async open(deps: VoterRoleDependencies): Promise<VoterRole | null> {
    const role = await VoterRole.#openFromDisk(deps);
    if (role === null) return null;
    try {
      await role.#server?.listen();
    } catch (error) {
      await role.voter.close();
      throw error;
    }
    role.#saveGroup();
    if (role.#bootstrap.membership !== 'new') role.voter.start();
    return role;
  }

  static async #openFromDisk(deps: VoterRoleDependencies): Promise<VoterRole | null> {
    let opened: OpenedDisk | null = null;
    try {
      opened = await openDisk(deps.options);
      return new VoterRole(deps, opened);
    } catch (error) {
      await opened?.disk.close();
      if (error instanceof StorageError && error.code === 'other-identity') throw error;
      deps.options.onEvent({ kind: 'voter-failed', error: error as Error });
      return null;
    }
  }

  private constructor(deps: VoterRoleDependencies, opened: OpenedDisk) {
    const { options, counts, skew, channels } = deps;
    const { clocks, quota, nodeId, onEvent } = options;
    this.#deps = deps;
    this.decide = deps.decide;
    this.#links = new Map(
      [...channels.values()].map((channel) => this.#createLink(channel, opened)),
    );
    this.#bootstrap = new ClusterBootstrap({
      id: nodeId,
      peers: [...channels.keys()],
      restored: opened.restored,
      group: opened.group,
      createGroupId: randomUUID,
    });
    this.joinStatus = new JoinStatus(this.#bootstrap, onEvent);
    this.voter = new Voter({
      options: buildRaftOptions(options, opened.incarnation),
      restored: this.#bootstrap.membership === 'new' ? BOOTSTRAPPED_STATE : opened.restored,
      disk: opened.disk,
      clocks,
      counts,
      send: (to, message) => this.#links.get(to)?.send(message),
      mayCampaign: () => this.#bootstrap.canCampaign,
      onStep: () => this.#handleStep(),
      onEvent,
    });
    this.granting = new Granting({
      options: quota,
      voter: this.voter,
      ownInstance: nodeId,
      getNamedQuotas: options.getNamedQuotas,
      clocks,
      counts,
      time: () => skew.majorityTime,
      onEvent,
    });
    this.#server = this.#createServer();
    if (options.voters.length === 1 && opened.restored.term === 0)
      onEvent({ kind: 'group-founded', groupId: this.groupId });
  }

  /** Number of other voters with an open stream, except those on a wrong data directory. */
  get connectedPeers(): number {
    return [...this.#links.values()].filter(
      ({ id, isConnected }) => isConnected && !this.#bootstrap.hasWrongDirectory(id),
    ).length;
  }

  /** Null until the voter has founded or joined a group that has an ID. */
  get groupId(): string | null {
    return this.#bootstrap.identity.current.id;
  }

  /** See PeerServer.reloadTls. */
  reloadTls(tls: PeerTls): void {
    this.#server?.reloadTls(tls);
  }

  /** Call this several times per second. */
  tick(): void {
    for (const link of this.#links.values()) link.tick();
    this.#updateJoinStatus();
  }

  /** Stops the voter. A leader first transfers leadership, and waits at most `timeoutMs` for the transfer. */
  async close(timeoutMs: DurationMs): Promise<void> {
    await awaitWithin(this.voter.transfer(), timeoutMs);
    this.granting.close();
    await this.#server?.close(timeoutMs);
    for (const link of this.#links.values()) link.close();
    await this.voter.close();
  }

  #createServer(): PeerServer | null {
    const { options, counts, time, channels } = this.#deps;
    const { listen, tls, clusterId, nodeId, peerNames, clocks, onEvent } = options;
    if (listen === null) return null;
    const { lease, spend } = new LeaseService(this);
    return new PeerServer({
      listen,
      tls,
      clusterId,
      ownId: nodeId,
      membership: () => this.#bootstrap.membership,
      term: () => this.voter.status.term,
      group: () => this.#bootstrap.identity.published,
      names: peerNames,
      endpoints: new Map([...channels].map(([id, { endpoint }]) => [id, endpoint])),
      monotonic: clocks.monotonic,
      wall: clocks.wall,
      counts,
      time,
      handlers: {
        onMessage: (message, group) => this.#receive(message, group),
        onCheckpoint: (from, checkpoint) => this.#compareCheckpoint(from, checkpoint),
        lease,
        spend,
        onRejected: (rejection) => onEvent({ kind: 'caller-refused', ...rejection }),
      },
    });
  }

  #createLink(channel: VoterChannel, { incarnation }: OpenedDisk): [NodeId, PeerLink] {
    const { options, counts, time } = this.#deps;
    const { clusterId, nodeId, electionTimeoutMs, clocks, onEvent } = options;
    const { id } = channel.endpoint.voter;
    const voters = listVoterIds(options);
    const link = new PeerLink(id, {
      channel,
      caller: create(CallerSchema, { clusterId, nodeId, incarnation: BigInt(incarnation), voters }),
      clocks,
      counts,
      time,
      probeTimeoutMs: Math.max(PROBE_TIMEOUT_MS_MIN, electionTimeoutMs * PROBE_TIMEOUT_FACTOR),
      group: () => this.#bootstrap.identity.published,
      checkpoint: () => this.voter.checkpoint,
      onConnected: () => onEvent({ kind: 'peer-found', id }),
      onProbeResponse: (sentAt, response) => this.#handleProbeResponse(id, sentAt, response),
      onDisconnected: (code, details) => onEvent({ kind: 'peer-lost', id, code, details }),
    });
    return [id, link];
  }

  #handleProbeResponse(
    from: NodeId,
    sentAt: MonotonicMs,
    { wallMs, standing, term, group }: ExchangeResponse,
  ): void {
    const { skew, options } = this.#deps;
    skew.observe(from, sentAt, wallMs);
    const report = {
      membership: decodeMembership(standing),
      term: Number(term ?? 0),
      group: group === undefined ? NO_GROUP : decodeGroup(group),
    };
    const times = { sentAt, receivedAt: options.clocks.monotonic() };
    if (this.#bootstrap.recordPeer(from, report, times)) {
      options.onEvent({ kind: 'group-founded', groupId: this.groupId });
      this.#saveGroup(() => this.voter.bootstrap());
    } else this.#saveGroup();
    this.#updateJoinStatus();
  }

  /** Calls `onSaved` immediately if the group record has not changed. */
  #saveGroup(onSaved?: () => void): void {
    const { identity } = this.#bootstrap;
    const record = identity.takeUnsaved();
    if (record === null) {
      onSaved?.();
      return;
    }
    this.voter.saveGroup(record, () => {
      identity.recordSaved(record);
      onSaved?.();
    });
  }

  #receive(message: Message, senderGroup: GroupRecord): void {
    const { identity, rejoinTerm } = this.#bootstrap;
    if (!identity.admit(senderGroup)) return;
    if (rejoinTerm === null) this.voter.receive(message);
    else this.voter.receiveWhileRejoining(message, rejoinTerm);
  }

  #handleStep(): void {
    const { term, snapshotIndex } = this.voter.status;
    const { membership: before } = this.#bootstrap;
    this.#bootstrap.recordProgress(term, snapshotIndex > 0);
    if (before === 'new' && this.#bootstrap.membership === 'member') this.voter.start();
    this.granting.update();
  }

  #updateJoinStatus(): void {
    const disconnected = [...this.#links.values()].flatMap(({ id, isConnected }) =>
      isConnected ? [] : [id],
    );
    this.joinStatus.update(this.#deps.options.clocks.monotonic(), disconnected);
  }

  #compareCheckpoint(from: NodeId, remote: Checkpoint): void {
    if (this.#bootstrap.refusal !== null || this.#bootstrap.hasWrongDirectory(from)) return;
    if (!this.#divergence.detect(this.voter.checkpoint, from, remote)) return;
    this.#deps.counts.divergences += 1;
    this.#deps.options.onEvent({ kind: 'diverged', id: from, index: remote.index });
  }
}

async function openDisk(options: GroupOptions): Promise<OpenedDisk> {
  const { directory, clusterId, nodeId, clocks, onEvent } = options;
  const voters = listVoterIds(options);
  if (directory === null) {
    if (options.voters.length > 0)
      throw new Error('cannot start the voter: a voter with peers needs a data directory');
    const incarnation = Math.floor(clocks.wall());
    return { disk: VOLATILE_DISK, restored: EMPTY_DISK, group: NO_GROUP, incarnation };
  }
  const opened = await RaftStorage.open(directory, { clusterId, nodeId, voters });
  const { storage, restored, group, incarnation, isNew, notes } = opened;
  for (const note of notes) onEvent({ kind: 'storage-note', note });
  onEvent({ kind: 'storage-opened', isNew, incarnation });
  return { disk: storage, restored, group, incarnation };
}

function buildRaftOptions(options: GroupOptions, incarnation: number): RaftOptions {
  const { nodeId, clusterId, electionTimeoutMs } = options;
  return {
    id: nodeId,
    clusterId,
    incarnation,
    voters: listVoterIds(options),
    electionTimeoutMs,
    limits: RAFT_LIMITS,
  };
}

function listVoterIds({ nodeId, voters }: GroupOptions): NodeId[] {
  return voters.length === 0 ? [nodeId] : voters.map(({ id }) => id);
}
