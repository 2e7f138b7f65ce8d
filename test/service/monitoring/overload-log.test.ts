import { afterEach, beforeEach, expect, test, vi } from 'vitest';
import { createOverloadLog } from '../../../src/service/monitoring/overload-log.ts';

beforeEach(() => void vi.useFakeTimers());
afterEach(() => void vi.useRealTimers());

test('logs a flapping overload once, with the total of shed calls', () => {
  const lines: unknown[][] = [];
  let shedCount = 5;
  const onChange = createOverloadLog({ warn: (...line) => lines.push(line) });
  for (let time = 0; time < 100; time += 1) {
    onChange(true, shedCount);
    shedCount += 2;
    vi.advanceTimersByTime(50);
    onChange(false, shedCount);
    vi.advanceTimersByTime(50);
  }
  expect(lines).toEqual([['overloaded: this process receives more calls than it can handle']]);
  vi.advanceTimersByTime(10_000);
  expect(lines.slice(1)).toEqual([['overload ended', { turnedAway: 200 }]]);
  onChange(true, shedCount);
  expect(lines).toHaveLength(3);
});
