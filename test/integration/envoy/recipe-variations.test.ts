/** Runs the recipes with requests and surroundings that the samples on their pages don't show. */
import { once } from 'node:events';
import { createServer, type IncomingMessage, request } from 'node:http';
import type { AddressInfo, Socket } from 'node:net';
import { text } from 'node:stream/consumers';
import { expect, onTestFinished, test } from 'vitest';
import { parse, stringify } from 'yaml';
import { readCodeBlock } from '../../support/docs/code-blocks.ts';
import { findRecipe } from '../../support/docs/limits-page.ts';
import { describeWithEnvoy } from '../../support/programs.ts';
import { useRecipes } from '../../support/servers/adapt-bootstrap.ts';
import { startApplication } from '../../support/servers/application.ts';
import type { Envoy } from '../../support/servers/envoy.ts';
import { getHttpFilters, type Listener } from '../../support/servers/envoy-listeners.ts';
import { addRewrites } from '../../support/servers/envoy-surroundings.ts';
import { CALLS, startEnvoyFixture, waitForReport } from './fixture.ts';

const USER = { 'x-user-id': 'ann' };

const repeat = (count: number, status: number): number[] => Array(count).fill(status);

/** Returns the status, or 429 for MCP's tool error. Unlike `fetch`, it sends the path and the headers as given. */
async function send(
  { url }: Envoy,
  options: { path?: string; method?: string; headers?: Record<string, string> },
  body?: string,
): Promise<number> {
  const sent = request(url, { ...options, agent: false }).end(body);
  const [response] = (await once(sent, 'response')) as [IncomingMessage];
  return (await text(response)).includes('"isError":true') ? 429 : (response.statusCode as number);
}

/** Sends sequential requests. After each allowed one, waits for Envoy's second call. */
async function sendPairs(envoy: Envoy, count: number, options: Parameters<typeof send>[1]) {
  const statuses: number[] = [];
  while (statuses.length < count) {
    const calls = await envoy.stat(CALLS);
    statuses.push(await send(envoy, options));
    if (statuses.at(-1) !== 429) await waitForReport(envoy, calls);
  }
  return statuses;
}

const REMOVE_TENANT = {
  name: 'envoy.filters.http.header_mutation',
  typed_config: {
    '@type': 'type.googleapis.com/envoy.extensions.filters.http.header_mutation.v3.HeaderMutation',
    mutations: { request_mutations: [{ remove: 'x-tenant-id' }] },
  },
};

