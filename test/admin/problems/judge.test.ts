/** The judge's decisions on written histories. The expectations are model-labelled. */
import { expect, test } from 'vitest';
import { judgeBlocks, judgeChange, type LimitFacts } from '../../../src/admin/problems/harm.ts';
import { judgeLoss } from '../../../src/admin/problems/lost-traffic.ts';
import { createCounts, DAY_MS, MINUTE_MS } from '../../../src/core/counting/limit-history.ts';
import type { SampledClient } from '../../../src/core/counting/lowest-hashes.ts';

const END = Date.UTC(2026, 2, 10, 13);
const NOW = END + 20_000;
const perMinute = (requests: number) => ({ requests, capacity: requests, windowMs: MINUTE_MS });

interface Minute {
  readonly allowed: number;
  readonly rejected?: number;
  /** Parts of `rejected`. */
  readonly newly?: number;
  /** Rejected before the previous limit was known. */
  readonly uncompared?: number;
  readonly blocked?: number;
  readonly deliberate?: number;
  readonly clients?: number;
  /** How many of the clients share the rejections. */
  readonly hit?: number;
  readonly size?: string;
}

const times = (count: number, minute: Minute): Minute[] =>
  Array.from({ length: count }, () => minute);

/** The last minute ends at END. By default, the limit is 6/minute for each of 15 clients. */
function build(minutes: readonly Minute[], facts: Partial<LimitFacts> = {}, more = {}): LimitFacts {
  const sinceMs = END - minutes.length * MINUTE_MS;
  const rows = minutes.map((minute, index) => {
    const { allowed, rejected = 0, newly = 0, blocked = 0, deliberate = blocked } = minute;
    const { clients = 15, hit = 0, size = 'now' } = minute;
    const excess = rejected - deliberate - newly - (minute.uncompared ?? 0);
    const shares = [rejected - deliberate, newly, blocked, excess].map((count) => count / hit);
    return {
      ...createCounts(),
      allowed,
      rejected,
      newlyRejected: newly,
      blocked,
      deliberate,
      size,
      startMs: sinceMs + index * MINUTE_MS,
      quota: facts.limit?.capacity ?? 6,
      readings: 1,
      rejectedPercents: (100 * (rejected - deliberate)) / (allowed + rejected),
      clients: Array.from({ length: clients }, (_, n): SampledClient => [n]),
      rejectedClients: Array.from({ length: hit }, (_, n): SampledClient => [n, ...shares]),
    };
  });
  const history = { sinceMs, minutes: rows, hours: [], ...more };
  const limit = { limit: perMinute(6), size: 'now', counters: 'perClient' } as const;
  return { ...limit, history, hasPlans: false, hitsPerRequest: 1, reduction: null, ...facts };
}

const summarize = (verdict: ReturnType<typeof judgeChange>) => verdict && (verdict.doubt ?? 'page');
const cut = (minutesAgo: number, more = {}) => ({
  reduction: {
    atMs: END - minutesAgo * MINUTE_MS,
    previous: perMinute(60),
    isException: false,
    ...more,
  },
});
const losing = (newly: number, hit: number, more = {}): Minute => ({
  allowed: 100,
  rejected: newly,
  newly,
  hit,
  ...more,
});
const BEFORE = { allowed: 100, size: 'before' };
const SHARED = { counters: 'shared' } as const;
const HARM = times(5, losing(50, 4));
const THREE_OF_THREE = times(5, losing(50, 3, { clients: 3 }));
const SURGE = [...times(8, BEFORE), { ...BEFORE, allowed: 300 }];

test.each([
  ['no change', HARM, {}, null],
  ['4 clients lose a third', HARM, cut(5), 'page'],
  [
    'their first rejections were not compared',
    [losing(0, 4, { rejected: 20, uncompared: 20 }), ...HARM],
    cut(6),
    'page',
  ],
  [
    'they also exceeded the previous limit',
    [losing(0, 4, { rejected: 20 }), ...HARM],
    cut(6),
    'few',
  ],
  ['3 clients do', times(5, losing(50, 3)), cut(5), 'few'],
  ['those 3 are all clients', THREE_OF_THREE, cut(5), 'page'],
  ['their traffic had tripled just before', [...SURGE, ...THREE_OF_THREE], cut(5), 'attack'],
  [
    'it had only doubled',
    [...times(8, BEFORE), { ...BEFORE, allowed: 200 }, ...THREE_OF_THREE],
    cut(5),
    'page',
  ],
  ['a surge does not excuse a loss of many clients', [...SURGE, ...HARM], cut(5), 'page'],
  ['a shared counter has no clients', times(5, losing(50, 1)), { ...cut(5), ...SHARED }, 'page'],
  ['exactly a fifth', times(5, losing(25, 4)), cut(5), null],
  ['just over a fifth', times(5, losing(26, 4)), cut(5), 'page'],
  ['29 requests', [losing(29, 4, { allowed: 1 })], cut(1), null],
  ['30 requests', [losing(30, 5, { allowed: 1 })], cut(1), 'page'],
  ['the previous limit rejected them too', times(5, losing(0, 4, { rejected: 900 })), cut(5), null],
  [
    'an attack beside the harm',
    times(5, losing(50, 4, { rejected: 9000 })),
    { ...cut(5), ...SHARED },
    'page',
  ],
  [
    'clients lose more than the limits differ',
    times(5, losing(900, 4, { allowed: 1000 })),
    cut(5),
    null,
  ],
  [
    'with plans, they can',
    times(5, losing(900, 4, { allowed: 1000 })),
    { ...cut(5), hasPlans: true },
    'page',
  ],
  ['a rule for one value', HARM, cut(5, { isException: true }), 'exception'],
  ['a new limit', HARM, cut(5, { previous: null }), 'page'],
  ['a cut six days ago', HARM, cut(6 * 1440), 'page'],
  ['the harm ended 14 minutes ago', [...HARM, ...times(14, { allowed: 1 })], cut(60), 'page'],
  ['the harm ended 15 minutes ago', [...HARM, ...times(15, { allowed: 1 })], cut(60), null],
  ['an override has repaired it', HARM, { ...cut(5), size: 'raised' }, null],
  ['the rejections precede the change', [...HARM, ...times(3, { allowed: 1 })], cut(2), null],
])('after a change: %s', (_, minutes, facts, expected) => {
  expect(summarize(judgeChange(build(minutes, facts), NOW))).toBe(expected);
});

