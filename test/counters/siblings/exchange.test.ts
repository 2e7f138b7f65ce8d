/** What clients get from replicas that exchange their hits, and what the batches contain. */
import { describe, expect, test } from 'vitest';
import { DeferredOutcome } from '../../../src/counters/deferred-outcome.ts';
import { SimulatedFleet } from './simulated-fleet.ts';

const ALGORITHMS = ['fixed_window', 'sliding_window', 'token_bucket'];

const buildRule = (limit: number, fields = ''): string =>
  `[{ key: user, rate_limit: { unit: day, requests_per_unit: ${limit}, ${fields} } }]`;

function startOutage(size: number, descriptors: string): SimulatedFleet {
  const fleet = new SimulatedFleet(size, descriptors);
  fleet.fail();
  return fleet;
}

const listChanges = ({ batches }: SimulatedFleet) =>
  batches.flatMap(({ sections }) => sections.flatMap(({ changes }) => changes));

describe.each(ALGORITHMS)('with a %s', (algorithm) => {
  const rule = (limit: number) => buildRule(limit, `algorithm: ${algorithm}`);

  test.each([
    ['one replica', [0]],
    ['two of three replicas', [0, 1]],
    ['every replica', [0, 1, 2]],
  ])('a client that reaches %s gets its limit, and Redis counts it once', async (_, routes) => {
    using fleet = startOutage(3, rule(60));
    expect(fleet.allowed('user=ann', 57, routes)).toBe(57);
    await fleet.recover();
    expect(fleet.allowed('user=ann', 10, routes)).toBe(3);
    fleet.fail();
    expect(fleet.allowed('user=bob', 100, routes)).toBe(60);
  });

  test.each([
    ['a value of 2,100 characters', 'user', 'a'.repeat(2100)],
    ['a value that is cut inside a character', 'user', '😀'.repeat(1100)],
    ['a descriptor key of 2,100 characters', 'k'.repeat(2100), 'a'],
  ])('clients with %s each get their limit', (_, key, value) => {
    using fleet = startOutage(3, rule(10).replace('user', key));
    const allowed = [1, 2].map((end) => fleet.allowed(`${key}=${value}${end}`, 30, [0, 1, 2]));
    expect(allowed).toEqual([10, 10]);
    expect(Math.max(...fleet.batches.map((batch) => JSON.stringify(batch).length))).toBeLessThan(
      800,
    );
  });

  test('a refund on one replica frees quota on all', () => {
    using fleet = startOutage(3, rule(10));
    expect(fleet.allowed('user=ann@10', 1, [0])).toBe(1);
    fleet.allowed('user=ann@-4', 1, [1]);
    expect(fleet.allowed('user=ann', 6, [2, 0])).toBe(4);
  });

  test('a guesser gets no extra try, although checks and reports reach different replicas', () => {
    using fleet = startOutage(2, rule(5).replace('user,', 'user, charge: all,'));
    let tries = 0;
    for (let sent = 0; sent < 25; sent += 1) {
      fleet.advance(2);
      if (!fleet.send(0, 'user=eve@0')) continue;
      tries += 1;
      fleet.send(1, 'user=eve,weir_cost=reported@1');
    }
    // On a fixed window, a check without hits passes until the count is over the limit.
    expect(tries).toBe(algorithm === 'fixed_window' ? 6 : 5);
  });

  test.each([
    ['has read them from Redis', true],
    ['has not read them', false],
  ])('hits of a call that timed out count once on a sibling that %s', (_, isApplied) => {
    using fleet = new SimulatedFleet(2, rule(60));
    fleet.allowed('user=ann@5', 2, [1, 0]);
    fleet.redis.failure = { code: 'timeout', text: 'late', outcome: new DeferredOutcome() };
    fleet.send(0, 'user=ann@10');
    fleet.redis.failure = null;
    // Adding the hits through the sibling leaves it with the reading that it would have got afterward.
    fleet.send(1, isApplied ? 'user=ann@10' : 'user=ann@0');
    fleet.advance(100);
    fleet.fail();
    expect(fleet.allowed('user=ann', 60, [1])).toBe(40);
  });
});

