/** The verdicts on a limit that loses its usual traffic. The expectations are model-labelled. */
import { expect, test } from 'vitest';
import { judgeLoss } from '../../../src/admin/judge/without-change.ts';
import { DAY_MS } from '../../../src/core/counting/limit-history.ts';
import { ago, type Minute, NOW, perMinute, times } from '../problems/fixtures.ts';
import {
  type Case,
  checkWith,
  type Given,
  judgeHistory,
  perHour,
  SHARED,
  slots,
  type Traffic,
} from './histories.ts';

const calm = (minutes: number, allowed = 900): Traffic => times(minutes, { allowed });
/** Half an hour in which 15 clients send 900 requests per minute, and then `minutes`. */
const after = (...minutes: Traffic): Traffic => [...calm(30), ...minutes];
/** A minute in which `rejected` of the usual 900 requests are rejected. */
const lose = (minute: Omit<Minute, 'allowed'> & { rejected: number }): Minute => ({
  allowed: 900 - minute.rejected,
  ...minute,
});
/** Five minutes in which 9 of the clients lose `rejected` of 10 requests. */
const sparse = (rejected: number): Traffic =>
  times(5, { allowed: 10 - rejected, rejected, hit: 9 });
const limitOf = (requests: number): Given => ({ limit: perMinute(requests) });

const HIDDEN = lose({ rejected: 894, hit: 1, clients: 1 });
const ATTACK = { allowed: 900, rejected: 5000, hit: 2 };
const SURGE = { allowed: 1800, rejected: 1800, hit: 15 };
const USERS_LEFT = { allowed: 100 };
const PLANS: Given = { hasPlans: true };
const DAILY: Given = { ...SHARED, limit: { ...perMinute(1e4), windowMs: DAY_MS } };
const SOME_REJECTED = times(30, { allowed: 900, rejected: 100 });

test.each<Case>([
  ['clients that are all counted as one page', after(HIDDEN), {}, 'page'],
  ['they page after a quiet minute too', after({ allowed: 450 }, HIDDEN), {}, 'page'],
  [
    'a minute waits 10 s for the reports of other replicas',
    after(HIDDEN),
    { now: NOW + 9999 },
    null,
  ],
  [
    'a shared counter does not wait for other replicas',
    after(HIDDEN),
    { ...SHARED, now: NOW },
    'page',
  ],
  ['an attack that only adds rejections is no harm', after(ATTACK), {}, null],
  ['users who leave are no harm', after({ allowed: 6 }), {}, null],
  [
    'users who leave while bots stay are no harm',
    [...times(30, { allowed: 900, rejected: 500 }), lose({ rejected: 500, hit: 9 })],
    {},
    null,
  ],
  [
    'rejections that an operator asked for are no harm',
    after({ ...HIDDEN, deliberate: 894 }),
    {},
    null,
  ],
  ['a loss of a fifth is no harm', after(lose({ rejected: 180, hit: 9 })), {}, null],
  ['a loss of just over a fifth pages', after(lose({ rejected: 181, hit: 9 })), {}, 'page'],
  ['a loss of 25 requests in 5 minutes is no harm', [...calm(30, 10), ...sparse(5)], {}, null],
  ['a loss of 30 requests in 5 minutes pages', [...calm(30, 10), ...sparse(6)], {}, 'page'],
  ['two minutes are enough to be usual', [...calm(2, 10), ...sparse(9)], {}, 'page'],
  [
    'a burst in every fifth minute is usual',
    [...times(30, (n) => ({ allowed: n % 5 === 0 ? 50 : 0 })), ...sparse(9)],
    {},
    'page',
  ],
  [
    'traffic that began 10 minutes ago is not usual',
    [...calm(20, 1), ...calm(10, 20), ...sparse(9)],
    SHARED,
    null,
  ],
  ['the first minute of a history has no verdict', [HIDDEN], {}, null],
  [
    '7 quiet minutes of 30 leave the usual traffic as it is',
    [...calm(37, 6), ...calm(23), HIDDEN],
    { limit: perHour(6) },
    'page',
  ],
  [
    '8 quiet minutes of 30 are the usual traffic',
    [...calm(8, 6), ...calm(22), HIDDEN],
    SHARED,
    null,
  ],
  [
    'a loss under another size of the limit does not count',
    after(HIDDEN),
    { version: 'raised' },
    null,
  ],
  [
    'traffic under another size of the limit is usual',
    [...times(9, { allowed: 900, size: 'before' }), HIDDEN],
    {},
    'page',
  ],
])('the size of the loss: %s', checkWith(judgeLoss));

