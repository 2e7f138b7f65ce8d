/** The `/json` route: access control, the body size limit and the response. */
import type { ServerResponse } from 'node:http';
import { recordRequests } from '../../runtime/pacer.ts';
import type { HttpResult, Replica } from '../replica/replica.ts';
import type { BodyMemory } from './body-memory.ts';
import { explainNonLocal } from './caller-checks.ts';
import { type HttpSocket, type RouteHandler, sendText } from './http-listener.ts';

/** JSON_ENDPOINT allows all callers, local callers only, or none. */
export type JsonAccess = 'on' | 'loopback' | 'off';

export interface JsonRouteOptions extends Pick<Replica, 'json'> {
  readonly bodies: BodyMemory;
  /** Defaults to `on`. */
  readonly access?: JsonAccess;
  /** Returns why the client certificate is rejected, or null if it is accepted. Absent without TLS. */
  readonly checkClientCertificate?: (socket: HttpSocket) => string | null;
}

/** The failure reason goes in this header, because response bodies must match those of envoyproxy/ratelimit. */
export const REASON_HEADER = 'x-weir-reason';
const REASON_LENGTH_MAX = 300;

export function createJsonRoute(options: JsonRouteOptions): RouteHandler {
  const { access = 'on', bodies, checkClientCertificate } = options;
  return async (request, response) => {
    if (access === 'off') {
      sendText(response, 404, '/json is disabled by JSON_ENDPOINT=off\n');
      return;
    }
    const reason = access === 'loopback' ? explainNonLocal(request) : null;
    if (reason !== null) {
      sendText(response, 403, `request is not local: ${reason} (JSON_ENDPOINT=loopback)\n`);
      return;
    }
    const certificateError = checkClientCertificate?.(request.socket) ?? null;
    if (certificateError !== null) {
      response.setHeader('connection', 'close');
      sendText(response, 403, `/json needs a client certificate: ${certificateError}\n`);
      return;
    }
    const body = await bodies.read(request).catch(() => null);
    // The client disconnected.
    if (body === null) return;
    recordRequests();
    if (body.kind !== 'complete') response.setHeader('connection', 'close');
    if (body.kind === 'complete') sendResult(response, await options.json(body.bytes.toString()));
    else if (body.kind === 'no-capacity') {
      sendText(response, 503, 'too many request bodies are being received: retry later\n');
    } else {
      const text = `request body is too large: the maximum is ${bodies.bodyBytesMax} bytes (REQUEST_MESSAGE_BYTES_MAX)\n`;
      sendText(response, 413, text);
    }
  };
}

function sendResult(response: ServerResponse, result: HttpResult): void {
  response.writeHead(result.status, {
    'content-type': result.contentType,
    'content-length': Buffer.byteLength(result.body),
    ...(result.reason !== null && {
      'x-content-type-options': 'nosniff',
      [REASON_HEADER]: toHeaderValue(result.reason),
    }),
  });
  response.end(result.body);
}

/** Header values are restricted to printable ASCII. */
function toHeaderValue(text: string): string {
  return text.slice(0, REASON_LENGTH_MAX).replace(/[^\x20-\x7e]/g, '?');
}
