import { create } from '@bufbuild/protobuf';
import {
  Client,
  credentials,
  Server,
  ServerCredentials,
  type ServerDuplexStream,
  status,
} from '@grpc/grpc-js';
import { afterEach, describe, expect, it } from 'vitest';
import {
  type ExchangeRequest,
  type ExchangeResponse,
  ExchangeResponseSchema,
  LeaseRequestSchema,
  SpendRequestSchema,
} from '../../../../src/gen/weir/peer/v1/peer_pb.ts';
import { LINK_QUEUE_MAX } from '../../../../src/quota/peers/transport/peer-link.ts';
import { EXCHANGE, LEASE, SPEND } from '../../../../src/quota/peers/transport/peer-rpc.ts';
import { until } from '../../../support/child.ts';
import {
  createMessage,
  HEARTBEAT,
  SHORT_PROBE_TIMEOUT,
  TestLink,
  type TestLinkOptions,
  TestServer,
} from '../support/exchange-fixture.ts';

const WAIT_TIMEOUT_MS = 60_000;
const cleanups: (() => unknown)[] = [];
afterEach(async () => {
  for (const close of cleanups.splice(0).reverse()) await close();
});

async function openServer(...args: Parameters<typeof TestServer.open>): Promise<TestServer> {
  const peer = await TestServer.open(...args);
  cleanups.push(() => peer.server.close(500));
  return peer;
}

function openLink(port: number, options?: TestLinkOptions): TestLink {
  const client = new TestLink(port, options);
  cleanups.push(() => client.close());
  return client;
}

const waitForConnection = (client: TestLink) =>
  until(
    () => client.link.isConnected,
    (isConnected) => isConnected,
    WAIT_TIMEOUT_MS,
  );
const waitForDisconnect = (client: TestLink) =>
  until(
    () => client.disconnects,
    ({ length }) => length > 0,
    WAIT_TIMEOUT_MS,
  );

describe('PeerLink', () => {
  it("delivers messages in order and reports the peer's clock", async () => {
    const peer = await openServer();
    const client = openLink(peer.port, {
      overrides: { checkpoint: () => ({ index: 4096, fingerprint: 'f' }) },
    });
    await waitForConnection(client);
    for (let round = 1; round <= 3; round++)
      client.link.send(createMessage('a', { kind: 'vote-reply', isGranted: round === 2 }));
    await expect.poll(() => peer.messages.length).toBe(3);
    expect(peer.messages.map(({ body }) => 'isGranted' in body && body.isGranted)).toEqual([
      false,
      true,
      false,
    ]);
    expect(peer.checkpoints[0]).toEqual(['a', { index: 4096, fingerprint: 'f' }]);
    expect(Math.abs(client.peerWallTimes[0]! - Date.now())).toBeLessThan(WAIT_TIMEOUT_MS);
    expect(client.counts.getMessageCount('vote-reply', 'sent')).toBe(3);
    expect(peer.counts.getMessageCount('vote-reply', 'received')).toBe(3);
  });

  it('drops messages while disconnected and reconnects when the peer returns', async () => {
    const first = await openServer();
    const client = openLink(first.port);
    await waitForConnection(client);
    await first.server.close(100);
    await waitForDisconnect(client);
    client.link.send(createMessage('a'));
    await until(
      () => {
        client.link.send(createMessage('a'));
        return client.counts.getMessageCount('append', 'not_sent');
      },
      (count) => count > 0,
      WAIT_TIMEOUT_MS,
    );
    await openServer({ listen: { host: '127.0.0.1', port: first.port } });
    await waitForConnection(client);
  });

  it.each([
    [
      'from another cluster',
      { clusterId: 'other' },
      "QUOTA_CLUSTER_ID mismatch: the server has 'test', the caller has 'other'",
    ],
    ['not a voter', { nodeId: 'x' }, "'x' is not one of the other voters in QUOTA_PEERS"],
    ['the server itself', { nodeId: 'own' }, "'own' is not one of the other voters in QUOTA_PEERS"],
  ])('is rejected, and reports it once, if the caller is %s', async (_name, options, reason) => {
    const peer = await openServer();
    const client = openLink(peer.port, options);
    const [text] = await waitForDisconnect(client);
    expect(text).toContain(reason);
    expect(peer.rejections).toEqual([`${'nodeId' in options ? options.nodeId : 'a'}: ${reason}`]);
    expect(client.link.isConnected).toBe(false);
    expect(peer.messages).toEqual([]);
  });

  it('replaces an older stream from the same voter', async () => {
    const peer = await openServer();
    const older = openLink(peer.port);
    await waitForConnection(older);
    const newer = openLink(peer.port);
    await waitForConnection(newer);
    expect((await waitForDisconnect(older))[0]).toContain('replaced by a newer stream');
  });
});

