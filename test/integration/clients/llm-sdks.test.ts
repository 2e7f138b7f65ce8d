/** Crosses the LLM recipes with the SDKs of OpenAI and Anthropic, which keep their default retries and timeouts. */
import { once } from 'node:events';
import { readFileSync } from 'node:fs';
import { request } from 'node:http';
import Anthropic from '@anthropic-ai/sdk';
import OpenAI from 'openai';
import { describe, expect, test } from 'vitest';
import { parse } from 'yaml';
import { describeWithEnvoy } from '../../support/programs.ts';
import { getHttpFilters, type Listener } from '../../support/servers/envoy-listeners.ts';
import { PROMPT_TOKENS } from '../envoy/llm/model-apis.ts';
import { StandInModel, TOKEN } from '../envoy/llm/stand-in-model.ts';
import { Gateway } from './gateway.ts';
import { copyRecipe, findRecipe, type Recipe, selectRecipes } from './recipes.ts';
import { PAST_DEFAULTS_MS, shortenDefaultTimeouts } from './timeouts.ts';

const RECIPES = selectRecipes({ 'the recipe counts no tokens': ({ kind }) => kind !== 'llm' });
/** The page's samples cost 1,000 tokens. */
const OUTPUT_TOKENS = 1000 - PROMPT_TOKENS;
const ANSWER = TOKEN.repeat(OUTPUT_TOKENS);
const model = 'stand-in';
const messages = [{ role: 'user' as const, content: 'Hi.' }];
const CHAT = { model, messages, max_completion_tokens: OUTPUT_TOKENS };
const RESPONSE = { model, input: 'Hi.', max_output_tokens: OUTPUT_TOKENS };
const MESSAGE = { model, messages, max_tokens: OUTPUT_TOKENS };

interface Sdks {
  readonly openai: OpenAI;
  readonly anthropic: Anthropic;
  /** The status of every attempt, including retries. */
  readonly statuses: number[];
}

async function join<T>(
  stream: AsyncIterable<T>,
  readText: (piece: T) => string | null | undefined,
): Promise<string> {
  let text = '';
  for await (const piece of stream) text += readText(piece) ?? '';
  return text;
}

/** Each call returns the text that the user reads. A stream's loop assumes a first choice, as most code does. */
const CALLS = {
  "OpenAI's chat": async ({ openai }) =>
    (await openai.chat.completions.create(CHAT)).choices[0]?.message.content,
  "OpenAI's chat stream": async ({ openai }) =>
    join(
      await openai.chat.completions.create({ ...CHAT, stream: true }),
      ({ choices }) => (choices[0] as OpenAI.ChatCompletionChunk.Choice).delta.content,
    ),
  "OpenAI's completion stream": async ({ openai }) =>
    join(
      await openai.completions.create({
        model,
        prompt: 'Hi.',
        max_tokens: OUTPUT_TOKENS,
        stream: true,
      }),
      ({ choices }) => (choices[0] as OpenAI.CompletionChoice).text,
    ),
  "OpenAI's response": async ({ openai }) => (await openai.responses.create(RESPONSE)).output_text,
  "OpenAI's response stream": async ({ openai }) =>
    join(await openai.responses.create({ ...RESPONSE, stream: true }), (event) =>
      event.type === 'response.output_text.delta' ? event.delta : '',
    ),
  "Anthropic's message": async ({ anthropic }) =>
    ((await anthropic.messages.create(MESSAGE)).content[0] as Anthropic.TextBlock).text,
  "Anthropic's message stream": ({ anthropic }) => anthropic.messages.stream(MESSAGE).finalText(),
} satisfies Record<string, (sdks: Sdks) => Promise<unknown>>;

/** Its listener has short default timeouts, which a stall of the machine could reach in the other tests. */
const withSlowModel = (recipe: Recipe): Recipe => copyRecipe(recipe, 'with a slow model');

const WITH_402 = copyRecipe(findRecipe('Charge after the response'), 'with status 402');

function rejectWith402(listener: Listener): void {
  const page = readFileSync('docs/guides/llm-tokens.md', 'utf8');
  const setting = parse(/`(rate_limited_status: .*?)`/.exec(page)?.[1] ?? '');
  for (const { name, typed_config } of getHttpFilters(listener))
    if (name.endsWith('ratelimit')) Object.assign(typed_config, setting);
}

test.each([
  ...RECIPES,
  { title: 'token-quota.yaml', limits: readFileSync('envoy/limits/token-quota.yaml', 'utf8') },
])("$title: each rejection has the outer message, which Bedrock's SDK shows", ({ limits }) => {
  const bodies = limits.match(/(?<=body: ').*(?=')/g) ?? [];
  expect(bodies).not.toEqual([]);
  for (const { message, error } of bodies.map((body) => JSON.parse(body)))
    expect(message).toBe(error.message);
});

