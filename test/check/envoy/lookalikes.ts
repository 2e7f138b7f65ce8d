/** Correct configurations that resemble the mistakes in traffic-cases.ts. */
import {
  buildFilter,
  FILTER,
  header,
  item,
  plainList,
  rule,
  shop,
  typed,
  typedList,
  USER,
} from './support.ts';
import {
  API_ONLY,
  BUDGET,
  CHECK,
  CLAIM,
  COST,
  charge,
  GET,
  is,
  jwt,
  KEY,
  LIMITER,
  LOGIN,
  lua,
  mutate,
  ORDERS,
  overwrite,
  readHeader,
  replace,
  requireAt,
  rewrite,
  SEGMENT,
  SUBJECT,
  send,
  TOKEN_CLAIM,
  type Variant,
  when,
} from './traffic-cases.ts';

const afterRoute = (match: object, later: object = ORDERS.match): Variant => ({
  routes: [{ match }, { ...ORDERS, match: later }],
});
export const WRAPPED = {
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

/** Each allows 3 requests. */
export const LOOKALIKES: Readonly<Record<string, Variant>> = {
  ExtensionWithMatcher: { filters: [WRAPPED], routes: [plainList(USER)] },
  "a list under ExtensionWithMatcher's name": {
    filters: [WRAPPED],
    routes: [JSON.parse(JSON.stringify(typedList(USER)).replace(`"${FILTER}"`, '"unless-health"'))],
  },
  'an optional JWT beside an API key': {
    ...send(readHeader('authorization')),
    filters: [
      jwt({}, [requireAt('/', { requires_any: { requirements: [LOGIN, { allow_missing: {} }] } })]),
      LIMITER,
    ],
    headers: { authorization: 'ApiKey abc' },
  },
  'a claim in a list that a public route shares': {
    filters: [jwt({}, [requireAt('/api')]), LIMITER],
    host: typedList(item(CLAIM)),
    routes: [{ match: { prefix: '/public' } }, { match: { prefix: '/api' } }],
  },
  'a removed header that jwt_authn sets on only some routes': {
    filters: [mutate({ remove: 'x-subject' }), jwt({}, [requireAt('/api')]), LIMITER],
    host: typedList(item(SUBJECT)),
    routes: [{ match: { prefix: '/public' } }, { match: { prefix: '/api' } }],
  },
  'a route that shares only the start of a segment': afterRoute({
    path_separated_prefix: '/api/order',
  }),
  'an earlier route for one path': afterRoute({ path: '/api' }, { prefix: '/api' }),
  'an earlier expression for short paths': afterRoute(
    { safe_regex: { regex: '/api[^/]*' } },
    { prefix: '/api' },
  ),
  'an earlier route for a query': afterRoute({ prefix: '/', query_parameters: [{ name: 'a' }] }),
  'an earlier route without a header': afterRoute({
    prefix: '/',
    headers: [{ name: 'x-user', present_match: false }],
  }),
  'an earlier route in another case': afterRoute(
    { prefix: '/API' },
    { prefix: '/API', case_sensitive: false },
  ),
  'a later expression with alternatives': afterRoute(
    { prefix: '/web' },
    { safe_regex: { regex: '/web/a|/api/orders' } },
  ),
  'a hidden copy of a route': { routes: [ORDERS, ORDERS] },
  'a cost after the route appends to the key': charge(KEY, {
    request_headers_to_add: [{ header: { key: 'x-api-key', value: 'a' } }],
  }),
  'a cost after the route copies the key': charge(
    header('user'),
    replace('x-user', '%REQ(x-user)%'),
  ),
  'a cost after a rewrite of something else': charge(
    header('user'),
    rewrite({ prefix_rewrite: '/v1/' }),
  ),
  'a cost after a rewrite to the same prefix': charge(
    readHeader(':path'),
    rewrite({ prefix_rewrite: '/' }),
  ),
  'a cost after a rewrite that leaves its segment in place': charge(SEGMENT, {
    match: { prefix: '/api/' },
    ...rewrite({ prefix_rewrite: '/v1/' }),
  }),
  'a cost after a script removes the key from the response': charge(
    header('user'),
    {},
    LIMITER,
    lua('logTrace("") end function envoy_on_response(h) h:headers():remove("x-user")'),
  ),
  'a cost after a change before the check': charge(
    header('user'),
    {},
    mutate({ append: overwrite('x-user', 'a') }),
    LIMITER,
  ),
  'a cost after a script that may remove the key': charge(
    header('user'),
    {},
    LIMITER,
    lua('logTrace("") if h:headers():get("x-debug") then h:headers():remove("x-user") end'),
  ),
  'the jwt_claim action': send(TOKEN_CLAIM),
  'a route that jwt_authn exempts': {
    filters: [jwt({}, [{ match: { prefix: '/api' } }, requireAt('/')]), LIMITER],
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
