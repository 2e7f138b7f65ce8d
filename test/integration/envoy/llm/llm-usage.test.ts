/** What envoy/llm-usage.lua charges for each kind of response. */
import { randomUUID } from 'node:crypto';
import { gzipSync } from 'node:zlib';
import OpenAI, { toFile } from 'openai';
import { expect, test } from 'vitest';
import { describeWithEnvoy } from '../../../support/programs.ts';
import {
  ANTHROPIC_START,
  ANTHROPIC_USAGE,
  CACHE_DETAILS,
  COMPLETE_RESPONSES,
  CONVERSE_USAGE,
  GEMINI_END,
  GEMINI_START,
  INTERACTION_USAGE,
  RESPONSES_START,
  RESPONSES_USAGE,
  TEXT,
  toDelta,
  toEvents,
  USAGE,
} from '../../../support/servers/llm-responses.ts';
import LLAMA_CPP from './llama-cpp-responses.json' with { type: 'json' };
import { readToEnd } from './llm-client.ts';
import { FREE, PROMPT, REPORTED, useLlmFilter } from './llm-filter.ts';
import { MIXED_USAGES } from './mixed-usages.ts';

const PARTS = { ...REPORTED, uncached: 100, cache_read: 3, cache_write: 20, model: 'a-1' };
const READS_ONLY = { uncached: 120, cache_write: 0 };
/** 750 KB in base64. */
const PICTURE = 'A'.repeat(1_000_000);
const LONG_PROMPT = 'word '.repeat(40_000);

