import { create } from '@bufbuild/protobuf';
import {
  Client,
  credentials,
  Server,
  ServerCredentials,
  type ServerDuplexStream,
  status,
} from '@grpc/grpc-js';
import { describe, expect, it, onTestFinished } from 'vitest';
import {
  type ExchangeRequest,
  ExchangeRequestSchema,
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
  openServer,
  SHORT_PROBE_TIMEOUT,
  TestLink,
  TestServer,
} from '../support/exchange-fixture.ts';

const WAIT_TIMEOUT_MS = 60_000;

describe('PeerLink', () => {
  it("delivers messages in order and reports the peer's clock", async () => {
    const peer = await openServer();
    const client = new TestLink(peer.port, {
      overrides: { checkpoint: () => ({ index: 4096, fingerprint: 'f' }) },
    });
    await client.waitForConnection();
    for (let round = 1; round <= 3; round++)
      client.link.send(createMessage('a', { kind: 'vote-reply', isGranted: round === 2 }));
    await expect.poll(() => peer.messages.length).toBe(3);
    const grants = peer.messages.map(({ body }) => 'isGranted' in body && body.isGranted);
    expect(grants).toEqual([false, true, false]);
    expect(peer.checkpoints[0]).toEqual(['a', { index: 4096, fingerprint: 'f' }]);
    expect(Math.abs(client.peerWallTimes[0]! - Date.now())).toBeLessThan(WAIT_TIMEOUT_MS);
    expect(client.counts.getMessageCount('vote-reply', 'sent')).toBe(3);
    expect(peer.counts.getMessageCount('vote-reply', 'received')).toBe(3);
  });

  it('drops messages while disconnected and reconnects when the peer returns', async () => {
    let peer = await openServer();
    const client = new TestLink(peer.port);
    const countDropped = () => client.counts.getMessageCount('append', 'not_sent');
    await client.waitForConnection();
    for (let outage = 1; outage <= 2; outage += 1) {
      const droppedBefore = countDropped();
      client.disconnects.length = 0;
      await peer.server.close(100);
      await client.waitForDisconnect();
      client.link.send(createMessage('a'));
      await until(
        () => {
          client.link.send(createMessage('a'));
          return countDropped();
        },
        (count) => count > droppedBefore,
        WAIT_TIMEOUT_MS,
      );
      peer = await openServer({ listen: { host: '127.0.0.1', port: peer.port } });
      await client.waitForConnection();
    }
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
    const client = new TestLink(peer.port, options);
    expect(await client.waitForDisconnect()).toContain(reason);
    expect(peer.rejections).toEqual([`${'nodeId' in options ? options.nodeId : 'a'}: ${reason}`]);
    expect(client.link.isConnected).toBe(false);
    expect(peer.messages).toEqual([]);
  });

  it('replaces an older stream from the same voter', async () => {
    const peer = await openServer();
    const older = new TestLink(peer.port);
    await older.waitForConnection();
    const newer = new TestLink(peer.port);
    await newer.waitForConnection();
    expect(await older.waitForDisconnect()).toContain('replaced by a newer stream');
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
    onTestFinished(() => server.forceShutdown());
    return new Promise((resolve) => {
      server.bindAsync('127.0.0.1:0', ServerCredentials.createInsecure(), (_error, port) =>
        resolve(port),
      );
    });
  }

  it('has a bounded queue with one heartbeat, which is dropped on timeout', {
    tags: 'slow',
  }, async () => {
    const client = new TestLink(await openStalledServer(false), {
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
    const client = new TestLink(await openStalledServer(true), SHORT_PROBE_TIMEOUT);
    await client.waitForConnection();
    expect(await client.waitForDisconnect()).toBe(
      `${status.DEADLINE_EXCEEDED} the peer did not respond to a probe in time`,
    );
  });
});

describe('PeerServer', () => {
  /** Sends raw requests. Returns the error status, or the number of responses if the stream ends normally. */
  async function sendRaw(peer: TestServer, requests: readonly object[]): Promise<string> {
    const client = new Client(`127.0.0.1:${peer.port}`, credentials.createInsecure());
    onTestFinished(() => client.close());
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
  const request = (fields: object) => create(ExchangeRequestSchema, { caller, ...fields });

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
    const other = request({ caller: { ...caller, nodeId: 'b' } });
    expect(await sendRaw(peer, [request({}), other])).toBe('PERMISSION_DENIED');
  });

  it('drops unknown, malformed and spoofed messages without closing the stream', async () => {
    const peer = await openServer();
    const message = {
      version: 9,
      clusterId: 'test',
      from: 'a',
      to: 'own',
      incarnation: 1n,
      term: 1n,
    };
    const vote = { case: 'vote', value: { isTransfer: false } } as const;
    const reply = { case: 'voteReply', value: { isGranted: true } } as const;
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
    const { channel } = new TestLink(peer.port);
    const unaryRequest = create(schema as typeof LeaseRequestSchema, { caller });
    const call = channel.call(method as typeof LEASE, unaryRequest, WAIT_TIMEOUT_MS);
    await expect(call).rejects.toMatchObject({ code });
  });

  it('rejects calls from another cluster', async () => {
    const peer = await openServer();
    const { channel } = new TestLink(peer.port);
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
    const { channel } = new TestLink(1, { host: 'no-such-host.invalid' });
    const unaryRequest = create(LeaseRequestSchema, {});
    await expect(channel.call(LEASE, unaryRequest, 1000)).rejects.toMatchObject({
      code: status.UNAVAILABLE,
    });
    channel.close();
    expect(channel.openExchangeStream()).toBeNull();
  });

  it('rejects a request that cannot be encoded', async () => {
    const peer = await openServer();
    const { channel } = new TestLink(peer.port);
    const unaryRequest = create(LeaseRequestSchema, { id: 'x' as never });
    await expect(channel.call(LEASE, unaryRequest, 1000)).rejects.toMatchObject({
      code: status.INTERNAL,
    });
  });
});
