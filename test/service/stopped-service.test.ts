/** Long tests start hundreds of services in one process, so a stopped service must leave nothing behind. */
// @module-tag slow
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { measureMemoryBytes } from '../protocol/memory.ts';
import { startRedis } from '../support/redis/redis-server.ts';
import { getRunningIntervals } from '../support/runner/intervals.ts';
import { startWeir } from '../support/start-weir.ts';

async function startAndStop(redisPort: number): Promise<WeakRef<object>> {
  const { service, telemetry } = await startWeir({
    LIMITS_DIRECTORY: join(import.meta.dirname, '../../config'),
    REDIS_URL: `127.0.0.1:${redisPort}`,
    // The decision log has its own timer.
    LOG_LEVEL: 'debug',
  });
  const intervals = getRunningIntervals().size;
  await service.stop();
  expect(intervals).toBeGreaterThan(0);
  // The metrics refer to nearly every component.
  return new WeakRef(telemetry);
}

test('a stopped service leaves no interval, and its memory is freed', async () => {
  await using redis = await startRedis();
  // The first service of a process warms up, and the warm-up keeps some of its objects on purpose.
  await startAndStop(redis.port);
  const telemetry = await startAndStop(redis.port);
  expect([...getRunningIntervals().values()].map(({ stack }) => stack)).toEqual([]);
  const isFreed = async (): Promise<boolean> => {
    await measureMemoryBytes();
    return telemetry.deref() === undefined;
  };
  await expect.poll(isFreed, { interval: 500 }).toBe(true);
});
