import { RedisConnection } from '../connection/redis-connection.ts';
import { type RedisStoreOptions, resolveRedisOptions } from '../redis-options.ts';
import { Endpoint, type ProxyKind } from './endpoint.ts';

/**
 * Returns a connection that only detects a proxy, for a process without a counter store. Once its `start` has resolved,
 * `onProxy` has been called if the address is a proxy. Returns null for Sentinel and Redis Cluster.
 */
export function createProxyDetector(
  options: RedisStoreOptions,
  onProxy: (kind: ProxyKind) => void,
): RedisConnection | null {
  const { address, keyPrefix = '' } = options;
  if ('sentinels' in address || 'slot' in address) return null;
  const endpoint = new Endpoint({ keyPrefix, keyFormat: 'exact', isProxy: false, onProxy });
  return new RedisConnection(resolveRedisOptions({ ...options, endpoint }), () => {});
}
