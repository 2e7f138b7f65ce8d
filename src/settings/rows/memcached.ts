/** The Memcached settings of envoyproxy/ratelimit, which Weir accepts and ignores. */
import { bool, defineRows, duration, int, path, text } from '../row.ts';

const MEMCACHED = {
  group: 'Memcached',
  origin: 'reference',
  noEffectReason: 'Memcached is not supported, so this setting has no effect',
} as const;

export const MEMCACHED_ROWS = defineRows(MEMCACHED, [
  text('MEMCACHE_HOST_PORT', ''),
  int('MEMCACHE_MAX_IDLE_CONNS', '2', [0, 2_147_483_647], { unit: 'connections' }),
  text('MEMCACHE_SRV', ''),
  duration('MEMCACHE_SRV_REFRESH', '0', [0, 31_536_000_000]),
  bool('MEMCACHE_TLS', 'false'),
  path('MEMCACHE_TLS_CLIENT_CERT', ''),
  path('MEMCACHE_TLS_CLIENT_KEY', ''),
  path('MEMCACHE_TLS_CACERT', ''),
  bool('MEMCACHE_TLS_SKIP_HOSTNAME_VERIFICATION', 'false'),
]);
