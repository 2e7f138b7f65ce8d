import { totalmem } from 'node:os';
import { getHeapStatistics } from 'node:v8';
import { expect, test } from 'vitest';
import {
  computeMemoryKeysMax,
  computeMemoryLimitBytes,
} from '../../../src/service/monitoring/memory-limit.ts';
import { parseTestSettings } from '../../support/settings.ts';

test('the memory limit is above current usage, and the shares of all processes fit the machine', () => {
  const single = computeMemoryLimitBytes(parseTestSettings({}));
  expect(single).toBeLessThanOrEqual(totalmem());
  expect(single).toBeGreaterThan(process.memoryUsage.rss());
  const redis = { BACKEND_TYPE: 'redis', REDIS_URL: 'localhost:6379' };
  // Three workers and the supervisor.
  const share = computeMemoryLimitBytes(parseTestSettings({ ...redis, WORKERS: '3' }));
  expect(4 * share).toBeLessThanOrEqual(totalmem());
});

test('in-memory counters get a quarter of the heap unless MEMORY_KEYS_MAX is set', () => {
  const byHeap = computeMemoryKeysMax(parseTestSettings({}));
  expect(byHeap).toBeLessThanOrEqual(1_000_000);
  expect(byHeap * 200).toBeLessThanOrEqual(getHeapStatistics().heap_size_limit / 4);
  expect(computeMemoryKeysMax(parseTestSettings({ MEMORY_KEYS_MAX: '16000000' }))).toBe(16_000_000);
});
