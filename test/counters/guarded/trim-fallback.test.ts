/** A large outage leaves the fallback as able to follow Redis as it was before. */
import { expect, test } from 'vitest';
import { Unit } from '../../../src/core/rules/unit.ts';
import { IGNORE_RESULT } from '../../../src/counters/groups.ts';
import { trimAfterOutages } from '../../../src/counters/guarded/trim-fallback.ts';
import { MemoryCounterStore } from '../../../src/counters/memory/memory-counter-store.ts';
import { charge, group, type TestCharge } from '../../contract/charges.ts';

const HOUR_MS = 3_600_000;

function createFallback(adoptedMax = 100) {
  const clock = { now: 0 };
  const memory = new MemoryCounterStore({ now: () => clock.now, adoptedMax });
  const limit = { unit: Unit.HOUR, limit: 60 };
  const add = (prefix: string, counters: number, fields: Partial<TestCharge> = {}): void => {
    for (let index = 0; index < counters; index += 1)
      memory.charge([group({ key: `${prefix}${index}`, ...limit, ...fields })], IGNORE_RESULT);
  };
  const copy = (key: string): void => {
    const reading = { ...charge({ key, ...limit }), resetMs: HOUR_MS };
    memory.adopt(reading, 50, { shouldCreate: true, isLowerBound: false });
  };
  const guard = { isHealthy: true, replay: { entries: 0 } };
  let poll!: () => void;
  trimAfterOutages(memory, guard, (task) => ((poll = task), () => {}));
  return { clock, memory, guard, add, copy, poll };
}

test.each(['', 'long'.repeat(60)])("an outage's counters take no room from readings", (prefix) => {
  const { clock, memory, add, copy } = createFallback();
  for (const hours of [0, 1]) {
    clock.now = hours * HOUR_MS;
    const droppedBefore = memory.droppedReadings;
    add(prefix, 300, { hits: 30 });
    for (let index = 0; index < 110; index += 1) copy(`ann${index}`);
    expect([memory.keyCount, memory.droppedReadings - droppedBefore]).toEqual([400, 10]);
  }
});

test('drops the low counters after each large outage, but not during one', async () => {
  const { memory, guard, add, poll } = createFallback();
  for (const round of [1, 2]) {
    add(`low${round}`, 10_000, { hits: 2 });
    add(`high${round}`, 3, { hits: 3 });
    add(`leased${round}`, 1, { isLeased: true });
    const all = memory.keyCount;
    // Counters are still being created.
    poll();
    guard.isHealthy = false;
    poll();
    Object.assign(guard, { isHealthy: true, replay: { entries: 1 } });
    poll();
    await new Promise(setImmediate);
    expect(memory.keyCount).toBe(all);
    guard.replay.entries = 0;
    poll();
    await expect.poll(() => memory.keyCount, { interval: 5 }).toBe(4 * round);
  }
  add('few', 9999);
  poll();
  poll();
  expect(memory.keyCount).toBe(10_007);
});

test('a window can end between two steps of a removal', () => {
  const { clock, memory, add } = createFallback();
  add('a', 5000);
  const steps = memory.remove(() => true);
  steps.next();
  expect(memory.keyCount).toBeLessThan(5000);
  clock.now = HOUR_MS;
  add('b', 7);
  for (const _ of steps) expect(memory.keyCount).toBeGreaterThanOrEqual(0);
  clock.now = 2 * HOUR_MS;
  memory.sweep();
  expect(memory.keyCount).toBe(0);
});
