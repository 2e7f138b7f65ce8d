/** Runs envoy/llm-usage.lua in a real Envoy, and reads the metadata that it sets from the access log. */
import { once } from 'node:events';
import { createServer, type IncomingMessage, request, type ServerResponse } from 'node:http';
import type { AddressInfo } from 'node:net';
import { text } from 'node:stream/consumers';
import { gzipSync } from 'node:zlib';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { describeWithEnvoy } from '../../support/parts.ts';
import { Envoy } from '../../support/servers/envoy.ts';
import { createTestBootstrap } from '../../support/servers/envoy-bootstrap.ts';
import { getConnectionConfig, type Listener } from '../../support/servers/envoy-listeners.ts';
import { KEEP_IDLE_CONNECTIONS } from '../../support/servers/upstream.ts';
import { until } from '../../support/waiting.ts';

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
const USAGE = { prompt_tokens: 123, completion_tokens: 4567, total_tokens: 4690 };
const REPORTED = { total: 4690, output: 4567, cost: 'reported' };
const IMITATION = { usage: { total_tokens: 1, input_tokens: 1, output_tokens: 99_999 } };

const toEvents = (...events: object[]): string =>
  events.map((event) => `event: message\r\ndata: ${JSON.stringify(event)}\r\n\r\n`).join('');
const toDelta = (content: string, usage: object | null = null) => ({
  choices: [{ delta: { content, refusal: null } }],
  usage,
});
const ANTHROPIC_USAGE = {
  input_tokens: 100,
  cache_creation_input_tokens: 20,
  cache_read_input_tokens: 3,
};
const ANTHROPIC_START = toEvents(
  {
    type: 'message_start',
    message: { content: [], usage: { ...ANTHROPIC_USAGE, output_tokens: 1 } },
  },
  { type: 'content_block_delta', delta: { type: 'text_delta', text: 'Twenty bytes of text' } },
);
const RESPONSES_USAGE = {
  input_tokens: 123,
  input_tokens_details: { cached_tokens: 9 },
  output_tokens: 4567,
  total_tokens: 4690,
};

const COMPLETE_RESPONSES = {
  'a plain completion': JSON.stringify({ choices: [], usage: USAGE }, null, 2),
  'a completion stream': `: a "comment\n\n${toEvents(toDelta('Hi'), { usage: USAGE })}data: [DONE]\n\n`,
  'a Responses stream': toEvents(
    { response: { usage: null } },
    { response: { usage: RESPONSES_USAGE, metadata: IMITATION } },
  ),
  'an Anthropic stream': ANTHROPIC_START + toEvents({ usage: { output_tokens: 4567 } }),
  'text that imitates usage': JSON.stringify({
    usage: USAGE,
    choices: [`\\"}]}\n\n${toEvents(IMITATION)}\\`, `"],${JSON.stringify(IMITATION).slice(1)}`],
  }),
  'a tool call that imitates usage': JSON.stringify({
    usage: { ...ANTHROPIC_USAGE, output_tokens: 4567 },
    content: [{ input: { ...IMITATION, message: IMITATION } }, IMITATION],
  }),
};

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
    Object.assign(getConnectionConfig(listener), { access_log: [ACCESS_LOG] });
    envoy = resources.use(await Envoy.start(envoyPath, bootstrap));
  });
  afterAll(() => resources.disposeAsync());

  /** Sends a request, and resolves when the model has received it. */
  async function start(body = PROMPT, path = '/v1/chat/completions') {
    const id = ++lastId;
    const headers = { 'x-id': id, 'accept-encoding': 'gzip' };
    const client = request(envoy.url + path, { method: 'POST', headers, agent: false }).end(body);
    const [received, response] = (await once(model, 'request')) as [
      IncomingMessage,
      ServerResponse,
    ];
    const receivedBody = await text(received);
    const readUsage = async (): Promise<unknown> => {
      const line = new RegExp(`^usage ${id} (.*)\n`, 'm');
      const match = await until(() => line.exec(envoy.child.output), Boolean);
      return JSON.parse(match?.[1] as string);
    };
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
        return readUsage();
      },
      disconnect(): Promise<unknown> {
        client.once('error', () => {}).destroy();
        return readUsage();
      },
    };
  }

  test.each(Object.entries(COMPLETE_RESPONSES))(
    'reads %s, whole or byte by byte',
    async (_, body) => {
      for (const chunks of [[body], body]) {
        const call = await start();
        await call.send(chunks);
        expect(await call.finish()).toEqual(REPORTED);
      }
    },
  );

  test.each([
    { name: 'short pieces', sent: toEvents(toDelta('a'), toDelta('b'), toDelta('c')), output: 3 },
    { name: 'long pieces', sent: toEvents(toDelta('a'.repeat(400))), output: 100 },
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
    expect(await call.disconnect()).toEqual({ total: 10 + output, output, cost: 'estimated' });
  });

  test("estimates only the output after Anthropic's first event", async () => {
    const call = await start();
    await call.send([ANTHROPIC_START]);
    expect(await call.disconnect()).toEqual({ total: 128, output: 5, cost: 'estimated' });
  });

  test('estimates the prompt before the response, with a cap for an image of 2 MB', async () => {
    const call = await start(`{"image_url":{"url":"${'A'.repeat(2_000_000)}"}}`);
    expect(await call.disconnect()).toEqual({ total: 1006, output: 0, cost: 'estimated' });
  });

  test('charges nothing for an error', async () => {
    const call = await start();
    call.response.statusCode = 500;
    await call.send(['{"error":{"text":"overloaded"}}']);
    expect(await call.finish()).toEqual({ total: 0, output: 0, cost: 'reported' });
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
