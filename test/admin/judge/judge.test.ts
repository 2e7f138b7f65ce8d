/** The judge's decisions on written histories. The expectations are model-labelled. */
import { expect, test } from 'vitest';
import {
  judgeBlocks,
  judgeChange,
  type LimitFacts,
  type Verdict,
} from '../../../src/admin/judge/harm.ts';
import { beginsAfterChange, judgeLoss } from '../../../src/admin/judge/lost-traffic.ts';
import { DAY_MS, type Episode, HOUR_MS } from '../../../src/core/counting/limit-history.ts';
import { ago, type Minute, NOW, perMinute, times, toCounts } from '../problems/fixtures.ts';

/** `percent` is the chance of a rejection over time, which differs from the requests' in a burst. */
type Traffic = readonly (Minute & { readonly size?: string; readonly percent?: number })[];

interface Given extends Partial<LimitFacts> {
  /** By default, 20 s after the last minute. */
  readonly now?: number;
  readonly episode?: Episode;
  /** The requests of earlier hours. They began at `hoursMs`, by default a day before the last 5 minutes. */
  readonly hours?: number[];
  readonly hoursMs?: number;
}

type Case = [name: string, traffic: Traffic, given: Given, expected: string | null];

/** The last minute ends at NOW. By default, the limit is 6/minute for each of 15 clients. */
function build(traffic: Traffic, given: Given): [LimitFacts, now: number] {
  const { now = NOW + 20_000, episode, hoursMs = ago(1445), limit = perMinute(6) } = given;
  const minutes = traffic.map(({ size = 'now', percent, ...minute }, index) => {
    const counts = toCounts(minute, limit.capacity);
    const chance =
      (100 * (counts.rejected - counts.deliberate)) / (counts.allowed + counts.rejected);
    const readings = { readings: 12, rejectedPercents: 12 * (percent ?? chance) };
    return { ...counts, ...readings, size, startMs: ago(traffic.length - index) };
  });
  const hour = { startMs: hoursMs, window: 'm', counts: [], capped: 0, cappedAt: 0 };
  const hours = (given.hours ?? []).map((requests) => ({ ...hour, requests }));
  const history = { sinceMs: ago(traffic.length), minutes, hours, episode };
  const defaults = {
    size: 'now',
    counters: 'perClient',
    hasPlans: false,
    hitsPerRequest: 1,
  } as const;
  return [{ ...defaults, history, limit, reduction: null, ...given }, now];
}

const check =
  (judge: typeof judgeChange) =>
  (...[, traffic, given, expected]: Case): void => {
    const verdict = judge(...build(traffic, given));
    expect(verdict && (verdict.doubt ?? 'page')).toBe(expected);
  };

const cut = (minutesAgo: number, more = {}) => ({
  reduction: { atMs: ago(minutesAgo), previous: perMinute(60), isException: false, ...more },
});
const newSince = (seconds: number) => cut(0, { previous: null, atMs: NOW + (20 - seconds) * 1000 });
const losing = (newly: number, hit: number, more = {}) => ({
  allowed: 100,
  rejected: newly,
  newly,
  hit,
  ...more,
});
/** Five minutes in which `hit` of the clients lose a third of the requests. */
const harm = (hit: number, clients = 15) => times(5, losing(50, hit, { clients }));
/** Nine minutes under the previous limit. */
const before = (usual: number, last: number, more = {}) =>
  times(9, (n) => ({ allowed: usual, size: 'before', ...(n === 8 && { allowed: last, ...more }) }));
const idle = (minutes: number) => times(minutes, { allowed: 1, clients: 3 });
const perHour = (requests: number) => ({ ...perMinute(requests), windowMs: HOUR_MS });
const slots = (requests: number) => ({ ...perMinute(requests), windowMs: 0 });
const attacked = (minutesAgo: number, cutAgo: number, doubt = 'attack') => ({
  ...cut(cutAgo),
  episode: { startMs: 0, seenMs: ago(minutesAgo), doubt },
});
const SHARED = { counters: 'shared' } as const;
const [HARM, ALL_THREE] = [harm(4), harm(3, 3)];
const [SURGE, FLOOD] = [before(100, 300), [...before(300, 300), ...ALL_THREE]];
const UNCOMPARED = losing(0, 4, { rejected: 20, uncompared: 20 });
const HEAVY = times(5, losing(900, 4, { allowed: 1000 }));
const RETURN = [...idle(20), losing(50, 3, { clients: 3 })];
const NEW = cut(5, { previous: null });
const HOURLY = { ...cut(5, { previous: perHour(1000) }), limit: perHour(100) };
const UNFINISHED = { now: NOW - 1 };
const OVERRIDDEN = { ...cut(0, { atMs: 0 }), ...UNFINISHED };

