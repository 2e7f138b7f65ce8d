/** Situations that must not page. The expectations are model-labelled. */

import { ONSET, type Situation, type Stream } from './simulated-fleet.ts';
import {
  BUCKET,
  FREE_TIER,
  file,
  HEAVY_CUSTOMERS,
  HOURLY_QUOTA,
  KEYS,
  LOGIN,
  limit,
  limitDaily,
  listCustomers,
  listLimits,
  PARTNER,
  PARTNER_TIER,
  PER_KEY,
  PER_USER,
  PLANS,
  PREFIXES,
  reload,
  SHARED,
  SITE,
  TIERS,
} from './situations.ts';

export interface Harmless extends Situation {
  /** Why the effect leaves a doubt, in the words of the ticket. Absent if nothing must be reported. */
  readonly ticket?: string;
  /** The first minute looks like a loss of clients, which is reported until the second minute refutes it. */
  readonly isRefuted?: boolean;
}

const ABUSE: Stream = { send: 'api_key=abuser#', clients: 25, rate: 45, from: ONSET };
const STREAMING = file(`{ key: remote_address, ${limit(10, 'minute', ', block_for: 1h')} }`);
const VIEWERS: Stream = { send: 'remote_address=10.0.0.#', clients: 600, rate: 15 };
const BOTS: Stream = { send: 'remote_address=192.0.2.#', clients: 16, rate: 12, from: ONSET };
/** Four fifths of the viewers leave, from `minute` on, over `minutes` minutes. */
const leave = (minute: number, minutes: number): Stream => ({
  ...VIEWERS,
  rate: (now) => 15 - 12 * Math.min(1, Math.max(0, (now - minute) / minutes)),
});

const listSlowed = (requests: number, more = ''): string =>
  `{ key: api_key, values: [a, b], ${more}${limit(requests, 'minute')} }, `;
const limitBot = (requests: number): string =>
  `{ key: api_key, value: bot, ${limit(requests, 'minute')} }, `;

/** The file starts with the rule `first`, and a scraper is singled out in minute `onset`. */
const singleOut = (
  name: string,
  first: string,
  events: NonNullable<Situation['events']>,
  onset = 5,
): Harmless => ({
  name,
  ticket: 'singles out one value',
  limits: file(`${first}{ key: api_key, ${limit(600, 'minute')} }`),
  replicas: 1,
  traffic: [
    { ...KEYS, rate: 1 },
    { send: 'api_key=bot', rate: 4, from: onset - 2 },
  ],
  events: { [onset]: (fleet) => fleet.reload('[a, b]', '[a, b, bot]'), ...events },
  minutes: [onset, onset + 20],
});

