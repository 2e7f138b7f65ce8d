/** Limits files with the names that Envoy Gateway generates for two routes on two listeners. */
export const LISTENERS = ['default/eg/http', 'default/eg/https'];
export const ROUTES = {
  daily: 'httproute/default/daily/rule/0/match/0/*',
  search: 'httproute/customer-portal/search.v2/rule/0/match/0/portal_customers_example_com',
};

const limit = { rate_limit: { unit: 'day', requests_per_unit: 2 } };
const named = (key: string) => ({ key, value: key });
const descriptors = [
  { ...named(ROUTES.daily), descriptors: [{ key: 'rule-0-match-0', ...limit }] },
  {
    ...named(ROUTES.search),
    descriptors: [
      { ...named('rule-0-match-0'), ...limit },
      { key: 'rule-1-match-0', descriptors: [{ key: 'rule-1-match-1', ...limit }] },
    ],
  },
];

export const GATEWAY_FILES = Object.fromEntries(
  LISTENERS.map((domain, index) => [`${index}.yaml`, JSON.stringify({ domain, descriptors })]),
);
