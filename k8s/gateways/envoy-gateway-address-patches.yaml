# Adds a rate limit filter before authentication, for addresses and logins. It needs envoy-gateway-patch.yaml, and a patch
# for each port. See docs/getting-started/envoy-gateway.md#limit-addresses-before-authentication.
apiVersion: gateway.envoyproxy.io/v1alpha1
kind: EnvoyPatchPolicy
metadata: { name: weir-login, namespace: default }
spec:
  targetRef: { group: gateway.networking.k8s.io, kind: Gateway, name: eg }
  type: JSONPatch
  jsonPatches:
    - type: type.googleapis.com/envoy.config.listener.v3.Listener
      name: default/eg/http     # With XDSNameSchemeV2, the listeners are tcp-80 and tcp-443.
      operation: &add-filter
        op: add
        jsonPath: "..http_filters[0]"
        value:
          name: envoy.filters.http.ratelimit/address
          typed_config:
            "@type": type.googleapis.com/envoy.extensions.filters.http.ratelimit.v3.RateLimit
            domain: envoy-gateway
            stage: 1 # Otherwise, this filter could also send a BackendTrafficPolicy's descriptors.
            timeout: 0.1s
            failure_mode_deny: false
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
      name: default/eg/https
      operation: *add-filter
    # Envoy Gateway's own CORS filter now comes too late, so put another first. Without a CORS policy, it does nothing.
    - type: type.googleapis.com/envoy.config.listener.v3.Listener
      name: default/eg/http
      operation: &add-cors
        op: add
        jsonPath: "..http_filters[0]"
        value:
          name: envoy.filters.http.cors
          typed_config: { "@type": type.googleapis.com/envoy.extensions.filters.http.cors.v3.Cors }
    - type: type.googleapis.com/envoy.config.listener.v3.Listener
      name: default/eg/https
      operation: *add-cors
