/** What `weir diff --max-rejected 10%` makes of a minute of evenly paced calls, without a history. */
import { expect, test } from 'vitest';
import { buildOverrides } from '../../../../src/check/limits/prediction/live-overrides.ts';
import { buildTraffic, type CallGroup } from '../../../../src/check/limits/prediction/traffic.ts';
import { buildPrediction } from '../../../../src/cli/prediction/predict-edit.ts';
import { checkMaxRejected, formatPrediction } from '../../../../src/cli/prediction/report.ts';
import { formatChange, formatTotals } from '../../../../src/config/edits/format-comparison.ts';
import { parseDescriptor } from '../../../../src/core/rules/parse-descriptor.ts';
import type { Descriptor } from '../../../../src/core/rules/request.ts';
import type { Override } from '../../../../src/customers/overrides/override-set.ts';
import { readCommands } from '../../../support/docs/commands.ts';
import { POOL, pair, parseEdit, rule } from './short-limits.ts';

type Sampled = CallGroup['descriptors'][number];
type Options = Partial<
  Sampled & Sampled['counts'][number] & Pick<CallGroup, 'domain' | 'isAllowed'>
> & { rate?: number; from?: number; to?: number };

/** Sends `rate` calls per second, between the seconds `from` and `to`. Each stored window has just begun. */
function send(request: string, options: Options = {}): CallGroup {
  const { rate = 1, from = 0, to = 60, domain = 'shop', isAllowed = true } = options;
  const count = { used: 0, resetMs: 86_400_000, isLockedOut: false, ...options };
  const descriptors = request.split(' + ').map((text) => ({
    ...(parseDescriptor(text) as Descriptor),
    kind: 'request',
    weight: 1,
    counts: ['site_all', 'user'].map((path) => ({ ...count, rule: path })),
    ...options,
  }));
  const timesMs = Array.from({ length: rate * (to - from) }, (_, n) => 1000 * (from + n / rate));
  return { domain, descriptors, hitsAddend: 0, isAllowed, timesMs };
}

const COMPLETE = { oneIn: 1, gaps: [], isShadowMode: false };
const NO_HISTORY = { limits: [], gaps: [], error: null, settled: [], unsettled: [] };

function diff(edit: string, calls: readonly CallGroup[], what?: Override['what'], max = 0.1) {
  const [changed, traffic] = [parseEdit(edit), buildTraffic(calls, 60_000)];
  const overrides = buildOverrides(what ? [{ domain: 'shop', what }] : [], []);
  const prediction = buildPrediction(changed, { ...COMPLETE, traffic }, overrides);
  const history = { ...NO_HISTORY, isConclusive: changed.isOnlyLoosened };
  const { code, reasons } = checkMaxRejected(history, prediction, max);
  const lines = [...formatPrediction(prediction), ...reasons.map((reason) => `weir: ${reason}`)];
  return { changed, prediction, code, lines, text: `${lines.join('|').replaceAll(/ +/g, ' ')}|` };
}

test('prints what the guide shows', { tags: 'slow' }, () => {
  const rates = Object.entries({ globex: 2, acme: 5, initech: 1, hooli: 1 });
  const calls = rates.map(([key, rate]) => send(`api_key=${key}`, { rate }));
  const edit = 'api_key 600/m name: api-keys; path=/export 300/m -> api_key 1/s name: api-keys';
  const { changed, code, lines } = diff(
    edit,
    [...calls, send('path=/export', { rate: 3 })],
    undefined,
    0.2,
  );
  const { comparison } = changed;
  const changes = [...comparison.changes.flatMap(formatChange), formatTotals(comparison)];
  const commands = readCommands('docs/guides/testing-limits.md');
  const command = commands.find(({ output }) =>
    output.includes('Prediction from 60 s of traffic:'),
  );
  expect([code, ...changes, '', ...lines]).toEqual([1, ...(command?.output ?? [])]);
});

/** The text is a part of the output, in which `|` ends a line. A limit's line has requests/s, and the shares now and afterward. */
type Row = [name: string, edit: string, calls: CallGroup[], code: number, text: string];

function check(...[, edit, calls, expectedCode, expected]: Row): void {
  const { code, text } = diff(edit, calls);
  expect([code, text]).toEqual([expectedCode, expect.stringContaining(expected)]);
}