test.each([
  ['calendar: true', ''],
  ['calendar: true', 'timezone: America/Argentina/ComodRivadavia,'],
  ['unit_multiplier: 10', ''],
])('a sibling counts in the same window with %s %s', (fields, zone) => {
  using fleet = startOutage(2, buildRule(10, fields).replace('user,', `user, ${zone}`));
  expect(fleet.allowed('user=ann', 20, [0, 1])).toBe(10);
});

test('hits of a window that has ended do not count in the next one', () => {
  using fleet = startOutage(2, buildRule(1000));
  fleet.advanceTo(86_400_000 - 1);
  expect(fleet.allowed('user=ann@100', 1, [0])).toBe(1);
  expect(listChanges(fleet)).toHaveLength(1);
  expect(fleet.send(1, 'user=ann@1000')).toBe(true);
});

test('a batch that is open while a window ends delivers the hits of the next one', () => {
  using fleet = startOutage(2, buildRule(1000));
  fleet.advanceTo(86_400_000 - 1);
  expect(fleet.allowed('user=bob', 1, [0], 2)).toBe(1);
  expect(fleet.allowed('user=ann@1000', 1, [0])).toBe(1);
  expect(fleet.batches).toHaveLength(1);
  expect(fleet.send(1, 'user=ann')).toBe(false);
});

test.each([
  ['counters', '', 1100],
  ['keys', 'a'.repeat(2000), 70],
])('hits are still exchanged after more %s than one batch holds', (_, padding, clients) => {
  using fleet = startOutage(3, buildRule(60));
  for (let index = 0; index < clients; index += 1)
    fleet.allowed(`user=${index}${padding}`, 1, [0], 20);
  expect(fleet.allowed('user=ann', 100, [0, 1, 2])).toBe(60);
});

test.each([
  ['while Redis serves every request', buildRule(10), 'user=ann', false],
  ['for a check without hits', buildRule(10), 'user=ann@0', true],
  [
    'for a concurrency limit',
    '[{ key: user, concurrent: { requests: 5, expires: 1m } }]',
    'user=ann',
    true,
  ],
])('nothing is sent %s', (_, rule, request, isOutage) => {
  using fleet = new SimulatedFleet(2, rule);
  if (isOutage) fleet.fail();
  expect(fleet.allowed(request, 3, [0])).toBe(3);
  expect(fleet.batches).toEqual([]);
});

describe('a batch', () => {
  test('waits 10 ms for each sibling, and holds one change per counter', () => {
    using fleet = startOutage(4, buildRule(1000));
    fleet.allowed('user=ann', 29, [0], 1);
    expect(fleet.batches).toEqual([]);
    fleet.advance(1);
    expect(listChanges(fleet)).toEqual([[expect.stringContaining('ann'), 29]]);
  });

  test('leaves early during a burst', () => {
    using fleet = startOutage(3, buildRule(100));
    let allowed = 0;
    for (let ms = 0; ms < 20; ms += 1) {
      allowed += fleet.allowed('user=eve', 24, [0, 1, 2], 0);
      fleet.advance(1);
    }
    expect(allowed).toBeGreaterThanOrEqual(100);
    expect(allowed).toBeLessThan(150);
  });

  test('leaves early only so often', () => {
    using fleet = startOutage(2, buildRule(5));
    for (let ms = 0; ms < 2000; ms += 1) fleet.allowed(`user=${ms}`, 1, [0], 1);
    fleet.advance(100);
    expect(listChanges(fleet)).toHaveLength(2000);
    // 125 per second, and a credit of 0.5 s.
    expect(fleet.batches.length).toBeLessThanOrEqual(315);
  });

  test.each([
    ['counters', '', 1000],
    ['long keys', 'a'.repeat(2000), 66],
  ])('that is full of %s drops further counters, but not further hits', (_, padding, kept) => {
    using fleet = startOutage(2, buildRule(1000));
    for (let index = 0; index < 1100; index += 1) fleet.send(0, `user=${index}${padding}`);
    fleet.allowed(`user=0${padding}`, 1, [0]);
    expect(fleet.batches.map(({ isFull }) => isFull)).toEqual([true]);
    expect(listChanges(fleet)).toHaveLength(kept);
    expect(listChanges(fleet)[0]?.[1]).toBe(2);
  });
});

