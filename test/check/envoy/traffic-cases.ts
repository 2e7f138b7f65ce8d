/**
 * Configurations whose effect shows only in traffic. traffic.test.ts checks the findings, and traffic.extended.test.ts counts
 * the requests that a real Envoy and Weir allow.
 */
import { buildBearer, LOCAL_JWKS } from '../../support/clients/jwt.ts';
import {
  buildFilter,
  FILTER,
  header,
  item,
  plainList,
  rule,
  type Setup,
  shop,
  TENANT,
  typed,
  typedList,
  USER,
} from './support.ts';

export const REQUESTS = 8;
export const HEADERS = {
  'x-user': 'ann',
  'x-tenant': 'acme',
  'x-plan': 'pro',
  'x-api-key': 'key',
  authorization: buildBearer({ sub: 'ann' }),
};

export interface Variant extends Setup {
  /** By default, each `user` has 3 requests. */
  readonly limits?: object;
  /** By default, `/api/orders`. */
  readonly path?: string;
  /** By default, HEADERS. */
  readonly headers?: Record<string, string>;
}

export const getLimits = ({ limits }: Variant): object => limits ?? shop(rule('user'));

export const http = (name: string, type: string, fields: object): object => ({
  name,
  typed_config: typed(`extensions.filters.http.${name}.v3.${type}`, fields),
});
export const LOGIN = { provider_name: 'login' };
export const requireAt = (prefix: string, requires: object = LOGIN): object => ({
  match: { prefix },
  requires,
});
export const jwt = (provider: object = {}, rules = [requireAt('/')]): object =>
  http('jwt_authn', 'JwtAuthentication', {
    providers: {
      login: {
        local_jwks: LOCAL_JWKS,
        payload_in_metadata: 'claims',
        claim_to_headers: [{ header_name: 'x-subject', claim_name: 'sub' }],
        ...provider,
      },
    },
    rules,
  });
export const mutate = (...request_mutations: object[]): object =>
  http('header_mutation', 'HeaderMutation', { mutations: { request_mutations } });
export const lua = (statement: string): object =>
  http('lua', 'Lua', {
    default_source_code: { inline_string: `function envoy_on_request(h) h:${statement} end` },
  });
const toMetadata = (remove: boolean, name = 'x-user'): object =>
  http('header_to_metadata', 'Config', {
    request_rules: [{ header: name, remove, on_header_present: { key: 'user' } }],
  });
export const apiKeys = (hide_credentials: boolean): object =>
  http('api_key_auth', 'ApiKeyAuth', {
    credentials: [{ key: 'ann', client: 'ann' }],
    key_sources: [{ header: 'x-user' }],
    forwarding: { header: 'x-subject', hide_credentials },
  });

export const LIMITER = buildFilter();
export const readMetadata = (descriptor_key: string, key: string, ...path: string[]): object => ({
  metadata: { descriptor_key, metadata_key: { key, path: path.map((own) => ({ key: own })) } },
});
export const readHeader = (header_name: string): object => header('user', { header_name });
export const cel = (text: string, more: object = {}): object => ({
  extension: {
    name: 'cel',
    typed_config: typed('extensions.rate_limit_descriptors.expr.v3.Descriptor', {
      descriptor_key: 'user',
      text,
      ...more,
    }),
  },
});
export const CLAIM = readMetadata('user', 'envoy.filters.http.jwt_authn', 'claims', 'sub');
export const KEY = readHeader('x-api-key');
export const SUBJECT = readHeader('x-subject');
const SET_SUBJECT = { header: { key: 'x-subject', value: '%REQ(x-user)%' } };
export const TOKEN_CLAIM = {
  extension: {
    name: 'claim',
    typed_config: typed('extensions.rate_limit_descriptors.jwt_claim.v3.Descriptor', {
      descriptor_key: 'user',
      header_name: 'authorization',
      value_prefix: 'Bearer ',
      claim_name: 'sub',
    }),
  },
};
export const overwrite = (key: string, value: string): object => ({
  header: { key, value },
  append_action: 'OVERWRITE_IF_EXISTS_OR_ADD',
});
export const replace = (key: string, value: string): object => ({
  request_headers_to_add: [overwrite(key, value)],
});
const COPY = readMetadata('user', 'envoy.filters.http.header_to_metadata', 'user');
export const send = (action: object, ...filters: object[]): Variant => ({
  routes: [typedList(item(action))],
  filters: filters.length > 0 ? filters : [LIMITER],
});

export interface TrafficMistake {
  readonly name: string;
  readonly broken: Variant;
  readonly corrected: Variant;
  readonly codes: readonly string[];
  /** A part of one of the messages. */
  readonly text: string;
  /** How many requests pass before and after the correction. By default, all and 3. */
  readonly allowed?: readonly [number, number];
}

