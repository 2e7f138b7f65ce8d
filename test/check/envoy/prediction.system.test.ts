/** Compares the check's predictions with the calls that a real Envoy makes. `ENVOY_ROUTES` sets the number of routes. */
import { once } from 'node:events';
import { Agent, get, type IncomingMessage } from 'node:http';
import { promisify } from 'node:util';
import { fromBinary } from '@bufbuild/protobuf';
import { Server, ServerCredentials, type sendUnaryData } from '@grpc/grpc-js';
import { expect, onTestFinished, test } from 'vitest';
import type { RouteReport } from '../../../src/check/envoy/check-envoy.ts';
import {
  type RateLimitRequest,
  RateLimitRequestSchema,
} from '../../../src/gen/envoy/service/ratelimit/v3/rls_pb.ts';
import { createDice } from '../../support/dice.ts';
import { describeWithEnvoy } from '../../support/programs.ts';
import { SEED } from '../../support/seeded.ts';
import { startApplication } from '../../support/servers/application.ts';
import { Envoy } from '../../support/servers/envoy.ts';
import { MISTAKES } from './mistakes.ts';
import {
  findDisagreements,
  generateProxy,
  LAST_HOST,
  type Observation,
  REQUESTS,
} from './overlapping-routes.ts';
import {
  buildBootstrap,
  buildFilter,
  buildListener,
  check,
  FILTER,
  header,
  item,
  perRoute,
  rule,
  type Setup,
  shop,
  typed,
} from './support.ts';

const ROUTES = Number(process.env['ENVOY_ROUTES'] ?? 250);
const ROUTES_PER_LISTENER = 5;
const NAMES = [FILTER, 'second'];
const dice = createDice(SEED);
const pick = <T>(...choices: T[]): T => choices[dice(choices.length)] as T;
const oneIn = <T>(odds: number, build: () => T): T | undefined =>
  dice(odds) === 0 ? build() : undefined;
const repeat = <T>(length: number, build: (index: number) => T): T[] =>
  Array.from({ length }, (_, index) => build(index));

/** The test's request satisfies every action, except for the optional one. */
function generateAction(): object {
  const descriptor_key = `k${dice(1000)}`;
  const constant = {
    descriptor_key: pick(descriptor_key, undefined),
    descriptor_value: pick('a', 'b', '%REQ(x-user)%'),
  };
  return pick<object>(
    { generic_key: constant },
    { genericKey: { descriptorValue: descriptor_key } },
    header('user', { descriptor_key }),
    header('absent', { skip_if_absent: true }),
    { query_parameters: { query_parameter_name: 'q', descriptor_key } },
    { header_value_match: { ...constant, headers: [{ name: 'x-user', present_match: true }] } },
    {
      query_parameter_value_match: {
        ...constant,
        query_parameters: [{ name: 'q', present_match: true }],
      },
    },
    {
      remote_address_match: {
        ...constant,
        address_matcher: { ranges: [{ address_prefix: '127.0.0.0', prefix_len: 8 }] },
      },
    },
    {
      [pick('remote_address', 'masked_remote_address', 'source_cluster', 'destination_cluster')]:
        {},
    },
    {
      metadata: {
        descriptor_key,
        default_value: 'x',
        skip_if_absent: true,
        metadata_key: { key: 'a', path: [{ key: 'b' }] },
      },
    },
    {
      extension: {
        name: 'cel',
        typed_config: typed('extensions.rate_limit_descriptors.expr.v3.Descriptor', {
          descriptor_key,
          text: 'request.url_path',
        }),
      },
    },
    {
      extension: {
        name: descriptor_key,
        typed_config: typed('type.matcher.v3.HttpRequestHeaderMatchInput', {
          header_name: 'x-user',
        }),
      },
    },
  );
}

const generateList = (): object[] =>
  repeat(1 + dice(2), () => item(...repeat(1 + dice(3), generateAction)));
const generatePlainList = (): object[] =>
  generateList().map((own) => ({ ...own, stage: oneIn(5, () => 1) }));

function generateOverride(): object {
  const config = perRoute({
    domain: oneIn(3, () => `d${dice(1000)}`),
    vh_rate_limits: pick(undefined, 'INCLUDE', 'IGNORE'),
    rate_limits: oneIn(2, generateList),
  });
  return (
    oneIn(3, () =>
      typed(
        'config.route.v3.FilterConfig',
        pick<object>({ config }, { disabled: true }, { config: {} }),
      ),
    ) ?? config
  );
}

const generateOverrides = (): object => ({
  typed_per_filter_config: Object.fromEntries(
    NAMES.map((name) => [name, oneIn(3, generateOverride)]),
  ),
});

function generateRoute(index: number): object {
  const weighted = oneIn(4, () => ({
    weighted_clusters: { clusters: [{ name: 'application', weight: 1, ...generateOverrides() }] },
  }));
  return {
    match: { prefix: `/${index}` },
    route: {
      ...(weighted ?? { cluster: 'application' }),
      rate_limits: oneIn(2, generatePlainList),
      include_vh_rate_limits: oneIn(5, () => pick(true, false)),
    },
    ...generateOverrides(),
    ...oneIn(12, () => ({
      route: undefined,
      ...pick<object>({ direct_response: { status: 200 } }, { redirect: { path_redirect: '/' } }),
    })),
  };
}

function generateSetup(): Setup {
  return {
    filters: NAMES.slice(0, 1 + dice(2)).map((name) => ({
      ...buildFilter(
        { domain: name, stage: oneIn(5, () => 1), rate_limits: oneIn(4, generateList) },
        name,
      ),
      disabled: dice(6) === 0,
    })),
    routeConfig: generateOverrides(),
    host: {
      ...generateOverrides(),
      rate_limits: pick(undefined, generatePlainList(), generatePlainList()),
    },
    routes: repeat(ROUTES_PER_LISTENER, generateRoute),
  };
}

