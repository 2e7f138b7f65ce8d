/**
 * Builds the lister behind `weir usage`, which reports how much of a limit each customer has used. The admin server
 * imports this module when it first receives such a request.
 */
import { OperationError } from '../core/operation-error.ts';
import type { MemoryCounterStore } from '../counters/memory/memory-counter-store.ts';
import { wallNow } from '../runtime/clocks.ts';
import type { Settings } from '../settings/settings.ts';
import { MemorySource } from '../usage/memory-source.ts';
import { RedisSource } from '../usage/redis-source.ts';
import { UsageLister } from '../usage/usage-lister.ts';
import type { ReplicaContext } from './replica-sync.ts';
import { findUsageObstacle } from './usage-recording.ts';

/** Throws an OperationError if the settings make a listing impossible. */
export function createUsageLister(
  settings: Settings,
  { rules, overrides, memory }: ReplicaContext,
): UsageLister {
  const obstacle = findUsageObstacle(settings);
  if (obstacle !== null) throw new OperationError('unsupported', `cannot list usage: ${obstacle}`);
  const { redis, redisPerSecond } = settings;
  const { keyPrefix } = settings.counters;
  return new UsageLister({
    rules,
    overrides: overrides.active,
    keyPrefix,
    // Without Redis there are no worker processes, so the counters are in the memory of this process.
    main:
      redis === null
        ? new MemorySource(memory as MemoryCounterStore, wallNow)
        : new RedisSource(redis, keyPrefix),
    perSecond: redisPerSecond && new RedisSource(redisPerSecond, keyPrefix),
  });
}
