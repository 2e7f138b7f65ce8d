# A rule that replaces another, and a rule in shadow mode.
#
#   LIMITS_DIRECTORY=envoy/limits npm start
#   envoy -c envoy/replaces-and-shadow.yaml
#
# The limits are in envoy/limits/replaces-and-shadow.yaml. Change the cluster addresses to those of your application and
# Weir.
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
                  virtual_hosts:
                    - name: all
                      domains: ["*"]
                      typed_per_filter_config:
                        envoy.filters.http.ratelimit:
                          "@type": type.googleapis.com/envoy.extensions.filters.http.ratelimit.v3.RateLimitPerRoute
                          rate_limits:
                            - actions:
                                - request_headers: { header_name: x-client, descriptor_key: client }
                            - actions:
                                - request_headers: { header_name: x-partner-key, descriptor_key: partner }
                            - actions:
                                - request_headers: { header_name: x-search, descriptor_key: search }
                      routes:
                        - match: { prefix: / }
                          route: { cluster: application }
                http_filters:
                  - name: envoy.filters.http.ratelimit
                    typed_config:
                      "@type": type.googleapis.com/envoy.extensions.filters.http.ratelimit.v3.RateLimit
                      domain: replaces-and-shadow # Must match `domain` in the limits file.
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
