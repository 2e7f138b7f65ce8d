/** The requests that below-limit.test.ts sends to every recipe, and what the client sees of each response. */
import { hash } from 'node:crypto';
import { type EventEmitter, once } from 'node:events';
import { type IncomingHttpHeaders, type IncomingMessage, request } from 'node:http';
import { connect } from 'node:http2';
import type { Readable } from 'node:stream';
import type { Recipe } from './recipes.ts';

export interface Call {
  readonly method: string;
  /** Defaults to a path that the recipe limits. */
  readonly path?: string;
  readonly headers?: Readonly<Record<string, string>>;
  readonly body?: string;
  /** Applies only to Envoy, because the application speaks HTTP/1.1. */
  readonly usesHttp2?: boolean;
}

export interface Seen {
  readonly status: number;
  readonly headers: IncomingHttpHeaders;
  readonly body: string;
}

/** The body is both a tool call and a prompt, so that every recipe accepts it. */
function post(fields: object = {}, headers: Call['headers'] = {}): Call {
  const call = { jsonrpc: '2.0', id: 1, method: 'tools/call', params: { name: 'search' } };
  return { method: 'POST', headers, body: JSON.stringify({ ...call, ...fields }) };
}

const LARGE = post({ messages: [{ role: 'user', content: 'word '.repeat(100_000) }] });
const STREAM = { 'x-reply': 'stream' };

export const CALLS = {
  'a GET': { method: 'GET' },
  'a HEAD': { method: 'HEAD' },
  'a DELETE': { method: 'DELETE' },
  'a POST': post(),
  'a redirect': post({}, { 'x-reply': '303' }),
  'a 401': post({}, { 'x-reply': '401' }),
  "the application's own 429": post({}, { 'x-reply': '429' }),
  'a 503': post({}, { 'x-reply': '503' }),
  'a compressed response': post({}, { 'x-reply': 'gzip', 'accept-encoding': 'gzip' }),
  'a stream': post({ stream: true }, STREAM),
  'a stream with usage': post({ stream: true, stream_options: { include_usage: true } }, STREAM),
  'a stream after a GET': { method: 'GET', headers: STREAM },
  'a form': { method: 'POST', body: 'name=ann' },
  'a body of unknown size': post({}, { 'transfer-encoding': 'chunked' }),
  'a conversation': { ...post(), path: '/v1/conversations' },
  'embeddings without a prefix': { ...post(), path: '/embeddings' },
  'a batch': { ...post(), path: '/v1/batches' },
  'an escaped slash': { method: 'GET', path: '/files/a%2Fb' },
} satisfies Record<string, Call>;
export type CallName = keyof typeof CALLS;

export const LARGE_CALLS = { '500 KB': LARGE, '500 KB over HTTP/2': { ...LARGE, usesHttp2: true } };

/** A longer body is compared by its digest, because a failed test would spend minutes on the diff. */
const SHOWN_BYTES_MAX = 1000;

/** These headers describe the connection or the proxy. */
const TRANSPORT_HEADERS = new Set([
  ':status',
  'connection',
  'date',
  'keep-alive',
  'server',
  'transfer-encoding',
  'x-envoy-upstream-service-time',
]);

export const getLimitedPath = ({ kind, sample }: Recipe): string =>
  kind === 'mcp' ? '/mcp' : sample.path;

async function readBody(response: Readable, reads: EventEmitter): Promise<string> {
  let body = '';
  for await (const piece of response.setEncoding('latin1')) {
    body += piece;
    if (body.endsWith('\n\n')) reads.emit('read');
  }
  return body.length > SHOWN_BYTES_MAX ? `${body.length} bytes, ${hash('sha256', body)}` : body;
}

function omitTransportHeaders(headers: IncomingHttpHeaders): IncomingHttpHeaders {
  return Object.fromEntries(
    Object.entries(headers).filter(([name]) => !TRANSPORT_HEADERS.has(name)),
  );
}

/** Sends a call on a new connection. The application continues a stream only after `reads` has emitted `read`. */
export async function send(url: URL, call: Call, reads: EventEmitter): Promise<Seen> {
  const { method, headers, body, usesHttp2 } = call;
  if (!usesHttp2) {
    const sent = request(url, { method, headers, agent: false }).end(body);
    const [response] = (await once(sent, 'response')) as [IncomingMessage];
    return {
      status: response.statusCode as number,
      headers: omitTransportHeaders(response.headers),
      body: await readBody(response, reads),
    };
  }
  using resources = new DisposableStack();
  const session = resources.adopt(connect(url.origin), (own) => own.destroy());
  const stream = session.request({
    ...headers,
    ':method': method,
    ':path': url.pathname + url.search,
    'content-length': body?.length,
  });
  const [received] = await once(stream.end(body), 'response');
  return {
    status: received[':status'],
    headers: omitTransportHeaders(received),
    body: await readBody(stream, reads),
  };
}
