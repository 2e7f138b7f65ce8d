/** Outages that involve plans, tiers and blocks. The expectations are model-labelled. */
import type { Outage } from './outage.ts';
import { file, limit } from './situations.ts';

const MEMBERS = Array.from({ length: 10 }, (_, n) => `p${n}`).join(', ');
const listTier = (requests: number, added = ''): string =>
  `{ key: customer, values: [${MEMBERS}${added}], ${limit(requests, 'minute')} }`;
const TIER = {
  limits: file(`${listTier(1000)}, { key: customer, ${limit(60, 'minute')} }`),
  traffic: [
    { send: 'customer=p#', clients: 10, rate: 2.7 },
    { send: 'customer=c#', clients: 20, rate: 1 },
  ],
  minutes: [5, 13],
  rule: 'customer_p0+more',
  says: 'rejects traffic that used to be allowed',
  command: '=1000/minute',
} satisfies Partial<Outage>;

export const CUSTOMER_OUTAGES: readonly Outage[] = [
  {
    name: 'one edit cuts a tier and adds a customer to it',
    ...TIER,
    events: { 5: (fleet) => fleet.reload(listTier(1000), listTier(1, ', newcomer')) },
  },
  {
    name: 'a tier is cut, and two later edits add customers to it',
    ...TIER,
    events: {
      5: (fleet) => fleet.reload(listTier(1000), listTier(1)),
      6: (fleet) => fleet.reload('p9', 'p9, first'),
      9: (fleet) => fleet.reload('p9', 'p9, second'),
    },
  },
  {
    name: 'a plan is cut at night, and a second edit changes the default',
    limits: file(`{ key: customer, ${limit(5, 'minute', ', plans: { pro: 600 }')} }`),
    traffic: [{ send: 'customer=c#', clients: 20, rate: 4, from: 4 }],
    events: {
      0: (fleet) => fleet.importCustomers(20, 'pro'),
      1: (fleet) => fleet.reload('600', '2'),
      2: (fleet) => fleet.reload(': 5,', ': 6,'),
    },
    minutes: [4, 12],
    rule: 'customer',
    says: 'rejects traffic that used to be allowed',
    command: '--scale 300',
  },
  {
    name: 'the plans of most paying customers end',
    limits: file(`{ key: customer, ${limit(6, 'minute', ', plans: { pro: 60 }')} }`),
    traffic: [{ send: 'customer=c#', clients: 8, rate: 1.9 }],
    events: {
      0: (fleet) => {
        for (let n = 0; n < 8; n++) fleet.setCustomer(`customer=c${n}`, 'pro');
      },
      5: (fleet) => {
        for (let n = 0; n < 7; n++) fleet.setCustomer(`customer=c${n}`, '');
      },
    },
    minutes: [5, 15],
    rule: 'customer',
    says: 'so check whether the clients that weir top shows have lost their plans',
    within: [90, 7],
  },
  ...(
    [
      [
        'blocks most customers',
        '{"plan":"pro","blocked":true}',
        'are blocked. An import at 13:05 UTC blocks 16 customers',
      ],
      [
        'removes most plans',
        '',
        'allowed. An import at 13:05 UTC removes the plan of 16 customers',
      ],
    ] as const
  ).map(
    ([name, record, says]): Outage => ({
      name: `an import ${name}`,
      limits: file(`{ key: customer, ${limit(5, 'minute', ', plans: { pro: 600 }')} }`),
      traffic: [{ send: 'customer=c#', clients: 20, rate: 5 }],
      events: {
        0: (fleet) => fleet.importCustomers(20, 'pro'),
        5: (fleet) => fleet.importCustomers(16, record),
      },
      minutes: [5, 15],
      rule: 'customer',
      says,
      command: 'weir customer undo shop 1a2b',
      within: [90, 7],
    }),
  ),
];
