/** Runs the LLM recipes of docs/guides/llm-tokens.md with OpenAI's SDK, against a stand-in for the model behind Envoy. */
import { once } from 'node:events';
import { createServer, type IncomingMessage, type Server, type ServerResponse } from 'node:http';
import type { AddressInfo } from 'node:net';
import { json } from 'node:stream/consumers';
import OpenAI, { RateLimitError } from 'openai';
import { afterAll, beforeAll, beforeEach, expect, test } from 'vitest';
import { listLlmRecipes } from '../../support/docs/limits-page.ts';
import { describeWithEnvoy } from '../../support/parts.ts';
import { startRedis } from '../../support/redis/redis-server.ts';
import type { Envoy } from '../../support/servers/envoy.ts';
import type { Bootstrap } from '../../support/servers/envoy-bootstrap.ts';
import {
  applyRecipe,
  cloneListener,
  type Listener,
} from '../../support/servers/envoy-listeners.ts';
import { KEEP_IDLE_CONNECTIONS } from '../../support/servers/upstream.ts';
import { ensureTimeInWindow } from '../../support/window.ts';
import { startEnvoyFixture } from './fixture.ts';

const OPENAI = 'OpenAI clients';
const BOTH_EXHAUSTED = 'OpenAI clients, with a rate limit of one request';
/** Far more than any recipe allows without a rejection. */
const CALLS_MAX = 200;

const LLM_RECIPES = listLlmRecipes();
const RECIPES = [
  ...LLM_RECIPES,
  ...LLM_RECIPES.filter(({ title }) => title === OPENAI).map((recipe) => ({
    ...recipe,
    title: BOTH_EXHAUSTED,
    limits: recipe.limits.replace('unit: minute', 'unit: year').replace('burst: 10', 'burst: 1'),
  })),
];
/** Each recipe has its own domain and listener. */
const toDomain = (title: string): string => title.replaceAll(/\W+/g, '-');

/** Each completion uses all of the request's `max_completion_tokens`. */
async function serveCompletion(request: IncomingMessage, response: ServerResponse): Promise<void> {
  const body = (await json(request)) as { max_completion_tokens: number };
  response.writeHead(200, {
    'content-type': 'application/json',
    'x-tokens-used': body.max_completion_tokens,
  });
  response.end(JSON.stringify({ choices: [{ message: { content: 'Hello.' } }] }));
}

async function startModel(): Promise<Server> {
  const model = createServer(KEEP_IDLE_CONNECTIONS, (request, response) => {
    serveCompletion(request, response).catch(() => response.destroy());
  });
  await once(model.listen(0, '127.0.0.1'), 'listening');
  return model;
}

function adapt({ static_resources }: Bootstrap): void {
  const template = static_resources.listeners[0] as Listener;
  static_resources.listeners = RECIPES.map(({ title, envoy }) => {
    const listener = cloneListener(toDomain(title), template);
    applyRecipe(listener, envoy);
    return listener;
  });
}

/** The SDK with its default retries. */
class Client {
  /** The response to every attempt, including retries. */
  readonly responses: Response[] = [];
  readonly #envoy: Envoy;
  readonly #sdk: OpenAI;

  constructor(envoy: Envoy, title: string, user: string) {
    this.#envoy = envoy;
    this.#sdk = new OpenAI({
      baseURL: `${envoy.urls.get(toDomain(title))}/v1`,
      apiKey: 'unused',
      defaultHeaders: { 'x-user-id': user, 'x-customer': user, 'x-prompt-tokens': '50' },
      fetch: async (url, init) => {
        const response = await fetch(url, init);
        this.responses.push(response);
        return response;
      },
    });
  }

  get statuses(): number[] {
    return this.responses.map(({ status }) => status);
  }

  async complete(tokens: number): Promise<string | null | undefined> {
    const { choices } = await this.#sdk.chat.completions.create({
      model: 'stand-in',
      messages: [{ role: 'user', content: 'Hi.' }],
      max_completion_tokens: tokens,
    });
    return choices[0]?.message.content;
  }

  /** Makes calls until one throws, and returns that error. Each call starts after the previous one is charged. */
  async exhaustBudget(tokens: number): Promise<unknown> {
    const completed = 'cluster.weir.upstream_rq_completed';
    await this.#envoy.waitForStat('cluster.weir.upstream_rq_active', (calls) => calls === 0);
    for (let call = 0; call < CALLS_MAX; call++) {
      const before = await this.#envoy.stat(completed);
      try {
        await this.complete(tokens);
      } catch (error) {
        return error;
      }
      await this.#envoy.waitForStat(completed, (calls) => calls >= before + 2);
    }
    return null;
  }
}

describeWithEnvoy("OpenAI's SDK", (envoyPath) => {
  const resources = new AsyncDisposableStack();
  let envoy: Envoy;

  beforeAll(async () => {
    const model = resources.use(await startModel());
    const redis = resources.use(await startRedis());
    const files = RECIPES.map(({ title, limits }) => [
      `${toDomain(title)}.yaml`,
      limits.replace('domain: shop', `domain: ${toDomain(title)}`),
    ]);
    const fixture = await startEnvoyFixture({
      envoyPath,
      bootstrap: 'basic.yaml',
      upstreams: { application: model.address() as AddressInfo },
      files: Object.fromEntries(files),
      // The SDK would sleep for as long as this header says.
      env: { LIMIT_RETRY_AFTER: 'true', REDIS_TIMEOUT: '30s' },
      redisPort: redis.port,
      adapt,
    });
    ({ envoy } = resources.use(fixture));
  });
  afterAll(() => resources.disposeAsync());
  // In every time zone of the recipes, a month ends on the hour.
  beforeEach(() => ensureTimeInWindow(3600, 20));

  const BUDGETS = [
    { title: 'Charge after the response', tokens: 2000, allowed: 3, budget: 'daily' },
    { title: OPENAI, tokens: 2000, allowed: 3, budget: 'monthly' },
    { title: 'Charge prompt and completion separately', tokens: 2000, allowed: 3, budget: 'daily' },
    { title: 'Budget per billing period', tokens: 2000, allowed: 3, budget: 'monthly' },
    { title: 'Reserve and refund', tokens: 2000, allowed: 4, budget: 'daily' },
    { title: BOTH_EXHAUSTED, tokens: 6000, allowed: 1, budget: 'monthly' },
  ];

  test('is tested with every LLM recipe', () => {
    expect(BUDGETS.map(({ title }) => title)).toEqual(RECIPES.map(({ title }) => title));
  });

  test.each(BUDGETS)(
    '$title: fails without a retry and names the $budget budget',
    async ({ title, tokens, allowed, budget }) => {
      const client = new Client(envoy, title, 'ann');
      const error = await client.exhaustBudget(tokens);
      expect(error).toBeInstanceOf(RateLimitError);
      expect(error).toMatchObject({
        code: 'insufficient_quota',
        message: expect.stringMatching(
          `^429 Budget ${budget} is exhausted until 2[-\\d]+T[:\\d]+Z\\.$`,
        ),
      });
      expect(client.statuses).toEqual([...Array.from({ length: allowed }, () => 200), 429]);
    },
  );

  test('retries the per-minute limit after its delay, and succeeds', async () => {
    const client = new Client(envoy, OPENAI, 'bob');
    for (let call = 0; call < CALLS_MAX && !client.statuses.includes(429); call++) {
      expect(await client.complete(1)).toBe('Hello.');
    }
    const rejection = client.responses.find(({ status }) => status === 429);
    expect(rejection?.headers.get('retry-after')).toBe('1');
  });
});
