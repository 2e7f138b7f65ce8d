import { truncateSync } from 'node:fs';
import { join } from 'node:path';
import { Readable } from 'node:stream';
import { describe, expect, test } from 'vitest';
import { stringify } from 'yaml';
import { ENVOY_BYTES_MAX } from '../../../src/cli/check/envoy-report.ts';
import { UNCHUNKED_LENGTH_MAX } from '../../../src/config/size-limits.ts';
import { weirAsync } from '../../cli/run-weir.ts';
import { createLimitsDirectory } from '../../config/support.ts';
import { MISTAKES } from './mistakes.ts';
import {
  analyze,
  buildBootstrap,
  buildFilter,
  buildListener,
  CLEAN,
  callCluster,
  check,
  header,
  item,
  mentioning,
  plainList,
  rule,
  type Setup,
  shop,
  TENANT,
  typed,
  typedList,
  USER,
} from './support.ts';

const LIMITS = shop(rule('user'));
const routes = [plainList(USER)];
const send = (...actions: object[]): Setup => ({ routes: [typedList(item(...actions))] });
const sample = (field: string, default_value: object): Setup => ({
  routes,
  filters: [buildFilter({ [field]: { default_value } })],
});

test.each(MISTAKES)(
  'reports $name until it is corrected',
  ({ limits, broken, corrected, codes, text }) => {
    const report = analyze(limits, buildBootstrap(broken));
    expect(report.codes).toEqual(codes);
    expect(report.problems).toContainEqual(mentioning(text));
    expect(analyze(limits, buildBootstrap(corrected))).toMatchObject(CLEAN);
  },
);

const LOCAL = {
  name: 'local',
  typed_config: typed('extensions.filters.http.local_ratelimit.v3.LocalRateLimit', {
    descriptors: [{ entries: [{ key: 'tenant' }] }],
  }),
};

test.each<[string, object, Setup]>([
  [
    'an optional entry',
    shop(rule('user'), { key: 'team', descriptors: [rule('user')] }),
    send(header('team', { skip_if_absent: true }), header('user')),
  ],
  [
    'a start day',
    shop(rule('user', { rate_limit: { unit: 'month', starts_on: 'day', requests_per_unit: 3 } })),
    send(header('user'), header('day')),
  ],
  ['a wildcard key', shop(rule('us*')), { routes }],
  ['a fully enforced filter', LIMITS, sample('filter_enforced', { numerator: 100 })],
  ['an exempt value', shop({ key: 'user', value: 'ann' }), { routes }],
  ['a limit from Envoy', LIMITS, { routes: [plainList(USER, { ...TENANT, limit: {} })] }],
  ['actions as a map', LIMITS, { routes: [plainList({ actions: header('user') })] }],
  [
    "the local filter's item",
    LIMITS,
    { filters: [LOCAL, buildFilter()], routes: [plainList(USER, TENANT)] },
  ],
  [
    'one filter for each request type',
    LIMITS,
    {
      routes,
      filters: ['internal', 'external'].map((request_type) => buildFilter({ request_type })),
    },
  ],
  [
    'an earlier route with a condition',
    LIMITS,
    { routes: [{ match: { prefix: '/', headers: [{ name: 'a' }] } }, ...routes] },
  ],
])('accepts %s', (_, limits, setup) => {
  expect(analyze(limits, buildBootstrap(setup))).toMatchObject(CLEAN);
});

test.each<[string, string, Setup]>([
  ['query string', 'user', send(header('user', { header_name: ':path' }))],
  [
    'clients can add to x-forwarded-for',
    'user',
    send(header('user', { header_name: 'X-Forwarded-For' })),
  ],
  [
    'use_remote_address',
    'remote_address',
    { ...send({ remote_address: {} }), manager: { use_remote_address: false } },
  ],
  [
    "replaces the list that sends 'user=*'",
    'user',
    { host: typedList(USER), routes: [{ match: { path: '/a' }, ...typedList() }, {}] },
  ],
  [
    'repeat the item (first of 2 places)',
    'user',
    {
      host: typedList(USER),
      routes: [...['/a', '/b'].map((path) => ({ match: { path }, ...typedList() })), {}],
    },
  ],
])('a note mentions %s, and does not fail the check', (text, key, setup) => {
  const report = analyze(shop(rule(key)), buildBootstrap(setup));
  expect(report).toMatchObject(CLEAN);
  expect(report.notes).toContainEqual(mentioning(text));
});

