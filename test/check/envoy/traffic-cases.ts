/**
 * Configurations whose effect shows only in traffic. traffic.test.ts checks the findings, and traffic.system.test.ts counts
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
  authorization: buildBearer({ sub: 'ann' }),
};

export interface Variant extends Setup {
  /** By default, each `user` has 3 requests. */
  readonly limits?: object;
  /** By default, `/api/orders`. */
  readonly path?: string;
}

export const getLimits = ({ limits }: Variant): object => limits ?? shop(rule('user'));

const http = (name: string, type: string, fields: object): object => ({
  name,
  typed_config: typed(`extensions.filters.http.${name}.v3.${type}`, fields),
});
const jwt = (provider: object = {}, rules: object[] = []): object =>
  http('jwt_authn', 'JwtAuthentication', {
    providers: {
      login: {
        local_jwks: LOCAL_JWKS,
        payload_in_metadata: 'claims',
        claim_to_headers: [{ header_name: 'x-subject', claim_name: 'sub' }],
        ...provider,
      },
    },
    rules: [...rules, { match: { prefix: '/' }, requires: { provider_name: 'login' } }],
  });
const mutate = (...request_mutations: object[]): object =>
  http('header_mutation', 'HeaderMutation', { mutations: { request_mutations } });
const lua = (statement: string): object =>
  http('lua', 'Lua', {
    default_source_code: { inline_string: `function envoy_on_request(h) h:${statement} end` },
  });
const toMetadata = (remove: boolean): object =>
  http('header_to_metadata', 'Config', {
    request_rules: [{ header: 'x-user', remove, on_header_present: { key: 'user' } }],
  });
const apiKeys = (hide_credentials: boolean): object =>
  http('api_key_auth', 'ApiKeyAuth', {
    credentials: [{ key: 'ann', client: 'ann' }],
    key_sources: [{ header: 'x-user' }],
    forwarding: { header: 'x-subject', hide_credentials },
  });