/** Starts a rate limit service that allows everything, and records each descriptor as `domain key=value,key=value`. */
async function startRecorder(): Promise<{ port: number; received: string[] }> {
  const received: string[] = [];
  const server = new Server();
  const record = (
    { request }: { request: RateLimitRequest },
    respond: sendUnaryData<object>,
  ): void => {
    for (const { entries } of request.descriptors)
      received.push(
        `${request.domain} ${entries.map(({ key, value }) => `${key}=${value}`).join()}`,
      );
    respond(null, {});
  };
  server.register(
    '/envoy.service.ratelimit.v3.RateLimitService/ShouldRateLimit',
    record,
    () => Buffer.from([8, 1]),
    (bytes) => fromBinary(RateLimitRequestSchema, bytes),
    'unary',
  );
  onTestFinished(() => server.forceShutdown());
  return {
    received,
    port: await promisify(server.bindAsync.bind(server))(
      '127.0.0.1:0',
      ServerCredentials.createInsecure(),
    ),
  };
}

function toPatterns({ descriptors }: RouteReport): unknown[] {
  return descriptors.map(({ domain, descriptor }) => {
    const entries = descriptor
      .split(',')
      .filter((entry) => entry !== '[absent=*]')
      .join();
    return expect.stringMatching(
      `^${domain} ${entries.replaceAll(/[()[\]]/g, '\\$&').replaceAll('*', '[^,]*')}$`,
    );
  });
}

const fetchDump = async ({ admin }: Envoy): Promise<string> =>
  (await fetch(`${admin}/config_dump`)).text();

/** On one connection, Envoy makes a request's last call before it reads the next request, so a final request ends the wait. */
async function sendRequests(url: string): Promise<Observation[]> {
  const agent = new Agent({ keepAlive: true, maxSockets: 1 });
  const send = async (path: string, headers: Record<string, string>): Promise<string> => {
    const [response] = (await once(get(url + path, { agent, headers }), 'response')) as [
      IncomingMessage,
    ];
    await once(response.resume(), 'end');
    return String(response.headers['x-route']);
  };
  const observations = [];
  for (const request of REQUESTS)
    observations.push({ request, route: await send(request.path, request.headers) });
  await send('/', { host: LAST_HOST });
  agent.destroy();
  return observations;
}

describeWithEnvoy('weir check --envoy', (envoyPath) => {
  test('predicts the descriptors of generated routes, from the bootstrap and from the dump', async () => {
    const { port, received } = await startRecorder();
    const bootstrap = buildBootstrap({}, port);
    const setups = repeat(ROUTES / ROUTES_PER_LISTENER, generateSetup);
    bootstrap.static_resources.listeners = setups.map((setup, index) =>
      buildListener(setup, String(index)),
    );
    await using envoy = await Envoy.start(envoyPath, bootstrap);
    const { routes } = await check(shop(rule('user')), JSON.stringify(bootstrap));
    const dumped = await check(shop(rule('user')), await fetchDump(envoy));
    expect(routes).toHaveLength(ROUTES);
    expect(dumped.routes.map(({ descriptors }) => descriptors)).toEqual(
      routes.map(({ descriptors }) => descriptors),
    );
    expect(routes.filter(({ descriptors }) => descriptors.length > 0).length).toBeGreaterThan(
      ROUTES / 3,
    );
    for (const [index, route] of routes.entries()) {
      const path = index % ROUTES_PER_LISTENER;
      const response = await fetch(`${envoy.urls.get(route.listener)}/${path}?q=1`, {
        headers: { 'x-user': 'ann' },
        redirect: 'manual',
      });
      await response.text();
      const setup = setups[Number(route.listener)];
      expect(
        received.splice(0),
        JSON.stringify({ ...setup, routes: setup?.routes?.[path] }),
      ).toEqual(toPatterns(route));
    }
  });

  test('each request that a row calls limited is limited, on routes that overlap', async () => {
    const { port, received } = await startRecorder();
    const application = await startApplication();
    const proxies = repeat(ROUTES / ROUTES_PER_LISTENER, () =>
      generateProxy(pick, ROUTES_PER_LISTENER),
    );
    const bootstrap = buildBootstrap({}, port, application.port);
    bootstrap.static_resources.listeners = proxies.map(({ setup }, index) =>
      buildListener(setup, String(index)),
    );
    await using envoy = await Envoy.start(envoyPath, bootstrap);
    const disagreements = [];
    let confirmed = 0;
    for (const [index, proxy] of proxies.entries()) {
      const report = await check(proxy.limits, JSON.stringify(buildBootstrap(proxy.setup)));
      const observations = await sendRequests(envoy.urls.get(String(index)) as string);
      const result = findDisagreements(proxy, report, observations, new Set(received.splice(0)));
      confirmed += result.confirmed;
      disagreements.push(...result.disagreements.map((text) => `listener ${index}: ${text}`));
    }
    expect(disagreements).toEqual([]);
    expect(confirmed).toBeGreaterThan(ROUTES);
  });

  test.each(MISTAKES)('reports $name in a live dump', async ({ limits, broken, codes }) => {
    const { port, received } = await startRecorder();
    await using envoy = await Envoy.start(envoyPath, buildBootstrap(broken, port));
    const report = await check(limits, await fetchDump(envoy));
    expect(report.codes).toEqual(codes);
    await envoy.get('/', { 'x-user': 'ann', 'x-tenant': 'acme' });
    expect(received).toEqual(codes.includes('cluster') ? [] : report.routes.flatMap(toPatterns));
  });
});