describe('a peer that never reads', () => {
  /** Starts a server that accepts streams and stops reading, optionally after answering the first probe. */
  async function openStalledServer(answersFirstProbe: boolean): Promise<number> {
    const server = new Server();
    const { path, request, response } = EXCHANGE;
    const handleStream = (stream: ServerDuplexStream<ExchangeRequest, ExchangeResponse>): void => {
      stream.on('error', () => undefined);
      if (!answersFirstProbe) return;
      stream.once('data', ({ probe }: ExchangeRequest) => {
        stream.write(create(ExchangeResponseSchema, { probe, wallMs: 1 }));
        stream.pause();
      });
    };
    server.register(path, handleStream, response.toBytes, request.fromBytes, 'bidi');
    cleanups.push(() => server.forceShutdown());
    return new Promise((resolve) => {
      server.bindAsync('127.0.0.1:0', ServerCredentials.createInsecure(), (_error, port) =>
        resolve(port),
      );
    });
  }

  it('has a bounded queue with one heartbeat, which is dropped on timeout', async () => {
    const client = openLink(await openStalledServer(false), {
      overrides: { probeTimeoutMs: 1000 },
    });
    const payload = new Uint8Array(60_000);
    const entries = [{ index: 2, term: 1, payload }];
    /** How much the queue grows when one heartbeat follows another. */
    const queueGrowth = new Set<number>();
    await until(
      () => {
        // The queue must fill in one step, because a probe that times out empties it.
        for (let i = 0; i < LINK_QUEUE_MAX; i++) {
          client.link.send(createMessage('a', { ...HEARTBEAT, entries }));
          client.link.send(createMessage('a'));
          const { queued } = client.link;
          client.link.send(createMessage('a'));
          if (queued > 0) queueGrowth.add(client.link.queued - queued);
        }
        return client.link.queued;
      },
      (queued) => queued >= LINK_QUEUE_MAX,
      WAIT_TIMEOUT_MS,
    );
    expect(client.link.queued).toBe(LINK_QUEUE_MAX);
    expect([...queueGrowth]).toEqual([0]);
    expect(client.counts.getMessageCount('append', 'not_sent')).toBeGreaterThan(0);
    await expect.poll(() => client.link.queued).toBe(0);
    expect(client.link.isConnected).toBe(false);
  });

  it('is reported as disconnected if it responded before', async () => {
    const client = openLink(await openStalledServer(true), SHORT_PROBE_TIMEOUT);
    await waitForConnection(client);
    expect((await waitForDisconnect(client))[0]).toBe(
      `${status.DEADLINE_EXCEEDED} the peer did not respond to a probe in time`,
    );
  });
});

