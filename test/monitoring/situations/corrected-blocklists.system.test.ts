/** Checks what ends the page for a wrong blocklist entry, and what must not end it. The expectations are model-labelled. */
import { expect, test } from 'vitest';
import { append, BLOCKLIST, edit, prepend } from './blocklists.ts';
import { type Situation, type Stream, useSimulatedFleet } from './simulated-fleet.ts';
import { file } from './situations.ts';

type Raised = keyof typeof KINDS | 'undecided';

interface Course extends Pick<Situation, 'name' | 'traffic'> {
  readonly events: NonNullable<Situation['events']>;
  /** What every replica reports at every poll, by the minute in which it begins. Nothing is reported before the first. */
  readonly raises: Readonly<Record<number, Raised>>;
}

const KINDS = { page: 'mass_rejections', ticket: 'doubtful_rejections', nothing: undefined };
const END = 28;
const SCRAPER = '10.1.0.7';
const TOO_WIDE = '10.0.0.0/8';
const USERS = '10.2.0.0/24';
const EXEMPT = '172.16.0.1';
const LIMITS = file(
  `${BLOCKLIST.replace('minute', 'minute, name: banned')}, { key: remote_address, cidr: [${EXEMPT}], exempt: true }`,
);

/** In requests/s. With fewer, chance would move minutes across the thresholds. */
const USUAL_RATE = 50;
/** `share` is the fraction of the usual traffic, before and from minute 20. */
const send = (address: string, share: number, laterShare = share): Stream => ({
  send: `remote_address=${address}`,
  clients: 50,
  rate: (minute) => USUAL_RATE * (minute < 20 ? share : laterShare),
});
const withScraper = (share: number) => [send(SCRAPER, share), send('10.2.0.#', 1 - share)];
const USERS_LEAVE = [send(SCRAPER, 0.3), send('10.2.0.#', 0.7, 0.1)];
const CORRECTION = { 10: append(TOO_WIDE), 15: edit(TOO_WIDE, SCRAPER) };

const COURSES: readonly Course[] = [
  {
    name: 'a scraper with 30% of the calls is blocked alone',
    traffic: withScraper(0.3),
    events: { 10: append(SCRAPER) },
    raises: { 13: 'ticket' },
  },
  {
    name: 'a scraper with 15% of the calls is blocked alone',
    traffic: withScraper(0.15),
    events: { 10: append(SCRAPER) },
    raises: {},
  },
  {
    name: 'an entry is narrowed to a scraper with 30% of the calls',
    traffic: withScraper(0.3),
    events: CORRECTION,
    raises: { 13: 'page', 18: 'ticket' },
  },
  {
    name: 'an entry is narrowed to a scraper with 15% of the calls',
    traffic: withScraper(0.15),
    events: CORRECTION,
    // A minute that happens to miss under a tenth of the calls ends the page sooner.
    raises: { 13: 'page', 16: 'undecided', 18: 'nothing' },
  },
  // A false alarm that docs/reference/alerts.md admits.
  {
    name: 'an entry is narrowed to a scraper with 48% of the calls',
    traffic: withScraper(0.48),
    events: CORRECTION,
    raises: { 13: 'page' },
  },
  {
    name: 'an entry is reverted, and the scraper is blocked 5 minutes later',
    traffic: withScraper(0.3),
    events: { 10: append(TOO_WIDE), 15: edit(`, ${TOO_WIDE}`, ''), 20: append(SCRAPER) },
    raises: { 13: 'page', 16: 'nothing', 23: 'ticket' },
  },
  {
    name: 'a narrowed entry is widened again, after a rollout',
    traffic: withScraper(0.3),
    events: { ...CORRECTION, 19.02: (fleet) => fleet.rollOut(), 20: edit(SCRAPER, TOO_WIDE) },
    raises: { 13: 'page', 18: 'ticket', 23: 'page' },
  },
  {
    name: 'the users leave after an entry was narrowed',
    traffic: USERS_LEAVE,
    events: CORRECTION,
    raises: { 13: 'page', 18: 'ticket' },
  },
  {
    name: 'the users leave after a scraper was blocked alone',
    traffic: USERS_LEAVE,
    events: { 10: append(SCRAPER) },
    raises: { 13: 'ticket' },
  },
  {
    name: 'the traffic doubles while two thirds of the users are blocked',
    traffic: [send('10.2.0.#', 0.65, 1.3), send('10.3.0.#', 0.35, 0.7)],
    events: { 10: append(USERS) },
    raises: { 13: 'page' },
  },
  {
    name: 'exempt calls grow to 70% of the usual calls while the users are blocked',
    traffic: [send('10.2.0.#', 0.9), send(EXEMPT, 0.1, 0.7)],
    events: { 10: append(USERS) },
    raises: { 13: 'page' },
  },
  {
    name: 'everyone stays blocked through another edit and an override, until the revert',
    traffic: withScraper(0.3),
    events: {
      10: append(TOO_WIDE),
      14: prepend('198.51.100.7'),
      15: (fleet) => fleet.override({ kind: 'limit', rule: 'banned', requests: 1e9 }),
      20: (fleet) => fleet.clearOverrides(),
      25: edit(`, ${TOO_WIDE}`, ''),
    },
    raises: { 13: 'page', 15: 'nothing', 21: 'page', 26: 'nothing' },
  },
];

const play = useSimulatedFleet();

test.each(COURSES)('$name', async ({ raises, ...course }) => {
  const { problems } = await play({ ...course, limits: LIMITS, minutes: [0, END] });
  const found = problems.filter(({ kind }) => kind.endsWith('rejections'));
  let raised: Raised = 'nothing';
  for (let minute = 0; minute < END; minute++) {
    raised = raises[minute] ?? raised;
    if (raised === 'undecided') continue;
    // The previous minute is judged once all replicas have reported it, so a change takes a few polls.
    const fromSecond = minute in raises ? 20 : 0;
    const kinds = found
      .filter(({ seconds }) => seconds >= 60 * minute + fromSecond && seconds < 60 * (minute + 1))
      .map(({ kind }) => kind);
    const reports = raised === 'nothing' ? 0 : (2 * (60 - fromSecond)) / 5;
    expect(kinds, `in minute ${minute}`).toEqual(Array(reports).fill(KINDS[raised]));
  }
});
