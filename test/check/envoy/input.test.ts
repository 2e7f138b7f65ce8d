/** The forms of input that the check reads or refuses. */
import { truncateSync } from 'node:fs';
import { join } from 'node:path';
import { Readable } from 'node:stream';
import { expect, test } from 'vitest';
import { stringify } from 'yaml';
import { ENVOY_BYTES_MAX } from '../../../src/cli/check/envoy-report.ts';
import { UNCHUNKED_LENGTH_MAX } from '../../../src/config/size-limits.ts';
import { weirAsync } from '../../cli/run-weir.ts';
import { createLimitsDirectory } from '../../config/support.ts';
import {
  analyze,
  buildBootstrap,
  buildFilter,
  buildListener,
  CLEAN,
  check,
  expectFindings,
  header,
  item,
  mentioning,
  plainList,
  rule,
  type Setup,
  shop,
  TENANT,
  toMessage,
  typed,
  USER,
} from './support.ts';

const LIMITS = shop(rule('user'));
const EXEMPT = { key: 'c', value: 'd' };
const routes = [plainList(USER)];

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
  JSON.stringify(value).replaceAll(/_(\w)(?=\w*":)/g, (_, letter: string) => letter.toUpperCase());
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

const xds = { resources: [listener, buildRoutes(USER), clusters[0]] };
const DYNAMIC = { dynamic_resources: { cds_config: {} } };
const inConfigMap = (key: string): object => ({
  kind: 'ConfigMap',
  data: { [key]: 'static_resources: {{ . }}' },
});
const ecds = buildBootstrap({ routes, filters: [{ name: 'a', config_discovery: {} }] });
const discovered = typed('config.core.v3.TypedExtensionConfig', buildFilter({}, 'a'));
const { static_resources } = buildBootstrap({ routes });
static_resources.clusters = [];
const gateway = (kind: string, apiVersion = 'gloo.solo.io/v1'): object => ({
  apiVersion,
  kind,
  spec: {},
});
const withRoutes = (fields: object): object[] => [{ resources: [listener, fields, ...clusters] }];
const NO_CLUSTER = 'unverified: cannot verify the cluster';
const beside = (setup: Setup): object[] => [bootstrap, buildBootstrap(setup)];
const UNKNOWN = { routes: [plainList(item({ cookie: {} })), {}] };
const INACTIVE = ['bootstrap', 'static_route_configs', 'warmingState', 'dynamic_warming_clusters'];
const STALE = INACTIVE.map((name) => ({ [name]: buildListener({ filters: [] }) }));

test.each<[string, unknown[], ...string[]]>([
  ['xDS files without the static clusters', [xds], NO_CLUSTER],
  ['xDS files with the static clusters', [xds, DYNAMIC], "cluster: the cluster 'weir' does not"],
  ['a bootstrap without its CDS file', [{ static_resources, ...DYNAMIC }], NO_CLUSTER],
  ['a bootstrap without CDS', [{ static_resources, dynamic_resources: {} }], 'does not exist'],
  ["another proxy's cluster", [{ static_resources }, bootstrap], 'does not exist'],
  ['a dump without clusters', [{ configs: [listener, buildRoutes(USER)] }], NO_CLUSTER],
  ['a dump without the cluster', [{ configs: xds.resources }], 'does not exist'],
  ['a dump with routes in a file', [{ configs: [listener, ...clusters] }, buildRoutes(USER)]],
  ['a filter from ECDS', [{ configs: [ecds.static_resources, discovered] }]],
  ['on-demand routes', withRoutes({ ...buildRoutes(USER), vhds: {} }), 'scoped or on-demand'],
  ['empty routes', withRoutes(typed('a.RouteConfiguration', { name: 'a' })), '^unreached'],
  ['a template in a ConfigMap', [bootstrap, inConfigMap('a.tmpl')], "unverified: .* 'a.tmpl' gen"],
  ['a script in a ConfigMap', [bootstrap, inConfigMap('a.sh')], "unverified: .* 'a.sh' generates"],
  ['a manual in a ConfigMap', [bootstrap, inConfigMap('a.md')]],
  ['an invalid file in a ConfigMap', [bootstrap, inConfigMap('a.tpl.yaml')], '^unreadable'],
  ["a gateway's own kind", [gateway('RateLimitConfig')], 'from this RateLimit', 'nothing calls'],
  ["another product's kind", [bootstrap, gateway('RateLimit', 'a.example/v1')]],
  ['a policy without limits', [bootstrap, gateway('BackendTrafficPolicy')]],
  ['only other objects', [gateway('Service')], 'unreadable: .* the input has no Envoy listener'],
  ['a second listener', [bootstrap, buildListener({ filters: [] })], '^evasion: this listener has'],
  ['the inactive parts of a dump', [[bootstrap, ...STALE]]],
  ['a copy that sends nothing', beside({}), "^assumed: these routes do not send 'user="],
  ['such a copy in the same file', [beside({})]],
  ['such a copy for another domain', beside({ filters: [buildFilter({ domain: 'a' })] })],
  ['such a copy under another name', [bootstrap, [buildListener({}, 'a'), ...clusters]]],
  ['a copy without routes', beside({ routes: [] })],
  ['a copy with an unknown action', beside(UNKNOWN), '^unverified: .*unknown action'],
  ['only a cluster', [clusters], '^no-filter'],
])('the findings on %s', (_, configs, ...texts) => {
  expectFindings(analyze(LIMITS, ...configs), texts);
});

test.each([
  [{ address: { socket_address: { port_value: 80 } } }, 'port 80'],
  [{}, 'port unknown'],
])('names a listener with only %j and a default chain', (fields, name) => {
  const [default_filter_chain] = bootstrap.static_resources.listeners[0].filter_chains;
  const report = analyze({ domain: 'blog' }, { ...fields, default_filter_chain });
  expect(report.routes).toMatchObject([{ listener: name, descriptors: [{ knownDomain: false }] }]);
});

test('reports the ConfigMaps of a manifest that is too large to read them', {
  tags: 'slow',
}, () => {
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
    const limits = stringify(shop(rule('user'), { key: 'a', descriptors: [EXEMPT, rule('b')] }));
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
  ['nothing', '', 'the file has no Envoy'],
  ['prose', 'SECRET', 'the file has no Envoy'],
  ['a limits file', stringify(LIMITS), 'the file has no Envoy'],
  ['truncated JSON', '{"configs": [{"password": "SECRET', 'invalid YAML or JSON'],
  ['invalid YAML', 'a: |SECRET\n', 'invalid YAML or JSON'],
  ['a template', 'filter_chains: {{ SECRET }}', 'render it first'],
  ['a repeated key', '{"filter_chains": [{}], "filter_chains": []}', 'is repeated'],
  ['a text for a map', 'filter_chains: [{ filters: [{ config: SECRET }] }]', 'must be a map'],
  ['a text in a list', 'filter_chains: [{}, SECRET]', 'must be a list of maps'],
  ['a missing anchor', 'a: *SECRET', 'has no anchor'],
  ['a recursive alias', 'a: &a [*a]', 'too deeply'],
  ['a recursive map', 'a: &a { b: *a }', 'too deeply'],
  ['an alias bomb', `a0: &a0 x\n${aliasBomb}`, 'aliases expand'],
  ['200 empty levels', '['.repeat(200) + ']'.repeat(200), 'the file has no Envoy'],
  ['200 YAML levels', `${'- '.repeat(200)}a`, 'the file has no Envoy'],
  ['201 levels', '['.repeat(201) + ']'.repeat(201), 'too deeply'],
  ['deep nesting', '['.repeat(100_000), 'too deeply'],
  ['deep YAML nesting', `${'- '.repeat(20_000)}a\n- b`, 'cannot check'],
  ['a ConfigMap that lacks a |', 'kind: ConfigMap\ndata: { a: { b: SECRET } }', 'Add [|] after'],
  ['too much YAML', 'a'.repeat(2 ** 24 + 1), 'limited to 16 MiB'],
])('fails on %s, even beside a correct file', (_, text, cause) => {
  const report = analyze(LIMITS, bootstrap, text);
  expectFindings(report, [`^unreadable: .*${cause}`]);
  expect(report).toMatchObject({ routes: [], problems: [{ severity: 'error', file: '1' }] });
  expect(JSON.stringify(report)).not.toContain('SECRET');
});

const DEFAULTED = 'Defaulted container "SECRET" out of: envoy, sidecar\n';
const DUMP = JSON.stringify(bootstrap, null, 1);
test.each([
  ['a dump', DEFAULTED + DUMP],
  ['a dump on one line', DEFAULTED + JSON.stringify(bootstrap)],
  ['a dump with CRLF', (DEFAULTED + DUMP).replaceAll('\n', '\r\n')],
  ['a list, after a shell prompt', `[ann@SECRET ~]$ istioctl\n[\n${DUMP}]`],
  ['a dump that is too large for YAML', `${DEFAULTED}{"a": "${'a'.repeat(2 ** 24)}"}`],
])('points at the text above %s', (_, text) => {
  const report = analyze(LIMITS, text);
  expectFindings(report, ['^unreadable: .*other text precedes the JSON']);
  expect(report.problems).toMatchObject([{ line: 1 }]);
  expect(JSON.stringify(report)).not.toContain('SECRET');
});

test.each([DEFAULTED + DUMP.slice(0, -9), `{{- $a := 1 }}\n${DUMP}`])(
  'does not blame the first line of a truncated dump or a template (%#)',
  (text) => expectFindings(analyze(LIMITS, text), ['^unreadable: .*if it is a template']),
);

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

test.each([
  ['[yes, On, True, y]', true, false],
  ['[no, Off, False, n]', false, true],
  ['[only, ton, none, ton, {}]', false, false],
])('reads %s as Envoy does', (list, isTrue, isFalse) => {
  const root = toMessage(`a: ${list}`);
  for (const a of [root.get('a')].flat())
    expect([root.derive({ a }).isTrue('a'), root.derive({ a }).isFalse('a')]).toEqual([
      isTrue,
      isFalse,
    ]);
});

test.each<[string, string, object]>([
  ['merge keys', '{ <<: [{ a: b, c: d }, { a: e, f: g }], c: h }', { a: 'b', c: 'h', f: 'g' }],
  ['a repeated label', 'a: b\na: c', { a: 'c' }],
  ['numbers as written', 'a: 1.10\nb: !!binary YQ==\n? c', { a: '1.10', b: 'YQ==', c: null }],
  ['a redefined anchor', 'a: [&x [&y b], &y c, *x, *y]', { a: [['b'], 'c', ['b'], 'c'] }],
  [
    'type_url',
    "{ '@type': a.TypedStruct, type_url: b, value: { cD: e } }",
    { c_d: 'e', '@type': 'b' },
  ],
  ['typeUrl', '{"@type": "a.TypedStruct", "typeUrl": "b", "value": {}}', { '@type': 'b' }],
])('reads %s', (_, text, fields) => {
  expect(Object.fromEntries(toMessage(text).toJSON() as [string, unknown][])).toEqual(fields);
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
    const args = ['check', join(directory, limits), '--envoy', join(directory, config)];
    const result = await weirAsync(args);
    expect(result).toMatchObject({ code: 1, errors: [expect.stringContaining(text)] });
  }
});
