import { once } from 'node:events';
import { type AddressInfo, connect, createServer, type Socket } from 'node:net';
import { create } from '@bufbuild/protobuf';
import { status } from '@grpc/grpc-js';
import { describe, expect, it, onTestFinished } from 'vitest';
import {
  LeaseRequestSchema,
  LeaseResponseSchema,
} from '../../../../src/gen/weir/peer/v1/peer_pb.ts';
import { VoterEndpoint } from '../../../../src/quota/peers/discovery/voter-endpoint.ts';
import { LEASE } from '../../../../src/quota/peers/transport/peer-rpc.ts';
import { createClientCredentials } from '../../../../src/quota/peers/transport/peer-tls.ts';
import {
  type ExchangeStream,
  VoterChannel,
} from '../../../../src/quota/peers/transport/voter-channel.ts';
import { pause, until } from '../../../support/child.ts';
import {
  openServer,
  SHORT_PROBE_TIMEOUT,
  TestLink,
  type TestServer,
} from '../support/exchange-fixture.ts';
import { loadTls } from '../support/peer-tls.ts';

const WAIT_TIMEOUT_MS = 60_000;

/** A TCP proxy. Frozen connections stay open but forward nothing. */
class TcpProxy {
  readonly #pairs: (readonly [Socket, Socket])[] = [];
  /** Freezes the next connection from the start. */
  shouldFreezeNext = false;
  /** Closes new connections immediately, without counting them. */
  isClosed = false;

  static async open(target: number): Promise<readonly [proxy: TcpProxy, port: number]> {
    const proxy = new TcpProxy();
    const server = createServer((downstream) => {
      if (proxy.isClosed) {
        downstream.on('error', () => undefined).destroy();
        return;
      }
      const upstream = connect(target, '127.0.0.1');
      proxy.#pairs.push([downstream, upstream]);
      for (const socket of [downstream, upstream]) socket.on('error', () => undefined);
      if (!proxy.shouldFreezeNext) downstream.pipe(upstream).pipe(downstream);
      proxy.shouldFreezeNext = false;
    });
    onTestFinished(() => {
      server.close();
      for (const socket of proxy.#pairs.flat()) socket.destroy();
    });
    await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve));
    return [proxy, (server.address() as AddressInfo).port];
  }

  get connections(): number {
    return this.#pairs.length;
  }

  freeze(): void {
    for (const [downstream, upstream] of this.#pairs) {
      downstream.unpipe(upstream).pause();
      upstream.unpipe(downstream).pause();
    }
  }
}