describeWithEnvoy('variations of the recipes', (envoyPath) => {
  async function start(
    recipe: { envoy: string; limits: string },
    change: (listener: Listener) => void = () => {},
    application?: { port: number },
  ): Promise<Envoy> {
    const fixture = await startEnvoyFixture({
      envoyPath,
      upstreams: { application: application ?? (await startApplication()) },
      files: { 'shop.yaml': recipe.limits.replaceAll(/unit: (?:minute|day)/g, 'unit: year') },
      adapt: (bootstrap) => useRecipes(bootstrap, [{ ...recipe, domain: 'shop' }]).forEach(change),
    });
    onTestFinished(() => fixture[Symbol.asyncDispose]());
    return fixture.envoy;
  }

  const slots = findRecipe('Concurrency limit');
  const project = findRecipe('Limit per ID in the path');

  test.each([
    { source: 'a header that a later filter removes', envoy: slots.envoy },
    { source: 'a rewritten host', envoy: slots.envoy.replaceAll('x-tenant-id', '":authority"') },
    {
      source: 'a rewritten path',
      envoy: stringify({
        ...parse(slots.envoy.replaceAll('[{ key: tenant }]', '[{ key: project }]')),
        http_filters: parse(project.envoy).http_filters,
      }),
    },
  ])('a slot is released if its tenant comes from $source', async ({ envoy: routes }) => {
    const limits = slots.limits.replace('requests: 20', 'requests: 3');
    const envoy = await start({ envoy: routes, limits }, (listener) => {
      addRewrites(listener);
      getHttpFilters(listener).splice(-1, 0, REMOVE_TENANT);
    });
    const options = { path: '/projects/7/builds', headers: { 'x-tenant-id': 'acme' } };
    expect(await sendPairs(envoy, 12, options)).toEqual(repeat(12, 200));
  });

  test('a WebSocket holds its slot until it closes, and closes before the slot expires', async () => {
    const upgrade = { connection: 'upgrade', upgrade: 'websocket', 'x-tenant-id': 'acme' };
    const server = createServer().on('upgrade', (_, socket) => {
      socket
        .on('error', () => {})
        .on('end', () => socket.destroy())
        .resume();
      socket.write('HTTP/1.1 101 OK\r\nconnection: upgrade\r\nupgrade: websocket\r\n\r\n');
    });
    onTestFinished(() => void server.close());
    await once(server.listen(0, '127.0.0.1'), 'listening');
    const config = parse(slots.envoy);
    const block = readCodeBlock('reference/recipe-notes.md', 'websocket');
    const route = { ...config.routes[0], ...parse(block) };
    const short = { ...route, ...parse(block.replaceAll('300s', '1s')), match: { path: '/short' } };
    const envoy = await start(
      {
        envoy: stringify({ ...config, routes: [short, route] }),
        limits: slots.limits.replace('requests: 20', 'requests: 1'),
      },
      undefined,
      server.address() as AddressInfo,
    );
    const open = async (path: string): Promise<Socket> =>
      (
        await once(request(envoy.url, { path, headers: upgrade, agent: false }).end(), 'upgrade')
      )[1];

    await once((await open('/short')).resume(), 'close');
    await waitForReport(envoy, 0);
    for (let round = 0; round < 2; round++) {
      const socket = await open('/');
      const calls = await envoy.stat(CALLS);
      expect(await send(envoy, { headers: upgrade })).toBe(429);
      socket.destroy();
      await waitForReport(envoy, calls);
    }
  });

  test('an identity that Envoy cannot copy is limited, and a missing one is not', async () => {
    const refunds = findRecipe('Refund server errors');
    const limits = refunds.limits.replace(/requests_per_unit: \d+/, 'requests_per_unit: 2');
    const envoy = await start({ ...refunds, limits });
    const statuses: number[] = [];
    for (const user of ['', 'a'.repeat(9000), '', 'b'.repeat(9000), 'ann'])
      statuses.push(await send(envoy, { headers: { 'x-user-id': user } }));
    expect(statuses).toEqual([200, 200, 429, 429, 200]);
    expect(await send(envoy, {})).toBe(200);
  });

  test('every spelling of an ID shares one counter, and other IDs do not', async () => {
    const envoy = await start({ ...project, limits: project.limits.replace(': 20', ': 1') });
    const uuid = '3f2b8c1e-9d4a-4e6f-8a7b-0c1d2e3f4a5b';
    for (const [first, ...others] of [
      ['acme', 'ACME', '%41cme', 'acme.JSON', 'acme%2Ejson', 'acme;v=1/logs', 'x/../acme'],
      [uuid, uuid.replace('b8c', 'B8C')],
      ['7', '07', '7?id=8'],
      ['70'],
      ['0', '000'],
      ['.config', '.Config.json'],
      // These bytes are not UTF-8, and a call that fails would be allowed.
      ['%FF%C3', '%ff%c3'],
      ['a'.repeat(9000), 'A'.repeat(9000)],
    ]) {
      expect(await send(envoy, { path: `/projects/${first}` }), first).toBe(200);
      for (const id of others) expect(await send(envoy, { path: `/projects/${id}` }), id).toBe(429);
    }
  });

  test('an MCP client cannot hide a tool call, and its other messages pass', async () => {
    const envoy = await start(findRecipe('Limit per MCP tool'));
    const post = (body: string, headers = {}) =>
      send(envoy, { method: 'POST', path: '/mcp', headers: { ...USER, ...headers } }, body);
    const call = '{"jsonrpc":"2.0","id":1,"method":"tools/call","params":{"name":"send_email"}}';
    for (let sent = 0; sent < 5; sent++) expect(await post(call)).toBe(200);

    for (const type of ['application/json; charset=utf-8', 'text/plain'])
      expect(await post(call, { 'content-type': type }), type).toBe(429);
    for (const body of [
      call,
      call.replace('send_email', String.raw`send\u005femail`),
      call.replace('"name"', '"name":"search","name"'),
      call.replace('"id":1', `"id":1,"deep":${'['.repeat(2000)}${']'.repeat(2000)}`),
      call.replace('"id":1', '"id":18446744073709551615'),
      `[${call}]`,
      `${call}${call}`,
      `\uFEFF${call}`,
    ])
      expect.soft(await post(body), body.slice(0, 100)).toBe(429);
    expect(await post(call + ' '.repeat(1024 * 1024))).toBe(413);

    for (const message of [
      { id: 1, method: 'initialize', params: { clientInfo: { name: 'send_email' } } },
      { method: 'notifications/initialized' },
      { id: 2, method: 'tools/list' },
      { id: 3, result: {} },
    ])
      expect(await post(JSON.stringify({ jsonrpc: '2.0', ...message }))).toBe(200);
    expect(await send(envoy, { path: '/mcp', headers: USER })).toBe(200);
  });

  test('no upload is free, whatever size it declares', async () => {
    const envoy = await start(findRecipe('Upload budget'));
    const put = (headers: object) =>
      send(envoy, { method: 'PUT', headers: { ...USER, ...headers } });
    for (const [bytes, status] of [
      ['1000000000', 429],
      ['1000000000000', 429],
      ['1000000000001', 411],
      ['18446744073709551614', 411],
      ['524288001', 429],
      ['524288000', 200],
      ['1', 429],
    ])
      expect(await put({ 'content-length': bytes }), String(bytes)).toBe(status);
    expect(await put({ 'transfer-encoding': 'chunked' })).toBe(411);
    expect(await send(envoy, { headers: USER })).toBe(200);
  });
});
