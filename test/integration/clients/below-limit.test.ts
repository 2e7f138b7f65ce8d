/** Below its limit, a recipe changes nothing: the client and the application see the same with Envoy as without it. */
import type { Page } from 'playwright-core';
import { expect, test } from 'vitest';
import { parse } from 'yaml';
import { launchBrowser } from '../../support/console-page.ts';
import { readCodeBlock } from '../../support/docs/code-blocks.ts';
import { isSupported } from '../../support/docs/minimum-versions.ts';
import { describeWithChromium, describeWithEnvoy } from '../../support/programs.ts';
import {
  CORS_FILTER,
  getConnectionConfig,
  getHttpFilters,
  type Listener,
} from '../../support/servers/envoy-listeners.ts';
import { Upstream } from '../../support/servers/upstream.ts';
import { CALLS as CALLS_TO_WEIR } from '../envoy/fixture.ts';
import { type Resource, readRecording } from '../gateways/scenarios.ts';
import { AUDIT_PATH, ComparedApplication, type Received } from './compared-application.ts';
import {
  CALLS,
  type Call,
  type CallName,
  getLimitedPath,
  LARGE_CALLS,
  type Seen,
  send,
} from './compared-traffic.ts';
import { Gateway } from './gateway.ts';
import { RECIPES as ALL_RECIPES, CLIENT_ADDRESS, copyRecipe, type Recipe } from './recipes.ts';

/** Every intended difference in a response. A row without a kind applies to all recipes. */
const DIFFERENCES: readonly {
  readonly reason: string;
  readonly kind?: Recipe['kind'];
  readonly call: CallName;
  readonly status: number;
}[] = [
  { reason: 'the path could bypass a route', call: 'an escaped slash', status: 307 },
  { reason: 'the size is the cost', kind: 'upload', call: 'a body of unknown size', status: 411 },
  { reason: 'the body could hide a tool call', kind: 'mcp', call: 'a form', status: 429 },
  { reason: 'no response reports its tokens', kind: 'llm', call: 'a batch', status: 400 },
  {
    reason: 'the filter cannot read gzip',
    kind: 'llm',
    call: 'a compressed response',
    status: 200,
  },
];
/** Envoy appends these values to every response, so that caches keep origins apart and a script can read a 429. */
const APPENDED = { vary: 'origin', 'access-control-expose-headers': '*,retry-after' };

/** Every intended difference in the request headers that the application receives. */
const HEADER_DIFFERENCES: readonly {
  readonly reason: string;
  readonly names: readonly string[];
  readonly appliesTo: (recipe: Recipe, call: string) => boolean;
}[] = [
  {
    reason: 'they describe the connection or the proxy',
    names: [
      'connection',
      'x-envoy-expected-rq-timeout-ms',
      'x-envoy-external-address',
      'x-forwarded-for',
      'x-forwarded-proto',
      'x-request-id',
    ],
    appliesTo: () => true,
  },
  {
    reason: "api_key_auth replaces the API key with the key's ID",
    names: ['x-api-key', 'x-api-key-id'],
    appliesTo: ({ envoy }) => envoy === null,
  },
  {
    reason: 'the filter cannot read gzip',
    names: ['accept-encoding'],
    appliesTo: ({ kind }) => kind === 'llm',
  },
  {
    reason: 'the filter adds include_usage to the body',
    names: ['content-length'],
    appliesTo: ({ kind }, call) => kind === 'llm' && call === 'a stream',
  },
];

/** Has what a filter might remove or normalize: credentials, escapes, slashes and a repeated name. */
const QUERY = '?page=2&page=3&key=k&next=//a/../B%2Fc+d';
/** A recipe's sample can replace these headers. */
const CREDENTIALS = { authorization: 'Bearer opaque', cookie: 'session=1', 'x-api-key': 'own' };

/** Keeps every request below the limits. A limit of 0 stays, but no longer names the client. */
function raiseLimits(recipe: Recipe): Recipe {
  const limits = recipe.limits
    .replaceAll(/(?<=(?:requests|requests_per_unit|burst): )[1-9]\d*/g, '100000000')
    .replace(CLIENT_ADDRESS, '192.0.2.1');
  return { ...recipe, limits };
}

