# Adds Envoy's rate limit filter to an Istio ingress gateway. See docs/getting-started/istio.md.
#
# Install Weir in the namespace weir (docs/guides/kubernetes.md) with --set limits.existingConfigMap=gateway-limits and
# --set redis.timeout=50ms, which is half of the 100 ms timeout below. Istio balances across the pods and provides mTLS,
# so it doesn't need the headless Service.
#
# Also apply istio-values.yaml. Without its proxyStatsMatcher, Istio drops Envoy's rate limit statistics and the
# WeirBypassed alert cannot fire.
#
# If you limit individual paths, set `meshConfig.pathNormalization.normalization: DECODE_AND_MERGE_SLASHES` in Istio. By
# default, //login bypasses a limit on /login.
#
# Istio passes these patches to Envoy unchanged. If Envoy rejects them, `istioctl proxy-status` and the gateway's log
# report it.
apiVersion: v1
kind: ConfigMap
metadata:
  name: gateway-limits
  namespace: weir
data:
  istio.yaml: |
    domain: istio
    descriptors:
      # One counter per user.
      - key: user
        rate_limit: { unit: minute, requests_per_unit: 100 }
      # One counter shared by all routes.
      - key: route
        value: api
        rate_limit: { unit: second, requests_per_unit: 5000 }
---
apiVersion: networking.istio.io/v1alpha3
kind: EnvoyFilter
metadata:
  name: weir
  namespace: istio-system
spec:
  workloadSelector:
    labels: { istio: ingressgateway }
  configPatches:
    - applyTo: HTTP_FILTER
      match:
        context: GATEWAY
        listener:
          filterChain:
            filter:
              name: envoy.filters.network.http_connection_manager
              subFilter: { name: envoy.filters.http.router }
      patch:
        operation: INSERT_BEFORE
        value:
          name: envoy.filters.http.ratelimit
          typed_config:
            "@type": type.googleapis.com/envoy.extensions.filters.http.ratelimit.v3.RateLimit
            domain: istio
            timeout: 0.1s
            failure_mode_deny: false # Fail open if the call to Weir fails.
            rate_limit_service:
              transport_api_version: V3
              grpc_service:
                envoy_grpc:
                  cluster_name: outbound|8081||weir.weir.svc.cluster.local
                  authority: weir.weir.svc.cluster.local
                retry_policy:
                  retry_on: connect-failure,refused-stream,reset-before-request
                  num_retries: 3
                  retry_back_off: { base_interval: 0.005s, max_interval: 10s }
    # The descriptors for every route of the gateway. To select one host, use `vhost: { name: "shop.example:80" }`.
    - applyTo: VIRTUAL_HOST
      match:
        context: GATEWAY
        routeConfiguration: { vhost: { route: { action: ANY } } }
      patch:
        operation: MERGE
        value:
          rate_limits:
            - actions:
                - request_headers: { header_name: x-user-id, descriptor_key: user }
            - actions:
                - generic_key: { descriptor_key: route, descriptor_value: api }
---
# Envoy ejects a pod that refuses connections or lets many concurrent calls time out: for 1 s, plus 1 s for each repeat.
# Refused calls are retried on another pod, and error responses don't eject a pod. If every pod is ejected, Envoy calls
# all of them. Istio has no active health checks, so a frozen pod stays in rotation until its readiness probe fails.
apiVersion: networking.istio.io/v1
kind: DestinationRule
metadata:
  name: weir
  namespace: istio-system
spec:
  host: weir.weir.svc.cluster.local
  trafficPolicy:
    loadBalancer: { simple: ROUND_ROBIN }
    connectionPool:
      http: { maxRetries: 256, http2MaxRequests: 100000, http1MaxPendingRequests: 100000 }
    outlierDetection:
      interval: 1s
      splitExternalLocalOriginErrors: true
      consecutiveLocalOriginFailures: 5
      consecutive5xxErrors: 0
      minHealthPercent: 1
      baseEjectionTime: 1s
      maxEjectionPercent: 100
