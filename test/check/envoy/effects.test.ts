/** What an action sends and reads, and what the filters and the router do to a request. */
import { expect, test } from 'vitest';
import { formatEntries, predictEntries } from '../../../src/check/envoy/actions.ts';
import type { Chain } from '../../../src/check/envoy/filters.ts';
import { Findings } from '../../../src/check/envoy/findings.ts';
import { findKeyedNamespaces, listReads } from '../../../src/check/envoy/item-inputs.ts';
import { listSteps, type Step } from '../../../src/check/envoy/request-steps.ts';
import { listRoutes, type Route } from '../../../src/check/envoy/routes.ts';
import { header, item, toMessage, typed } from './support.ts';
import * as cases from './traffic-cases.ts';

const { apiKeys, cel, http, jwt, LOGIN, lua, mutate, overwrite, requireAt, rewrite } = cases;
const shorten = (inputs: readonly string[]): string =>
  inputs.join().replaceAll(/the \w+ (?:envoy\.filters\.http\.)?/g, '');

const constant = (action: string, descriptor_value = 'a', more = {}): object => ({
  [action]: { descriptor_value, ...more },
});
const metadata = (source: unknown): object => ({
  metadata: { descriptor_key: 'user', metadata_key: { key: 'auth' }, source },
});
const extension = (type: string, fields = {}): object => ({
  extension: { name: 'own', typed_config: typed(type, fields) },
});

test.each<[object, string]>([
  [constant('genericKey', '50%OFF', { descriptor_key: 'sale' }), 'sale=50%OFF'],
  [constant('generic_key', '%REQ(a)%'), 'generic_key=%REQ(a)%, assumed'],
  [constant('remote_address_match', '%ADDRESS%'), 'remote_address_match=*'],
  [constant('remote_address_match'), 'remote_address_match=a'],
  [constant('header_value_match', 'a', { headers: [{ name: 'B' }] }), 'header_match=a, reads b'],
  [{ destination_cluster: {} }, 'destination_cluster=app'],
  [header('user', { skip_if_absent: 'y' }), '[user=*], reads x-user'],
  [header('user', { skip_if_absent: true, default_value: 'a' }), 'user=*, reads x-user'],
  [header('user', { descriptor_key: '' }), 'invalid, reads x-user'],
  [{ remote_address: null }, 'invalid'],
  [{}, 'invalid'],
  [metadata('dynamic'), 'user=*, reads auth'],
  [metadata('ROUTE_ENTRY'), 'user=*'],
  [cases.CLAIM, 'user=*, reads jwt_authn:claims'],
  [cel('request.path + request.host', { skip_if_error: true }), '[user=*], reads :path,:authority'],
  [cel(`metadata.filter_metadata['a.b'].c + request.headers[":a"]`), 'user=*, reads :a,a.b'],
  [extension('type.matcher.v3.HeaderMatchInput', { header_name: 'a' }), 'own=*, reads a'],
  [extension('a.rate_limit_descriptors.b.v3.Descriptors'), 'unverified'],
])('the action %j gives %s', (action, text) => {
  const [message, findings] = [toMessage(item(action)), new Findings()];
  const entries = predictEntries(message, { cluster: 'app', conditions: [] }, findings);
  const codes = findings.list(() => false).map(({ code }) => code);
  const inputs = shorten(listReads(message, findKeyedNamespaces([])).map(({ input }) => input));
  const parts = [entries && formatEntries(entries), ...codes, inputs && `reads ${inputs}`];
  expect(parts.filter(Boolean).join(', ')).toBe(text);
});

/** Describes the first filter, or else the router, on a route for /api/. */
function describeFirstStep(filters: object[], fields: object): string {
  const host = toMessage({ routes: [{ match: { prefix: '/api/' }, ...fields }] });
  const [route] = listRoutes(toMessage({}), host);
  const chain = { filters: filters.map(toMessage) } as Partial<Chain> as Chain;
  const [step] = listSteps(route as Route, chain) as [Step];
  const {
    adds,
    addsFromResponse: reports = [],
    removes,
    changes,
    verified,
    isOpaque,
    isOff,
    isConditional,
  } = step;
  return [
    ...Object.entries({ adds, reports, removes, changes }).map(
      ([verb, own]) => own[0] && `${verb} ${shorten(own)}`,
    ),
    verified && `verifies ${shorten(verified) || 'nothing'}`,
    ...Object.entries({ isOpaque, isOff, isConditional }).map(([name, isSet]) => isSet && name),
  ]
    .filter(Boolean)
    .join(' ');
}

const BARE = { payload_in_metadata: '', claim_to_headers: [] };
const forwarding = (fields: object): object => jwt({ ...BARE, forward: true, ...fields }, []);
const rules = (list: object[], more = {}): object =>
  http('jwt_authn', 'JwtAuthentication', {
    providers: { login: { header_in_metadata: 'h' } },
    requirement_map: { named: LOGIN },
    rules: list,
    ...more,
  });
const ADDS = 'adds jwt_authn,jwt_authn:h';
const KEPT = `${ADDS} verifies nothing`;
const providers = { a: {}, b: { forward: true }, c: null };
const REQUIRED = `${ADDS} removes authorization verifies nothing`;
const append = (value: string, more = {}): object => ({ header: { key: 'A', value }, ...more });
const IF_ABSENT = { append_action: 'ADD_IF_ABSENT' };
const keys = (...key_sources: object[]): object => http('api_key_auth', 'A', { key_sources });
const OFF = { ...apiKeys(true), disabled: true };
const inject = (fields: object): object => http('credential_injector', 'A', fields);
const CREDENTIAL = { credential: { typed_config: { header: 'a' } } };
const UPSTREAM = { allowed_upstream_headers: { patterns: [{ exact: 'a' }, { prefix: 'b' }] } };
const http_service = { authorization_response: UPSTREAM };
const VARIABLE = 'envoy_on_request headers:add("a") headers:remove(":b")';
const MISSING = { on_header_missing: { metadata_namespace: 'a' } };
const script = (inline_code: string): object => http('lua', 'Lua', { inline_code });

