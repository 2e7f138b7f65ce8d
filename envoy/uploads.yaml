# A concurrency limit per tenant, for long-running requests such as uploads, reports and streams.
#
#   LIMITS_DIRECTORY=envoy/limits npm start
#   envoy -c envoy/uploads.yaml
#
# The limits are in envoy/limits/uploads.yaml. Change the cluster addresses to those of your application and Weir.
#
# Envoy calls Weir twice: to acquire a concurrency slot when the request arrives, and to release the slot when the
# request ends. The first response identifies the slot in the metadata weir_place, and the second call sends that value
# back. A rejected request has no slot, so Envoy skips the second call. Without the weir_place entry, a rejected request
# would release another request's slot.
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
                        - match: { prefix: / }
                          # As long as a slot lasts. The default is 15 s. For a longer timeout, set idle_timeout too.
                          route: { cluster: application, timeout: 300s }
                          # hits_addend and apply_on_stream_done work in this per-route filter configuration, but not in
                          # route.rate_limits.
                          typed_per_filter_config:
                            envoy.filters.http.ratelimit:
                              "@type": type.googleapis.com/envoy.extensions.filters.http.ratelimit.v3.RateLimitPerRoute
                              rate_limits:
                                - actions:
                                    - metadata:
                                        descriptor_key: tenant
                                        metadata_key: { key: identity, path: [{ key: tenant }] }
                                - actions:
                                    - metadata:
                                        descriptor_key: tenant
                                        metadata_key: { key: identity, path: [{ key: tenant }] }
                                    - metadata:
                                        descriptor_key: weir_place
                                        metadata_key:
                                          key: envoy.filters.http.ratelimit
                                          path: [{ key: weir_place }]
                                  hits_addend: { number: 1, is_negative_hits: true }
                                  apply_on_stream_done: true
                http_filters:
                  # Put authentication before this filter. Both calls read this copy of the header, because a route or a
                  # later filter may change the header itself before the second call.
                  - name: envoy.filters.http.header_to_metadata
                    typed_config:
                      "@type": type.googleapis.com/envoy.extensions.filters.http.header_to_metadata.v3.Config
                      request_rules:
                        # Envoy doesn't copy a value that is empty or exceeds 8 KiB, so such requests keep `unknown`.
                        - { header: x-tenant-id, on_header_present: { metadata_namespace: identity, key: tenant, value: unknown } }
                        - { header: x-tenant-id, on_header_present: { metadata_namespace: identity, key: tenant } }
                  - name: envoy.filters.http.ratelimit
                    typed_config:
                      "@type": type.googleapis.com/envoy.extensions.filters.http.ratelimit.v3.RateLimit
                      domain: uploads # Must match `domain` in the limits file.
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
