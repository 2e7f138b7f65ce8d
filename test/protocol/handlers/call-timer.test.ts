import { expect, it } from 'vitest';
import { BatchedCallTimer } from '../../../src/protocol/handlers/call-timer.ts';
import { RecordingObserver } from './recording-observer.ts';

it('measures each call from its arrival to the end of its batch', async () => {
  const observer = new RecordingObserver();
  const timer = new BatchedCallTimer(observer);
  const nowMs = performance.now();
  timer.onFinish(nowMs - 500);
  timer.onFinish(nowMs);
  expect(observer.finished).toEqual([]);
  await Promise.resolve();
  expect(observer.finished).toEqual(['ShouldRateLimit', 'ShouldRateLimit']);
  const [longer, shorter] = observer.durationsMs as [number, number];
  expect(longer - shorter).toBeCloseTo(500, 6);
  expect(shorter).toBeGreaterThanOrEqual(0);
});

it('reports the calls of a later batch without repeating earlier ones', async () => {
  const observer = new RecordingObserver();
  const timer = new BatchedCallTimer(observer);
  for (const count of [1, 2]) {
    timer.onFinish(performance.now());
    await Promise.resolve();
    expect(observer.finished).toHaveLength(count);
  }
});

it('counts a call as late only after its own deadline', async () => {
  const observer = new RecordingObserver();
  const timer = new BatchedCallTimer(observer);
  const nowMs = performance.now();
  for (const deadlineMs of [0, nowMs, nowMs + 3_600_000]) timer.onFinish(nowMs - 500, deadlineMs);
  await Promise.resolve();
  expect(observer.missedDeadlines).toBe(1);
});
