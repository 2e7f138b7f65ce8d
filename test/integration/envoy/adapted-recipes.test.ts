/** Follows the sentences that tell the reader to copy, combine or move parts of recipes. */
import { once } from 'node:events';
import { type IncomingMessage, request } from 'node:http';
import { json, text } from 'node:stream/consumers';
import { afterAll, beforeAll, beforeEach, expect, test } from 'vitest';
import { analyze, CLEAN } from '../../check/envoy/support.ts';
import { readCodeBlock } from '../../support/docs/code-blocks.ts';
import { describeWithEnvoy } from '../../support/programs.ts';
import { useRecipes } from '../../support/servers/adapt-bootstrap.ts';
import { startApplication } from '../../support/servers/application.ts';
import type { Envoy } from '../../support/servers/envoy.ts';
import { type Bootstrap, readBootstrap } from '../../support/servers/envoy-bootstrap.ts';
import { getConnectionConfig } from '../../support/servers/envoy-listeners.ts';
import { GENERATION_PATH } from '../../support/servers/upstream.ts';
import { ensureTimeInWindow } from '../../support/window.ts';
import { readProjectFile } from '../gateways/scenarios.ts';
import { ADAPTATIONS, type Adaptation, type Step } from './adapted-recipes/adaptations.ts';
import { buildRecipeFiles, CALLS, startEnvoyFixture, waitForReport } from './fixture.ts';

const PAGES = [
  'guides/everyday-limits',
  'guides/recipes',
  'guides/ip-addresses',
  'guides/llm-tokens',
  'getting-started/starter',
  'getting-started/envoy',
];
/** An imperative at the start of a sentence or clause. */
const INSTRUCTION =
  /(?<=[.,:|-] |\b(?:and|so|also|then) )(?:copy|combine|merge|move|repeat|carry over) /gi;

const TESTED_ELSEWHERE = {
  'test/shipped/recipes.test.ts': ['copy the Envoy configuration'],
  'test/integration/envoy/recipes-page.test.ts': ['combine several'],
  'test/integration/envoy/starter.test.ts': ['Copy three files', 'move proposed.yaml'],
  // It tests the route's timeouts in Envoy, without a gateway's control plane.
  'test/integration/clients/llm-sdks.test.ts': ["carry over the recipe's timeout"],
  // The result is envoy/basic.yaml.
  'test/docs/getting-started.system.test.ts': ['copy the health checks', 'copy use_remote_address'],
  'test/integration/gateways/one-list.test.ts': ['merge the rules'],
};