const ann = (options: Options) => send('user=ann', options);
const [ANN, BOB, SITE, ONCE] = [ann({}), send('user=bob'), send('site=all'), ann({ to: 1 })];
const [BOTH, OFFICE] = [send('site=all + user=ann'), send('ip=10.1.2.3')];
const SUPPLIED = ann({ limit: { requestsPerUnit: 30, unit: 2, unitMultiplier: 1 } });
const network = (requests: number) => rule(requests, 'key: ip, cidr: [10.0.0.0/8]');
const SWAP = '30/m; user=bob 60/m -> 60/m; user=bob 30/m';
const TYPO = 'user=ann 90/m -> user=anne 90/m';
const ATOMIC = 'charge: all_or_nothing; site=all 30/m';
const unblock = (site: number) =>
  `charge: all_or_nothing; site=all ${site}/m; 15/m -> charge: all_or_nothing; site=all ${site}/m; 999/m`;
const FAST = [send('site=all + user=ann', { rate: 5 })];
const REPORT = send('site=all', { kind: 'reported' }).descriptors;
const MIXED = { ...ANN, descriptors: [...REPORT, ...ANN.descriptors] };

test.each<Row>([
  ['exactly the maximum', '60/m -> 54/m', [ANN], 0, 'AFTERWARD|shop user 1 0% 10%|'],
  ['just above the maximum', '60/m -> 53/m', [ANN], 1, 'would newly reject 12% of its'],
  ['rejections that are not new', '30/m -> 27/m', [ANN], 0, 'user 1 50% 55%|'],
  ['a gain offsets no loss', SWAP, [ANN, BOB], 1, 'bob 1 0% 50%|shop user 1 50% 0%|'],
  ['calls outside the observation', '60/m -> 30/m', [ann({ from: -9, to: 69 })], 1, ' 1 0% 50%|'],
  ['a rare request', '60/m -> 0/m', [ONCE], 1, 'user <0.1 0% 100%|'],
  ['a request every 10 s', '60/m -> 0/m', [ann({ to: 6 })], 1, 'user 0.1 0% 100%|'],
  ['a request beside a reported cost', '60/m -> 30/m', [MIXED], 1, 'user 1 0% 50%|'],
  ['a share of 1%', '999/m -> 297/m', [ann({ rate: 5 })], 0, '5 0% 1%| most affected: user=ann'],
  ['a share below 1%', '999/m -> 298/m', [ann({ rate: 5 })], 0, 'user 5 0% <1%|'],
  ['a share of 99%', '999/m -> 3/m', [ann({ rate: 5 })], 1, 'user 5 0% 99%|'],
  ['a shared counter is no client', 'site=all 60/m -> site=all 6/m', [SITE], 1, '0% 90%|weir'],
  ['a cut without traffic', '60/m -> 6/m', [], 2, '10%: no prediction for shop user|'],
  ['a cut with only refunds', '60/m -> 6/m', [ann({ kind: 'refund' })], 2, 'no requests were'],
  ['a raise without traffic', '60/m -> 60/s', [], 0, ':|Not predicted, because no requests were'],
  ['a mistyped value frees a client', TYPO, [ANN], 2, 'D|shop user=ann 1 0% no limit|Not pred'],
  ['a mistyped value has no traffic', TYPO, [ANN], 2, 'no requests were seen: shop user=anne|'],
  ['a removed exception', '6/m; user=ann 90/m -> 6/m', [ANN], 1, 'shop user=ann 1 0% 90%|'],
  ['a new exception', '90/m -> 90/m; user=ann 6/m', [ANN, BOB], 1, 'user=ann 1 0% 90%|weir'],
  ['a network', `${network(90)} -> ${network(30)}`, [OFFICE], 1, 'ip=10.0.0.0/8 1 0% 50%|'],
  ['a new network', `ip 90/m -> ip 90/m; ${network(30)}`, [OFFICE], 1, '10.0.0.0/8 1 0% 50%|'],
  ['a name that two rules have', '-> 6/m name: n; ip 6/m name: n', [ANN, OFFICE], 1, 'n (ip) 1 0%'],
  ['a removed network', `${network(90)} ->`, [OFFICE], 0, '1 0% no limit|'],
  ['shadow mode', '-> shadow 15/m', [ANN], 0, 'user 1 0% 0%| 75% without shadow mode|'],
  ['one of several limits', `${pair(60)} -> ${pair(30)}`, [ANN], 1, 'shop fast 1 0% 50%|'],
  ['two of several limits', `${pair(60)} -> ${pair(30, 99_998)}`, [ANN], 1, 'shop user 1 0% 50%|'],
  ['two descriptors', '60/m; site 6/m -> 59/m; site 6/m', [BOTH], 0, 'user 1 0% 2%|'],
  ['a side effect', `${ATOMIC}; 15/m -> ${ATOMIC}; 60/m`, [BOTH], 1, 'site=all 1 0% 50%|shop user'],
  ['a side effect of 1%', unblock(297), FAST, 0, 'AFTERWARD|shop site=all 5 0% 1%|shop user'],
  ['a smaller side effect', unblock(298), FAST, 0, 'AFTERWARD|shop user 5 95% 0%|'],
  ['supplied limits in a new domain', 'none ->', [ANN, SUPPLIED], 1, 'shop user 2 0% 25%|'],
  ['supplied limits in a removed domain', '-> none', [SUPPLIED], 0, 'shop user 1 50% no limit|'],
  ['some supplied limits', '60/m ->', [BOB, SUPPLIED], 0, '2 25% 25%| 1 requests/s lose their'],
])('%s', check);

