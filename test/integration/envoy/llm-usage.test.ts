/** Runs envoy/llm-usage.lua in a real Envoy, and reads the metadata that it sets from the access log. */
import { once } from 'node:events';
import { readFileSync } from 'node:fs';
import { createServer, type IncomingMessage, request, type ServerResponse } from 'node:http';
import type { AddressInfo, Socket } from 'node:net';
import { text } from 'node:stream/consumers';
import { gzipSync } from 'node:zlib';
import OpenAI, { toFile } from 'openai';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { describeWithEnvoy } from '../../support/programs.ts';
import { Envoy } from '../../support/servers/envoy.ts';
import { createTestBootstrap } from '../../support/servers/envoy-bootstrap.ts';
import {
  cloneListener,
  getConnectionConfig,
  type Listener,
} from '../../support/servers/envoy-listeners.ts';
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
} from '../../support/servers/llm-responses.ts';
import { KEEP_IDLE_CONNECTIONS } from '../../support/servers/upstream.ts';
import { until } from '../../support/waiting.ts';
import { readToEnd } from './llm-client.ts';

const ACCESS_LOG = {
  name: 'stdout',
  typed_config: {
    '@type': 'type.googleapis.com/envoy.extensions.access_loggers.stream.v3.StdoutAccessLog',
    log_format: {
      text_format_source: { inline_string: 'usage %REQ(x-id)% %DYNAMIC_METADATA(token.usage)%\n' },
    },
  },
};

/** 40 bytes, which the filter estimates as 10 tokens. */
const PROMPT = '{"messages":[{"content":"How are you"}]}';
const REPORTED = { total: 4690, output: 4567, cost: 'reported' };
const UNSURE = { ...REPORTED, cost: 'estimated' };
const FREE = { total: 0, output: 0, cost: 'reported' };
const PARTS = { ...REPORTED, uncached: 100, cache_read: 3, cache_write: 20, model: 'a-1' };
const READS_ONLY = { uncached: 120, cache_write: 0 };
const LONG_PROMPT = 'word '.repeat(40_000);

function cloneWithoutStreamOptions(listener: Listener): Listener {
  const source = readFileSync(new URL('../../../envoy/llm-usage.lua', import.meta.url), 'utf8');
  const inline_string = source.replace('ADD_STREAM_OPTIONS = true', 'ADD_STREAM_OPTIONS = false');
  return JSON.parse(JSON.stringify(cloneListener('strict', listener)), (key, value) =>
    key === 'default_source_code' ? { inline_string } : value,
  );
}

