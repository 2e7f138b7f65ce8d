/** Small edits of the shipped examples that leave tokens uncounted or slots unreleased, and their harmless neighbors. */
import { test } from 'vitest';
import { readProjectFile } from '../../integration/gateways/scenarios.ts';
import * as support from './support.ts';
import { AFTER, cel, http, LIMITER, lua, readMetadata, type Variant } from './traffic-cases.ts';

const { analyze, buildBootstrap, item, rule, shop, typed, typedList, USER } = support;
const LUA = / +- name: envoy\.filters\.http\.lua\n(?:.*\n){3}/;
const STREAM_DONE = / +apply_on_stream_done: true\n/;
const COPY = /(?<=metadata_namespace: identity, key: )\w+/g;
const SECOND_IDENTITY = /(?<=key: identity[^]+key: identity, path: \[\{ key: )\w+/;
const NO_USAGE = '^missing-input: no filter adds the metadata token.usage,';
const NO_RELEASE = '^unpaired: .*no item releases';
const OTHER_KEY = '^missing-input: .*writes other keys, but not the metadata identity:';

test.each<[example: string, slip: string, old: RegExp, replacement: string, finding: string]>([
  ['token-quota', 'no Lua filter', LUA, '', NO_USAGE],
  ['token-quota', 'a disabled Lua filter', /filter_context: .*/, 'disabled: true', NO_USAGE],
  ['token-quota', 'an early report', STREAM_DONE, '', '^missing-input: .*set apply_on_stream_done'],
  ['token-quota', 'a copy under another key', COPY, 'team', `${OTHER_KEY}user`],
  ['uploads', 'a copy under another key', COPY, 'team', `${OTHER_KEY}tenant`],
  ['uploads', 'a release for another key', SECOND_IDENTITY, 'user', `${OTHER_KEY}user`],
  ['uploads', 'an early release', STREAM_DONE, '', NO_RELEASE],
  ['uploads', 'a release of 0', /number: 1,/, 'number: 0,', NO_RELEASE],
  [
    'uploads',
    "a slot from the route's metadata",
    /( +)descriptor_key: weir_place\n/,
    '$&$1source: ROUTE_ENTRY\n',
    '^unpaired: .*Remove source',
  ],
])('%s fails with %s', (example, _, old, replacement, finding) => {
  const config = readProjectFile(`envoy/${example}.yaml`).replace(old, replacement);
  support.expectFindings(analyze(readProjectFile(`envoy/limits/${example}.yaml`), config), [
    finding,
  ]);
});

const fromBody = (side: string, key: string, metadata_namespace = 'body'): object =>
  http('json_to_metadata', 'JsonToMetadata', {
    [`${side}_rules`]: { rules: [{ on_present: { metadata_namespace, key } }] },
  });
const [MODEL, USAGE] = [fromBody('request', 'model'), fromBody('response', 'total')];
const read = (key: string): object => item(readMetadata('user', 'body', key));
const costing = (format: string, more: object = AFTER): object[] => [
  { ...USER, hits_addend: { number: 0 } },
  { ...USER, hits_addend: { format }, ...more },
];
const TOTAL = '%DYNAMIC_METADATA(body:total)%';
const sending = (items: object[], ...filters: object[]): Variant => ({
  routes: [typedList(...items)],
  filters,
});
const AUTHZ = http('ext_authz', 'ExtAuthz', {});
const CONSTANTS = http('set_metadata', 'Config', {
  metadata: [{ metadata_namespace: 'body', value: { model: 'a' } }],
});
const WRONG_KEY = '^missing-input: .*writes other keys';
const UNWRITTEN = '^missing-input: no filter adds';
const MAYBE = '^assumed: unless a filter supplies the input';
const byCel = (path: string): object[] => [item(cel(`metadata.filter_metadata['body']${path}`))];
const NO_WRITER = sending(costing(TOTAL), LIMITER);
const ROUTER = typed('extensions.filters.http.router.v3.Router', { upstream_http_filters: [{}] });
const OWN_NAMESPACE = support.buildFilter({ metadata_namespace: 'body' });

test.each<[string, Variant, ...string[]]>([
  ['a key from the body', sending([read('model')], MODEL, LIMITER)],
  ['another key', sending([read('name')], MODEL, LIMITER), WRONG_KEY],
  ['another key after ext_authz', sending([read('name')], AUTHZ, MODEL, LIMITER), MAYBE],
  ['a key from a later filter', sending([read('model')], LIMITER, MODEL), 'Move the rate limit'],
  ['a key from a second filter', sending([read('a')], MODEL, fromBody('request', 'a'), LIMITER)],
  ['a key of a script', sending([read('a')], lua('dynamicMetadata():set("body")'), MODEL, LIMITER)],
  ["a key in Weir's namespace", sending([read('a')], MODEL, OWN_NAMESPACE)],
  ['a constant', sending([read('model')], CONSTANTS, LIMITER)],
  ['another constant', sending([read('name')], CONSTANTS, LIMITER), WRONG_KEY],
  ['a key in CEL', sending(byCel('.model'), MODEL, LIMITER)],
  ['another key in CEL', sending(byCel('.name'), MODEL, LIMITER), WRONG_KEY],
  ['another quoted key in CEL', sending(byCel("['name']"), MODEL, LIMITER), WRONG_KEY],
  ['a method in CEL', sending(byCel('.size()'), MODEL, LIMITER)],
  ['a cost from the response', sending(costing(TOTAL), LIMITER, USAGE)],
  ['another cost', sending(costing(TOTAL), LIMITER, fromBody('response', 'a')), WRONG_KEY],
  ['an early cost', sending(costing(TOTAL, {}), USAGE, LIMITER), 'set apply_on_stream_done'],
  ['a cost without a writer', NO_WRITER, UNWRITTEN],
  [
    'a cost beside a body filter',
    sending(costing(TOTAL), fromBody('request', 'a', 'b'), LIMITER),
    UNWRITTEN,
  ],
  ['a cost that ext_proc may write', sending(costing(TOTAL), LIMITER, http('ext_proc', 'A', {}))],
  [
    'a cost from a cluster that is not in the input',
    { ...NO_WRITER, routes: [{ ...typedList(...costing(TOTAL)), route: { cluster: 'a' } }] },
    MAYBE,
  ],
  [
    "a cost from the router's upstream filters",
    { ...NO_WRITER, manager: { http_filters: [LIMITER, { typed_config: ROUTER }] } },
    MAYBE,
  ],
])('the findings on %s', (_, variant, ...texts) => {
  support.expectFindings(analyze(shop(rule('user')), buildBootstrap(variant)), texts);
});

test.each([
  { filters: [{}] },
  { cluster_type: {} },
  { typedExtensionProtocolOptions: { a: { httpFilters: [{}] } } },
])('a cluster with %j may write a cost', (fields) => {
  const bootstrap = buildBootstrap(NO_WRITER);
  Object.assign(bootstrap.static_resources.clusters[0], fields);
  support.expectFindings(analyze(shop(rule('user')), bootstrap), [MAYBE]);
});
