/** What the check says about exemptions, for which the advice about limits is wrong. */
import { describe, expect, test } from 'vitest';
import { formatRoutes } from '../../../src/cli/check/route-table.ts';
import {
  analyze,
  buildBootstrap,
  buildFilter,
  expectFindings,
  header,
  item,
  mentioning,
  rule,
  type Setup,
  shop,
  TENANT,
  typedList,
  USER,
} from './support.ts';
import { AFTER, is, jwt, LIMITER, readHeader, SUBJECT } from './traffic-cases.ts';

const constant = (descriptor_key: string): object =>
  item({ generic_key: { descriptor_key, descriptor_value: 'a' } });
const matching = (name: string, exact: string): object =>
  item({
    header_value_match: {
      descriptor_key: 'user',
      descriptor_value: 'a',
      headers: [is(name, { exact })],
    },
  });
const byPath = (match: object): object =>
  item({
    header_value_match: {
      descriptor_key: 'user',
      descriptor_value: 'a',
      headers: [is(':path', match)],
    },
  });
const SITE = constant('site');
const SITE_RULE = rule('site', { rate_limit: { name: 'site', unit: 'day', requests_per_unit: 3 } });
const ADDRESS = item({ remote_address: {} });
const HEALTH = matching(':path', '/healthz');
const AUTHENTICATED = { filters: [jwt(), LIMITER] };

const run = (rules: object[], items: object[], setup: Setup = {}) =>
  analyze(shop(...rules, SITE_RULE), buildBootstrap({ host: typedList(...items, SITE), ...setup }));

describe.each([
  {
    form: { exempt: true },
    gain: 'evade every limit[.]',
    row: 'exempt, lifts every limit of the call except bans',
  },
  {
    form: { rate_limit: { unlimited: true, replaces: [{ name: 'site' }] } },
    gain: 'evade every limit that the exemption replaces',
    row: 'unlimited, replaces site',
  },
])('the exemption $row', ({ form, gain, row }) => {
  const anyone = { key: 'user', ...form };
  const admin = { ...anyone, value: 'admin' };
  const network = { key: 'remote_address', cidr: ['10.0.0.0/8'], ...form };
  const tenant = { key: 'tenant', values: ['a', 'b'], descriptors: [anyone] };
  const ownList = { routes: [{ match: { prefix: '/a' }, ...typedList(SITE) }, {}] };

  test('is in the table', () => {
    expect(formatRoutes(run([anyone], [USER]).routes)[1]).toBe(`  shop  user=*  ${row}`);
  });

  test.each<[string, object[], object[], Setup, ...string[]]>([
    ['a header', [admin], [USER], {}, `^evasion: .*choose x-user .*${gain}`],
    ['a header that also has a limit', [admin, rule('user')], [USER], {}, gain],
    ['a condition on a header', [anyone], [matching('X-Job', 'a')], {}, `x-job .*${gain}`],
    ['a user-agent', [admin], [item(readHeader('user-agent'))], {}, `${gain}.*by path instead`],
    ['one of two headers', [tenant], [item(header('tenant'), header('user'))], {}, 'x-tenant'],
    ['a verified header', [admin], [item(SUBJECT)], AUTHENTICATED],
    ['an exact path', [anyone], [HEALTH], {}],
    ['the end of a path', [anyone], [byPath({ suffix: '.css' })], {}, `query string.*${gain}`],
    ['an open expression', [anyone], [byPath({ safe_regex: { regex: '.*[.]js' } })], {}, gain],
    ['a closed expression', [anyone], [byPath({ safe_regex: { regex: '[^?]*[.]js' } })], {}],
    ['a wildcard', [{ ...anyone, values: ['/a', '*.js'] }], [item(readHeader(':path'))], {}, gain],
    ['a prefix', [{ ...anyone, value: '/static/*' }], [item(readHeader(':path'))], {}],
    ['a host', [admin], [item(readHeader(':authority'))], {}],
    ['an address after authentication', [network], [ADDRESS], AUTHENTICATED],
    ['a forwarded address', [network], [ADDRESS], { manager: { use_remote_address: false } }, gain],
    ['an item that repeats after the response', [network], [ADDRESS, { ...ADDRESS, ...AFTER }], {}],
    ['an item that a route omits', [network], [ADDRESS], ownList, 'that exemption does not apply'],
    ['no item', [network], [], {}, '^unreached: .*this exemption never applies'],
  ])('with %s', (_, rules, items, setup, ...texts) => {
    expectFindings(run(rules, items, setup), texts);
  });

  test.each<[object, object, ...string[]]>([
    [{ requests_per_unit: 0 }, {}],
    [{ requests_per_unit: 1 }, {}, '^counted-twice'],
    [{ requests_per_unit: 0, plans: { pro: 5 } }, {}, '^counted-twice'],
    [{ requests_per_unit: 0 }, { limit: {} }, '^counted-twice'],
  ])('in two filters, beside the limit %j and with %j in its item', (limit, more, ...texts) => {
    const ban = {
      key: 'remote_address',
      cidr: ['198.51.100.0/24'],
      rate_limit: { unit: 'day', ...limit },
    };
    const address = { ...ADDRESS, ...more };
    const filters = [buildFilter({ rate_limits: [address] }, 'address'), LIMITER];
    expectFindings(run([network, ban], [address], { filters }), texts);
  });
});

test.each<[string, object[], ...string[]]>([
  ['always exempt', [constant('user'), SITE]],
  ['exempt whenever it makes a call', [HEALTH]],
  ['exempt on one path', [HEALTH, SITE], '^required-key: .*unless they are exempt'],
  ['exempt for one network', [ADDRESS], '^required-key: .*unless they are exempt'],
  ['never exempt', [SITE], '^required-key: .*its requests[.]'],
])('a route that lacks a required key, and is %s', (_, items, ...texts) => {
  const network = { key: 'remote_address', cidr: ['10.0.0.0/8'], exempt: true };
  const limits = {
    ...shop(SITE_RULE, network, { key: 'user', exempt: true }),
    required_keys: ['tenant'],
  };
  const routes = [
    { match: { prefix: '/a' }, ...typedList(TENANT, SITE, ADDRESS, constant('user')) },
    typedList(...items),
  ];
  expectFindings(analyze(limits, buildBootstrap({ routes })), texts);
});

test('a descriptor keeps the remarks about limits only if it can also match a limit', () => {
  const admin = { key: 'user', value: 'admin', exempt: true };
  const alone = run([admin], [USER]);
  expect(formatRoutes(alone.routes).join()).toContain('otherwise not exempt');
  expect(alone.notes).not.toContainEqual(mentioning('omit or change'));
  const mixed = run([admin, rule('user', { value: 'ann' })], [USER]);
  expect(formatRoutes(mixed.routes).join()).toContain('otherwise no limit');
  expect(mixed.notes).toContainEqual(mentioning('omit or change'));
});
