/** Which requests envoy/llm-usage.lua meters, refuses or changes. */
import { once } from 'node:events';
import { type IncomingMessage, request } from 'node:http';
import type { Socket } from 'node:net';
import { text } from 'node:stream/consumers';
import { zstdCompressSync } from 'node:zlib';
import { expect, test } from 'vitest';
import { describeWithEnvoy } from '../../../support/programs.ts';
import {
  ANTHROPIC_START,
  TEXT,
  toDelta,
  toEvents,
  USAGE,
} from '../../../support/servers/llm-responses.ts';
import { FREE, PROMPT, REPORTED, type Setup, UNSURE, useLlmFilter } from './llm-filter.ts';

const STREAMED = '{"stream":true}';
const USAGE_EVENT = { choices: [], usage: USAGE };
const DONE = 'data: [DONE]\n\n';
const toData = (event: object): string => `data: ${JSON.stringify(event)}\n\n`;

describeWithEnvoy('requests through the LLM usage filter', (envoyPath) => {
  const filter = useLlmFilter(envoyPath);
  const { start } = filter;

  const PATHS: [string, object][] = [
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
    ['/bedrock/claude/converse', REPORTED],
    ['/bedrock/claude/converse-stream', REPORTED],
    ['/bedrock/claude/invoke-with-response-stream', REPORTED],
    ['/completions', REPORTED],
    ['/embeddings', REPORTED],
    ['/v1/batches%3F/conversations', UNSURE],
    ['/v1/conversations/..%2Fbatches', UNSURE],
    ['/v1/models/claude:streamRawPredict', REPORTED],
    ['/v1/publishers/anthropic/models/count-tokens:rawPredict', FREE],
    ['/v1/sessions/sesn_1', FREE],
    ['/v1/sessions/sesn_1/archive', FREE],
    ['/v1/sessions/sesn_1/completions', REPORTED],
    ['/v1/threads/T/runs/R', FREE],
    ['/v1/threads/T/runs', UNSURE],
    ['/v1/threads/T/runs/R/submit_tool_outputs', UNSURE],
    ['/v1/responses/resp_1/cancel', FREE],
    ['/v1/chat/completions/chatcmpl-1', FREE],
    ['/v1/responses/input_tokens?/responses', FREE],
    ['/v1/files', FREE],
    ['/v1/uploads/upload_1/parts', FREE],
    ['/upload/v1beta/files', FREE],
    ['/v1/moderations', FREE],
    ['/v1/images/edits', REPORTED],
    ['/v1/audio/speech', REPORTED],
    ['/model/arn%3Aaws%3Abedrock%2Fm/invoke', REPORTED],
    ['/tools/search/invoke', UNSURE],
    ['/api/chat', UNSURE],
    ['/completion', UNSURE],
    ['/v1/batches', UNSURE],
    ['/v1/messages/batches', UNSURE],
    ['/v1beta/models/gemini:batchGenerateContent', UNSURE],
    ['/v1/models/embedder:predict', UNSURE],
    ['/v1/realtime/calls', UNSURE],
    ['/v1/sessions/sesn_1/events', UNSURE],
  ];

  async function charge(path: string, setup: Setup, body = PROMPT): Promise<unknown> {
    const call = await start(body, path, setup);
    await call.send([JSON.stringify({ usage: USAGE })]);
    return call.finish();
  }

  async function chargeWithoutUsage(path: string, setup: Setup): Promise<unknown> {
    const call = await start(PROMPT, path, setup);
    await call.send([JSON.stringify({ text: TEXT })]);
    return call.finish();
  }

  async function expectRefusal(path: string, advice: string, body = PROMPT): Promise<void> {
    const response = await fetch(filter.envoy.url + path, { method: 'POST', body });
    const message = expect.stringContaining(advice);
    expect([response.status, await response.json()]).toMatchObject([
      400,
      { type: 'error', message, error: { type: 'invalid_request_error', message } },
    ]);
  }

  test.each(PATHS)(
    'a POST to %s costs %j, or is refused instead of an estimate',
    async (path, expected) => {
      expect(await charge(path, 'undeclared')).toMatchObject(expected);
      if (expected === UNSURE) await expectRefusal(path, `of ${path}. To allow`);
      else expect(await charge(path, 'shipped')).toMatchObject(expected);
    },
  );

  test.each([
    '/v1/conversations',
    '/v1/conversations/conv_1/items',
    '/v1/vector_stores',
    '/v1/vector_stores/vs_1/search',
    '/v1/vector_stores/vs_1/file_batches',
  ])('a POST to %s passes, and costs only what it reports', async (path) => {
    expect(await charge(path, 'shipped')).toMatchObject(UNSURE);
    expect(await chargeWithoutUsage(path, 'shipped')).toMatchObject(FREE);
  });

  test.each([
    ['/api/generate', REPORTED, { total: 15, cost: 'estimated' }],
    ['/v1/rerank', UNSURE, FREE],
    ['/v1/assistants', FREE, FREE],
  ])("the manual's lines allow %s", async (path, withUsage, withoutUsage) => {
    await expectRefusal(path, path);
    expect(await charge(path, 'switched')).toMatchObject(withUsage);
    expect(await chargeWithoutUsage(path, 'switched')).toMatchObject(withoutUsage);
  });

  test('a refusal names any path as valid JSON, without the query', async () => {
    const path = '/a"b\\c%s%22';
    const sent = request(filter.envoy.url, { method: 'POST', path: `${path}?key=secret` }).end();
    const [refusal] = (await once(sent, 'response')) as [IncomingMessage];
    expect(JSON.parse(await text(refusal)).error.message).toContain(`of ${path}. To allow`);
  });

  test.each(['{"n":2}', '{"n_cmpl":2}', '{"prompt":["a","b"]}', '{"prompt":[[1],[2]]}'])(
    'refuses the several choices of %s unless they are allowed',
    async (body) => {
      await expectRefusal('/v1/completions', 'ALLOW_SEVERAL_CHOICES', body);
      for (const setup of ['switched', 'undeclared'] as const)
        expect(await charge('/v1/completions', setup, body)).toMatchObject(REPORTED);
    },
  );

  test.each([
    '{"n":1,"prompt":["a"],"stop":["b","c"]}',
    '{"n":null,"prompt":[1,2,3],"metadata":{"n":2,"prompt":["a","b"]}}',
    '{"prompt":{"id":"a","version":"1"}}',
  ])('passes the one choice of %s', async (body) => {
    expect(await charge('/v1/completions', 'shipped', body)).toMatchObject(REPORTED);
  });

  test('refuses a background response unless it is streamed', async () => {
    const [path, body] = ['/v1/responses', '{"background":true}'];
    await expectRefusal(path, 'Set stream to true', body);
    expect(await charge(path, 'undeclared', body)).toMatchObject(REPORTED);
    expect(await charge(path, 'shipped', '{"background":true,"stream":true}')).toMatchObject(
      REPORTED,
    );
  });

  test.each([
    { setup: 'shipped', usage: { total: 1000, cost: 'estimated' } },
    { setup: 'undeclared', usage: FREE },
  ] as const)(
    'speech that reports no usage costs $usage on the $setup route',
    async ({ setup, usage }) => {
      const call = await start(PROMPT, '/v1/audio/speech', setup);
      call.response.setHeader('content-type', 'audio/mpeg');
      await call.send([toEvents({ usage: USAGE })]);
      expect(await call.finish()).toMatchObject(usage);
    },
  );

  test.each([
    { path: '/v1beta/interactions', usage: { total: 15, output: 5, cost: 'estimated' } },
    { path: '/v1/threads/1/messages', usage: FREE },
    { path: '/tools/search/invoke', usage: FREE },
  ])('a POST to $path that reports no usage costs $usage', async ({ path, usage }) => {
    const call = await start(PROMPT, path, 'undeclared');
    await call.send([toEvents({ delta: { text: TEXT } })]);
    expect([call.receivedHeaders['accept-encoding'], await call.disconnect()]).toMatchObject([
      'identity',
      usage,
    ]);
  });

  test('charges input and output without a total on an unlisted path', async () => {
    const call = await start(PROMPT, '/invocations', 'undeclared');
    await call.send([ANTHROPIC_START, toEvents({ usage: { output_tokens: 4567 } })]);
    expect(await call.finish()).toMatchObject(UNSURE);
  });

  const upgrade = (path: string, setup: Setup) =>
    request(filter.envoy.urls.get(setup) + path, {
      headers: { connection: 'upgrade', upgrade: 'websocket' },
      agent: false,
    }).end();

  test.each([
    ['/v1/responses', 'shipped'],
    ['/v1/realtime', 'shipped'],
    ['/v1/files', 'shipped'],
    ['/v1/responses', 'undeclared'],
  ] as const)('answers a WebSocket to %s on the %s route with 426', async (path, setup) => {
    const [refusal] = (await once(upgrade(path, setup), 'response')) as [IncomingMessage];
    expect([refusal.statusCode, await text(refusal)]).toEqual([
      426,
      expect.stringContaining('WebSocket'),
    ]);
  });

  test('passes a WebSocket to an unlisted path on the undeclared route', async () => {
    filter.model.once('upgrade', (_, socket) => {
      socket.write(
        'HTTP/1.1 101 Switching Protocols\r\nconnection: upgrade\r\nupgrade: websocket\r\n\r\n',
      );
      socket.once('data', (data) => socket.end(data));
    });
    const [, socket] = (await once(upgrade('/notifications', 'undeclared'), 'upgrade')) as [
      unknown,
      Socket,
    ];
    socket.write('echo');
    expect(await text(socket)).toBe('echo');
  });

  test('leaves the request unchanged if ADD_STREAM_OPTIONS is false', async () => {
    const call = await start('{"stream":true}', undefined, 'switched');
    await call.send([toEvents({ usage: USAGE })]);
    expect([call.receivedBody, await call.finish()]).toMatchObject(['{"stream":true}', REPORTED]);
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

  test('leaves a compressed request unchanged, although a short one contains its JSON', async () => {
    const body = zstdCompressSync(STREAMED);
    expect(body.includes(STREAMED)).toBe(true);
    const call = await start(body, undefined, 'shipped', { 'content-encoding': 'zstd' });
    await call.stream([toData(toDelta('Hi')), DONE]);
    expect(call.receivedBody).toBe(body.toString());
    expect(await call.finish()).toMatchObject({ cost: 'estimated' });
  });

  const OPTIONS = '"stream_options":{"include_usage":true}';
  const NESTED = String.raw`"tools":[{"stream_options":null}], "input":"\"stream_options\":{},"`;

  // Some parsers refuse a repeated key, some keep the first, and Go's ignores the case of a key.
  test.each([
    ['"stream":true,"stream_options":null', `"stream":true,${OPTIONS}`],
    ['"stream_options":{},"stream":true', `"stream":true,${OPTIONS}`],
    ['"stream":true, "stream_options" : {"include_usage":false} ', `"stream":true, ${OPTIONS}`],
    ['"stream":true,"stream\\u005foptions":{"include\\u005fusage":0}', `"stream":true,${OPTIONS}`],
    [`${OPTIONS},"stream":true,"stream_options":[{}]`, `"stream":true,${OPTIONS}`],
    [`"stream":true,${OPTIONS},"Stream_Options":null`, `"stream":true,${OPTIONS}`],
    [`"stream_options":null,${NESTED},"stream":true`, `${NESTED},"stream":true,${OPTIONS}`],
    ['"stream":true,"":{"stream":false}', `"stream":true,"":{"stream":false},${OPTIONS}`],
    [
      '"stream_options":{"Include_Usage":false,"a":false,"b":{"include_usage":"}"}},"stream":true',
      '"stream":true,"stream_options":{"a":false,"b":{"include_usage":"}"},"include_usage":true}',
    ],
  ])('sends one stream_options, with the other options, for {%s}', async (sent, received) => {
    const call = await start(`{${sent}}`);
    await call.stream([]);
    expect(call.receivedBody).toBe(`{${received}}`);
  });

  test.each([
    { members: '"stream_options":null', isDelivered: false },
    { members: `${OPTIONS},"stream_options":{}`, isDelivered: false },
    { members: `"stream_options":{},${OPTIONS}`, isDelivered: true },
  ])('charges the usage of $members, and delivers it: $isDelivered', async (sample) => {
    const call = await start(`{"stream":true,${sample.members}}`);
    const usage = toData(USAGE_EVENT);
    expect(call.receivedBody).toBe(`{"stream":true,${OPTIONS}}`);
    expect(await call.stream([usage + DONE])).toBe(sample.isDelivered ? usage + DONE : DONE);
    expect(await call.finish()).toMatchObject(REPORTED);
  });

  test.each([
    {
      name: 'a chat stream',
      before: toData({ choices: [], usage: null }) + toData(toDelta('"choices":[]}\n\n', USAGE)),
      usage: toData(USAGE_EVENT),
      after: DONE,
    },
    {
      name: 'a completion stream with named events, CRLF and no last line break',
      path: '/v1/completions',
      before: `: ping\r\n\r\n${toEvents({ choices: [{ text: 'Hi' }] })}`,
      usage: toEvents({ usage: USAGE }),
      after: DONE.trim(),
    },
    {
      name: 'a stream that ends with an error',
      before: '',
      usage: toData(USAGE_EVENT),
      after: toData({ error: { message: 'overloaded' }, usage: {} }).trim(),
    },
  ])('removes the usage that it asked for from $name, however it is split', async (sample) => {
    const body = sample.before + sample.usage + sample.after;
    for (const chunks of [[body], body, body.match(/[^]{1,7}/g) as string[]]) {
      const call = await start(STREAMED, sample.path);
      expect(await call.stream(chunks)).toBe(sample.before + sample.after);
      expect(await call.finish()).toMatchObject(REPORTED);
    }
  });

  test('removes the usage from a stream that has a content-length', async () => {
    const call = await start(STREAMED);
    const body = toData(USAGE_EVENT) + DONE;
    call.response.setHeader('content-length', body.length);
    expect(await call.stream([body])).toBe(DONE);
  });

  test('delivers a finished event, and the start of a huge one, without waiting for more', async () => {
    const call = await start(STREAMED);
    call.response.setHeader('content-type', 'text/event-stream');
    await call.send([toData(toDelta('Hi')), toData(toDelta('a'.repeat(20_000))).slice(0, -100)]);
    expect(await call.disconnect()).toMatchObject({ cost: 'estimated' });
  });

  test('delivers the usage to a client that asked for it', async () => {
    const call = await start('{"stream":true,"stream_options":{"include_usage":true}}');
    const body = toData(USAGE_EVENT) + DONE;
    expect(await call.stream([body])).toBe(body);
  });
});