const MISSING = ['missing-input'];
const addedLater = (name: string, action: object, writer: object): TrafficMistake => ({
  name: `${name} after the filter`,
  broken: send(action, LIMITER, writer),
  corrected: send(action, writer, LIMITER),
  codes: MISSING,
  text: 'Move the rate limit filter after',
});
const removed = (name: string, action: object, broken: object, kept: object): TrafficMistake => ({
  name: `a header that ${name} removes`,
  broken: send(action, broken, LIMITER),
  corrected: send(action, kept, LIMITER),
  codes: MISSING,
  text: 'removes the header',
});

const INPUT_MISTAKES: readonly TrafficMistake[] = [
  addedLater("jwt_authn's metadata", CLAIM, jwt()),
  addedLater('claim_to_headers', SUBJECT, jwt()),
  addedLater('a header for CEL', cel("request.headers['x-subject']"), jwt()),
  addedLater('header_mutation', SUBJECT, mutate({ append: SET_SUBJECT })),
  addedLater('api_key_auth', SUBJECT, apiKeys(false)),
  addedLater("Lua's header", SUBJECT, lua('headers():add("x-subject", "ann")')),
  addedLater(
    "Lua's metadata",
    readMetadata('user', 'auth', 'id'),
    lua('streamInfo():dynamicMetadata():set("auth", "id", "ann")'),
  ),
  addedLater(
    'header_to_metadata',
    readMetadata('user', 'envoy.filters.http.header_to_metadata', 'user'),
    toMetadata(false),
  ),
  addedLater(
    'set_metadata',
    readMetadata('user', 'auth', 'id'),
    http('set_metadata', 'Config', {
      metadata: [{ metadata_namespace: 'auth', value: { id: 'ann' } }],
    }),
  ),
  removed('jwt_authn', TOKEN_CLAIM, jwt(), jwt({ forward: true })),
  removed('header_mutation', header('user'), mutate({ remove: 'X-User' }), mutate({ remove: 'a' })),
  removed('header_to_metadata', header('user'), toMetadata(true), toMetadata(false)),
  removed('api_key_auth', header('user'), apiKeys(true), apiKeys(false)),
  {
    name: 'an early header mutation',
    broken: {
      ...send(header('user')),
      manager: {
        early_header_mutation_extensions: [
          {
            name: 'early',
            typed_config: typed(
              'extensions.http.early_header_mutation.header_mutation.v3.HeaderMutation',
              { mutations: [{ remove: 'x-user' }] },
            ),
          },
        ],
      },
    },
    corrected: send(header('user')),
    codes: MISSING,
    text: "'early' removes",
  },
  {
    name: 'a header that the router adds',
    broken: { routes: [{ ...plainList(item(SUBJECT)), request_headers_to_add: [SET_SUBJECT] }] },
    corrected: { routes: [{ ...plainList(USER), request_headers_to_add: [SET_SUBJECT] }] },
    codes: MISSING,
    text: 'request_headers_to_add sets the header x-subject',
  },
  {
    name: 'another payload_in_metadata',
    broken: send(CLAIM, jwt({ payload_in_metadata: 'payload' }), LIMITER),
    corrected: send(CLAIM, jwt(), LIMITER),
    codes: MISSING,
    text: 'payload_in_metadata',
  },
  {
    name: 'a JWT rule for another path',
    broken: {
      filters: [jwt({}, [requireAt('/admin')]), LIMITER],
      routes: [{ match: { prefix: '/api' }, ...plainList(item(CLAIM)) }, {}],
    },
    corrected: {
      filters: [jwt({}, [requireAt('/api')]), LIMITER],
      routes: [{ match: { prefix: '/api' }, ...plainList(item(CLAIM)) }, {}],
    },
    codes: MISSING,
    text: 'A rule of jwt_authn must match the route',
  },
  {
    name: 'metadata in another namespace',
    broken: send(readMetadata('user', 'envoy.lb', 'user'), toMetadata(false), LIMITER),
    corrected: send(COPY, toMetadata(false), LIMITER),
    codes: MISSING,
    text: 'no filter adds the metadata envoy.lb',
  },
];

export const AFTER = { apply_on_stream_done: true };
export const CHECK = { ...USER, hits_addend: { number: 0 } };
const REPORTED = { generic_key: { descriptor_key: 'weir_cost', descriptor_value: 'reported' } };
export const COST = {
  ...item(header('user'), REPORTED),
  ...AFTER,
  hits_addend: { number: 2 },
};
export const release = (namespace: string, key = 'weir_place'): object => ({
  ...item(header('tenant'), readMetadata('weir_place', namespace, key)),
  ...AFTER,
  hits_addend: { number: 1, is_negative_hits: true },
});
export const SLOTS = {
  limits: shop({ key: 'tenant', concurrent: { requests: 3, expires: '5m' } }),
};
const RENAMED = { ...SLOTS, filters: [buildFilter({ metadata_namespace: 'limits' })] };
export const BUDGET = {
  limits: shop(rule('user', { rate_limit: { unit: 'day', requests_per_unit: 5 } })),
};
const PAIRED = { corrected: { ...BUDGET, routes: [typedList(CHECK, COST)] }, codes: ['unpaired'] };