describeWithEnvoy('the LLM usage filter', (envoyPath) => {
  const filter = useLlmFilter(envoyPath);
  const { start } = filter;

  test.each(Object.entries(COMPLETE_RESPONSES))(
    'reads %s, whole or byte by byte',
    async (_, body) => {
      for (const chunks of [[body], body]) {
        const call = await start();
        await call.send(chunks);
        expect(await call.finish()).toMatchObject(REPORTED);
      }
    },
  );

  test.each<[string, string, object?]>([
    [
      'a completion stream',
      toEvents(
        { model: 'a-1', choices: [{ delta: { model: 'b' } }] },
        { model: '', usage: { ...USAGE, prompt_tokens_details: CACHE_DETAILS } },
      ),
    ],
    [
      'a Responses stream',
      toEvents({
        response: {
          model: 'a-1',
          metadata: { model: 'b', usage: { input_tokens_details: { cached_tokens: 99 } } },
          usage: { ...RESPONSES_USAGE, input_tokens_details: CACHE_DETAILS },
        },
      }),
    ],
    [
      'an Anthropic stream',
      toEvents(
        { message: { model: 'a-1', usage: ANTHROPIC_USAGE } },
        { usage: { output_tokens: 4567 } },
      ),
    ],
    [
      'a gateway that reports both formats',
      JSON.stringify({
        model: 'a-1',
        usage: { ...ANTHROPIC_USAGE, ...USAGE, prompt_tokens_details: CACHE_DETAILS },
      }),
    ],
    ['a Converse response', JSON.stringify({ usage: CONVERSE_USAGE }), { model: '' }],
    [
      'a Gemini array',
      JSON.stringify([
        {
          modelVersion: 'a-1',
          usageMetadata: { ...GEMINI_END.usageMetadata, cachedContentTokenCount: 3 },
        },
      ]),
      READS_ONLY,
    ],
    [
      'a Gemini interaction',
      JSON.stringify({ model: 'a-1', usage: { ...INTERACTION_USAGE, total_cached_tokens: 3 } }),
      READS_ONLY,
    ],
    [
      'more cached tokens than the prompt has',
      JSON.stringify({ usage: { ...USAGE, prompt_tokens_details: { cached_tokens: 9999 } } }),
      { uncached: 0, cache_read: 123, cache_write: 0, model: '' },
    ],
  ])('reads the cached tokens and the model of %s', async (_, body, differences = {}) => {
    const call = await start();
    await call.send([body]);
    expect(await call.finish()).toEqual({ ...PARTS, ...differences });
  });

  test.each([
    { name: 'short pieces', sent: toEvents(toDelta('a'), toDelta('b'), toDelta('c')), output: 3 },
    { name: 'long pieces', sent: toEvents(toDelta('a'.repeat(400))), output: 100 },
    {
      name: 'the deltas of a Responses stream and their repetitions',
      sent: `${RESPONSES_START}data: {"response":{"output":[{"text":"${TEXT}`,
      output: 1000,
    },
    { name: 'a usage of zero', sent: toEvents(toDelta('a', { total_tokens: 0 })), output: 1 },
    {
      name: 'half of a number',
      sent: `${toEvents(toDelta('a'))}data: {"usage":{"total_tokens":4`,
      output: 1,
    },
    {
      name: 'half of a plain response',
      sent: `{"choices":[{"message":{"content":"${'a'.repeat(400)}`,
      output: 100,
    },
  ])('estimates a disconnect after $name', async ({ sent, output }) => {
    const call = await start();
    await call.send([sent]);
    expect(await call.disconnect()).toMatchObject({
      total: 10 + output,
      output,
      cost: 'estimated',
    });
  });

  test.each([
    ['Anthropic', ANTHROPIC_START],
    ['Gemini', toEvents(GEMINI_START)],
  ])("estimates only the output after %s's first event", async (_, sent) => {
    const call = await start();
    await call.send([sent]);
    expect(await call.disconnect()).toMatchObject({ total: 128, output: 5, cost: 'estimated' });
  });

  test('estimates the prompt before the response, with a cap for an image of 2 MB', async () => {
    const call = await start(`{"image_url":{"url":"${'A'.repeat(2_000_000)}"}}`);
    expect(await call.disconnect()).toMatchObject({ total: 1006, output: 0, cost: 'estimated' });
  });

  test.each([
    ['a generated image', { input: [{ type: 'image_generation_call', result: PICTURE }] }, 1014],
    ["a tool's text", { functionResponse: { response: { result: PICTURE } } }, 250_012],
  ])('estimates %s that the client sends back as a result', async (_, body, total) => {
    const call = await start(JSON.stringify(body), '/v1/responses');
    expect(await call.disconnect()).toMatchObject({ total, cost: 'estimated' });
  });

  const source = { bytes: PICTURE };
  test.each([
    ['converse-stream', { messages: [{ content: [{ image: { source } }] }] }, 1016],
    ['invoke', { inputImage: PICTURE }, 1005],
    ['invoke', { imageVariationParams: { images: [PICTURE, PICTURE] } }, 2011],
    ['invoke', { texts: [PICTURE] }, 250_004],
  ])("estimates the pictures of a request to Bedrock's %s (%#)", async (operation, body, total) => {
    const call = await start(JSON.stringify(body), `/model/m/${operation}`);
    await call.send(['{"embedding":[0.1],"inputTextTokenCount":0}']);
    expect(await call.finish()).toMatchObject({ total, cost: 'estimated' });
  });

  test.each(LLAMA_CPP.calls)('charges what llama.cpp counted for $name', async (recorded) => {
    const call = await start('{"stream":true}', recorded.path);
    expect(await call.stream([recorded.response])).not.toContain('"choices":[]');
    expect(await call.finish()).toMatchObject({ ...recorded.counted, cost: 'reported' });
  });

  test.each(MIXED_USAGES)('counts each token once for $server', async ({ events, expected }) => {
    const call = await start();
    await call.send([toEvents(...events)]);
    const total = Object.values(expected).reduce((sum, count) => sum + count);
    expect(await call.finish()).toMatchObject({ ...expected, total, cost: 'reported' });
  });

  test.each([
    [500, '{"error":{"text":"overloaded"}}'],
    [307, 'Moved'],
    [200, toEvents(toDelta(''), { error: { message: 'overloaded' } })],
    [200, toEvents({ message: { usage: ANTHROPIC_USAGE } }, { type: 'error' })],
  ])('charges nothing for status %i with %j', async (status, body) => {
    const call = await start();
    call.response.statusCode = status;
    await call.send([body]);
    expect(await call.finish()).toMatchObject(FREE);
  });

  test('charges an error after some output', async () => {
    const call = await start();
    await call.send([ANTHROPIC_START, toEvents({ type: 'error' })]);
    expect(await call.finish()).toMatchObject({ total: 128, output: 5, cost: 'estimated' });
  });

  test.each<[string, (sdk: OpenAI) => Promise<unknown>, object | string, number]>([
    [
      'a response',
      (sdk) => sdk.responses.create({ input: 'Hi' }),
      { usage: { total_tokens: 1000 } },
      1000,
    ],
    [
      'retrieving a response',
      (sdk) => sdk.responses.retrieve('resp_1'),
      { usage: { total_tokens: 1000 } },
      0,
    ],
    ['listing completions', (sdk) => sdk.chat.completions.list(), { data: [], usage: USAGE }, 0],
    [
      'counting tokens',
      (sdk) => sdk.post('/messages/count_tokens', { body: { system: LONG_PROMPT } }),
      { input_tokens: 40_000 },
      0,
    ],
    [
      'an upload beyond the buffer limit',
      async (sdk) =>
        sdk.files.create({ file: await toFile(Buffer.alloc(9_000_000), 'a'), purpose: 'batch' }),
      {},
      0,
    ],
    [
      'a picture',
      (sdk) => sdk.images.generate({ prompt: 'A weir' }),
      { data: [{ b64_json: PICTURE }], usage: RESPONSES_USAGE },
      4690,
    ],
    [
      'a transcription beyond the buffer limit',
      async (sdk) =>
        sdk.audio.transcriptions.create({
          file: await toFile(Buffer.alloc(9_000_000), 'a'),
          model: 'a',
        }),
      { text: TEXT, usage: { type: 'tokens', ...RESPONSES_USAGE } },
      4690,
    ],
    [
      'a stream that fails at once',
      async (sdk) => readToEnd(await sdk.responses.create({ input: LONG_PROMPT, stream: true })),
      toEvents(
        ...['response.created', 'response.failed'].map((type) => ({
          type,
          response: { usage: null },
        })),
      ),
      0,
    ],
    [
      'a compaction',
      (sdk) => sdk.post('/messages', { body: {} }),
      {
        usage: {
          input_tokens: 2000,
          output_tokens: 500,
          iterations: [
            { input_tokens: 150_000, output_tokens: 2500 },
            { input_tokens: 2000, output_tokens: 500 },
          ],
        },
      },
      155_000,
    ],
    [
      '5 MB of embeddings',
      (sdk) => sdk.embeddings.create({ model: 'a', input: 'Hi', encoding_format: 'float' }),
      {
        data: Array.from({ length: 256 }, () => ({ embedding: Array(1536).fill(-0.012345678) })),
        usage: { total_tokens: 77 },
      },
      77,
    ],
  ])("bills OpenAI's SDK correctly for %s", async (_, call, reply, total) => {
    const id = randomUUID();
    filter.model.once('request', (received, response) => {
      response.setHeader('content-type', 'application/json');
      received
        .resume()
        .once('end', () => response.end(typeof reply === 'string' ? reply : JSON.stringify(reply)));
    });
    await call(
      new OpenAI({
        baseURL: `${filter.envoy.url}/v1`,
        apiKey: 'unused',
        defaultHeaders: { 'x-id': id },
      }),
    );
    expect(await filter.readUsage(id)).toMatchObject({ total, cost: 'reported' });
  });

  test.each(['converse-stream', 'invoke-with-response-stream'])(
    "charges Bedrock's %s an estimate of the prompt",
    async (operation) => {
      const call = await start(PROMPT, `/model/m/${operation}`);
      call.response.setHeader('content-type', 'application/vnd.amazon.eventstream');
      await call.send([`\0\0\0\x7f\0\0\0R${JSON.stringify({ usage: CONVERSE_USAGE })}`]);
      expect(await call.finish()).toMatchObject({ total: 10, output: 0, cost: 'estimated' });
    },
  );

  test('requests no compression, and charges a compressed response by its size', async () => {
    const call = await start();
    expect(call.receivedHeaders['accept-encoding']).toBe('identity');
    const body = gzipSync(JSON.stringify({ usage: USAGE }));
    call.response.setHeader('content-encoding', 'gzip');
    await call.send([body]);
    expect(await call.finish()).toMatchObject({ output: body.length, cost: 'estimated' });
    expect(filter.envoy.child.output).toContain('the upstream ignored accept-encoding');
  });
});
