/** A replay can reach Redis in the next slice of a sliding window. Its hits must still expire on time. */
import { Redis } from 'ioredis';
import { expect, onTestFinished, test } from 'vitest';
import { Unit } from '../../../src/core/rules/unit.ts';
import { SLICES } from '../../../src/counters/memory/sliding-window.ts';
import { createMeter, settleCharge } from '../../contract/charges.ts';
import { startRedis } from '../../support/redis/redis-server.ts';
import { createTimedStore } from '../redis/timed-script.ts';
import { createGuard } from './create-guard.ts';
import { FailingStore, UNAVAILABLE } from './failing-store.ts';

const SLICE_MS = 60_000 / SLICES;
const START = 600_000_000 * SLICE_MS;
const window = createMeter('sliding_window', 100, Unit.MINUTE);
const COUNTER = { key: 'k', window, limit: 100, failureMode: 'local' } as const;

test.for([
  { when: 'in the same slice', aheadMs: 0, first: [84, 80, 76], last: [4, 0] },
  { when: 'in the next slice', aheadMs: 1, first: [80, 76, 72], last: [0, 0] },
  { when: 'whose clock is far ahead', aheadMs: 10 * SLICE_MS, first: [80, 76, 72], last: [0, 0] },
  { when: 'whose clock is far behind', aheadMs: -10 * SLICE_MS, first: [84, 80, 76], last: [4, 0] },
])('hits keep their age in a Redis $when', async ({ aheadMs, first, last }) => {
  await using server = await startRedis();
  const redis = new Redis(server.port);
  onTestFinished(() => redis.disconnect());
  let now = START;
  const inner = new FailingStore(() => now);
  const guard = createGuard(inner, () => now);
  inner.failure = UNAVAILABLE;
  for (let slice = 0; slice <= SLICES; slice += 1) {
    now = START + (slice + 1) * SLICE_MS - 1;
    await settleCharge(guard, { ...COUNTER, hits: 4 });
  }

  inner.charge = createTimedStore(redis, () => now + aheadMs).charge;
  guard.replay.schedule();
  await expect.poll(() => guard.replay.replayedHits).toBe(84);

  const counts: number[] = [];
  for (let slice = 0; slice <= SLICES + 1; slice += 1, now += SLICE_MS)
    counts.push((await settleCharge(guard, { ...COUNTER, hits: 0 })).before);
  expect([counts.slice(0, 3), counts.slice(-2)]).toEqual([first, last]);
});
