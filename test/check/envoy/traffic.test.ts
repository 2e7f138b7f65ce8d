import { readFileSync } from 'node:fs';
import { expect, test } from 'vitest';
import { LOOKALIKES } from './lookalikes.ts';
import {
  analyze,
  buildBootstrap,
  buildFilter,
  CLEAN,
  FILTER,
  header,
  item,
  mentioning,
  perRoute,
  rule,
  shop,
  typed,
  typedList,
  USER,
} from './support.ts';
import {
  apiKeys,
  CHECK,
  COST,
  getLimits,
  jwt,
  KEY,
  LIMITER,
  matchPath,
  readHeader,
  readMetadata,
  replace,
  rewrite,
  SUBJECT,
  send,
  TRAFFIC_MISTAKES,
  type Variant,
} from './traffic-cases.ts';

const checkVariant = (variant: Variant) => analyze(getLimits(variant), buildBootstrap(variant));

test.each(TRAFFIC_MISTAKES)(
  'reports $name until it is corrected',
  ({ broken, corrected, codes, text }) => {
    const report = checkVariant(broken);
    expect(report.codes).toEqual(codes);
    expect(report.problems).toContainEqual(mentioning(text));
    expect(checkVariant(corrected)).toMatchObject(CLEAN);
  },
);

test.each(Object.entries(LOOKALIKES))('accepts %s', (_, variant) => {
  const report = checkVariant(variant);
  expect(report).toMatchObject(CLEAN);
  expect(JSON.stringify(report.routes)).toMatch(/"[35]\/day"/);
});

test.each<[object, boolean]>([
  [{ exact: '/api/orders' }, true],
  [{ suffix: '/orders' }, true],
  [{ safe_regex: { regex: '/api/[^/]+/export' } }, true],
  [{ safe_regex: { regex: '^/api/\\d+$' } }, true],
  [{ safe_regex: { regex: '/api/[^/]+/export(\\?.*)?' } }, false],
  [{ safe_regex: { regex: '^/api/.*$' } }, false],
  [{ safe_regex: { regex: '/api/[^/]+' } }, false],
  [{ prefix: '/api/orders' }, false],
])('a query string defeats the :path matcher %j: %s', (matcher, isDefeated) => {
  const report = checkVariant(matchPath(matcher));
  expect(report).toMatchObject({ ...CLEAN, notes: isDefeated ? [mentioning('query string')] : [] });
});

const ADDRESS = item({ remote_address: {} });
const AUTHZ = {
  name: 'authz',
  typed_config: typed('extensions.filters.http.ext_authz.v3.ExtAuthz'),
};
const limitAddresses = (...filters: object[]): Variant => ({
  limits: shop(rule('remote_address')),
  host: typedList(ADDRESS),
  filters,
});
const costing = (format: string): Variant => ({
  routes: [typedList({ ...item(SUBJECT), hits_addend: { format } })],
  filters: [jwt(), LIMITER],
});

test.each<[string, Variant, string[]]>([
  [
    'an address limit after api_key_auth',
    limitAddresses(apiKeys(false), LIMITER),
    ["'api_key_auth' rejects"],
  ],
  ['an address limit after ext_authz', limitAddresses(AUTHZ, LIMITER), ["'authz' rejects"]],
  [
    'an address limit before authentication',
    limitAddresses(LIMITER, AUTHZ, buildFilter({}, 'second')),
    [],
  ],
  [
    'an address limit where authentication is off',
    {
      ...limitAddresses(AUTHZ, LIMITER),
      host: {
        typed_per_filter_config: {
          authz: { disabled: true },
          [FILTER]: perRoute({ rate_limits: [ADDRESS] }),
        },
      },
    },
    [],
  ],
  [
    'a header without authentication',
    send(header('user')),
    ['Set the header during authentication'],
  ],
  ['a header that jwt_authn sets', send(SUBJECT, jwt(), LIMITER), []],
  ['a header that jwt_authn does not set', send(KEY, jwt(), LIMITER), ['Set the header during']],
  ['a key that api_key_auth validates', send(readHeader('x-user'), apiKeys(false), LIMITER), []],
  [
    'a header that ext_authz may set',
    send(SUBJECT, AUTHZ, LIMITER),
    ["Check that 'authz' always sets"],
  ],
  [
    'a claim that a public route lacks',
    LOOKALIKES['a claim in a list that a public route shares'] as Variant,
    ['on some routes'],
  ],
  [
    'metadata from ext_authz, which one route disables',
    {
      filters: [AUTHZ, LIMITER],
      host: typedList(item(readMetadata('user', 'envoy.filters.http.ext_authz', 'id'))),
      routes: [
        { match: { prefix: '/web' }, typed_per_filter_config: { authz: { disabled: true } } },
        {},
      ],
    },
    ['on some routes'],
  ],
  ['a cost in bytes', costing('%REQ(content-length)%'), ['exceeds 1,000,000,000']],
  ['a cost in KiB', costing("%CEL(int(request.headers['content-length']) / 1024 + 1)%"), []],
  [
    'a rule for one source_cluster',
    {
      ...send({ source_cluster: {} }),
      limits: shop(rule('source_cluster', { value: 'frontend' })),
    },
    ['--service-cluster'],
  ],
])('the notes on %s', (_, variant, texts) => {
  expect(checkVariant(variant)).toMatchObject({ ...CLEAN, notes: texts.map(mentioning) });
});

test('a doubtful path does not hide a replaced key', () => {
  const path = { header_value_match: { descriptor_value: 'api', headers: [{ name: ':path' }] } };
  const actions = [path, KEY];
  const route = {
    ...typedList({ ...CHECK, actions }, { ...COST, actions }),
    ...rewrite({ prefix_rewrite: '/v1/' }),
  };
  const limits = shop({ key: 'header_match', descriptors: [rule('user')] });
  const checkRoute = (own: object) => analyze(limits, buildBootstrap({ routes: [own] }));
  const doubtful = checkRoute(route);
  expect(doubtful.codes).not.toContain('missing-input');
  expect(doubtful.notes).toContainEqual(mentioning('unless both calls get the same value'));
  const { problems } = checkRoute({ ...route, ...replace('x-api-key', 'upstream') });
  expect(problems).toContainEqual(mentioning('rewrites the header x-api-key'));
});

test('does not read runtime switches, as the guide says', () => {
  const layers = [{ name: 'static', static_layer: { 'ratelimit.http_filter_enforcing': 0 } }];
  const bootstrap = {
    ...buildBootstrap({ routes: [typedList(USER)] }),
    layered_runtime: { layers },
  };
  expect(analyze(shop(rule('user')), bootstrap)).toMatchObject(CLEAN);
  expect(readFileSync('docs/guides/checking-envoy.md', 'utf8')).toContain(
    'ratelimit.http_filter_enforcing',
  );
});
