import { expect, onTestFinished, test, vi } from 'vitest';
import { pace } from '../../../src/runtime/pacer.ts';
import { buildOverloadOptions } from '../../../src/service/listeners/grpc-listener.ts';
import { parseTestSettings } from '../../support/settings.ts';

const build = (env: Record<string, string>) =>
  buildOverloadOptions(parseTestSettings(env), { current: null }, {} as never);

test.each([
  ['auto', expect.toSatisfy((ms: number) => ms >= 250)],
  ['10ms', 20],
])(
  'with REDIS_TIMEOUT=%s, the queue does not outlast the wait for Redis',
  (timeout, expectedMs) => {
    const env = { REDIS_URL: '127.0.0.1:6379', REDIS_TIMEOUT: timeout };
    expect(build(env).timeoutMsMax).toEqual(expectedMs);
  },
);

test('overload control learns of long tasks', async () => {
  const { hasLongTaskSince } = build({});
  const startMs = performance.now();
  // On the real clock, a stall between two slices would start a new task.
  let nowMs = startMs;
  const clock = vi.spyOn(performance, 'now').mockImplementation(() => nowMs);
  onTestFinished(async () => {
    clock.mockRestore();
    // Other tests share the pacer, so its last slice must not end in the future.
    await expect.poll(() => performance.now()).toBeGreaterThan(nowMs);
  });
  expect(hasLongTaskSince(startMs)).toBe(false);
  for (; nowMs < startMs + 100; nowMs += 4) await pace();
  expect(hasLongTaskSince(startMs)).toBe(true);
});
