import { expect } from 'vitest';
import { connectRedis } from './redis-access.ts';

/**
 * Waits until each of `processes` has read the complete list of replicas. The gauges cannot show this: they report the
 * maximum over the workers, and round a replica's fraction up.
 */
export async function awaitDiscovery(redisPort: number, processes: number): Promise<void> {
  const redis = connectRedis(redisPort);
  const [key = ''] = await redis.keys('weir:serving*');
  const readEntries = async () => (await redis.get(key))?.split(' ') ?? [];
  await expect.poll(readEntries).toHaveLength(processes);
  // An entry ends with the time of its heartbeat. A second heartbeat proves that the first one's reply was handled.
  for (const _ of [1, 2]) {
    const earlier = new Set(await readEntries());
    const readRenewed = async () => (await readEntries()).filter((entry) => !earlier.has(entry));
    await expect.poll(readRenewed).toHaveLength(processes);
  }
  redis.disconnect();
}
