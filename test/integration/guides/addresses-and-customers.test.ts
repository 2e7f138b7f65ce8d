/**
 * Runs the examples of docs/guides/ip-addresses.md, llm-tokens.md, customer-limits.md and usage.md that are not whole recipes,
 * with one Envoy and one Weir. Each example has its own listener and domain.
 */
import { once } from 'node:events';
import { createServer } from 'node:http2';
import { type AddressInfo, connect } from 'node:net';
import { fromJson, type JsonObject, toBinary } from '@bufbuild/protobuf';
import { BinaryWriter, WireType } from '@bufbuild/protobuf/wire';
import { StructSchema } from '@bufbuild/protobuf/wkt';
import { afterAll, beforeAll, beforeEach, expect, test } from 'vitest';
import { parse, stringify } from 'yaml';
import { analyze, CLEAN, protocolOptions } from '../../check/envoy/support.ts';
import { runAdminCli } from '../../support/admin-replica.ts';
import { readCodeBlock } from '../../support/docs/code-blocks.ts';
import { parseCommand } from '../../support/docs/commands.ts';
import { findRecipe } from '../../support/docs/limits-page.ts';
import { runShell } from '../../support/docs/page-shell.ts';
import { freePort } from '../../support/free-ports.ts';
import { describeWithEnvoy } from '../../support/programs.ts';
import { requireLoopback } from '../../support/runner/loopback.ts';
import { buildLoadAssignment, useRecipes } from '../../support/servers/adapt-bootstrap.ts';
import { startApplication } from '../../support/servers/application.ts';
import type { Envoy } from '../../support/servers/envoy.ts';
import {
  type Bootstrap,
  ENVOY_DIR,
  lengthenTimeouts,
  readBootstrap,
} from '../../support/servers/envoy-bootstrap.ts';
import {
  cloneListener,
  getConnectionConfig,
  getHttpFilters,
  type Listener,
} from '../../support/servers/envoy-listeners.ts';
import { GENERATION_PATH } from '../../support/servers/upstream.ts';
import { ensureTimeInWindow } from '../../support/window.ts';
import { buildRecipeFiles, CALLS, startEnvoyFixture, waitForReport } from '../envoy/fixture.ts';

const ADDRESSES = 'guides/ip-addresses.md';
const NOTES = 'reference/address-limits.md';
const CUSTOMERS = 'guides/customer-limits.md';
const TOKENS = 'guides/llm-tokens.md';

interface Setup {
  readonly domain: string;
  readonly envoy: string;
  readonly limits: string;
  readonly adaptListener?: (listener: Listener) => void;
}

const BEHIND_PROXY = readCodeBlock(ADDRESSES, 'xff_num_trusted_hops');
const ADDRESS = findRecipe('Limit each address on every path');
const LOGINS = findRecipe('Limit logins per address');
const FAILED_LOGINS = findRecipe('Limit failed logins');
const BUDGET = findRecipe('Charge after the response');

/** Returns the first recipe's limits file with the `descriptors` of the block that contains `text`. */
const replaceDescriptors = (text: string): string =>
  stringify({ ...parse(LOGINS.limits), ...parse(readCodeBlock(NOTES, text)) });

