/** The fields of Envoy 1.41, and those that the check doesn't know. Each row has a pattern for each of its findings. */
import { describe, expect, test } from 'vitest';
import { formatRoutes } from '../../../src/cli/check/route-table.ts';
import * as support from './support.ts';
import { AFTER, cel, release, SLOTS, type Variant } from './traffic-cases.ts';

const { analyze, buildBootstrap, buildFilter, FILTER, header, item, perRoute, rule } = support;
const { plainList, shop, TENANT, typed, typedList, USER } = support;
type Row = [name: string, variant: Variant, ...patterns: string[]];

const run = ({ limits = shop(rule('user')), ...setup }: Variant): support.Report =>
  analyze(limits, buildBootstrap(setup));
function testRows(topic: string, rows: Row[]): void {
  describe(topic, () => {
    test.each(rows)('%s', (_, variant, ...texts) => support.expectFindings(run(variant), texts));
  });
}

const CHECK = { request_quota_mode: 'CHECK' };
const CONSUME = { stream_done_quota_mode: 'CONSUME' };
const MODES = { ...CHECK, ...CONSUME };
const REPORT = { ...USER, ...AFTER, hits_addend: { format: '%RESP(x-cost)%' } };
const REFUND = { ...USER, hits_addend: { number: 1, is_negative_hits: true } };
const BOTH = shop(rule('user'), rule('tenant'));
const sending = (fields: object, items: object[], limits?: object): Variant => ({
  filters: [buildFilter(fields)],
  routes: [typedList(...items)],
  ...(limits && { limits }),
});
const limit = (fields: object, more: object = {}): object =>
  shop(rule('user', { rate_limit: { unit: 'day', requests_per_unit: 3, ...fields }, ...more }));
const twoFilters = (first: object, second: object, limits?: object): Variant => ({
  filters: [buildFilter(first), buildFilter(second, 'second')],
  ...(limits && { limits }),
});
const declaring = (descriptor_value: string): object => ({
  ...REPORT,
  actions: [header('user'), { generic_key: { descriptor_key: 'weir_cost', descriptor_value } }],
});
const NOT_COUNTED = "^unpaired: 'user=.' is sent only as a CHECK";
const LOST = '^unpaired: .*Set stream_done_quota_mode: CONSUME';
const LOCKOUT = { block_for: '1h' };
const RESERVE = { ...USER, hits_addend: { number: 2 } };
const RESERVATION = [RESERVE, { ...REFUND, ...AFTER }];
const SLOT_ITEMS = [TENANT, release(FILTER)];

testRows('modes', [
  ['a check and a report', sending(MODES, [USER, REPORT])],
  ['the same item before and after', sending(MODES, [USER, { ...USER, ...AFTER }])],
  ['two reports', sending(MODES, [USER, REPORT, REPORT]), '^counted-twice'],
  ['no report', sending(CHECK, [USER]), NOT_COUNTED],
  ['a number, in camel case', sending({ requestQuotaMode: 2 }, [USER]), NOT_COUNTED],
  ['lowercase', sending({ request_quota_mode: 'check' }, [USER]), NOT_COUNTED],
  ['a plain list', { filters: [buildFilter(MODES)], routes: [plainList(USER)] }, NOT_COUNTED],
  ['CHECK_AND_CONSUME', sending({ request_quota_mode: 'CHECK_AND_CONSUME' }, [USER])],
  ['a report for one of two', sending(MODES, [USER, TENANT, REPORT], BOTH), "^unpaired: 'tenant"],
  ['a ban without a report', sending(MODES, [USER], limit({ requests_per_unit: 0 }))],
  ['a refund before the response', sending(MODES, [USER, REPORT, REFUND]), '^invalid: .*fails'],
  ['a refund after the response', sending(MODES, [USER, REPORT, { ...REFUND, ...AFTER }])],
  ['a reservation', sending(MODES, [...RESERVATION, REPORT]), '^unpaired: .*reserves nothing'],
  ['a checked cost without a refund', sending(MODES, [RESERVE, REPORT])],
  [
    'a reservation in its own filter',
    twoFilters({ ...MODES, rate_limits: [REPORT] }, { rate_limits: RESERVATION }),
  ],
  ['a concurrency limit', sending(MODES, SLOT_ITEMS, SLOTS.limits), '^unpaired: .*takes no slot'],
  [
    'slots in their own filter',
    twoFilters({ ...MODES, rate_limits: [TENANT] }, { rate_limits: SLOT_ITEMS }, SLOTS.limits),
  ],
  ['block_for', sending(MODES, [USER, REPORT], limit(LOCKOUT)), '^unpaired: .*charge: all,'],
  ['block_for and charge: all', sending(MODES, [USER, REPORT], limit(LOCKOUT, { charge: 'all' }))],
]);

