/** Crosses the MCP recipes with MCP's TypeScript SDK, as the client and as the server. */
import { once } from 'node:events';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import {
  Client,
  exchangeAuthorization,
  registerClient,
  StreamableHTTPClientTransport,
} from '@modelcontextprotocol/client';
import { toNodeHandler } from '@modelcontextprotocol/node';
import { createMcpHandler, McpServer } from '@modelcontextprotocol/server';
import { describe, expect, onTestFinished, test } from 'vitest';
import { describeWithEnvoy } from '../../support/programs.ts';
import { KEEP_IDLE_CONNECTIONS } from '../../support/servers/upstream.ts';
import { pause } from '../../support/waiting.ts';
import { Gateway } from './gateway.ts';
import { copyRecipe, type Recipe, selectRecipes, shortenWindows } from './recipes.ts';
import { PAST_DEFAULTS_MS, shortenDefaultTimeouts } from './timeouts.ts';

const RECIPES = selectRecipes({
  'the recipe does not read MCP messages': ({ kind }) => kind !== 'mcp',
});
/** `auto` selects the protocol revision 2026-07-28, and `legacy` those before it. */
const MODES = ['auto', 'legacy'] as const;
type Mode = (typeof MODES)[number];
/** A slow machine can miss several short windows before two calls share one. */
const CALLS_MAX = 100;
const REDIRECT_URI = 'https://client.example/back';
const SENT = { content: [{ type: 'text' as const, text: 'sent' }] };
const OAUTH_RESPONSES: Readonly<Record<string, object>> = {
  '/register': { client_id: 'ann', redirect_uris: [REDIRECT_URI] },
  '/token': { access_token: 'token', token_type: 'Bearer' },
};

function createShop(): McpServer {
  const server = new McpServer({ name: 'shop', version: '1.0.0' });
  server.registerTool('send_email', {}, () => SENT);
  server.registerTool('search', {}, () => SENT);
  server.registerTool('think', {}, () => pause(PAST_DEFAULTS_MS).then(() => SENT));
  server.registerPrompt('greet', {}, () => ({ messages: [] }));
  return server;
}

const handler = createMcpHandler(createShop);

async function startApplication(resources: AsyncDisposableStack): Promise<{ port: number }> {
  const serveMcp = toNodeHandler(handler);
  const server = createServer(KEEP_IDLE_CONNECTIONS, (request, response) => {
    if (request.url === '/mcp') return void serveMcp(request as never, response);
    request.resume().on('end', () => {
      response.setHeader('content-type', 'application/json');
      response.end(JSON.stringify(OAUTH_RESPONSES[request.url as string]));
    });
  });
  await once(server.listen(0, '127.0.0.1'), 'listening');
  resources.defer(() => server.close().closeAllConnections());
  return server.address() as AddressInfo;
}

/** Shortens every `timeout` that can end, so that a stream outlasts it. */
const shortenRouteTimeouts = (recipe: Recipe): Recipe => ({
  ...copyRecipe(recipe, 'with short timeouts'),
  envoy: (recipe.envoy as string).replaceAll(/\btimeout: [1-9]\d*s/g, 'timeout: 0.5s'),
});

describeWithEnvoy("MCP's TypeScript SDK", (envoyPath) => {
  const gateway = new Gateway(envoyPath, {
    recipes: RECIPES.flatMap((one) => [one, shortenWindows(one), shortenRouteTimeouts(one)]),
    startApplication,
    adaptListener: (listener, { title }) => {
      if (title.endsWith('short timeouts')) shortenDefaultTimeouts(listener);
    },
  });

  /** Each protocol revision has its own user. */
  async function connect(recipe: Recipe, mode: Mode): Promise<Client> {
    const client = new Client(
      { name: 'agent', version: '1.0.0' },
      { versionNegotiation: { mode } },
    );
    const url = new URL('/mcp', gateway.getUrl(recipe));
    const requestInit = { headers: { 'x-user-id': mode } };
    await client.connect(new StreamableHTTPClientTransport(url, { requestInit }));
    onTestFinished(() => client.close());
    return client;
  }

  describe.each(RECIPES)('$title', (recipe) => {
    const { allowed } = recipe.sample;
    const explanation = new RegExp(`The limit is ${allowed}/day\\. Retry in \\d+ s\\.$`);

    test.each(MODES)(
      '%s: a rejected call is a tool error, and the session goes on',
      async (mode) => {
        const client = await connect(recipe, mode);
        expect(client.getProtocolEra()).toBe(mode === 'auto' ? 'modern' : mode);
        for (let sent = 0; sent < allowed; sent++)
          expect(await client.callTool({ name: 'send_email' })).toMatchObject(SENT);
        expect(await client.callTool({ name: 'send_email' })).toMatchObject({
          isError: true,
          content: [{ type: 'text', text: expect.stringMatching(explanation) }],
        });
        expect(await client.callTool({ name: 'search' })).toMatchObject(SENT);
      },
    );

    test.each(MODES)('%s: a rejected prompt is a protocol error', async (mode) => {
      const client = await connect(recipe, mode);
      for (let sent = 0; sent < allowed; sent++) await client.getPrompt({ name: 'greet' });
      await expect(client.getPrompt({ name: 'greet' })).rejects.toMatchObject({
        name: 'ProtocolError',
        message: expect.stringMatching(explanation),
      });
    });

    test('a call succeeds after the delay that its error gives', async () => {
      const client = await connect(shortenWindows(recipe), 'auto');
      const call = () => client.callTool({ name: 'send_email' });
      let result = await call();
      for (let sent = 0; !result.isError && sent < CALLS_MAX; sent++) result = await call();
      await pause(Number(/Retry in (\d+) s/.exec(JSON.stringify(result))?.[1]) * 1000);
      expect([result.isError, await call()]).toMatchObject([true, SENT]);
    });

    test("OAuth's endpoints, and large bodies on other paths, reach the server", async () => {
      const url = gateway.getUrl(recipe);
      const clientInformation = await registerClient(url, {
        clientMetadata: { redirect_uris: [REDIRECT_URI] },
      });
      const tokens = await exchangeAuthorization(url, {
        clientInformation,
        authorizationCode: 'abc',
        codeVerifier: 'verifier',
        redirectUri: REDIRECT_URI,
      });
      expect(tokens.access_token).toBe('token');
      const upload = await fetch(`${url}/files`, { method: 'POST', body: ' '.repeat(2 ** 21) });
      expect(upload.status).toBe(200);
    });

    test("a subscription and a slow call outlast Envoy's default timeouts", async () => {
      const client = await connect(shortenRouteTimeouts(recipe), 'auto');
      const changed = Promise.withResolvers<string>();
      client.setNotificationHandler('notifications/tools/list_changed', () =>
        changed.resolve('open'),
      );
      const subscription = await client.listen({ toolsListChanged: true });
      expect(await client.callTool({ name: 'think' })).toMatchObject(SENT);
      handler.notify.toolsChanged();
      expect(await Promise.race([changed.promise, subscription.closed])).toBe('open');
    });
  });
});
