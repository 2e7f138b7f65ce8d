/** What the history of traffic learns about each limit. */
import { expect, test } from 'vitest';
import type { Baseline } from '../../src/core/counting/recorded-traffic.ts';
import { TrafficRecorder } from '../../src/limiter/traffic-recorder.ts';
import { runScenario } from './scenario.ts';
import { createWorld } from './world.ts';

const DAILY = 'unit: day, requests_per_unit: 2';
const FILE = `descriptors:
  - { key: user, charge: all, rate_limit: { ${DAILY}, plans: { pro: 4 } } }
  - { key: paid, rate_limit: { ${DAILY}, plans: { pro: 4 } } }
  - { key: trial, shadow_mode: true, rate_limit: { ${DAILY} } }
  - { key: quota, quota_mode: true, rate_limit: { ${DAILY} } }
  - { key: locked, rate_limit: { ${DAILY}, block_for: 2d } }
  - { key: sliding, rate_limit: { ${DAILY}, algorithm: sliding_window } }
  - { key: closed, on_store_failure: closed, rate_limit: { ${DAILY} } }`;

/** The limit was `requests` a day before the last edit. */
function createBaseline(requests: number, rule = 'user'): Baseline {
  const previous = { requests, capacity: requests, windowMs: 86_400_000 };
  return { domain: 'd', rule, previous, planFactor: 1 };
}

/** Returns the counts that are not 0, the histogram, and each rejected client's counts. */
function record(steps: string, baselines: readonly Baseline[]): string {
  const [limit] = runScenario(FILE, steps).traffic.drain(baselines);
  if (limit === undefined) return 'nothing';
  const { clients: _, rejectedClients, ...counts } = limit.counts;
  const capped = limit.capped && `${limit.capped}@${limit.cappedAt}`;
  const rejections = rejectedClients.map((client) => client.slice(1)).join('|');
  return Object.entries({ ...counts, histogram: limit.histogram.join(), capped, rejections })
    .flatMap(([name, value]) => (value ? `${name}=${value}` : []))
    .join(' ');
}

test.each<[string, string, string, Baseline?]>([
  [
    'no refund, reported cost, unmatched descriptor or failed call',
    'user=a@-1, user=a,weir_cost=reported@1, other=a, down, user=a failed',
    'nothing',
  ],
  ['what shadow mode allows', 'trial=a x3', 'allowed=3 histogram=0,1,1,1'],
  ['an exhausted quota beside another', 'quota=a@3;quota=b', 'allowed=2 histogram=0,1,0,1'],
  [
    'a limit that did not reject',
    'user=a + locked=a@3 rejected lockout',
    'allowed=1 histogram=0,1',
  ],
  ['a zero-hit check at the limit', 'user=a@2, user=a@0', 'allowed=2 histogram=0,0,2'],
  [
    'a rejected zero-hit check as uncounted',
    'user=a@2, user=a rejected, user=a@0 rejected',
    'allowed=1 rejected=2 quota=2 histogram=0,0,1,1 capped=1@2 rejections=2,0,0',
  ],
  [
    'as new the rejections up to the previous limit',
    'user=a@3 rejected, user=a x2 rejected',
    'rejected=3 newlyRejected=2 quota=2 histogram=0,0,0,1,1,1 rejections=3,2,0,1',
    createBaseline(4),
  ],
  [
    'the rejections of a paid limit as uncounted',
    'paid=a@2, paid=a x2 rejected',
    'allowed=1 rejected=2 quota=2 histogram=0,0,1 capped=2@2 rejections=2,0,0',
  ],
  [
    'no comparison with the baseline of another limit',
    'user=a@3 rejected',
    'rejected=1 quota=2 histogram=0,0,0,1 rejections=1,0,0',
    createBaseline(4, 'trial'),
  ],
  [
    'the count of a cached rejection as just above the limit',
    'with cache, user=a@3 rejected, user=a rejected',
    'rejected=2 quota=2 histogram=0,0,0,1 capped=1@2 rejections=2,0,0,2',
    createBaseline(2),
  ],
  [
    'the count of a lockout as just above the limit',
    'locked=a@3 rejected lockout, +22h, locked=a rejected',
    'rejected=2 quota=2 capped=2@2 rejections=2,0,0,2',
    createBaseline(2, 'locked'),
  ],
  [
    'the lowest limit at which rejections went uncounted',
    'sliding=a@9 rejected dropped, limit sliding 1, sliding=a@2 rejected dropped, limit sliding 3, sliding=a@9 rejected dropped',
    'rejected=3 newlyRejected=1 quota=3 capped=3@1 rejections=3,1,0,1',
  ],
  [
    'what only a higher override allows',
    'scale user 2, user=a x4',
    'allowed=4 spared=2 histogram=0,1,1,1,1',
  ],
  ['nothing as spared in shadow mode', 'scale trial 2, trial=a@3', 'allowed=1 histogram=0,0,0,1'],
  [
    "an override's effect on a customer against the customer's limit",
    'customer user=a pro, user=a@4, scale user 2, user=a, scale user 0.5, user=a rejected',
    'allowed=2 rejected=1 spared=1 quota=2 rejections=1,0,0,1',
  ],
  ['no histogram of request-supplied limits', 'user=a~5/day', 'allowed=1'],
  [
    'an override of one client as deliberate',
    'limit user=a 0, user=a rejected',
    'rejected=1 deliberate=1',
  ],
  ['a failure mode as deliberate', 'down, closed=a rejected', 'rejected=1 deliberate=1'],
  [
    'a block as deliberate and never as new',
    'customer user=a blocked, user=a rejected',
    'rejected=1 deliberate=1 blocked=1 rejections=0,0,1',
    createBaseline(4),
  ],
  [
    'a blocked customer in a closed domain as not blocked',
    'customer user=a blocked, force closed, user=a rejected',
    'rejected=1 deliberate=1',
  ],
])('records %s', (_, steps, expected, baseline) => {
  expect(record(steps, baseline ? [baseline] : [])).toBe(expected);
});

