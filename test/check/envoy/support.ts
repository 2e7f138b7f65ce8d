/** Builds small Envoy configurations, and runs `weir check --envoy` on them. */
import { join } from 'node:path';
import { expect } from 'vitest';
import { stringify } from 'yaml';
import { checkEnvoy, type RouteReport } from '../../../src/check/envoy/check-envoy.ts';
import type { Finding } from '../../../src/check/envoy/findings.ts';
import type { Message } from '../../../src/check/envoy/message.ts';
import { parseDocuments } from '../../../src/check/envoy/parse-documents.ts';
import { CheckedLimits } from '../../../src/config/check-limits.ts';
import { weirAsync } from '../../cli/run-weir.ts';
import { createLimitsDirectory } from '../../config/support.ts';
import type { Resource } from '../../integration/gateways/scenarios.ts';

export const FILTER = 'envoy.filters.http.ratelimit';
export const typed = (type: string, fields: object = {}): object => ({
  '@type': `type.googleapis.com/envoy.${type}`,
  ...fields,
});
export const header = (key: string, more: object = {}): object => ({
  request_headers: { header_name: `x-${key}`, descriptor_key: key, ...more },
});
export const item = (...actions: object[]): object => ({ actions });
export const USER = item(header('user'));
export const TENANT = item(header('tenant'));

export const perRoute = (fields: object): object =>
  typed('extensions.filters.http.ratelimit.v3.RateLimitPerRoute', fields);
export const typedList = (...rate_limits: object[]): object => ({
  typed_per_filter_config: { [FILTER]: perRoute({ rate_limits }) },
});
export const plainList = (...rate_limits: object[]): object => ({
  route: { cluster: 'application', rate_limits },
});
export const callCluster = (cluster_name: string): object => ({
  rate_limit_service: {
    transport_api_version: 'V3',
    grpc_service: { envoy_grpc: { cluster_name } },
  },
});

export function buildFilter(fields: object = {}, name = FILTER): object {
  const config = { domain: 'shop', timeout: '120s', ...callCluster('weir'), ...fields };
  return { name, typed_config: typed('extensions.filters.http.ratelimit.v3.RateLimit', config) };
}

export function protocolOptions(kind: string): object {
  const type = 'extensions.upstreams.http.v3.HttpProtocolOptions';
  return {
    typed_extension_protocol_options: {
      [`envoy.${type}`]: typed(type, { [kind]: { http2_protocol_options: {} } }),
    },
  };
}

/** Each field changes one part of a configuration that has one filter and one route, and sends nothing. */
export interface Setup {
  readonly routes?: readonly object[];
  readonly host?: object;
  readonly routeConfig?: object;
  readonly filters?: readonly object[];
  readonly manager?: object;
  readonly cluster?: object;
}

const loopback = (port_value: number): object => ({
  socket_address: { address: '127.0.0.1', port_value },
});

export function buildListener(
  { routes = [{}], filters = [buildFilter()], ...setup }: Setup,
  name = 'http',
): object {
  const host = {
    name: 'all',
    domains: ['*'],
    routes: routes.map((route) => ({
      match: { prefix: '/' },
      route: { cluster: 'application' },
      ...route,
    })),
    ...setup.host,
  };
  const manager = typed(
    'extensions.filters.network.http_connection_manager.v3.HttpConnectionManager',
    {
      stat_prefix: 'http',
      use_remote_address: true,
      route_config: { virtual_hosts: [host], ...setup.routeConfig },
      http_filters: [
        ...filters,
        { name: 'router', typed_config: typed('extensions.filters.http.router.v3.Router') },
      ],
      ...setup.manager,
    },
  );
  return {
    name,
    address: loopback(0),
    filter_chains: [{ filters: [{ name: 'manager', typed_config: manager }] }],
  };
}

const assign = (cluster_name: string, port: number): object => ({
  cluster_name,
  endpoints: [{ lb_endpoints: [{ endpoint: { address: loopback(port) } }] }],
});

