/**
 * Appends each everyday limit and the combined API to the shipped configuration of Envoy, Istio and Envoy Gateway.
 *
 * The gateways' recordings have the combined API. Their generators pass a list through unchanged, so the other recipes
 * replace that list in the recording.
 */

import { once } from 'node:events';
import { mkdtempDisposableSync, readFileSync } from 'node:fs';
import { connect } from 'node:http2';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, beforeEach, describe, expect, test } from 'vitest';
import { parse } from 'yaml';
import { CLEAN, check } from '../../check/envoy/support.ts';
import { buildBearer } from '../../support/clients/jwt.ts';
import {
  appendItems,
  appendLimits,
  editLists,
  readListBlock,
} from '../../support/docs/combine-recipes.ts';
import { type Example, findRecipe, listEverydayLimits } from '../../support/docs/limits-page.ts';
import { collapseSpaces, runShell } from '../../support/docs/page-shell.ts';
import { describeWithEnvoy } from '../../support/programs.ts';
import { startApplication } from '../../support/servers/application.ts';
import { Envoy } from '../../support/servers/envoy.ts';
import { createTestBootstrap, readBootstrap } from '../../support/servers/envoy-bootstrap.ts';
import { getConnectionConfig } from '../../support/servers/envoy-listeners.ts';
import { startService } from '../../support/service.ts';
import { ensureTimeInWindow } from '../../support/window.ts';
import { toBootstrap } from './replay.ts';
import { buildUserBearer, SampleClient } from './sample-client.ts';
import {
  findGuideBlock,
  type Resource,
  readProjectFile,
  readRecording,
  readShippedLimits,
  readShippedPatches,
  SCENARIOS,
} from './scenarios.ts';

const GATEWAYS = ['istio', 'envoy-gateway'] as const;
const PLATFORMS = ['envoy', ...GATEWAYS] as const;
type Platform = (typeof PLATFORMS)[number];

interface Sum extends Pick<Example, 'title' | 'outcomes'> {
  readonly recipes: readonly Example[];
}

const toSum = (recipe: Example): Sum => ({ ...recipe, recipes: [recipe] });
const COMBINED = toSum(findRecipe('Combine recipes'));
const [RELEASED_ITEMS = '', RELEASED_LIMITS = ''] = readProjectFile(
  'test/integration/envoy/adapted-recipes/combined-0.14.0.yaml',
).split('---\n');
const SUMS: readonly Sum[] = [
  ...listEverydayLimits().map(toSum),
  COMBINED,
  toSum({
    title: 'The combined API of 0.14.0',
    envoy: RELEASED_ITEMS,
    limits: RELEASED_LIMITS,
    outcomes: COMBINED.outcomes,
  }),
  {
    title: 'A route, and then a crawler',
    recipes: ['Limit per route', 'Throttle a crawler by its User-Agent'].map(findRecipe),
    outcomes: Object.entries({
      '/checkout, user-agent: GPTBot': '10 allowed, then rejected',
      '/checkout': '10 allowed, then rejected',
      '/cart, x-user-id: ann': '100 allowed, then rejected',
    }).map(([request, result]) => ({ time: '', request, result })),
  },
];

/** The samples whose result changes, because the shipped limit of 100 per user still applies. */
const WITH_USER_LIMIT: Readonly<Record<string, string>> = {
  'x-tenant-id: bits, x-user-id: ann': 'rejected',
  'GET /, x-user-id: ann': '80 allowed, then rejected',
};

/** The sizes of the shipped limits. envoy/limits/basic.yaml has smaller ones for its demo, so it gets the gateways'. */
const USUAL = { user: 100, route: 5000, tenant: 5000 };
/** These are below every recipe's limits, so that a few requests show whether the shipped limits apply. */
const SMALL = { ...USUAL, user: 3, route: 9 };

/** What the access log says about a rejected request of the guide's command. */
const LOGGED = {
  istio: [/^429 RL user=cy limit=-$/],
  'envoy-gateway': [
    '"response_code":429',
    '"response_flags":"RL"',
    '"user":"cy"',
    '"limit":',
    '"start_time":"2',
    '"downstream_remote_address":"127.0.0.1',
  ],
};

