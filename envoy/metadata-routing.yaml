# Quota-based routing: each request goes to the first service that has tokens left.
#
#   LIMITS_DIRECTORY=envoy/limits RESPONSE_DYNAMIC_METADATA=true npm start
#   envoy -c envoy/metadata-routing.yaml
#
# The limits are in envoy/limits/metadata-routing.yaml. Change the cluster addresses to those of your application and
# Weir.
#
# Rules in quota mode reject a request only when all of them are exhausted. Weir returns the metadata of the first rule
# with remaining quota, such as `metadata: {service: service_1}`, as dynamic metadata (envoy.filters.http.ratelimit),
# which selects the route. When the response completes, Envoy charges its tokens to that service's budget.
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
                      routes:
                        # Two quotas charged per request, without routing.
                        - match: { prefix: /calls }
                          route: { cluster: service_1 }
                          typed_per_filter_config:
                            envoy.filters.http.ratelimit:
                              "@type": type.googleapis.com/envoy.extensions.filters.http.ratelimit.v3.RateLimitPerRoute
                              rate_limits:
                                - actions:
                                    - generic_key:
                                        { descriptor_key: calls, descriptor_value: small }
                                - actions:
                                    - generic_key:
                                        { descriptor_key: calls, descriptor_value: large }
                        - match:
                            prefix: /
                            headers: [{ name: x-service, string_match: { exact: service_1 } }]
                          route: { cluster: service_1 }
                        - match:
                            prefix: /
                            headers: [{ name: x-service, string_match: { exact: service_2 } }]
                          route: { cluster: service_2 }
                        # Every request matches this route first, and moves to one of the two routes above once Weir has
                        # selected a service. If the call to Weir fails, it goes to service_1.
                        - match: { prefix: / }
                          route: { cluster: service_1 }
                http_filters:
                  - name: envoy.filters.http.ratelimit
                    typed_config:
                      "@type": type.googleapis.com/envoy.extensions.filters.http.ratelimit.v3.RateLimit
                      domain: metadata-routing # Must match `domain` in the limits file.
                      timeout: 0.1s
                      failure_mode_deny: false # Fail open. See basic.yaml.
                      # These apply to every route without its own rate_limits. The zero-hit checks are free. The
                      # service that handled the request is charged when the response completes.
                      rate_limits:
                        - actions:
                            - generic_key: { descriptor_key: budget, descriptor_value: service_1 }
                          hits_addend: { number: 0 }
                        - actions:
                            - generic_key: { descriptor_key: budget, descriptor_value: service_2 }
                          hits_addend: { number: 0 }
                        - actions:
                            - request_headers: { header_name: x-service, descriptor_key: budget }
                            - generic_key: { descriptor_key: weir_cost, descriptor_value: reported }
                          hits_addend: { format: "%DYNAMIC_METADATA(token.usage:total)%" }
                          apply_on_stream_done: true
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
                  # Copies the selected service to a header and recomputes the route. The client's own x-service header
                  # is removed, so that clients can't choose a service.
                  - name: envoy.filters.http.lua
                    typed_config:
                      "@type": type.googleapis.com/envoy.extensions.filters.http.lua.v3.Lua
                      default_source_code:
                        inline_string: |
                          function envoy_on_request(request)
                            local metadata = request:streamInfo():dynamicMetadata()
                            local answer = metadata:get("envoy.filters.http.ratelimit")
                            local chosen = answer and answer["metadata"]
                            request:headers():remove("x-service")
                            if chosen and chosen["service"] then
                              request:headers():add("x-service", chosen["service"])
                            end
                            request:clearRouteCache()
                          end
                  # The services report each cost in a response header. For streamed responses, use the Lua filter of
                  # token-quota.yaml instead.
                  - name: envoy.filters.http.header_to_metadata
                    typed_config:
                      "@type": type.googleapis.com/envoy.extensions.filters.http.header_to_metadata.v3.Config
                      response_rules:
                        - header: x-tokens-used
                          on_header_present:
                            { metadata_namespace: token.usage, key: total, type: NUMBER }
                  - name: envoy.filters.http.router
                    typed_config:
                      "@type": type.googleapis.com/envoy.extensions.filters.http.router.v3.Router

  clusters:
    # The services, in order of preference.
    - name: service_1
      type: STRICT_DNS
      connect_timeout: 1s
      load_assignment:
        cluster_name: service_1
        endpoints:
          - lb_endpoints:
              - endpoint:
                  address: { socket_address: { address: 127.0.0.1, port_value: 8001 } }

    # Receives requests when service_1 has no tokens left.
    - name: service_2
      type: STRICT_DNS
      connect_timeout: 1s
      load_assignment:
        cluster_name: service_2
        endpoints:
          - lb_endpoints:
              - endpoint:
                  address: { socket_address: { address: 127.0.0.1, port_value: 8002 } }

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