test.each<Case>([
  ['users who all send more and are rejected page', after(SURGE), {}, 'page'],
  [
    '7 of 15 clients that reach their quotas are no harm',
    after(lose({ rejected: 400, hit: 7 })),
    limitOf(400),
    null,
  ],
  [
    '8 of 15 clients that reach their quotas page',
    after(lose({ rejected: 400, hit: 8 })),
    limitOf(400),
    'page',
  ],
  [
    'the only 3 clients may reach their quotas together',
    times(31, (n) => lose({ rejected: n < 30 ? 0 : 400, hit: n < 30 ? 0 : 3, clients: 3 })),
    limitOf(400),
    null,
  ],
  [
    'the only 4 clients page if they reach their quotas together',
    times(31, (n) => lose({ rejected: n < 30 ? 0 : 400, hit: n < 30 ? 0 : 4, clients: 4 })),
    limitOf(400),
    'page',
  ],
  [
    '4 of 15 customers with smaller plans are no harm',
    after(lose({ rejected: 894, hit: 4 })),
    PLANS,
    null,
  ],
  ['customers with plans page if they are counted as one', after(HIDDEN), PLANS, 'page'],
  [
    'a crowd of bots does not hide whether few users are served',
    after({ ...ATTACK, clients: 200, hit: 200 }),
    {},
    null,
  ],
  [
    'minutes whose samples were dropped do not lower the usual clients',
    [...times(15, { allowed: 900, clients: 0 }), ...calm(15), SURGE],
    {},
    'page',
  ],
])('served clients: %s', checkWith(judgeLoss));

test.each<Case>([
  [
    'one client may lose as much as its quota',
    after(lose({ rejected: 426, hit: 1 })),
    limitOf(400),
    null,
  ],
  [
    "a loss beyond one client's quota by a fifth of the traffic pages",
    after(lose({ rejected: 607, hit: 1 })),
    limitOf(400),
    'page',
  ],
  [
    "a loss beyond one client's quota by less is no harm",
    after(lose({ rejected: 606, hit: 1 })),
    limitOf(400),
    null,
  ],
  [
    'a quota covers half as many requests that cost 2',
    after(lose({ rejected: 400, hit: 1 })),
    { ...limitOf(400), hitsPerRequest: 2 },
    'page',
  ],
  [
    'a required key has no quota',
    after(lose({ rejected: 400, hit: 1 })),
    { ...limitOf(400), counters: 'none' },
    'page',
  ],
  [
    'an hourly quota can have lasted for 15 minutes',
    after(lose({ rejected: 555, hit: 1 })),
    { limit: perHour(4500) },
    null,
  ],
  [
    'a loss beyond an hourly quota pages',
    after(lose({ rejected: 556, hit: 1 })),
    { limit: perHour(4500) },
    'page',
  ],
  [
    'a new client can have had two quotas in a minute',
    [...calm(1), lose({ rejected: 580, hit: 1 })],
    limitOf(200),
    null,
  ],
  [
    'a new client cannot have had more than two quotas',
    [...calm(1), lose({ rejected: 581, hit: 1 })],
    limitOf(200),
    'page',
  ],
  ['the quotas of 7 clients add up', after(lose({ rejected: 894, hit: 7 })), limitOf(100), null],
  [
    '3 clients may fill their slots',
    after(lose({ rejected: 894, hit: 3 })),
    { limit: slots(6) },
    null,
  ],
  [
    '4 clients that fill their slots page',
    after(lose({ rejected: 894, hit: 4 })),
    { limit: slots(6) },
    'page',
  ],
])('own quotas: %s', checkWith(judgeLoss));

const LOSS = lose({ rejected: 500, hit: 1 });

