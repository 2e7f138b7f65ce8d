/** The connection and body memory limits of an HTTP port. */
import { Agent, get } from 'node:https';
import { connect, type Socket } from 'node:net';
import { describe, expect, it, onTestFinished } from 'vitest';
import { BodyMemory } from '../../../src/admin/http/body-memory.ts';
import { DEFAULT_HTTP_LIMITS, type HttpLimits } from '../../../src/admin/http/http-listener.ts';
import { createHttpServer, type HttpServerOptions } from '../../../src/admin/http/http-server.ts';
import type { HttpResult } from '../../../src/admin/replica/replica.ts';
import { readPem } from '../../protocol/tls/pems.ts';
import { requireLoopback } from '../../support/runner/loopback.ts';

const OK_RESULT: HttpResult = {
  status: 200,
  contentType: 'application/json',
  body: '{}',
  reason: null,
};
const BLOCK = 16_384;

async function serve(limits: Partial<HttpLimits>, options: Partial<HttpServerOptions> = {}) {
  const bodies = new BodyMemory({ bodyBytesMax: 10 * BLOCK, totalBytesMax: 8 * BLOCK });
  const listener = createHttpServer({
    address: { name: 'HTTP', host: '', port: 0, setting: 'PORT' },
    json: () => Promise.resolve(OK_RESULT),
    bodies,
    isHealthy: () => true,
    whyUnhealthy: () => null,
    whyNotReady: () => null,
    isStoreUnresponsive: () => false,
    receiveHits: async () => 'refused' as const,
    log: () => {},
    limits: { ...DEFAULT_HTTP_LIMITS, ...limits },
    ...options,
  });
  const port = await listener.listen();
  onTestFinished(() => listener.close(0));
  return { listener, bodies, port };
}

/** Records what a connection receives and whether it was closed. */
class Client {
  readonly socket: Socket;
  text = '';
  isClosed = false;

  /** `from` is the loopback source address. */
  constructor(port: number, from = '127.0.0.1') {
    this.socket = connect({ port, host: '127.0.0.1', localAddress: from });
    onTestFinished(() => void this.socket.destroy());
    this.socket.on('error', () => {});
    this.socket.on('data', (chunk) => {
      this.text += chunk.toString('latin1');
    });
    this.socket.once('close', () => {
      this.isClosed = true;
    });
  }

  async request(path: string): Promise<string> {
    this.text = '';
    this.socket.write(`GET ${path} HTTP/1.1\r\nhost: x\r\n\r\n`);
    await expect.poll(() => this.text !== '' || this.isClosed).toBe(true);
    return this.text.slice(0, 12);
  }

  post(contentLength: number, sent: number): void {
    const head = `POST /json HTTP/1.1\r\nhost: x\r\ncontent-length: ${contentLength}\r\n\r\n`;
    this.socket.write(head + 'x'.repeat(sent));
  }
}

async function connectClients(port: number, count: number, from?: string): Promise<Client[]> {
  const clients: Client[] = [];
  for (let index = 0; index < count; index += 1) {
    const client = new Client(port, from);
    await new Promise((resolve) => client.socket.once('connect', resolve));
    clients.push(client);
  }
  return clients;
}

describe('at the connection limit, a new connection', () => {
  it('evicts the least recently used one', async () => {
    const { listener, port } = await serve({ connectionsMax: 3 });
    const [first, second, third] = (await connectClients(port, 3)) as [Client, Client, Client];
    expect(await first.request('/healthcheck')).toBe('HTTP/1.1 200');
    const fourth = new Client(port);
    expect(await fourth.request('/livez')).toBe('HTTP/1.1 200');
    await expect.poll(() => second.isClosed).toBe(true);
    // A second eviction means that a stray connection reached the port.
    const counts = JSON.stringify(listener.connections.counts);
    expect([first.isClosed, third.isClosed, fourth.isClosed], counts).toEqual([
      false,
      false,
      false,
    ]);
    expect(listener.connections.counts).toEqual({ evicted: 1, refused: 0 });
    expect(listener.connections.size).toBe(3);
  });

  it('evicts one in a TLS handshake rather than one that was just used', async () => {
    const tls = { cert: readPem('server'), key: readPem('server.key') };
    const { listener, port } = await serve({ connectionsMax: 2 }, { tls });
    const agent = new Agent({ keepAlive: true, maxSockets: 1, rejectUnauthorized: false });
    onTestFinished(() => agent.destroy());
    const request = (): Promise<Socket> =>
      new Promise((resolve, reject) => {
        get({ port, host: '127.0.0.1', path: '/livez', agent }, (response) => {
          const { socket } = response;
          response.resume().once('end', () => resolve(socket));
        }).once('error', reject);
      });
    const received = await request();
    const [handshaking] = (await connectClients(port, 1)) as [Client];
    expect(await request()).toBe(received);
    const [next] = (await connectClients(port, 1)) as [Client];
    await expect.poll(() => handshaking.isClosed).toBe(true);
    expect([received.destroyed, next.isClosed, listener.connections.size]).toEqual([
      false,
      false,
      2,
    ]);
  });

  it('evicts only connections from its own address at the per-address limit', async () => {
    await requireLoopback('127.0.0.2');
    const { listener, port } = await serve({ connectionsMax: 10, addressConnectionsMax: 2 });
    const [otherAddress] = (await connectClients(port, 1, '127.0.0.2')) as [Client];
    const flood = await connectClients(port, 20);
    await expect.poll(() => flood.filter(({ isClosed }) => isClosed).length).toBe(18);
    expect(flood.slice(18).map(({ isClosed }) => isClosed)).toEqual([false, false]);
    expect(await otherAddress.request('/healthcheck')).toBe('HTTP/1.1 200');
    expect(listener.connections.size).toBe(3);
  });

  it('is refused while all others await a response', async () => {
    const received = Promise.withResolvers<void>();
    const result = Promise.withResolvers<HttpResult>();
    const json = () => {
      received.resolve();
      return result.promise;
    };
    const { listener, port } = await serve({ connectionsMax: 1 }, { json });
    const [busy] = (await connectClients(port, 1)) as [Client];
    busy.post(1, 1);
    await received.promise;
    expect(await new Client(port).request('/healthcheck')).toBe('');
    expect(listener.connections.counts).toEqual({ evicted: 0, refused: 1 });
    result.resolve(OK_RESULT);
    await expect.poll(() => busy.text.slice(0, 12)).toBe('HTTP/1.1 200');
    // After its response, the connection can be evicted again.
    expect(await new Client(port).request('/healthcheck')).toBe('HTTP/1.1 200');
  });
});