/** A budget whose check and cost both identify the client with `action`. */
export function charge(action: object, route: object, ...filters: object[]): Variant {
  const cost = { ...COST, ...item(action, REPORTED) };
  return {
    ...BUDGET,
    routes: [{ ...typedList({ ...CHECK, ...item(action) }, cost), ...route }],
    filters: filters.length > 0 ? filters : [LIMITER],
  };
}
export const rewrite = (fields: object): object => ({
  route: { cluster: 'application', ...fields },
});
/** Reads the second segment of the path. */
export const SEGMENT = cel(String.raw`re.extract(request.url_path, '^/[^/]+/([^/;]*).*', r'\1')`);
const changed = (
  name: string,
  action: object,
  route: object,
  ...later: object[]
): TrafficMistake => ({
  name: `a cost after ${name}`,
  broken: charge(action, route, LIMITER, ...later),
  corrected: charge(
    COPY,
    route,
    toMetadata(false, action === KEY ? 'x-api-key' : 'x-user'),
    LIMITER,
    ...later,
  ),
  codes: MISSING,
  text: "misses the client's counter",
});

const PAIR_MISTAKES: readonly TrafficMistake[] = [
  changed('the route replaces the key', KEY, replace('x-api-key', 'upstream')),
  changed('the route appends credentials', readHeader('authorization'), {
    request_headers_to_add: [{ header: { key: 'authorization', value: 'a' } }],
  }),
  changed('prefix_rewrite', cel('request.url_path'), rewrite({ prefix_rewrite: '/v1/' })),
  changed('a rewrite moves a segment', SEGMENT, rewrite({ prefix_rewrite: '/v1/' })),
  changed('host_rewrite_literal', readHeader(':authority'), rewrite({ host_rewrite_literal: 'a' })),
  changed(
    'header_mutation removes the key',
    header('user'),
    {},
    mutate({ remove: 'x-user' }),
    lua('logTrace("")'),
  ),
  changed(
    'header_mutation replaces the key',
    KEY,
    {},
    mutate({ append: overwrite('x-api-key', 'a') }),
  ),
  changed('Lua removes the key', header('user'), {}, lua('headers():remove("x-user")')),
  changed('api_key_auth hides the key', header('user'), {}, apiKeys(true)),
  {
    name: 'a slot without its release',
    broken: { ...SLOTS, routes: [typedList(TENANT)] },
    corrected: { ...SLOTS, routes: [typedList(TENANT, release(FILTER))] },
    codes: ['unpaired'],
    text: 'no item releases',
    allowed: [3, REQUESTS],
  },
  {
    name: 'a release that ignores metadata_namespace',
    broken: { ...RENAMED, routes: [typedList(TENANT, release(FILTER))] },
    corrected: { ...RENAMED, routes: [typedList(TENANT, release('limits'))] },
    codes: ['unpaired'],
    text: '{ key: limits, path: [{ key: weir_place }] }',
    allowed: [3, REQUESTS],
  },
  {
    name: 'a release whose header the router removes',
    broken: {
      ...SLOTS,
      routes: [{ ...typedList(TENANT, release(FILTER)), request_headers_to_remove: ['x-tenant'] }],
    },
    corrected: { ...SLOTS, routes: [typedList(TENANT, release(FILTER))] },
    codes: MISSING,
    text: 'request_headers_to_remove',
    allowed: [3, REQUESTS],
  },
  {
    ...PAIRED,
    name: 'a zero-hit check without a cost',
    broken: { ...BUDGET, routes: [typedList(CHECK)] },
    text: 'only with a cost of 0',
  },
  {
    ...PAIRED,
    name: 'a cost without a check',
    broken: { ...BUDGET, routes: [typedList(COST)] },
    text: 'only after the response',
  },
];