/** Without a port, the application has no endpoints, so Envoy answers 503 after it has called the rate limit service. */
export function buildBootstrap(setup: Setup, servicePort = 0, applicationPort?: number): Resource {
  const load_assignment = applicationPort && assign('application', applicationPort);
  const clusters = [
    { name: 'application', connect_timeout: '120s', load_assignment },
    {
      name: 'weir',
      connect_timeout: '120s',
      load_assignment: assign('weir', servicePort),
      ...(setup.cluster ?? protocolOptions('explicit_http_config')),
    },
  ];
  return {
    admin: { address: loopback(0) },
    static_resources: { listeners: [buildListener(setup)], clusters },
  };
}

export const rule = (key: string, more: object = {}): object => ({
  key,
  rate_limit: { unit: 'day', requests_per_unit: 3 },
  ...more,
});
export const shop = (...descriptors: object[]): object => ({ domain: 'shop', descriptors });

export interface Report {
  /** The distinct codes of `problems`, sorted. */
  readonly codes: readonly string[];
  readonly problems: readonly Finding[];
  readonly notes: readonly Finding[];
  readonly routes: readonly RouteReport[];
}

const listCodes = (problems: readonly Finding[]): string[] =>
  [...new Set(problems.map(({ code }) => code))].toSorted();

const toText = (input: unknown): string =>
  typeof input === 'string' ? input : JSON.stringify(input, null, 1);
export const toMessage = (input: unknown): Message =>
  parseDocuments(toText(input), (line) => ({ file: '', line, column: 1 }))[0] as Message;

const parsedLimits = new Map<string, CheckedLimits>();

/** Runs the check without the CLI and the disk. An input that is not a string becomes JSON, which parses fastest. `limits` may list files. */
export function analyze(limits: unknown, ...configs: unknown[]): Report {
  const text = toText(limits);
  const texts = [limits].flat().map((own, i) => ({ file: `limits${i}`, text: toText(own) }));
  const checked = parsedLimits.get(text) ?? new CheckedLimits(texts, false);
  parsedLimits.set(text, checked);
  expect(checked.outcomes.flatMap(({ problems }) => problems)).toEqual([]);
  const files = configs.map((config, index) => ({ file: String(index), text: toText(config) }));
  const { routes, findings } = checkEnvoy(files, checked, () => false);
  const problems = findings.filter(({ severity }) => severity !== 'note');
  const notes = findings.filter(({ severity }) => severity === 'note');
  return { routes, problems, notes, codes: listCodes(problems) };
}

/** Returns a directory with the files. An input that is not a string is written as YAML. */
export function writeInputs(files: object): string {
  const texts = Object.entries(files).map(([name, input]) => [
    name,
    typeof input === 'string' ? input : stringify(input, { aliasDuplicateObjects: false }),
  ]);
  return createLimitsDirectory(Object.fromEntries(texts));
}

/** Runs the command with `--strict`. The files are named after their positions, from 0. */
export async function check(limits: unknown, ...configs: unknown[]): Promise<Report> {
  const directory = writeInputs([limits, ...configs]);
  const options = configs.flatMap((_, index) => ['--envoy', join(directory, String(index + 1))]);
  const args = ['check', join(directory, '0'), '--strict', '--json', ...options];
  const { code, printed } = await weirAsync(args);
  const report: Report = JSON.parse(printed.join(''));
  expect(code).toBe(report.problems.length > 0 ? 1 : 0);
  return { ...report, codes: listCodes(report.problems) };
}

export const mentioning = (text: string): unknown =>
  expect.objectContaining({ message: expect.stringContaining(text) });

/** Most rows read a header without authentication or use patches, so this omits the notes about both. */
export function expectFindings({ problems, notes }: Report, texts: readonly string[]): void {
  const found = [...problems, ...notes]
    .map(({ code, message }) => `${code}: ${message}`)
    .filter((text) => !/Set the header during|what the patches select/.test(text));
  expect(found).toEqual(texts.map((text) => expect.stringMatching(text)));
}

export const CLEAN = { problems: [] };