const after = (kind: string, hitsAddend: number, rate = 1) => ann({ kind, hitsAddend, rate });
const HALF_ALLOWED = [true, false].map((isAllowed) => ann({ rate: 0.5, isAllowed }));

test.each<Row>([
  ['upfront', '600/m -> 60/m', [ann({ hitsAddend: 2 })], 1, ' 1 0% 50%|'],
  ['reported', '600/m -> 60/m', [ANN, after('reported', 2)], 1, ' 1 0% 67%|'],
  ['sometimes reported', '600/m -> 45/m', [ANN, after('reported', 1, 0.5)], 1, ' 1 0% 50%|'],
  ['reported if allowed', '-> 60/m', [...HALF_ALLOWED, after('reported', 2, 0.5)], 1, ' 0% 67%|'],
  ['reported for an hour', '-> user=ann 5400/h', [ANN, after('reported', 2)], 1, ' 1 0% 50%|'],
  ['refunded', '600/m -> 32/m', [ann({ hitsAddend: 3 }), after('refund', 2)], 1, ' 1 0% 50%|'],
  ['unknown, since all is rejected', '0/m -> 30/m', [ann({ isAllowed: false })], 0, ' 100% 50%|'],
])('costs that are %s', check);

/** Each request is released after `from` seconds, and `inFlight` further slots are taken throughout. */
const lasting = (user: string, from: number, inFlight = 0) => [
  send(`user=${user}`, { inFlight }),
  send(`user=${user}`, { kind: 'release', from, inFlight: inFlight + Math.floor(from) + 1 }),
];
const SLOW_AND_FAST = [...lasting('ann', 2, 3), ...lasting('bob', 0.5)];
const LATE = [ann({ from: 30, inFlight: 2 }), ann({ from: 30, kind: 'release' })];

test.each<Row>([
  ['is new', '-> 1 slots', [ANN], 2, 'how long requests last: shop user (concurrent)|'],
  ['knows the duration of only one client', '-> 1 slots', [...LATE, BOB], 2, 'how long requests'],
  ['has a late client', '9 slots -> 1 slots', LATE, 1, ' 0.5 0% 50%|'],
  ['is cut', '9 slots -> 1 slots', lasting('ann', 2), 1, ' 1 0% 50%|'],
  ['is raised', '1 slots -> 2 slots', lasting('ann', 2), 0, ' 1 50% 0%|'],
  ['has slow requests', '9 slots -> 1 slots', SLOW_AND_FAST, 1, 'most affected: user=ann (80%)|'],
])('a concurrency limit that %s', check);

const sliding = (requests: number) => `99999/d sliding -> ${requests}/d sliding`;
const LEASED = 'quota: leased';

