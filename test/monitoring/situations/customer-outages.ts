/** Outages that involve plans and blocks. The expectations are model-labelled. */
import type { Outage } from './outage.ts';
import { file, limit } from './situations.ts';

export const CUSTOMER_OUTAGES: readonly Outage[] = [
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
      ['blocks most customers', '{"plan":"pro","blocked":true}', 'customers are blocked'],
      ['removes most plans', '', 'used to be allowed'],
    ] as const
  ).map(
    ([name, record, effect]): Outage => ({
      name: `an import ${name}`,
      limits: file(`{ key: customer, ${limit(5, 'minute', ', plans: { pro: 600 }')} }`),
      traffic: [{ send: 'customer=c#', clients: 20, rate: 5 }],
      events: {
        0: (fleet) => fleet.importCustomers(20, 'pro'),
        5: (fleet) => fleet.importCustomers(16, record),
      },
      minutes: [5, 15],
      rule: 'customer',
      says: `${effect}. The last change is an import at 13:05 UTC`,
      command: 'weir customer undo shop 1a2b',
      within: [90, 7],
    }),
  ),
];
