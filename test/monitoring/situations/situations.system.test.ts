/** Checks how problems start, end and return, which tickets they open, and what the panels show. */
import { expect, test } from 'vitest';
import type { ProblemKind } from '../../../src/core/problem-kinds.ts';
import { describeWithPrometheus } from '../../support/programs.ts';
import { type Check, everFired, PAGING, queryPanel } from '../promtool.ts';
import { ONSET, type Situation, type Stream, useSimulatedFleet } from './simulated-fleet.ts';
import { file, KEYS, limit, PER_KEY, reload } from './situations.ts';

/** The seconds since the onset between which a report falls, and what the replicas then say. */
type Report = readonly [earliest: number, latest: number, text?: string | RegExp];

interface Course extends Situation {
  /** Limits `first` and `last` to one kind of problem. */
  readonly kind?: ProblemKind;
  /** Absent if nothing must be reported. */
  readonly first?: Report;
  readonly last?: Report;
  /** The only line in each replica's log. */
  readonly logs?: string;
  readonly checks?: readonly Check[];
}

const FIRED = everFired('alertname, kind');
const ticket = (minute: number, kind: ProblemKind): Check => [
  minute,
  FIRED,
  `alertname="WeirProblem",kind="${kind}"`,
];

const PER_KEY_30 = `key: api_key, ${limit(30, 'minute')}`;
const CHECKOUT = `{ key: route, value: checkout, descriptors: [{ ${PER_KEY_30} }] }, `;
const ROUTES = {
  limits: PER_KEY.replace('[', `[${CHECKOUT}`),
  traffic: [
    KEYS,
    { send: 'route=checkout,api_key=k#', clients: 50, rate: 2 },
    { send: 'route=other,api_key=k#', clients: 50, rate: 20 },
  ],
};
const LOST =
  "requests keep arriving for the limit 'route=checkout,api_key' in shop, which went from 30/minute to no limit at 13:20 UTC";

const lose = (name: string, events: NonNullable<Course['events']>, text = LOST): Course => ({
  ...ROUTES,
  name: `${name} opens a ticket`,
  events,
  minutes: [ONSET, ONSET + 4],
  kind: 'limit_lost',
  first: [0, 60, text],
  checks: [ticket(ONSET + 4, 'limit_lost')],
});

const relax = (name: string, from: string, to: string, logs: string): Course => ({
  ...ROUTES,
  name: `${name} is only logged`,
  events: reload(from, to),
  logs,
  checks: [[ONSET + 25, FIRED]],
});

const narrow = (value: string) => `value: ${value}, ${PER_KEY_30}`;
const CHECKOUTS: Stream = { send: 'route=checkout,api_key=k#', clients: 500, rate: 10 };
const PARTNER = 'route=checkout,api_key=partner';
const OWN = `{ key: api_key, value: k1, ${limit(1000, 'minute')} }, `;
const FEW_KEYS: Stream = { ...KEYS, clients: 3, rate: 0.5 };

type Event = NonNullable<Situation['events']>[number];
const FOR_PRO = `[{ key: api_key, value: "pro-*", ${limit(60, 'minute')} }, `;
const addRuleForPro: Event = (fleet) => fleet.reload('[', FOR_PRO);
const raiseLimit: Event = (fleet) => fleet.override({ kind: 'scale', rule: 'api_key', factor: 10 });
const clearOverrides: Event = (fleet) => fleet.clearOverrides();

/** The cut was meant, and goes on rejecting a little, but not for the clients `pro-N`. The repair begins in minute 6. */
const repair = (name: string, events: Record<number, Event>, endsBy: number): Course => ({
  name: `the page for a cut ends for good with ${name}`,
  limits: PER_KEY,
  traffic: [
    { send: 'api_key=pro-#', clients: 8, rate: 1.6 },
    { ...KEYS, clients: 4, rate: 0.35 },
  ],
  events: { 1: (fleet) => fleet.reload('60', '6'), ...events },
  minutes: [0, 30],
  kind: 'mass_rejections',
  first: [60, 180],
  last: [6 * 60 - 5, endsBy * 60],
  checks: [
    [6, PAGING, 'rule="api_key"'],
    [endsBy + 2, PAGING],
    [30, 'group(changes(ALERTS_FOR_STATE{severity="page"}[1d]) > 0)'],
  ],
});