test.each<Case>([
  ['no change', HARM, {}, null],
  ['4 clients lose a third', HARM, cut(5), 'page'],
  ['their first rejections were not compared', [UNCOMPARED, ...HARM], cut(6), 'page'],
  ['they exceeded both limits', [losing(0, 4, { rejected: 20 }), ...HARM], cut(6), 'few'],
  ['3 clients do', harm(3), cut(5), 'few'],
  ['a fourth has no known loss', [UNCOMPARED, ...harm(3)], cut(6), 'few'],
  ['those 3 are half of the clients', harm(3, 6), cut(5), 'few'],
  ['those 3 are most clients', harm(3, 5), cut(5), 'page'],
  ['their traffic had tripled just before', [...SURGE, ...ALL_THREE], cut(5), 'attack'],
  ['it had only doubled', [...before(100, 200), ...ALL_THREE], cut(5), 'page'],
  ['the surge was rejected', [...before(9, 9, { rejected: 99 }), ...ALL_THREE], cut(5), 'attack'],
  ['a surge of 29 requests', [...before(1, 30), ...ALL_THREE], cut(5), 'page'],
  ['a surge of 30', [...before(1, 31), ...ALL_THREE], cut(5), 'attack'],
  ["a flood has tripled yesterday's peak", FLOOD, { ...cut(5), hours: [6000] }, 'attack'],
  ['it has only doubled the highest peak', FLOOD, { ...cut(5), hours: [600, 9000] }, 'page'],
  ["today's hours are no peaks", FLOOD, { ...cut(5), hours: [6000], hoursMs: ago(1444) }, 'page'],
  ['a surge, and 4 of 20 clients lose', [...SURGE, ...harm(4, 20)], cut(5), 'attack'],
  ['a surge, and 4 of 19 do', [...SURGE, ...harm(4, 19)], cut(5), 'page'],
  ['4 of 20 lose without a surge', harm(4, 20), cut(5), 'page'],
  ['a surge preceded harm that began later', [...SURGE, ...RETURN], cut(21), 'page'],
  ['an attack continues', ALL_THREE, attacked(5, 5), 'attack'],
  ['an attack preceded the change', ALL_THREE, attacked(6, 5), 'page'],
  ['another doubt continues', ALL_THREE, attacked(0, 5, 'coincidence'), 'page'],
  ['an attack returns after a pause', RETURN, attacked(30, 60), 'attack'],
  ['an attack from before the change returns', RETURN, attacked(61, 60), 'page'],
  ['steady traffic loses after an attack', times(20, ALL_THREE[0]!), attacked(16, 60), 'page'],
  ['a shared counter has no clients', harm(1), { ...cut(5), ...SHARED }, 'page'],
  ['a required key has no sample', harm(0), { ...cut(5), counters: 'none' }, 'page'],
  ['exactly a fifth', times(5, losing(25, 4)), cut(5), null],
  ['just over a fifth', times(5, losing(26, 4)), cut(5), 'page'],
  ['29 requests', [losing(29, 4, { allowed: 1 })], cut(1), null],
  ['30 requests', [losing(30, 5, { allowed: 1 })], cut(1), 'page'],
  ['the previous limit rejected them too', times(5, losing(0, 4, { rejected: 900 })), cut(5), null],
  ['an attack and harm', [losing(50, 4, { rejected: 9000 })], { ...cut(1), ...SHARED }, 'page'],
  ['clients lose as much as the limits differ', times(5, losing(4 * 54, 4)), cut(5), 'page'],
  ['they lose a little more', times(5, losing(4 * 55, 4)), cut(5), 'few'],
  ['they lose much more', HEAVY, cut(5), null],
  ['with plans, they can', HEAVY, { ...cut(5), hasPlans: true }, 'page'],
  ['with slots, they can', HEAVY, { ...cut(5, { previous: slots(60) }), limit: slots(6) }, 'page'],
  ['an hour can reject all', times(5, losing(240, 4)), { ...cut(5), limit: perHour(360) }, 'page'],
  ['clients lose what the quotas differ by', [losing(4 * 900, 4)], HOURLY, 'page'],
  ['they lose more than that', [losing(4 * 901, 4)], HOURLY, 'few'],
  ['a rule for one value', HARM, cut(5, { isException: true }), 'exception'],
  ['a new limit', HARM, NEW, 'page'],
  ['a new limit harms a fifth of the clients', harm(4, 20), NEW, 'attack'],
  ['a new limit has seen few clients after 29 s', HARM.slice(-1), newSince(29), 'attack'],
  ['it has seen them after 30 s', HARM.slice(-1), newSince(30), 'page'],
  ['a new limit harms its only 3 clients', ALL_THREE, NEW, 'page'],
  ['a cut six days ago', HARM, cut(6 * 1440), 'page'],
  ['the harm ended 14 minutes ago', [...HARM, ...idle(14)], cut(60), 'page'],
  ['the harm ended 15 minutes ago', [...HARM, ...idle(15)], cut(60), null],
  ['an override has repaired it', HARM, { ...cut(5), size: 'raised' }, null],
  ['the rejections precede the change', [...HARM, ...idle(3)], cut(2), null],
  ['they may be filed a minute early', [...HARM, ...idle(3)], cut(2.01), 'page'],
  ['a fresh cut has only this minute', [losing(50, 4)], { ...cut(2), ...UNFINISHED }, 'page'],
  ['an older cut waits for its end', [losing(50, 4)], { ...cut(2.001), ...UNFINISHED }, null],
  ['a fresh override has only this minute', [...SURGE, losing(50, 4)], OVERRIDDEN, 'page'],
  ['an older override waits for its end', [...idle(2), losing(50, 4)], OVERRIDDEN, null],
  ['an override has had no request', SURGE, OVERRIDDEN, null],
])('after a change: %s', check(judgeChange));

