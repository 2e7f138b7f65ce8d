/** Fixes for a harmful limit that take many minutes of history, which only the simulated fleet has. */
import { parseDescriptor } from '../../../src/core/rules/parse-descriptor.ts';
import type { Descriptor } from '../../../src/core/rules/request.ts';
import { ONSET, type Situation, type Stream } from '../situations/simulated-fleet.ts';
import type { FollowsAdvice } from './advice.ts';

type Event = NonNullable<Situation['events']>[number];

export interface SimulatedFix extends FollowsAdvice, Situation {
  /** The `rule` label of the page. That limit must reject nothing after the fix. */
  readonly rule: string;
  /** What the page's command must contain for the first event to stand for it. */
  readonly command?: string;
  /** How long the page outlasts the fix. Defaults to 3. */
  readonly endsWithinMinutes?: number;
}

/** The page has fired by this minute. */
export const FIXED_AT = ONSET + 10;
const END = FIXED_AT + 25;
const HARM = { pages: ['WeirRejectsManyClients'], minutes: [ONSET, END] } as const;

const perMinute = (requests: number) =>
  `rate_limit: { unit: minute, requests_per_unit: ${requests} }`;

const limitClient =
  (descriptor: string, requests: number): Event =>
  (fleet) => {
    const { entries } = parseDescriptor(descriptor) as Descriptor;
    fleet.override({ kind: 'limit', rule: '', descriptor: entries, requests });
  };

const clearOverrides: Event = (fleet) => fleet.clearOverrides();

const ADDRESSES: Stream = { send: 'remote_address=10.0.0.#', clients: 150, rate: 5 };

const CROWDED = {
  ...HARM,
  limits: `domain: shop\ndescriptors: [{ key: tenant, ${perMinute(1000)} }, { key: route, value: api, ${perMinute(240)} }]`,
  traffic: [
    { send: 'tenant=t# + route=api', clients: 12, rate: 2.4 },
    { send: 'tenant=globex + route=api', rate: 7.5, from: ONSET },
  ],
  rule: 'route_api',
};

const CUSTOMERS = 8;
const setRecords =
  (record: string): Event =>
  (fleet) => {
    for (let n = 0; n < CUSTOMERS; n++) fleet.setCustomer(`customer=c${n}`, record);
  };
const withPlans = (requests: number) => ({
  ...HARM,
  limits: `domain: shop\ndescriptors: [{ key: customer, ${perMinute(requests).replace(' }', ', plans: { pro: 90 } }')} }]`,
  traffic: [{ send: 'customer=c#', clients: CUSTOMERS, rate: 2 }],
  rule: 'customer',
});

export const SIMULATED_FIXES: readonly SimulatedFix[] = [
  {
    name: "the users' network is removed from a blocklist",
    ...HARM,
    follows: ['wrong-limit: If the status names a blocklist'],
    limits: `domain: shop\ndescriptors: [{ key: remote_address, cidr: [192.0.2.1, 192.0.2.2], ${perMinute(0)} }]`,
    traffic: [ADDRESSES],
    rule: 'remote_address_192.0.2.1/32+more',
    events: {
      [ONSET]: (fleet) => fleet.reload('.2]', '.2, 10.0.0.0/8]'),
      [FIXED_AT]: (fleet) => fleet.reload(', 10.0.0.0/8', ''),
    },
  },
  {
    name: "the block of the users' network is cleared",
    ...HARM,
    follows: ['wrong-limit: If the status names a block of'],
    limits: `domain: shop\ndescriptors: [{ key: remote_address, ${perMinute(60)} }]`,
    traffic: [ADDRESSES],
    rule: 'remote_address',
    command: "weir override clear shop '*=10.0.0.0/8'",
    events: { [ONSET]: (fleet) => fleet.block('10.0.0.0/8'), [FIXED_AT]: clearOverrides },
  },
  {
    name: 'plans that have ended are set again',
    ...withPlans(6),
    follows: ['wrong-limit: If the limit has plans'],
    events: { 0: setRecords('pro'), [ONSET]: setRecords(''), [FIXED_AT]: setRecords('pro') },
    endsWithinMinutes: 6,
  },
  {
    name: "a cut's victims get a plan, and a brief override ends the page",
    ...withPlans(60),
    follows: ['wrong-limit: If you kept the lower limit'],
    events: {
      [ONSET]: (fleet) => fleet.reload('60', '6'),
      [FIXED_AT]: async (fleet) => {
        await setRecords('pro')(fleet);
        fleet.override({ kind: 'scale', rule: 'customer', factor: 1 });
      },
      [FIXED_AT + 1]: clearOverrides,
    },
    endsWithinMinutes: 16,
  },
  {
    name: "a new load balancer hides the clients' addresses",
    ...HARM,
    follows: ['wrong-limit: If weir top shows one key'],
    limits: `domain: shop\ndescriptors: [{ key: remote_address, ${perMinute(60)} }]`,
    traffic: [
      { ...ADDRESSES, until: ONSET },
      { send: 'remote_address=192.0.2.1', rate: 5, from: ONSET, until: FIXED_AT + 10 },
      { ...ADDRESSES, from: FIXED_AT + 10 },
    ],
    rule: 'remote_address',
    command: 'weir override set shop remote_address --scale 1000',
    events: {
      [FIXED_AT]: (fleet) =>
        fleet.override({ kind: 'scale', rule: 'remote_address', factor: 1000 }),
      [FIXED_AT + 15]: clearOverrides,
    },
  },
  {
    name: 'a client release polls far too often',
    ...HARM,
    follows: ['wrong-limit: If the page says that the clients send more'],
    limits: `domain: shop\ndescriptors: [{ key: user, ${perMinute(20)} }]`,
    traffic: [
      {
        send: 'user=u#',
        clients: 40,
        rate: (minute) => (minute >= ONSET && minute < FIXED_AT ? 26 : 4),
      },
    ],
    rule: 'user',
    endsWithinMinutes: 6,
  },
  {
    name: 'a tenant that fills a shared limit is blocked',
    ...CROWDED,
    follows: ['wrong-limit: If one client fills'],
    events: { [FIXED_AT]: limitClient('tenant=globex', 0) },
  },
  {
    name: 'a tenant that fills a shared limit is throttled',
    ...CROWDED,
    follows: ['wrong-limit: To throttle that client'],
    events: {
      [FIXED_AT]: async (fleet) => {
        await fleet.reload('descriptors', 'charge: all_or_nothing\ndescriptors');
        limitClient('tenant=globex', 30)(fleet);
      },
    },
  },
];
