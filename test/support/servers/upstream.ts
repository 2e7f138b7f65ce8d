/** A minimal application behind Envoy, which responds with 200 and the configured headers and body. */
import { createServer, type IncomingMessage, type Server } from 'node:http';
import type { AddressInfo } from 'node:net';

/** Larger than any headers that tests send through Envoy. */
const HEADER_BYTES_MAX = 4 * 1024 * 1024;
/**
 * The options of every HTTP server behind Envoy. By default, Node closes a connection after 6 idle seconds. If Envoy
 * reuses the connection at that moment, the client gets a 503.
 */
export const KEEP_IDLE_CONNECTIONS = { keepAliveTimeout: 0 } as const;

/** envoy/llm-usage.lua meters a POST to this path. */
export const GENERATION_PATH = '/v1/chat/completions';

/** Returns a response body whose cost envoy/llm-usage.lua reads as `total_tokens`. */
export const buildUsageBody = (total_tokens: number): string =>
  JSON.stringify({ usage: { total_tokens } });

export interface UpstreamOptions {
  readonly name?: string;
  /** Defaults to the name. */
  readonly body?: string;
  /** The response headers, or a function that derives them from the request. */
  readonly headers?:
    | Record<string, string>
    | ((request: IncomingMessage) => Record<string, string>);
}

export class Upstream {
  readonly #server: Server;
  /** The number of requests received. */
  served = 0;

  private constructor(options: UpstreamOptions) {
    const { name = 'application', body = name, headers = {} } = options;
    const serverOptions = { ...KEEP_IDLE_CONNECTIONS, maxHeaderSize: HEADER_BYTES_MAX };
    this.#server = createServer(serverOptions, (request, response) => {
      this.served++;
      request.resume();
      const added = typeof headers === 'function' ? headers(request) : headers;
      response.writeHead(200, { 'content-type': 'text/plain', ...added }).end(body);
    });
  }

  static async start(options: UpstreamOptions = {}): Promise<Upstream> {
    const upstream = new Upstream(options);
    await new Promise<void>((resolve) => upstream.#server.listen(0, '127.0.0.1', resolve));
    return upstream;
  }

  get port(): number {
    return (this.#server.address() as AddressInfo).port;
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.#server.closeAllConnections();
    await new Promise((resolve) => this.#server.close(resolve));
  }
}
