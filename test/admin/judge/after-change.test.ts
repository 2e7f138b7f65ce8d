/** The verdicts on a limit that an edit or an override has lowered. The expectations are model-labelled. */
import { expect, test } from 'vitest';
import { judgeChange } from '../../../src/admin/judge/after-change.ts';
import { ago, type Minute, NOW, times } from '../problems/fixtures.ts';
import {
  type Case,
  checkWith,
  cut,
  type Given,
  idle,
  judgeHistory,
  OVERRIDE,
  perHour,
  SHARED,
  slots,
  type Traffic,
  UNFINISHED,
} from './histories.ts';

/** By default, 4 of the 15 clients lose a third of the minute's requests. */
const minute = ({ newly = 50, ...rest }: Partial<Minute> = {}): Minute => ({
  allowed: 100,
  rejected: newly,
  newly,
  hit: 4,
  ...rest,
});
const harm = (more: Partial<Minute> = {}): Traffic => times(5, minute(more));
/** Nine minutes under the previous limit, of which the last differs. */
const before = ({ usual, last }: { usual: number; last: Minute }): Traffic =>
  times(9, (n) => ({ allowed: usual, size: 'before', ...(n === 8 && last) }));
const addedAgo = (seconds: number) => cut(0, { previous: null, atMs: NOW + (20 - seconds) * 1000 });
const attacked = ({ seenAgo = 0, cutAgo = 5, doubt = 'attack' }): Given => ({
  ...cut(cutAgo),
  episode: { startMs: 0, seenMs: ago(seenAgo), doubt },
});

const ALL_THREE = harm({ hit: 3, clients: 3 });
const SURGE = before({ usual: 100, last: { allowed: 300 } });
const FLOOD = [...before({ usual: 300, last: { allowed: 300 } }), ...ALL_THREE];
const UNCOMPARED = minute({ newly: 0, rejected: 20, uncompared: 20 });
const HEAVY = harm({ newly: 900, allowed: 1000 });
const RETURN = [...idle(20), minute({ hit: 3, clients: 3 })];
const NEW = cut(5, { previous: null });
const HOURLY = { ...cut(5, { previous: perHour(1000) }), limit: perHour(100) };
const hourlyBucket = (factor: number): Given => ({
  ...HOURLY,
  ...cut(5, { previous: perHour(1000), factor }),
  isMetered: true,
});

test.each<Case>([
  ['a limit without a change has no verdict', harm(), {}, null],
  ['4 clients that lose a third of the requests page', harm(), cut(5), 'page'],
  ['a loss of exactly a fifth is no harm', harm({ newly: 25 }), cut(5), null],
  ['a loss of just over a fifth pages', harm({ newly: 26 }), cut(5), 'page'],
  ['a loss of 29 requests is no harm', [minute({ newly: 29, allowed: 1 })], cut(1), null],
  ['a loss of 30 requests pages', [minute({ newly: 30, hit: 5, allowed: 1 })], cut(1), 'page'],
  [
    'requests that the previous limit rejected too are no harm',
    harm({ newly: 0, rejected: 900 }),
    cut(5),
    null,
  ],
  [
    'an attack does not dilute harm',
    [minute({ rejected: 9000 })],
    { ...cut(1), ...SHARED },
    'page',
  ],
  [
    'a shared counter pages without counting clients',
    harm({ hit: 1 }),
    { ...cut(5), ...SHARED },
    'page',
  ],
  [
    'a required key pages without a sample',
    harm({ hit: 0 }),
    { ...cut(5), counters: 'none' },
    'page',
  ],
  ['a new limit that harms 4 of 15 clients pages', harm(), NEW, 'page'],
])('the size of the harm: %s', checkWith(judgeChange));