export const HARMLESS: readonly Harmless[] = [
  singleOut('a scraper joins a list with a low limit', listSlowed(5), {}),
  singleOut('a scraper joins a new list', '', {
    2: (fleet) => fleet.reload('[', `[${listSlowed(5)}`),
  }),
  singleOut(
    'a scraper joins a list that has left shadow mode',
    listSlowed(5, 'shadow_mode: true, '),
    { 2: (fleet) => fleet.reload('shadow_mode: true, ', '') },
  ),
  singleOut(
    'a scraper joins a list that was cut over an hour ago',
    listSlowed(1000),
    { 1: (fleet) => fleet.reload('1000', '5') },
    65,
  ),
  singleOut('a scraper is banned after its own rule was cut and removed', limitBot(9000), {
    1: (fleet) => fleet.reload('9000', '900'),
    2: (fleet) => fleet.reload(limitBot(900), ''),
    5: (fleet) => fleet.reload('[', `[${limitBot(0)}`),
  }),
  {
    name: 'one tenant abuses 25 keys',
    limits: PER_KEY.replace('60', '20'),
    traffic: [KEYS, ABUSE],
  },
  {
    name: 'password guessing from 30 addresses',
    limits: LOGIN,
    traffic: [
      { send: 'address=a#', clients: 5000, rate: 1 },
      { send: 'address=guesser#', clients: 30, rate: 15, from: ONSET },
    ],
  },
  {
    name: 'an attack triples the replicas',
    limits: PER_KEY.replace('60', '20'),
    traffic: [KEYS, ABUSE],
    events: { [ONSET + 2]: (fleet) => fleet.addReplicas(4) },
  },
  {
    name: 'an attack at night',
    limits: PER_KEY.replace('60', '2'),
    traffic: [
      { ...KEYS, clients: 1000, rate: 0.2 },
      { ...ABUSE, clients: 1, rate: 10 },
    ],
    minutes: [ONSET, ONSET + 60],
  },
  {
    name: 'an attack follows a harmless reduction',
    ticket: 'few clients',
    limits: PER_KEY,
    traffic: [KEYS, { ...ABUSE, from: ONSET + 5 }],
    events: reload('60', '30'),
  },
  {
    name: 'a new limit stops an attack',
    ticket: 'only its heaviest clients',
    limits: SHARED,
    traffic: [KEYS, { ...ABUSE, clients: 5, from: ONSET - 10 }],
    events: reload('[', `[{ key: api_key, ${limit(30, 'minute')} }, `),
  },
  {
    name: 'a reduction stops an attack',
    ticket: 'look like an attack',
    limits: PER_KEY.replace('60', '6000'),
    // Without earlier days, an attack is a surge only while it fills under a quarter of the history.
    traffic: [KEYS, { ...ABUSE, clients: 5, from: 35 }],
    events: { 45: (fleet) => fleet.reload('6000', '30') },
    minutes: [45, 115],
  },
  {
    name: 'a reduction stops the only client of a quiet route',
    ticket: 'look like an attack',
    limits: PER_KEY.replace('60', '6000'),
    replicas: 1,
    traffic: [
      { send: 'api_key=bot', rate: 0.1 },
      { send: 'api_key=bot', rate: 10, from: 5 },
    ],
    events: { 7: (fleet) => fleet.reload('6000', '30') },
    minutes: [7, 26],
  },
  {
    name: 'an attack that a reduction has stopped returns after a pause',
    ticket: 'look like an attack',
    limits: PER_KEY.replace('60', '600'),
    replicas: 1,
    traffic: [
      { ...KEYS, clients: 40, rate: 4 },
      { send: 'api_key=bot#', clients: 6, rate: 12, from: 4, until: 8 },
      { send: 'api_key=bot#', clients: 6, rate: 12, from: 42 },
    ],
    events: { 6: (fleet) => fleet.reload('600', '30') },
    minutes: [6, 48],
  },
  ...[
    ['a raise is reverted', '60', '6000'],
    ['shadow mode is turned on and off', 'api_key,', 'api_key, shadow_mode: true,'],
  ].map(
    ([name = '', from = '', to = '']): Harmless => ({
      name: `${name}, and bots are rejected as before`,
      limits: PER_KEY,
      traffic: [
        { ...KEYS, clients: 40, rate: 4 },
        { ...ABUSE, clients: 6, rate: 12, from: 0 },
      ],
      events: { 5: (fleet) => fleet.reload(from, to), 6: (fleet) => fleet.reload(to, from) },
      minutes: [5, 11],
    }),
  ),
  {
    name: 'a raise of more limits than an edit lists is reverted',
    limits: file(listLimits(10, 60)),
    traffic: [
      { ...KEYS, clients: 20, rate: 2 },
      { ...ABUSE, clients: 6, rate: 12, from: 0 },
    ],
    events: {
      2: (fleet) => fleet.reload(listLimits(10, 60), listLimits(1000, 6000)),
      3: (fleet) => fleet.reload(listLimits(1000, 6000), listLimits(10, 60)),
    },
    minutes: [2, 8],
  },
  {
    name: 'an idle route is attacked long after a harmless reduction',
    ticket: 'few clients',
    limits: PER_KEY,
    traffic: [{ ...ABUSE, clients: 5, rate: 15, from: 90 }],
    events: reload('60', '30'),
    minutes: [90, 105],
  },
  ...PREFIXES.flatMap((prefix): Harmless[] => [
    {
      name: `12 of 305 customers (${prefix}N) use up their hourly quotas`,
      limits: HOURLY_QUOTA,
      replicas: 1,
      traffic: [listCustomers(prefix), HEAVY_CUSTOMERS],
      minutes: [35, 50],
    },
    {
      name: `200 new bots outnumber 50 users (${prefix}N)`,
      limits: PER_USER.replace('12', '6'),
      traffic: [
        { send: `user=${prefix}#`, clients: 50, rate: 1.5 },
        { send: `user=${prefix}bot#`, clients: 200, rate: 45, from: 10 },
      ],
      minutes: [10, 16],
    },
  ]),
  {
    name: '100 bots slowly use up their hourly quotas beside 30 users',
    limits: HOURLY_QUOTA.replace('1100', '100'),
    replicas: 1,
    traffic: [
      { send: 'customer=c#', clients: 30, rate: 0.5 },
      { send: 'customer=bot#', clients: 100, rate: 16, from: 30 },
    ],
    minutes: [30, 50],
  },
  ...[1, 40].map(
    (clients): Harmless => ({
      name: `20 users stay within their limit, which ${clients} new clients exceed`,
      limits: PER_USER,
      traffic: [
        { send: 'user=u#', clients: 20, rate: 2 },
        { send: 'user=new#', clients, rate: 16, from: 11 },
      ],
      minutes: [11, 17],
    }),
  ),
  {
    name: 'the traffic dips for a minute while 2 customers are over their hourly quotas',
    isRefuted: true,
    limits: HOURLY_QUOTA.replace('1100', '100'),
    replicas: 1,
    traffic: [
      {
        send: 'customer=c#',
        clients: 300,
        rate: (minute) => (Math.floor(minute) === 40 ? 1.3 : 2.6),
      },
      { send: 'customer=heavy#', clients: 2, rate: (minute) => (minute < 40 ? 0.35 : 1.3) },
    ],
    minutes: [40, 50],
  },
  {
    name: 'the traffic of a limit with plans dips while 4 bots are rejected',
    limits: file(`{ key: customer, ${limit(3, 'minute', ', plans: { pro: 100 }')} }`),
    replicas: 1,
    traffic: [
      { send: 'customer=c#', clients: 20, rate: (minute) => (minute < 10 ? 5 : 3) },
      { send: 'customer=bot#', clients: 4, rate: 4, from: 10 },
    ],
    events: { 0: (fleet) => fleet.importCustomers(20, 'pro') },
    minutes: [10, 17],
  },
  ...['token_bucket', 'sliding_window'].map(
    (algorithm): Harmless => ({
      name: `a daily ${algorithm} is cut by a fifth, and the same customers are rejected`,
      ticket: 'may have rejected these clients too',
      limits: limitDaily(algorithm),
      replicas: 1,
      traffic: [
        { send: 'customer=over#', clients: 40, rate: 30, until: 1 },
        { send: 'customer=over#', clients: 40, rate: 1.3, from: 3, until: 4 },
        { send: 'customer=c#', clients: 1000, rate: 1.7, from: 3, until: 4 },
      ],
      events: { 2: (fleet) => fleet.reload('10', '8') },
      minutes: [2, 8],
    }),
  ),
  {
    name: 'the largest customer exhausts a plan',
    limits: PLANS.replace('20000', '12000'),
    traffic: [
      { ...KEYS, rate: 5 },
      { send: 'api_key=acme', rate: 10 },
    ],
  },
  {
    name: "the only active customer exhausts a rule's quota",
    ticket: 'traffic has not grown',
    limits: file(
      `{ key: api_key, value: acme, ${limit(12_000, 'day')} }, { key: api_key, ${limit(100, 'day')} }`,
    ),
    traffic: [{ send: 'api_key=acme', rate: 10 }],
  },
  {
    name: 'the largest customer is blocked',
    limits: PER_KEY.replace('60', '6000'),
    traffic: [
      { ...KEYS, rate: 5 },
      { send: 'api_key=acme', rate: 10 },
    ],
    events: { [ONSET]: (fleet) => fleet.setCustomer('api_key=acme', '{"blocked":true}') },
  },
  ...[1, 12].map(
    (clients): Situation => ({
      name: `the emergency block stops ${clients} of ${clients + 4} clients, who keep sending`,
      limits: PER_KEY.replace('60', '6000'),
      traffic: [
        { send: 'api_key=user#', clients: 4, rate: 1 },
        { send: 'api_key=bot#', clients, rate: 4 },
      ],
      events: {
        [ONSET]: (fleet) => {
          for (let n = 0; n < clients; n++)
            fleet.override({
              kind: 'limit',
              rule: '',
              descriptor: [{ key: 'api_key', value: `bot${n}` }],
              requests: 0,
            });
        },
      },
    }),
  ),
  {
    name: 'old blocks outnumber the users at night',
    ticket: 'at most half of the clients are blocked',
    limits: PER_KEY,
    replicas: 1,
    traffic: [
      { ...KEYS, rate: 5, until: 45 },
      { send: 'api_key=night#', clients: 3, rate: 0.2 },
      { send: 'api_key=gone#', clients: 5, rate: 0.35 },
    ],
    events: {
      0: (fleet) => {
        for (let n = 0; n < 5; n++) fleet.setCustomer(`api_key=gone${n}`, '{"blocked":true}');
      },
    },
    minutes: [45, 65],
  },
  ...[
    ['an edit bans a scraper', '[', `[{ key: api_key, value: bot, ${limit(0, 'second')} }, `],
    [
      'a new rule slows a scraper down',
      '[',
      `[{ key: api_key, value: bot, ${limit(60, 'minute')} }, `,
    ],
    ['an edit slows a scraper down', '6000', '60'],
  ].map(([name = '', from = '', to = '']) => ({
    name,
    ticket: from === '[' ? 'singles out one value' : 'few clients',
    limits: PER_KEY.replace('60', '6000'),
    traffic: [
      { ...KEYS, rate: 5 },
      { send: 'api_key=bot', rate: 10 },
    ],
    events: reload(from, to),
  })),
  {
    name: 'new pods lower a limit slightly, and bots are rejected as always',
    limits: PER_KEY,
    traffic: [KEYS, { ...ABUSE, clients: 5, rate: 20, from: 0 }],
    events: { [ONSET]: (fleet) => fleet.rollOut('60', '50') },
  },
  {
    name: 'a batch job ends while a scraper is rejected',
    limits: PER_KEY,
    traffic: [
      { ...KEYS, rate: 5 },
      { ...KEYS, rate: 10, until: ONSET },
      { send: 'api_key=bot', rate: 10 },
    ],
  },
  ...(
    [
      ['most viewers leave, and then bots are locked out', leave(ONSET - 1, 0.1)],
      ['bots are locked out, and then most viewers leave', leave(ONSET + 1.5, 0.1)],
      ['bots are locked out while the viewers drift away', leave(ONSET - 3, 10)],
    ] as const
  ).map(([name, viewers]) => ({
    name,
    ticket: 'different times',
    limits: STREAMING,
    traffic: [viewers, BOTS],
  })),
  {
    name: 'an attack builds up, and the users leave later',
    limits: PER_KEY,
    traffic: [
      { ...KEYS, rate: (minute) => (minute < ONSET + 5 ? 15 : 5) },
      { ...ABUSE, clients: 5, rate: (minute) => 25 * Math.min(1, (minute - ONSET) / 2) },
    ],
  },
  {
    name: 'a deleted rule had only light traffic, and bots are rejected as always',
    limits: TIERS,
    traffic: [
      FREE_TIER,
      { ...PARTNER_TIER, clients: 200 },
      { send: 'tier=free,api_key=bot', rate: 20 },
    ],
    events: reload(PARTNER, ''),
  },
  {
    name: 'a reduction holds back a flood that the previous limit rejected too',
    ticket: 'few clients',
    limits: PER_KEY.replace('60', '300'),
    traffic: [
      { ...KEYS, rate: 5 },
      { ...ABUSE, clients: 4, rate: 100, from: 0 },
    ],
    events: { 4: (fleet) => fleet.reload('300', '30') },
    minutes: [4, 8],
  },
  {
    name: 'a token bucket is lowered slightly, and bots are rejected as always',
    limits: PER_KEY.replace('minute', 'minute, algorithm: token_bucket'),
    traffic: [KEYS, { ...ABUSE, clients: 5, rate: 20, from: 0 }],
    events: reload('60', '50'),
  },
  {
    name: 'short bursts overflow a shared limit',
    limits: BUCKET,
    traffic: [
      { ...SITE, rate: 3 },
      { ...SITE, rate: (minute) => (minute % 5 < 0.08 ? 200 : 0), from: ONSET },
    ],
  },
];
