/** Recoveries in which one replica has a client's hits, and another has its refunds or replays later. */
import { setImmediate } from 'node:timers/promises';
import { afterEach, beforeEach, describe, expect, test, vi } from 'vitest';
import { UNAVAILABLE } from '../guarded/failing-store.ts';
import { SimulatedFleet } from './simulated-fleet.ts';

const [A, B] = [0, 1];

beforeEach(() => {
  vi.useFakeTimers({ toFake: ['setInterval', 'clearInterval', 'setTimeout', 'clearTimeout'] });
});
afterEach(() => {
  vi.useRealTimers();
});

function startFleet(algorithm: string, size = 2): SimulatedFleet {
  const rate = `{ unit: second, unit_multiplier: 16, requests_per_unit: 50000, algorithm: ${algorithm} }`;
  return new SimulatedFleet(size, `[{ key: user, rate_limit: ${rate} }]`);
}

/** Five prompts each reserve 4,000 and use 800. A refund overtakes the message with its reservation. */
function sendPrompts(fleet: SimulatedFleet, reserveOn: number, refundOn: number, gapMs = 20): void {
  for (let prompt = 0; prompt < 5; prompt += 1) {
    expect(fleet.send(reserveOn, 'user=ann@4000')).toBe(true);
    fleet.send(refundOn, 'user=ann@-3200');
    fleet.advance(gapMs);
  }
}

/** The counters' clock stands still meanwhile. */
async function runTimers(ms: number): Promise<void> {
  for (let elapsedMs = 0; elapsedMs < ms; elapsedMs += 100) {
    vi.advanceTimersByTime(100);
    await setImmediate();
  }
}

/** The replicas replay in this order. Their retries then run to the end. */
async function recover(fleet: SimulatedFleet, order: readonly number[]): Promise<void> {
  fleet.redis.setFailure(null);
  for (const index of order) {
    fleet.replicas[index]!.guard.replay.schedule();
    await setImmediate();
  }
  await runTimers(4000);
}

describe.each([
  ['A', [A, B]],
  ['B', [B, A]],
])('if %s replays first', (_first, order) => {
  test.each([
    ['after', 17_000],
    ['before', 12_000],
  ])(
    "a sliding window keeps a sibling's refunds when Redis returns %s older hits expire",
    async (_, recoveryMs) => {
      using fleet = startFleet('sliding_window');
      fleet.fail();
      fleet.send(B, 'user=ann@16000');
      fleet.advanceTo(10_000);
      sendPrompts(fleet, A, B);
      fleet.advanceTo(recoveryMs);
      await recover(fleet, order);
      fleet.advanceTo(17_000);
      expect([fleet.send(A, 'user=ann@46001'), fleet.send(A, 'user=ann@46000')]).toEqual([
        false,
        true,
      ]);
    },
  );

  test('a refund does not use up the hits from before a short outage', async () => {
    using fleet = startFleet('sliding_window');
    fleet.send(B, 'user=ann@20000');
    fleet.advanceTo(10_000);
    fleet.fail();
    sendPrompts(fleet, A, B);
    await recover(fleet, order);
    expect(fleet.send(A, 'user=ann@26001')).toBe(false);
    fleet.advanceTo(17_000);
    expect([fleet.send(A, 'user=ann@46001'), fleet.send(A, 'user=ann@46000')]).toEqual([
      false,
      true,
    ]);
  });

  test('a token bucket is not filled by reservations that a sibling has refunded', async () => {
    using fleet = startFleet('token_bucket');
    fleet.fail();
    for (let round = 0; round < 20; round += 1) sendPrompts(fleet, A, B, 300);
    await recover(fleet, order);
    expect(fleet.send(A, 'user=ann@46000')).toBe(true);
  });

  test("a token bucket does not spend a sibling's refund on hits that drain first", async () => {
    using fleet = startFleet('token_bucket');
    fleet.fail();
    fleet.send(B, 'user=ann@16000');
    fleet.advance(20);
    fleet.send(A, 'user=ann@20000');
    fleet.advance(20);
    fleet.send(B, 'user=ann@-16000');
    // 3,125 hits drain per second, so 5,000 of the 20,000 are left.
    fleet.advanceTo(4800);
    await recover(fleet, order);
    expect([fleet.send(A, 'user=ann@45100'), fleet.send(A, 'user=ann@44900')]).toEqual([
      false,
      true,
    ]);
  });
});

test.each(['sliding_window', 'token_bucket'])(
  'a %s whose refunds reach the replica of their hits needs one ledger entry',
  async (algorithm) => {
    using fleet = startFleet(algorithm);
    fleet.fail();
    sendPrompts(fleet, A, A, 0);
    expect(fleet.replicas[A]!.guard.replay.entries).toBe(1);
    await fleet.recover();
    expect([fleet.send(A, 'user=ann@46100'), fleet.send(A, 'user=ann@45900')]).toEqual([
      false,
      true,
    ]);
  },
);

test('a refund waits for as long as a full Redis refuses the hits of its counter', async () => {
  using fleet = startFleet('sliding_window');
  fleet.fail();
  fleet.send(A, 'user=ann@4000');
  fleet.advance(1000);
  fleet.send(A, 'user=ann@-3200');
  fleet.redis.failsFor = ({ charges }) => !charges[0]!.isRefund;
  await runTimers(10_000);
  await recover(fleet, [A]);
  expect(fleet.send(A, 'user=ann@49200')).toBe(true);
});

test.each([100, 5000])(
  "a sibling's replayed hits don't count as new in the next outage, if they are read after %i ms",
  async (delayMs) => {
    using fleet = startFleet('sliding_window');
    fleet.fail();
    // A steady client at 75% of its limit.
    fleet.allowed('user=ann@1875', 20, [B], 800);
    fleet.redis.setFailure(null);
    // A's reading lacks B's hits.
    fleet.send(A, 'user=ann@1');
    await fleet.recover();
    fleet.allowed('user=ann@1875', Math.floor(delayMs / 800), [B], 800);
    fleet.advance(delayMs % 800);
    fleet.send(A, 'user=ann@1');
    fleet.fail();
    expect(fleet.allowed('user=ann@1875', 20, [A], 800)).toBe(20);
  },
);

describe("a replica whose copy of a sliding window began with a sibling's hits", () => {
  /** A steady client at 90% of its limit. */
  const sendSteadily = (fleet: SimulatedFleet, requests: number, route: number): number =>
    fleet.allowed('user=ann@1125', requests, [route], 400);

  test.each([2, 20])(
    'dates the rest of its first reading as older than %i of those',
    async (hits) => {
      using fleet = startFleet('sliding_window');
      sendSteadily(fleet, 60, B);
      // Only B notices the fault, as when Redis is full and A gets no request.
      fleet.redis.failure = UNAVAILABLE;
      sendSteadily(fleet, hits, B);
      fleet.redis.failure = null;
      fleet.replicas[B]!.guard.replay.schedule();
      await setImmediate();
      sendSteadily(fleet, 1, A);
      fleet.fail();
      expect(sendSteadily(fleet, 40, A)).toBe(40);
    },
  );

  test('does not take their replay for new hits after several readings that lack them', async () => {
    using fleet = startFleet('sliding_window');
    fleet.redis.failure = UNAVAILABLE;
    sendSteadily(fleet, 60, B);
    fleet.redis.failure = null;
    sendSteadily(fleet, 3, A);
    fleet.replicas[B]!.guard.replay.schedule();
    await setImmediate();
    sendSteadily(fleet, 1, A);
    fleet.fail();
    expect(sendSteadily(fleet, 40, A)).toBe(40);
  });
});