const steady = (minutes: number, allowed: number, rejected = 0) =>
  times(minutes, { allowed, rejected });
const USUAL = steady(30, 900);
/** A minute in which `requests` of the usual 900 are rejected. */
const lose = (requests: number, hit: number, more = {}) => ({
  allowed: 900 - requests,
  rejected: requests,
  hit,
  ...more,
});
const after = (...minutes: Traffic): Traffic => [...USUAL, ...minutes];
const sparse = (lost: number) => times(5, { allowed: 10 - lost, rejected: lost, hit: 9 });
const crowd = (clients: number, minutes = 3) => times(minutes, { allowed: 900, clients });
const HIDDEN = lose(894, 1, { clients: 1 });
const ATTACK = { allowed: 900, rejected: 5000, hit: 2 };
const DAILY = { ...SHARED, limit: { ...perMinute(1e4), windowMs: DAY_MS } };
const [AT_100, AT_200, AT_400] = [100, 200, 400].map((n) => ({ limit: perMinute(n) })) as [
  Given,
  Given,
  Given,
];
const [PLANS, SLOTS] = [{ hasPlans: true }, { limit: slots(6) }];
const EVERY_FIFTH = times(30, (n) => ({ allowed: n % 5 === 0 ? 50 : 0 }));
const BESIDE_BLOCKS = [
  ...times(4, { allowed: 1, rejected: 9, hit: 3 }),
  { allowed: 1, rejected: 9, blocked: 9, hit: 9 },
];
const LEFT = { allowed: 100 };
const [HALF_REJECTED, DOUBLED] = [steady(30, 900, 900), { ...HIDDEN, rejected: 3594 }];
/** Attackers add 2,100 allowed requests for some minutes, which then become rejections. */
const escalate = (minutes: number, rejected: number): Traffic => [
  ...steady(2, 900),
  ...steady(minutes, 3000, rejected),
  { allowed: 900, rejected: 9000, hit: 7 },
];