const BLOCKED = '192.0.2.1, 192.0.2.2';
const BLOCKLIST = `{ key: remote_address, cidr: [${BLOCKED}], ${limit(0, 'minute')} }`;
const OTHER_ADDRESSES = `, { key: remote_address, ${limit(100, 'minute')} }`;
const append =
  (text: string): Event =>
  (fleet) =>
    fleet.reload('], rate', `, ${text}], rate`);
const unblock =
  (address: string): Event =>
  (fleet) =>
    fleet.reload(`${address}, `, '');

const editBlocklist = (name: string, others: string, events: Record<number, Event>): Course => ({
  name,
  limits: file(BLOCKLIST + others),
  traffic: [
    { send: 'remote_address=192.0.2.#', clients: 4, rate: 4 },
    { send: 'remote_address=203.0.113.#', clients: 50, rate: 4 },
  ],
  events,
  minutes: [2, 10],
  kind: 'mass_rejections',
});

const COURSES: readonly Course[] = [
  ...['', OTHER_ADDRESSES].map((others) =>
    editBlocklist(
      `single addresses in a blocklist page no one${others && ', beside a limit'}`,
      others,
      {
        2: append('192.0.2.66'),
        4: append('192.0.2.3'),
        6: unblock('192.0.2.66'),
        8: unblock('192.0.2.1'),
      },
    ),
  ),
  ...[2.5, 5].map(
    (minute): Course => ({
      ...editBlocklist(
        `a blocked network with the users pages on through a new address in minute ${minute}`,
        OTHER_ADDRESSES,
        {
          2: append('203.0.113.0/24'),
          [minute]: append('192.0.2.66'),
          7: append('192.0.2.67'),
        },
      ),
      first: [180, 200],
      last: [8 * 60, 8 * 60],
    }),
  ),
  repair('a new rule', { 6: addRuleForPro }, 21),
  repair(
    'a new rule that reaches one replica 2 minutes late',
    { 6: (fleet) => fleet.reloadFirst('[', FOR_PRO), 8: (fleet) => fleet.reload('', '') },
    23,
  ),
  repair(
    'an override, a new rule and a late clear',
    { 6: raiseLimit, 8: addRuleForPro, 26: clearOverrides },
    6,
  ),
  repair(
    'an override, a new rule and a quick clear',
    { 6: raiseLimit, 7: addRuleForPro, 9: clearOverrides },
    6,
  ),
  {
    ...repair('', { 6: raiseLimit, 9: clearOverrides }, 30),
    name: 'the page for a cut returns if its override is cleared without a repair',
    minutes: [0, 15],
    last: [15 * 60, 15 * 60],
    checks: [
      [9, PAGING],
      [15, PAGING, 'rule="api_key"'],
    ],
  },
  {
    name: 'a cut pages once through an edit of another rule and a later lull',
    limits: PER_KEY,
    traffic: [{ ...KEYS, clients: 20, rate: (minute) => (minute < 24 ? 3 : 0.1) }],
    events: { 1: (fleet) => fleet.reload('60', '3'), 6: addRuleForPro },
    minutes: [0, 42],
    kind: 'mass_rejections',
    first: [60, 120],
    last: [42 * 60, 42 * 60, 'has not been raised since'],
    checks: [[42, 'group(changes(ALERTS_FOR_STATE{severity="page"}[1d]) > 0)']],
  },
  {
    name: 'the problem of a takeover ends when the removed limit returns',
    limits: PER_KEY.replace('[', `[{ key: api_key, values: [a, b], ${limit(900, 'minute')} }, `),
    traffic: [KEYS, { send: 'api_key=b', rate: 10 }],
    events: {
      1: (fleet) => fleet.reload('[a, b]', '[a, c]'),
      3: (fleet) => fleet.reload('[a, c]', '[a, b]'),
    },
    minutes: [0, 5],
    kind: 'mass_rejections',
    first: [60, 85],
    last: [150, 205],
  },
  {
    name: 'one customer over a daily quota opens no ticket, and the panels show the customer',
    limits: PER_KEY.replace('60, unit: minute', '200, unit: day'),
    traffic: [
      { ...KEYS, rate: 1 },
      { send: 'api_key=heavy', rate: 0.5 },
    ],
    kind: 'mass_rejections',
    checks: [
      [45, 'group(weir:own_quota_rejections:rate15m > 0.4)', ''],
      [45, queryPanel('Rejected clients', 'rule', '== 1'), 'rule="api_key"'],
      [45, FIRED],
    ],
  },
  {
    name: 'a new rule that denies one of many clients opens no ticket',
    limits: PER_KEY,
    traffic: [{ ...KEYS, clients: 40, rate: 0.7 }],
    events: { 5: (fleet) => fleet.reload('[', `[${OWN.replace('1000', '0')}`) },
    minutes: [5, 25],
    kind: 'mass_rejections',
    checks: [
      [25, queryPanel('Rejections by domain', 'domain', '> 0'), 'domain="shop"'],
      [25, FIRED],
    ],
  },
  {
    name: 'a rule whose requests stop opens a ticket',
    limits: PER_KEY.replace('[', `[${OWN}`),
    traffic: [
      { send: 'api_key=k1', rate: 1 },
      { ...KEYS, send: 'api_key=u#', rate: 1, until: 40 },
    ],
    minutes: [40, 60],
    checks: [
      [60, FIRED, 'alertname="WeirRuleQuiet"'],
      [60, queryPanel('Firing alerts', 'alertname', '== 1'), 'alertname="WeirRuleQuiet"'],
    ],
  },
  ...['exempt: true', 'rate_limit: { unlimited: true, replaces: [{ name: per-key }] }'].map(
    (exemption): Course => ({
      name: `a load balancer that gives everyone ${exemption} opens a ticket`,
      limits: file(
        `{ key: api_key, ${limit(60, 'minute', ', name: per-key')} }, { key: ip, cidr: [10.0.0.0/8], ${exemption} }`,
      ),
      traffic: [
        { ...KEYS, send: 'api_key=k# + ip=192.0.2.#', rate: 1, until: 40 },
        { ...KEYS, send: 'api_key=k# + ip=10.0.0.5', rate: 1, from: 40 },
      ],
      minutes: [40, 60],
      checks: [[60, FIRED, 'alertname="WeirRuleQuiet"']],
    }),
  ),
  {
    name: 'a forgotten --mode open opens a ticket',
    limits: PER_KEY,
    traffic: [FEW_KEYS],
    events: { 1: (fleet) => fleet.override({ kind: 'force', mode: 'open' }) },
    minutes: [1, 20],
    checks: [
      ticket(20, 'mode_override'),
      [20, queryPanel('Peak utilization by limit', 'mode', '== 60'), 'mode="open"'],
    ],
  },
  {
    name: 'a lowered limit has a command to undo the edit, unless it is in shadow mode',
    limits: file(
      `{ key: trial, shadow_mode: true, ${limit(30, 'day')} }, { key: user, ${limit(30, 'day')} }`,
    ),
    traffic: [{ send: 'trial=t# + user=u#', clients: 50, rate: 1 }],
    events: { 1: (fleet) => fleet.reload('30', '15').then(() => fleet.reload('30', '15')) },
    minutes: [1, 2],
    checks: [
      [
        2,
        'group by (rule) (weir_rule_change_timestamp_seconds{undo=~"weir override set shop .*"})',
        'rule="user"',
      ],
    ],
  },
  {
    name: 'the page and the problem end after the repair, although bots are still rejected',
    limits: PER_KEY,
    traffic: [KEYS, { send: 'api_key=bot', rate: 10 }],
    events: { ...reload('60', '1'), [ONSET + 40]: (fleet) => fleet.reload(': 1,', ': 60,') },
    minutes: [ONSET, ONSET + 50],
    kind: 'mass_rejections',
    first: [0, 60],
    last: [40 * 60 - 5, 41 * 60],
    checks: [
      [ONSET + 40, PAGING, 'rule="api_key"'],
      [ONSET + 46, PAGING],
    ],
  },
  ...(
    [
      ['a revert', (fleet) => fleet.reload(': 3,', ': 60,')],
      ['an override', (fleet) => fleet.override({ kind: 'scale', rule: 'api_key', factor: 20 })],
    ] satisfies [string, Event][]
  ).map(
    ([name, undo]): Course => ({
      name: `a cut pages once through two lulls and a rollout, until ${name}`,
      limits: PER_KEY,
      traffic: [{ ...KEYS, clients: 30, rate: (minute) => (minute % 25 < 5 ? 5 : 0.3) }],
      events: { 1: (fleet) => fleet.reload('60', '3'), 23: (fleet) => fleet.rollOut(), 48: undo },
      minutes: [0, 53],
      kind: 'mass_rejections',
      first: [60, 120],
      last: [48 * 60 - 5, 48 * 60, 'has not been raised since'],
      checks: [
        [48, PAGING, 'rule="api_key"'],
        [50, PAGING],
        [53, 'group(changes(ALERTS_FOR_STATE{severity="page"}[1d]) > 0)'],
      ],
    }),
  ),
  {
    name: 'a cut that affects one client opens one ticket through a lull',
    limits: PER_KEY,
    traffic: [
      { ...KEYS, rate: 0.5 },
      { send: 'api_key=batch', rate: (minute) => (minute % 25 < 5 ? 0.8 : 0) },
    ],
    events: { 1: (fleet) => fleet.reload('60', '6') },
    minutes: [0, 30],
    kind: 'doubtful_rejections',
    first: [60, 150],
    checks: [
      ticket(30, 'doubtful_rejections'),
      [30, 'group(changes(ALERTS_FOR_STATE{kind="doubtful_rejections"}[1d]) > 0)'],
    ],
  },
  {
    name: 'an override opens a ticket once the file is corrected, and holds a later raise back',
    limits: PER_KEY.replace('60', '100'),
    traffic: [{ ...FEW_KEYS, rate: 2 }],
    events: {
      ...reload('100', '20'),
      [ONSET + 1]: (fleet) => fleet.override({ kind: 'limit', rule: 'api_key', requests: 100 }),
      [ONSET + 3]: (fleet) => fleet.reload('20', '100'),
      [ONSET + 5]: (fleet) => fleet.reload('100', '500'),
    },
    kind: 'leftover_override',
    first: [180, 235],
    last: [
      1500,
      1500,
      /at 100\/minute instead of 500\/minute.*to 500\/minute at 13:25 UTC.*weir override clear shop api_key /,
    ],
    checks: [ticket(ONSET + 25, 'leftover_override')],
  },
  {
    name: 'an override opens a ticket an hour after the costs are corrected, through a rollout',
    limits: PER_KEY,
    replicas: 3,
    minutes: [0, 75],
    traffic: [
      { ...FEW_KEYS, cost: 40, until: 10 },
      { ...FEW_KEYS, from: 10 },
    ],
    events: {
      1: (fleet) => fleet.override({ kind: 'scale', rule: 'api_key', factor: 1000 }),
      30: (fleet) => fleet.rollOut(),
    },
    kind: 'leftover_override',
    first: [70 * 60, 72 * 60, 'at 60000/minute instead of 60/minute. For an hour'],
    last: [75 * 60, 75 * 60, /(For an hour.*){3}/s],
  },
  {
    name: 'zero-hit checks without costs open a ticket',
    limits: PER_KEY,
    traffic: [{ ...KEYS, rate: 4, cost: 0 }],
    minutes: [0, 20],
    kind: 'second_call_missing',
    first: [120, 180, 'zero-hit checks but no costs'],
    checks: [ticket(20, 'second_call_missing')],
  },
  {
    name: 'slots that expire without a release are a problem',
    limits: file('{ key: api_key, concurrent: { requests: 3, expires: 10s } }'),
    traffic: [{ ...FEW_KEYS, rate: 3, leaks: 1 }],
    minutes: [0, 1],
    kind: 'second_call_missing',
    first: [10, 30, 'slots but no releases'],
  },
  lose(
    'a mistyped value',
    reload('checkout', 'chekout'),
    `${LOST}. The new limit 'route=chekout,api_key' has had no request`,
  ),
  lose('a mistyped value in new pods', {
    [ONSET]: (fleet) => fleet.rollOut('checkout', 'chekout'),
  }),
  lose('a deleted rule', reload(CHECKOUT, '')),
  lose('a renamed domain', reload('shop', 'store'), 'shop, which went from 30/minute to no limit'),
  relax(
    'an unlimited rule',
    limit(30, 'minute'),
    'rate_limit: { unlimited: true }',
    'no limit (was 30/minute)',
  ),
  relax('a limit that is narrowed to clients with traffic', PER_KEY_30, narrow('k1*'), '1 new'),
  relax(
    'second for minute',
    '60, unit: minute',
    '60, unit: second',
    '60/second (was 60/minute), 60 times higher',
  ),
  {
    name: 'a limit that is narrowed to a client with 2% of the requests to 8 replicas is not lost',
    limits: ROUTES.limits,
    replicas: 8,
    traffic: [CHECKOUTS, { send: PARTNER, rate: 0.2 }],
    events: { 1: (fleet) => fleet.reload(PER_KEY_30, narrow('partner')) },
    minutes: [1, 12],
    kind: 'limit_lost',
  },
  {
    name: 'a limit that is narrowed to a mistyped value is lost until the value is corrected',
    limits: ROUTES.limits,
    traffic: [CHECKOUTS, { send: PARTNER, rate: 4 }],
    events: {
      1: (fleet) => fleet.reload(PER_KEY_30, narrow('partnr')),
      8: (fleet) => fleet.reload('partnr', 'partne'),
      9: (fleet) => fleet.reload('partne', 'partner'),
    },
    minutes: [1, 12],
    kind: 'limit_lost',
    first: [270, 325, "'route=checkout,api_key=partnr' has had no request"],
    last: [450, 505],
  },
];