test.each<Row>([
  ['is nearly used up', '9000/d -> 100/d', [ann({ to: 10, used: 95 })], 1, ' 0.2 0% 50%|'],
  ['is used up', '99999/d -> 100/d', [ann({ used: 101 })], 1, ' 1 0% 100%|'],
  [
    'would use up the active limit later',
    '9000/d -> 100/d',
    [ann({ used: 101 })],
    1,
    ' 1 0% 100%| most affected: user=ann (100%)| if the clients keep sending, the active limit would come to reject 90%|',
  ],
  ['is used up on a sliding window', sliding(100), [ann({ used: 101 })], 1, ' 1 0% 100%|'],
  ['will slide out', sliding(90_720), [ann({ used: 90_720 })], 0, ' 1 0% 0% to 5%|'],
  ['the observation outlasts', '90/m -> 60/m', [ann({ to: 10, used: 60 })], 0, ' 0% 0%|'],
  ['an hour averages out', '9000/h -> 1800/h', [ann({ used: 1800, resetMs: 18e5 })], 1, ' 0% 50%|'],
  ['is unread', '99/d -> 98/d', [ann({ to: 1, used: undefined })], 0, 'user=ann was not compared'],
  ['is leased for a day', `99/d ${LEASED} -> 98/d ${LEASED}`, [ONCE], 2, 'shop user is leased'],
  ['is leased for a minute', `90/m ${LEASED} -> 80/m ${LEASED}`, [ANN], 0, ' 0% 0%|'],
])('a stored count that %s', check);

/** Two requests at once every 2 s. */
const UNEVEN = [0, 1].map(() => send('site=all', { rate: 0.5 }));

test.each<Row>([
  ['a shared sliding window', '-> site=all 1890/h sliding', [SITE], 1, ' 1 0% 50%|weir'],
  ['a shared bucket', '-> site=all 30/m bucket, burst: 99', [SITE], 1, ' 1 0% 50%|weir'],
  ['a shared limit in shadow mode', '-> shadow site=all 900/h', [SITE], 0, '0% 0%| 75% without'],
  ['a shared limit that is used up', '-> site=all 30/h', [SITE], 1, ' 1 0% >99%|'],
  ['a steady excess', '-> site=all 2880/h', [SITE], 1, ' 1 0% 20%|'],
  ['an excess that may be chance', '-> site=all 2880/h', UNEVEN, 2, 'newly reject 0% to 20% of'],
  ['a range below the maximum', '-> site=all 3456/h', UNEVEN, 0, ' 1 0% 0% to 4%|'],
  ['an excess beyond chance', '-> site=all 2700/h', UNEVEN, 1, ' 1 0% 25%|'],
  [
    'a client that may stay',
    '-> 8640/d',
    [ANN],
    2,
    'user=ann (0% to 90%)| this is a range, because',
  ],
  [
    'a client that just arrived',
    '-> 600/h',
    [ann({ from: 40 })],
    2,
    ' 0% 0%| the counters are new',
  ],
  ['a visitor that may return', '-> 1439/d', [ONCE], 2, 'shop user has no stored counts yet'],
  ['a visitor that could return each minute', '-> 1440/d', [ONCE], 0, ' 0% 0%|'],
  ['one of two visitors', '-> 1440/d', [ONCE, send('user=bob', { to: 2 })], 2, 'no stored counts'],
  ['a visitor in shadow mode', '-> shadow 20/d', [ONCE], 0, 'return after more than 60 s are not'],
  ['a visitor of a short window', '-> 1/m', [ONCE], 0, ' 0% 0%|'],
])('beyond the observation: %s', check);

test('a narrow range that reaches above the maximum does not pass', { tags: 'slow' }, () => {
  const edit = '999999/d -> 2000/d';
  const visitors = Array.from({ length: 1440 }, (_, n) => send(`user=${n}`, { to: 1 }));
  const { code, text } = diff(edit, [ANN, ...visitors], undefined, 0.01);
  expect([code, text]).toEqual([2, expect.stringContaining('would newly reject 0% to 4% of')]);
});

const LOCKOUT = 'block_for: 1h';
const lockedOut = (resetMs: number) => [ann({ isLockedOut: true, resetMs })];

