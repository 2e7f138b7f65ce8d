/**
 * Opens a separate connection to the main Redis. It carries the state that replicas share besides counters: overrides,
 * customer limits and status reports.
 */
import { RedisCommands } from '../counters/redis/redis-commands.ts';
import { resolveRedisOptions } from '../counters/redis/redis-options.ts';
import { resolveRedisForKey } from '../events/event-redis.ts';
import type { RedisSettings, Settings } from '../settings/settings.ts';

const CONNECT_MS_MAX = 2000;

export interface SharedRedis {
  /**
   * The Redis key that holds the overrides. It is also the prefix of all other shared keys, which are on the same
   * server.
   */
  readonly key: string;
  readonly redis: RedisCommands;
}

export function openSharedRedis(
  redis: RedisSettings,
  { counters }: Pick<Settings, 'counters'>,
): SharedRedis {
  const key = `${counters.keyPrefix}weir:overrides`;
  const timeouts = { startMaxMs: CONNECT_MS_MAX, connectTimeoutMs: CONNECT_MS_MAX };
  const options = resolveRedisOptions({ ...resolveRedisForKey(redis, key), ...timeouts });
  return { key, redis: new RedisCommands(options, { followsRedirections: true }) };
}