test.each<Case>([
  ['all clients are counted as one', after(HIDDEN), {}, 'page'],
  ['other replicas may not have reported', after(HIDDEN), { now: NOW + 9999 }, null],
  ['a shared counter need not wait for them', after(HIDDEN), { ...SHARED, now: NOW }, 'page'],
  ['an attack adds rejections', after(ATTACK), {}, null],
  ['users leave', after({ allowed: 6 }), {}, null],
  ['they leave while bots stay', [...steady(30, 900, 500), lose(500, 9)], {}, null],
  ['an operator asked for the rejections', after({ ...HIDDEN, deliberate: 894 }), {}, null],
  ['a fifth is lost', after(lose(180, 9)), {}, null],
  ['just over a fifth', after(lose(181, 9)), {}, 'page'],
  ['sparse traffic loses 25 in five minutes', [...steady(30, 10), ...sparse(5)], {}, null],
  ['it loses 30', [...steady(30, 10), ...sparse(6)], {}, 'page'],
  ['it has a short history', [...steady(2, 10), ...sparse(9)], {}, 'page'],
  ['it came in bursts', [...EVERY_FIFTH, ...sparse(9)], {}, 'page'],
  ['it had only just begun', [...steady(20, 1), ...steady(10, 20), ...sparse(9)], {}, null],
  ['there is no usual traffic yet', [HIDDEN], {}, null],
  ['7 of the last 30 minutes were quiet', [...steady(37, 6), ...crowd(15, 23), HIDDEN], {}, 'page'],
  ['8 were', [...steady(8, 6), ...steady(22, 900), HIDDEN], {}, null],
  ['the limit has changed meanwhile', after(HIDDEN), { size: 'raised' }, null],
  ['it had changed before', [...before(900, 900), HIDDEN], {}, 'page'],
  ["an attack's allowed requests became usual", escalate(2, 5000), {}, 'page'],
  ['those of its first minute do not', escalate(1, 5000), {}, null],
  ['60 rejections are no such attack', escalate(2, 60), {}, null],
  ['one client uses up its quota', after(lose(426, 1)), AT_400, null],
  ['one client cannot have had that much', after(lose(427, 1)), AT_400, 'page'],
  ['nor if each request costs 2', after(lose(400, 1)), { ...AT_400, hitsPerRequest: 2 }, 'page'],
  ['a required key has no quota', after(lose(400, 1)), { ...AT_400, counters: 'none' }, 'page'],
  ['one client uses up an hourly quota', after(lose(370, 1)), { limit: perHour(4500) }, null],
  ['the loss exceeds an hourly quota', after(lose(380, 1)), { limit: perHour(4500) }, 'page'],
  ['a new client had two quotas in a minute', [{ allowed: 900 }, lose(400, 1)], AT_200, null],
  ['it cannot have had more', [{ allowed: 900 }, lose(401, 1)], AT_200, 'page'],
  ['the quotas of 3 clients explain the loss', after(lose(319, 3)), AT_100, null],
  ['4 do not use them up by chance', after(lose(330, 4)), AT_100, 'page'],
  ['half of the clients reach their quota', after(lose(400, 4, { clients: 8 })), AT_400, null],
  ['most clients do', after(lose(400, 4, { clients: 7 })), AT_400, 'page'],
  ['the only 3 clients do', after(lose(400, 3, { clients: 3 })), AT_400, null],
  ['3 customers got smaller plans', after(lose(894, 3)), PLANS, null],
  ['blocks of others do not count', [...steady(30, 10), ...BESIDE_BLOCKS], PLANS, null],
  ['4 customers did', after(lose(894, 4)), PLANS, 'page'],
  ['one of 15 customers remains', after(HIDDEN), PLANS, null],
  ['one of 16 remains', [...crowd(16), HIDDEN], PLANS, 'page'],
  ['a fifth of 20 remain', [...crowd(20), { ...HIDDEN, clients: 4 }], PLANS, null],
  ['the crowd left earlier', [...crowd(20), ...steady(2, 900), HIDDEN], PLANS, null],
  ['3 clients fill their slots', after(lose(894, 3)), SLOTS, null],
  ['4 clients do', after(lose(894, 4)), SLOTS, 'page'],
  ['users leave, and an attack follows', after(LEFT, { ...ATTACK, ...LEFT }), {}, 'coincidence'],
  ['that attack rejects most clients', after(LEFT, { ...ATTACK, ...LEFT, hit: 9 }), {}, 'page'],
  ['an attack begins, and users leave', after(ATTACK, { ...ATTACK, ...LEFT }), {}, 'coincidence'],
  ['both changes grow together', after(lose(400, 1), HIDDEN), {}, 'page'],
  ['two fifths of the loss come early', after({ allowed: 700 }, lose(500, 1)), {}, 'page'],
  ['more of it comes early', after({ allowed: 699 }, lose(500, 1)), {}, 'coincidence'],
  ['a lull had ended before', after(LEFT, lose(99, 1), lose(500, 1)), {}, 'page'],
  ['the rejections began as it ended', after(LEFT, lose(100, 1), lose(500, 1)), {}, 'coincidence'],
  ['a busy minute came before', after({ allowed: 2000 }, HIDDEN), {}, 'page'],
  ['clients retried at first', after({ ...HIDDEN, rejected: 5000 }, HIDDEN), {}, 'page'],
  ['a newcomer fills a shared counter', after(ATTACK), SHARED, 'page'],
  ['a short burst does', [...steady(30, 900, 100), { ...ATTACK, percent: 28 }], SHARED, null],
  ['a longer burst does', [...steady(30, 900, 100), { ...ATTACK, percent: 29 }], SHARED, 'page'],
  ['the usual traffic is itself a burst', after({ ...HIDDEN, percent: 10 }), SHARED, 'page'],
  ['twice the usual traffic uses up a daily quota', [...HALF_REJECTED, DOUBLED], DAILY, 'used_up'],
  ['a newcomer does', after({ ...HIDDEN, rejected: 1795 }), DAILY, 'page'],
  ['a required key cannot be used up', after(HIDDEN), { ...DAILY, counters: 'none' }, 'page'],
])('without a change: %s', check(judgeLoss));