const EVERY_PATH: Setup = { ...ADDRESS, domain: 'every-path', envoy: ADDRESS.envoy + BEHIND_PROXY };
const SUBNET: Setup = {
  domain: 'subnet',
  envoy: EVERY_PATH.envoy.replace('v4_prefix_mask_len: 32', 'v4_prefix_mask_len: 24'),
  limits: EVERY_PATH.limits.replace(': 100', ': 2'),
};
const NO_HOPS: Setup = { ...LOGINS, domain: 'no-hops' };
const ONE_HOP: Setup = { ...LOGINS, domain: 'one-hop', envoy: LOGINS.envoy + BEHIND_PROXY };
const TWO_HOPS: Setup = {
  ...ONE_HOP,
  domain: 'two-hops',
  envoy: ONE_HOP.envoy.replace('hops: 1', 'hops: 2'),
};
/** The test plays the proxy, so its own network is the exempt one. */
const EXEMPT_PROXY: Setup = {
  ...LOGINS,
  domain: 'exempt-proxy',
  limits:
    LOGINS.limits +
    readCodeBlock(NOTES, 'cidr')
      .replace('10.0', '127.0')
      .replaceAll(/^(?=.)/gm, '      '),
};
const PROXY_PROTOCOL: Setup = {
  ...LOGINS,
  domain: 'proxy-protocol',
  adaptListener: (listener) =>
    Object.assign(listener, parse(readCodeBlock(NOTES, 'listener_filters'))),
};
/** It keeps the page's domain, which the page's command names. */
const LOCKOUT: Setup = {
  ...FAILED_LOGINS,
  domain: 'shop',
  envoy: FAILED_LOGINS.envoy + BEHIND_PROXY,
};
const CONNECTIONS: Setup = {
  domain: 'connections',
  envoy: 'routes: []',
  limits: replaceDescriptors('- key: connection_from'),
  adaptListener(listener) {
    const chain = readCodeBlock(NOTES, 'tcp_proxy').replace(
      'domain: shop',
      `domain: ${listener.name}`,
    );
    listener.filter_chains = [parse(chain)];
  },
};
const AUTH_SERVICE: Setup = {
  domain: 'auth-service',
  envoy: readCodeBlock(CUSTOMERS, 'dynamic_metadata'),
  limits: readCodeBlock(CUSTOMERS, 'requests_per_unit: 5 }'),
  adaptListener(listener) {
    const [filter] = parse(readCodeBlock(CUSTOMERS, 'ExtAuthz')).http_filters;
    filter.typed_config.grpc_service.timeout = '120s';
    getHttpFilters(listener).splice(1, 0, filter);
  },
};
const USAGE: Setup = {
  domain: 'usage',
  envoy: stringify(
    parse(readCodeBlock('getting-started/envoy.md', 'routes:'), (key, value) =>
      key === 'rate_limits' ? parse(readCodeBlock('guides/usage.md', 'rate_limits:'))[key] : value,
    ),
  ),
  limits: readCodeBlock('guides/usage.md', 'domain: shop'),
};
const SETUPS = [
  EVERY_PATH,
  SUBNET,
  NO_HOPS,
  ONE_HOP,
  TWO_HOPS,
  EXEMPT_PROXY,
  PROXY_PROTOCOL,
  LOCKOUT,
  CONNECTIONS,
  AUTH_SERVICE,
  USAGE,
];

function addListeners(bootstrap: Bootstrap, setups: readonly Setup[], authPort: number): void {
  for (const [index, listener] of useRecipes(bootstrap, setups).entries())
    setups[index]?.adaptListener?.(listener);
  const load_assignment = buildLoadAssignment('auth', [authPort]);
  bootstrap.static_resources.clusters.push({
    name: 'auth',
    load_assignment,
    ...protocolOptions('explicit_http_config'),
  });
}

/** Runs the page's command that creates the Envoy configuration, and returns its listener. */
async function createTokenListener(): Promise<Listener> {
  const script = `ln -s '${ENVOY_DIR}' envoy\n${readCodeBlock(TOKENS, 'sed ')}cat shop-envoy.yaml`;
  return parse(await runShell(script)).static_resources.listeners[0];
}

/** Starts an `ext_authz` service that allows every request, with the metadata that `getMetadata` returns. */
async function startAuthService(
  resources: AsyncDisposableStack,
  getMetadata: () => JsonObject,
): Promise<number> {
  const server = createServer((request, response) => {
    const metadata = toBinary(StructSchema, fromJson(StructSchema, getMetadata()));
    // CheckResponse has an empty `status` (field 1), which means OK, and `dynamic_metadata` (field 4).
    const message = new BinaryWriter()
      .tag(1, WireType.LengthDelimited)
      .bytes(new Uint8Array())
      .tag(4, WireType.LengthDelimited)
      .bytes(metadata)
      .finish();
    const prefix = Buffer.alloc(5);
    prefix.writeUInt32BE(message.length, 1);
    request.resume().on('end', () => {
      response.setHeader('content-type', 'application/grpc');
      response.addTrailers({ 'grpc-status': '0' });
      response.end(Buffer.concat([prefix, message]));
    });
  });
  // Killing Envoy can reset its connections.
  server.on('sessionError', () => undefined);
  await once(resources.use(server).listen(0, '127.0.0.1'), 'listening');
  return (server.address() as AddressInfo).port;
}

const repeat = <T>(count: number, value: T): T[] => Array.from({ length: count }, () => value);
const allowedThenRejected = (count: number): number[] => [...repeat(count, 200), 429];
const forwardedFor = (addresses: string) => ({ 'x-forwarded-for': addresses });

test.for([EVERY_PATH, CONNECTIONS, AUTH_SERVICE])('$domain passes weir check --envoy', (setup) => {
  const bootstrap = readBootstrap('basic.yaml');
  addListeners(bootstrap, [{ ...setup, domain: 'shop' }], 1);
  expect(analyze(setup.limits, bootstrap)).toMatchObject(CLEAN);
});

