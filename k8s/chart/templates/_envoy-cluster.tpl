{{- /* Generated from envoy/basic.yaml by `npm run generate`. Edit that file instead. */ -}}
{{- define "weir.envoyClusterSettings" -}}
type: STRICT_DNS
connect_timeout: 0.25s
lb_policy: RANDOM
typed_extension_protocol_options:
  envoy.extensions.upstreams.http.v3.HttpProtocolOptions:
    "@type": type.googleapis.com/envoy.extensions.upstreams.http.v3.HttpProtocolOptions
    explicit_http_config:
      http2_protocol_options:
        connection_keepalive:
          interval: 5s
          timeout: 1s
health_checks:
  - timeout: 0.5s
    interval: 1s
    no_traffic_interval: 1s
    unhealthy_threshold: 3
    healthy_threshold: 1
    grpc_health_check:
      service_name: ratelimit
outlier_detection:
  interval: 1s
  split_external_local_origin_errors: true
  consecutive_local_origin_failure: 5
  enforcing_consecutive_5xx: 0
  enforcing_success_rate: 0
  max_ejection_percent: 100
  base_ejection_time: 1s
common_lb_config:
  healthy_panic_threshold:
    value: 1
  update_merge_window: 0s
circuit_breakers:
  thresholds:
    - max_retries: 256
      max_requests: 100000
      max_pending_requests: 100000
{{- end -}}