const ongoing = (more = {}, rejected = 0) => ({
  episode: {
    startMs: NOW + 20_000 - DAY_MS,
    seenMs: NOW,
    usual: { allowed: 900, rejected },
    ...more,
  },
});
const [STILL_HIDDEN, DOUBTED] = [times(60, HIDDEN), ongoing({ doubt: 'coincidence' })];

test.each<Case>([
  ['continues after it has become usual', STILL_HIDDEN, ongoing(), 'page'],
  ['continues while over a tenth is rejected', steady(9, 89, 11), ongoing(), 'page'],
  ['ends at a tenth', steady(9, 90, 10), ongoing(), null],
  ['continues above the usual rejections', steady(9, 79, 21), ongoing({}, 100), 'page'],
  ['ends near the usual rejections', steady(9, 81, 19), ongoing({}, 100), null],
  ['ends if the rejections are deliberate', [{ ...HIDDEN, deliberate: 894 }], ongoing(), null],
  ['continues while a tenth is missing', steady(9, 810, 5000), ongoing(), 'page'],
  ['ends with the repair, although an attack continues', steady(9, 811, 5000), ongoing(), null],
  ['continues in a crowded counter', times(9, ATTACK), { ...ongoing(), ...SHARED }, 'page'],
  ['ends with the rejections', [...STILL_HIDDEN, ...steady(1, 150)], ongoing(), null],
  ['ends only with that minute', [HIDDEN, { allowed: 150 }], { ...ongoing(), now: NOW }, 'page'],
  ['ends with the requests', [], ongoing(), null],
  ['ends after a day', STILL_HIDDEN, ongoing({ startMs: NOW + 19_999 - DAY_MS }), null],
  ['outlasts a pause of 15 minutes', STILL_HIDDEN, ongoing({ seenMs: ago(15) + 20_000 }), 'page'],
  ['ends after a longer one', STILL_HIDDEN, ongoing({ seenMs: ago(15) }), null],
  ["does not continue a change's episode", STILL_HIDDEN, ongoing({ usual: undefined }), null],
  ['keeps its doubt', STILL_HIDDEN, DOUBTED, 'coincidence'],
  ['loses its doubt if most clients are rejected', [lose(894, 8)], DOUBTED, 'page'],
])('a loss %s', check(judgeLoss));

