/** Situations in which an operator blocks `*=VALUE`. The expectations are model-labelled. */
import { expect } from 'vitest';
import { everFired, PAGING } from '../promtool.ts';
import type { Situation, Stream, useSimulatedFleet } from './simulated-fleet.ts';
import { file, limit } from './situations.ts';

interface BlockSituation extends Situation {
  readonly minutes: readonly [onset: number, end: number];
  /** Absent if nothing must page. The page lasts to the end, or until the minute `endsBy`. */
  readonly page?: {
    readonly says: string;
    readonly withinSeconds?: number;
    readonly endsBy?: number;
  };
  /** The value whose block the page's only command clears. */
  readonly clears?: string;
  /** The words of the ticket. Absent if there must be neither a page nor a ticket. */
  readonly ticket?: string;
  /** `.ci/run` plays it. */
  readonly isQuick?: true;
}

type Event = NonNullable<Situation['events']>[number];

const limits = file(
  `{ key: remote_address, ${limit(60, 'minute')} }, { key: customer, ${limit(5, 'minute', ', plans: { pro: 600 }')} }`,
);
const [SCRAPERS, ALL, BALANCERS] = ['192.0.2.0/24', '10.0.0.0/8', '10.0.0.0/24'];
const USERS: Stream = { send: 'remote_address=10.0.0.#', clients: 60, rate: 4 };
const VISITORS: Stream = { send: 'remote_address=203.0.113.#', clients: 4, rate: 1 };
const HEALTH_CHECK: Stream = { send: 'remote_address=198.51.100.1', rate: 0.2 };
const CUSTOMERS: Stream = { send: 'customer=c#', clients: 13, rate: 1 };
const scrape = (from: number): Stream => ({
  send: 'remote_address=192.0.2.#',
  clients: 200,
  rate: 12,
  from,
});
const importPlans: Event = (fleet) => fleet.importCustomers(13, 'pro');
const block =
  (...values: string[]): Event =>
  (fleet) => {
    for (const value of values) fleet.block(value);
  };
const rollOut: Event = (fleet) => fleet.rollOut();
const pagesFor = (value: string, more = {}) => ({
  page: { says: `An override blocks '*=${value}'`, ...more },
  clears: value,
});
/** Moves the clock to the same time of the next day. */
const skipDay: Event = (fleet) => {
  fleet.startMs += 86_400_000;
};

