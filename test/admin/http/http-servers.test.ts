import { once } from 'node:events';
import { connect, createServer, type Socket } from 'node:net';
import { beforeEach, describe, expect, it, onTestFinished } from 'vitest';
import { BodyMemory } from '../../../src/admin/http/body-memory.ts';
import {
  DEFAULT_HTTP_LIMITS,
  describeListenError,
  type HttpAddress,
  HttpListener,
  type RouteHandler,
  sendText,
} from '../../../src/admin/http/http-listener.ts';
import { createHttpServer, type HttpServerOptions } from '../../../src/admin/http/http-server.ts';
import { REASON_HEADER } from '../../../src/admin/http/json-route.ts';
import { createMetricsServer } from '../../../src/admin/http/metrics-server.ts';
import type { HttpResult } from '../../../src/admin/replica/replica.ts';
import { expectFasterThan } from '../../support/timing.ts';

const ADDRESS: HttpAddress = { name: 'HTTP', host: '127.0.0.1', port: 0, setting: 'PORT' };

const TEXT = 'text/plain; charset=utf-8';
const logged: string[] = [];
const log = (message: string, error: unknown): void => {
  logged.push(`${message}: ${error instanceof Error ? error.message : String(error)}`);
};

beforeEach(() => void logged.splice(0));

async function startListener(listener: HttpListener): Promise<number> {
  onTestFinished(() => listener.close(0));
  return await listener.listen();
}

const OK_RESULT: HttpResult = {
  status: 200,
  contentType: 'application/json',
  body: '{}',
  reason: null,
};

async function serve(options: Partial<HttpServerOptions> = {}): Promise<string> {
  const port = await startListener(
    createHttpServer({
      address: ADDRESS,
      json: async () => OK_RESULT,
      bodies: new BodyMemory({ bodyBytesMax: 100, totalBytesMax: 1_000_000 }),
      isHealthy: () => true,
      whyUnhealthy: () => null,
      whyNotReady: () => null,
      isStoreUnresponsive: () => false,
      receiveHits: async () => 'refused' as const,
      log,
      ...options,
    }),
  );
  return `http://127.0.0.1:${port}`;
}

async function read(url: string, init?: RequestInit): Promise<[number, string | null, string]> {
  const response = await fetch(url, init);
  return [response.status, response.headers.get('content-type'), await response.text()];
}

describe('/healthcheck', () => {
  it('returns 200 OK while serving, and otherwise 500 with an empty body', async () => {
    let isHealthy = true;
    const base = await serve({ isHealthy: () => isHealthy });
    expect(await read(`${base}/healthcheck`)).toEqual([200, TEXT, 'OK']);
    isHealthy = false;
    expect(await read(`${base}/healthcheck?x=1`)).toEqual([500, TEXT, '']);
  });
});

it('/livez returns 200 even when the service is unhealthy', async () => {
  const base = await serve({ isHealthy: () => false });
  expect(await read(`${base}/livez`)).toEqual([200, TEXT, 'OK']);
});

describe('/ready', () => {
  it('returns 200 OK, or 500 with the reason', async () => {
    let reason: string | null = null;
    const base = await serve({ isHealthy: () => true, whyNotReady: () => reason });
    expect(await read(`${base}/ready`)).toEqual([200, TEXT, 'OK']);
    reason = 'draining';
    expect(await read(`${base}/ready`)).toEqual([500, TEXT, 'draining\n']);
    expect((await read(`${base}/healthcheck`))[0]).toBe(200);
  });

  it('returns 500 with the reason only in a header while Redis fails pings', async () => {
    const base = await serve({ isStoreUnresponsive: () => true });
    const response = await fetch(`${base}/ready`);
    expect([response.status, await response.text()]).toEqual([500, '']);
    expect(response.headers.get(REASON_HEADER)).toBe('Redis is not responding to pings');
    expect((await read(`${base}/healthcheck`))[0]).toBe(200);
  });
});