function findLists(config: Resource): Resource[][] {
  const lists: Resource[][] = [];
  editLists(config, (items) => {
    lists.push(items);
    return items;
  });
  return lists;
}

function buildItems(platform: Platform, { recipes }: Sum): Resource[] {
  const [shipped = []] = findLists(
    platform === 'envoy' ? readBootstrap('basic.yaml') : readShippedPatches(platform),
  );
  return recipes.reduce((own, { envoy }) => appendItems(own, parse(envoy).rate_limits), shipped);
}

function buildLimits(platform: Platform, { recipes }: Sum, sizes: Resource = USUAL): Resource {
  const shipped =
    platform === 'envoy'
      ? parse(readProjectFile('envoy/limits/basic.yaml'))
      : readShippedLimits(platform);
  for (const rule of shipped.descriptors) rule.rate_limit.requests_per_unit = sizes[rule.key];
  return recipes.map(({ limits }) => parse(limits)).reduce(appendLimits, shipped);
}

/** Returns a proxy with one plaintext listener, several unnamed routes, and the route that turns limiting off. */
function buildProxy(platform: Platform, weir: number, application: number): Resource {
  if (platform !== 'envoy') {
    const bootstrap = toBootstrap(readRecording(`${platform}-list`), weir, application);
    const { static_resources: resources } = bootstrap;
    resources.listeners = resources.listeners.filter(({ name }: Resource) => name === '80');
    return bootstrap;
  }
  const bootstrap: Resource = createTestBootstrap('basic.yaml', {
    weir: [weir],
    application: [application],
  });
  const manager: Resource = getConnectionConfig(bootstrap.static_resources.listeners[0]);
  const [host] = manager.route_config.virtual_hosts;
  host.routes.unshift(
    ...parse(findRecipe('Turn limiting off for one route').envoy).routes,
    ...['/cart', '/checkout'].map((prefix) => ({ ...host.routes[0], match: { prefix } })),
  );
  manager.xff_num_trusted_hops = 1;
  return bootstrap;
}

test("envoy-gateway: the guide's list has the shipped items", () => {
  const gateway = 'envoy-gateway';
  expect(findLists(readListBlock(gateway))[0]).toEqual(findLists(readShippedPatches(gateway))[0]);
});

test.each(GATEWAYS)('%s passes the list through unchanged', (gateway) => {
  const lists = findLists(readRecording(`${gateway}-list`));
  expect(lists.length).toBeGreaterThan(1);
  for (const list of lists) expect(list).toEqual(buildItems(gateway, COMBINED));
});

describe.each(PLATFORMS)('the strict check on %s', (platform) => {
  const configs =
    platform === 'envoy'
      ? [buildProxy(platform, 1, 1)]
      : [SCENARIOS[`${platform}-list`]().files.at(-1), readRecording(`${platform}-list`)];

  test.each(SUMS)('$title', async (sum) => {
    const [items, limits] = [buildItems(platform, sum), buildLimits(platform, sum)];
    for (const config of configs) {
      const text = JSON.stringify(editLists(config, () => items));
      expect(await check(limits, text)).toMatchObject(CLEAN);
    }
  });
});

const toDomain = (sum: Sum, sizes = USUAL): string => `sum-${SUMS.indexOf(sum)}-${sizes.user}`;

/** Gives each sum a listener and a domain for each size of the shipped limits. */
async function startProxy(
  envoyPath: string,
  platform: Platform,
  logPath: string,
  resources: AsyncDisposableStack,
): Promise<Envoy> {
  const sites = SUMS.flatMap((sum) =>
    [USUAL, SMALL].map((sizes) => ({ sum, sizes, domain: toDomain(sum, sizes) })),
  );
  // A second or a minute could end during a test.
  const files = sites.map(({ sum, sizes, domain }) => [
    `${domain}.yaml`,
    JSON.stringify({ ...buildLimits(platform, sum, sizes), domain })
      .replaceAll('"minute"', '"day"')
      .replaceAll('"second"', '"week"'),
  ]);
  const weir = resources.use(await startService({ files: Object.fromEntries(files) }));
  const bootstrap = buildProxy(platform, weir.ports.grpc, (await startApplication(resources)).port);
  const template = JSON.stringify(bootstrap.static_resources.listeners[0]);
  bootstrap.static_resources.listeners = sites.map(({ sum, domain }) => {
    const text = template
      .replaceAll(/"domain":"[\w-]+"/g, `"domain":"${domain}"`)
      .replaceAll('/dev/stdout', logPath);
    return { ...editLists(JSON.parse(text), () => buildItems(platform, sum)), name: domain };
  });
  return resources.use(await Envoy.start(envoyPath, bootstrap));
}

