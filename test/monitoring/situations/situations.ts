/** Situations, each with the response that an operator expects. The expectations are model-labelled. */
import type { Outage } from './outage.ts';
import { ONSET, type Situation, type Stream } from './simulated-fleet.ts';

export const file = (descriptors: string, top = ''): string =>
  `domain: shop\n${top}descriptors: [${descriptors}]`;
export const limit = (requests: number, unit: string, more = ''): string =>
  `rate_limit: { requests_per_unit: ${requests}, unit: ${unit}${more} }`;
export const reload = (from: string, to: string): NonNullable<Situation['events']> => ({
  [ONSET]: (fleet) => fleet.reload(from, to),
});

export const SHARED = file(`{ key: site, value: all, ${limit(100, 'second')} }`);
export const SITE: Stream = { send: 'site=all', rate: 15 };
export const PER_KEY = file(`{ key: api_key, ${limit(60, 'minute')} }`);
export const KEYS: Stream = { send: 'api_key=k#', clients: 150, rate: 15 };
const PER_ADDRESS = file(`{ key: remote_address, ${limit(300, 'minute')} }`);
export const LOGIN = file(
  `{ key: address, ${limit(5, 'minute', ', name: failed-logins, block_for: 1h')} }`,
);
const LOGINS: Stream = { send: 'address=a#', clients: 250, rate: 1.5 };
export const PLANS = file(
  `{ key: api_key, ${limit(20_000, 'day', ', plans: { free: 100, pro: 1000000 }')} }`,
);
const TWO_ROUTES = file(
  `{ key: route, value: search, ${limit(100, 'second')} }, { key: route, value: checkout, ${limit(10, 'second')} }`,
);
const HIDDEN_ADDRESSES: Stream[] = [
  { send: 'remote_address=10.0.0.#', clients: 150, rate: 15, until: ONSET },
  { send: 'remote_address=192.0.2.1', rate: 15, from: ONSET },
];
export const PARTNER = `{ key: tier, value: partner, descriptors: [{ key: api_key, ${limit(600, 'minute', ', name: partner')} }] }, `;
export const TIERS = file(
  `${PARTNER}{ key: tier, descriptors: [{ key: api_key, ${limit(10, 'minute', ', name: free')} }] }`,
);
export const FREE_TIER: Stream = { send: 'tier=free,api_key=f#', clients: 2000, rate: 20 };
export const PARTNER_TIER: Stream = { send: 'tier=partner,api_key=p#', clients: 6, rate: 4 };
export const BUCKET = file(
  `{ key: site, value: all, ${limit(10, 'second', ', algorithm: token_bucket')} }`,
);

/** The names of clients decide which of them are sampled, so situations that depend on the sample use each of these. */
export const PREFIXES = ['u', 'client-'];
export const HOURLY_QUOTA = file(`{ key: customer, ${limit(1100, 'hour')} }`);
/** Each of these customers uses up its quota at about minute 37 of the hour. */
export const HEAVY_CUSTOMERS: Stream = { send: 'customer=heavy#', clients: 12, rate: 6 };
export const listCustomers = (prefix: string): Stream => ({
  send: `customer=${prefix}#`,
  clients: 293,
  rate: 3,
});
export const PER_USER = file(`{ key: user, ${limit(12, 'minute')} }`);
export const limitDaily = (algorithm: string): string =>
  file(`{ key: customer, ${limit(10, 'day', `, algorithm: ${algorithm}`)} }`);

/** The limit per key comes after more routes than an edit lists. */
export function listLimits(perRoute: number, perKey: number): string {
  const route = (n: number) => `{ key: route, value: r${n}, ${limit(perRoute, 'second')} }, `;
  const routes = Array.from({ length: 60 }, (_, n) => route(n));
  return `${routes.join('')}{ key: api_key, ${limit(perKey, 'minute')} }`;
}

/** The limit per key and minute is cut. */
const cut = (name: string, from: number, to: number, ...traffic: Stream[]): Outage => ({
  name,
  limits: PER_KEY.replace('60', `${from}`),
  traffic,
  events: reload(`${from}`, `${to}`),
  rule: 'api_key',
  says: `went from ${from}/minute to ${to}/minute`,
  command: `--limit ${from}/minute`,
});
const LARGEST: Stream = { send: 'api_key=large#', clients: 5, rate: 20 };