export const BLOCK_SITUATIONS: readonly BlockSituation[] = [
  {
    name: "a new scraper's network is blocked after an import",
    limits,
    traffic: [VISITORS, CUSTOMERS, scrape(14)],
    events: { 0: importPlans, 16.5: block(SCRAPERS) },
    minutes: [16.5, 21],
    isQuick: true,
  },
  {
    name: 'a scraper that is as old as the history is blocked after an import',
    limits,
    traffic: [VISITORS, CUSTOMERS, scrape(0)],
    events: { 0: importPlans, 1.5: block(SCRAPERS) },
    minutes: [1.5, 6],
    ticket: 'the history is too short',
    isQuick: true,
  },
  {
    name: 'a scraper is blocked on a busy fleet of five',
    limits,
    replicas: 5,
    traffic: [{ ...USERS, clients: 600, rate: 40 }, scrape(15)],
    events: { 16: block(SCRAPERS) },
    minutes: [16, 19],
  },
  {
    name: 'a scraper stays blocked while the users leave, and through a rollout',
    limits,
    traffic: [{ ...USERS, rate: (minute) => (minute < 40 ? 4 : 0.1) }, scrape(16)],
    events: { 20: block(SCRAPERS), 50: rollOut },
    minutes: [20, 75],
  },
  {
    name: 'a wide network with only a scraper is blocked',
    limits,
    traffic: [USERS, scrape(16)],
    events: { 20: block('192.0.0.0/12') },
    minutes: [20, 40],
  },
  {
    name: "a scraper's wide block outlasts a rollout, and yesterday was as quiet",
    limits,
    traffic: [VISITORS, { ...scrape(64), rate: 4 }],
    events: { 62: skipDay, 66: block('192.0.0.0/12'), 84: rollOut },
    minutes: [66, 90],
    ticket: 'about as much as a day ago',
  },
  {
    name: 'a scraper that has run for half an hour is blocked, and yesterday was as quiet',
    limits,
    traffic: [VISITORS, scrape(65)],
    events: { 62: skipDay, 95: block(SCRAPERS) },
    minutes: [95, 102],
    ticket: 'about as much as a day ago',
  },
  {
    name: 'the only client of a small limit is blocked',
    limits,
    traffic: [
      { ...CUSTOMERS, rate: 12 },
      { ...scrape(0), rate: 2 },
    ],
    events: { 0: importPlans, 20: block(SCRAPERS) },
    minutes: [20, 26],
    ticket: 'at most half of its calls',
  },
  {
    name: 'most clients are blocked one by one',
    limits,
    traffic: [VISITORS, { ...scrape(0), clients: 12 }],
    events: { 2: block(...Array.from({ length: 12 }, (_, n) => `192.0.2.${n}`)) },
    minutes: [2, 8],
  },
  {
    name: "a third of the users' requests are blocked",
    limits,
    traffic: [USERS, { ...scrape(0), clients: 20, rate: 2.4 }],
    events: { 20: block(SCRAPERS) },
    minutes: [20, 28],
    ticket: 'This may be deliberate',
  },
  ...[ALL, BALANCERS].flatMap((network) =>
    [1.5, 16, 16.5, 16.75].map(
      (onset): BlockSituation => ({
        name: `${network} blocks every client in minute ${onset}`,
        limits,
        traffic: [USERS, CUSTOMERS],
        events: { 0: importPlans, [onset]: block(network) },
        minutes: [onset, Math.ceil(onset) + 4],
        ...pagesFor(network),
        ...(onset === 1.5 && { isQuick: true }),
      }),
    ),
  ),
  ...[ALL, BALANCERS].map(
    (network): BlockSituation => ({
      name: `${network} blocks all but a few visitors, for longer than the history's minutes`,
      limits,
      traffic: [USERS, { ...VISITORS, rate: 0.5 }],
      events: { 20.5: block(network), 60: rollOut },
      minutes: [20.5, 90],
      ...pagesFor(network, { withinSeconds: 25 }),
    }),
  ),
  {
    name: 'a wide block spares a few visitors of a new fleet',
    limits,
    traffic: [USERS, VISITORS],
    events: { 1: block(ALL) },
    minutes: [1, 20],
    ...pagesFor(ALL),
  },
  {
    name: 'the two load balancers that hide every client are blocked',
    limits: limits.replace('60', '6000'),
    traffic: [{ ...USERS, clients: 2 }],
    events: { 16: block(BALANCERS) },
    minutes: [16, 22],
    ...pagesFor(BALANCERS),
  },
  {
    name: 'a value that every request has is blocked',
    limits: file(`{ key: method, descriptors: [{ key: user, ${limit(60, 'minute')} }] }`),
    traffic: [{ ...USERS, send: 'method=GET,user=u#' }],
    events: { 16: block('GET') },
    minutes: [16, 22],
    ...pagesFor('GET'),
  },
  {
    name: 'a wide block is set before the users arrive',
    limits,
    traffic: [
      { ...USERS, until: 1 },
      { ...USERS, from: 60 },
    ],
    events: { 35: block(ALL) },
    minutes: [60, 66],
    ...pagesFor(ALL),
  },
  {
    name: 'a wide block is set at a quiet time, while a health check passes',
    limits,
    traffic: [
      HEALTH_CHECK,
      { ...USERS, rate: 0.02 },
      { ...VISITORS, from: 36 },
      { ...USERS, from: 36 },
    ],
    events: { 16: block(ALL) },
    minutes: [36, 56],
    ...pagesFor(ALL, { withinSeconds: 150 }),
  },
  {
    name: "a wide block follows a scraper's, and only the wide one is cleared",
    limits,
    traffic: [USERS, scrape(14)],
    events: { 16: block(SCRAPERS), 17.5: block(ALL), 22: (fleet) => fleet.clearLastOverride() },
    minutes: [17.5, 27],
    ...pagesFor(ALL, { endsBy: 22 }),
    isQuick: true,
  },
  {
    name: "a scraper's block follows a wide one",
    limits,
    traffic: [USERS, scrape(16.5)],
    events: { 16: block(ALL), 16.5: block(SCRAPERS) },
    minutes: [16, 24],
    ...pagesFor(ALL),
  },
  {
    name: 'the users and a scraper are blocked at once',
    limits,
    traffic: [USERS, scrape(14)],
    events: { 16: block(ALL, SCRAPERS) },
    minutes: [16, 22],
    page: { says: 'See weir override list shop', withinSeconds: 25 },
  },
];

export async function checkBlockSituation(
  play: ReturnType<typeof useSimulatedFleet>,
  situation: BlockSituation,
): Promise<void> {
  const { page, clears, ticket } = situation;
  const { onset, end, problems, check } = await play(situation);
  const harms = problems.filter(({ kind }) => kind === 'mass_rejections');
  expect.soft(JSON.stringify(problems)).not.toMatch(/import|customers are blocked/);
  if (page === undefined) {
    expect.soft(harms[0]).toBeUndefined();
    const doubt = problems.findLast(({ kind }) => kind === 'doubtful_rejections');
    expect.soft(doubt?.text).toEqual(ticket && expect.stringContaining(ticket));
    expect(await check([[end, everFired('rule', 'severity="page"')]])).toBe('');
    return;
  }
  const { says, withinSeconds = 20, endsBy = end } = page;
  expect.soft(harms[0]?.seconds).toBeGreaterThanOrEqual(0);
  expect.soft(harms[0]?.seconds).toBeLessThanOrEqual(withinSeconds);
  expect.soft(harms.at(-1)?.seconds).toBeLessThanOrEqual(60 * (endsBy - onset));
  expect.soft(harms.at(-1)?.text).toContain(says);
  const commands = new Set(harms.flatMap((harm) => harm.commands ?? []));
  expect
    .soft([...commands])
    .toEqual(clears ? [`weir override clear shop '*=${clears}' --reason 'wrong block'`] : []);
  const paging = 'group(ALERTS{severity="page",alertstate="firing"})';
  const complaints = await check([
    [Math.ceil(onset) + 3 + Math.floor(withinSeconds / 60), paging, ''],
    [endsBy, paging, ''],
    ...(endsBy < end ? [[end, PAGING] as const] : []),
    [end, 'group(changes(ALERTS_FOR_STATE{severity="page"}[1d]) > 0)'],
  ]);
  expect(complaints).toBe('');
}
