/**
 * Checks the counting guarantees in memory, and in a real Redis whose clock is moved across every boundary
 * (fake-clock-redis.ts). Weir's own clock is off by up to 20 hours, because the Redis clock must decide.
 */
import { expect, test } from 'vitest';
import { Unit } from '../../src/core/rules/unit.ts';
import { ALGORITHMS, createMeteredWindow, EPOCH_CALENDAR } from '../../src/core/rules/window.ts';
import { MemoryCounterStore } from '../../src/counters/memory/memory-counter-store.ts';
import { buildGroup, charge, group, sendGroups } from '../contract/charges.ts';
import { countingGuarantees, type GuaranteeFixture } from '../contract/guarantees.ts';
import { arrive, type Counter, createCounter } from '../contract/meter-guarantees.ts';
import { createDice } from '../support/dice.ts';
import { describeWithMovedClock } from '../support/programs.ts';
import { startFakeClockRedis, startFastRedis } from '../support/redis/fake-clock-redis.ts';
import { connectRedis } from '../support/redis/redis-access.ts';
import { deriveSeed } from '../support/seeded.ts';
import { buildStore, openStore } from './redis/fixture.ts';

/** Shorter than any calendar window. */
const CLOCK_SKEW_MS_MAX = 20 * 3_600_000;
/** Longer than any reply takes on a busy machine. */
const TIMEOUT_MS = 60_000;
/** For a clock that runs 100× faster. */
const LONG_TIMEOUTS = { timeoutMs: 100 * TIMEOUT_MS, silenceMaxMs: 100 * TIMEOUT_MS };

async function createRedisFixture(faketime: string): Promise<GuaranteeFixture> {
  const random = createDice(deriveSeed(31));
  let [time, localTime] = [0, 0];
  const redis = await startFakeClockRedis(faketime, time);
  const { store } = buildStore(redis.server.port, {
    timeoutMs: TIMEOUT_MS,
    silenceMaxMs: TIMEOUT_MS,
    now: () => localTime,
  });
  await store.start();
  return {
    store,
    moveTo: async (next) => {
      redis.moveTo(next);
      localTime = next + random(2 * CLOCK_SKEW_MS_MAX) - CLOCK_SKEW_MS_MAX;
      // The first call after a clock jump misses its deadline, and teaches the store the new time.
      if (next - time > TIMEOUT_MS / 2) await sendGroups(store, [group({ key: 'clock', hits: 0 })]);
      time = next;
    },
    close: async () => {
      await store.close();
      await redis[Symbol.asyncDispose]();
    },
  };
}

countingGuarantees('memory', 200_000, async () => {
  let time = 0;
  const store = new MemoryCounterStore({ now: () => time });
  return {
    store,
    moveTo: async (next) => {
      time = next;
      store.sweep();
    },
    close: () => store.close(),
  };
});

describeWithMovedClock('Redis', (faketime) => {
  countingGuarantees('Redis', 20_000, () => createRedisFixture(faketime));
});

describeWithMovedClock('every key', (faketime) => {
  test('has a TTL, and expires without being accessed', async () => {
    const start = Date.parse('2027-12-31T23:00Z');
    await using redis = await startFakeClockRedis(faketime, start);
    const { port } = redis.server;
    await using opened = await openStore({ port, ...LONG_TIMEOUTS, now: () => start });
    const windows = [
      EPOCH_CALENDAR.getWindow(Unit.SECOND),
      EPOCH_CALENDAR.getWindow(Unit.YEAR, 10),
      EPOCH_CALENDAR.getLocalWindow(Unit.YEAR, { timeZone: 'Asia/Kolkata' }),
      ...ALGORITHMS.map((algorithm) =>
        createMeteredWindow(Unit.YEAR, 10, { algorithm, requests: 5, capacity: 5 }),
      ),
    ];
    const charges = windows.map((window, index) => charge({ key: `k${index}`, window, hits: 5 }));
    await sendGroups(opened.store, [buildGroup(charges, { requestId: 'id' })]);
    const client = connectRedis(port);
    // One key per counter, one for the request, and one for this client's calls.
    expect(await client.dbsize()).toBe(windows.length + 2);
    // The longest windows last 10 years, and metered counters are kept 25% longer.
    redis.moveTo(start + 14 * 366 * 86_400_000);
    await expect.poll(() => client.dbsize()).toBe(0);
  });
});

describeWithMovedClock('a clock that runs', (faketime) => {
  test('a sliding window in Redis never exceeds the limit in any interval of its length', async () => {
    const start = Date.parse('2027-12-31T23:00Z');
    await using redis = await startFastRedis(faketime, start, 100);
    await using opened = await openStore({ port: redis.port, ...LONG_TIMEOUTS });
    const random = createDice(deriveSeed(41));
    const counters = Array.from({ length: 12 }, (_, index) =>
      createCounter('sliding_window', index, random),
    );
    // The reset time of this window reveals the Redis clock at each call.
    const year = EPOCH_CALENDAR.getWindow(Unit.YEAR);
    let [allowedCount, sentCount, excess] = [0, 0, 0];
    while (sentCount < 250_000) {
      const arrivals = Array.from({ length: random(1000) }, () => counters[random(12)] as Counter);
      const clock = charge({ key: 'clock', window: year, hits: 0 });
      const outcomes = await arrive(opened.store, arrivals, clock);
      const now = year.findEnd(start) - clock.resetMs;
      const allowed = outcomes.filter(({ isAllowed }) => isAllowed);
      for (const { counter } of allowed) excess = Math.max(excess, counter.checker.record(now, 1));
      allowedCount += allowed.length;
      sentCount += arrivals.length;
    }
    expect(excess).toBe(0);
    // The number depends on how much Redis time passes, which is less on a fast machine.
    expect(allowedCount).toBeGreaterThan(5000);
  });
});
