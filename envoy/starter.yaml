# A typical API: API keys, and limits per address, per key and for failed logins, on two replicas of Weir.
#
# docs/getting-started/starter.md shows how to run and adapt it. The limits are in envoy/limits/starter.yaml, and
# envoy/basic.yaml explains the other settings.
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
                use_remote_address: true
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
                      routes:
                        # A login needs no API key. No filter then overwrites x-api-key-id, so the route removes that header.
                        - match: { path: /login, case_sensitive: false }
                          route: { cluster: application }
                          request_headers_to_remove: [x-api-key-id]
                          typed_per_filter_config:
                            envoy.filters.http.api_key_auth: &disabled
                              "@type": type.googleapis.com/envoy.config.route.v3.FilterConfig
                              disabled: true
                            envoy.filters.http.ratelimit: *disabled
                            envoy.filters.http.ratelimit/address: &login-limits
                              "@type": type.googleapis.com/envoy.extensions.filters.http.ratelimit.v3.RateLimitPerRoute
                              rate_limits:
                                # This list replaces the address filter's own list, so it repeats that item.
                                - actions:
                                    - masked_remote_address: { v6_prefix_mask_len: 64 }
                                # Before the login, check for a lockout without counting.
                                - actions:
                                    - generic_key: { descriptor_key: limit, descriptor_value: failed-logins }
                                    - masked_remote_address: { v6_prefix_mask_len: 64 }
                                  hits_addend: { number: 0 }
                                # After the login, count a failure. The challenge that starts a Basic or Digest login is none.
                                - actions:
                                    - generic_key: { descriptor_key: limit, descriptor_value: failed-logins }
                                    - masked_remote_address: { v6_prefix_mask_len: 64 }
                                    - generic_key: { descriptor_key: weir_cost, descriptor_value: reported }
                                  hits_addend:
                                    format: >-
                                      %CEL((response.code == 401 || response.grpc_status == 16) &&
                                      ('authorization' in request.headers || !('www-authenticate' in response.headers) ||
                                      !response.headers['www-authenticate'].matches('^(?i)(basic|digest)')) ? '1' : '')%
                                  apply_on_stream_done: true
                        # Other spellings, such as /login.json, need a key and share the lockout.
                        - match: { prefix: /login, case_sensitive: false }
                          route: { cluster: application }
                          typed_per_filter_config:
                            envoy.filters.http.ratelimit/address: *login-limits
                        - match: { prefix: / }
                          route: { cluster: application }
                http_filters:
                  # 1. Answer the preflights of browsers, which have no key, and let scripts read a 401 or 429.
                  - name: envoy.filters.http.cors
                    typed_config:
                      "@type": type.googleapis.com/envoy.extensions.filters.http.cors.v3.Cors
                  # 2. Limit addresses before authentication, so that wrong keys count too.
                  - name: envoy.filters.http.ratelimit/address
                    typed_config:
                      "@type": type.googleapis.com/envoy.extensions.filters.http.ratelimit.v3.RateLimit
                      domain: starter
                      timeout: 0.1s
                      failure_mode_deny: false
                      rate_limited_as_resource_exhausted: true
                      rate_limits:
                        - actions:
                            - masked_remote_address: { v6_prefix_mask_len: 64 }
                      rate_limit_service: &weir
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
                  # 3. Respond with 401 unless the key is valid. Then overwrite x-api-key-id with the key's ID, and remove the key.
                  - name: envoy.filters.http.api_key_auth
                    typed_config:
                      "@type": type.googleapis.com/envoy.extensions.filters.http.api_key_auth.v3.ApiKeyAuth
                      # Replace these public keys before you deploy.
                      credentials:
                        - { key: demo-key-1, client: k1 }
                        - { key: demo-key-2, client: k2 }
                      key_sources: [{ header: x-api-key }]
                      forwarding: { header: x-api-key-id, hide_credentials: true }
                  # 4. Limit keys after authentication, so that clients cannot choose their counter.
                  - name: envoy.filters.http.ratelimit
                    typed_config:
                      "@type": type.googleapis.com/envoy.extensions.filters.http.ratelimit.v3.RateLimit
                      domain: starter
                      timeout: 0.1s
                      failure_mode_deny: false
                      rate_limited_as_resource_exhausted: true
                      rate_limits:
                        - actions:
                            - request_headers: { header_name: x-api-key-id, descriptor_key: api_key }
                      rate_limit_service: *weir
                  - name: envoy.filters.http.router
                    typed_config:
                      "@type": type.googleapis.com/envoy.extensions.filters.http.router.v3.Router

  clusters:
    - name: application
      type: STRICT_DNS
      connect_timeout: 1s
      load_assignment:
        cluster_name: application
        endpoints:
          - lb_endpoints:
              - endpoint:
                  address: { socket_address: { address: 127.0.0.1, port_value: 8000 } }

    # List every replica. In Kubernetes, use the headless Service.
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
              - endpoint:
                  address: { socket_address: { address: 127.0.0.1, port_value: 9081 } }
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
