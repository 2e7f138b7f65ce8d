/** Configurations that Envoy accepts although they don't limit as intended, each with its correction. */
import {
  buildFilter,
  callCluster,
  header,
  item,
  perRoute,
  plainList,
  protocolOptions,
  rule,
  type Setup,
  shop,
  TENANT,
  typedList,
  USER,
} from './support.ts';

interface Mistake {
  readonly name: string;
  readonly limits: object;
  readonly broken: Setup;
  readonly corrected: Setup;
  readonly codes: readonly string[];
  /** A part of one of the messages. */
  readonly text: string;
}

const routes = [plainList(USER)];
const ONE = { limits: shop(rule('user')), corrected: { routes } };
const TWO = {
  limits: shop(rule('user'), rule('tenant')),
  corrected: { routes: [typedList(USER, TENANT)] },
};
const NOT_SENT = 'never-sent unreached';
const NO_RULE = 'no-rule unreached';
const COSTLY = { ...USER, hits_addend: { number: 1000 } };
const TENANT_USER = item(header('tenant'), header('user'));
const USER_TENANT = item(header('user'), header('tenant'));
const DIRECT = {
  routes: [{ route: undefined, direct_response: { status: 200 } }],
  host: { rate_limits: [USER] },
};
const DOWNSTREAM = protocolOptions('use_downstream_protocol_config');
const MISNAMED = { typed_per_filter_config: { limiter: perRoute({ rate_limits: [USER] }) } };

const mistake = (
  name: string,
  broken: Setup,
  codes: string,
  text: string,
  base = ONE,
): Mistake => ({
  ...base,
  name,
  broken: { routes, ...broken },
  codes: codes.split(' '),
  text,
});
const using = (...filters: object[]): Setup => ({ filters });
const on = (...own: object[]): Setup => ({ routes: own });

export const MISTAKES: readonly Mistake[] = [
  mistake('another domain', using(buildFilter({ domain: 'store' })), 'unknown-domain', "'shop'"),
  mistake('a missing cluster', using(buildFilter(callCluster('a'))), 'cluster', 'does not exist'),
  mistake('HTTP/1.1', { cluster: {} }, 'cluster', 'HTTP/2, so every call fails and nothing'),
  mistake('the downstream protocol', { cluster: DOWNSTREAM }, 'cluster', 'does not use HTTP/2'),
  mistake('no filter', using(), 'no-filter', 'nothing is limited'),
  mistake('a cost in a plain list', on(plainList(COSTLY)), 'cost-ignored', 'request costs 1', {
    ...ONE,
    corrected: { routes: [typedList(COSTLY)] },
  }),
  mistake('a direct response', DIRECT, NOT_SENT, 'direct responses'),
  mistake('another stage', on(plainList({ ...USER, stage: 1 })), NOT_SENT, 'no filter has stage 1'),
  mistake('another filter name', on(MISNAMED), NOT_SENT, "no filter is named 'limiter'"),
  mistake('a disabled filter', using({ ...buildFilter(), disabled: true }), NOT_SENT, 'disabled'),
  mistake('two equal filters', using(buildFilter(), buildFilter()), 'counted-twice', 'half of the'),
  mistake('two lists', on({ ...routes[0], ...typedList(TENANT) }), NOT_SENT, 'replaces this', TWO),
  mistake('equal routes', on(typedList(USER), typedList(TENANT)), NOT_SENT, 'matches first', TWO),
  mistake('flat rules', on(plainList(TENANT_USER)), NO_RULE, 'its own item', TWO),
  mistake('another order', on(plainList(USER_TENANT)), NO_RULE, "the keys 'tenant,user'", {
    limits: shop({ key: 'tenant', descriptors: [rule('user')] }),
    corrected: { routes: [plainList(TENANT_USER)] },
  }),
  mistake('a missing required key', {}, 'required-key', 'rejects its requests', {
    ...TWO,
    limits: { ...ONE.limits, required_keys: ['tenant'] },
  }),
];