const ON_SITE = { limits: SHARED, traffic: [SITE], rule: 'site_all' } satisfies Partial<Outage>;
const UNLISTED = {
  limits: file(listLimits(10, 60)),
  traffic: [{ ...KEYS, clients: 30, rate: (minute) => (minute < 6 ? 0.2 : 10) }],
  minutes: [6, 13],
  within: [120, 5],
  rule: 'api_key',
  command: 'weir override set shop api_key --limit 60/minute',
} satisfies Partial<Outage>;
const HIDDEN = {
  limits: PER_ADDRESS,
  traffic: HIDDEN_ADDRESSES,
  rule: 'remote_address',
  says: 'It has no recent edit',
  within: [90, 7],
} satisfies Partial<Outage>;
const ON_KEYS = { limits: PER_KEY, traffic: [KEYS], rule: 'api_key' } satisfies Partial<Outage>;

export const OUTAGES: readonly Outage[] = [
  {
    name: 'a shared limit gets hour for second',
    ...ON_SITE,
    events: reload('second', 'hour'),
    says: "the limit 'site=all' in shop rejects traffic that used to be allowed. It went from 100/second to 100/hour at 13:20 UTC",
    command: "weir override set shop --limit=site=all=360000/hour --for 24h --reason 'wrong limit'",
    minutes: [ONSET, ONSET + 70],
  },
  {
    name: 'a shared limit gets minute for second',
    ...ON_SITE,
    limits: SHARED.replace('100', '500'),
    events: reload('second', 'minute'),
    says: 'went from 500/second to 500/minute',
  },
  {
    name: 'a cut at night is one of more changes than an edit lists',
    ...UNLISTED,
    events: {
      2: (fleet) => fleet.reload(listLimits(10, 60), listLimits(20, 6)),
      4: (fleet) => fleet.rollOut(),
    },
    says: 'It went from 60/minute to 6/minute at 13:02 UTC',
  },
  {
    name: 'a second edit follows a cut that its edit does not list',
    ...UNLISTED,
    events: {
      2: (fleet) => fleet.reload(listLimits(10, 60), listLimits(20, 6)),
      4: (fleet) => fleet.reload(listLimits(20, 6), listLimits(20, 7)),
    },
    says: 'It went from 6/minute to 7/minute at 13:04 UTC',
  },
  {
    name: 'a cut that rejects every client at once is one of more changes than an edit lists',
    limits: file(listLimits(10, 600)),
    traffic: [{ ...KEYS, clients: 12, rate: 24 }],
    events: {
      1.5: (fleet) => fleet.reload(listLimits(10, 600), listLimits(9, 10)),
    },
    minutes: [1, 5],
    within: [60, 4],
    rule: 'api_key',
    says: 'It went from 600/minute to 10/minute at 13:01 UTC',
    command: 'weir override set shop api_key --limit 600/minute',
  },
  {
    name: 'a shared limit is too low',
    ...ON_SITE,
    events: reload('100', '7'),
    says: 'went from 100/second to 7/second',
    command: '--limit=site=all=100/second',
  },
  cut('a per-key limit becomes 0', 60, 0, KEYS),
  cut('a per-key limit is 20 times too low', 60, 3, KEYS),
  cut('a per-key limit is 10 times too low', 60, 6, { ...KEYS, clients: 115 }),
  cut('a wrong limit on a service with few customers', 600, 2, { ...KEYS, clients: 4 }),
  cut('a limit is 100 times too low for many clients', 100, 1, KEYS),
  cut('a reduction hits only the five largest customers', 600, 20, KEYS, LARGEST),
  {
    name: 'an edit locks out most clients',
    ...ON_KEYS,
    events: reload('60, unit: minute', '2, unit: minute, block_for: 1h'),
    says: 'went from 60/minute to 2/minute',
    command: "weir lockout lift shop --all --limit=api_key --reset --reason 'wrong limit'",
  },
  {
    name: "a new load balancer hides the clients' addresses",
    ...HIDDEN,
    command: '--scale 1000',
    minutes: [ONSET, ONSET + 70],
  },
  {
    name: 'the addresses are hidden from an hourly limit, and the replicas restart',
    ...HIDDEN,
    limits: PER_ADDRESS.replace('300, unit: minute', '1000, unit: hour'),
    events: { [ONSET + 10]: (fleet) => fleet.rollOut() },
    within: [150, 7],
  },
  {
    name: 'hidden addresses follow a harmless reduction',
    ...HIDDEN,
    events: { 1: (fleet) => fleet.reload('300', '100') },
    says: 'rejects traffic that used to be allowed',
  },
  {
    name: 'a load balancer hides every client just after a quiet minute',
    ...HIDDEN,
    limits: PER_ADDRESS.replace('300', '10'),
    traffic: [
      { send: 'remote_address=a#', clients: 12, rate: 0.6, until: 14 },
      { send: 'remote_address=b#', clients: 28, rate: 1.4, until: 13 },
      { send: 'remote_address=balancer', rate: 2, from: 14 },
    ],
    minutes: [14, 26],
  },
  {
    ...cut(
      'a cut follows a busy minute, like every second one',
      60,
      6,
      { ...KEYS, clients: 60, rate: 1 },
      { send: 'api_key=batch#', clients: 6, rate: (minute) => (minute % 2 < 1 ? 0 : 2) },
    ),
    events: { 12.25: (fleet) => fleet.reload('60', '6') },
    minutes: [12, 24],
    within: [120, 7],
  },
  ...PREFIXES.flatMap((prefix, index): Outage[] => [
    {
      name: `a release makes all users (${prefix}N) poll four times as often`,
      limits:
        index === 0 ? PER_USER : PER_USER.replace('minute', 'minute, algorithm: sliding_window'),
      traffic: [{ send: `user=${prefix}#`, clients: 20, rate: (minute) => (minute < 11 ? 2 : 8) }],
      minutes: [11, 20],
      rule: 'user',
      says: 'rejects most of its regular clients, who send more than before. It has no recent edit',
      command: null,
      within: [90, 5],
    },
    {
      name: `a proxy hides half of the clients (${prefix}N)`,
      ...HIDDEN,
      limits: PER_ADDRESS.replace('300', '60'),
      traffic: [
        { send: `remote_address=${prefix}#`, clients: 75, rate: 7.5 },
        { send: `remote_address=${prefix}far#`, clients: 75, rate: 7.5, until: 10 },
        { send: 'remote_address=192.0.2.1', rate: 7.5, from: 10 },
      ],
      minutes: [10, 18],
    },
  ]),
  {
    name: 'a load balancer hides most customers just before the others use up their quotas',
    limits: HOURLY_QUOTA,
    replicas: 1,
    traffic: [
      HEAVY_CUSTOMERS,
      { ...listCustomers('c'), until: 35 },
      { send: 'customer=unknown', rate: 3, from: 35 },
    ],
    minutes: [35, 55],
    rule: 'customer',
    says: 'It has no recent edit',
    within: [8 * 60, 11],
  },
  {
    name: 'a daily token bucket is 10 times too low',
    limits: limitDaily('token_bucket'),
    traffic: [{ send: 'customer=c#', clients: 40, rate: 2, from: 2, until: 3 }],
    events: { 1: (fleet) => fleet.reload('10', '1') },
    minutes: [2, 8],
    rule: 'customer',
    says: 'went from 10/day to 1/day',
  },
  {
    name: 'a small route gets a wrong limit',
    limits: TWO_ROUTES,
    traffic: [
      { send: 'route=search', rate: 30 },
      { send: 'route=checkout', rate: 0.5 },
    ],
    events: reload('10, unit: second', '10, unit: hour'),
    rule: 'route_checkout',
    says: "the limit 'route=checkout' in shop",
    within: [120, 7],
  },
  {
    name: 'one of two domains gets a wrong limit',
    limits: `${SHARED.replace('shop', 'big').replace('100', '999')}\n---\n${SHARED}`,
    traffic: [
      { ...SITE, domain: 'big', rate: 30 },
      { ...SITE, rate: 2 },
    ],
    events: reload('100, unit: second', '10, unit: hour'),
    rule: 'site_all',
    says: "'site=all' in shop",
  },
  {
    name: 'three new pods bring a wrong limit at night',
    ...ON_SITE,
    replicas: 3,
    traffic: [{ ...SITE, rate: 0.2 }],
    events: { [ONSET]: (fleet) => fleet.rollOut('100, unit: second', '1, unit: hour') },
    says: 'went from 100/second to 1/hour at 13:20 UTC',
    within: [300, 7],
  },
  {
    name: 'a wrong limit from the night meets the first traffic',
    ...ON_SITE,
    traffic: [{ ...SITE, from: 80 }],
    events: reload('second', 'hour'),
    minutes: [80, 95],
    says: 'at 13:20 UTC',
  },
  {
    name: 'a raise that clients needed is reverted',
    limits: PER_KEY.replace('60', '2'),
    traffic: [{ ...KEYS, clients: 40, rate: 4 }],
    events: {
      2: (fleet) => fleet.reload(': 2,', ': 300,'),
      14: (fleet) => fleet.reload('300', '2'),
    },
    minutes: [14, 22],
    rule: 'api_key',
    says: 'went from 300/minute to 2/minute',
    within: [90, 7],
  },
  {
    name: 'a new limit is too low',
    limits: PER_KEY,
    traffic: [{ ...KEYS, send: 'api_key=k# + site=all' }],
    events: reload('[', `[{ key: site, value: all, ${limit(100, 'minute')} }, `),
    rule: 'site_all',
    says: 'went from no limit to 100/minute',
    command: '--limit=site=all=1000000000/minute',
  },
  {
    name: 'a new limit of 0 applies to every value',
    limits: PER_KEY,
    traffic: [{ ...KEYS, send: 'api_key=k# + user=u#' }],
    events: reload('[', `[{ key: user, ${limit(0, 'minute')} }, `),
    rule: 'user',
    says: 'went from no limit to 0/minute',
  },
  {
    name: 'a new rule gives one path a wrong limit',
    limits: file(`{ key: path, ${limit(100, 'second')} }`),
    traffic: [{ send: 'path=checkout', rate: 15 }],
    events: reload('[', `[{ key: path, value: checkout, ${limit(10, 'hour')} }, `),
    rule: 'path_checkout',
    says: 'went from 100/second to 10/hour',
    command: '--limit=path=checkout=360000/hour',
  },
  {
    name: 'a misspelled key is required',
    ...ON_KEYS,
    events: reload('descriptors', 'required_keys: [apikey]\ndescriptors'),
    rule: 'required_keys',
    says: 'went from none to apikey at 13:20 UTC. The command suspends all limits in shop',
    command: '--mode open',
  },
  {
    name: 'an override has a wrong factor',
    ...ON_SITE,
    events: {
      [ONSET]: (fleet) => fleet.override({ kind: 'scale', rule: 'site_all', factor: 0.02 }),
    },
    says: 'An override has lowered it to 2/second',
    command: 'weir override clear shop site_all',
  },
  {
    name: "a deleted rule's clients fall through to a lower limit, while other traffic rises",
    limits: TIERS,
    traffic: [FREE_TIER, PARTNER_TIER, { ...FREE_TIER, rate: 5, from: ONSET }],
    events: reload(PARTNER, ''),
    rule: 'tier.api_key',
    says: "'free' in shop rejects traffic that used to be allowed. It took over from the removed limit 'partner' (600/minute to 10/minute) at 13:20 UTC",
    command: '--limit 600/minute',
  },
  {
    name: 'a mistyped value sends one customer to the default limit',
    limits: file(
      `{ key: api_key, value: acme, ${limit(6000, 'minute')} }, { key: api_key, ${limit(60, 'minute')} }`,
    ),
    traffic: [KEYS, { send: 'api_key=acme', rate: 12 }],
    events: reload('acme', 'amce'),
    rule: 'api_key',
    says: "took over from the removed limit 'api_key=acme'",
  },
  {
    name: 'a scraper crowds the users out of a shared limit',
    limits: BUCKET,
    traffic: [
      { ...SITE, rate: 6 },
      { ...SITE, rate: 24, from: ONSET },
    ],
    rule: 'site_all',
    says: 'It has no recent edit, and all clients share it',
    command: null,
  },
  {
    name: 'concurrency slots leak slowly',
    limits: file('{ key: tenant, concurrent: { requests: 50, expires: 2h } }'),
    traffic: [{ send: 'tenant=t#', clients: 20, rate: 15, leaks: 0.025 }],
    minutes: [35, 70],
    within: [15 * 60, 20],
    rule: 'tenant.concurrent',
    says: 'It has no recent edit',
    command: null,
  },
  {
    name: 'the addresses are hidden during an attack, and clients retry',
    ...HIDDEN,
    limits: PER_ADDRESS.replace('300', '120'),
    traffic: [
      ...HIDDEN_ADDRESSES.map((stream) => ({ ...stream, retries: 2 })),
      { send: 'remote_address=198.51.100.#', clients: 6, rate: 24, from: 5 },
    ],
    within: [120, 7],
  },
  {
    name: 'the addresses are hidden after an attack has ended',
    ...HIDDEN,
    limits: PER_ADDRESS.replace('300', '60'),
    traffic: [
      ...HIDDEN_ADDRESSES,
      { send: 'remote_address=198.51.100.1', rate: 30, from: 12, until: 16 },
    ],
  },
  {
    name: '20 replicas see one request a minute each',
    limits: PER_KEY.replace('60, unit: minute', '100, unit: hour'),
    replicas: 20,
    traffic: [{ ...KEYS, clients: 10, rate: 1 / 3 }],
    events: { 3: (fleet) => fleet.reload('100', '5') },
    minutes: [3, 15],
    rule: 'api_key',
    says: 'went from 100/hour to 5/hour',
    within: [240, 7],
  },
  {
    name: 'a limit is cut at night, and the traffic rises over three hours',
    limits: SHARED.replace('100, unit: second', '600, unit: minute'),
    replicas: 1,
    traffic: [{ ...SITE, rate: (minute) => 0.5 + Math.max(0, minute - 35) / 72 }],
    events: { 35: (fleet) => fleet.reload('600', '60') },
    minutes: [35, 125],
    rule: 'site_all',
    says: 'went from 600/minute to 60/minute',
    within: [75 * 60, 80],
  },
  {
    name: 'every request gets the same key, and the replicas are replaced at once',
    limits: PER_KEY.replace('60', '30'),
    traffic: [
      { ...KEYS, clients: 40, rate: 3, until: ONSET },
      { send: 'api_key=anonymous', rate: 3, from: ONSET },
      { send: 'api_key=bot#', clients: 2, rate: 2 },
    ],
    events: { [ONSET + 0.25]: (fleet) => fleet.rollOut() },
    rule: 'api_key',
    says: 'It has no recent edit',
    within: [90, 7],
  },
  {
    name: 'every request gets the same key, under a limit with plans',
    limits: PLANS.replace('20000', '100'),
    traffic: [
      { ...KEYS, clients: 1000, until: ONSET },
      { send: 'api_key=anonymous', rate: 15, from: ONSET },
    ],
    rule: 'api_key',
    says: 'It has no recent edit',
    within: [90, 7],
  },
  {
    name: 'a new rule gives one service a wrong limit',
    limits: file(`{ key: service, ${limit(100, 'second')} }`),
    traffic: [{ send: 'service=checkout', rate: 5 }],
    events: reload('[', `[{ key: service, value: checkout, ${limit(10, 'hour')} }, `),
    rule: 'service_checkout',
    says: 'went from 100/second to 10/hour',
  },
  {
    name: 'a scraper crowds the users out of a shared limit with an idle sibling',
    limits: TWO_ROUTES.replace(
      limit(10, 'second'),
      limit(5, 'second', ', burst: 10, algorithm: token_bucket'),
    ),
    traffic: [
      { send: 'route=checkout', rate: 3 },
      { send: 'route=checkout', rate: 14, from: 2 },
    ],
    minutes: [2, 10],
    rule: 'route_checkout',
    command: null,
    says: 'all clients share it',
  },
  {
    name: 'an application fails every login for three minutes',
    limits: LOGIN,
    traffic: [
      { ...LOGINS, cost: 0, until: 10 },
      { ...LOGINS, repeats: 5, from: 10, until: 13 },
      { ...LOGINS, cost: 0, from: 13 },
    ],
    minutes: [10, 50],
    rule: 'address',
    says: "'failed-logins' in shop",
    command: 'weir lockout lift shop --all',
    within: [300, 8],
  },
];
