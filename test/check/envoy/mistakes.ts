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
const NOT_SENT = ['never-sent', 'unreached'];
const NO_RULE = ['no-rule', 'unreached'];
const COSTLY = { ...USER, hits_addend: { number: 1000 } };
const TENANT_USER = item(header('tenant'), header('user'));

export const MISTAKES: readonly Mistake[] = [
  {
    ...ONE,
    name: 'another domain',
    broken: { routes, filters: [buildFilter({ domain: 'store' })] },
    codes: ['unknown-domain'],
    text: "or use 'shop'",
  },
  {
    ...ONE,
    name: 'a missing cluster',
    broken: { routes, filters: [buildFilter(callCluster('wier'))] },
    codes: ['cluster'],
    text: 'does not exist',
  },
  {
    ...ONE,
    name: 'HTTP/1.1',
    broken: { routes, cluster: {} },
    codes: ['cluster'],
    text: 'does not use HTTP/2',
  },
  {
    ...ONE,
    name: 'the downstream protocol',
    broken: { routes, cluster: protocolOptions('use_downstream_protocol_config') },
    codes: ['cluster'],
    text: 'does not use HTTP/2',
  },
  {
    ...ONE,
    name: 'no filter',
    broken: { routes, filters: [] },
    codes: ['no-filter'],
    text: 'nothing is limited',
  },
  {
    ...ONE,
    name: 'a cost in a plain list',
    broken: { routes: [plainList(COSTLY)] },
    corrected: { routes: [typedList(COSTLY)] },
    codes: ['cost-ignored'],
    text: 'every request costs 1',
  },
  {
    ...ONE,
    name: 'a direct response',
    broken: {
      host: { rate_limits: [USER] },
      routes: [{ route: undefined, direct_response: { status: 200 } }],
    },
    codes: NOT_SENT,
    text: 'direct responses',
  },
  {
    ...ONE,
    name: 'another stage',
    broken: { routes: [plainList({ ...USER, stage: 1 })] },
    codes: NOT_SENT,
    text: 'no filter has stage 1',
  },
  {
    ...ONE,
    name: 'another filter name',
    broken: {
      routes: [{ typed_per_filter_config: { limiter: perRoute({ rate_limits: [USER] }) } }],
    },
    codes: NOT_SENT,
    text: "no filter is named 'limiter'",
  },
  {
    ...ONE,
    name: 'a disabled filter',
    broken: { routes, filters: [{ ...buildFilter(), disabled: true }] },
    codes: NOT_SENT,
    text: 'is disabled',
  },
  {
    ...ONE,
    name: 'two equal filters',
    broken: { routes, filters: [buildFilter(), buildFilter()] },
    codes: ['counted-twice'],
    text: 'half of the limit',
  },
  {
    ...TWO,
    name: 'two lists on a route',
    broken: { routes: [{ ...plainList(USER), ...typedList(TENANT) }] },
    codes: NOT_SENT,
    text: 'replaces this list',
  },
  {
    ...TWO,
    name: 'two routes for a path',
    broken: { routes: [typedList(USER), typedList(TENANT)] },
    codes: NOT_SENT,
    text: 'matches first',
  },
  {
    ...TWO,
    name: 'flat rules',
    broken: { routes: [plainList(TENANT_USER)] },
    codes: NO_RULE,
    text: 'its own item',
  },
  {
    name: 'another order',
    limits: shop({ key: 'tenant', descriptors: [rule('user')] }),
    broken: { routes: [plainList(item(header('user'), header('tenant')))] },
    corrected: { routes: [plainList(TENANT_USER)] },
    codes: NO_RULE,
    text: "has the keys 'tenant,user'",
  },
  {
    ...TWO,
    name: 'a missing required key',
    limits: { ...ONE.limits, required_keys: ['tenant'] },
    broken: { routes },
    codes: ['required-key'],
    text: 'rejects its requests',
  },
];