describeWithPrometheus('with promtool', () => {
  const play = useSimulatedFleet();

  test.each(COURSES)('$name', async (course) => {
    const { problems, log, check } = await play(course);
    const found = problems.filter(({ kind }) => kind === (course.kind ?? kind));
    const expectReport = (seconds = NaN, [earliest, latest, text = '']: Report): void => {
      expect.soft(seconds).toBeGreaterThanOrEqual(earliest);
      expect.soft(seconds).toBeLessThanOrEqual(latest);
      const reports = found.filter((problem) => problem.seconds === seconds);
      expect.soft(reports.map((problem) => problem.text).join('\n')).toMatch(text);
    };
    if (course.first) expectReport(found[0]?.seconds, course.first);
    else expect.soft(found[0]).toBeUndefined();
    if (course.last) expectReport(found.at(-1)?.seconds, course.last);
    if (course.logs) expect.soft(log).toEqual(Array(2).fill(expect.stringContaining(course.logs)));
    if (course.checks) expect(await check(course.checks)).toBe('');
  });

  test('a page that ends after a quiet day returns days later, in new pods', async () => {
    const { problems } = await play({
      name: 'lull',
      limits: PER_KEY,
      traffic: [{ ...KEYS, rate: (minute) => (minute < 3 || minute > 21 ? 15 : 0.1) }],
      events: {
        1: (fleet) => fleet.reload('60', '3'),
        20: (fleet) => {
          fleet.startMs += 3 * 86_400_000;
          return fleet.rollOut();
        },
      },
      minutes: [0, 23],
    });
    const findText = (minute: number) =>
      problems.find(({ seconds }) => seconds === 60 * minute)?.text;
    expect([3, 20.5, 23].map(findText)).toEqual([
      expect.stringMatching(/to 3\/minute at 13:01 UTC$/),
      undefined,
      expect.stringMatching(/at 13:01 UTC on 2026-03-10$/),
    ]);
  });
});