describeWithEnvoy('the LLM usage filter', (envoyPath) => {
  const resources = new AsyncDisposableStack();
  const model = createServer(KEEP_IDLE_CONNECTIONS);
  let envoy: Envoy;
  let lastId = 0;

  beforeAll(async () => {
    await once(resources.use(model).listen(0, '127.0.0.1'), 'listening');
    const { port } = model.address() as AddressInfo;
    // The requests have no x-user-id, so Envoy never calls Weir.
    const bootstrap = createTestBootstrap('token-quota.yaml', { application: [port], weir: [] });
    const listener = bootstrap.static_resources.listeners[0] as Listener;
    Object.assign(getConnectionConfig(listener), {
      access_log: [ACCESS_LOG],
      upgrade_configs: [{ upgrade_type: 'websocket' }],
      // The filter must not depend on these settings, which a gateway may lack.
      normalize_path: false,
      merge_slashes: false,
      path_with_escaped_slashes_action: 'KEEP_UNCHANGED',
    });
    bootstrap.static_resources.listeners.push(cloneWithoutStreamOptions(listener));
    envoy = resources.use(await Envoy.start(envoyPath, bootstrap));
  });
  afterAll(() => resources.disposeAsync());

  async function readUsage(id: number): Promise<unknown> {
    const line = new RegExp(`^usage ${id} (.*)\n`, 'm');
    const match = await until(() => line.exec(envoy.child.output), Boolean);
    return JSON.parse(match?.[1] as string);
  }

  /** Sends a request, and resolves when the model has received it. */
  async function start(body = PROMPT, path = '/v1/chat/completions', url = envoy.url) {
    const id = ++lastId;
    const headers = { 'x-id': id, 'accept-encoding': 'gzip' };
    const client = request(url, { path, method: 'POST', headers, agent: false }).end(body);
    const [received, response] = (await once(model, 'request')) as [
      IncomingMessage,
      ServerResponse,
    ];
    const receivedBody = await text(received);
    return {
      receivedHeaders: received.headers,
      receivedBody,
      response,
      /** Sends each chunk after the client has received the previous one, so that Envoy cannot merge them. */
      async send(chunks: Iterable<string | Buffer>): Promise<void> {
        response.flushHeaders();
        const [incoming] = (await once(client, 'response')) as [IncomingMessage];
        for (const chunk of chunks) {
          response.write(chunk);
          await once(incoming, 'data');
        }
      },
      finish(): Promise<unknown> {
        response.end();
        return readUsage(id);
      },
      disconnect(): Promise<unknown> {
        client.once('error', () => {}).destroy();
        return readUsage(id);
      },
    };
  }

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
    const id = ++lastId;
    model.once('request', (received, response) => {
      response.setHeader('content-type', 'application/json');
      received
        .resume()
        .once('end', () => response.end(typeof reply === 'string' ? reply : JSON.stringify(reply)));
    });
    await call(
      new OpenAI({
        baseURL: `${envoy.url}/v1`,
        apiKey: 'unused',
        defaultHeaders: { 'x-id': String(id) },
      }),
    );
    expect(await readUsage(id)).toMatchObject({ total, cost: 'reported' });
  });

  test.each([
    ['/v1/messages?beta=/count_tokens', REPORTED],
    ['//V1//Messages/', REPORTED],
    ['/v1%2f%256dessages%20', REPORTED],
    ['/v1/messages%3Fa/b', REPORTED],
    ['/v1/./messages/count_tokens/%2e%2e', REPORTED],
    ['/v1;a\\messages;b', REPORTED],
    ['/openai/deployments/a%3Fb/chat/completions', REPORTED],
    ['/v1beta/models/gemini%3AstreamGenerateContent?alt=sse', REPORTED],
    ['/v1beta/models/My%20Gemini:generateContent/', REPORTED],
    ['/v1beta/models/Gemini;a:generateContent', REPORTED],
    ['/v1beta/models/gemini:countTokens', FREE],
    ['/v1beta/interactions', REPORTED],
    ['/v1/chat/completions/batch', UNSURE],
    ['/v2/a-new-endpoint', UNSURE],
    ['/v2/a-new-endpoint%3F/count_tokens', UNSURE],
    ['/model/m/converse', REPORTED],
    ['/model/m/invoke', REPORTED],
    ['/v1/models/claude:streamRawPredict', REPORTED],
    ['/v1/sessions/sesn_1', FREE],
    ['/v1/sessions/sesn_1/archive', FREE],
    ['/v1/sessions/sesn_1/completions', REPORTED],
    ['/v1/threads/T/runs/R', FREE],
    ['/v1/threads/T/runs', UNSURE],
    ['/v1/threads/T/runs/R/submit_tool_outputs', UNSURE],
    ['/v1/responses/resp_1/cancel', FREE],
    ['/v1/chat/completions/chatcmpl-1', FREE],
    ['/v1/responses/input_tokens?/responses', FREE],
  ])('a POST to %s costs %j', async (path, expected) => {
    const call = await start(PROMPT, path);
    await call.send([JSON.stringify({ usage: USAGE })]);
    expect(await call.finish()).toMatchObject(expected);
  });

  test.each([
    { path: '/v1beta/interactions', usage: { total: 15, output: 5, cost: 'estimated' } },
    { path: '/v1/threads/1/messages', usage: FREE },
    { path: '/v1/publishers/anthropic/models/count-tokens:rawPredict', usage: FREE },
  ])('a POST to $path that reports no usage costs $usage', async ({ path, usage }) => {
    const call = await start(PROMPT, path);
    await call.send([toEvents({ delta: { text: TEXT } })]);
    expect([call.receivedHeaders['accept-encoding'], await call.disconnect()]).toMatchObject([
      'identity',
      usage,
    ]);
  });

  test('charges input and output without a total on an unlisted path', async () => {
    const call = await start(PROMPT, '/invocations');
    await call.send([ANTHROPIC_START, toEvents({ usage: { output_tokens: 4567 } })]);
    expect(await call.finish()).toMatchObject(UNSURE);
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

  test('refuses a WebSocket on a metered path, and passes one on another path', async () => {
    const upgrade = (path: string) =>
      request(envoy.url + path, {
        headers: { connection: 'upgrade', upgrade: 'websocket' },
        agent: false,
      }).end();
    const [refusal] = (await once(upgrade('/v1/responses'), 'response')) as [IncomingMessage];
    expect([refusal.statusCode, await text(refusal)]).toEqual([
      400,
      expect.stringContaining('WebSocket'),
    ]);

    model.once('upgrade', (_, socket) => {
      socket.write(
        'HTTP/1.1 101 Switching Protocols\r\nconnection: upgrade\r\nupgrade: websocket\r\n\r\n',
      );
      socket.once('data', (data) => socket.end(data));
    });
    const [, socket] = (await once(upgrade('/notifications'), 'upgrade')) as [unknown, Socket];
    socket.write('echo');
    expect(await text(socket)).toBe('echo');
  });

  test('leaves the request unchanged if ADD_STREAM_OPTIONS is false', async () => {
    const call = await start('{"stream":true}', undefined, envoy.urls.get('strict'));
    await call.send([toEvents({ usage: USAGE })]);
    expect([call.receivedBody, await call.finish()]).toMatchObject(['{"stream":true}', REPORTED]);
  });

  test('requests no compression, and charges a compressed response by its size', async () => {
    const call = await start();
    expect(call.receivedHeaders['accept-encoding']).toBe('identity');
    const body = gzipSync(JSON.stringify({ usage: USAGE }));
    call.response.setHeader('content-encoding', 'gzip');
    await call.send([body]);
    expect(await call.finish()).toMatchObject({ output: body.length, cost: 'estimated' });
    expect(envoy.child.output).toContain('the upstream ignored accept-encoding');
  });

  test.each([
    { body: '{ "stream" : true }\n', isAdded: true },
    { body: '{"stream":true,"stream_options":{"include_usage":false}}', isAdded: true },
    { body: '{"stream":true,"metadata":{"stream_options":{"include_usage":true}}}', isAdded: true },
    {
      body: '{"stream":true,"stream_options":{"include_usage":true},"stream_options":{}}',
      isAdded: true,
    },
    { body: '{"stre\\u0061m":1}', path: '/v1/chat/%63ompletions', isAdded: true },
    { body: '{"stream":true,"stream_options":{"include_usage":true}}', isAdded: false },
    { body: '{"stream":false,"metadata":{"stream":true}}', isAdded: false },
    { body: '{"stream":true}', path: '/v1/messages?/completions', isAdded: false },
    { body: '}]"not JSON', isAdded: false },
  ])('include_usage is added to $body: $isAdded', async ({ body, path, isAdded }) => {
    const call = await start(body, path);
    await call.send([]);
    await call.finish();
    if (!isAdded) return expect(call.receivedBody).toBe(body);
    const stream_options = { include_usage: true };
    expect(JSON.parse(call.receivedBody)).toEqual({ ...JSON.parse(body), stream_options });
  });
});
