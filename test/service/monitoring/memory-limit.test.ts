import { totalmem } from 'node:os';
import { getHeapStatistics } from 'node:v8';
import { expect, onTestFinished, test, vi } from 'vitest';
import {
  computeCounterCapacity,
  computeMemoryLimitBytes,
  computeReadingsCapacity,
  listMemoryWarnings,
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
  const bytesMax = getHeapStatistics().heap_size_limit / 4;
  expect(computeCounterCapacity(parseTestSettings({}))).toEqual({ bytesMax });
  const settings = parseTestSettings({ MEMORY_KEYS_MAX: '16000000' });
  expect(computeCounterCapacity(settings)).toEqual({ keysMax: 16_000_000 });
});

const MIB = 2 ** 20;
const REDIS = { REDIS_URL: 'localhost:6379' };

test.each([
  [256, REDIS, 'unchanged', null],
  [256, { ...REDIS, WORKERS: '2' }, 'unchanged', null],
  [192, REDIS, { bytesMax: 40 * MIB }, null],
  [
    192,
    { ...REDIS, WORKERS: '2' },
    { bytesMax: 8 * MIB },
    /192 MiB is too low.*256 MiB per worker$/,
  ],
  [128, REDIS, { bytesMax: 8 * MIB }, null],
  [128, { ...REDIS, MEMORY_KEYS_MAX: '500000' }, { keysMax: 500_000 }, null],
  [128, {}, 'unchanged', null],
  [64, REDIS, { bytesMax: 8 * MIB }, /64 MiB is too low.*256 MiB$/],
])('in a container of %i MiB with %j, the capacity is %j', (mib, env, capacity, warning) => {
  const settings = parseTestSettings(env);
  const limit = vi.spyOn(process, 'constrainedMemory').mockReturnValue(0);
  onTestFinished(() => limit.mockRestore());
  const withoutLimit = computeCounterCapacity(settings);
  limit.mockReturnValue(mib * MIB);
  expect(computeCounterCapacity(settings)).toEqual(
    capacity === 'unchanged' ? withoutLimit : capacity,
  );
  expect(listMemoryWarnings(settings)).toEqual(warning ? [expect.stringMatching(warning)] : []);
});

test.each([
  [512, {}, 0.2],
  [256, {}, 0],
  [512, { WORKERS: '2' }, 0],
  [1536, { WORKERS: '2' }, 0.2],
  [512, { MEMORY_KEYS_MAX: '500000' }, 0.2],
  [512, { MEMORY_KEYS_MAX: '100000' }, 0],
])('in %i MiB with %j, long keys from Redis can grow to %d of the heap', (mib, env, fraction) => {
  const limit = vi.spyOn(process, 'constrainedMemory').mockReturnValue(mib * MIB);
  onTestFinished(() => limit.mockRestore());
  const settings = parseTestSettings({ ...REDIS, ...env });
  const { adoptedMax, adoptedBytesMax = 0 } = computeReadingsCapacity(settings);
  expect(adoptedMax).toBe(100_000);
  expect(adoptedBytesMax / getHeapStatistics().heap_size_limit).toBeCloseTo(fraction);
});