export const is = (name: string, string_match: object, more: object = {}): object => ({
  name,
  string_match,
  ...more,
});
export const when = (
  headers: object[],
  match: object = { prefix: '/api' },
  expect_match = true,
): Variant => ({
  limits: shop(rule('header_match')),
  routes: [
    {
      match,
      ...typedList(item({ header_value_match: { descriptor_value: 'a', expect_match, headers } })),
    },
  ],
});
export const API_ONLY = item({
  header_value_match: { descriptor_value: 'a', headers: [is(':path', { prefix: '/api' })] },
});
export const GET = is(':method', { exact: 'GET' });
const impossible = (name: string, broken: Variant, text: string): TrafficMistake => ({
  name,
  broken,
  corrected: when([GET, is(':path', { prefix: '/api/o' })]),
  codes: ['never-sent', 'unreached'],
  text,
});
export const listed = (action: object, key: string, fields: object): Variant => ({
  limits: shop(rule(key, fields)),
  routes: [{ match: { prefix: '/api' }, ...typedList(item(action)) }],
});
const unproducible = (
  action: object,
  key: string,
  [broken, corrected]: readonly [object, object],
  text: string,
): TrafficMistake => ({
  name: `the rule ${key} with ${JSON.stringify(broken)}`,
  broken: listed(action, key, broken),
  corrected: listed(action, key, corrected),
  codes: ['unreached'],
  text,
});
const MASKED = 'masked_remote_address';
const mask = (v4_prefix_mask_len: number): object => ({ [MASKED]: { v4_prefix_mask_len } });

export const ORDERS = { match: { prefix: '/api/orders' }, ...plainList(USER) };
const shadowed = (match: object, later: object = ORDERS.match): TrafficMistake => ({
  name: `the route ${JSON.stringify(later)} after ${JSON.stringify(match)}`,
  broken: { routes: [{ match }, { ...ORDERS, match: later }] },
  corrected: { routes: [{ ...ORDERS, match: later }, { match }] },
  codes: ['never-sent', 'unreached'],
  text: 'matches first',
});
const replaceHostList = (include_vh_rate_limits: boolean): Variant => ({
  limits: shop(
    rule('tenant', { rate_limit: { unit: 'day', requests_per_unit: 100 } }),
    rule('header_match'),
  ),
  host: { rate_limits: [API_ONLY] },
  routes: [
    { match: { prefix: '/api' }, ...rewrite({ rate_limits: [TENANT], include_vh_rate_limits }) },
    {},
  ],
});

const CONDITION_MISTAKES: readonly TrafficMistake[] = [
  shadowed({ path_separated_prefix: '/api' }),
  shadowed({ safe_regex: { regex: '/api(/.*)?' } }),
  shadowed({ path: '/api/orders' }, { path: '/api/orders' }),
  shadowed({ safe_regex: { regex: '/api/[a-z]+' } }, { path: '/api/orders' }),
  shadowed({ prefix: '/api' }, { safe_regex: { regex: '/api/[a-z]+' } }),
  shadowed({ prefix: '/', headers: [GET] }, { prefix: '/api', headers: [GET] }),
  {
    name: "a host's item for the path of a route that replaces it",
    broken: replaceHostList(false),
    corrected: replaceHostList(true),
    codes: ['never-sent', 'unreached'],
    text: 'Add the item to that route',
  },
  unproducible(
    mask(24),
    MASKED,
    [{ cidr: ['127.0.0.0/25'] }, { cidr: ['127.0.0.0/24'] }],
    'the rule has /25',
  ),
  impossible('two methods at once', when([GET, is(':method', { exact: 'POST' })]), 'of :method'),
  impossible('a lowercase method', when([is(':method', { exact: 'get' })]), 'uppercase'),
  impossible('a path outside the route', when([is(':path', { prefix: '/orders' })]), 'of :path'),
  impossible(
    'a header that is absent and has a value',
    when([{ name: 'x-plan', present_match: false }, is('x-plan', { exact: 'pro' })]),
    'requires and forbids',
  ),
  impossible(
    "the opposite of the route's condition",
    when([GET], { prefix: '/', headers: [GET] }, false),
    'requires and forbids',
  ),
  unproducible(
    mask(24),
    MASKED,
    [{ value: '127.0.0.0/16' }, { value: '127.0.0.0/24' }],
    '/24 networks, but the rule has /16',
  ),
  unproducible(
    mask(16),
    MASKED,
    [{ cidr: ['127.0.0.0/24'] }, { cidr: ['127.0.0.0/8'] }],
    '/16 networks, but the rule has /24',
  ),
  unproducible(
    readHeader(':path'),
    'user',
    [{ value: '/orders' }, { value: '/api/orders' }],
    "start with '/api'",
  ),
  unproducible(
    readHeader(':path'),
    'user',
    [{ value: '/orders*' }, { value: '/a*' }],
    "start with '/api'",
  ),
  unproducible(
    readHeader(':method'),
    'user',
    [{ value: 'get' }, { values: ['post', 'GET'] }],
    "use 'GET'",
  ),
];

export const TRAFFIC_MISTAKES = [...INPUT_MISTAKES, ...PAIR_MISTAKES, ...CONDITION_MISTAKES];

/** The limit applies to the plain path, but not if the request has a query string. */
export const matchPath = (string_match: object): Variant => when([is(':path', string_match)]);