describe('PeerServer', () => {
  /** Sends raw requests. Returns the error status, or the number of responses if the stream ends normally. */
  async function sendRaw(peer: TestServer, requests: readonly object[]): Promise<string> {
    const client = new Client(`127.0.0.1:${peer.port}`, credentials.createInsecure());
    cleanups.push(() => client.close());
    const toBytes = (request: object): Buffer =>
      Buffer.isBuffer(request) ? request : EXCHANGE.request.toBytes(request as never);
    const stream = client.makeBidiStreamRequest(EXCHANGE.path, toBytes, (bytes) => bytes);
    let responses = 0;
    stream.on('data', () => (responses += 1));
    const ended = new Promise<string>((resolve) => {
      stream.on('error', ({ code }: { code?: number }) => resolve(`${status[code ?? 2]}`));
      stream.on('end', () => resolve(`${responses} responses`));
    });
    for (const request of requests) stream.write(request);
    stream.end();
    return ended;
  }
  const caller = { clusterId: 'test', nodeId: 'a', incarnation: 1n, voters: [] };
  const request = (fields: object) =>
    EXCHANGE.request.fromBytes(
      EXCHANGE.request.toBytes({
        $typeName: 'weir.peer.v1.ExchangeRequest',
        caller: { $typeName: 'weir.peer.v1.Caller', ...caller },
        probe: 0n,
        ...fields,
      } as never),
    );

  it('responds only to probes', async () => {
    const peer = await openServer();
    expect(await sendRaw(peer, [request({ probe: 1n }), request({}), request({ probe: 2n })])).toBe(
      '2 responses',
    );
  });

  it.each([
    ['undecodable bytes', Buffer.from([0xff, 0xff, 0xff]), 'INTERNAL'],
    ['a request without a caller', { ...request({}), caller: undefined }, 'FAILED_PRECONDITION'],
  ])('rejects %s', async (_name, invalid, code) => {
    const peer = await openServer();
    expect(await sendRaw(peer, [invalid])).toBe(code);
    expect(peer.messages).toEqual([]);
  });

  it('rejects a stream whose sender changes', async () => {
    const peer = await openServer();
    const other = {
      ...request({}),
      caller: { ...caller, nodeId: 'b', $typeName: 'weir.peer.v1.Caller' },
    };
    expect(await sendRaw(peer, [request({}), other])).toBe('PERMISSION_DENIED');
  });

  it('drops unknown, malformed and spoofed messages without closing the stream', async () => {
    const peer = await openServer();
    const envelope = {
      $typeName: 'weir.peer.v1.RaftMessage',
      version: 9,
      clusterId: 'test',
      to: 'own',
    };
    const message = {
      ...envelope,
      from: 'a',
      incarnation: 1n,
      term: 1n,
      body: { case: undefined },
    };
    const vote = { case: 'vote', value: { $typeName: 'weir.peer.v1.Vote', isTransfer: false } };
    const reply = {
      case: 'voteReply',
      value: { $typeName: 'weir.peer.v1.VoteReply', isGranted: true },
    };
    const ended = await sendRaw(peer, [
      request({ message }),
      request({ message: { ...message, body: vote } }),
      request({ message: { ...message, from: 'b', body: reply } }),
      request({ message: { ...message, body: reply } }),
    ]);
    expect(ended).toBe('0 responses');
    expect(peer.messages.map(({ from, version }) => [from, version])).toEqual([['a', 9]]);
    expect(peer.counts.getMessageCount('unknown', 'dropped')).toBe(3);
    expect(peer.rejections).toHaveLength(2);
  });

  it.each([
    ['a PeerCallError', LEASE, LeaseRequestSchema, status.RESOURCE_EXHAUSTED],
    ['an unexpected error', SPEND, SpendRequestSchema, status.INTERNAL],
  ])('maps %s to a gRPC status', async (_name, method, schema, code) => {
    const peer = await openServer();
    const { channel } = openLink(peer.port);
    const unaryRequest = create(schema as typeof LeaseRequestSchema, { caller });
    await expect(
      channel.call(method as typeof LEASE, unaryRequest, WAIT_TIMEOUT_MS),
    ).rejects.toMatchObject({
      code,
    });
  });

  it('rejects calls from another cluster', async () => {
    const peer = await openServer();
    const { channel } = openLink(peer.port);
    const unaryRequest = create(LeaseRequestSchema, { caller: { ...caller, clusterId: 'other' } });
    await expect(channel.call(LEASE, unaryRequest, WAIT_TIMEOUT_MS)).rejects.toMatchObject({
      code: status.FAILED_PRECONDITION,
    });
    expect(peer.rejections).toHaveLength(1);
  });

  it('names QUOTA_LISTEN if the port is in use', async () => {
    const peer = await openServer();
    const other = new TestServer({ listen: { host: '127.0.0.1', port: peer.port } });
    await expect(other.server.listen()).rejects.toThrow(`QUOTA_LISTEN=127.0.0.1:${peer.port}`);
    await expect(new TestServer({ listen: { host: '', port: 1 } }).server.close(100)).resolves.toBe(
      undefined,
    );
  });
});

describe('VoterChannel', () => {
  it('fails immediately if it has no address or is closed', async () => {
    const { channel } = openLink(1, { host: 'no-such-host.invalid' });
    const unaryRequest = create(LeaseRequestSchema, {});
    await expect(channel.call(LEASE, unaryRequest, 1000)).rejects.toMatchObject({
      code: status.UNAVAILABLE,
    });
    channel.close();
    expect(channel.openExchangeStream()).toBeNull();
  });

  it('rejects a request that cannot be encoded', async () => {
    const peer = await openServer();
    const { channel } = openLink(peer.port);
    const unaryRequest = create(LeaseRequestSchema, { id: 'x' as never });
    await expect(channel.call(LEASE, unaryRequest, 1000)).rejects.toMatchObject({
      code: status.INTERNAL,
    });
  });
});
