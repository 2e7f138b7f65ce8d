/** A model with OpenAI's Chat Completions API, which keeps its own record of the tokens that it delivered. */
import { once } from 'node:events';
import { createServer, type IncomingMessage, type ServerResponse } from 'node:http';
import type { AddressInfo } from 'node:net';
import { json } from 'node:stream/consumers';
import { gzipSync } from 'node:zlib';
import type { ChatCompletionCreateParams } from 'openai/resources';
import { KEEP_IDLE_CONNECTIONS } from '../../support/servers/upstream.ts';

/** The cost of every prompt. */
export const PROMPT_TOKENS = 50;
/** The number of tokens that a stream delivers before it pauses, if its prompt is `pause`. */
export const TOKENS_BEFORE_PAUSE = 20;
const TOKEN = 'ha ';
const TOKENS_PER_EVENT = 10;

function buildUsage(completion_tokens: number) {
  const total_tokens = PROMPT_TOKENS + completion_tokens;
  return { prompt_tokens: PROMPT_TOKENS, completion_tokens, total_tokens };
}

/** Each completion uses all of the request's `max_completion_tokens`. */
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
    const body = (await json(request)) as ChatCompletionCreateParams;
    const customer = String(request.headers['x-customer']);
    const record = (tokens: number): unknown =>
      this.delivered.set(customer, (this.delivered.get(customer) ?? 0) + tokens);
    record(PROMPT_TOKENS);
    if (body.stream) return this.#stream(body, response, record);

    const tokens = body.max_completion_tokens as number;
    record(tokens);
    const choices = [{ message: { content: TOKEN.repeat(tokens) } }];
    const text = JSON.stringify({ choices, usage: buildUsage(tokens) }, null, 2);
    response.setHeader('content-type', 'application/json');
    if (!request.headers['accept-encoding']?.includes('gzip')) return void response.end(text);
    response.setHeader('content-encoding', 'gzip').end(gzipSync(text));
  }

  async #stream(
    body: ChatCompletionCreateParams,
    response: ServerResponse,
    record: (tokens: number) => unknown,
  ): Promise<void> {
    const tokens = body.max_completion_tokens as number;
    const send = (event: object): boolean => response.write(`data: ${JSON.stringify(event)}\n\n`);
    response.setHeader('content-type', 'text/event-stream');
    for (let sent = 0; sent < tokens; sent += TOKENS_PER_EVENT) {
      if (sent === TOKENS_BEFORE_PAUSE && body.messages[0]?.content === 'pause') {
        await new Promise<void>((resolve) => this.#paused.push(resolve));
        if (response.destroyed) return;
      }
      const count = Math.min(TOKENS_PER_EVENT, tokens - sent);
      send({ choices: [{ delta: { content: TOKEN.repeat(count) } }], usage: null });
      record(count);
    }
    if (body.stream_options?.include_usage) send({ choices: [], usage: buildUsage(tokens) });
    response.end('data: [DONE]\n\n');
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.#server.closeAllConnections();
    await this.#server[Symbol.asyncDispose]();
  }
}
