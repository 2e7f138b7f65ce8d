/**
 * The connection to the main Redis for the state that replicas share besides counters: overrides, customer limits and
 * status reports. All callers in a process use the same connection.
 */
import { type SharedCommands, shareCommands } from '../../counters/redis/shared-commands.ts';
import type { RedisSettings, Settings } from '../../settings/settings.ts';
import { resolveRedisForKey } from '../../telemetry/events/event-redis.ts';

export interface SharedRedis {
  /**
   * The Redis key that holds the overrides. It is also the prefix of all other shared keys, which are on the same
   * server.
   */
  readonly key: string;
  readonly redis: SharedCommands;
}

export function openSharedRedis(
  redis: RedisSettings,
  { counters }: Pick<Settings, 'counters'>,
): SharedRedis {
  const key = `${counters.keyPrefix}weir:overrides`;
  return { key, redis: shareCommands(redis, resolveRedisForKey(redis, key)) };
}