test.each<Case>([
  [
    'an attack after users left is a coincidence',
    after(USERS_LEFT, { ...ATTACK, ...USERS_LEFT }),
    {},
    'coincidence',
  ],
  [
    'an attack that rejects most clients pages',
    after(USERS_LEFT, { ...ATTACK, ...USERS_LEFT, hit: 9 }),
    {},
    'page',
  ],
  [
    'users who leave after an attack began are a coincidence',
    after(ATTACK, { ...ATTACK, ...USERS_LEFT }),
    {},
    'coincidence',
  ],
  [
    'a fall and rejections that grow together page',
    after(lose({ rejected: 400, hit: 1 }), HIDDEN),
    {},
    'page',
  ],
  ['two fifths of the fall may precede the rejections', after({ allowed: 700 }, LOSS), {}, 'page'],
  [
    'a fall that mostly precedes the rejections is a coincidence',
    after({ allowed: 699 }, LOSS),
    {},
    'coincidence',
  ],
  [
    'a lull that ended before the rejections excuses nothing',
    after(USERS_LEFT, lose({ rejected: 99, hit: 1 }), LOSS),
    {},
    'page',
  ],
  [
    'rejections that begin as a lull ends are a coincidence',
    after(USERS_LEFT, lose({ rejected: 100, hit: 1 }), LOSS),
    {},
    'coincidence',
  ],
  ['a busy minute before the loss excuses nothing', after({ allowed: 2000 }, HIDDEN), {}, 'page'],
  [
    'retries in the first minute excuse nothing',
    after({ ...HIDDEN, rejected: 5000 }, HIDDEN),
    {},
    'page',
  ],
])('coincidences: %s', checkWith(judgeLoss));

test.each<Case>([
  ['a newcomer who fills the counter pages', after(ATTACK), SHARED, 'page'],
  ['a short burst is no harm', [...SOME_REJECTED, { ...ATTACK, percent: 28 }], SHARED, null],
  ['a longer burst pages', [...SOME_REJECTED, { ...ATTACK, percent: 29 }], SHARED, 'page'],
  [
    'usual traffic that comes in a burst pages if it is rejected',
    after({ ...HIDDEN, percent: 10 }),
    SHARED,
    'page',
  ],
  [
    'twice the usual traffic may use up a daily quota',
    [...times(30, { allowed: 900, rejected: 900 }), { ...HIDDEN, rejected: 3594 }],
    DAILY,
    'used_up',
  ],
  [
    'a newcomer who uses up a daily quota pages',
    after({ ...HIDDEN, rejected: 1795 }),
    DAILY,
    'page',
  ],
  ['a required key cannot be used up', after(HIDDEN), { ...DAILY, counters: 'none' }, 'page'],
])('shared counters: %s', checkWith(judgeLoss));

/** The loss began a day ago. Like release 0.8.0, the episode has no served clients by default. */
const ongoing = (more = {}, usual = {}): Given => ({
  episode: {
    startMs: NOW + 20_000 - DAY_MS,
    seenMs: NOW,
    usual: { allowed: 900, rejected: 0, ...usual },
    ...more,
  },
});
const STILL_HIDDEN = times(60, HIDDEN);
const DOUBTED = ongoing({ doubt: 'coincidence' });
/** The loss was found in one minute, which began `minutesAgo`. */
const young = (minutesAgo: number): Given => ({
  ...ongoing({ startMs: ago(minutesAgo), seenMs: ago(minutesAgo - 1) + 10_000 }, { served: 15 }),
  ...limitOf(400),
});
const OWN_QUOTAS = times(9, lose({ rejected: 400, hit: 2 }));
const SERVING = ongoing({}, { served: 12 });

