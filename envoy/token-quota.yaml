# An LLM token budget: each request is charged the usage that its streamed or plain response reports
# (docs/guides/llm-tokens.md).
#
#   LIMITS_DIRECTORY=envoy/limits npm start
#   envoy -c envoy/token-quota.yaml
#
# The limits are in envoy/limits/token-quota.yaml. Change the cluster addresses to those of your application and Weir.
#
# Envoy calls Weir twice: a zero-hit check when the request arrives, and a charge for the tokens used when the response
# completes. Envoy doesn't wait for the second call, so the response that exceeds the budget is still delivered, and the
# next request is rejected. Concurrent requests are all allowed and all charged.
#
# Clients must not be able to choose x-user-id.
admin:
  # Never expose Envoy's admin interface to untrusted networks.
  address: { socket_address: { address: 127.0.0.1, port_value: 9901 } }

static_resources:
  listeners:
    - name: http
      address: { socket_address: { address: 0.0.0.0, port_value: 10000 } }
      filter_chains:
        - filters:
            - name: envoy.filters.network.http_connection_manager
              typed_config:
                "@type": type.googleapis.com/envoy.extensions.filters.network.http_connection_manager.v3.HttpConnectionManager
                stat_prefix: http
                use_remote_address: true # basic.yaml explains these four settings.
                normalize_path: true
                merge_slashes: true
                path_with_escaped_slashes_action: UNESCAPE_AND_REDIRECT
                route_config:
                  typed_per_filter_config:
                    envoy.filters.http.cors:
                      "@type": type.googleapis.com/envoy.extensions.filters.http.cors.v3.CorsPolicy
                      allow_origin_string_match: [{ exact: "https://app.example" }] # The origins of your web pages.
                      allow_methods: "*"
                      allow_headers: "*"
                      max_age: "600"
                      forward_not_matching_preflights: false # Otherwise, the preflights of other origins are counted.
                  response_headers_to_add:
                    # The policy's expose_headers would replace the application's list. Browsers ignore * if a request has cookies.
                    - header: { key: access-control-expose-headers, value: "*,retry-after" }
                    - header: { key: vary, value: origin } # Otherwise, a response that is cached for one origin fails for the next.
                  virtual_hosts:
                    - name: all
                      domains: ["*"]
                      # The Lua filter buffers requests to generation paths. Envoy responds to a larger one with 413.
                      # On Envoy 1.36, set the listener's per_connection_buffer_limit_bytes instead.
                      request_body_buffer_limit: 8388608
                      routes:
                        - match: { prefix: / }
                          route:
                            cluster: application
                            timeout: 600s # The default of 15 s would cut streams.
                            idle_timeout: 600s # The default of 300 s would cut an answer that is not streamed.
                            # Lets the Lua filter answer an upgrade with 426. Envoy's own 403 makes clients retry.
                            upgrade_configs: [{ upgrade_type: websocket }]
                          typed_per_filter_config:
                            envoy.filters.http.lua:
                              "@type": type.googleapis.com/envoy.extensions.filters.http.lua.v3.LuaPerRoute
                              # Refuses upgrades, and any POST to a path that llm-usage.lua doesn't list.
                              filter_context: { refuse_uncounted: true }
                            # hits_addend and apply_on_stream_done work in this per-route filter configuration, but not in
                            # route.rate_limits.
                            envoy.filters.http.ratelimit:
                              "@type": type.googleapis.com/envoy.extensions.filters.http.ratelimit.v3.RateLimitPerRoute
                              rate_limits:
                                - actions:
                                    - metadata:
                                        descriptor_key: user
                                        metadata_key: { key: identity, path: [{ key: user }] }
                                    # Skips the check for requests that must work without a budget: reads and cancellations.
                                    - header_value_match:
                                        descriptor_key: weir_cost
                                        descriptor_value: upfront
                                        headers:
                                          - { name: ":method", string_match: { exact: POST, ignore_case: true } }
                                          - { name: ":path", string_match: { safe_regex: { regex: '[\w/-]+[/:]cancel(\?.*)?' } }, invert_match: true }
                                  hits_addend: { number: 0 }
                                - actions:
                                    - metadata:
                                        descriptor_key: user
                                        metadata_key: { key: identity, path: [{ key: user }] }
                                    # The Lua filter sets `estimated` if the model did not report the usage.
                                    - metadata:
                                        descriptor_key: weir_cost
                                        default_value: reported
                                        metadata_key: { key: token.usage, path: [{ key: cost }] }
                                  hits_addend: { format: "%DYNAMIC_METADATA(token.usage:total)%" }
                                  apply_on_stream_done: true
                http_filters:
                  # Keep this filter first. See basic.yaml.
                  - name: envoy.filters.http.cors
                    typed_config:
                      "@type": type.googleapis.com/envoy.extensions.filters.http.cors.v3.Cors
                  # Put authentication before this filter. The second call sees the request as it went upstream, so both
                  # calls read the user from this copy, which a route cannot change.
                  - name: envoy.filters.http.header_to_metadata
                    typed_config:
                      "@type": type.googleapis.com/envoy.extensions.filters.http.header_to_metadata.v3.Config
                      request_rules:
                        # Envoy doesn't copy a value that is empty or exceeds 8 KiB, so such requests keep `unknown`.
                        - { header: x-user-id, on_header_present: { metadata_namespace: identity, key: user, value: unknown } }
                        - { header: x-user-id, on_header_present: { metadata_namespace: identity, key: user } }
                  - name: envoy.filters.http.ratelimit
                    typed_config:
                      "@type": type.googleapis.com/envoy.extensions.filters.http.ratelimit.v3.RateLimit
                      domain: token-quota # Must match `domain` in the limits file.
                      timeout: 0.1s
                      failure_mode_deny: false # Fail open. See basic.yaml.
                      rate_limit_service:
                        transport_api_version: V3
                        grpc_service:
                          envoy_grpc: { cluster_name: weir }
                          retry_policy:
                            retry_on: connect-failure,refused-stream,reset-before-request
                            num_retries: 3
                            retry_back_off: { base_interval: 0.005s, max_interval: 10s }
                            retry_host_predicate:
                              - name: envoy.retry_host_predicates.previous_hosts
                                typed_config:
                                  "@type": type.googleapis.com/envoy.extensions.retry.host.previous_hosts.v3.PreviousHostsPredicate
                            host_selection_retry_max_attempts: 10
                  # Reads the usage from the response body. Keep this filter after the rate limit filter, so that rejected
                  # requests cost nothing, and before any other filter that reads responses, or streams can be cut.
                  - name: envoy.filters.http.lua
                    typed_config:
                      "@type": type.googleapis.com/envoy.extensions.filters.http.lua.v3.Lua
                      default_source_code: { filename: envoy/llm-usage.lua }
                  - name: envoy.filters.http.router
                    typed_config:
                      "@type": type.googleapis.com/envoy.extensions.filters.http.router.v3.Router

  clusters:
    # Your application.
    - name: application
      type: STRICT_DNS
      connect_timeout: 1s
      load_assignment:
        cluster_name: application
        endpoints:
          - lb_endpoints:
              - endpoint:
                  address: { socket_address: { address: 127.0.0.1, port_value: 8000 } }

    # basic.yaml explains each setting of this cluster.
    - name: weir
      type: STRICT_DNS
      connect_timeout: 0.25s
      lb_policy: RANDOM
      load_assignment:
        cluster_name: weir
        endpoints:
          - lb_endpoints:
              - endpoint:
                  address: { socket_address: { address: 127.0.0.1, port_value: 8081 } }
      typed_extension_protocol_options:
        envoy.extensions.upstreams.http.v3.HttpProtocolOptions:
          "@type": type.googleapis.com/envoy.extensions.upstreams.http.v3.HttpProtocolOptions
          explicit_http_config:
            http2_protocol_options:
              connection_keepalive: { interval: 5s, timeout: 1s }
      health_checks:
        - timeout: 0.5s
          interval: 1s
          no_traffic_interval: 1s
          unhealthy_threshold: 3
          healthy_threshold: 1
          grpc_health_check: { service_name: ratelimit }
      outlier_detection:
        interval: 1s
        split_external_local_origin_errors: true
        consecutive_local_origin_failure: 5
        enforcing_consecutive_5xx: 0
        enforcing_success_rate: 0
        max_ejection_percent: 100
        base_ejection_time: 1s
      common_lb_config: { healthy_panic_threshold: { value: 1 }, update_merge_window: 0s }
      circuit_breakers:
        thresholds: [{ max_retries: 256, max_requests: 100000, max_pending_requests: 100000 }]