const LIMITER = buildFilter();
const readMetadata = (descriptor_key: string, key: string, ...path: string[]): object => ({
  metadata: { descriptor_key, metadata_key: { key, path: path.map((own) => ({ key: own })) } },
});
const readHeader = (header_name: string): object => header('user', { header_name });
const cel = (text: string): object => ({
  extension: {
    name: 'cel',
    typed_config: typed('extensions.rate_limit_descriptors.expr.v3.Descriptor', {
      descriptor_key: 'user',
      text,
    }),
  },
});
export const CLAIM = readMetadata('user', 'envoy.filters.http.jwt_authn', 'claims', 'sub');
const SUBJECT = readHeader('x-subject');
const SET_SUBJECT = { header: { key: 'x-subject', value: '%REQ(x-user)%' } };
const TOKEN_CLAIM = {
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
const send = (action: object, ...filters: object[]): Variant => ({
  routes: [typedList(item(action))],
  filters: filters.length > 0 ? filters : [LIMITER],
});

interface TrafficMistake {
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
];

const AFTER = { apply_on_stream_done: true };
const CHECK = { ...USER, hits_addend: { number: 0 } };
const COST = {
  ...item(header('user'), {
    generic_key: { descriptor_key: 'weir_cost', descriptor_value: 'reported' },
  }),
  ...AFTER,
  hits_addend: { number: 2 },
};
const release = (namespace: string): object => ({
  ...item(header('tenant'), readMetadata('weir_place', namespace, 'weir_place')),
  ...AFTER,
  hits_addend: { number: 1, is_negative_hits: true },
});
const SLOTS = { limits: shop({ key: 'tenant', concurrent: { requests: 3, expires: '5m' } }) };
const RENAMED = { ...SLOTS, filters: [buildFilter({ metadata_namespace: 'limits' })] };
const BUDGET = {
  limits: shop(rule('user', { rate_limit: { unit: 'day', requests_per_unit: 5 } })),
};
const PAIRED = { corrected: { ...BUDGET, routes: [typedList(CHECK, COST)] }, codes: ['unpaired'] };

const PAIR_MISTAKES: readonly TrafficMistake[] = [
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

const is = (name: string, string_match: object, more: object = {}): object => ({
  name,
  string_match,
  ...more,
});
const when = (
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
const GET = is(':method', { exact: 'GET' });
const impossible = (name: string, broken: Variant, text: string): TrafficMistake => ({
  name,
  broken,
  corrected: when([GET, is(':path', { prefix: '/api/o' })]),
  codes: ['never-sent', 'unreached'],
  text,
});
const listed = (action: object, key: string, fields: object): Variant => ({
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

const CONDITION_MISTAKES: readonly TrafficMistake[] = [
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

const WRAPPED = {
  name: 'unless-health',
  typed_config: typed('extensions.common.matching.v3.ExtensionWithMatcher', {
    xds_matcher: {
      matcher_tree: {
        input: {
          name: 'path',
          typed_config: typed('type.matcher.v3.HttpRequestHeaderMatchInput', {
            header_name: ':path',
          }),
        },
        exact_match_map: {
          map: {
            '/health': {
              action: {
                name: 'skip',
                typed_config: typed('extensions.filters.common.matcher.action.v3.SkipFilter'),
              },
            },
          },
        },
      },
    },
    extension_config: LIMITER,
  }),
};
const replace = (key: string, value: string): object => ({
  request_headers_to_add: [{ header: { key, value }, append_action: 'OVERWRITE_IF_EXISTS_OR_ADD' }],
});
const API_ONLY = item({
  header_value_match: { descriptor_value: 'a', headers: [is(':path', { prefix: '/api' })] },
});

/** These resemble the mistakes, but each allows 3 requests. */
export const LOOKALIKES: Readonly<Record<string, Variant>> = {
  ExtensionWithMatcher: { filters: [WRAPPED], routes: [plainList(USER)] },
  "a list under ExtensionWithMatcher's name": {
    filters: [WRAPPED],
    routes: [JSON.parse(JSON.stringify(typedList(USER)).replace(`"${FILTER}"`, '"unless-health"'))],
  },
  'the jwt_claim action': send(TOKEN_CLAIM),
  'a route that jwt_authn exempts': {
    filters: [jwt({}, [{ match: { prefix: '/api' } }]), LIMITER],
    routes: [{ match: { prefix: '/api' }, ...typedList(item(TOKEN_CLAIM)) }],
  },
  'filters before and after jwt_authn that share a list': {
    filters: [LIMITER, jwt(), buildFilter({}, 'second')],
    routes: [plainList(item(CLAIM))],
  },
  "a client's header that is removed and then set": send(
    SUBJECT,
    mutate({ remove: 'x-subject' }),
    jwt(),
    LIMITER,
  ),
  'a removed header that a script may set': send(
    header('user'),
    mutate({ remove: 'x-user' }),
    lua('headers():add("x-" .. "user", "ann")'),
    LIMITER,
  ),
  'a header that a later script rewrites': send(
    header('user'),
    LIMITER,
    lua('headers():replace("x-user", h:headers():get("x-user"):upper())'),
  ),
  'a header that the router removes': {
    routes: [{ ...plainList(USER), request_headers_to_remove: ['x-user'] }],
  },
  'a header that the router forwards': {
    routes: [{ ...plainList(USER), ...replace('x-user', 'shop/%REQ(X-User)%') }],
  },
  'credentials that the router replaces': {
    routes: [{ ...plainList(item(readHeader('authorization'))), ...replace('authorization', 'a') }],
  },
  'a disabled filter that would remove the header': send(
    header('user'),
    { ...mutate({ remove: 'x-user' }), disabled: true },
    LIMITER,
  ),
  'a check on every route and a cost on one': {
    ...BUDGET,
    routes: [{ match: { prefix: '/api' }, ...typedList(CHECK, COST) }, typedList(CHECK)],
  },
  'one list for routes that cannot all meet it': {
    limits: shop(rule('header_match')),
    routes: ['/web', '/api'].map((prefix) => ({ match: { prefix }, ...typedList(API_ONLY) })),
  },
  'one list for routes whose paths do not all have a rule': {
    limits: shop(rule('user', { value: '/api/orders' })),
    routes: ['/web', '/api'].map((prefix) => ({
      match: { prefix },
      ...typedList(item(readHeader(':path'))),
    })),
  },
  'a method in any case': when([is(':method', { exact: 'get', ignore_case: true })]),
  'a route in any case': when([is(':path', { prefix: '/api' })], {
    prefix: '/API',
    case_sensitive: false,
  }),
  'a prefix, a suffix and an exception': when([
    is(':path', { suffix: 'orders' }),
    is(':path', { prefix: '/api/health' }, { invert_match: true }),
  ]),
  'the negation of two conditions': when(
    [GET, is('x-plan', { exact: 'free' })],
    { prefix: '/', headers: [GET] },
    false,
  ),
};

/** The limit applies to the plain path, but not if the request has a query string. */
export const matchPath = (string_match: object): Variant => when([is(':path', string_match)]);