describe('/json', () => {
  it.each(['POST', 'PUT', 'GET'])(
    'passes on the body of a %s and sends the result',
    async (method) => {
      const bodies: string[] = [];
      const base = await serve({
        json: async (body) => {
          bodies.push(body);
          return { ...OK_RESULT, status: 429, body: '{"overallCode":"OVER_LIMIT"}' };
        },
      });
      const body = method === 'GET' ? '' : '{"domain":"ä"}';
      const result = await read(`${base}/json`, { method, ...(body !== '' && { body }) });
      expect(result).toEqual([429, 'application/json', '{"overallCode":"OVER_LIMIT"}']);
      expect(bodies).toEqual([body]);
    },
  );

  it('reports the failure reason in a sanitized header', async () => {
    const reason = `grün\r\nx: ${'y'.repeat(400)}`;
    const base = await serve({
      json: async () => ({ ...OK_RESULT, status: 400, body: 'Bad Request\n', reason }),
    });
    const response = await fetch(`${base}/json`, { method: 'POST', body: '{' });
    expect(await response.text()).toBe('Bad Request\n');
    expect(response.headers.get('x-content-type-options')).toBe('nosniff');
    expect(response.headers.get(REASON_HEADER)).toBe(`gr?n??x: ${'y'.repeat(291)}`);
  });

  it('accepts a body at the size limit and rejects one byte more', async () => {
    const base = await serve();
    const post = (length: number): Promise<[number, string | null, string]> =>
      read(`${base}/json`, { method: 'POST', body: 'x'.repeat(length) });
    expect((await post(100))[0]).toBe(200);
    expect(await post(101)).toEqual([
      413,
      TEXT,
      'request body is too large: the maximum is 100 bytes (REQUEST_MESSAGE_BYTES_MAX)\n',
    ]);
  });

  it('returns 500 and logs when the handler fails, then keeps serving', async () => {
    let isBroken = true;
    const base = await serve({
      json: () => (isBroken ? Promise.reject(new Error('bug')) : Promise.resolve(OK_RESULT)),
    });
    expect(await read(`${base}/json`)).toEqual([500, TEXT, 'Internal Server Error\n']);
    expect(logged).toEqual(['HTTP: /json failed: bug']);
    isBroken = false;
    expect((await read(`${base}/json`))[0]).toBe(200);
  });

  it('ignores a client that disconnects while sending its body', async () => {
    const received: string[] = [];
    const base = await serve({
      json: async (body) => {
        received.push(body);
        return OK_RESULT;
      },
    });
    const socket = await open(base);
    socket.write('POST /json HTTP/1.1\r\nhost: x\r\ncontent-length: 50\r\n\r\nhalf');
    socket.resetAndDestroy();
    expect((await read(`${base}/json`, { method: 'POST', body: 'whole' }))[0]).toBe(200);
    expect(received).toEqual(['whole']);
    expect(logged).toEqual([]);
  });

  it('ignores a client that disconnects before the response', async () => {
    const received = Promise.withResolvers<void>();
    const result = Promise.withResolvers<HttpResult>();
    const base = await serve({
      json: () => {
        received.resolve();
        return result.promise;
      },
    });
    const socket = await open(base);
    socket.write('POST /json HTTP/1.1\r\nhost: x\r\ncontent-length: 2\r\n\r\n{}');
    await received.promise;
    socket.resetAndDestroy();
    await read(`${base}/healthcheck`);
    result.resolve(OK_RESULT);
    expect((await read(`${base}/json`, { method: 'POST', body: '{}' }))[0]).toBe(200);
    expect(logged).toEqual([]);
  });

  it('times out a slow client', async () => {
    const limits = { ...DEFAULT_HTTP_LIMITS, requestTimeoutMs: 100, timeoutCheckMs: 20 };
    const base = await serve({ limits });
    const socket = await open(base);
    socket.write('POST /json HTTP/1.1\r\nhost: x\r\ncontent-length: 50\r\n\r\nhalf');
    expect(await readUntilClose(socket)).toContain('408 Request Timeout');
  });
});

describe('an HTTP server', () => {
  it.each([
    [
      'a body for an unknown route',
      'POST /nope HTTP/1.1\r\nhost: x\r\ncontent-length: 50\r\n\r\nhalf',
      404,
    ],
    ['two Host headers', 'GET /healthcheck HTTP/1.1\r\nhost: x\r\nHost: y\r\n\r\n', 400],
  ])(
    'rejects %s without reading the body, and sets the Connection header',
    async (_, text, status) => {
      const socket = connect(Number(new URL(await serve()).port), '127.0.0.1');
      socket.write(text);
      const result = once(socket, 'data').then(String);
      expect(await result).toContain(`HTTP/1.1 ${status} `);
      expect((await result).toLowerCase()).toContain(
        `connection: ${status === 404 ? 'close' : 'keep-alive'}`,
      );
      socket.destroy();
    },
  );

  it('returns 404 for other paths', async () => {
    const base = await serve();
    for (const path of ['/', '/JSON', '/json/', '/healthcheck/x']) {
      expect(await read(base + path)).toEqual([404, TEXT, '404 page not found\n']);
    }
  });

  it('rejects oversized headers and malformed requests', async () => {
    const base = await serve();
    const status = (await fetch(base, { headers: { x: 'y'.repeat(20_000) } })).status;
    expect(status).toBe(431);
    const socket = await open(base);
    socket.write('\0\x16\x03junk\r\n\r\n');
    expect(await readUntilClose(socket)).toContain('400 Bad Request');
    expect((await read(`${base}/healthcheck`))[0]).toBe(200);
  });

  it('names the address and the setting when the port is in use', async () => {
    const taken = createServer();
    await new Promise<void>((resolve) => taken.listen(0, '127.0.0.1', resolve));
    const { port } = taken.address() as { port: number };
    const listener = new HttpListener({ address: { ...ADDRESS, port }, routes: new Map(), log });
    await expect(listener.listen()).rejects.toThrow(
      `HTTP: 127.0.0.1:${port} is already in use: stop the other listener or change PORT`,
    );
    await new Promise((resolve) => taken.close(resolve));
  });

  it('listens on all interfaces when the host is empty', async () => {
    const port = await startListener(
      new HttpListener({ address: { ...ADDRESS, host: '' }, routes: new Map(), log }),
    );
    expect((await read(`http://127.0.0.1:${port}/`))[0]).toBe(404);
  });

  it.each([
    ['EACCES', 'cannot be bound by this user: change PORT (EACCES)'],
    ['EADDRNOTAVAIL', 'is not an address of this machine: change the host setting for PORT'],
    ['ENOTFOUND', 'has a host name that does not resolve: change the host setting for PORT'],
    ['EOTHER', 'system error text'],
    [undefined, 'system error text'],
  ])('explains %s', (code, text) => {
    const error = Object.assign(new Error('system error text'), code === undefined ? {} : { code });
    const address = { ...ADDRESS, host: '::1', port: 80 };
    expect(describeListenError(address, error)).toContain('HTTP: [::1]:80');
    expect(describeListenError(address, error)).toContain(text);
  });
});

