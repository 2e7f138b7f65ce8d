# The limits and patches that Istio's task "Enabling Rate Limits using Envoy" describes, for the service in its sample.
apiVersion: v1
kind: ConfigMap
metadata: { name: ratelimit-config, namespace: default }
data:
  config.yaml: |
    domain: ratelimit
    descriptors:
      - { key: PATH, value: /productpage, rate_limit: { unit: minute, requests_per_unit: 1 } }
      - { key: PATH, value: api, rate_limit: { unit: minute, requests_per_unit: 2 } }
      - { key: PATH, rate_limit: { unit: minute, requests_per_unit: 100 } }
---
apiVersion: networking.istio.io/v1alpha3
kind: EnvoyFilter
metadata: { name: task, namespace: istio-system }
spec:
  workloadSelector: { labels: { istio: ingressgateway } }
  configPatches:
    - applyTo: HTTP_FILTER
      match:
        context: GATEWAY
        listener:
          filterChain:
            filter: { name: envoy.filters.network.http_connection_manager, subFilter: { name: envoy.filters.http.router } }
      patch:
        operation: INSERT_BEFORE
        value:
          name: envoy.filters.http.ratelimit
          typed_config:
            "@type": type.googleapis.com/envoy.extensions.filters.http.ratelimit.v3.RateLimit
            domain: ratelimit
            failure_mode_deny: true
            timeout: 10s
            rate_limit_service:
              transport_api_version: V3
              grpc_service:
                envoy_grpc:
                  cluster_name: outbound|8081||ratelimit.default.svc.cluster.local
                  authority: ratelimit.default.svc.cluster.local
    - applyTo: VIRTUAL_HOST
      match: { context: GATEWAY }
      patch:
        operation: MERGE
        value:
          rate_limits: [{ actions: [{ request_headers: { header_name: ":path", descriptor_key: PATH } }] }]
    - applyTo: HTTP_ROUTE
      match:
        context: GATEWAY
        routeConfiguration: { vhost: { name: "*:8080", route: { name: api } } }
      patch:
        operation: MERGE
        value:
          route:
            rate_limits:
              - actions:
                  - header_value_match:
                      descriptor_key: PATH
                      descriptor_value: api
                      headers: [{ name: ":path", safe_regex_match: { regex: "/api/v1/products/[1-9]{1,2}" } }]