const condition = (expect_match: boolean): object => ({
  header_value_match: { descriptor_value: 'a', expect_match, headers: [{ name: 'a' }] },
});

test.each<[string, Setup]>([
  ["unknown action 'cookie'", send({ cookie: {} })],
  ['one key and a map', send({ ...header('user'), remote_address: {} })],
  ['Set its descriptor_value', send({ generic_key: {} })],
  ['filter_enforced is 0%', sample('filter_enforced', {})],
  [
    'filter_enabled is 1%',
    sample('filter_enabled', { numerator: 100, denominator: 'TEN_THOUSAND' }),
  ],
  ['without actions', send()],
  ['requires and forbids', send(condition(true), condition(false))],
  ['Remove stage', { routes: [typedList({ ...USER, stage: 1 })] }],
  ["no listener's route reads this list", { routes: [{ rate_limits: [USER] }] }],
  [
    'routes of the listener',
    { manager: { route_config: undefined, rds: { route_config_name: 'a' } } },
  ],
  ['scoped', { manager: { scoped_routes: {} } }],
  ['matcher tree', { host: { matcher: {} } }],
  ['before the router', { manager: { http_filters: [buildFilter()] } }],
  [
    'not directly',
    { routes, filters: [buildFilter(), { typed_config: { extension_config: buildFilter() } }] },
  ],
  [
    'calls another service',
    {
      routes,
      filters: [buildFilter(), buildFilter({ domain: 'b', ...callCluster('application') })],
    },
  ],
  ['must be a list of maps', { host: { rate_limits: 'user' } }],
])('a problem mentions %s', (text, setup) => {
  expect(analyze(LIMITS, buildBootstrap(setup)).problems).toContainEqual(mentioning(text));
});

test('matches the static descriptors of the network filter', () => {
  const bootstrap = buildBootstrap({});
  const fields = {
    domain: 'shop',
    descriptors: [{ entries: [{ key: 'user', value: 'tcp' }] }],
    ...callCluster('weir'),
  };
  bootstrap.static_resources.listeners[0].filter_chains[0].filters = [
    { typed_config: typed('extensions.filters.network.ratelimit.v3.RateLimit', fields) },
  ];
  expect(analyze(LIMITS, bootstrap)).toMatchObject(CLEAN);
  expect(analyze(shop(rule('user', { value: 'udp' })), bootstrap).problems).toContainEqual(
    mentioning('other values'),
  );
});

