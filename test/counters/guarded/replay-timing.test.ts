import { expect, onTestFinished, test, vi } from 'vitest';
import { Unit } from '../../../src/core/rules/unit.ts';
import type { ChargeGroup } from '../../../src/limiter/counter-store.ts';
import { group, readings, sendCharge, sendGroups } from '../../contract/charges.ts';
import { createGuard } from './create-guard.ts';
import { FailingStore, UNAVAILABLE } from './failing-store.ts';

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
  const reading = await sendCharge(inner.memory, { key: 'k', unit: Unit.HOUR, hits: 0 });
  return [reading, guard.replay.entries];
}

test('replays hits even without traffic', async () => {
  vi.useFakeTimers({ toFake: ['setInterval', 'clearInterval', 'setTimeout', 'clearTimeout'] });
  const started = vi.spyOn(globalThis, 'setInterval');
  const ended = vi.spyOn(globalThis, 'clearInterval');
  onTestFinished(() => void vi.restoreAllMocks().useRealTimers());
  const running = (): number => started.mock.calls.length - ended.mock.calls.length;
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