describeWithEnvoy('the SDKs of model providers', (envoyPath) => {
  const slowRecipes = RECIPES.map(withSlowModel);
  const gateway = new Gateway(envoyPath, {
    recipes: [...RECIPES, ...slowRecipes, WITH_402],
    startApplication: async (resources) => resources.use(await StandInModel.start()),
    // Anthropic's SDK would sleep for as long as this header says.
    env: { LIMIT_RETRY_AFTER: 'true' },
    adaptListener(listener, recipe) {
      if (slowRecipes.includes(recipe)) shortenDefaultTimeouts(listener);
      if (recipe === WITH_402) rejectWith402(listener);
    },
  });

  function connect(recipe: Recipe, user: string, headers: Record<string, string> = {}): Sdks {
    const statuses: number[] = [];
    const options = {
      apiKey: 'unused',
      defaultHeaders: {
        ...recipe.sample.headers,
        'x-user-id': user,
        'x-customer': user,
        'x-team': user,
        ...headers,
      },
      async fetch(input: string | URL | Request, init?: RequestInit): Promise<Response> {
        const response = await fetch(input, init);
        statuses.push(response.status);
        return response;
      },
    };
    const url = gateway.getUrl(recipe);
    return {
      openai: new OpenAI({ ...options, baseURL: `${url}/v1` }),
      anthropic: new Anthropic({ ...options, baseURL: url }),
      statuses,
    };
  }

  /** Expects the page's number of answers, and then a rejection that has a reason and is not retried. */
  async function spendBudget(
    recipe: Recipe,
    sdks: Sdks,
    call: (sdks: Sdks) => Promise<unknown>,
  ): Promise<void> {
    const { allowed } = recipe.sample;
    for (let sent = 0; sent < allowed; sent++)
      expect(await gateway.withReport(() => call(sdks))).toBe(ANSWER);
    await expect(call(sdks)).rejects.toMatchObject({
      status: 429,
      message: expect.stringMatching(
        /Budget \S+ (is exhausted until 2[-\d]+T[:\d]+Z|has too few tokens left)/,
      ),
    });
    expect(sdks.statuses).toEqual([...Array(allowed).fill(200), 429]);
    await gateway.waitUntilIdle();
  }

  describe.each(RECIPES)('$title', (recipe) => {
    test.each(Object.entries(CALLS))('%s is answered until the budget is spent', (name, call) =>
      spendBudget(recipe, connect(recipe, name), call),
    );

    test('lists models and cancels a response without a budget, and gains none by that', async () => {
      const sdks = connect(recipe, 'spent');
      const { openai, anthropic } = sdks;
      await spendBudget(recipe, sdks, CALLS["OpenAI's chat"]);
      expect((await openai.models.list()).data).toEqual([{ id: model }]);
      expect((await anthropic.models.list()).data).toEqual([{ id: model }]);
      expect((await openai.responses.cancel('resp_1')).status).toBe('cancelled');
      await gateway.waitUntilIdle();
      const disguised = openai.post('/chat/completions?/cancel', { body: CHAT });
      await expect(disguised).rejects.toMatchObject({ status: 429 });
      await gateway.waitUntilIdle();
    });

    test('refuses batches and WebSockets at no cost', async () => {
      const { openai, anthropic } = connect(recipe, 'refused');
      const batch = {
        input_file_id: 'a',
        endpoint: '/v1/responses',
        completion_window: '24h',
      } as const;
      const refusal = {
        status: 400,
        message: expect.stringMatching(/^400 Cannot count .*\/batches\. .* METERED_PATHS/),
      };
      await expect(openai.batches.create(batch)).rejects.toMatchObject(refusal);
      await expect(anthropic.messages.batches.create({ requests: [] })).rejects.toMatchObject(
        refusal,
      );
      const headers = {
        'x-user-id': 'refused',
        'x-customer': 'refused',
        'x-team': 'refused',
        connection: 'upgrade',
        upgrade: 'websocket',
      };
      const [answer] = await once(
        request(`${gateway.getUrl(recipe)}/v1/realtime`, { headers, agent: false }).end(),
        'response',
      );
      expect(answer.resume().statusCode).toBe(426);
      await gateway.waitUntilIdle();
      await spendBudget(recipe, connect(recipe, 'refused'), CALLS["Anthropic's message"]);
    });
  });

  test('a rejection with status 402 keeps its message', async () => {
    const call = () => CALLS["OpenAI's chat"](connect(WITH_402, 'ann'));
    for (let sent = 0; sent < WITH_402.sample.allowed; sent++) await gateway.withReport(call);
    const message = expect.stringContaining('is exhausted until');
    await expect(call()).rejects.toMatchObject({ status: 402, message });
    await gateway.waitUntilIdle();
  });

  // The recipes share one test, so that their delays overlap.
  test("every recipe waits for an answer beyond Envoy's default idle timeout", async () => {
    const calls = slowRecipes.flatMap((recipe) =>
      (["OpenAI's chat", "Anthropic's message"] as const).map(async (name) => {
        const sdks = connect(recipe, name, { 'x-delay': String(PAST_DEFAULTS_MS) });
        expect([await CALLS[name](sdks), sdks.statuses], recipe.title).toEqual([ANSWER, [200]]);
      }),
    );
    await Promise.all(calls);
    await gateway.waitUntilIdle();
  });
});