for (const platform of PLATFORMS) {
  describeWithEnvoy(`one list on ${platform}`, (envoyPath) => {
    const resources = new AsyncDisposableStack();
    let envoy: Envoy;
    let logPath: string;
    beforeAll(async () => {
      logPath = join(resources.use(mkdtempDisposableSync(join(tmpdir(), 'weir-'))).path, 'log');
      envoy = await startProxy(envoyPath, platform, logPath, resources);
    });
    afterAll(() => resources.disposeAsync());
    beforeEach(() => ensureTimeInWindow(3600, 30));

    const findUrl = (sum: Sum, sizes = USUAL) => envoy.urls.get(toDomain(sum, sizes)) as string;
    const options = { usesTokens: platform !== 'envoy' };

    test.each(SUMS)('$title gives its results', async (sum) => {
      using client = new SampleClient(findUrl(sum), options);
      expect(sum.outcomes).not.toEqual([]);
      for (const { request, result } of sum.outcomes)
        expect.soft(await client.run(request), request).toBe(WITH_USER_LIMIT[request] ?? result);
    });

    test.each(SUMS)('$title keeps both shipped limits', async (sum) => {
      using client = new SampleClient(findUrl(sum, SMALL), options);
      expect(await client.run('/help, x-user-id: eve')).toBe('3 allowed, then rejected');
      const sample = `${sum.outcomes[0]?.request}, x-user-id: eve`;
      expect(await client.run(sample)).toBe('rejected');
      await client.run('/cart');
      expect(client.lastBody).toContain('9/week');
    });

    test.each([
      { title: 'Limit paths that match a pattern', path: '/users/7/orders' },
      { title: 'Make some requests cost more', path: '/search' },
    ])('$title: invalid UTF-8 does not escape the limit', async ({ title, path }) => {
      const url = findUrl(SUMS.find((sum) => sum.title === title) as Sum);
      using client = new SampleClient(url, options);
      // This leaves the user a few hits, so that only the full cost is rejected.
      await client.isRejected('/, x-user-id: di');
      await client.run(`${path}, x-user-id: di`);
      const session = resources.adopt(connect(url), (own) => own.destroy());
      const user = { 'x-user-id': 'di', authorization: buildUserBearer('di') };
      for (const spelling of [
        `${path}?\xff`,
        `${path}/\xff`,
        `${path.replace('7', '\xff')};\xff`,
      ]) {
        const stream = session.request({
          ':authority': 'shop.example',
          ':path': spelling,
          ...user,
        });
        const [headers] = await once(stream.resume(), 'response');
        expect.soft(headers[':status'], spelling).toBe(429);
      }
    });

    if (platform === 'envoy') return;
    const verifyWithToken = (bearer: string): Promise<string> =>
      runShell(
        [
          `TOKEN=${bearer.split(' ')[1]}`,
          `curl() { command curl --connect-to ::${new URL(findUrl(COMBINED)).host} "$@"; }`,
          findGuideBlock(platform, '$TOKEN'),
        ].join('\n'),
      );

    test("the guide's command verifies a limit with a token, and the access log shows it", async () => {
      expect(collapseSpaces(await verifyWithToken(buildUserBearer('cy')))).toBe(
        collapseSpaces(findGuideBlock(platform, '101 429')),
      );
      const readLines = () => readFileSync(logPath, 'utf8').split('\n');
      const findRejection = () =>
        readLines().find((line) => /\bRL\b/.test(line) && /[="]cy\b/.test(line));
      for (const field of LOGGED[platform]) await expect.poll(findRejection).toMatch(field);
    });

    test("the guide's command shows the anonymous limit if the claim sets no header", async () => {
      const output = await verifyWithToken(buildBearer({ iss: 'https://login.shop.example' }));
      expect(collapseSpaces(output)).toBe('20 200 181 429');
    });
  });
}
