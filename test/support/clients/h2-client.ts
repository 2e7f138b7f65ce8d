/**
 * A rate limit client with exactly one connection, like an Envoy worker thread. grpc-js clients share connections, so
 * they cannot control which connection a call uses.
 */
import { once } from 'node:events';
import { type ClientHttp2Session, connect } from 'node:http2';
import { connect as connectSocket } from 'node:net';
import { fromBinary, type JsonObject, toJson } from '@bufbuild/protobuf';
import { RateLimitResponseSchema } from '../../../src/gen/envoy/service/ratelimit/v3/rls_pb.ts';
import { requestBytes } from './request-bytes.ts';

const PATH = '/envoy.service.ratelimit.v3.RateLimitService/ShouldRateLimit';
const PREFIX_BYTES = 5;
/** These errors mean that the call was not sent or not processed (RFC 9113, section 8.7). */
const UNPROCESSED_ERRORS =
  /NGHTTP2_REFUSED_STREAM|ERR_HTTP2_GOAWAY_SESSION|ERR_HTTP2_INVALID_SESSION/;

export class H2Client {
  readonly #session: ClientHttp2Session;
  /** Resolves when the connection has closed. */
  readonly closed: Promise<void>;
  /** True after GOAWAY or once the connection has closed. No new calls may be started. */
  isDraining = false;

  private constructor(session: ClientHttp2Session) {
    this.#session = session;
    session.on('error', () => {});
    session.on('goaway', () => {
      this.isDraining = true;
    });
    this.closed = once(session, 'close').then(() => {
      this.isDraining = true;
    });
  }

  /** Resolves when the server's SETTINGS arrive. `target` is a port, a Unix socket path or an `http://` URL. */
  static async open(target: number | string): Promise<H2Client> {
    const address = typeof target === 'number' ? `http://127.0.0.1:${target}` : target;
    const session = address.startsWith('http:')
      ? connect(address)
      : connect('http://localhost', { createConnection: () => connectSocket(address) });
    const client = new H2Client(session);
    await Promise.race([
      once(session, 'remoteSettings'),
      client.closed.then(() => {
        throw new Error('the connection was closed');
      }),
    ]);
    return client;
  }

  get isOpen(): boolean {
    return !this.#session.closed && !this.#session.destroyed;
  }

  /**
   * Like `call`, but returns null if the server did not process the call, so it is safe to retry on another connection.
   */
  async tryCall(request: JsonObject): Promise<JsonObject | null> {
    try {
      return await this.call(request);
    } catch (error) {
      if (UNPROCESSED_ERRORS.test(String(error))) return null;
      throw error;
    }
  }

  /** Returns the response as proto3 JSON. Rejects if there is no response. */
  async call(request: JsonObject): Promise<JsonObject> {
    const message = requestBytes(request);
    const frame = Buffer.alloc(PREFIX_BYTES + message.length);
    frame.writeUInt32BE(message.length, 1);
    frame.set(message, PREFIX_BYTES);
    const stream = this.#session.request({
      ':method': 'POST',
      ':path': PATH,
      'content-type': 'application/grpc',
      te: 'trailers',
    });
    stream.end(frame);
    const chunks: Buffer[] = [];
    for await (const chunk of stream) chunks.push(chunk as Buffer);
    const bytes = Buffer.concat(chunks);
    if (bytes.length < PREFIX_BYTES) throw new Error('the call ended without a response');
    const response = fromBinary(RateLimitResponseSchema, bytes.subarray(PREFIX_BYTES));
    return toJson(RateLimitResponseSchema, response) as JsonObject;
  }

  [Symbol.dispose](): void {
    this.#session.destroy();
  }
}
