/** Runs the Envoy configuration and the limits of each recipe in docs/guides/everyday-limits.md, recipes.md, ip-addresses.md and llm-tokens.md. */
import { once } from 'node:events';
import { Agent, type IncomingMessage, request as send } from 'node:http';
import { expect, test } from 'vitest';
import { until } from '../../support/child.ts';
import { buildBearer } from '../../support/clients/jwt.ts';
import {
  type Example,
  listRecipes,
  parseSampleRequest,
  sendUntilRejected,
} from '../../support/docs/limits-page.ts';
import { isSupported } from '../../support/docs/minimum-versions.ts';
import { describeWithEnvoy } from '../../support/programs.ts';
import { useRecipes } from '../../support/servers/adapt-bootstrap.ts';
import { startApplication } from '../../support/servers/application.ts';
import type { Bootstrap } from '../../support/servers/envoy-bootstrap.ts';
import { ADDRESS_FILTER, getConnectionConfig } from '../../support/servers/envoy-listeners.ts';
import {
  addAuthentication,
  addRewrites,
  IDENTITY_HEADERS,
} from '../../support/servers/envoy-surroundings.ts';
import { GENERATION_PATH } from '../../support/servers/upstream.ts';
import { ensureTimeInWindow } from '../../support/window.ts';
import {
  buildRecipeFiles,
  CALLS,
  type EnvoyFixture,
  startEnvoyFixture,
  waitForReport,
} from './fixture.ts';

/** Longer than one recipe's requests take. */
const ROOM_SECONDS = 60;
/** Longer than a test runs. */
const LONG_SECONDS = '600';
const IN_FLIGHT = 'cluster.weir.upstream_rq_active';
const CLIENT_CONNECTIONS = 'http.http.downstream_cx_active';

interface Recipe extends Example {
  /** A separate domain gives each recipe its own counters and listener. */
  readonly domain: string;
  /** The recipe runs behind authentication, on routes that rewrite the path, the host and the identity headers. */
  readonly isSurrounded: boolean;
}

function adapt(bootstrap: Bootstrap, recipes: readonly Recipe[], isSurrounded: boolean): void {
  // The test cannot set Envoy's clock, so it sends the time in a header.
  const timed = recipes.map(({ domain, envoy }) => ({
    domain,
    envoy: envoy.replaceAll('request.time', "timestamp(request.headers['x-time'])"),
  }));
  for (const listener of useRecipes(bootstrap, timed)) {
    // The test acts as a front proxy that supplies the client address.
    getConnectionConfig(listener).xff_num_trusted_hops = 1;
    if (!isSurrounded) continue;
    addAuthentication(listener);
    addRewrites(listener);
  }
}

/** Moves the identity to a token, and forges its headers. A client of an address recipe has no valid token unless its login succeeds. */
function authenticate(headers: Record<string, string>, { envoy }: Recipe): void {
  const names = IDENTITY_HEADERS.filter((name) => name in headers);
  const isGuess = envoy.includes(ADDRESS_FILTER) && headers['x-answer'] !== '200';
  headers['authorization'] ??= isGuess
    ? 'Bearer wrong'
    : buildBearer(Object.fromEntries(names.map((name) => [name, headers[name]])));
  for (const name of names) headers[name] = 'forged';
}

/**
 * Sends a request written as on the page: `/login from 192.0.2.7, x-answer: 401`. `sub` goes into a token, and
 * `tool` into the body. With `content-length`, the body is announced but never sent.
 */
class Client {
  readonly #url: string;
  readonly #target: { readonly method: string; readonly path: string };
  readonly #headers: Record<string, string>;
  readonly #body: string | undefined;
  readonly #agent = new Agent({ keepAlive: true });

  constructor(url: string, text: string, recipe: Recipe) {
    const { method, path, address, fields } = parseSampleRequest(text);
    this.#url = url;
    if (address !== undefined) fields['x-forwarded-for'] = address;
    const { sub, tool, ...others } = fields;
    const hasBody = tool || others['content-length'];
    this.#headers = others;
    this.#target = recipe.envoy.includes('token.usage')
      ? { method: 'POST', path: GENERATION_PATH }
      : { method: method ?? (hasBody ? 'POST' : 'GET'), path: tool ? '/mcp' : path };
    if (sub)
      others['authorization'] = buildBearer({
        iss: 'https://login.shop.example',
        sub: sub.replace("''", ''),
      });
    if (recipe.isSurrounded) authenticate(others, recipe);
    this.#body = tool
      ? JSON.stringify({ jsonrpc: '2.0', id: 1, method: 'tools/call', params: { name: tool } })
      : undefined;
  }

