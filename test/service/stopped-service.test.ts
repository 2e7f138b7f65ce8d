/** Long tests start hundreds of services in one process, so a stopped service must leave nothing behind. */
// @module-tag slow
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { measureMemoryBytes } from '../protocol/memory.ts';
import { runAdminCli } from '../support/admin-replica.ts';
import { startRedis } from '../support/redis/redis-server.ts';
import { getRunningIntervals } from '../support/runner/intervals.ts';
import { startWeir } from '../support/start-weir.ts';

const OVERRIDE = 'override set example path=ann --limit 5 --for 2h --reason test';

async function startAndStop(redisPort: number): Promise<WeakRef<object>> {
  const { service, telemetry, env } = await startWeir({
    LIMITS_DIRECTORY: join(import.meta.dirname, '../../config/limits'),
    REDIS_URL: `127.0.0.1:${redisPort}`,
    // The decision log has its own timer.
    LOG_LEVEL: 'debug',
  });
  // An override has a timer for its expiry.
  const result = await runAdminCli({ ADMIN_PORT: env.ADMIN_PORT }, OVERRIDE.split(' '));
  const intervals = getRunningIntervals().size;
  await service.stop();
  expect(result[0], result.join('\n')).toBe(0);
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
