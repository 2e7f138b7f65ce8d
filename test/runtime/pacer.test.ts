import { afterEach, beforeEach, describe, expect, it, vi } from 'vitest';
import type * as Pacer from '../../src/runtime/pacer.ts';

let pacer: typeof Pacer;

beforeEach(async () => {
  vi.resetModules();
  pacer = await import('../../src/runtime/pacer.ts');
  vi.useFakeTimers({ toFake: ['performance', 'setTimeout'] });
});

afterEach(() => void vi.useRealTimers());

async function runTurns(): Promise<void> {
  for (let turn = 0; turn < 5; turn++) await pacer.yieldToEventLoop();
}

describe.each(['pace', 'nextTurn'] as const)('a task that awaits %s', (name) => {
  it('continues without a rest if no request has arrived', async () => {
    await pacer[name]();
    vi.advanceTimersByTime(2);
    await pacer[name]();
    expect(performance.now()).toBe(2);
  });

  it('finishes its slice, and then rests with the other tasks while requests arrive', async () => {
    await pacer[name]();
    pacer.recordRequests();
    vi.advanceTimersByTime(1);
    await pacer[name]();
    vi.advanceTimersByTime(1);
    let resumed = 0;
    for (const task of [pacer[name](), pacer.pace()]) void task.then(() => resumed++);
    await runTurns();
    expect(resumed).toBe(0);
    vi.advanceTimersByTime(2);
    await runTurns();
    expect(resumed).toBe(2);
    // The requests have stopped, so the next slice follows immediately.
    vi.advanceTimersByTime(2);
    await pacer[name]();
    expect(performance.now()).toBe(6);
  });
});

it.each([
  ['an import', true, 50, 4],
  ['a scrape', false, 3, 4],
  ['a console that polls', false, 50, 250],
])('%s is a long task: %s', async (_, isLong, slices, intervalMs) => {
  for (let slice = 0; slice < slices; slice++) {
    await pacer.pace();
    vi.advanceTimersByTime(intervalMs);
  }
  expect(pacer.hasLongTaskSince(0)).toBe(isLong);
  expect(pacer.hasLongTaskSince(performance.now())).toBe(false);
});
