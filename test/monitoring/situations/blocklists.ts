/**
 * Edits of a blocklist, on a site whose 50 users send 3 requests/s while the listed addresses send 2. A situation near a
 * threshold has more traffic, so that chance cannot decide it. The expectations are model-labelled.
 */
import type { Situation, Stream } from './simulated-fleet.ts';
import { file, limit } from './situations.ts';

export interface BlocklistSituation extends Situation {
  /** Absent if nothing must be reported. */
  readonly raises?: 'page' | 'ticket';
  /** The minutes after the onset from which every replica reports it at every poll, and after which none does. */
  readonly from?: number;
  readonly until?: number;
  readonly says?: string | RegExp;
}

type Event = NonNullable<Situation['events']>[number];

export const LISTED = '192.0.2.0, 192.0.2.1, 192.0.2.2';
export const PER_USER = `{ key: user, ${limit(100, 'minute')} }`;
export const BLOCKLIST = `{ key: remote_address, cidr: [${LISTED}], ${limit(0, 'minute')} }`;
export const BOTS: Stream = { send: 'remote_address=192.0.2.#', clients: 3, rate: 2 };
export const NETWORK = '203.0.113.0/24';
const BALANCER = '10.0.0.5';
const PER_ADDRESS = `{ key: remote_address, ${limit(20, 'minute')} }`;

export const sendUsers = (address = '203.0.113.#', rate: Stream['rate'] = 3): Stream => ({
  send: `user=u# + remote_address=${address}`,
  clients: 50,
  rate,
});
export const edit =
  (from: string, to: string): Event =>
  (fleet) =>
    fleet.reload(from, to);
export const append = (entry: string): Event => edit('], rate', `, ${entry}], rate`);
/** A list without a `name` is named after its first entry. */
export const prepend = (entry: string): Event => edit('cidr: [', `cidr: [${entry}, `);
const feed = (firstMinute: number, add = append) =>
  Object.fromEntries(
    Array.from({ length: 12 }, (_, n) => [firstMinute + n, add(`198.51.100.${n}`)]),
  );
const revert = edit(`, ${NETWORK}`, '');
const liftList: Event = (fleet) => fleet.override({ kind: 'limit', rule: 'banned', requests: 1e9 });
const openDomain: Event = (fleet) => fleet.override({ kind: 'force', mode: 'open' });
const clearOverrides: Event = (fleet) => fleet.clearOverrides();
const NAMED = file(`${BLOCKLIST.replace('minute', 'minute, name: banned')}, ${PER_USER}`);
const leave = (minute: number) => (minute < 10 ? 3 : 1);

