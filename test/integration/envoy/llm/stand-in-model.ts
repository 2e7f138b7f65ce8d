/**
 * A model with OpenAI's Chat Completions, Completions and Responses APIs and Anthropic's Messages API. It keeps its own
 * record of the tokens that it delivered.
 */
import { once } from 'node:events';
import { createServer, type IncomingMessage, type ServerResponse } from 'node:http';
import type { AddressInfo } from 'node:net';
import { json } from 'node:stream/consumers';
import { setTimeout } from 'node:timers/promises';
import { gzipSync } from 'node:zlib';
import { KEEP_IDLE_CONNECTIONS } from '../../../support/servers/upstream.ts';
import { MODEL_APIS, type ModelApi, PROMPT_TOKENS } from './model-apis.ts';

/** The number of tokens that a stream delivers before it pauses, if its prompt is `pause`. */
export const TOKENS_BEFORE_PAUSE = 20;
export const TOKEN = 'ha ';
const TOKENS_PER_EVENT = 10;

/** The fields of all four APIs that the model reads. */
interface Prompt {
  readonly max_completion_tokens?: number;
  readonly max_output_tokens?: number;
  readonly max_tokens?: number;
  readonly messages?: readonly { content: string }[];
  readonly stream?: boolean;
  readonly stream_options?: { include_usage?: boolean };
}

const readTokens = (prompt: Prompt): number =>
  prompt.max_completion_tokens ?? prompt.max_output_tokens ?? (prompt.max_tokens as number);

/** Each answer uses all of the request's maximum of output tokens, and starts after the milliseconds in `x-delay`. */
export class StandInModel {
  /** Prompt and completion tokens by `x-customer`. */
  readonly delivered = new Map<string, number>();
  readonly #paused: (() => void)[] = [];
  readonly #server = createServer(KEEP_IDLE_CONNECTIONS, (request, response) => {
    this.#serve(request, response).catch(() => response.destroy());
  });

  static async start(): Promise<StandInModel> {
    const model = new StandInModel();
    await once(model.#server.listen(0, '127.0.0.1'), 'listening');
    return model;
  }

  get port(): number {
    return (this.#server.address() as AddressInfo).port;
  }

  /** Lets the paused streams finish. */
  resume(): void {
    for (const resume of this.#paused.splice(0)) resume();
  }

  async #serve(request: IncomingMessage, response: ServerResponse): Promise<void> {
    response.setHeader('content-type', 'application/json');
    const api = MODEL_APIS[request.url as string];
    // This answer suits both a list of models and a cancellation.
    if (api === undefined)
      return void response.end('{"data":[{"id":"stand-in"}],"status":"cancelled"}');
    const prompt = (await json(request)) as Prompt;
    const customer = String(request.headers['x-customer']);
    const record = (tokens: number): unknown =>
      this.delivered.set(customer, (this.delivered.get(customer) ?? 0) + tokens);
    record(PROMPT_TOKENS);
    await setTimeout(Number(request.headers['x-delay'] ?? 0));
    if (prompt.stream) return this.#stream(api, prompt, response, record);

    const tokens = readTokens(prompt);
    record(tokens);
    const text = JSON.stringify(api.buildAnswer(TOKEN.repeat(tokens), tokens), null, 2);
    if (!request.headers['accept-encoding']?.includes('gzip')) return void response.end(text);
    response.setHeader('content-encoding', 'gzip').end(gzipSync(text));
  }

  async #stream(
    api: ModelApi,
    prompt: Prompt,
    response: ServerResponse,
    record: (tokens: number) => unknown,
  ): Promise<void> {
    const tokens = readTokens(prompt);
    response.setHeader('content-type', 'text/event-stream').write(api.start);
    for (let sent = 0; sent < tokens; sent += TOKENS_PER_EVENT) {
      if (sent === TOKENS_BEFORE_PAUSE && prompt.messages?.[0]?.content === 'pause') {
        await new Promise<void>((resolve) => this.#paused.push(resolve));
        if (response.destroyed) return;
      }
      const count = Math.min(TOKENS_PER_EVENT, tokens - sent);
      response.write(api.formatPiece(TOKEN.repeat(count)));
      record(count);
    }
    response.end(api.formatEnd(tokens, prompt.stream_options?.include_usage === true));
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.#server.closeAllConnections();
    await this.#server[Symbol.asyncDispose]();
  }
}
