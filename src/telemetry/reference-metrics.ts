/** The metrics of envoyproxy/ratelimit (the reference implementation) that Weir also exports on `/metrics`. */

import { COMPONENT_METRICS } from './component-metrics.ts';
import { counter, histogram } from './metric-row.ts';

/**
 * As in envoyproxy/ratelimit, a metric is omitted while it is 0. A placeholder such as `<domain>` stands for a value
 * that is part of the metric name, not a label.
 */
export const REFERENCE_METRICS = [
  counter('ratelimit_service_rate_limit_total_hits', ['domain', 'key1', 'key2'], {
    help: 'Hits of requests that matched a limit, whether allowed or rejected.',
  }),
  counter('ratelimit_service_rate_limit_over_limit', ['domain', 'key1', 'key2'], {
    help: 'Hits over the limit, including those in shadow mode.',
  }),
  counter('ratelimit_service_rate_limit_near_limit', ['domain', 'key1', 'key2'], {
    help: 'Hits within the limit but above NEAR_LIMIT_RATIO of it.',
  }),
  counter('ratelimit_service_rate_limit_within_limit', ['domain', 'key1', 'key2'], {
    help: 'Hits within the limit.',
  }),
  counter('ratelimit_service_rate_limit_shadow_mode', ['domain', 'key1', 'key2'], {
    help: 'Hits over the limit that were allowed because the rule is in shadow mode.',
  }),
  counter('ratelimit_service_rate_limit_<domain>_<path>_over_limit_with_local_cache', [], {
    help: 'The part of over_limit that the over-limit cache decided without charging the store.',
  }),
  counter('ratelimit_service_rate_limit_<domain>_<path>_total_negative_hits', [], {
    help: 'Refunded hits.',
  }),
  counter('ratelimit_service_rate_limit_over_limit_with_local_cache', ['domain', 'key1', 'key2'], {
    help: 'Hits that the over-limit cache decided, for request-supplied limits only.',
  }),
  counter('ratelimit_service_rate_limit_total_negative_hits', ['domain', 'key1', 'key2'], {
    help: 'Refunded hits, for request-supplied limits only.',
  }),
  counter('ratelimit_service_rate_limit_<domain>_domain_not_found', [], {
    help: 'Descriptors for a domain that no limits file defines.',
  }),
  counter('ratelimit_service_global_shadow_mode', [], {
    help: 'Requests over the limit that were allowed because of SHADOW_MODE.',
  }),
  counter('ratelimit_service_should_rate_limit_error', ['err_type'], {
    help: 'Requests without a decision: service_error (an invalid request or a bug), redis_error (Redis is unavailable).',
  }),
  counter('ratelimit_service_total_requests', ['grpc_method'], {
    help: 'Completed calls, regardless of the result.',
  }),
  histogram('ratelimit_service_response_time_seconds', ['grpc_method'], {
    help: 'Latency from request to response. In milliseconds with PROMETHEUS_RESPONSE_TIME_AS_MILLISECONDS.',
  }),
  counter('ratelimit_service_config_load_success', [], {
    help: 'Times that the limits files loaded without errors.',
  }),
  counter('ratelimit_service_config_load_error', [], {
    help: 'Times that loading the limits files found errors.',
  }),
  ...COMPONENT_METRICS,
];