test.each<[string, object, string, object?]>([
  ['cors', { name: 'envoy.filters.http.cors' }, ''],
  ['an unknown filter', http('constructor', 'A', {}), 'isOpaque'],
  ['a known name without a configuration', { name: 'a.lua.v3.b' }, 'isOpaque'],
  ['a filter that the route disables', apiKeys(true), 'isOpaque isOff', { disabled: true }],
  ['an enabled filter', OFF, 'adds x-subject verifies x-subject,x-user isOpaque', {}],
  ['a required token', rules([requireAt('/api')]), REQUIRED],
  ['a named requirement', rules([{ match: { prefix: '/' }, requirement_name: 'named' }]), REQUIRED],
  ['an exemption after the rule', rules([requireAt('/'), { match: { prefix: '/' } }]), REQUIRED],
  ['an exemption elsewhere', rules([{ match: { prefix: '/web' } }, requireAt('/')]), REQUIRED],
  ['an exempt path', rules([{ match: { path: '/api/a' } }, requireAt('/')]), KEPT],
  ['a token for one path', rules([requireAt('/api/a')]), KEPT],
  ['an optional token', rules([requireAt('/', { allow_missing: {} })]), ADDS],
  ['a token for other routes', rules([requireAt('/web')]), ''],
  ['filter_state_rules', rules([], { filter_state_rules: {} }), ADDS],
  ['forward_payload_header', forwarding({ forward_payload_header: 'a' }), 'adds a'],
  ['a token in a cookie', jwt({ ...BARE, from_cookies: ['a'] }), 'verifies nothing'],
  ['a provider that forwards', rules([requireAt('/')], { providers }), 'verifies nothing'],
  ['one source of API keys', keys({ header: 'a' }), 'verifies a'],
  ['two sources of API keys', keys({ header: 'a' }, { query: 'b' }), 'verifies nothing'],
  ['basic_auth', http('basic_auth', 'A', { forward_username_header: 'a' }), 'adds a verifies a'],
  ['oauth2', http('oauth2', 'A', {}), 'verifies nothing isOpaque'],
  ['ext_authz', http('ext_authz', 'A', { http_service }), 'adds ext_authz,a verifies a isOpaque'],
  ['default credentials', inject(CREDENTIAL), 'isOpaque'],
  ['injected credentials', inject({ overwrite: true }), 'changes authorization isOpaque'],
  ['an injected header', inject({ overwrite: true, ...CREDENTIAL }), 'changes a isOpaque'],
  ['no mutations', http('header_mutation', 'A', {}), ''],
  ['an appended value', mutate({ append: append('b') }), 'adds a'],
  ['a default value', mutate({ append: append('b', IF_ABSENT) }), 'isOpaque'],
  ['a new value', mutate({ remove: 'a' }, { append: append('b') }), 'adds a removes a changes a'],
  ['a response rule', http('header_to_metadata', 'A', { response_rules: [MISSING] }), 'reports a'],
  ['the old set_metadata', http('set_metadata', 'A', { metadata_namespace: 'a' }), 'adds a'],
  ['a script that replaces', lua("headers():replace( 'a', 1)"), 'adds a changes a isOpaque'],
  ['a script that reads first', lua("headers():add('ab', h:get( 'ab'))"), 'isOpaque'],
  ['a script that sets metadata', lua("dynamicMetadata():set( 'a.b', 1)"), 'adds a.b isOpaque'],
  ['a script with a variable', script(VARIABLE), 'adds a changes :b isOpaque'],
  ['a script with a condition', script('envoy_on_request if'), 'isOpaque isConditional'],
  ['a script for responses', script('envoy_on_response headers:add("a")'), 'isOpaque'],
])('the effects of %s', (_, filter, text, override) => {
  const typed_per_filter_config = override && { other: {}, api_key_auth: override };
  expect(describeFirstStep([filter], { typed_per_filter_config })).toBe(text);
});

const adding = (option: object, more = {}): object => ({
  request_headers_to_add: [option],
  ...more,
});
const REMOVE = { request_headers_to_remove: ['a', 'b'] };

test.each<[object, string]>([
  [adding(append('b', { append: 'off' })), 'adds a changes a'],
  [adding(append('b'), REMOVE), 'adds a removes b changes a'],
  [adding({ header: { key: 'authorization', value: 'a' }, ...IF_ABSENT }), ''],
  [adding(overwrite('a', '%REQ(b)%')), 'adds a'],
  [adding(overwrite('a', '%REQ(b)%/c')), 'adds a changes a'],
  [adding(overwrite('a', 'c/%REQ(a)%')), 'changes a'],
  [adding(overwrite('a', '%ENVIRONMENT(KEY)%')), 'adds a changes a'],
  [rewrite({ auto_host_rewrite: true }), 'changes :authority,host'],
  [rewrite({ auto_host_rewrite: false }), ''],
  [rewrite({ regexRewrite: {} }), 'changes :path'],
  [{ ...rewrite({ prefix_rewrite: '/' }), match: undefined }, 'changes :path'],
])('the effects of the route %j', (route, text) => {
  expect(describeFirstStep([], route)).toBe(text);
});