const SITUATIONS: readonly (Partial<BlocklistSituation> & { readonly name: string })[] = [
  { name: 'an idle network is appended', events: { 10: append('198.51.100.0/24') } },
  {
    name: 'a scraper with a tenth of the requests is appended',
    traffic: [sendUsers(), BOTS, { send: 'remote_address=198.51.100.7', rate: 0.5 }],
    events: { 10: append('198.51.100.7') },
  },
  {
    name: 'a botnet that began 2 minutes ago is appended',
    traffic: [
      sendUsers(),
      BOTS,
      { send: 'remote_address=198.51.100.#', clients: 200, rate: 20, from: 8 },
    ],
    events: { 10: append('198.51.100.0/24') },
  },
  {
    name: 'a value is appended, and another is removed',
    limits: file(`${BLOCKLIST.replace('cidr', 'values')}, ${PER_USER}`),
    events: { 10: append('198.51.100.7'), 12: edit(', 192.0.2.1', '') },
  },
  {
    name: 'a listed bot surges as the users leave, without an edit',
    traffic: [sendUsers(undefined, leave), BOTS, { ...BOTS, clients: 1, rate: 10, from: 10 }],
  },
  {
    name: 'one of three load balancers is appended',
    traffic: [...['10.0.0.3', '10.0.0.4', BALANCER].map((address) => sendUsers(address, 6)), BOTS],
    events: { 10: append(BALANCER) },
    raises: 'ticket',
  },
  {
    name: 'the only load balancer is appended',
    traffic: [sendUsers(BALANCER), BOTS],
    events: { 10: append(BALANCER) },
    raises: 'page',
    says: /'remote_address=192.0.2.0.*' in shop.* 13:10 UTC/,
  },
  {
    name: "the only load balancer is in the domain's first blocklist",
    limits: file(PER_USER),
    traffic: [sendUsers(BALANCER)],
    events: { 10: edit('[', `[${BLOCKLIST.replace(LISTED, BALANCER)}, `) },
    raises: 'page',
  },
  {
    name: 'the only load balancer is appended, with a separate address filter',
    traffic: [
      { send: `remote_address=${BALANCER}`, rate: 3 },
      { send: 'user=u#', clients: 50, rate: 3, until: 10 },
      BOTS,
    ],
    events: { 10: append(BALANCER) },
    raises: 'page',
  },
  {
    name: "the users' network is appended, and then twelve idle addresses",
    events: { 10: append(NETWORK), ...feed(11) },
    raises: 'page',
    says: '13:10 UTC',
  },
  {
    name: "the users' network is appended, and removed again",
    events: { 10: append(NETWORK), 17: revert },
    raises: 'page',
    until: 9,
  },
  {
    name: 'a list of partners is cut from 999 to 0, and then gets an address',
    limits: file(
      `{ key: remote_address, cidr: [${NETWORK}, ${BALANCER}], ${limit(999, 'minute')} }`,
    ),
    events: { 10: edit('999', '0'), 15: append('198.51.100.7') },
    raises: 'page',
    from: 1,
    says: 'from 999/minute to 0/minute at 13:10 UTC',
  },

  // A false alarm that docs/reference/alerts.md admits.
  {
    name: 'a listed bot surges as the users leave, while a feed appends idle addresses',
    traffic: [sendUsers(undefined, leave), BOTS, { ...BOTS, clients: 1, rate: 10, from: 10 }],
    events: feed(5),
    raises: 'page',
  },
  {
    name: 'the users leave just as an idle address is appended',
    traffic: [sendUsers(undefined, leave), BOTS],
    events: { 10: append('198.51.100.7') },
  },
  {
    name: 'a flood that the limit per address already rejects is appended',
    limits: file(`${BLOCKLIST}, ${PER_ADDRESS}`),
    traffic: [sendUsers(), BOTS, { send: 'remote_address=198.51.100.7', rate: 10 }],
    events: { 10: append('198.51.100.7') },
  },
  {
    name: "the users' network is appended in shadow mode",
    limits: file(`${BLOCKLIST.replace('cidr', 'shadow_mode: true, cidr')}, ${PER_USER}`),
    events: { 10: append(NETWORK) },
  },
  {
    name: 'the first address is removed, and falls to the limit per address',
    limits: file(`${BLOCKLIST}, ${PER_ADDRESS}`),
    events: { 10: edit('192.0.2.0, ', '') },
  },
  {
    name: "the users' network is prepended, and then twelve idle addresses",
    events: { 10: prepend(NETWORK), ...feed(11, prepend) },
    raises: 'page',
  },
  {
    name: "the users' network is appended to the quieter of two lists",
    limits: file(
      `{ key: remote_address, cidr: [198.51.100.7], ${limit(0, 'minute', ', name: manual')} }, ${BLOCKLIST}`,
    ),
    traffic: [sendUsers(), { ...BOTS, rate: 6 }],
    events: { 10: append(NETWORK) },
    minutes: [10, 80],
    raises: 'page',
    says: "'manual'",
  },
  {
    name: "the users' network arrives with a rollout, and outlasts another",
    events: {
      10: (fleet) => fleet.rollOut('], rate', `, ${NETWORK}], rate`),
      20.02: (fleet) => fleet.rollOut(),
    },
    raises: 'page',
  },
  // A miss that docs/reference/alerts.md admits.
  {
    name: 'the users move into a network that was appended 20 minutes earlier',
    traffic: [{ ...sendUsers(), until: 22 }, { ...sendUsers(BALANCER), from: 22 }, BOTS],
    events: { 2: append('10.0.0.0/8'), 5: append('198.51.100.7') },
    minutes: [22, 32],
  },
  {
    name: "the users' network is appended while the listed bots send 15 times as much",
    traffic: [sendUsers(undefined, 9), { ...BOTS, rate: 135 }],
    events: { 10: append(NETWORK) },
    raises: 'page',
  },
  {
    name: "the users' network is removed again after two thirds of them have left",
    limits: file(BLOCKLIST),
    traffic: [sendUsers(undefined, (minute) => (minute < 15 ? 60 : 20)), { ...BOTS, rate: 24 }],
    events: { 10: append(NETWORK), 17: revert },
    raises: 'page',
    until: 9,
  },
  ...Object.entries({ 'an override': liftList, '--mode open': openDomain }).flatMap(
    ([name, lift]) => [
      {
        name: `${name} lets the bots in for half an hour, and ends after the revert`,
        limits: NAMED,
        events: { 10: append(NETWORK), 17: lift, 47: revert, 50: clearOverrides },
        minutes: [10, 58] as const,
        raises: 'page' as const,
        until: 7,
      },
      {
        name: `${name} ends after half an hour, without a revert`,
        limits: NAMED,
        events: { 10: append(NETWORK), 17: lift, 50: clearOverrides },
        minutes: [10, 55] as const,
        raises: 'page' as const,
        from: 42,
      },
    ],
  ),
  {
    name: 'an override is cleared right after the revert',
    limits: NAMED,
    events: { 10: append(NETWORK), 17: liftList, 17.5: revert, 17.75: clearOverrides },
    raises: 'page',
    until: 7,
  },
  {
    name: "an override lets one address of the users' network in",
    events: {
      10: append(NETWORK),
      17: (fleet) => {
        const descriptor = [{ key: 'remote_address', value: '203.0.113.1' }];
        fleet.override({ kind: 'limit', rule: '', descriptor, requests: 100 });
      },
    },
    raises: 'page',
  },
  {
    name: 'a list of bots with a tenth of the requests leaves shadow mode',
    limits: file(`${BLOCKLIST.replace('cidr', 'shadow_mode: true, cidr')}, ${PER_USER}`),
    traffic: [sendUsers(), { ...BOTS, rate: 0.3 }],
    events: { 10: edit('shadow_mode: true, ', '') },
  },
  {
    name: "the users' network is appended beside an exemption, among 1,200 addresses",
    limits: file(
      `${BLOCKLIST}, ${PER_USER}, { key: remote_address, cidr: [10.0.0.0/8], exempt: true }`,
    ),
    traffic: [sendUsers(), sendUsers(BALANCER, 0.5), BOTS],
    events: {
      10: append([NETWORK, ...Array.from({ length: 1200 }, (_, n) => `1::${n}`)].join(', ')),
    },
    raises: 'page',
  },
];

export const BLOCKLIST_SITUATIONS = SITUATIONS.map(
  (situation): BlocklistSituation => ({
    limits: file(`${BLOCKLIST}, ${PER_USER}`),
    traffic: [sendUsers(), BOTS],
    minutes: [10, 25],
    ...situation,
  }),
);
