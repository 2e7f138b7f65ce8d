import { expect, test } from 'vitest';
import { pace } from '../../../src/runtime/pacer.ts';
import { createOverloadControl } from '../../../src/service/listeners/grpc-listener.ts';
import { parseTestSettings } from '../../support/settings.ts';

test.each([
  ['auto', 250],
  ['10ms', 20],
  ['5s', 250],
])('with REDIS_TIMEOUT=%s, the queue follows timeouts of up to %i ms', (timeout, expectedMs) => {
  const settings = parseTestSettings({ REDIS_URL: '127.0.0.1:6379', REDIS_TIMEOUT: timeout });
  expect(createOverloadControl(settings, { current: null }).budget.timeoutMsMax).toBe(expectedMs);
});

test('overload control learns of long tasks', async () => {
  const overload = createOverloadControl(parseTestSettings({}), { current: null });
  const startMs = performance.now();
  expect(overload.hasLongTaskSince(startMs)).toBe(false);
  while (performance.now() < startMs + 3000 && !overload.hasLongTaskSince(startMs)) await pace();
  expect(overload.hasLongTaskSince(startMs)).toBe(true);
});
