/** Sends the manual's sample requests, such as `POST /cart from 192.0.2.7, x-user-id: ann`, as a load balancer would. */
import { once } from 'node:events';
import { Agent, type IncomingMessage, request } from 'node:http';
import { text as readText } from 'node:stream/consumers';
import { expect } from 'vitest';
import { buildBearer } from '../../support/clients/jwt.ts';
import { parseSampleRequest, sendUntilRejected } from '../../support/docs/limits-page.ts';

export const buildUserBearer = (sub: string): string =>
  buildBearer({ iss: 'https://login.shop.example', sub });

export class SampleClient {
  readonly #agent = new Agent({ keepAlive: true });
  readonly #url: string;
  readonly #host: string;
  readonly #usesTokens: boolean;
  lastBody = '';

  /** With `usesTokens`, the sample's user is in a token, and every request has a forged `x-user-id`. */
  constructor(url: string, { host = 'shop.example', usesTokens = false } = {}) {
    this.#url = url;
    this.#host = host;
    this.#usesTokens = usesTokens;
  }

  /** Resolves with the response headers. The caller must consume or destroy the body. */
  async open(sample: string): Promise<IncomingMessage> {
    const { method, path, address = '192.0.2.1', fields } = parseSampleRequest(sample);
    const user = fields['x-user-id'];
    if (this.#usesTokens) {
      if (user !== undefined) fields['authorization'] = buildUserBearer(user);
      fields['x-user-id'] = 'forged';
    }
    const headers = { host: this.#host, 'x-forwarded-for': address, ...fields };
    const sent = request(this.#url, { agent: this.#agent, method, path, headers }).end();
    return (await once(sent, 'response'))[0];
  }

  async isRejected(sample: string): Promise<boolean> {
    const response = await this.open(sample);
    this.lastBody = await readText(response);
    expect([200, 429], sample).toContain(response.statusCode);
    return response.statusCode === 429;
  }

  /** Repeats the request, and describes the result in the manual's notation. */
  run(sample: string): Promise<string> {
    return sendUntilRejected(() => this.isRejected(sample));
  }

  [Symbol.dispose](): void {
    this.#agent.destroy();
  }
}