test.each<Case>([
  [
    'clients that lose as much as the limits differ are victims',
    harm({ newly: 4 * 54 }),
    cut(5),
    'page',
  ],
  [
    'clients that lose a little more than the limits differ are not victims',
    harm({ newly: 4 * 55 }),
    cut(5),
    'few',
  ],
  ['a loss far beyond the difference of the limits does not count', HEAVY, cut(5), null],
  ['a customer with a plan can lose any number', HEAVY, { ...cut(5), hasPlans: true }, 'page'],
  [
    'a client of a concurrency limit can lose any number',
    HEAVY,
    { ...cut(5, { previous: slots(60) }), limit: slots(6) },
    'page',
  ],
  [
    'an hourly limit can reject all requests of a minute',
    harm({ newly: 240 }),
    { ...cut(5), limit: perHour(360) },
    'page',
  ],
  [
    'clients that lose the difference of two hourly quotas are victims',
    [minute({ newly: 4 * 900 })],
    HOURLY,
    'page',
  ],
  [
    'clients that lose more than the difference of two hourly quotas are not victims',
    [minute({ newly: 4 * 901 })],
    HOURLY,
    'few',
  ],
  [
    'clients whose first rejections were not compared are victims',
    [UNCOMPARED, ...harm()],
    cut(6),
    'page',
  ],
  [
    'clients that exceeded both limits are not victims',
    [minute({ newly: 0, rejected: 20 }), ...harm()],
    cut(6),
    'few',
  ],
  [
    'a client without a known loss is not a victim',
    [UNCOMPARED, ...harm({ hit: 3 })],
    cut(6),
    'few',
  ],
])('the victims: %s', checkWith(judgeChange));

test.each<Case>([
  ['a rule for one value is an exception', harm(), cut(5, { isException: true }), 'exception'],
  ['a mild cut of an hourly bucket opens a ticket', harm(), hourlyBucket(2.9), 'uncounted'],
  ['a cut of an hourly bucket to a third pages', harm(), hourlyBucket(3), 'page'],
  [
    'a mild cut of an hourly fixed window pages',
    harm(),
    { ...hourlyBucket(2), isMetered: false },
    'page',
  ],
  ['a mild cut of a shared hourly bucket pages', harm(), { ...hourlyBucket(2), ...SHARED }, 'page'],
  [
    'a mild cut of a per-minute bucket pages',
    harm(),
    { ...cut(5, { factor: 2 }), isMetered: true },
    'page',
  ],
  ['3 of 15 clients are few', harm({ hit: 3 }), cut(5), 'few'],
  ['3 of 6 clients are few', harm({ hit: 3, clients: 6 }), cut(5), 'few'],
  ['3 of 5 clients are most clients, and page', harm({ hit: 3, clients: 5 }), cut(5), 'page'],
  ['a new limit may be meant for a fifth of the clients', harm({ clients: 20 }), NEW, 'new_limit'],
  ['a new limit has seen few clients after 29 s', [minute()], addedAgo(29), 'new_limit'],
  ['a new limit has seen its clients after 30 s', [minute()], addedAgo(30), 'page'],
  ['a new limit that harms its only 3 clients pages', ALL_THREE, NEW, 'page'],
])('doubts: %s', checkWith(judgeChange));

