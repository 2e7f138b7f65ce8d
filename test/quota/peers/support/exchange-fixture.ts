/** A peer server and links to it, without Raft nodes behind them. */
import { create } from '@bufbuild/protobuf';
import { expect, onTestFinished } from 'vitest';
import { HybridClock } from '../../../../src/core/hlc/hybrid-clock.ts';
import { CallerSchema } from '../../../../src/gen/weir/peer/v1/peer_pb.ts';
import type { Clocks } from '../../../../src/quota/peers/clocks.ts';
import { SystemResolver } from '../../../../src/quota/peers/discovery/resolver.ts';
import { VoterEndpoint } from '../../../../src/quota/peers/discovery/voter-endpoint.ts';
import { PeerCounts } from '../../../../src/quota/peers/group/peer-counts.ts';
import { PeerTime } from '../../../../src/quota/peers/messages/wire-values.ts';
import { PeerLink, type PeerLinkOptions } from '../../../../src/quota/peers/transport/peer-link.ts';
import {
  type PeerHandlers,
  PeerServer,
  type PeerServerOptions,
} from '../../../../src/quota/peers/transport/peer-server.ts';
import {
  createClientCredentials,
  type PeerTls,
} from '../../../../src/quota/peers/transport/peer-tls.ts';
import {
  PeerCallError,
  VoterChannel,
} from '../../../../src/quota/peers/transport/voter-channel.ts';
import { NO_GROUP } from '../../../../src/quota/raft/group-identity.ts';
import type { Append, Message, MessageBody } from '../../../../src/quota/raft/message.ts';

export const CLOCKS: Clocks = {
  monotonic: () => performance.now(),
  wall: () => Date.now(),
  random: () => 0,
};

export const HEARTBEAT: Append = {
  kind: 'append',
  prev: { index: 1, term: 1 },
  entries: [],
  commit: 1,
  round: 1,
};

export function createMessage(from: string, body: MessageBody = HEARTBEAT): Message {
  return { version: 1, clusterId: 'test', from, to: 'own', incarnation: 1, term: 1, body };
}

type TestServerOptions = Partial<Omit<PeerServerOptions, 'handlers'>> & {
  readonly handlers?: Partial<PeerHandlers>;
};

/** A peer server that records what it receives. */
export class TestServer {
  readonly messages: Message[] = [];
  readonly checkpoints: unknown[] = [];
  readonly rejections: string[] = [];
  readonly counts = new PeerCounts();
  readonly hybrid = new HybridClock();
  readonly server: PeerServer;
  port = 0;

  constructor({ handlers, ...options }: TestServerOptions = {}) {
    this.server = new PeerServer({
      listen: { host: '127.0.0.1', port: 0 },
      tls: null,
      clusterId: 'test',
      ownId: 'own',
      membership: () => 'member',
      group: () => NO_GROUP,
      term: () => 2,
      names: [],
      endpoints: new Map(['a', 'b'].map((id) => [id, { serverName: 'localhost' }])),
      monotonic: CLOCKS.monotonic,
      wall: CLOCKS.wall,
      counts: this.counts,
      time: new PeerTime(this.hybrid, CLOCKS.wall, this.counts),
      handlers: {
        onMessage: (message) => this.messages.push(message),
        onCheckpoint: (...checkpoint) => this.checkpoints.push(checkpoint),
        onRejected: ({ caller, reason }) => this.rejections.push(`${caller}: ${reason}`),
        lease: () => Promise.reject(new PeerCallError(8, 'full')),
        spend: () => Promise.reject(new Error('unexpected failure')),
        ...handlers,
      },
      ...options,
    });
  }
}

/** Starts a server that is closed after the test. */
export async function openServer(options?: TestServerOptions): Promise<TestServer> {
  const peer = new TestServer(options);
  peer.port = await peer.server.listen();
  onTestFinished(() => peer.server.close(500));
  return peer;
}

export interface TestLinkOptions {
  readonly host?: string;
  readonly tls?: PeerTls | null;
  readonly nodeId?: string;
  readonly clusterId?: string;
  readonly overrides?: Partial<PeerLinkOptions>;
}

/** For tests that wait for a probe to time out. */
export const SHORT_PROBE_TIMEOUT: TestLinkOptions = { overrides: { probeTimeoutMs: 300 } };

/** A link that is ticked on a timer, as in a quota group, and closed after the test. */
export class TestLink {
  readonly counts = new PeerCounts();
  readonly hybrid = new HybridClock();
  readonly disconnects: string[] = [];
  readonly peerWallTimes: number[] = [];
  readonly channel: VoterChannel;
  readonly link: PeerLink;

  constructor(port: number, options: TestLinkOptions = {}) {
    const { host = '127.0.0.1', tls = null, nodeId = 'a', clusterId = 'test' } = options;
    const voter = { id: 'own', host, port };
    const endpoint = new VoterEndpoint(voter, new SystemResolver(), CLOCKS.monotonic);
    this.channel = new VoterChannel(endpoint, createClientCredentials(tls));
    this.link = new PeerLink('own', {
      group: () => NO_GROUP,
      channel: this.channel,
      caller: create(CallerSchema, { clusterId, nodeId, incarnation: 1n }),
      clocks: CLOCKS,
      counts: this.counts,
      time: new PeerTime(this.hybrid, CLOCKS.wall, this.counts),
      // A stall must not make the link reconnect.
      probeTimeoutMs: 5000,
      checkpoint: () => null,
      onConnected: () => undefined,
      onProbeResponse: (_sentAt, { wallMs }) => this.peerWallTimes.push(wallMs),
      onDisconnected: (code, details) => this.disconnects.push(`${code} ${details}`),
      ...options.overrides,
    });
    const timer = setInterval(() => this.link.tick(), 20);
    onTestFinished(() => {
      clearInterval(timer);
      this.link.close();
      this.channel.close();
    });
  }

  async waitForConnection(): Promise<void> {
    await expect.poll(() => this.link.isConnected).toBe(true);
  }

  /** Returns the status code and details of the first disconnect. */
  async waitForDisconnect(): Promise<string | undefined> {
    await expect.poll(() => this.disconnects).not.toHaveLength(0);
    return this.disconnects[0];
  }
}