/** The starter's samples for addresses have no valid key. */
function addApiKey(recipe: Recipe): Recipe {
  if (recipe.envoy !== null) return recipe;
  return { ...recipe, sample: { ...recipe.sample, headers: { 'x-api-key': 'demo-key-1' } } };
}

const RECIPES = ALL_RECIPES.filter(isSupported).map(raiseLimits).map(addApiKey);

/** Like ext_proc with its defaults, holds the response headers during a call, and lets the body pass meanwhile. */
function holdResponseHeaders(listener: Listener): void {
  const inline_string = `function envoy_on_response(handle)
    handle:httpCall("application", { [":method"] = "GET", [":path"] = "${AUDIT_PATH}", [":authority"] = "audit" }, "", 0)
  end`;
  const type = 'type.googleapis.com/envoy.extensions.filters.http.lua.v3.Lua';
  const typed_config = { '@type': type, default_source_code: { inline_string } };
  getHttpFilters(listener).splice(1, 0, { name: 'audit', typed_config });
}

const parseMebibytes = (size: string): number => Number(size.replace(/Mi$/, '')) * 2 ** 20;

/** Uses the buffers of Envoy Gateway's recorded listener, and the guide's policy for the recipes that it names. */
function useGatewayBuffers(listener: Listener, { kind }: Recipe): void {
  const recorded = readRecording('envoy-gateway-patch').Listener.find(
    ({ name }: Resource) => name === 'default/eg/http',
  );
  let { per_connection_buffer_limit_bytes } = recorded;
  const { http2_protocol_options } = recorded.default_filter_chain.filters[0].typed_config;
  if (kind === 'llm' || kind === 'mcp') {
    const { spec } = parse(readCodeBlock('reference/gateways.md', 'bufferLimit'));
    per_connection_buffer_limit_bytes = parseMebibytes(spec.connection.bufferLimit);
    http2_protocol_options.initial_stream_window_size = parseMebibytes(
      spec.http2.initialStreamWindowSize,
    );
  }
  Object.assign(listener, { per_connection_buffer_limit_bytes });
  Object.assign(getConnectionConfig(listener), { http2_protocol_options });
}

const SETUPS = [
  { setup: 'alone', calls: CALLS, adapt: () => {} },
  { setup: 'behind a filter that holds the headers', calls: CALLS, adapt: holdResponseHeaders },
  { setup: "with Envoy Gateway's buffers", calls: LARGE_CALLS, adapt: useGatewayBuffers },
];

function removeAppended({ headers, ...rest }: Seen): Seen {
  const own = { ...headers };
  for (const [name, value] of Object.entries(APPENDED))
    own[name] = String(own[name]).replace(`,${value}`, '').replace(`, ${value}`, '');
  return { ...rest, headers: own };
}

function removeIntended({ url, headers }: Received, recipe: Recipe, call: string): Received {
  const intended = HEADER_DIFFERENCES.filter(({ appliesTo }) => appliesTo(recipe, call)).flatMap(
    ({ names }) => names,
  );
  const others = Object.entries(headers).filter(([name]) => !intended.includes(name));
  // Envoy and the application have different ports.
  return {
    url,
    headers: { ...Object.fromEntries(others), host: headers.host?.replace(/:\d+$/, '') },
  };
}

/** Runs `compare`, and checks that its requests reached Weir, because a recipe that matches nothing also changes nothing. */
async function expectLimited(gateway: Gateway, compare: () => Promise<void>): Promise<void> {
  const callsBefore = await gateway.envoy.stat(CALLS_TO_WEIR);
  await compare();
  await gateway.waitUntilIdle();
  expect(await gateway.envoy.stat(CALLS_TO_WEIR)).toBeGreaterThan(callsBefore);
}