test.each<Case>([
  [
    'traffic that tripled just before the cut is an attack',
    [...SURGE, ...ALL_THREE],
    cut(5),
    'attack',
  ],
  [
    'traffic that only doubled is no attack',
    [...before({ usual: 100, last: { allowed: 200 } }), ...ALL_THREE],
    cut(5),
    'page',
  ],
  [
    'a busy minute that recurs is no attack',
    [...times(12, (n) => ({ allowed: n % 2 ? 180 : 60, size: 'before' })), ...ALL_THREE],
    cut(5),
    'page',
  ],
  [
    'a surge that was already rejected is an attack',
    [...before({ usual: 9, last: { allowed: 9, rejected: 99 } }), ...ALL_THREE],
    cut(5),
    'attack',
  ],
  [
    'a surge of 29 requests is no attack',
    [...before({ usual: 1, last: { allowed: 30 } }), ...ALL_THREE],
    cut(5),
    'page',
  ],
  [
    'a surge of 30 requests is an attack',
    [...before({ usual: 1, last: { allowed: 31 } }), ...ALL_THREE],
    cut(5),
    'attack',
  ],
  ["three times yesterday's peak is an attack", FLOOD, { ...cut(5), hours: [6000] }, 'attack'],
  ['twice the highest earlier peak is no attack', FLOOD, { ...cut(5), hours: [600, 9000] }, 'page'],
  [
    "today's hours are not earlier peaks",
    FLOOD,
    { ...cut(5), hours: [6000], hoursMs: ago(1444) },
    'page',
  ],
  [
    '4 of 20 clients after a surge are attackers',
    [...SURGE, ...harm({ clients: 20 })],
    cut(5),
    'attack',
  ],
  [
    '4 of 19 clients after a surge are too many',
    [...SURGE, ...harm({ clients: 19 })],
    cut(5),
    'page',
  ],
  ['4 of 20 clients without a surge are victims', harm({ clients: 20 }), cut(5), 'page'],
  [
    'a surge does not excuse harm that begins 20 minutes later',
    [...SURGE, ...RETURN],
    cut(21),
    'page',
  ],
  ['an attack that continues keeps its doubt', ALL_THREE, attacked({ seenAgo: 5 }), 'attack'],
  [
    'an attack that ended before the cut excuses nothing',
    ALL_THREE,
    attacked({ seenAgo: 6 }),
    'page',
  ],
  [
    'an episode with another doubt is no attack',
    ALL_THREE,
    attacked({ doubt: 'coincidence' }),
    'page',
  ],
  [
    'an attack that returns after a pause keeps its doubt',
    RETURN,
    attacked({ seenAgo: 30, cutAgo: 60 }),
    'attack',
  ],
  [
    'a surge after an attack from before the cut pages',
    RETURN,
    attacked({ seenAgo: 61, cutAgo: 60 }),
    'page',
  ],
  [
    'steady traffic that is harmed after an attack pages',
    times(20, minute({ hit: 3, clients: 3 })),
    attacked({ seenAgo: 16, cutAgo: 60 }),
    'page',
  ],
])('attacks: %s', checkWith(judgeChange));

test.each<Case>([
  ['a cut from six days ago pages', harm(), cut(6 * 1440), 'page'],
  ['harm that ended 14 minutes ago counts', [...harm(), ...idle(14)], cut(60), 'page'],
  ['harm that ended 15 minutes ago does not count', [...harm(), ...idle(15)], cut(60), null],
  [
    'harm from before a repairing override does not count',
    harm(),
    { ...cut(5), version: 'raised' },
    null,
  ],
  ['rejections from before the cut do not count', [...harm(), ...idle(3)], cut(2), null],
  ['rejections that may be filed a minute early count', [...harm(), ...idle(3)], cut(2.01), 'page'],
  ['a fresh cut is judged on the current minute', [minute()], { ...cut(2), ...UNFINISHED }, 'page'],
  [
    'an older cut waits for the end of the minute',
    [minute()],
    { ...cut(2.001), ...UNFINISHED },
    null,
  ],
  [
    'a fresh override is judged on the current minute',
    [...SURGE, minute()],
    { ...OVERRIDE, ...UNFINISHED },
    'page',
  ],
  [
    'an older override waits for the end of the minute',
    [...idle(2), minute()],
    { ...OVERRIDE, ...UNFINISHED },
    null,
  ],
  ['an override without a request has no verdict', SURGE, OVERRIDE, null],
])('the judged minutes: %s', checkWith(judgeChange));

test('a verdict has its share of the requests, its last minute, and the attack to remember', () => {
  expect(
    judgeHistory(judgeChange, [...SURGE, ...ALL_THREE, { allowed: 100, clients: 3 }], cut(6)),
  ).toEqual({
    cause: 'change',
    ratio: 250 / 850,
    doubt: 'attack',
    lastMs: ago(2),
    episode: { startMs: ago(6), seenMs: NOW + 20_000, doubt: 'attack' },
  });
});