describe('incomplete bodies', () => {
  it('from one address use at most half of the memory, and release it', async () => {
    await requireLoopback('127.0.0.2');
    const { bodies, port } = await serve({});
    const [large, sameAddress, otherAddress] = [
      new Client(port),
      new Client(port),
      new Client(port, '127.0.0.2'),
    ];
    large.post(5 * BLOCK, 4 * BLOCK);
    await expect.poll(() => bodies.bytes).toBe(3 * BLOCK);
    sameAddress.post(3 * BLOCK, 1);
    await expect.poll(() => sameAddress.isClosed).toBe(true);
    expect(sameAddress.text).toContain('503 Service Unavailable');
    expect(bodies.rejected).toBe(1);
    otherAddress.post(3 * BLOCK, 3 * BLOCK);
    await expect.poll(() => otherAddress.text.slice(0, 12)).toBe('HTTP/1.1 200');
    large.socket.destroy();
    await expect.poll(() => bodies.bytes).toBe(0);
  });

  it('do not block requests of normal size', async () => {
    await requireLoopback('127.0.0.2');
    const { bodies, port } = await serve({});
    for (const from of ['127.0.0.1', '127.0.0.2']) {
      new Client(port, from).post(5 * BLOCK, 5 * BLOCK - 1);
    }
    await expect.poll(() => bodies.bytes).toBe(8 * BLOCK);
    const small = new Client(port);
    small.post(BLOCK, BLOCK);
    await expect.poll(() => small.text.slice(0, 12)).toBe('HTTP/1.1 200');
  });

  it('in tiny chunks are reassembled and size-limited', async () => {
    const texts: string[] = [];
    const json = (text: string) => {
      texts.push(text);
      return Promise.resolve(OK_RESULT);
    };
    const { bodies, port } = await serve({}, { json });
    const head = 'POST /json HTTP/1.1\r\nhost: x\r\ntransfer-encoding: chunked\r\n\r\n';
    const client = new Client(port);
    client.socket.write(`${head}${'1\r\nä\r\n'.replace('1', '2').repeat(9000)}0\r\n\r\n`);
    await expect.poll(() => client.text.slice(0, 12)).toBe('HTTP/1.1 200');
    expect(texts).toEqual(['ä'.repeat(9000)]);
    expect(bodies.bytes).toBe(0);
    const endless = new Client(port);
    endless.socket.write(
      `${head}${`${BLOCK.toString(16)}\r\n${'x'.repeat(BLOCK)}\r\n`.repeat(11)}`,
    );
    await expect.poll(() => endless.isClosed).toBe(true);
    expect(bodies.bytes).toBe(0);
    expect(texts).toHaveLength(1);
  });
});

it.each([
  ['on', 200, '{}'],
  ['loopback', 200, '{}'],
  ['off', 404, '/json is disabled by JSON_ENDPOINT=off\n'],
] as const)('with JSON_ENDPOINT=%s, /json returns %i', async (access, status, body) => {
  const address = { name: 'HTTP', host: '127.0.0.1', port: 0, setting: 'PORT' };
  const url = `http://127.0.0.1:${(await serve({}, { address, access })).port}`;
  expect((await fetch(`${url}/healthcheck`)).status).toBe(200);
  const response = await fetch(`${url}/json`, { method: 'POST', body: '{}' });
  expect([response.status, await response.text()]).toEqual([status, body]);
});