/** Returns a page on one line, without code blocks, headings, link targets and formatting. */
function readProse(page: string): string {
  return readProjectFile(`docs/${page}.md`)
    .replaceAll(/```[^]*?```|^#.*/gm, '.')
    .replaceAll(/[`*[]|\]\(.*?\)/g, '')
    .replaceAll(/\s+/g, ' ');
}

test('a test follows every instruction to copy, combine or move, and quotes it correctly', () => {
  const prose = PAGES.map(readProse).join(' ');
  const notes = readProse('reference/recipe-notes') + readProse('reference/llm-filter');
  const quotes = [
    ...ADAPTATIONS.flatMap(({ follows }) => follows),
    ...Object.values(TESTED_ELSEWHERE).flat(),
  ];
  const untested = [...prose.matchAll(INSTRUCTION)]
    .filter(({ index }) => !quotes.some((quote) => prose.startsWith(quote, index)))
    .map(({ index }) => prose.slice(index, prose.indexOf('. ', index)));
  expect.soft(untested).toEqual([]);
  expect(quotes.filter((quote) => !(prose + notes).includes(quote))).toEqual([]);
});

interface Setup extends Pick<Adaptation, 'envoy' | 'limits' | 'adaptListener'> {
  readonly domain: string;
}

/** Puts the customer guide's items in the list. Beside 60 per minute, the plan allows `monthly` requests. */
function buildPlans(monthly: number): Setup {
  const page = 'guides/customer-limits.md';
  const limits = readCodeBlock(page, 'plans:').replace(': 1000,', `: ${monthly},`);
  return { domain: `plans-${monthly}`, envoy: readCodeBlock(page, 'rate_limits:'), limits };
}

const ADAPTED = ADAPTATIONS.map((adaptation, index) => ({
  ...adaptation,
  title: adaptation.follows[0],
  domain: `adapted-${index}`,
}));
const ONE_LEFT = buildPlans(61);
const NONE_LEFT = buildPlans(60);

function addListeners(bootstrap: Bootstrap, setups: readonly Setup[]): void {
  for (const [index, listener] of useRecipes(bootstrap, setups).entries()) {
    setups[index]?.adaptListener?.(listener);
    // The test acts as a front proxy that supplies the client address.
    getConnectionConfig(listener).xff_num_trusted_hops = 1;
  }
}

test.for(ADAPTED)('$title: passes weir check --envoy', (adaptation) => {
  const bootstrap = readBootstrap('basic.yaml');
  addListeners(bootstrap, [{ ...adaptation, domain: 'shop' }]);
  expect(analyze(adaptation.limits, bootstrap)).toMatchObject(CLEAN);
});

describeWithEnvoy('adapted recipes', (envoyPath) => {
  const resources = new AsyncDisposableStack();
  let envoy: Envoy;
  beforeAll(async () => {
    const setups = [...ADAPTED, ONE_LEFT, NONE_LEFT];
    const fixture = await startEnvoyFixture({
      envoyPath,
      upstreams: { application: await startApplication(resources) },
      // A minute could end during a test.
      files: buildRecipeFiles(
        setups.map(({ domain, limits }) => ({
          domain,
          limits: limits.replaceAll('unit: minute', 'unit: day'),
        })),
      ),
      adapt: (bootstrap) => addListeners(bootstrap, setups),
    });
    ({ envoy } = resources.use(fixture));
  });
  afterAll(() => resources.disposeAsync());
  beforeEach(() => ensureTimeInWindow(86_400, 60));

  /** Unlike `fetch`, this can set the host. */
  async function send(
    { domain }: Setup,
    { path = '/', headers, isHeld }: Step,
  ): Promise<IncomingMessage> {
    const isPrompt = path === GENERATION_PATH;
    const sent = request(`${envoy.urls.get(domain)}${path}`, {
      method: isPrompt ? 'POST' : 'GET',
      headers: { ...headers, ...(isHeld && { 'x-seconds': '600' }) },
    });
    return (await once(sent.end(isPrompt ? '{}' : undefined), 'response'))[0];
  }

  async function release(held: readonly IncomingMessage[]): Promise<void> {
    const callsBefore = await envoy.stat(CALLS);
    for (const response of held) response.destroy();
    await envoy.waitForStat(CALLS, (now) => now === callsBefore + held.length);
    await envoy.waitForStat('cluster.weir.upstream_rq_active', (now) => now === 0);
  }

  async function runStep(setup: Setup, step: Step): Promise<void> {
    const { allowed, status = 200, isReported, isHeld, hasRoomLeft } = step;
    const name = JSON.stringify(step);
    const held: IncomingMessage[] = [];
    for (let sent = 0; sent < allowed; sent++) {
      const callsBefore = isReported ? await envoy.stat(CALLS) : 0;
      const response = await send(setup, step);
      expect(response.statusCode, `request ${sent + 1} of ${name}`).toBe(status);
      if (isHeld) held.push(response);
      else await text(response);
      if (isReported) await waitForReport(envoy, callsBefore);
    }
    if (!hasRoomLeft) expect((await send(setup, step)).resume().statusCode, name).toBe(429);
    if (isHeld) await release(held);
  }

  test.for(ADAPTED)('$title', async (adaptation) => {
    for (const step of adaptation.steps) await runStep(adaptation, step);
  });

  const BURST = { headers: { 'x-customer': 'acme' }, allowed: 60 };

  test("a plan's per-minute limit says when to retry, and retries leave the month's last request", async () => {
    await runStep(ONE_LEFT, BURST);
    const retry = await send(ONE_LEFT, BURST);
    expect(await json(retry)).toMatchObject({
      'violated-policies': ['burst'],
      retry_after: Number(retry.headers['retry-after']),
    });
  });

  test("a plan's monthly limit puts no client to sleep, even if the minute is used up too", async () => {
    await runStep(NONE_LEFT, BURST);
    const retry = await send(NONE_LEFT, BURST);
    expect(retry.headers['retry-after']).toBeUndefined();
    expect(await text(retry)).toContain('60/month is used up until');
  });
});
