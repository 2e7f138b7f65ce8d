/** When OpenAI's SDK retries the LLM recipes that have two limits. clients/llm-sdks.test.ts covers every recipe. */
import { RateLimitError } from 'openai';
import { afterAll, beforeAll, beforeEach, expect, test } from 'vitest';
import { findRecipe } from '../../../support/docs/limits-page.ts';
import { describeWithEnvoy } from '../../../support/programs.ts';
import { startRedis } from '../../../support/redis/redis-server.ts';
import { useRecipes } from '../../../support/servers/adapt-bootstrap.ts';
import type { Envoy } from '../../../support/servers/envoy.ts';
import { ensureTimeInWindow } from '../../../support/window.ts';
import { buildRecipeFiles, startEnvoyFixture } from '../fixture.ts';
import { LlmClient, type Mode, readToEnd, withWeirCalls } from './llm-client.ts';
import { StandInModel } from './stand-in-model.ts';

const PLANS = 'Plans with a request limit and a token budget';
const RESERVE = 'Reserve and refund';
const BOTH_EXHAUSTED = 'Plans, with one request a year';
const RATE_EXHAUSTED = 'Plans, with one request a second';
/** Far more than any recipe allows without a rejection. */
const CALLS_MAX = 20;

function withRequestLimit(title: string, unit: string) {
  const recipe = findRecipe(PLANS);
  const limits = recipe.limits.replace(
    'unit: minute, requests_per_unit: 60',
    `unit: ${unit}, requests_per_unit: 1`,
  );
  return { ...recipe, title, limits };
}

/** Each recipe has its own domain and listener. */
const toDomain = (title: string): string => title.replaceAll(/\W+/g, '-');
const RECIPES = [
  findRecipe(RESERVE),
  withRequestLimit(BOTH_EXHAUSTED, 'year'),
  withRequestLimit(RATE_EXHAUSTED, 'second'),
].map((recipe) => ({ ...recipe, domain: toDomain(recipe.title) }));

describeWithEnvoy("OpenAI's SDK", (envoyPath) => {
  const resources = new AsyncDisposableStack();
  let envoy: Envoy;
  let model: StandInModel;

  beforeAll(async () => {
    model = resources.use(await StandInModel.start());
    const redis = resources.use(await startRedis());
    const fixture = await startEnvoyFixture({
      envoyPath,
      upstreams: { application: model },
      files: buildRecipeFiles(RECIPES),
      // The SDK would sleep for as long as this header says.
      env: { LIMIT_RETRY_AFTER: 'true', REDIS_TIMEOUT: '30s' },
      redisPort: redis.port,
      adapt: (bootstrap) => useRecipes(bootstrap, RECIPES),
    });
    ({ envoy } = resources.use(fixture));
  });
  afterAll(() => resources.disposeAsync());
  // In every time zone of the recipes, a month ends on the hour.
  beforeEach(() => ensureTimeInWindow(3600, 20));

  const connect = (title: string, user: string, maxRetries = 2): LlmClient =>
    new LlmClient(envoy.urls.get(toDomain(title)) as string, user, { maxRetries });

  /** Makes calls until one throws, and returns that error. Each call starts after the previous one is charged. */
  async function exhaustBudget(client: LlmClient, tokens: number, mode: Mode): Promise<unknown> {
    try {
      for (let call = 0; call < CALLS_MAX; call++) {
        await withWeirCalls(envoy, 2, () => client.complete(tokens, mode));
      }
      return null;
    } catch (error) {
      return error;
    }
  }

  test('fails without a retry if both limits of a plan are exhausted', async () => {
    const client = connect(BOTH_EXHAUSTED, 'ann');
    expect(await exhaustBudget(client, 6000, 'stream without usage')).toMatchObject({
      code: 'insufficient_quota',
      message: expect.stringContaining('Budget tokens is exhausted'),
    });
    expect(client.statuses).toEqual([200, 429]);
  });

  test.each([
    { name: 'refunds the rest of a stream', tokens: 1000, allowed: 7 },
    { name: 'charges a stream beyond its reservation', tokens: 7000, allowed: 1 },
  ])(`${RESERVE}: $name`, async ({ tokens, allowed }) => {
    const client = connect(RESERVE, `user-${tokens}`, 0);
    expect(await exhaustBudget(client, tokens, 'stream')).toBeInstanceOf(RateLimitError);
    expect(client.statuses.indexOf(429)).toBe(allowed);
  });

  test(`${RESERVE}: retries a request that only reservations rejected, and succeeds`, async () => {
    const running = connect(RESERVE, 'bob');
    const streams = [await running.startPausedStream(1000), await running.startPausedStream(1000)];
    // The retries outlast any stall of the machine.
    const client = connect(RESERVE, 'bob', CALLS_MAX);
    const completed = client.complete(1000);
    await expect.poll(() => client.statuses.length).toBeGreaterThan(0);
    expect(client.responses[0]?.headers.get('retry-after')).toBe('2');
    model.resume();
    await Promise.all([completed, ...streams.map((stream) => readToEnd(stream))]);
    expect([client.statuses[0], client.statuses.at(-1)]).toEqual([429, 200]);
  });

  test('retries the request limit after its delay, and succeeds', async () => {
    const client = connect(RATE_EXHAUSTED, 'bob');
    for (let call = 0; call < CALLS_MAX && !client.statuses.includes(429); call++) {
      await client.complete(100);
    }
    const rejection = client.responses.find(({ status }) => status === 429);
    expect(rejection?.headers.get('retry-after')).toMatch(/^[12]$/);
  });
});