test.each<Case>([
  ['continues after it has become usual', STILL_HIDDEN, ongoing(), 'page'],
  [
    'continues while over a tenth is rejected',
    times(9, { allowed: 89, rejected: 11 }),
    ongoing(),
    'page',
  ],
  ['ends when a tenth is rejected', times(9, { allowed: 90, rejected: 10 }), ongoing(), null],
  [
    'continues above the usual rejections',
    times(9, { allowed: 79, rejected: 21 }),
    ongoing({}, { rejected: 100 }),
    'page',
  ],
  [
    'ends near the usual rejections',
    times(9, { allowed: 81, rejected: 19 }),
    ongoing({}, { rejected: 100 }),
    null,
  ],
  ['ends if the rejections are deliberate', [{ ...HIDDEN, deliberate: 894 }], ongoing(), null],
  [
    'continues while a tenth of the traffic is missing',
    times(9, { ...ATTACK, allowed: 810 }),
    ongoing(),
    'page',
  ],
  [
    'ends with the repair, although an attack continues',
    times(9, { ...ATTACK, allowed: 811 }),
    ongoing(),
    null,
  ],
  ['continues while 8 of 12 clients are served', times(9, { ...SURGE, hit: 7 }), SERVING, 'page'],
  ['ends when 9 of 12 clients are served', times(9, { ...SURGE, hit: 6 }), SERVING, null],
  ['continues in a crowded shared counter', times(9, ATTACK), { ...ongoing(), ...SHARED }, 'page'],
  ['ends with the rejections', [...STILL_HIDDEN, { allowed: 150 }], ongoing(), null],
  [
    'ends only when a minute without rejections is over',
    [HIDDEN, { allowed: 150 }],
    { ...ongoing(), now: NOW },
    'page',
  ],
  ['ends with the requests', [], ongoing(), null],
  ['ends after a day', STILL_HIDDEN, ongoing({ startMs: NOW + 19_999 - DAY_MS }), null],
  ['outlasts a pause of 15 minutes', STILL_HIDDEN, ongoing({ seenMs: ago(15) + 20_000 }), 'page'],
  ['ends after a pause of over 15 minutes', STILL_HIDDEN, ongoing({ seenMs: ago(15) }), null],
  ["does not continue a change's episode", STILL_HIDDEN, ongoing({ usual: undefined }), null],
  ['of one minute continues if the next one shows it too', times(9, HIDDEN), young(2), 'page'],
  ['of one minute ends if own quotas explain the next one', OWN_QUOTAS, young(2), null],
  ['of one minute is not confirmed by a later one', times(9, HIDDEN), young(3), null],
  [
    'of two minutes continues although own quotas could explain it',
    OWN_QUOTAS,
    ongoing({ startMs: ago(3), seenMs: ago(1) + 10_000 }),
    'page',
  ],
  ['keeps its doubt', times(60, { ...HIDDEN, clients: 3 }), DOUBTED, 'coincidence'],
  ['loses its doubt if its only client is rejected', STILL_HIDDEN, DOUBTED, 'page'],
  [
    'on a shared counter keeps its doubt',
    STILL_HIDDEN,
    { ...ongoing({ doubt: 'used_up' }), ...DAILY },
    'used_up',
  ],
  [
    'loses its doubt if most clients are rejected',
    [lose({ rejected: 894, hit: 8 })],
    DOUBTED,
    'page',
  ],
])('a loss %s', checkWith(judgeLoss));

test('a load balancer that gets the usual traffic through is not taken for clients that send more', () => {
  const traffic = times(9, { ...SURGE, hit: 1, clients: 1 });
  expect(judgeHistory(judgeLoss, traffic, SERVING)).toMatchObject({ cause: 'loss' });
});

test('a verdict has its cause, its share of the requests, and what the next verdict needs', () => {
  const seenMs = NOW + 20_000;
  const usual = { allowed: 900, rejected: 0, served: 15 };
  expect([
    judgeHistory(judgeLoss, after(lose({ rejected: 450, hit: 15 })), {}),
    judgeHistory(judgeLoss, after(SURGE), {}),
    judgeHistory(judgeLoss, times(9, SURGE), SERVING),
    judgeHistory(judgeLoss, after(USERS_LEFT, { ...ATTACK, allowed: 450 }), {}),
    judgeHistory(judgeLoss, [{ allowed: 350, rejected: 450, deliberate: 100, hit: 1 }], DOUBTED),
  ]).toMatchObject([
    { cause: 'loss', ratio: 0.5, episode: { startMs: ago(1), seenMs, usual } },
    { cause: 'surge', ratio: 0.5 },
    { cause: 'surge', ratio: 0.5 },
    { cause: 'loss', episode: { doubt: 'coincidence' } },
    { cause: 'loss', ratio: 0.5, episode: { ...DOUBTED.episode, seenMs } },
  ]);
});