testRows('CHECK without CONSUME', [
  ['a token bucket', sending(CHECK, [USER, REPORT], limit({ algorithm: 'token_bucket' })), LOST],
  ['a billed plain limit', sending(CHECK, [USER, REPORT], limit({ keep_periods: 3 })), LOST],
  ['weir_cost=reported', sending(CHECK, [USER, declaring('reported')])],
  ['weir_cost=upfront', sending(CHECK, [USER, declaring('upfront')]), LOST],
  ['costs: reported', sending(CHECK, [USER, REPORT], { ...limit({}), costs: 'reported' })],
  [
    'costs: reported, and no cost',
    sending(CHECK, [USER, { ...USER, ...AFTER }], { ...limit({}), costs: 'reported' }),
    LOST,
  ],
  [
    'CONSUME in the filter that reports',
    twoFilters({ ...CHECK, rate_limits: [USER] }, { ...CONSUME, rate_limits: [REPORT] }),
  ],
  [
    'CONSUME in the other filter',
    twoFilters({ ...MODES, rate_limits: [USER] }, { rate_limits: [REPORT] }),
    LOST,
  ],
]);

const candidates = (fields: object = {}): object =>
  item({
    extension: {
      name: 'ai',
      typed_config: typed(
        'extensions.rate_limit_descriptors.ai_routes.v3.AiRoutesDescriptor',
        fields,
      ),
    },
  });
const BY_USER = candidates({ target_key: 'user' });
const SELECTED = { ...REPORT, actions: [cel('a', { descriptor_key: 'ai_target' })] };
const CONSUMER = { response_consumer: { name: 'ai' } };

testRows('AI routes', [
  ['the default key', sending(MODES, [candidates(), SELECTED], shop(rule('ai_target')))],
  ['target_key', sending(MODES, [BY_USER, REPORT])],
  ['no CHECK', sending({}, [BY_USER]), '^counted-twice: .*every candidate'],
  ['a report', sending(MODES, [BY_USER, { ...BY_USER, ...AFTER }]), 'every candidate'],
  ['a consumer', sending({ ...MODES, ...CONSUMER }, [USER, REPORT]), '^assumed: .*can allow'],
  ['a consumer without CHECK', sending(CONSUMER, [USER]), '^invalid: .*request_quota_mode'],
]);

test('the table marks a CHECK', () => {
  expect(formatRoutes(run(sending(MODES, [USER, REPORT])).routes).slice(1, -1)).toEqual([
    '  shop  user=* (check only)          3/day',
    '  shop  user=* (after the response)  3/day, computed cost',
  ]);
});

const override = (value: object): object => ({ typed_per_filter_config: { [FILTER]: value } });
const level = (option: unknown, ...rate_limits: object[]): object =>
  override(perRoute({ rate_limits_override_option: option, rate_limits }));
const ALL = { rate_limits_override_option: 'ALL_LEVELS' };
const [A, B, C] = ['a', 'b', 'c'].map((key) => item(header(key))) as [object, object, object];
const WEIGHTED = { weighted_clusters: { clusters: [{ name: 'application', ...typedList(A) }] } };

