/** Plays one client through an outage and two further windows, beside the same traffic without the outage. */
import { describe, expect, test } from 'vitest';
import { testRounds } from '../../support/runner/rounds.ts';
import { fc } from '../../support/seeded.ts';
import { SimulatedFleet } from './simulated-fleet.ts';

const WINDOW_MS = { second: 1000, minute: 60_000 } as const;

/** A time in windows. */
const windows = (min: number, max: number) =>
  fc.noBias(fc.integer({ min: min * 1000, max: max * 1000 })).map((count) => count / 1000);

const STORY = fc.record({
  unit: fc.constantFrom('second', 'minute'),
  limit: fc.constantFrom(10, 100),
  replicas: fc.constantFrom(1, 2, 3, 5),
  /** The replica of each call, in a cycle. */
  routes: fc.oneof(
    fc.constant(Array.from({ length: 30 }, (_, index) => index)),
    fc.array(fc.nat(4), { minLength: 1, maxLength: 7 }),
  ),
  outageAt: windows(0.25, 3),
  outageLength: windows(0.25, 2),
});
type Story = typeof STORY extends fc.Arbitrary<infer T> ? T : never;

interface Client {
  readonly percent: number;
  /** How many requests follow each other 1 ms apart. */
  readonly burst: number;
  /** Each request is a check without hits, and then a reported cost of 1. */
  readonly reports?: boolean;
}

/** Returns the times of the allowed requests. */
async function play(algorithm: string, story: Story, client: Client, hasOutage: boolean) {
  const { unit, limit, replicas, routes } = story;
  const windowMs = WINDOW_MS[unit];
  const [outageAt, outageMs] = [story.outageAt * windowMs, story.outageLength * windowMs];
  const { percent, burst, reports } = client;
  const rate = `{ unit: ${unit}, requests_per_unit: ${limit}, algorithm: ${algorithm} }`;
  using fleet = new SimulatedFleet(
    replicas,
    `[{ key: user, ${reports ? 'charge: all,' : ''} rate_limit: ${rate} }]`,
  );
  const gapMs = (windowMs * 100) / (limit * percent);
  const allowed: number[] = [];
  let calls = 0;
  const send = (request: string) => fleet.send(routes[calls++ % routes.length]!, request);
  for (let index = 0; ; index += 1) {
    const at = Math.round((index - (index % burst)) * gapMs + (index % burst));
    if (at > outageAt + outageMs + 2 * windowMs) return allowed;
    fleet.advanceTo(at);
    const isDown = hasOutage && at >= outageAt && at < outageAt + outageMs;
    if (isDown) fleet.fail();
    else if (!fleet.redis.isHealthy) await fleet.recover();
    if (!send(reports ? 'user=ann@0' : 'user=ann')) continue;
    allowed.push(at);
    if (reports) send('user=ann,weir_cost=reported@1');
  }
}

const INNOCENTS: readonly Client[] = [
  { percent: 95, burst: 1 },
  { percent: 60, burst: 3 },
  { percent: 85, burst: 1, reports: true },
];

describe.each(['fixed_window', 'sliding_window', 'token_bucket'])('with a %s', (algorithm) => {
  const rounds = { short: 4, long: 60 };

  testRounds('a client below its limit loses no request', rounds, (numRuns) =>
    fc.assert(
      fc.property(STORY, fc.constantFrom(...INNOCENTS), async (story, client) => {
        const allowed = await play(algorithm, story, client, true);
        const control = await play(algorithm, story, client, false);
        expect(control.filter((at) => !allowed.includes(at))).toEqual([]);
      }),
      { numRuns },
    ),
  );

  testRounds('a steady abuser gets at most 115% of its usual requests', rounds, (numRuns) =>
    fc.assert(
      fc.property(STORY, async (story) => {
        const count = async (hasOutage: boolean) => {
          const allowed = await play(algorithm, story, { percent: 200, burst: 1 }, hasOutage);
          return allowed.filter((at) => at >= story.outageAt * WINDOW_MS[story.unit]).length;
        };
        // With a limit of 10, each replica's last reading can lack a tenth of it for every other replica.
        const staleHits = story.replicas - 1;
        expect(await count(true)).toBeLessThanOrEqual(1.15 * (await count(false)) + staleHits);
      }),
      { numRuns },
    ),
  );
});

test('an abuser that moves to replicas without its count gets one more burst, and no more', () => {
  const rate = '{ unit: second, requests_per_unit: 10, algorithm: token_bucket }';
  const countAllowed = (routes: number[]): number => {
    using fleet = new SimulatedFleet(4, `[{ key: user, rate_limit: ${rate} }]`);
    let allowed = 0;
    for (let index = 0; index < 100; index += 1) {
      fleet.advanceTo(50 * index);
      if (index === 40) fleet.fail();
      const route = index < 40 ? index % 2 : routes[index % routes.length]!;
      if (fleet.send(route, 'user=ann') && index >= 40) allowed += 1;
    }
    return allowed;
  };
  expect([countAllowed([0, 1]), countAllowed([2, 3])]).toEqual([30, 39]);
});
