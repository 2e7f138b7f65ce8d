/** The application that below-limit.test.ts calls both directly and through Envoy. */
import { createHash } from 'node:crypto';
import { EventEmitter, once } from 'node:events';
import { createServer, type IncomingMessage, type ServerResponse } from 'node:http';
import type { AddressInfo } from 'node:net';
import { buffer } from 'node:stream/consumers';
import { gzipSync } from 'node:zlib';
import { USAGE } from '../../support/servers/llm-responses.ts';
import { KEEP_IDLE_CONNECTIONS } from '../../support/servers/upstream.ts';

const HEADERS = {
  'content-type': 'application/json',
  'set-cookie': ['session=1', 'theme=dark'],
  vary: 'accept-encoding',
  location: '/elsewhere',
  'retry-after': '7',
  'x-total-count': '42',
  'access-control-expose-headers': 'x-total-count',
};
/** A filter's own calls go to this path, and are not recorded. */
export const AUDIT_PATH = '/audit';
const toEvent = (data: object): string => `data: ${JSON.stringify(data)}\n\n`;

/** Sends the headers together with the first event, and each later event only after the client has read the previous one. */
async function stream(body: Buffer, response: ServerResponse, reads: EventEmitter): Promise<void> {
  response.writeHead(200, { ...HEADERS, 'content-type': 'text/event-stream' });
  for (const content of ['one ', 'two ', 'three']) {
    response.write(toEvent({ choices: [{ delta: { content } }] }));
    await once(reads, 'read');
  }
  const usage = body.includes('"include_usage":true') ? toEvent({ choices: [], usage: USAGE }) : '';
  response.end(`${usage}data: [DONE]\n\n`);
}

/** Returns the headers with which an application handles CORS itself. */
function allowOrigin({ headers }: IncomingMessage): Record<string, string> {
  if (headers.origin === undefined) return {};
  return {
    'access-control-allow-origin': headers.origin,
    'access-control-allow-credentials': 'true',
    'access-control-allow-headers': headers['access-control-request-headers'] ?? '',
    vary: 'origin',
  };
}

export type Received = Pick<IncomingMessage, 'url' | 'headers'>;

/** The request header `x-reply` selects a status, `stream`, `gzip` or `cacheable`. Other responses describe the request. */
export class ComparedApplication {
  /** The client emits `read` for each piece of a stream. */
  readonly reads = new EventEmitter();
  readonly #server = createServer(KEEP_IDLE_CONNECTIONS, (request, response) => {
    // Envoy resets a request that it refuses, and the comparison reports that.
    this.#serve(request, response).catch(() => response.destroy());
  });
  readonly #received: Received[] = [];
  #cacheMisses = 0;

  static async start(): Promise<ComparedApplication> {
    const application = new ComparedApplication();
    await once(application.#server.listen(0, '127.0.0.1'), 'listening');
    return application;
  }

  get port(): number {
    return (this.#server.address() as AddressInfo).port;
  }

  /** The number of cacheable responses that the application has sent. */
  get cacheMisses(): number {
    return this.#cacheMisses;
  }

  /** Returns the requests that have arrived since the previous call. */
  takeReceived(): Received[] {
    return this.#received.splice(0);
  }

  async #serve(request: IncomingMessage, response: ServerResponse): Promise<void> {
    const { method, url, headers } = request;
    if (url !== AUDIT_PATH) this.#received.push({ url, headers });
    const body = await buffer(request);
    const reply = headers['x-reply'];
    if (reply === 'stream') return stream(body, response, this.reads);
    if (reply === 'cacheable') {
      this.#cacheMisses++;
      // Behind Envoy, this response leaves CORS to Envoy.
      const cors = 'x-forwarded-proto' in headers ? {} : allowOrigin(request);
      return void response.writeHead(200, { 'cache-control': 'max-age=600', ...cors }).end('{}');
    }
    const digest = createHash('sha256').update(body).digest('hex');
    const hasCookies = 'cookie' in headers;
    const text = JSON.stringify({ method, url, digest, hasCookies, usage: USAGE });
    const isCompressed = reply === 'gzip' && headers['accept-encoding'] === 'gzip';
    // The response is at least as large as the request.
    const bytes = isCompressed ? gzipSync(text) : Buffer.from(text.padEnd(body.length));
    response.writeHead(Number(reply) || 200, {
      ...HEADERS,
      ...allowOrigin(request),
      ...(isCompressed && { 'content-encoding': 'gzip' }),
      'content-length': bytes.length,
    });
    response.end(bytes);
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.#server.closeAllConnections();
    await this.#server[Symbol.asyncDispose]();
  }
}