test('a sliding window that a burst has just used up stays exhausted', () => {
  using fleet = new SimulatedFleet(3, buildRule(30, 'algorithm: sliding_window'));
  expect(fleet.allowed('user=eve', 33, [0, 1, 2])).toBe(30);
  fleet.fail();
  const allowed = fleet.allowed('user=eve', 48, [0, 1, 2], 1_800_000);
  // The first reading of each replica has two or three hits, whose age it cannot know.
  expect(allowed).toBeLessThanOrEqual(3);
});

test("after an outage, an abuser's token bucket is as empty as without it", async () => {
  const bucket = '{ unit: minute, requests_per_unit: 60, algorithm: token_bucket }';
  using fleet = startOutage(3, `[{ key: user, rate_limit: ${bucket} }]`);
  fleet.allowed('user=eve', 600, [0, 1, 2, 0, 2], 470);
  await fleet.recover();
  expect(fleet.allowed('user=eve', 60, [0], 0)).toBeLessThanOrEqual(3);
});

test('the replay leaves out hits that have drained from a bucket since a client moved', async () => {
  const bucket = '{ unit: minute, requests_per_unit: 100, algorithm: token_bucket }';
  using fleet = startOutage(2, `[{ key: user, rate_limit: ${bucket} }]`);
  const allowed = [
    fleet.allowed('user=ann', 80, [0], 1),
    fleet.allowed('user=ann', 70, [1], 670),
    fleet.allowed('user=ann', 1, [0], 670),
  ];
  await fleet.recover();
  expect([...allowed, fleet.allowed('user=ann', 25, [0], 1)]).toEqual([80, 70, 1, 25]);
});

test('a steady client that speeds up in an outage gains under a third of a sliding window', () => {
  const window = '{ unit: minute, requests_per_unit: 100, algorithm: sliding_window }';
  const [inOutage = 0, usual = 0] = [true, false].map((isOutage) => {
    using fleet = new SimulatedFleet(5, `[{ key: user, rate_limit: ${window} }]`);
    fleet.allowed('user=eve', 270, [0, 1, 2, 3, 4], 667);
    if (isOutage) fleet.fail();
    fleet.advance(15_000);
    return fleet.allowed('user=eve', 120, [0, 1, 2, 3, 4], 10);
  });
  expect(inOutage - usual).toBeLessThan(33);
});

test.each([
  ['the replica', 0, false],
  ['its sibling', 1, false],
  ['Redis after the replay', 1, true],
])(
  'in %s, the hits of a call that timed out expire a window after they arrived',
  async (_, route, isReplayed) => {
    const window = '{ unit: second, requests_per_unit: 10, algorithm: sliding_window }';
    using fleet = startOutage(2, `[{ key: user, rate_limit: ${window} }]`);
    fleet.redis.failsFor = () => {
      fleet.elapsedMs += 250;
      return true;
    };
    expect(fleet.send(0, 'user=ann@10')).toBe(true);
    fleet.redis.failsFor = () => true;
    if (isReplayed) await fleet.recover();
    fleet.advanceTo(1049);
    expect(fleet.allowed('user=ann@10', 1, [route], 1)).toBe(0);
    expect(fleet.send(route, 'user=ann@10')).toBe(true);
  },
);
