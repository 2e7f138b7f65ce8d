# Adds a rate limit filter before authentication, for addresses and logins. Append these patches to `configPatches` in
# istio.yaml. See docs/getting-started/istio.md#limit-addresses-before-authentication.
- applyTo: HTTP_FILTER
  match:
    context: GATEWAY
    listener: { filterChain: { filter: { name: envoy.filters.network.http_connection_manager } } }
  patch:
    operation: INSERT_FIRST
    value:
      name: envoy.filters.http.ratelimit/address
      typed_config:
        "@type": type.googleapis.com/envoy.extensions.filters.http.ratelimit.v3.RateLimit
        stage: 1 # Otherwise, this filter could also send any route.rate_limits.
        domain: istio
        timeout: 0.1s
        failure_mode_deny: false # Fail open if the call to Weir fails.
        rate_limited_as_resource_exhausted: true
        rate_limits:
          - actions:
              - header_value_match:
                  descriptor_key: route
                  descriptor_value: login
                  headers: [{ name: ":path", string_match: { prefix: /login, ignore_case: true } }]
              - masked_remote_address: { v6_prefix_mask_len: 64 }
        rate_limit_service:
          transport_api_version: V3
          grpc_service:
            envoy_grpc:
              cluster_name: outbound|8081||weir.weir.svc.cluster.local
              authority: weir.weir.svc.cluster.local
            initial_metadata: [{ key: x-envoy-retriable-header-names, value: x-weir-undelivered }]
            retry_policy:
              retry_on: connect-failure,refused-stream,reset-before-request,retriable-headers
              num_retries: 3
              retry_back_off: { base_interval: 0.005s, max_interval: 10s }
              retry_host_predicate:
                - name: envoy.retry_host_predicates.previous_hosts
                  typed_config:
                    "@type": type.googleapis.com/envoy.extensions.retry.host.previous_hosts.v3.PreviousHostsPredicate
              host_selection_retry_max_attempts: 10
# Istio's own CORS filter runs too late for that filter. This patch comes second, so its filter runs first.
- applyTo: HTTP_FILTER
  match:
    context: GATEWAY
    listener: { filterChain: { filter: { name: envoy.filters.network.http_connection_manager } } }
  patch:
    operation: INSERT_FIRST
    value:
      name: envoy.filters.http.cors
      typed_config: { "@type": type.googleapis.com/envoy.extensions.filters.http.cors.v3.Cors }
