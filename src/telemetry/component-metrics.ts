/**
 * The Redis, cache and file loading metrics of envoyproxy/ratelimit. Most have no labels, and their Prometheus name is
 * the statsd name with dots replaced by underscores.
 */
import { counter, gauge, histogram } from './metric-row.ts';

export const COMPONENT_METRICS = [
  histogram('ratelimit_redis_cmd_time_seconds', ['pool'], {
    help: 'Latency of a Redis script call.',
  }),
  gauge('ratelimit_service_call_should_rate_limit_inflight', [], {
    help: 'ShouldRateLimit calls in flight.',
  }),
  gauge('ratelimit_<pool>_cx_active', [], {
    help: 'Connections to Redis that are ready. `<pool>` is `redis_pool`, or `redis_per_second_pool` for the second Redis.',
  }),
  counter('ratelimit_<pool>_cx_total', [], { help: 'Connections to Redis that became ready.' }),
  counter('ratelimit_<pool>_cx_local_close', [], {
    help: 'Ready connections that were closed, by either side.',
  }),
  counter('ratelimit_<pool>_cx_local_close_error', [], {
    help: 'Ready connections that were closed because of an error.',
  }),
  counter('ratelimit_<pool>_cx_connect_error', [], {
    help: 'Attempts to connect to Redis that failed.',
  }),
  histogram('ratelimit_<pool>_cx_connect_time', [], {
    help: 'Milliseconds until a new connection was ready, including DNS, TLS and the login.',
  }),
  gauge('ratelimit_<pool>_cmd_inflight', [], {
    help: 'Script calls in flight.',
  }),
  counter('ratelimit_<pool>_cmd_total', [], {
    help: 'Script calls to Redis. One call carries a batch of requests.',
  }),
  counter('ratelimit_<pool>_cmd_success', [], { help: 'Script calls that succeeded.' }),
  counter('ratelimit_<pool>_cmd_error', [], {
    help: 'Script calls that returned an error or lost their connection.',
  }),
  counter('ratelimit_<pool>_cmd_io_timeout', [], {
    help: 'Requests that got no reply from Redis within REDIS_TIMEOUT.',
  }),
  counter('ratelimit_<pool>_cmd_deadline_exceeded', [], {
    help: 'Requests whose caller deadline expired before Redis replied.',
  }),
  counter('ratelimit_<pool>_cmd_rejected', [], {
    help: 'Requests not sent because REDIS_QUEUED_REQUESTS_MAX requests were already queued.',
  }),
  gauge('ratelimit_localcache_entryCount', [], {
    help: 'Entries in the over-limit cache. All `ratelimit_localcache_` metrics need LOCAL_CACHE_SIZE_IN_BYTES.',
  }),
  gauge('ratelimit_localcache_lookupCount', [], {
    help: 'Over-limit cache lookups.',
  }),
  gauge('ratelimit_localcache_hitCount', [], { help: 'Over-limit cache hits.' }),
  gauge('ratelimit_localcache_missCount', [], { help: 'Over-limit cache misses.' }),
  gauge('ratelimit_localcache_evacuateCount', [], {
    help: 'Entries evicted from the over-limit cache.',
  }),
  gauge('ratelimit_localcache_expiredCount', [], {
    help: 'Over-limit cache lookups that found an expired entry.',
  }),
  gauge('ratelimit_localcache_overwriteCount', [], {
    help: 'Over-limit cache entries that were replaced by a newer count.',
  }),
  counter('runtime_load_attempts', [], {
    help: 'Loads of the limits files, including failed ones.',
  }),
  counter('runtime_load_failures', [], { help: 'Loads that could not read the limits directory.' }),
  gauge('runtime_num_values', [], { help: 'Limits files that the last load read.' }),
];