test.each<Row>([
  ['nobody reaches', '-> 60/m block_for: 1m', [ANN], 0, ' 0% 0%|'],
  ['follows 30 s of requests', '-> 30/m block_for: 1m', [ANN], 1, ' 0% 67%|'],
  ['follows 30 minutes of requests', `-> site=all 1800/h ${LOCKOUT}`, [SITE], 1, ' 0% 67%|'],
  ['the client may not outlast', `-> 30/m ${LOCKOUT}`, [ANN], 1, ' 0% 50% to >99%|'],
  ['one request starts', '-> site=all 59/m block_for: 1m', UNEVEN, 1, ' 1 0% 50%|'],
  ['repeats often', '-> 1/s block_for: 4s', [ann({ rate: 2 })], 1, ' 2 0% 80%|'],
  ['keeps running', `60/m ${LOCKOUT} -> 90/m ${LOCKOUT}`, lockedOut(60_001), 0, ' 100% 100%|'],
  ['ends', `60/m ${LOCKOUT} -> 90/m ${LOCKOUT}`, lockedOut(60_000), 0, ' 0% 0%|'],
  ['is removed', `60/m ${LOCKOUT} -> 90/m`, lockedOut(60_001), 0, ' 100% 0%|'],
])('a lockout that %s', check);

const crowd = (kind: string) => ['a1', 'a2'].map((id) => send(`user=${id}`, { kind, weight: 10 }));
const [CROWD, SAMPLED] = [crowd('request'), [SITE, ann({ weight: 2 })]];
const [NESTED, FOREIGN] = [send('id=1,user=a', { weight: 2 }), ann({ weight: 2, domain: 'blog' })];
const POOL_CUT = `${rule(9000, POOL)} -> ${rule(600, POOL)}`;
const KEYED = 'required_keys: [user]';

test.each<Row>([
  ['sampled clients', '60/m -> 30/m', CROWD, 1, 'user=a1 (50%), user=a2 (50%) and 18 more|'],
  ['sampled clients of a pool', POOL_CUT, CROWD, 1, ' 20 0% 50%|'],
  ['sampled costs of a pool', POOL_CUT, [...CROWD, ...crowd('reported')], 1, ' 20 0% 75%|'],
  ['a required key that is sent', `-> ${KEYED}`, [ANN], 0, ':|No limit would reject more|'],
  ['a missing key', `-> ${KEYED}`, [ANN, send('site=all,id=1')], 1, 'shop site.id 1 0% 100%|'],
  [
    'a key without traffic',
    `-> ${KEYED}`,
    [ann({ domain: 'blog' })],
    2,
    'were seen in shop, whose',
  ],
  ['a key that sampling hides', `-> ${KEYED}`, SAMPLED, 2, 'which requests lack a required key'],
  ['a key that no sample has', '-> required_keys: [usr]', SAMPLED, 1, ' 1 0% 100%|'],
  ['a key in a longer sampled descriptor', `-> ${KEYED}`, [SITE, NESTED], 2, 'lack a required key'],
  ['a key that another domain samples', `-> ${KEYED}`, [SITE, FOREIGN], 1, 'site 1 0% 100%|'],
  ['a key that stays required', `${KEYED} -> ${KEYED}; site=all 54/m`, SAMPLED, 0, ' 1 0% 10%|'],
])('%s', check);

const scale = (name: string) => ({ kind: 'scale', rule: name, factor: 100 }) as const;
const setFast = (requests: number) => ({ kind: 'limit', rule: 'fast', requests }) as const;
const OPEN = { kind: 'force', mode: 'open' } as const;
const FOR_BOB = { ...scale(''), descriptor: [{ key: 'user', value: 'bob' }] };

test.each<[string, string, Override['what'], number]>([
  ['of the mode hides a cut', '60/m -> 6/m', OPEN, 2],
  ['of the rule hides a cut', '60/m -> 6/m', scale('user'), 2],
  ['of one limit hides its cut', `${pair(60)} -> ${pair(30)}`, scale('fast'), 2],
  ['of another limit hides nothing', `${pair(60, 9e6)} -> ${pair(60, 8e6)}`, scale('fast'), 0],
  ['above the cut hides it', `${pair(900)} -> ${pair(600)}`, setFast(601), 2],
  ['that the edit adopts hides nothing', `${pair(900)} -> ${pair(600)}`, setFast(600), 0],
  ['of one client hides nothing', '90/m -> 60/m', FOR_BOB, 0],
  ['does not hold up a raise', '6/m -> 60/m', OPEN, 0],
])('an override %s', (_, edit, override, expected) => {
  const { code, text } = diff(edit, [ANN, BOB], override);
  expect([code, text]).toEqual([expected, expect.stringContaining(' 0% 0%| includes an override')]);
  expect(text.includes('incomplete: an override hides what shop')).toBe(expected === 2);
});