describe('VoterChannel', () => {
  it('reconnects when a connection stops forwarding data', { tags: 'slow' }, async () => {
    const peer = await openServer();
    const [proxy, targetPort] = await TcpProxy.open(peer.port);
    const client = new TestLink(targetPort, SHORT_PROBE_TIMEOUT);
    await client.waitForConnection();
    for (const connections of [2, 3]) {
      client.disconnects.length = 0;
      proxy.freeze();
      await client.waitForDisconnect();
      await client.waitForConnection();
      expect(proxy.connections).toBe(connections);
    }
  });

  it('reconnects when a handshake stalls', { tags: 'slow' }, async () => {
    const tls = loadTls('server');
    const peer = await openServer({ tls });
    const [proxy, targetPort] = await TcpProxy.open(peer.port);
    proxy.shouldFreezeNext = true;
    const client = new TestLink(targetPort, { tls, host: 'localhost', ...SHORT_PROBE_TIMEOUT });
    await client.waitForConnection();
    expect(proxy.connections).toBeGreaterThan(1);
  });

  it('does not switch address family after a call times out', async () => {
    const late = Promise.withResolvers<typeof RESPONSE>();
    // On a busy machine, the first call can time out before it reaches the server.
    let response = late.promise;
    const peer = await openLeaseServer(() => response);
    const channel = createChannel(await createEndpoint(['127.0.0.1', '::1'], () => peer.port));
    await expect(channel.call(LEASE, REQUEST, 200)).rejects.toMatchObject({
      code: status.DEADLINE_EXCEEDED,
    });
    response = Promise.resolve(RESPONSE);
    await expect(requestLease(channel)).resolves.toMatchObject({ wallMs: 1 });
    late.resolve(RESPONSE);
  });

  it('opens only one connection when a dual-stack voter returns', { tags: 'slow' }, async () => {
    const peer = await openLeaseServer();
    const [proxy, targetPort] = await TcpProxy.open(peer.port);
    proxy.isClosed = true;
    const channel = createChannel(await createEndpoint(['127.0.0.1', '::1'], () => targetPort));
    for (let tries = 0; tries < 4; tries += 1)
      await expect(requestLease(channel)).rejects.toThrow();
    // A client that is closed during its backoff makes one more attempt.
    await pause(RECONNECT_MS);
    proxy.isClosed = false;
    await expect(requestLease(channel)).resolves.toMatchObject({ wallMs: 1 });
    await pause(RECONNECT_MS);
    expect(proxy.connections).toBe(1);
  });

  it('switches address family once when concurrent calls fail', async () => {
    const channel = await createChannelAfterFailure();
    const callTwice = () => Promise.allSettled([requestLease(channel), requestLease(channel)]);
    expect(await callTwice()).toMatchObject([{ status: 'rejected' }, { status: 'rejected' }]);
    expect(await callTwice()).toMatchObject([{ status: 'fulfilled' }, { status: 'fulfilled' }]);
  });

  it('switches address family when a stream fails', async () => {
    const channel = await createChannelAfterFailure();
    await once(channel.openExchangeStream() as ExchangeStream, 'error');
    await expect(requestLease(channel)).resolves.toMatchObject({ wallMs: 1 });
  });

  it("keeps a voter's new address when a call to the old address fails", async () => {
    const peer = await openLeaseServer();
    const [proxy, oldPort] = await TcpProxy.open(peer.port);
    proxy.shouldFreezeNext = true;
    let targetPort = oldPort;
    const endpoint = await createEndpoint(['127.0.0.1', '::1'], () => targetPort);
    const channel = createChannel(endpoint);
    const waiting = expect(requestLease(channel)).rejects.toMatchObject({
      code: status.UNAVAILABLE,
    });
    targetPort = peer.port;
    await until(
      () => endpoint.refresh(true).then(() => endpoint.targets),
      (targets) => targets.includes(`127.0.0.1:${targetPort}`),
    );
    await expect(requestLease(channel)).resolves.toMatchObject({ wallMs: 1 });
    await waiting;
    await expect(requestLease(channel)).resolves.toMatchObject({ wallMs: 1 });
  });
});

/** Longer than the maximum reconnect backoff. */
const RECONNECT_MS = 1300;
const REQUEST = create(LeaseRequestSchema, { caller: { clusterId: 'test' } });
const RESPONSE = create(LeaseResponseSchema, { wallMs: 1 });

const requestLease = (channel: VoterChannel) => channel.call(LEASE, REQUEST, WAIT_TIMEOUT_MS);

function openLeaseServer(lease = () => Promise.resolve(RESPONSE)): Promise<TestServer> {
  return openServer({ handlers: { lease } });
}

/** Creates an endpoint whose SRV port can change. Its clock jumps, so every refresh does a lookup. */
async function createEndpoint(
  addresses: readonly string[],
  getPort: () => number,
): Promise<VoterEndpoint> {
  const resolver = {
    resolveHost: async () => addresses,
    resolveService: async () => [{ host: 'own', port: getPort() }],
  };
  let now = 0;
  const advanceClock = () => (now += 60_000);
  const voter = { id: 'own', host: 'own', port: null };
  const endpoint = new VoterEndpoint(voter, resolver, advanceClock);
  await endpoint.refresh(false);
  return endpoint;
}

/** Returns a channel whose voter is back on IPv4, but whose next attempt uses IPv6, where nothing listens. */
async function createChannelAfterFailure(): Promise<VoterChannel> {
  const peer = await openLeaseServer();
  const [proxy, targetPort] = await TcpProxy.open(peer.port);
  proxy.isClosed = true;
  const channel = createChannel(await createEndpoint(['127.0.0.1', '::1'], () => targetPort));
  await expect(requestLease(channel)).rejects.toThrow();
  proxy.isClosed = false;
  return channel;
}

function createChannel(endpoint: VoterEndpoint): VoterChannel {
  const channel = new VoterChannel(endpoint, createClientCredentials(null));
  onTestFinished(() => channel.close());
  return channel;
}