const USUAL = times(30, { allowed: 900 });
const HIDDEN = { allowed: 6, rejected: 894, clients: 1, hit: 1 };
const ATTACK = { allowed: 900, rejected: 5000, hit: 2 };
const DAILY = { ...SHARED, limit: { requests: 1e4, capacity: 1e4, windowMs: DAY_MS } };

test.each([
  ['all clients are counted as one', [...USUAL, HIDDEN], {}, 'page'],
  ['an attack adds rejections', [...USUAL, ATTACK], {}, null],
  ['users leave', [...USUAL, { allowed: 6 }], {}, null],
  ['an operator asked for the rejections', [...USUAL, { ...HIDDEN, deliberate: 894 }], {}, null],
  ['a fifth is lost', [...USUAL, { allowed: 720, rejected: 180, hit: 9 }], {}, null],
  ['just over a fifth', [...USUAL, { allowed: 719, rejected: 181, hit: 9 }], {}, 'page'],
  [
    'one client uses up its quota',
    [...USUAL, { allowed: 500, rejected: 400, hit: 1 }],
    { limit: perMinute(400) },
    null,
  ],
  [
    'one client cannot have had that much',
    [...USUAL, { allowed: 400, rejected: 500, hit: 1 }],
    { limit: perMinute(400) },
    'page',
  ],
  ['one customer got a smaller plan', [...USUAL, HIDDEN], { hasPlans: true }, null],
  [
    'users leave, and an attack follows',
    [...USUAL, { allowed: 100 }, { ...ATTACK, allowed: 100 }],
    {},
    'coincidence',
  ],
  ['a newcomer fills a shared counter', [...USUAL, ATTACK], SHARED, 'page'],
  ['the usual traffic uses up a daily quota', [...USUAL, HIDDEN], DAILY, 'used_up'],
  ['a newcomer does', [...USUAL, { ...HIDDEN, rejected: 2000 }], DAILY, 'page'],
  ['there is no usual traffic yet', [HIDDEN], {}, null],
  ['the limit has changed meanwhile', [...USUAL, HIDDEN], { size: 'raised' }, null],
  [
    'sparse traffic needs five minutes',
    [...times(30, { allowed: 10 }), ...times(5, { allowed: 1, rejected: 9, hit: 9 })],
    {},
    'page',
  ],
])('without a change: %s', (_, minutes, facts, expected) => {
  expect(summarize(judgeLoss(build(minutes, facts), NOW))).toBe(expected);
});

test.each([
  ['continues after it has become usual', HIDDEN, {}, 'page'],
  ['ends with the repair, although an attack continues', ATTACK, {}, null],
  ['ends with the rejections', { allowed: 6 }, {}, null],
  ['ends after a day', HIDDEN, { startMs: NOW - DAY_MS - 1 }, null],
  ['ends after 15 minutes without rejections', HIDDEN, { seenMs: NOW - 16 * MINUTE_MS }, null],
  ['keeps its doubt', HIDDEN, { doubt: 'coincidence' }, 'coincidence'],
  [
    'loses its doubt if most clients are rejected',
    { ...HIDDEN, clients: 15, hit: 8 },
    { doubt: 'coincidence' },
    'page',
  ],
])('a loss %s', (_, minute, change, expected) => {
  const usual = { allowed: 900, rejected: 0 };
  const episode = { startMs: NOW - DAY_MS, seenMs: END, usual, ...change };
  expect(summarize(judgeLoss(build(times(60, minute), {}, { episode }), NOW))).toBe(expected);
});

test.each([
  ['3 clients', { allowed: 10, blocked: 200, hit: 3, clients: 4 }, null],
  ['4 of 8 clients', { allowed: 10, blocked: 200, hit: 4, clients: 8 }, 'few'],
  ['4 of 7 clients', { allowed: 10, blocked: 200, hit: 4, clients: 7 }, 'page'],
  ['a fifth of the traffic', { allowed: 800, blocked: 200, hit: 9 }, null],
  ['29 requests', { allowed: 1, blocked: 29, hit: 9 }, null],
])('blocks of %s', (_, minute, expected) => {
  const facts = build([
    ...USUAL.slice(0, 1),
    ...times(15, { allowed: 0.001 }),
    { ...minute, rejected: minute.blocked },
  ]);
  expect(summarize(judgeBlocks(facts, NOW))).toBe(expected);
});