test('lists the clients whose outcome changes, the busiest first', () => {
  const users = [2, 5, 1, 4, 3].map((rate) => send(`user=${rate}`, { rate, used: undefined }));
  const others = [SITE, send('ip=1'), send('ip=2', { rate: 2 }), send('ip=3', { to: 1 })];
  const edit = '240/m; ip 9/m; site=all 6/m -> 60/m; ip 60/m; site=all 5/m';
  const { prediction } = diff(edit, [...others, ...users]);
  expect(prediction.clients).toEqual({
    wouldPass: ['shop ip=1'],
    wouldBeRefused: ['shop user=4', 'shop user=3', 'shop user=2'],
    countUnknown: [],
  });
  const mostAffected = ['user=5', 'user=4', 'user=3'].map((descriptor) => ({ descriptor }));
  expect(prediction.limits).toMatchObject([
    { rule: 'user', clientsAffected: 4, mostAffected, isOnlyLoosened: false },
    { rule: 'site_all', clientsAffected: 0 },
    { rule: 'ip', newlyRejected: { low: 0, high: 0 }, isOnlyLoosened: true },
  ]);
});

test.each<[string, string, CallGroup, object]>([
  ['loses 1%', '999/m -> 297/m', ann({ rate: 5 }), { wouldBeRefused: ['shop user=ann'] }],
  ['loses less', '999/m -> 298/m', ann({ rate: 5 }), { wouldBeRefused: [] }],
  ['has a known count', '99/d -> 98/d', ONCE, { countUnknown: [] }],
  ['has no count', 'ip 99/d -> ip 98/d', OFFICE, { countUnknown: [] }],
])('the lists for a client that %s', (_, edit, calls, lists) => {
  expect(diff(edit, [calls]).prediction.clients).toMatchObject(lists);
});

test('a limit that is not edited has its own path, and its name may recur in another domain', () => {
  const { prediction } = diff(unblock(30), [BOTH]);
  expect(prediction.limits).toMatchObject([{ rule: 'site_all' }, { rule: 'user' }]);
  const limits = prediction.limits.flatMap((limit) => [limit, { ...limit, domain: 'blog' }]);
  expect(formatPrediction({ ...prediction, limits }).join()).not.toContain('(site_all)');
});

test.each([
  ['has no stored counts', '', '1439/d', 5],
  ['has no stored counts', '', '0/d', 0],
  ['was not compared', '99/d', '98/d', 5],
  ['prediction is incomplete', `99/d ${LEASED}`, `98/d ${LEASED}`, 5],
])('the lines with "%s" for 6 limits from "%s" to %s', (text, old, next, count) => {
  const keys = 'abcdef'.split('');
  const list = (limit: string) => keys.map((key) => limit && `${key} ${limit}`).join(';');
  const counts = keys.map((key) => ({ rule: key, resetMs: 1, isLockedOut: false }));
  const calls = keys.map((key) => send(`${key}=1`, { to: 1, counts }));
  const { lines } = diff(`${list(old)} -> ${list(next)}`, calls);
  expect(lines.filter((line) => line.includes(text))).toHaveLength(count);
});

test('long lists are cut short', () => {
  const keys = Array.from({ length: 52 }, (_, n) => `k${n}`);
  const calls = keys.map((key) => send(`${key}=a + ${key}=b`, { to: 1 }));
  const edit = `-> ${[...keys, ...'abcdefg'.split('')].map((key) => `${key} 0/m`).join(';')}`;
  const { prediction, lines, text } = diff(edit, calls);
  expect(text).toMatch(/\|and 2 more\|Not .*: shop a;.* shop e and 2 more(\|weir[^|]+){5}\|$/);
  expect(lines.filter((line) => line.startsWith('shop'))).toHaveLength(50);
  expect(prediction.clients.wouldBeRefused).toHaveLength(100);
});

const CRAWLERS = 'agent=*Google* 100/m; agent=*GPT* 30/m -> agent=*GPT* 30/m';

test.each<Row>([
  ['that no client sends', CRAWLERS, [send('agent=Google')], 0, 'agent=*Google* 1 0% no limit|'],
  ['that has traffic', CRAWLERS, [send('agent=Google-GPT')], 1, 'newly reject 50%'],
  ['in a domain without requests', CRAWLERS, [], 2, 'no prediction for shop agent=*Google*GPT*'],
])('an overlap %s', check);
