import { expect, test, vi } from 'vitest';
import { Unit } from '../../../src/core/rules/unit.ts';
import type { ChargeGroup, StoreFailure } from '../../../src/limiter/counter-store.ts';
import { group, readings, sendGroups } from '../../contract/charges.ts';
import { createGuard } from './create-guard.ts';
import { FailingStore } from './failing-store.ts';

const UNAVAILABLE: StoreFailure = { code: 'unavailable', text: 'gone' };
const now = () => 360_000_000;

function startGuard() {
  const inner = new FailingStore(now);
  return { inner, guard: createGuard(inner, now) };
}

function request(hits: number): ChargeGroup {
  return group({ key: 'k', unit: Unit.HOUR, failureMode: 'local', hits });
}

/** Returns the inner store's count, and the number of counters that await replay. */
async function readState({ inner, guard }: ReturnType<typeof startGuard>): Promise<unknown> {
  for (let turns = 0; turns < 5; turns += 1) {
    await new Promise((resolve) => setImmediate(resolve));
  }
  const peek = group({ key: 'k', unit: Unit.HOUR, hits: 0 });
  const [reading] = readings(await sendGroups(inner.memory, [peek]));
  return [reading?.[0], guard.replay.entries];
}

test('replays hits even without traffic', async () => {
  vi.useFakeTimers({ toFake: ['setInterval', 'clearInterval', 'setTimeout', 'clearTimeout'] });
  const started = vi.spyOn(globalThis, 'setInterval');
  const ended = vi.spyOn(globalThis, 'clearInterval');
  const running = (): number => started.mock.calls.length - ended.mock.calls.length;
  try {
    const fixture = startGuard();
    fixture.inner.failure = UNAVAILABLE;
    await sendGroups(fixture.guard, [request(3)]);
    vi.advanceTimersByTime(500);
    expect(await readState(fixture)).toEqual(['0>0', 1]);
    expect(running()).toBe(1);
    fixture.inner.failure = null;
    vi.advanceTimersByTime(500);
    expect(await readState(fixture)).toEqual(['3>3', 0]);
    expect(running()).toBe(0);
    fixture.inner.failure = UNAVAILABLE;
    await sendGroups(fixture.guard, [request(3)]);
    await fixture.guard.close();
    expect(running()).toBe(0);
  } finally {
    vi.restoreAllMocks();
    vi.useRealTimers();
  }
});

test('replays a retried request only once', async () => {
  const fixture = startGuard();
  fixture.inner.failure = UNAVAILABLE;
  for (let times = 0; times < 3; times += 1) {
    const retry = { ...request(3), requestId: 'r1' };
    expect(readings(await sendGroups(fixture.guard, [retry]))).toEqual([['0>3']]);
  }
  fixture.inner.failure = null;
  fixture.guard.replay.schedule();
  expect(await readState(fixture)).toEqual(['3>3', 0]);
  expect(fixture.guard.replay.replayedHits).toBe(3);
});