test.each<[string, Variant, string]>([
  [
    'every list, most specific first',
    {
      routes: [{ route: WEIGHTED, ...typedList(B) }],
      host: typedList(C),
      routeConfig: typedList(TENANT),
      filters: [buildFilter({ ...ALL, rate_limits: [USER] })],
    },
    'a b c tenant user',
  ],
  ["by the host's option", { routes: [level(0, A)], host: level(2, B) }, 'a b'],
  ["by the route's option", { routes: [level('MOST_SPECIFIC_ONLY', A)], host: level(2, B) }, 'a'],
  [
    "by an override's option before the filter's",
    { routes: [level(1, A)], filters: [buildFilter({ ...ALL, rate_limits: [B] })] },
    'a',
  ],
  ['past an empty list', { routes: [level('all_levels')], host: typedList(B) }, 'b'],
  ['no plain list beside another', { routes: [plainList(A)], host: level(2, B) }, 'b'],
  ['a plain list alone', { routes: [plainList(A)], host: level(2) }, 'a'],
])('with rate_limits_override_option, a route sends %s', (_, variant, keys) => {
  const sent = run(variant).routes.flatMap(({ descriptors }) => descriptors);
  expect(sent.map(({ descriptor }) => descriptor.replace('=*', '')).join(' ')).toBe(keys);
});

testRows('ALL_LEVELS', [
  ['an item on each level', sending({ ...ALL, rate_limits: [USER] }, [TENANT], BOTH)],
  ['a repeated item', { ...sending(ALL, [USER]), host: typedList(USER) }, '^counted-twice'],
  [
    'the domain of a less specific override',
    { ...sending(ALL, [USER]), host: override(perRoute({ domain: 'other' })) },
  ],
]);

const unknown = (text: string): string => `^unverified: cannot verify the unknown ${text}`;
const overriding = (value: object): Variant => ({
  filters: [buildFilter({ rate_limits: [USER] })],
  routes: [override(value)],
});
const wrap = (fields: object): object => typed('config.route.v3.FilterConfig', fields);
const CAMEL_CASE = {
  enableXRatelimitHeaders: 1,
  disableXEnvoyRatelimitedHeader: true,
  failureModeDenyPercent: {},
};

testRows('unknown fields', [
  ['the filter', sending({ next: 1 }, [USER]), unknown("field 'next' of the filter,")],
  ['a mixed spelling', sending({ stat_Prefix: 'a' }, [USER]), unknown("field 'stat_Prefix'")],
  ['camel case', sending(CAMEL_CASE, [{ ...USER, xRatelimitOption: 'OFF' }])],
  ['a mode', sending({ request_quota_mode: 'PEEK' }, [USER]), unknown('value of request_quota')],
  ['an option', overriding(perRoute({ rateLimitsOverrideOption: 3 })), unknown('value of rate_')],
  ['an override', overriding(perRoute({ rate_limit: [] })), unknown("field 'rate_limit' .*route")],
  ['a wrapped override', overriding(wrap({ config: perRoute({ a: 1 }) })), unknown("field 'a'")],
  ['the wrapper', overriding(wrap({ disable: true })), unknown("field 'disable'")],
  ['an optional override', overriding(wrap({ isOptional: true, config: perRoute({}) }))],
  ["the wrapper's field in an override", overriding(perRoute({ disabled: false })), 'disabled'],
  ['an item', sending({}, [{ ...USER, hits: 5 }]), unknown("field 'hits' of a rate_limits item")],
  ['an item in a plain list', { routes: [plainList({ ...USER, a: null })] }, unknown("field 'a'")],
  ['a cost', sending({}, [{ ...USER, hitsAddend: { a: 5 } }]), unknown("field 'a' of hits_addend")],
  ['an action', sending({}, [item(header('user', { a: 1 }))]), unknown("field 'a' of request_h")],
]);
