/** OpenAI's SDK as the client of a recipe behind Envoy. */
import OpenAI, { type ClientOptions } from 'openai';
import type { Envoy } from '../../../support/servers/envoy.ts';
import { PROMPT_TOKENS } from './model-apis.ts';

const COMPLETED_CALLS = 'cluster.weir.upstream_rq_completed';
const CALLS_IN_FLIGHT = 'cluster.weir.upstream_rq_active';

/** Runs `action`, and waits until Envoy has completed `count` calls to Weir. Envoy reports a cost after the response. */
export async function withWeirCalls<T>(
  envoy: Envoy,
  count: number,
  action: () => Promise<T>,
): Promise<T> {
  // An earlier call that is still in flight would otherwise count as one of `count`.
  await envoy.waitForStat(CALLS_IN_FLIGHT, (calls) => calls === 0);
  const before = await envoy.stat(COMPLETED_CALLS);
  const result = await action();
  await envoy.waitForStat(COMPLETED_CALLS, (calls) => calls >= before + count);
  await envoy.waitForStat(CALLS_IN_FLIGHT, (calls) => calls === 0);
  return result;
}

export async function readToEnd(stream: AsyncIterable<unknown>): Promise<void> {
  for await (const _ of stream);
}

export const MODES = ['plain', 'stream', 'stream without usage'] as const;
export type Mode = (typeof MODES)[number];

const buildRequest = (content: string, tokens: number) => ({
  model: 'stand-in',
  messages: [{ role: 'user' as const, content }],
  max_completion_tokens: tokens - PROMPT_TOKENS,
});

/** In every method, `tokens` includes the prompt. */
export class LlmClient {
  /** The response to every attempt, including retries. */
  readonly responses: Response[] = [];
  readonly #sdk: OpenAI;

  constructor(url: string, user: string, options: ClientOptions = {}) {
    this.#sdk = new OpenAI({
      baseURL: `${url}/v1`,
      apiKey: 'unused',
      defaultHeaders: {
        'x-user-id': user,
        'x-customer': user,
        'x-prompt-tokens': String(PROMPT_TOKENS),
      },
      fetch: async (input, init) => {
        const response = await fetch(input, init);
        this.responses.push(response);
        return response;
      },
      ...options,
    });
  }

  get statuses(): number[] {
    return this.responses.map(({ status }) => status);
  }

  /** Resolves when the whole response has arrived. */
  async complete(tokens: number, mode: Mode = 'plain'): Promise<void> {
    const { completions } = this.#sdk.chat;
    const request = buildRequest('Hi.', tokens);
    if (mode === 'plain') {
      await completions.create(request);
      return;
    }
    const options = mode === 'stream' && { stream_options: { include_usage: true } };
    await readToEnd(await completions.create({ ...request, ...options, stream: true }));
  }

  /** Starts a stream that the model pauses. */
  startPausedStream(tokens: number) {
    return this.#sdk.chat.completions.create({ ...buildRequest('pause', tokens), stream: true });
  }
}