describe('input', () => {
  const bootstrap = buildBootstrap({ routes });
  const { clusters } = bootstrap.static_resources;
  const listener = buildListener({
    manager: { route_config: undefined, rds: { route_config_name: 'a' } },
  });
  const buildRoutes = (sent: object): object => ({
    name: 'a',
    virtual_hosts: [{ routes: [plainList(sent)] }],
  });
  const buildDump = (sent: object): object => ({
    configs: [
      { dynamic_active_clusters: clusters.map((cluster: object) => ({ cluster })) },
      {
        dynamic_listeners: [
          {
            active_state: { listener },
            draining_state: {
              listener: buildListener({ routes: [plainList(item(header('old')))] }),
            },
          },
        ],
      },
      { dynamic_route_configs: [{ route_config: buildRoutes(sent) }] },
    ],
  });
  const toCamelJson = (value: unknown): string =>
    JSON.stringify(value).replaceAll(/_(\w)(?=\w*":)/g, (_, letter: string) =>
      letter.toUpperCase(),
    );
  const lists = [[listener], [buildRoutes(USER)], clusters].map(toCamelJson);

  test.each<[string, unknown[]]>([
    ["istioctl's lists in three files", lists],
    ['concatenated JSON', [lists.join('\n')]],
    ['several YAML documents', [lists.join('\n---\n')]],
    [
      'a bootstrap with xDS files',
      [
        { dynamic_resources: { cds_config: {} } },
        { resources: [listener, buildRoutes(USER), ...clusters] },
      ],
    ],
    [
      'a bootstrap in a ConfigMap',
      [{ kind: 'ConfigMap', data: { 'envoy.yaml': stringify(bootstrap) } }],
    ],
  ])('reads %s', (_, configs) => {
    expect(analyze(LIMITS, ...configs)).toMatchObject({
      ...CLEAN,
      routes: [{ descriptors: [{ descriptor: 'user=*', limits: [{ limit: '3/day' }] }] }],
    });
  });

  test('a cluster is certainly missing only if the input has the static clusters too', () => {
    const xds = { resources: [listener, buildRoutes(USER), clusters[0]] };
    expect(analyze(LIMITS, xds).codes).toEqual(['unverified']);
    const dynamic = { dynamic_resources: { cds_config: {} } };
    expect(analyze(LIMITS, xds, dynamic).codes).toEqual(['cluster']);
  });

  test('reports a bootstrap template in a ConfigMap', () => {
    const template = {
      kind: 'ConfigMap',
      data: { 'envoy.yaml.tmpl': 'static_resources: {{ . }}' },
    };
    const manifest = [bootstrap, template].map((document) => stringify(document)).join('---\n');
    expect(analyze(LIMITS, manifest).codes).toEqual(['unverified']);
  });

  test('reports the ConfigMaps of a manifest that is too large to read them', () => {
    const configMap = { kind: 'ConfigMap', data: { a: 'a'.repeat(UNCHUNKED_LENGTH_MAX) } };
    const report = analyze(LIMITS, JSON.stringify([bootstrap, configMap]));
    expect(report.problems).toEqual([mentioning('cannot verify the ConfigMaps')]);
  });

  test("prints no secret from a manifest's syntax error", async () => {
    const report = await check('apiVersion: v1\nkind: Secret\nstringData:\n  a: >SECRET\n');
    expect(report.problems).toEqual([mentioning('invalid manifest')]);
    expect(JSON.stringify(report)).not.toContain('SECRET');
  });

  test("keeps the pods of egctl's output apart", () => {
    const output = toCamelJson({ gateways: { a: buildDump(USER), b: buildDump(TENANT) } });
    expect(analyze(shop(rule('user'), rule('tenant')), output)).toMatchObject(CLEAN);
  });

  test.each([stringify, (value: unknown) => JSON.stringify(value, null, 1)])(
    'gives the line of each problem (%#)',
    async (format) => {
      const limits = stringify(shop(rule('user'), { key: 'a', descriptors: [rule('b')] }));
      const config = format({
        node: { id: '"{\\' },
        ...buildBootstrap({ routes: [plainList(USER, TENANT)] }),
      });
      const [unreached, unmatched] = (await check(limits, config)).problems.map(
        ({ line }) => line - 1,
      );
      expect(limits.split('\n')[unreached as number]).toContain('key: b');
      expect(config.split('\n').slice(unmatched).join('')).toMatch(
        /^\W*actions\W+request_headers\W+header_name\W+x-tenant/,
      );
    },
  );

  const aliasBomb = Array.from(
    { length: 9 },
    (_, i) => `a${i + 1}: &a${i + 1} [${`*a${i},`.repeat(9)}]`,
  ).join('\n');
  test.each([
    ['nothing', ''],
    ['prose', 'SECRET'],
    ['a limits file', stringify(LIMITS)],
    ['truncated JSON', '{"configs": [{"password": "SECRET'],
    ['invalid YAML', 'a: |SECRET\n'],
    ['a template', 'filter_chains: {{ SECRET }}'],
    ['a repeated key', '{"filter_chains": [{}], "filter_chains": []}'],
    ['a missing anchor', 'a: *SECRET'],
    ['a recursive alias', 'a: &a [*a]'],
    ['an alias bomb', `a0: &a0 x\n${aliasBomb}`],
    ['deep nesting', '['.repeat(100_000)],
    ['deep YAML nesting', `${'- '.repeat(20_000)}a\n- b`],
    [
      'a ConfigMap that lacks a |',
      'virtual_hosts: []\n---\nkind: ConfigMap\ndata: { a: { b: SECRET } }',
    ],
    ['too much YAML', 'a'.repeat(2 ** 24 + 1)],
  ])('fails on %s, even beside a correct file', (_, text) => {
    const report = analyze(LIMITS, bootstrap, text);
    expect(report.problems).toContainEqual(
      expect.objectContaining({ code: 'unreadable', severity: 'error' }),
    );
    expect(JSON.stringify(report)).not.toContain('SECRET');
  });

  test.each([
    ['Markdown fence', `\`\`\`yaml\n${stringify(bootstrap)}\`\`\`\n`],
    ['Unicode space', stringify(bootstrap).replace('name: http', 'name:\u00a0http')],
    [
      'Unicode space',
      stringify(bootstrap).replace('      address:', `${'\u00a0'.repeat(6)}address:`),
    ],
  ])('names a pasted %s', (name, text) => {
    expect(analyze(LIMITS, text).problems).toEqual([mentioning(name)]);
  });

  test('reads only the anchors under a key with !ignore', () => {
    const manager = { route_config: 'ALIAS' };
    const config = stringify(buildBootstrap({ manager })).replace('ALIAS', '*routes');
    const anchor = `!ignore shared: &routes ${JSON.stringify(buildRoutes(USER))}\n`;
    expect(analyze(LIMITS, anchor + config)).toMatchObject(CLEAN);
  });

  test.each(['yes', 'On', 'True'])('reads %s as true, as Envoy does', (disabled) => {
    const filters = [{ ...buildFilter(), disabled }];
    const report = analyze(LIMITS, buildBootstrap({ routes, filters }));
    expect(report.routes).toMatchObject([{ descriptors: [] }]);
  });

  test('reports a misspelled header_name', () => {
    const action = { request_headers: { header: 'x-user', descriptor_key: 'user' } };
    const report = analyze(LIMITS, buildBootstrap({ routes: [plainList(item(action))] }));
    expect(report.codes).toContain('invalid');
  });

  test('prints no secret from matchers, headers or rejected updates', () => {
    const headers = [{ name: 'authorization', string_match: { exact: 'SECRET' } }];
    const route = {
      match: { headers },
      request_headers_to_add: [{ header: { value: 'SECRET' } }],
      ...plainList(item({ header_value_match: { descriptor_value: 'a', headers } })),
    };
    const report = analyze(LIMITS, [
      buildBootstrap({ routes: [route] }),
      { error_state: { details: 'SECRET' } },
    ]);
    expect(report.codes).toEqual(['no-rule', 'unverified']);
    expect(JSON.stringify(report)).not.toContain('SECRET');
  });

  test('reads standard input, and fails on a warning only with --strict', async () => {
    const args = ['check', createLimitsDirectory({ shop: stringify(LIMITS) }), '--envoy', '-'];
    const openInput = (): Readable => Readable.from([Buffer.from(stringify(buildBootstrap({})))]);
    const { code, printed } = await weirAsync(args, { openInput });
    expect([code, printed[1]]).toEqual([0, '  no limit']);
    expect((await weirAsync([...args, '--strict'], { openInput })).code).toBe(1);
  });

  test('fails on a missing or oversized file, and on invalid limits', async () => {
    const directory = createLimitsDirectory({ shop: stringify(LIMITS), invalid: 'a: b', huge: '' });
    truncateSync(join(directory, 'huge'), ENVOY_BYTES_MAX + 1);
    for (const [limits, config, text] of [
      ['shop', 'missing', 'no such file'],
      ['shop', 'huge', '256 MiB'],
      ['invalid', 'huge', 'was not checked'],
    ] as const) {
      const result = await weirAsync([
        'check',
        join(directory, limits),
        '--envoy',
        join(directory, config),
      ]);
      expect(result).toMatchObject({ code: 1, errors: [expect.stringContaining(text)] });
    }
  });
});