const block = (blocked: number, allowed = 10, hit = 4, clients = 7) => ({
  allowed,
  rejected: blocked,
  blocked,
  hit,
  clients,
});
const OLD_BLOCKS = [block(100), ...times(37, block(200))];
const BUSY_DAY = { hours: [1, 1, 1, 60_000, 90_000], now: NOW };

test.each<Case>([
  ['3 clients', [block(200, 10, 3, 4)], {}, null],
  ['3 clients, beside one at its limit', [block(200, 10, 3), losing(4, 4)], {}, null],
  ['4 of 8 clients', [block(200, 10, 4, 8)], {}, 'few'],
  ['4 of 7 clients', [block(200)], {}, 'page'],
  ['a fifth of the traffic', [block(200, 800)], {}, null],
  ['just over a fifth', [block(201, 800)], {}, 'page'],
  ['29 requests', [block(29)], {}, null],
  ['30 requests', [block(30)], {}, 'page'],
  ['the current minute', [block(200)], UNFINISHED, 'page'],
  ['149 requests ago', [block(200), block(0, 149)], {}, 'page'],
  ['150 requests ago', [block(200), block(0, 150)], {}, null],
  ['14 minutes ago', [block(200), ...idle(13)], { now: NOW }, 'page'],
  ['15 minutes ago', [block(200), ...idle(14)], { now: NOW }, null],
  ['another size of the limit', [block(200)], { size: 'raised' }, null],
  ["old standing, with a fifth of a busy hour's traffic", OLD_BLOCKS, BUSY_DAY, 'few'],
  ['old standing, with more traffic', OLD_BLOCKS, { ...BUSY_DAY, hours: [59_999] }, 'page'],
  ['more recent standing', OLD_BLOCKS.slice(1), BUSY_DAY, 'page'],
])('blocks of %s', check(judgeBlocks));

test('a verdict has its cause, its share of the requests, and what the next verdict needs', () => {
  const [seenMs, usual] = [NOW + 20_000, { allowed: 900, rejected: 0 }];
  const { episode } = DOUBTED;
  expect([
    judgeChange(...build([...SURGE, ...ALL_THREE], cut(5))),
    judgeBlocks(...build([block(100, 100)], {})),
    judgeLoss(...build(after(lose(450, 1)), {})),
    judgeLoss(...build(after(LEFT, { ...ATTACK, allowed: 450 }), {})),
    judgeLoss(...build([lose(450, 1, { allowed: 350, deliberate: 100 })], DOUBTED)),
  ]).toMatchObject([
    { cause: 'change', ratio: 1 / 3, episode: { startMs: ago(5), seenMs, doubt: 'attack' } },
    { cause: 'blocks', ratio: 0.5 },
    { cause: 'loss', ratio: 0.5, episode: { startMs: ago(1), seenMs, usual } },
    { cause: 'loss', ratio: 0.5, episode: { doubt: 'coincidence' } },
    { cause: 'loss', ratio: 0.5, episode: { ...episode, seenMs } },
  ]);
});

test.each<[string, Traffic, Given, boolean]>([
  ['15 minutes after an edit', USUAL, cut(15), false],
  ['later', USUAL, cut(15.1), true],
  ['15 minutes after an override', [...SURGE, ...idle(14)], OVERRIDDEN, false],
  ['later than that', [...SURGE, ...idle(15)], OVERRIDDEN, true],
  ['without a change', USUAL, {}, true],
])('whether a loss that begins %s has its own cause', (_, traffic, given, expected) => {
  const [[facts], loss] = [build(traffic, given), { episode: { startMs: NOW } } as Verdict];
  expect([beginsAfterChange(facts, loss), beginsAfterChange(facts, null)]).toEqual([
    expected,
    false,
  ]);
});
