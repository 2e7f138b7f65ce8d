/** Runs the Envoy configuration and the limits of each recipe in docs/guides/recipes.md, ip-addresses.md and llm-tokens.md. */
import { once } from 'node:events';
import { Agent, type IncomingMessage, request as send } from 'node:http';
import { expect, test } from 'vitest';
import { until } from '../../support/child.ts';
import { buildBearer } from '../../support/clients/jwt.ts';
import { type Example, listRecipes, runRecipe } from '../../support/docs/limits-page.ts';
import { describeWithEnvoy } from '../../support/programs.ts';
import { startApplication } from '../../support/servers/application.ts';
import type { Bootstrap } from '../../support/servers/envoy-bootstrap.ts';
import {
  applyRecipe,
  cloneListener,
  getConnectionConfig,
  type Listener,
} from '../../support/servers/envoy-listeners.ts';
import { GENERATION_PATH } from '../../support/servers/upstream.ts';
import { ensureTimeInWindow } from '../../support/window.ts';
import { type EnvoyFixture, startEnvoyFixture } from './fixture.ts';

/** Longer than one recipe's requests take. */
const ROOM_SECONDS = 60;
/** Longer than a test runs. */
const LONG_SECONDS = '600';
const CALLS = 'cluster.weir.upstream_rq_total';
const IN_FLIGHT = 'cluster.weir.upstream_rq_active';
const CLIENT_CONNECTIONS = 'http.http.downstream_cx_active';

interface Recipe extends Example {
  /** A separate domain gives each recipe its own counters and listener. */
  readonly domain: string;
}

const RECIPES: readonly Recipe[] = listRecipes().map((recipe, index) => ({
  ...recipe,
  domain: `recipe-${index}`,
}));

function createListener(template: Listener, { domain, envoy }: Recipe): Listener {
  const listener = cloneListener(domain, template);
  // The test cannot set Envoy's clock, so it sends the time in a header.
  applyRecipe(listener, envoy.replaceAll('request.time', "timestamp(request.headers['x-time'])"));
  // The test acts as a front proxy that supplies the client address.
  getConnectionConfig(listener).xff_num_trusted_hops = 1;
  return listener;
}

function adapt({ static_resources }: Bootstrap): void {
  const template = static_resources.listeners[0] as Listener;
  static_resources.listeners = RECIPES.map((recipe) => createListener(template, recipe));
}

/** Sends a request written as on the page: `/login from 192.0.2.7, x-answer: 401`. `sub` goes into a token, and `model` into the body. */
class Client {
  readonly #url: string;
  readonly #target: { readonly method: string; readonly path: string };
  readonly #headers: Record<string, string>;
  readonly #body: string | undefined;
  readonly #agent = new Agent({ keepAlive: true });

  constructor(url: string, text: string, isGeneration: boolean) {
    const [, path = '/', address, headers = ''] =
      /^(\/\S*?)?(?: from (\S+?))?(?:,? ?(\S+: .*))?$/.exec(text) ?? [];
    this.#url = url;
    this.#target = isGeneration
      ? { method: 'POST', path: GENERATION_PATH }
      : { method: 'GET', path };
    const fields = headers.split(', ').flatMap((field) => {
      const [name = '', value] = field.split(': ');
      return value === undefined ? [] : [[name, value]];
    });
    if (address !== undefined) fields.push(['x-forwarded-for', address]);
    const { sub, model, ...others } = Object.fromEntries(fields);
    this.#headers = others;
    if (sub) others.authorization = buildBearer({ iss: 'https://login.shop.example', sub });
    if (model) others['content-type'] = 'application/json';
    this.#body = model && JSON.stringify({ model: model.replace("''", '') });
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
    return answer.statusCode as number;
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

async function runExample(
  recipe: Recipe,
  request: string,
  result: string,
  { envoy }: EnvoyFixture,
) {
  // The previous example's requests can still call Weir until Envoy has closed their connections.
  await envoy.waitForStat(CLIENT_CONNECTIONS, (now) => now === 0);
  await envoy.waitForStat(IN_FLIGHT, (now) => now === 0);
  using client = new Client(
    envoy.urls.get(recipe.domain) as string,
    request,
    recipe.envoy.includes('token.usage'),
  );
  if (result.includes('at once')) return await measureConcurrency(client);
  if (result === 'not found') return (await client.status()) === 404 ? result : 'found';
  const isSuccessfulLogin = /^\/login .*x-answer: 200/.test(request);
  const isPaid = recipe.envoy.includes('response.code >= 500')
    ? request.includes('x-answer: 5')
    : recipe.envoy.includes('apply_on_stream_done') &&
      result.endsWith('then rejected') &&
      !isSuccessfulLogin;
  return await runRecipe(recipe, result, async () => {
    const callsBefore = isPaid ? await envoy.stat(CALLS) : 0;
    const status = await client.status();
    // Envoy reports the cost or refund after the response.
    if (isPaid && status !== 429) {
      await envoy.waitForStat(CALLS, (now) => now === callsBefore + 2);
      await envoy.waitForStat(IN_FLIGHT, (now) => now === 0);
    }
    return status === 429;
  });
}

describeWithEnvoy('recipes of the page', (envoyPath) => {
  test('each recipe produces its documented results', { timeout: 600_000 }, async () => {
    expect(RECIPES.length).toBeGreaterThan(12);
    const application = await startApplication();
    await using fixture = await startEnvoyFixture({
      envoyPath,
      bootstrap: 'basic.yaml',
      upstreams: { application },
      files: Object.fromEntries(
        RECIPES.map(({ domain, limits }) => [
          `${domain}.yaml`,
          // On a busy machine, a recipe's hundreds of requests can outlast the rest of a minute.
          limits
            .replace('domain: shop', `domain: ${domain}`)
            .replaceAll('unit: minute', 'unit: day'),
        ]),
      ),
      adapt,
    });
    for (const recipe of RECIPES) {
      expect(recipe.outcomes.length, recipe.title).toBeGreaterThan(0);
      // Every window of the recipes ends on the hour.
      await ensureTimeInWindow(3600, ROOM_SECONDS);
      for (const { time, request, result } of recipe.outcomes) {
        const timed = time === '' ? request : `${request}, x-time: 2026-01-01T${time}Z`;
        const actual = await runExample(recipe, timed, result, fixture);
        expect(actual, `${recipe.title}: ${request}`).toBe(result);
      }
    }
    const shadowDomain = RECIPES.find(({ title }) => title.includes('shadow mode'))
      ?.domain as string;
    const labels = `{domain="${shadowDomain}",key1="user",key2="trial"}`;
    const readShadowRejections = () =>
      fixture.service.metric(`ratelimit_service_rate_limit_shadow_mode${labels}`);
    expect(await until(readShadowRejections, (count) => count > 0)).toBe(80);
  });
});