describe('closing', () => {
  /** `received` resolves with a function that lets the handler respond. */
  const startBlockingListener = async () => {
    const { promise: received, resolve } = Promise.withResolvers<() => void>();
    const handler: RouteHandler = async (_request, response) => {
      await new Promise<void>((release) => resolve(release));
      sendText(response, 200, 'late');
    };
    const listener = new HttpListener({ address: ADDRESS, routes: new Map([['/', handler]]), log });
    return { listener, received, base: `http://127.0.0.1:${await startListener(listener)}` };
  };

  it('finishes a response in flight and refuses new connections', async () => {
    const { listener, received, base } = await startBlockingListener();
    const result = read(base);
    const release = await received;
    const closed = listener.close(600_000);
    await expect(fetch(base)).rejects.toThrow('fetch failed');
    release();
    expect((await result)[2]).toBe('late');
    await closed;
    expect(listener.close(1)).toBe(listener.close(2));
  });

  it('closes connections that outlast the grace period', async () => {
    const { listener, received, base } = await startBlockingListener();
    const result = read(base).catch(() => 'cut');
    await received;
    await listener.close(10);
    expect(await result).toBe('cut');
  });

  it('does not wait for idle connections', { tags: 'slow' }, async () => {
    const listener = new HttpListener({ address: ADDRESS, routes: new Map(), log });
    const port = await startListener(listener);
    await read(`http://127.0.0.1:${port}/`);
    const startMs = performance.now();
    await listener.close(600_000);
    // The client would close the idle connection itself after about 4 s.
    expectFasterThan(performance.now() - startMs, 2_000);
  });
});

describe('the metrics port', () => {
  async function* page(): AsyncGenerator<string> {
    yield '# HELP a b\n';
    yield 'a 1\n';
  }
  const contentType = 'text/plain; version=0.0.4; charset=utf-8';
  const start = async (chunks: () => AsyncIterable<string>): Promise<string> => {
    const options = { address: ADDRESS, path: '/m', page: { contentType, chunks }, log };
    return `http://127.0.0.1:${await startListener(createMetricsServer(options))}`;
  };

  it('serves the page only on its path, for GET and HEAD', async () => {
    const base = await start(page);
    expect(await read(`${base}/m`)).toEqual([200, contentType, '# HELP a b\na 1\n']);
    expect(await read(`${base}/m`, { method: 'HEAD' })).toEqual([200, contentType, '']);
    expect((await read(`${base}/metrics`))[0]).toBe(404);
    const rejected = await fetch(`${base}/m`, { method: 'POST' });
    expect([rejected.status, rejected.headers.get('allow')]).toEqual([405, 'GET, HEAD']);
  });

  it('serves an empty page', async () => {
    const base = await start(async function* () {});
    expect(await read(`${base}/m`)).toEqual([200, contentType, '']);
  });

  it('returns 500 and logs when rendering fails', async () => {
    const base = await start(async function* () {
      yield* await Promise.reject<string[]>(new Error('a metric twice'));
    });
    expect((await read(`${base}/m`))[0]).toBe(500);
    expect(logged).toEqual(['HTTP: /m failed: a metric twice']);
  });

  it('aborts the response and logs when rendering fails midway', async () => {
    const base = await start(async function* () {
      yield 'a 1\n';
      throw new Error('half-way');
    });
    await expect(read(`${base}/m`)).rejects.toThrow();
    expect(logged).toEqual(['HTTP: /m failed: half-way']);
  });
});

function open(base: string): Promise<Socket> {
  const socket = connect(Number(new URL(base).port), '127.0.0.1');
  socket.on('error', () => {});
  return new Promise((resolve) => socket.once('connect', () => resolve(socket)));
}

function readUntilClose(socket: Socket): Promise<string> {
  let text = '';
  socket.on('data', (chunk) => {
    text += chunk.toString('latin1');
  });
  return new Promise((resolve) => socket.once('close', () => resolve(text)));
}
