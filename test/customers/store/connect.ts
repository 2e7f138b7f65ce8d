import { Redis } from 'ioredis';
import { onTestFinished } from 'vitest';
import { openSharedRedis } from '../../../src/service/stores/shared-redis.ts';
import type { RedisSettings } from '../../../src/settings/settings.ts';
import { parseTestSettings } from '../../support/settings.ts';
import { KEYS } from './fixture.ts';

/** Connects to a Redis until the test finishes. `caller` is the client that a replica uses. */
export function connect(port: number) {
  const redis = new Redis(port, '127.0.0.1');
  redis.on('error', () => {});
  const settings = parseTestSettings({ REDIS_URL: `127.0.0.1:${port}` });
  const caller = openSharedRedis(settings.redis as RedisSettings, settings).redis;
  onTestFinished(() => {
    redis.disconnect();
    caller.close();
  });
  return { redis, caller };
}

/** Returns a function that reverts the records to their present state, as a failover to a lagging server would. */
export async function saveRecords(redis: Redis): Promise<() => Promise<unknown>> {
  const keys = [KEYS.records, KEYS.details, KEYS.stream];
  const dumps = await Promise.all(keys.map((key) => redis.dumpBuffer(key)));
  return () => {
    const transaction = redis.multi().del(keys);
    for (const [index, dump] of dumps.entries())
      if (dump) transaction.restore(keys[index] as string, 0, dump);
    return transaction.exec();
  };
}