describeWithEnvoy('an HTTP client below the limit', (envoyPath) => {
  let application: ComparedApplication;
  const variants = SETUPS.flatMap(({ setup, calls, adapt }) =>
    RECIPES.map((recipe) => ({ ...copyRecipe(recipe, setup), calls, adapt })),
  );
  const gateway = new Gateway(envoyPath, {
    recipes: variants,
    startApplication: async (resources) => {
      application = resources.use(await ComparedApplication.start());
      return application;
    },
    adaptListener: (listener, recipe) =>
      variants.find((variant) => variant === recipe)?.adapt(listener, recipe),
  });

  async function compare(recipe: Recipe, name: string, call: Call): Promise<void> {
    const path = `${call.path ?? getLimitedPath(recipe)}${QUERY}`;
    const sent = {
      ...call,
      headers: { ...CREDENTIALS, ...recipe.sample.headers, ...call.headers },
    };
    const takeReceived = (): Received[] =>
      application.takeReceived().map((request) => removeIntended(request, recipe, name));
    const direct = await send(
      new URL(`http://127.0.0.1:${application.port}${path}`),
      { ...sent, usesHttp2: false },
      application.reads,
    );
    const receivedDirectly = takeReceived();
    const proxied = await send(new URL(gateway.getUrl(recipe) + path), sent, application.reads);
    const difference = DIFFERENCES.find(
      ({ call: differing, kind = recipe.kind }) => differing === name && kind === recipe.kind,
    );
    const isForwarded = difference === undefined || difference.status === direct.status;
    expect
      .soft(takeReceived(), `${name}, as received`)
      .toEqual(isForwarded ? receivedDirectly : []);
    if (difference === undefined) return expect.soft(removeAppended(proxied), name).toEqual(direct);
    const message = `${name} differs, because ${difference.reason}`;
    expect.soft(proxied.status, message).toBe(difference.status);
    expect.soft(proxied.body, message).not.toBe(direct.body);
  }

  test.for(variants)('$title', (recipe) =>
    expectLimited(gateway, async () => {
      for (const [name, call] of Object.entries(recipe.calls)) await compare(recipe, name, call);
    }),
  );
});

/** Runs in the page. Returns what a script can read of the response. */
async function fetchInPage({ url, headers }: { url: string; headers: Record<string, string> }) {
  const response = await fetch(url, { headers, credentials: 'include' });
  const { status } = response;
  return { status, count: response.headers.get('x-total-count'), body: await response.text() };
}

describeWithChromium('pages on two origins, with cookies', (chromiumPath) =>
  describeWithEnvoy('below the limit', (envoyPath) => {
    let application: ComparedApplication;
    const pages: Page[] = [];
    const gateway = new Gateway(envoyPath, {
      recipes: RECIPES,
      startApplication: async (resources) => {
        const browser = resources.adopt(await launchBrowser(chromiumPath), (own) => own.close());
        // The two ports are one site, so their pages share cookies and a cache.
        const context = await browser.newContext();
        for (const name of ['app', 'admin']) {
          const headers = { 'content-type': 'text/html', 'set-cookie': 'session=1' };
          const site = resources.use(await Upstream.start({ name, headers }));
          const page = await context.newPage();
          await page.goto(`http://127.0.0.1:${site.port}`);
          pages.push(page);
        }
        application = resources.use(await ComparedApplication.start());
        return application;
      },
      adaptListener(listener) {
        const { typed_per_filter_config } = getConnectionConfig(listener).route_config as Resource;
        Object.assign(typed_per_filter_config[CORS_FILTER], {
          allow_origin_string_match: pages.map((page) => ({ exact: new URL(page.url()).origin })),
          allow_credentials: true,
        });
      },
    });

    /** Makes one call from the first page. Then fetches a cacheable response twice from that page, and once from the other. */
    async function browse(origin: string, recipe: Recipe) {
      const [app, admin] = pages as [Page, Page];
      const url = `${origin}${getLimitedPath(recipe)}?${encodeURIComponent(recipe.title)}`;
      const { headers } = recipe.sample;
      const seen = [await app.evaluate(fetchInPage, { url, headers })];
      const cacheable = { url: `${url}&cached`, headers: { ...headers, 'x-reply': 'cacheable' } };
      const missesBefore = application.cacheMisses;
      for (const page of [app, app, admin]) seen.push(await page.evaluate(fetchInPage, cacheable));
      return { seen, cacheMisses: application.cacheMisses - missesBefore };
    }

    test.for(RECIPES)('$title', async (recipe) => {
      const direct = await browse(`http://127.0.0.1:${application.port}`, recipe);
      expect(direct.seen[0]).toMatchObject({
        count: '42',
        body: expect.stringContaining('"hasCookies":true'),
      });
      expect(direct.cacheMisses).toBe(2);
      expect(await browse(gateway.getUrl(recipe), recipe)).toEqual(direct);
    });
  }),
);
