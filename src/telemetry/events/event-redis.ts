/** Builds the options for connections that keep other data, such as events, in the Redis that holds the counters. */
import { computeSlot } from '../../counters/redis/cluster/slots.ts';
import type {
  RedisAccess,
  RedisAddress,
  RedisStoreOptions,
} from '../../counters/redis/redis-options.ts';
import { toRedisAccess, toRedisAddress } from '../../settings/redis-address.ts';
import type { EventSettings, RedisSettings, Settings } from '../../settings/settings.ts';
import { buildEventKeys, type EventKeys } from './stream-entry.ts';

export interface EventStreamTarget {
  readonly redis: RedisAccess & Pick<RedisStoreOptions, 'address' | 'db' | 'keyFormat'>;
  readonly keys: EventKeys;
  /** Replaces `keys` if the address turns out to be a proxy that enforces hash slots. */
  readonly taggedKeys: EventKeys;
}

export function resolveEventTarget(
  redis: RedisSettings,
  { stream }: EventSettings,
  { clusterId }: Settings['quota'],
): EventStreamTarget {
  const keys = buildEventKeys(stream, clusterId, redis.target.kind === 'cluster' || redis.isProxy);
  const hasOneSlot = computeSlot(keys.streams.audit) === computeSlot(keys.fence);
  const taggedKeys = hasOneSlot ? keys : buildEventKeys(stream, clusterId, true);
  return { keys, taggedKeys, redis: resolveRedisForKey(redis, keys.streams.audit) };
}

/** Returns the options for connecting to the server that holds `key`. */
export function resolveRedisForKey(redis: RedisSettings, key: string): EventStreamTarget['redis'] {
  const { target, database } = redis;
  const address: RedisAddress =
    target.kind === 'cluster'
      ? { seeds: target.nodes, slot: computeSlot(key) }
      : toRedisAddress(target);
  return {
    ...toRedisAccess(redis),
    address,
    db: database,
    // Required by the type, but unused because this connection handles no counters.
    keyFormat: 'exact',
  };
}