test('returns each request once, with its window and clients', () => {
  const fleet = runScenario(FILE, 'sliding=a, sliding=b@3 rejected dropped');
  const clients = [[expect.any(Number)], [expect.any(Number)]];
  expect(fleet.traffic.drain()).toMatchObject([
    { window: 'dsw sliding_window', counts: { clients } },
  ]);
  expect(fleet.traffic.drain()).toEqual([]);
});

test('compares only the first 256 rejections with a baseline that arrives later, and loses none', () => {
  const [limit] = runScenario(FILE, 'user=a x2, user=a x257 rejected').traffic.drain([
    createBaseline(999),
  ]);
  expect(limit?.counts).toMatchObject({
    newlyRejected: 256,
    rejectedClients: [[expect.any(Number), 257, 256, 0]],
  });
});

test('records 1,000 limits and more that reject, and frees a place after 60 idle collections', {
  tags: 'slow',
}, () => {
  const traffic = new TrafficRecorder();
  const rules = Array.from({ length: 1002 }, (_, index) => ({ key: `k${index}`, limit: '99/day' }));
  const { ask } = createWorld(rules, { traffic });
  for (const { key } of rules) ask(`${key}=a`);
  ask('k1000=a', { hitsAddend: 100 });
  expect(traffic.drain()).toHaveLength(1001);
  const hasPlace = Array.from({ length: 62 }, () => {
    ask('k1001=a');
    return traffic.drain().length === 1;
  });
  expect(hasPlace.indexOf(true)).toBe(61);
});

test('also counts the requests that a removed limit matched under its name, against its size', () => {
  const fleet = runScenario(FILE, 'other=a');
  const predecessor = { rule: 'user_a', entries: [{ key: 'user', value: 'a' }] };
  const baselines = [{ ...createBaseline(9), predecessor }, createBaseline(3)];
  fleet.traffic.drain(baselines);
  for (const step of ['user=a@5 rejected', 'user=b@3 rejected']) fleet.run(step);
  expect(fleet.traffic.drain(baselines)).toMatchObject([
    { rule: 'user', counts: { rejected: 2, newlyRejected: 1 } },
    { rule: 'user_a', counts: { rejected: 1, newlyRejected: 1 } },
  ]);
});

const LISTS = `${FILE}
  - { key: ip, cidr: [10.0.0.0/8], rate_limit: { unit: day, requests_per_unit: 0 } }
  - { key: org, values: [a], rate_limit: { unit: day, requests_per_unit: 0 } }
  - { key: bot, value: a, rate_limit: { unit: day, requests_per_unit: 0 } }
  - { key: paid, values: [a], rate_limit: { unit: day, requests_per_unit: 0, plans: { pro: 4 } } }`;

test.each([
  ['user=a + trial=a, ip=11.0.0.1', ['2/0']],
  ['user=a + ip=10.0.0.1 + ip=10.0.0.2 rejected, org=a rejected', ['0/2']],
  ['user=a@3 rejected, bot=a rejected, paid=a rejected', []],
  ['user=a@-1, user=a,weir_cost=reported@1', []],
])("after %s, the domain's allowed and listed calls are %j", (steps, expected) => {
  const { traffic } = runScenario(LISTS, steps);
  expect(
    traffic.drainCalls().map(({ counts: { allowed, rejected } }) => `${allowed}/${rejected}`),
  ).toEqual(expected);
  expect(traffic.drainCalls()).toEqual([]);
});
