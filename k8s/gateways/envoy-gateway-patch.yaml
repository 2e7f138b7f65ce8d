# Uses your own limits files with Envoy Gateway, through an EnvoyPatchPolicy. See docs/getting-started/envoy-gateway.md.
#
# Install Weir in the namespace weir (docs/guides/kubernetes.md) with --set limits.existingConfigMap=gateway-limits.
# Envoy Gateway applies patches only with the Helm value config.envoyGateway.extensionApis.enableEnvoyPatchPolicy=true.
#
# You need this file only for features that a BackendTrafficPolicy can't express, such as `charge`, `quota: leased` or
# `replaces`. For `rateLimit: { type: Global }`, see envoy-gateway-values.yaml. You can use both, with a separate Weir
# deployment for each.
#
# A port without its own patch is not limited. A patch selects a listener by name, and Envoy Gateway has two naming
# schemes. This file has a policy for each, so that limits still apply after the scheme changes:
#
#   policy             listener name                HTTP/3 listener   applies when the XDSNameSchemeV2 runtime flag is
#   weir-listener-v1   NAMESPACE/GATEWAY/LISTENER   ...-quic          off (the default up to and including 1.10.0)
#   weir-listener-v2   tcp-PORT                     udp-PORT          on (announced as a future default)
#
# `egctl config envoy-proxy listener` shows the actual names. A policy's status cannot reveal a port that has no patch, so
# run the guide's check on every listener after applying this file, adding a listener or upgrading Envoy Gateway.
apiVersion: v1
kind: ConfigMap
metadata:
  name: gateway-limits
  namespace: weir
data:
  envoy-gateway.yaml: |
    # This must equal the filter's domain below. Recipes say `shop`.
    domain: envoy-gateway
    costs: upfront
    # Tells a rejected client when to retry.
    on_limit: { problem: true }
    descriptors:
      # One counter per user.
      - key: user
        rate_limit: { unit: minute, requests_per_unit: 100 }
      # One counter shared by all routes.
      - key: route
        value: api
        rate_limit: { unit: second, requests_per_unit: 5000 }
---
# Add the cluster and the filter for the listeners `http` (port 80) and `https` (port 443) of Gateway `default/eg`.
# The policies are in one List so that they can share YAML anchors.
apiVersion: v1
kind: List
items:
  - apiVersion: gateway.envoyproxy.io/v1alpha1
    kind: EnvoyPatchPolicy
    metadata: { name: weir, namespace: default }
    spec:
      targetRef: &gateway { group: gateway.networking.k8s.io, kind: Gateway, name: eg }
      type: JSONPatch
      jsonPatches:
        - type: type.googleapis.com/envoy.config.cluster.v3.Cluster
          name: weir
          operation:
            op: add
            path: ""
            # envoy/basic.yaml explains each setting. The address is Weir's headless Service.
            value:
              name: weir
              type: STRICT_DNS
              connect_timeout: 0.25s
              lb_policy: RANDOM
              load_assignment:
                cluster_name: weir
                endpoints:
                  - lb_endpoints:
                      - endpoint:
                          address:
                            socket_address:
                              address: weir-headless.weir.svc.cluster.local
                              port_value: 8081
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
  - apiVersion: gateway.envoyproxy.io/v1alpha1
    kind: EnvoyPatchPolicy
    metadata: { name: weir-listener-v1, namespace: default }
    spec:
      targetRef: *gateway
      type: JSONPatch
      jsonPatches:
        - type: type.googleapis.com/envoy.config.listener.v3.Listener
          # Each port needs one patch in both listener policies, and HTTP/3 needs another (see the table above).
          name: default/eg/http
          operation: &add-filter
            op: add
            # Insert the filter just before the router, so that it sees the headers that authentication sets instead of
            # the client's own values. To count wrong keys too, see "Limit addresses before authentication" in the guide.
            jsonPath: "..http_filters[?(@.name=='envoy.filters.http.router')]"
            value:
              # Without the `/weir` suffix, a BackendTrafficPolicy's descriptors would replace those below.
              name: envoy.filters.http.ratelimit/weir
              typed_config:
                "@type": type.googleapis.com/envoy.extensions.filters.http.ratelimit.v3.RateLimit
                domain: envoy-gateway
                timeout: 0.1s
                failure_mode_deny: false # Fail open if the call to Weir fails.
                rate_limited_as_resource_exhausted: true # Otherwise, gRPC clients see a rejection as an outage.
                # These descriptors apply to every route of the listener, so routes need no patches.
                rate_limits:
                  - actions:
                      - request_headers: { header_name: x-user-id, descriptor_key: user }
                  - actions:
                      - generic_key: { descriptor_key: route, descriptor_value: api }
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
        - type: type.googleapis.com/envoy.config.listener.v3.Listener
          # Listeners that share a port are merged and named after the first.
          name: default/eg/https
          operation: *add-filter
  - apiVersion: gateway.envoyproxy.io/v1alpha1
    kind: EnvoyPatchPolicy
    metadata: { name: weir-listener-v2, namespace: default }
    spec:
      targetRef: *gateway
      type: JSONPatch
      jsonPatches:
        - type: type.googleapis.com/envoy.config.listener.v3.Listener
          # The number is the port of the Gateway's listener.
          name: tcp-80
          operation: *add-filter
        - type: type.googleapis.com/envoy.config.listener.v3.Listener
          name: tcp-443
          operation: *add-filter