  /** Returns the response with its body unread. */
  async request(more: Record<string, string> = {}): Promise<IncomingMessage> {
    const headers = { ...this.#headers, ...more };
    const sent = send(this.#url, { agent: this.#agent, ...this.#target, headers }).end(this.#body);
    const [answer] = (await once(sent, 'response')) as [IncomingMessage];
    return answer;
  }

  async status(): Promise<number> {
    const answer = await this.request();
    await once(answer.resume(), 'end');
    // The connection still owes the announced body, so it cannot carry another request.
    if ('content-length' in this.#headers) this.#agent.destroy();
    // The MCP recipe rejects with a tool error, whose status is 200.
    return 'x-envoy-ratelimited' in answer.headers && this.#body
      ? 429
      : (answer.statusCode as number);
  }

  [Symbol.dispose](): void {
    this.#agent.destroy();
  }
}

/** Counts how many long-running requests are allowed concurrently. */
async function measureConcurrency(client: Client): Promise<string> {
  for (let passed = 0; ; passed += 1) {
    const { statusCode } = await client.request({ 'x-seconds': LONG_SECONDS });
    if (statusCode === 429) return `${passed} allowed at once, then rejected`;
  }
}

/** Returns enough requests to exceed any limit of the recipe, even if a report arrives late. */
function countEnoughRequests({ limits }: Recipe): number {
  const sizes = limits.match(/(?<=(?:requests_per_unit|burst): )\d+/g) ?? [];
  return 2 * Math.max(10, ...sizes.map(Number));
}

async function runExample(
  recipe: Recipe,
  request: string,
  result: string,
  { envoy }: EnvoyFixture,
) {
  // The previous example's requests can still call Weir until Envoy has closed their connections.
  await envoy.waitForStat(CLIENT_CONNECTIONS, (now) => now === 0);
  await envoy.waitForStat(IN_FLIGHT, (now) => now === 0);
  using client = new Client(envoy.urls.get(recipe.domain) as string, request, recipe);
  if (result.includes('at once')) return await measureConcurrency(client);
  const isSuccessfulLogin = /^\/login .*x-answer: 200/.test(request);
  const isPaid = recipe.envoy.includes('response.code >= 500')
    ? request.includes('x-answer: 5')
    : recipe.envoy.includes('apply_on_stream_done') &&
      result.endsWith('then rejected') &&
      !isSuccessfulLogin;
  const isRejected = async (): Promise<boolean> => {
    const callsBefore = isPaid ? await envoy.stat(CALLS) : 0;
    const status = await client.status();
    // Otherwise, a request that never reached the rate limit filter would pass for an allowed one.
    if (!recipe.envoy.includes(ADDRESS_FILTER)) expect(status).not.toBe(401);
    if (isPaid && status !== 429) await waitForReport(envoy, callsBefore);
    return status === 429;
  };
  return await sendUntilRejected(isRejected, countEnoughRequests(recipe));
}

describeWithEnvoy('recipes of the page', (envoyPath) => {
  test.each([
    { setup: 'as written', isSurrounded: false },
    { setup: 'behind authentication and with rewrites', isSurrounded: true },
  ])(
    'each recipe produces its documented results $setup',
    { timeout: 600_000 },
    async ({ isSurrounded }) => {
      const recipes = listRecipes()
        .filter(isSupported)
        .map((recipe, index) => ({
          ...recipe,
          domain: `recipe-${index}`,
          isSurrounded,
        }));
      expect(recipes.length).toBeGreaterThan(12);
      const application = await startApplication();
      await using fixture = await startEnvoyFixture({
        envoyPath,
        upstreams: { application },
        // On a busy machine, a recipe's hundreds of requests can outlast the rest of a second or a minute.
        files: buildRecipeFiles(
          recipes.map(({ domain, limits }) => ({
            domain,
            limits: limits.replaceAll(/unit: (second|minute)/g, 'unit: day'),
          })),
        ),
        adapt: (bootstrap) => adapt(bootstrap, recipes, isSurrounded),
      });
      for (const recipe of recipes) {
        expect(recipe.outcomes.length, recipe.title).toBeGreaterThan(0);
        // Every window of the recipes ends on the hour.
        await ensureTimeInWindow(3600, ROOM_SECONDS);
        for (const { time, request, result } of recipe.outcomes) {
          const timed = time === '' ? request : `${request}, x-time: 2026-01-01T${time}Z`;
          // A second round finds any slots that the first did not release.
          for (let rounds = result.includes('at once') ? 2 : 1; rounds > 0; rounds--) {
            const actual = await runExample(recipe, timed, result, fixture);
            expect.soft(actual, `${recipe.title}: ${request}`).toBe(result);
          }
        }
      }
      const shadowDomain = recipes.find(({ title }) => title.includes('shadow mode'))
        ?.domain as string;
      const labels = `{domain="${shadowDomain}",key1="user",key2="trial"}`;
      const readShadowRejections = () =>
        fixture.service.metric(`ratelimit_service_rate_limit_shadow_mode${labels}`);
      // Each of the two users sent 80 requests beyond the trial.
      expect(await until(readShadowRejections, (count) => count >= 160)).toBe(160);
    },
  );
});