test("the token guide's command creates the first recipe's route and filter, in the domain shop", async () => {
  const listener = await createTokenListener();
  const { routes, http_filters } = parse(BUDGET.envoy);
  expect(getConnectionConfig(listener).route_config.virtual_hosts[0]?.routes).toEqual(routes);
  expect(getHttpFilters(listener)).toContainEqual(http_filters[0]);
  expect(
    getHttpFilters(listener).flatMap(({ typed_config }) => typed_config['domain'] ?? []),
  ).toEqual(['shop']);
});

describeWithEnvoy('the address and customer guides', (envoyPath) => {
  const resources = new AsyncDisposableStack();
  let envoy: Envoy;
  let admin: Record<string, string>;
  let metadata: JsonObject = {};

  beforeAll(async () => {
    admin = { ADMIN_PORT: String(await freePort()) };
    const authPort = await startAuthService(resources, () => metadata);
    const tokens = cloneListener('tokens', await createTokenListener());
    const fixture = await startEnvoyFixture({
      envoyPath,
      env: admin,
      upstreams: { application: await startApplication(resources) },
      // A minute could end during a test.
      files: buildRecipeFiles(
        [...SETUPS, { ...BUDGET, domain: 'tokens' }].map(({ domain, limits }) => ({
          domain,
          limits: limits.replaceAll('unit: minute', 'unit: day'),
        })),
      ),
      adapt(bootstrap) {
        addListeners(bootstrap, SETUPS, authPort);
        const { listeners } = bootstrap.static_resources;
        listeners.push({ ...tokens, address: (listeners[0] as Listener).address });
        Object.assign(bootstrap, lengthenTimeouts(bootstrap));
      },
    });
    ({ envoy } = resources.use(fixture));
  });
  afterAll(() => resources.disposeAsync());
  beforeEach(() => ensureTimeInWindow(86_400, 60));

  /** Sends `count` requests in turn, and returns their statuses. */
  async function send(
    { domain }: Setup,
    count: number,
    path: string,
    headers: Record<string, string> = {},
  ): Promise<number[]> {
    const statuses: number[] = [];
    while (statuses.length < count) {
      const response = await fetch(`${envoy.urls.get(domain)}${path}`, { headers });
      await response.text();
      statuses.push(response.status);
    }
    return statuses;
  }

  test('an address has one counter for all paths, and another address has its own', async () => {
    expect(await send(EVERY_PATH, 101, '/', forwardedFor('192.0.2.7'))).toEqual(
      allowedThenRejected(100),
    );
    expect(await send(EVERY_PATH, 1, '/cart', forwardedFor('192.0.2.7'))).toEqual([429]);
    expect(await send(EVERY_PATH, 1, '/cart', forwardedFor('192.0.2.8'))).toEqual([200]);
  });

  test('with a prefix length of 24, each subnet has one counter', async () => {
    expect(await send(SUBNET, 3, '/', forwardedFor('192.0.2.7'))).toEqual(allowedThenRejected(2));
    expect(await send(SUBNET, 1, '/', forwardedFor('192.0.2.8'))).toEqual([429]);
    expect(await send(SUBNET, 1, '/', forwardedFor('198.51.100.8'))).toEqual([200]);
  });

  test.for([
    { setup: ONE_HOP, suffix: '' },
    { setup: TWO_HOPS, suffix: ', 203.0.113.1' },
  ])(
    "$setup.domain: each client has its own counter, whatever the client's own header says",
    async ({ setup, suffix }) => {
      const logIn = (count: number, addresses: string) =>
        send(setup, count, '/login', forwardedFor(addresses + suffix));
      expect(await logIn(6, '192.0.2.7')).toEqual(allowedThenRejected(5));
      expect(await logIn(1, '10.1.2.3, 192.0.2.7')).toEqual([429]);
      expect(await logIn(1, '192.0.2.8')).toEqual([200]);
    },
  );

  test("without trusted hops, a proxy's clients share its counter or its exemption", async () => {
    expect(await send(NO_HOPS, 6, '/login', forwardedFor('192.0.2.7'))).toEqual(
      allowedThenRejected(5),
    );
    expect(await send(NO_HOPS, 1, '/login', forwardedFor('192.0.2.8'))).toEqual([429]);
    expect(await send(EXEMPT_PROXY, 6, '/login', forwardedFor('192.0.2.7'))).toEqual(
      repeat(6, 200),
    );
  });

  test('with the PROXY protocol, each client has its own counter', async () => {
    const { port } = new URL(envoy.urls.get(PROXY_PROTOCOL.domain) as string);
    const statuses: number[] = [];
    for (const address of [...repeat(6, '192.0.2.7'), '192.0.2.8']) {
      const socket = connect(Number(port), '127.0.0.1');
      socket.write(`PROXY TCP4 ${address} 127.0.0.1 1000 ${port}\r\n`);
      socket.write('GET /login HTTP/1.1\r\nhost: shop.example\r\n\r\n');
      statuses.push(Number(String(await once(socket, 'data')).split(' ')[1]));
      socket.destroy();
    }
    expect(statuses).toEqual([...allowedThenRejected(5), 200]);
  });

  test('lifting a lockout gives the address 5 new attempts', async () => {
    const client = forwardedFor('192.0.2.7');
    const { args } = parseCommand(readCodeBlock(ADDRESSES, 'weir lockout lift'));
    for (let round = 0; round < 2; round++) {
      for (let failures = 0; failures < 5; failures++) {
        const callsBefore = await envoy.stat(CALLS);
        expect(await send(LOCKOUT, 1, '/login', { ...client, 'x-answer': '401' })).toEqual([401]);
        await waitForReport(envoy, callsBefore);
      }
      expect(await send(LOCKOUT, 1, '/login', client)).toEqual([429]);
      expect((await runAdminCli(admin, ['lockout', 'list', 'shop'])).join('\n')).toContain(
        '192.0.2.7/32',
      );
      expect((await runAdminCli(admin, args))[0]).toBe(0);
    }
  });

  /** Sends 2 requests on a new connection, and returns how many responses arrive before it closes. */
  async function countResponses(localAddress: string): Promise<number> {
    const port = Number(new URL(envoy.urls.get(CONNECTIONS.domain) as string).port);
    const socket = connect({ host: '127.0.0.1', port, localAddress }).setEncoding('utf8');
    let received = '';
    socket.on('data', (text) => (received += text));
    // Envoy resets a connection that it closes with unread data.
    socket.on('error', () => undefined);
    socket.write(
      'GET / HTTP/1.1\r\nhost: shop\r\n\r\nGET / HTTP/1.1\r\nhost: shop\r\nconnection: close\r\n\r\n',
    );
    await new Promise((resolve) => socket.on('close', resolve));
    return received.match(/^HTTP\/1.1 200/gm)?.length ?? 0;
  }

  test("Envoy closes an address's 11th connection, and does not count the requests in a connection", async () => {
    const counts: number[] = [];
    while (counts.length < 11) counts.push(await countResponses('127.0.0.1'));
    expect(counts).toEqual([...repeat(10, 2), 0]);
    await requireLoopback('127.0.0.2');
    expect(await countResponses('127.0.0.2')).toBe(2);
    expect(await envoy.stat('ratelimit.connections.over_limit')).toBe(1);
  });

  test("the auth service's limit applies to its customer, and the default to the others", async () => {
    // A minute could end during the test.
    metadata = JSON.parse(readCodeBlock(CUSTOMERS, '"requests_per_unit"').replace('MINUTE', 'DAY'));
    expect(await send(AUTH_SERVICE, 21, '/')).toEqual(allowedThenRejected(20));
    metadata = { customer: 'globex' };
    expect(await send(AUTH_SERVICE, 6, '/')).toEqual(allowedThenRejected(5));
    metadata = { customer: 'initech', limit: { requests_per_unit: 20, unit: 'day' } };
    expect(await send(AUTH_SERVICE, 6, '/')).toEqual(allowedThenRejected(5));
  });

  test("the usage guide's route records each customer's requests", async () => {
    await send(USAGE, 3, '/', { 'x-customer': 'acme' });
    await send(USAGE, 1, '/', { 'x-customer': 'globex' });
    const command = ['usage', USAGE.domain, '--limit', 'monthly', '--customer', 'acme'];
    const rows = (await runAdminCli(admin, command)).filter((line) =>
      String(line).startsWith('customer='),
    );
    expect(rows).toEqual([expect.stringMatching(/^customer=acme +\S+ +\S+ +3 +3 +0 +1000 /)]);
  });

  test("the token guide's curl command spends the budget", async () => {
    const url = envoy.urls.get('tokens') as string;
    const output = await runShell(readCodeBlock(TOKENS, 'curl ').replace('localhost:10000', url));
    // curl does not wait for Envoy's reports, so a later prompt can still be allowed.
    expect(output).toMatch(/^(?:200\n){6}(?:(?:200|429)\n){4}$/);
    await envoy.waitForStat('cluster.weir.upstream_rq_active', (now) => now === 0);
    const response = await fetch(url + GENERATION_PATH, {
      method: 'POST',
      headers: { 'x-user-id': 'ann' },
      body: '{}',
    });
    expect(response.status).toBe(429);
    expect(await response.text()).toContain('Budget daily is exhausted until');
  });
});
