/**
 * Builds the lister behind `weir usage`, which reports how much of a limit each customer has used. The admin server
 * imports this module when it first receives such a request.
 */
import { OperationError } from '../core/operation-error.ts';
import type { MemoryCounterStore } from '../counters/memory/memory-counter-store.ts';
import type { CounterSource } from '../customers/usage/counter-source.ts';
import { UsageJournal } from '../customers/usage/journal.ts';
import { LockoutScanner } from '../customers/usage/lockout-scanner.ts';
import { MemorySource } from '../customers/usage/memory-source.ts';
import { RedisSource } from '../customers/usage/redis-source.ts';
import { UsageLister } from '../customers/usage/usage-lister.ts';
import { wallNow } from '../runtime/clocks.ts';
import type { Settings } from '../settings/settings.ts';
import { getSharedKeyPrefix } from './limiter-options.ts';
import type { ReplicaContext } from './replica-sync.ts';
import { findUsageObstacle } from './usage-recording.ts';

/** Throws an OperationError if the settings make a listing impossible. */
export function createUsageLister(settings: Settings, context: ReplicaContext): UsageLister {
  const { rules, overrides } = context;
  const obstacle = findUsageObstacle(settings);
  if (obstacle !== null) throw new OperationError('unsupported', `cannot list usage: ${obstacle}`);
  const { redis, redisPerSecond } = settings;
  const { keyPrefix } = settings.counters;
  return new UsageLister({
    rules,
    overrides: overrides.active,
    keyPrefix,
    main: createKeySource(settings, context),
    openJournal: redis === null ? undefined : () => new UsageJournal(redis, keyPrefix),
    perSecond: redisPerSecond && new RedisSource(redisPerSecond, keyPrefix),
  });
}

/** Throws an OperationError if the settings make a scan impossible. */
export function createLockoutScanner(settings: Settings, context: ReplicaContext): LockoutScanner {
  const obstacle = findUsageObstacle(settings);
  if (obstacle !== null) {
    throw new OperationError(
      'unsupported',
      `cannot find all lockouts: ${obstacle}. Name one descriptor, or lower block_for to end all lockouts of a limit`,
    );
  }
  const source = createKeySource(settings, context);
  return new LockoutScanner(source, settings.counters.keyPrefix, getSharedKeyPrefix(settings));
}

export function createKeySource(
  { redis, counters }: Settings,
  { memory }: ReplicaContext,
): CounterSource {
  // Without Redis there are no worker processes, so the counters are in the memory of this process.
  return redis === null
    ? new MemorySource(memory as MemoryCounterStore, wallNow)
    : new RedisSource(redis, counters.keyPrefix);
}
